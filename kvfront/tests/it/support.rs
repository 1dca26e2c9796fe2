//! Clusters to test against.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use etcd::testing::Etcd;
use kvfront::ring::{Backend, Ring};
use kvstore::storage::{CacheLimits, Store as Storage, StoreMetrics, StoreOptions};
use register::membership::{NodeRequest, NodeStatus};
use register::message::{
    List, NodeEnvelope, NodeEnvelopeReply, PageRecord, PageReply, PageRequest, RingReply, RingRequest,
};
use register::reconfiguration::{Adoption, Document};
use register::{Envelope, EnvelopeReply, Epoch, HlcTime, Key, Reply, Request};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use service::Shutdown;
use service::metrics::Metrics;
use test_support::speed;
pub(crate) use test_support::{eventually, until};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

/// Makes two tests of each function that takes a [`Cluster`]: one on our own nodes, one on etcd.
macro_rules! on_both_engines {
    ($($test:ident),* $(,)?) => {$(
        mod $test {
            use crate::support::Cluster;

            #[tokio::test(flavor = "multi_thread")]
            async fn on_kvstores() {
                super::$test(Cluster::start().await).await;
            }

            #[tokio::test(flavor = "multi_thread")]
            #[ignore = "needs etcd"]
            async fn on_etcd() {
                let cluster = Cluster::on_etcd(&[]).await;
                super::$test(cluster).await;
            }
        }
    )*};
}
pub(crate) use on_both_engines;

/// Nothing here may take longer.
pub(crate) const DEADLINE: Duration = speed::HUNG_AFTER;

pub(crate) async fn listen(addr: SocketAddr) -> TcpListener {
    let deadline = Instant::now() + DEADLINE;
    loop {
        match TcpListener::bind(addr).await {
            Ok(listener) => return listener,
            Err(error) => assert!(Instant::now() < deadline, "{addr}: {error}"),
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

pub(crate) fn any_port() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 0))
}

/// A real kvstore that can be stopped and started again over the same database.
pub(crate) struct Store {
    pub(crate) addr: SocketAddr,
    file: PathBuf,
    /// Further flags for its next start.
    pub(crate) flags: Vec<&'static str>,
    running: Option<(Shutdown, JoinHandle<anyhow::Result<()>>)>,
}

impl Store {
    pub(crate) async fn start(dir: &Path, name: &str) -> Self {
        let listener = listen(any_port()).await;
        let mut store = Self {
            addr: listener.local_addr().unwrap(),
            file: dir.join(format!("{name}.db")),
            flags: Vec::new(),
            running: None,
        };
        store.serve(listener);
        store
    }

    fn serve(&mut self, listener: TcpListener) {
        let file = self.file.to_str().unwrap();
        // A node that outlives its temporary folder would create the reserve again, and leave it behind.
        let args =
            ["kvstore", "--db-file", file, "--disk-reserve-bytes", "0"].into_iter().chain(self.flags.iter().copied());
        let config: kvstore::Config = service::settings::try_parse_from(args).unwrap();
        let shutdown = Shutdown::new();
        self.running = Some((shutdown.clone(), tokio::spawn(kvstore::run(config, listener, shutdown))));
    }

    pub(crate) async fn stop(&mut self) {
        let (shutdown, task) = self.running.take().expect("it runs");
        shutdown.stop();
        task.await.unwrap().unwrap();
    }

    pub(crate) async fn start_again(&mut self) {
        let listener = listen(self.addr).await;
        self.serve(listener);
    }

    /// Starts it again on another port.
    pub(crate) async fn start_elsewhere(&mut self) {
        let listener = listen(any_port()).await;
        self.addr = listener.local_addr().unwrap();
        self.serve(listener);
    }

    pub(crate) fn is_running(&self) -> bool {
        self.running.is_some()
    }

    /// Its database, of one file once it has stopped.
    pub(crate) fn file(&self) -> &Path {
        assert!(self.running.is_none(), "its files are its own while it runs");
        &self.file
    }

    /// Its database and the other files in its folder, by name.
    pub(crate) fn disk(&self) -> Vec<(PathBuf, Vec<u8>)> {
        let (folder, name) = (self.file().parent().unwrap(), self.file().file_name().unwrap());
        let files = std::fs::read_dir(folder).unwrap().map(|file| file.unwrap().path());
        let is_its = |file: &PathBuf| file.file_name().unwrap().as_encoded_bytes().starts_with(name.as_encoded_bytes());
        let content = |file: PathBuf| (file.clone(), std::fs::read(file).unwrap());
        files.filter(is_its).map(content).collect()
    }

    /// As if its disk had been replaced.
    pub(crate) fn lose_disk(&self) {
        for (file, _) in self.disk() {
            std::fs::remove_file(file).unwrap();
        }
    }

    /// As if its disk were this one.
    pub(crate) fn put_back(&self, disk: &[(PathBuf, Vec<u8>)]) {
        for (file, content) in disk {
            std::fs::write(file, content).unwrap();
        }
    }

    /// Restarts it on these files, and returns those that it had.
    pub(crate) async fn restart_on(&mut self, disk: &[(PathBuf, Vec<u8>)]) -> Vec<(PathBuf, Vec<u8>)> {
        if self.is_running() {
            self.stop().await;
        }
        let before = self.disk();
        self.lose_disk();
        self.put_back(disk);
        self.start_again().await;
        before
    }

    /// Runs statements directly on its database.
    pub(crate) fn edit(&self, sql: &str) {
        let database = rusqlite::Connection::open(self.file()).unwrap();
        database.execute_batch(sql).unwrap();
    }

    /// Its storage, without the program around it.
    fn open(&self) -> Storage {
        let options = StoreOptions {
            cache: CacheLimits { items: 0, bytes: 0 },
            max_clock_skew_ms: 500,
            wall: service::clock::system_clock(),
            new_incarnation: 1,
            adopt_ring: false,
            reserve_bytes: 0,
            metrics: StoreMetrics::new(&Metrics::new("kvstore")),
        };
        Storage::open(self.file(), options).unwrap()
    }

    /// All that it holds with a value, as it would be given to another node.
    pub(crate) async fn copies(&self) -> Vec<(Key, Request)> {
        let storage = self.open();
        let list = List::Keys { prefix: Key::DATA.to_string(), after: None, reverse: false };
        let page = storage.page(list, 10_000).await.unwrap();
        assert!(page.end);
        storage.close().await;
        let copy = |record: PageRecord| {
            let (ballot, state) = (record.held.accepted, record.held.state?);
            Some((record.key, Request::Install { ballot, state }))
        };
        page.records.into_iter().filter_map(copy).collect()
    }

    /// Installs copies directly, bypassing kvfront.
    pub(crate) async fn give(&self, copies: Vec<(Key, Request)>) {
        let storage = self.open();
        for (key, copy) in copies {
            let reply = storage.decide_locally(key, copy).await.unwrap();
            assert!(matches!(reply, Reply::Installed | Reply::Accepted { .. }), "{reply:?}");
        }
        storage.close().await;
    }

    async fn call_internal<Q: Serialize, R: DeserializeOwned>(&self, path: &str, message: &Q) -> R {
        let url = format!("http://{}/internal/{path}", self.addr);
        let body = postcard::to_vec(message).unwrap();
        let response = reqwest::Client::new().post(url).body(body).send().await.unwrap();
        let (status, body) = (response.status(), response.bytes().await.unwrap());
        assert_eq!(status, 200, "{}", String::from_utf8_lossy(&body));
        postcard::from_bytes(&body).unwrap()
    }

    /// Its status.
    pub(crate) async fn status(&self, epoch: Epoch) -> NodeStatus {
        let envelope = NodeEnvelope { clock: now(), sender: 1, epoch, request: NodeRequest::Status };
        self.call_internal::<_, NodeEnvelopeReply>("node", &envelope).await.status
    }

    /// Its response to a request about its ring document, which it gives under any ring.
    pub(crate) async fn ring_reply(&self) -> RingReply {
        self.adopt(None).await
    }

    /// Sends it a document, as a coordinator would.
    pub(crate) async fn adopt(&self, adoption: Option<Adoption>) -> RingReply {
        let request = RingRequest { clock: now(), sender: 1, epoch: Epoch::default(), adoption };
        self.call_internal("ring", &request).await
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}", self.addr)
    }

    /// All its records, tombstones and promises included.
    pub(crate) async fn records(&self, epoch: Epoch) -> Vec<PageRecord> {
        let mut records: Vec<PageRecord> = Vec::new();
        loop {
            let list = List::Keys {
                prefix: String::new(),
                after: records.last().map(|record| record.key.as_text().to_owned()),
                reverse: false,
            };
            let request = PageRequest { clock: now(), sender: 1, epoch, list, limit: 1_000 };
            let page: PageReply = self.call_internal("page", &request).await;
            records.extend(page.records);
            if page.end {
                return records;
            }
        }
    }

    /// One request of a coordinator.
    pub(crate) async fn request(&self, epoch: Epoch, key: Key, request: Request) -> Reply {
        let envelope = Envelope { clock: now(), sender: 1, epoch, requests: vec![(key, request)] };
        let mut response: EnvelopeReply = self.call_internal("exchange", &envelope).await;
        response.replies.remove(0)
    }

    /// Its own record of a key.
    pub(crate) async fn own(&self, key: &str) -> Option<Value> {
        let url = format!("http://{}/kv/{}", self.addr, kv_api::encode_key(key));
        let response = reqwest::get(url).await.unwrap();
        if response.status() == 404 {
            return None;
        }
        Some(response.json::<Value>().await.unwrap()["value"]["data"].clone())
    }
}

/// The time, as a coordinator would send it.
pub(crate) fn now() -> HlcTime {
    HlcTime::from_unix_ms((service::clock::system_clock())())
}

/// A kvfront and a client of it.
#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) base: String,
    pub(crate) http: reqwest::Client,
}

/// Status and body of a response.
pub(crate) type HttpResponse = (u16, Value);

impl Client {
    /// A client of the kvfront at this URL.
    pub(crate) fn of(base: String) -> Self {
        Self { base, http: reqwest::Client::new() }
    }

    pub(crate) async fn start(backends: &[SocketAddr], flags: &[&str]) -> Self {
        let urls: Vec<_> = backends.iter().map(|addr| format!("http://{addr}")).collect();
        Self::on(&urls.join(","), flags).await
    }

    /// Starts a kvfront with this `BACKENDS`.
    pub(crate) async fn on(list: &str, flags: &[&str]) -> Self {
        let args = ["kvfront", "--backends", list, "--hint-flush-sec", "0.3"].into_iter().chain(flags.iter().copied());
        let config: kvfront::Config = service::settings::try_parse_from(args).unwrap();
        let listener = listen(any_port()).await;
        let base = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(kvfront::run(config, listener, Shutdown::new()));
        Self::of(base)
    }

    /// Started, and ready.
    pub(crate) async fn ready(backends: &[SocketAddr], flags: &[&str]) -> Self {
        let client = Self::start(backends, flags).await;
        client.until_ready().await;
        client
    }

    pub(crate) async fn until_ready(&self) {
        until("ready", async || self.get("/ready").await.0 == 200).await;
    }

    pub(crate) async fn send(&self, request: reqwest::RequestBuilder) -> HttpResponse {
        let response = request.send().await.unwrap();
        let status = response.status().as_u16();
        let text = response.text().await.unwrap();
        (status, serde_json::from_str(&text).unwrap_or(Value::String(text)))
    }

    pub(crate) async fn get(&self, path: &str) -> HttpResponse {
        self.send(self.http.get(format!("{}{path}", self.base))).await
    }

    pub(crate) async fn delete(&self, path: &str) -> HttpResponse {
        self.send(self.http.delete(format!("{}{path}", self.base))).await
    }

    pub(crate) async fn post(&self, path: &str, body: Value) -> HttpResponse {
        self.send(self.http.post(format!("{}{path}", self.base)).body(body.to_string())).await
    }

    pub(crate) async fn put_raw(&self, path: &str, body: impl Into<reqwest::Body>) -> HttpResponse {
        self.send(self.http.put(format!("{}{path}", self.base)).body(body)).await
    }

    /// Writes a value; must succeed. On a busy machine the deadline may pass. Then it writes again, as any client does.
    pub(crate) async fn put(&self, key: &str, value: Value) -> Value {
        let path = format!("/kv/{}", kv_api::encode_key(key));
        let text = json!({ "value": value }).to_string();
        let (mut status, mut body) = self.put_raw(&path, text.clone()).await;
        for _ in 0..3 {
            if status != 503 {
                break;
            }
            (status, body) = self.put_raw(&path, text.clone()).await;
        }
        assert_eq!((status, &body["ok"]), (200, &json!(true)), "{body}");
        body
    }

    /// Writes a value; must succeed at the first attempt, and in the benchmark within `limit`.
    pub(crate) async fn put_once(&self, key: &str, value: Value, limit: Duration) {
        let sent_at = std::time::Instant::now();
        let path = format!("/kv/{}", kv_api::encode_key(key));
        let (status, body) = self.put_raw(&path, json!({ "value": value }).to_string()).await;
        assert_eq!((status, &body["ok"]), (200, &json!(true)), "{body}");
        speed::check_time("a write", sent_at.elapsed(), limit);
    }

    /// Reads a value; `None` when it is not there.
    pub(crate) async fn value(&self, key: &str) -> Option<Value> {
        let (status, body) = self.get(&format!("/kv/{}", kv_api::encode_key(key))).await;
        match status {
            200 => Some(body["value"].clone()),
            404 => {
                assert_eq!(body["detail"], "Key not found");
                None
            }
            _ => panic!("{status} {body}"),
        }
    }

    pub(crate) async fn cas(&self, body: Value) -> HttpResponse {
        self.post("/kv/cas", body).await
    }
}

/// The sum of a metric over the labels that are not named.
pub(crate) async fn metric(client: &Client, name: &str) -> u64 {
    let (_, text) = client.get("/metrics").await;
    let name = format!("kvfront_{name}");
    let lines = text.as_str().unwrap().lines().filter(|line| line.starts_with(&name));
    lines.map(|line| line.rsplit_once(' ').unwrap().1.parse::<u64>().unwrap()).sum()
}

/// Three real kvstores or members of etcd, and a kvfront.
pub(crate) struct Cluster {
    pub(crate) stores: Vec<Store>,
    pub(crate) client: Client,
    pub(crate) etcd: Option<Etcd>,
    dir: Option<tempfile::TempDir>,
}

impl Cluster {
    pub(crate) async fn start() -> Self {
        Self::with(3, &[]).await
    }

    pub(crate) async fn on_etcd(etcd_flags: &[&str]) -> Self {
        let mut etcd = Etcd::new(3).expect("etcd must be installed");
        etcd.start(etcd_flags);
        let client = Client::on(&etcd.backends(), &[]).await;
        client.until_ready().await;
        Self { stores: Vec::new(), client, etcd: Some(etcd), dir: None }
    }

    /// A further kvfront, once it is ready.
    pub(crate) async fn another_kvfront(&self) -> Client {
        self.another_kvfront_with(&[]).await
    }

    pub(crate) async fn another_kvfront_with(&self, flags: &[&str]) -> Client {
        let client = match &self.etcd {
            Some(etcd) => Client::on(&etcd.backends(), flags).await,
            None => Client::start(&self.addrs(), flags).await,
        };
        client.until_ready().await;
        client
    }

    /// Ends a kvstore or a member.
    pub(crate) async fn stop_node(&mut self, node: usize) {
        match &mut self.etcd {
            Some(etcd) => etcd.members[node].kill(),
            None => self.stores[node].stop().await,
        }
    }

    pub(crate) async fn start_node(&mut self, node: usize) {
        match &mut self.etcd {
            Some(etcd) => etcd.start(&[]),
            None => self.stores[node].start_again().await,
        }
    }

    pub(crate) async fn with(nodes: usize, flags: &[&str]) -> Self {
        let (stores, dir) = Self::stores(nodes).await;
        let client = Client::ready(&stores.iter().map(|s| s.addr).collect::<Vec<_>>(), flags).await;
        Self { stores, client, etcd: None, dir: Some(dir) }
    }

    /// A new cluster, whose kvfront has responded to `/health` and nothing else yet.
    pub(crate) async fn just_started() -> Self {
        let (stores, dir) = Self::stores(3).await;
        let client = Client::start(&stores.iter().map(|s| s.addr).collect::<Vec<_>>(), &[]).await;
        assert_eq!(client.get("/health").await.0, 200);
        Self { stores, client, etcd: None, dir: Some(dir) }
    }

    /// A cluster of which one node has never run: it can be started later.
    pub(crate) async fn without_the_last(nodes: usize, flags: &[&str]) -> Self {
        let (mut stores, dir) = Self::stores(nodes).await;
        let last = stores.last_mut().unwrap();
        last.stop().await;
        last.lose_disk();
        let client = Client::ready(&stores.iter().map(|s| s.addr).collect::<Vec<_>>(), flags).await;
        Self { stores, client, etcd: None, dir: Some(dir) }
    }

    pub(crate) async fn stores(nodes: usize) -> (Vec<Store>, tempfile::TempDir) {
        let dir = tempfile::tempdir().unwrap();
        let mut stores = Vec::new();
        for node in 0..nodes {
            stores.push(Store::start(dir.path(), &format!("node{node}")).await);
        }
        (stores, dir)
    }

    /// Starts an empty kvstore that is in no ring. Returns its index in `stores`.
    pub(crate) async fn start_spare(&mut self) -> usize {
        let index = self.stores.len();
        let dir = self.dir.as_ref().expect("a cluster of kvstores");
        self.stores.push(Store::start(dir.path(), &format!("node{index}")).await);
        index
    }

    /// The newest document that a running node has. `None` while that is document 1.
    pub(crate) async fn document(&self) -> Option<Document> {
        let mut documents = Vec::new();
        for store in self.stores.iter().filter(|store| store.is_running()) {
            documents.extend(store.ring_reply().await.document);
        }
        documents.into_iter().max_by_key(|document| document.number)
    }

    /// Requests a ring of the stores at these indexes, with `rf` copies.
    pub(crate) async fn propose(&self, stores: &[usize], rf: usize) -> HttpResponse {
        let nodes: Vec<_> = stores.iter().map(|&index| self.stores[index].url()).collect();
        let body = json!({ "nodes": nodes, "rf": rf });
        self.client.put_raw("/ring", body.to_string()).await
    }

    /// Changes the ring with [`Self::propose`], and waits until the change is complete. Returns the settled document.
    pub(crate) async fn change_to(&self, stores: &[usize], rf: usize) -> Document {
        let before = self.document().await.map_or(1, |document| document.number);
        let (status, body) = self.propose(stores, rf).await;
        assert_eq!(status, 202, "{body}");
        let is_complete = |document: &Document| document.formed_at > before;
        eventually("the change is complete", || async { self.document().await.filter(is_complete) }).await
    }

    /// Waits until all nodes are up, vote, and have nothing to hand over.
    pub(crate) async fn whole(&self) {
        eventually("all nodes vote and no hint is left", || async {
            let (_, report) = self.client.get("/cluster").await;
            let nodes = report["nodes"].as_array()?;
            let is_healthy = |node: &Value| node["up"] == true && node["standing"] == "voting";
            (report["hints_waiting"] == 0 && nodes.iter().all(is_healthy)).then_some(())
        })
        .await;
    }

    /// The entry in `/cluster` for the node at this index of `stores`.
    pub(crate) async fn report_of(&self, store: usize) -> Value {
        let (_, report) = self.client.get("/cluster").await;
        let url = format!("http://{}", self.stores[store].addr);
        let nodes = report["nodes"].as_array().unwrap();
        nodes.iter().find(|node| node["url"] == *url).unwrap().clone()
    }

    /// Every record that any running node holds, with the node's index.
    pub(crate) async fn records(&self) -> Vec<(usize, PageRecord)> {
        let mut all = Vec::new();
        for (node, store) in self.stores.iter().enumerate() {
            if store.is_running() {
                let records = store.records(self.ring().epoch()).await;
                all.extend(records.into_iter().map(|record| (node, record)));
            }
        }
        all
    }

    /// Document 1, if all stores are in it.
    pub(crate) fn ring(&self) -> Ring {
        let list: Vec<String> = self.addrs().iter().map(|addr| format!("http://{addr}")).collect();
        Ring::new(Backend::parse_list(&list.join(",")).unwrap(), 2).unwrap()
    }

    pub(crate) fn addrs(&self) -> Vec<SocketAddr> {
        self.stores.iter().map(|store| store.addr).collect()
    }

    /// Indexes into `stores`, homes of the key first.
    pub(crate) fn list_of(&self, key: &str) -> Vec<usize> {
        let ring = self.ring();
        let names = &ring.preference(&Key::data(key)).names;
        names
            .iter()
            .map(|name| self.stores.iter().position(|s| **name == *format!("http://{}", s.addr)).unwrap())
            .collect()
    }

    /// Each store's own record of a key.
    pub(crate) async fn copies(&self, key: &str) -> Vec<Option<Value>> {
        let mut copies = Vec::new();
        for store in &self.stores {
            copies.push(if store.running.is_some() { store.own(key).await } else { None });
        }
        copies
    }
}
