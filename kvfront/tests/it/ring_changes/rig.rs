//! Named kvstores and kvfronts that can all be stopped, and the keys that they should hold.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use kvfront::ring::Ring;
use register::Key;
use serde_json::{Value, json};
use service::Shutdown;
use tokio::task::JoinHandle;

use crate::support::{Client, Store, any_port, listen, until};

/// Keys that a rig begins with.
pub(super) const KEYS: usize = 150;
/// A rate at which a change takes far longer than a test waits.
pub(super) const VERY_SLOW: u32 = 1;
/// A rate at which a change takes a few seconds.
pub(super) const SLOW: u32 = 50;
pub(super) const FAST: u32 = 20_000;

/// Nothing takes longer, even on a loaded machine.
const DEADLINE: Duration = Duration::from_secs(45);
const PARALLEL_CALLS: usize = 8;
const POLL_EVERY: Duration = Duration::from_millis(100);

/// Polls until the response is as expected. A failure shows the last response.
async fn poll<T: Debug>(what: &str, request: impl AsyncFn() -> T, mut holds: impl FnMut(&T) -> bool) -> T {
    let check = async || {
        let response = request().await;
        if holds(&response) { Ok(response) } else { Err(format!("{response:?}")) }
    };
    test_support::Wait::up_to(DEADLINE).every(POLL_EVERY).until_ok(what, check).await
}

struct Running {
    client: Client,
    shutdown: Shutdown,
    task: JoinHandle<anyhow::Result<()>>,
}

pub(super) struct Rig {
    /// Store `i` is named `n{i}`.
    pub(super) stores: Vec<Store>,
    /// Each key's expected value; `None` once it is deleted.
    pub(super) expected: BTreeMap<String, Option<Value>>,
    kvfronts: Vec<Running>,
    /// The size and the RF of the first ring.
    first: (usize, usize),
    _dir: tempfile::TempDir,
}

impl Rig {
    /// A ring of `members` stores with [`KEYS`] keys, further empty stores up to `stores`, and one kvfront.
    pub(super) async fn start(members: usize, rf: usize, stores: usize, pace: u32) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut started = Vec::new();
        for store in 0..stores {
            started.push(Store::start(dir.path(), &format!("n{store}")).await);
        }
        let mut rig = Self {
            stores: started,
            expected: (0..KEYS).map(|n| (format!("k{n}"), Some(json!(n)))).collect(),
            kvfronts: Vec::new(),
            first: (members, rf),
            _dir: dir,
        };
        rig.start_kvfront(pace).await;
        until("all nodes vote", async || {
            let (_, report) = rig.client().get("/cluster").await;
            let votes = |node: &Value| node["up"] == true && node["standing"] == "voting";
            report["nodes"].as_array().unwrap().iter().all(votes)
        })
        .await;
        stream::iter(&rig.expected).for_each_concurrent(PARALLEL_CALLS, |(key, value)| rig.send(key, value)).await;
        rig
    }

    pub(super) fn entry(&self, store: usize) -> String {
        format!("n{store}=http://{}", self.stores[store].addr)
    }

    /// Starts a further kvfront with the settings of the first ring. From now on it is [`Self::client`].
    pub(super) async fn start_kvfront(&mut self, pace: u32) {
        let backends: Vec<String> = (0..self.first.0).map(|store| self.entry(store)).collect();
        let args = [
            "kvfront".to_owned(),
            format!("--backends={}", backends.join(",")),
            format!("--rf={}", self.first.1),
            format!("--repair-keys-per-sec={pace}"),
            "--hint-flush-sec=0.3".to_owned(),
            "--collect-every-sec=0.3".to_owned(),
            "--tombstone-keep-sec=0.3".to_owned(),
        ];
        let config: kvfront::Config = service::settings::try_parse_from(args.iter().map(String::as_str)).unwrap();
        let (listener, shutdown) = (listen(any_port()).await, Shutdown::new());
        let client = Client::of(format!("http://{}", listener.local_addr().unwrap()));
        let task = tokio::spawn(kvfront::run(config, listener, shutdown.clone()));
        client.until_ready().await;
        self.kvfronts.push(Running { client, shutdown, task });
    }

    /// Stops the kvfront that was started first.
    pub(super) async fn stop_kvfront(&mut self) {
        let Running { client, shutdown, task } = self.kvfronts.remove(0);
        drop(client);
        shutdown.stop();
        task.await.unwrap().unwrap();
    }

    /// Replaces the only kvfront by one with another rate.
    pub(super) async fn set_pace(&mut self, pace: u32) {
        self.stop_kvfront().await;
        self.start_kvfront(pace).await;
    }

    pub(super) fn client(&self) -> &Client {
        &self.kvfronts.last().unwrap().client
    }

    /// Begins a change towards a ring of these stores.
    pub(super) async fn begin(&self, stores: &[usize], rf: usize) {
        let nodes: Vec<String> = stores.iter().map(|store| self.entry(*store)).collect();
        self.request(json!({ "nodes": nodes, "rf": rf })).await;
    }

    pub(super) async fn request(&self, body: Value) {
        // On a loaded machine a node may seem not to respond. Repeating the request is harmless.
        let request = async || self.client().put_raw("/ring", body.to_string()).await;
        poll("the change begins", request, |(status, _)| *status == 202).await;
    }

    pub(super) async fn abandon(&self) {
        let request = async || self.client().delete("/ring/change").await;
        poll("a response", request, |(status, _)| *status != 503).await;
    }

    /// Writes a key, or deletes it.
    pub(super) async fn write(&mut self, key: &str, value: Option<Value>) {
        self.send(key, &value).await;
        self.expected.insert(key.to_owned(), value);
    }

    async fn send(&self, key: &str, value: &Option<Value>) {
        let path = format!("/kv/{key}");
        let request = async || match value {
            Some(value) => self.client().put_raw(&path, json!({ "value": value }).to_string()).await,
            None => self.client().delete(&path).await,
        };
        poll("the write is acknowledged", request, |(status, _)| *status == 200).await;
    }

    /// Waits for a status of which `holds` is true.
    pub(super) async fn status(&self, what: &str, holds: impl FnMut(&Value) -> bool) -> Value {
        let request = async || self.client().get("/ring/change").await.1;
        poll(what, request, holds).await
    }

    /// Waits until at least so many keys are copied, and the change is still copying.
    pub(super) async fn copied(&self, keys: u64) -> Value {
        let has_copied = |status: &Value| status["phase"] == "copying" && status["keys_copied"].as_u64() >= Some(keys);
        self.status("keys are copied", has_copied).await
    }

    /// Waits for the end of the change and of the cleanup. Then every key has to be right, and on its homes only.
    pub(super) async fn ends(&self, how: &str) -> Value {
        self.status(how, |status| status["last_change"] == how).await;
        let status = self.status("tidy", |status| status["tidying"] == false).await;
        let ring = self.ring().await;
        poll("each key is on its homes only", async || self.misplaced(&ring).await, Vec::is_empty).await;
        self.check_values().await;
        self.client().until_ready().await;
        status
    }

    pub(super) async fn check_values(&self) {
        let check = async |(key, value): (&String, &Option<Value>)| {
            let request = async || self.client().get(&format!("/kv/{key}")).await;
            let (status, body) = poll("a response", request, |(status, _)| *status != 503).await;
            let found = (status != 404).then(|| body["value"].clone());
            assert_eq!(found, *value, "{key}: {status}");
        };
        stream::iter(&self.expected).for_each_concurrent(PARALLEL_CALLS, check).await;
    }

    /// The ring of the newest document on a running store.
    pub(super) async fn ring(&self) -> Ring {
        let mut documents = Vec::new();
        for store in self.stores.iter().filter(|store| store.is_running()) {
            documents.extend(store.ring_reply().await.document);
        }
        Ring::of(documents.into_iter().max_by_key(|document| document.number).unwrap(), &[]).unwrap()
    }

    /// The keys with a value that are not on exactly their homes, or are marked as hints.
    pub(super) async fn misplaced(&self, ring: &Ring) -> Vec<String> {
        let mut holders: BTreeMap<Key, Vec<usize>> = BTreeMap::new();
        for (node, backend) in ring.backends().iter().enumerate() {
            let store: usize = backend.name[1..].parse().unwrap();
            for record in self.stores[store].records(ring.epoch()).await {
                if record.held.state.is_some_and(|state| state.value.is_some()) {
                    let holder = if record.hint_for.is_some() { usize::MAX } else { node };
                    holders.entry(record.key).or_default().push(holder);
                }
            }
        }
        let is_misplaced = |name: &&String| {
            let key = Key::data(name);
            let mut homes = ring.preference(&key).nodes[..ring.rf()].to_vec();
            homes.sort_unstable();
            holders.get(&key) != Some(&homes)
        };
        let live = self.expected.iter().filter(|(_, value)| value.is_some());
        live.map(|(key, _)| key).filter(is_misplaced).cloned().collect()
    }
}
