//! Starts kvstores and kvfronts. Every test's cluster is a [`Layout`]; [`Cluster::start`] is the shorthand for the usual one.

use std::path::Path;
use std::time::Duration;

use reqwest::{Client, Response};
use serde_json::{Value, json};
use tempfile::TempDir;
use test_support::proxy::{Link, Proxy};
use test_support::speed::HUNG_AFTER;

use crate::process::{Launch, Process, wait_until};
use crate::system::{body, client, ok, send};

/// How long a kvfront may take until it serves.
const READY_WITHIN: Duration = Duration::from_secs(20);

/// A cluster that is not started yet: three kvstores and one kvfront, unless a test changes the fields.
pub(crate) struct Layout {
    pub(crate) stores: Vec<Launch>,
    /// Each gets `BACKENDS`, unless there are no kvstores.
    pub(crate) fronts: Vec<Launch>,
    /// If set, each kvfront reaches each kvstore through a proxy of its own on this link.
    pub(crate) link: Option<Link>,
    /// A kvstore that is killed before the kvfronts start.
    pub(crate) absent: Option<usize>,
    pub(crate) dir: TempDir,
    names: Option<[&'static str; 3]>,
}

impl Layout {
    /// Nodes that are known by their URLs.
    pub(crate) fn unnamed(dir: TempDir) -> Self {
        Self { names: None, ..Self::named(dir, ["0", "1", "2"], "NAME.db") }
    }

    /// Nodes with names, so that a key has the same homes in each run. `database` is a path from `dir`, in which `NAME` stands for the
    /// node's name. The file may exist.
    pub(crate) fn named(dir: TempDir, names: [&'static str; 3], database: &str) -> Self {
        Self {
            stores: names.map(|name| kvstore(&dir.path().join(database.replace("NAME", name)))).into(),
            fronts: vec![Launch::new("kvfront", &[])],
            link: None,
            absent: None,
            dir,
            names: Some(names),
        }
    }

    /// Starts the kvstores and then the kvfronts. They listen when this returns, but may not serve yet.
    pub(crate) async fn start(self) -> Cluster {
        let mut stores: Vec<_> = self.stores.into_iter().map(Launch::server).collect();
        if let Some(node) = self.absent {
            stores[node].kill();
        }
        let (mut fronts, mut proxies) = (Vec::new(), Vec::new());
        for mut front in self.fronts {
            let (mut backends, mut own_proxies) = (Vec::new(), Vec::new());
            for (node, store) in stores.iter().enumerate() {
                let mut addr = store.addr.expect("a server has an address");
                if let Some(link) = &self.link {
                    let proxy = Proxy::over(link, addr).await;
                    addr = proxy.addr;
                    own_proxies.push(proxy);
                }
                let name = self.names.map(|names| format!("{}=", names[node]));
                backends.push(format!("{}http://{addr}", name.unwrap_or_default()));
            }
            if !backends.is_empty() {
                front.set(&[("BACKENDS", &backends.join(","))]);
            }
            fronts.push(front.server());
            proxies.push(own_proxies);
        }
        Cluster { stores, fronts, proxies, http: client(), dir: self.dir }
    }
}

/// A kvstore on this database file. Creates the file's folder.
pub(crate) fn kvstore(database: &Path) -> Launch {
    std::fs::create_dir_all(database.parent().expect("a file in a folder")).expect("a folder");
    Launch::new("kvstore", &[("DB_FILE", database.to_str().expect("UTF-8"))])
}

pub(crate) fn temp_dir() -> TempDir {
    tempfile::tempdir().expect("a temporary folder")
}

/// Running kvstores and kvfronts. Dropping the cluster kills them and deletes its folder.
#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) stores: Vec<Process>,
    pub(crate) fronts: Vec<Process>,
    /// By kvfront, then by kvstore, if the layout had a link.
    pub(crate) proxies: Vec<Vec<Proxy>>,
    pub(crate) http: Client,
    pub(crate) dir: TempDir,
}

impl Cluster {
    /// Starts three kvstores and a kvfront, and waits until it serves.
    pub(crate) async fn start() -> Self {
        Self::start_with(&[]).await
    }

    /// Like [`Self::start`], with more settings for kvfront. With `BACKENDS` among them, no kvstore is started.
    pub(crate) async fn start_with(front_settings: &[(&str, &str)]) -> Self {
        let mut layout = Layout::unnamed(temp_dir());
        if front_settings.iter().any(|(name, _)| *name == "BACKENDS") {
            layout.stores.clear();
        }
        layout.fronts[0].set(front_settings);
        let cluster = layout.start().await;
        cluster.ready().await;
        cluster
    }

    /// The first kvfront, to which the methods below send their requests.
    pub(crate) fn front(&self) -> &Process {
        &self.fronts[0]
    }

    /// The three kvstores with which it was started.
    pub(crate) fn first_stores(&self) -> [&Process; 3] {
        [0, 1, 2].map(|node| &self.stores[node])
    }

    /// Waits until every kvfront has a quorum.
    pub(crate) async fn ready(&self) {
        for front in &self.fronts {
            let url = front.url() + "/ready";
            wait_until(READY_WITHIN, "kvfront is ready", async || ok(self.http.get(&url)).await).await;
        }
    }

    pub(crate) async fn votes(&self, node: usize) -> bool {
        ok(self.http.get(self.stores[node].url() + "/ready/voting")).await
    }

    pub(crate) async fn wait_for_vote(&self, node: usize) {
        wait_until(HUNG_AFTER, &format!("kvstore {node} votes"), async || self.votes(node).await).await;
    }

    pub(crate) async fn wait_for_all_votes(&self) {
        for node in 0..self.stores.len() {
            self.wait_for_vote(node).await;
        }
    }

    pub(crate) fn client(&self) -> kv_client::Kv {
        kv_client::Kv::new(&self.front().url(), kv_client::Options::default()).expect("a URL")
    }

    pub(crate) fn url(&self, path: &str) -> String {
        self.front().url() + path
    }

    /// The body of `GET /cluster`.
    pub(crate) async fn status(&self) -> Value {
        body(send(self.http.get(self.url("/cluster"))).await).await
    }

    pub(crate) async fn get(&self, key: &str) -> Option<Value> {
        let response = send(self.http.get(self.url(&format!("/kv/{key}")))).await;
        match response.status().as_u16() {
            404 => None,
            200 => Some(body(response).await["value"].clone()),
            status => panic!("GET {key}: {status} {}", body(response).await),
        }
    }

    pub(crate) async fn put(&self, key: &str, value: &Value) -> Response {
        send(self.http.put(self.url(&format!("/kv/{key}"))).json(&json!({ "value": value }))).await
    }

    pub(crate) async fn cas(&self, body: &Value) -> Response {
        send(self.http.post(self.url("/kv/cas")).json(body)).await
    }

    /// Each kvstore's copy of a key. A store that does not respond counts as holding nothing.
    pub(crate) async fn copies(&self, key: &str) -> Vec<Option<Value>> {
        let mut copies = Vec::new();
        for store in &self.stores {
            let url = format!("{}/kv/{key}", store.url());
            let copy = match self.http.get(url).send().await {
                Ok(response) if response.status() == 200 => Some(body(response).await["value"]["data"].clone()),
                _ => None,
            };
            copies.push(copy);
        }
        copies
    }

    /// Number of kvstores that hold a key.
    pub(crate) async fn holders(&self, key: &str) -> usize {
        self.copies(key).await.iter().flatten().count()
    }
}
