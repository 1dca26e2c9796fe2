//! Three kvstores that a kvfront reaches over one link.

use std::fs;

use futures_util::{StreamExt, stream};
use reqwest::Client;
use serde_json::{Value, json};
use tempfile::TempDir;
use test_support::proxy::{Link, Proxy};
use test_support::speed::HUNG_AFTER;

use crate::process::{Process, wait_until};
use crate::system::{body, client, ok, send};

/// The node that faults hit.
pub(super) const VICTIM: usize = 0;
/// How often a client that retries sends a request.
const ATTEMPTS: usize = 3;

pub(super) struct Cluster {
    pub(super) front: Process,
    pub(super) stores: Vec<Process>,
    pub(super) link: Link,
    http: Client,
    _proxies: Vec<Proxy>,
    disks: Vec<TempDir>,
}

impl Cluster {
    pub(super) async fn start() -> Self {
        Self::with_victim("kvstore", &[]).await
    }

    /// Starts [`VICTIM`] through this program, with more settings.
    pub(super) async fn with_victim(program: &str, settings: &[(&str, &str)]) -> Self {
        let disks: Vec<_> = (0..3).map(|_| tempfile::tempdir().expect("a folder")).collect();
        let (link, mut stores, mut proxies, mut backends) = (Link::default(), Vec::new(), Vec::new(), Vec::new());
        for (n, disk) in disks.iter().enumerate() {
            let file = disk.path().join("kv.db").display().to_string();
            let (program, settings) = if n == VICTIM {
                (program, settings)
            } else {
                ("kvstore", &[][..])
            };
            let store = Process::server(program, &[settings, &[("DB_FILE", &file)]].concat());
            let proxy = Proxy::over(&link, store.addr.expect("a server")).await;
            // With names, the same keys have the same homes in each run.
            backends.push(format!("kv{n}=http://{}", proxy.addr));
            stores.push(store);
            proxies.push(proxy);
        }
        let cluster = Self {
            front: Process::server("kvfront", &[("BACKENDS", &backends.join(","))]),
            stores,
            link,
            http: client(),
            _proxies: proxies,
            disks,
        };
        wait_until(HUNG_AFTER, "all nodes vote", async || cluster.is_whole().await).await;
        cluster
    }

    /// The body of a successful response.
    pub(super) async fn get(&self, from: &Process, path: &str) -> Option<Value> {
        let response = send(self.http.get(format!("{}{path}", from.url()))).await;
        Some(body(response.error_for_status().ok()?).await)
    }

    pub(super) async fn put(&self, key: &str, value: &str) -> bool {
        let url = format!("{}/kv/{key}", self.front.url());
        ok(self.http.put(url).json(&json!({ "value": value }))).await
    }

    /// Returns the number of the attempt that succeeded, from 1.
    pub(super) async fn put_with_retries(&self, key: &str, value: &str) -> Option<usize> {
        for attempt in 1..=ATTEMPTS {
            if self.put(key, value).await {
                return Some(attempt);
            }
        }
        None
    }

    /// Stores keys that begin with `k`, and returns them in order.
    pub(super) async fn fill(&self, count: usize, value: &str) -> Vec<String> {
        let keys: Vec<_> = (0..count).map(|n| format!("k{n:04}")).collect();
        let store = async |key: &String| {
            wait_until(HUNG_AFTER, "a key is stored", async || self.put(key, value).await).await;
        };
        stream::iter(&keys).for_each_concurrent(4, store).await;
        keys
    }

    /// Whether all nodes are up and vote, and no hint waits.
    pub(super) async fn is_whole(&self) -> bool {
        let status = self.get(&self.front, "/cluster").await.expect("a status");
        let votes = |node: &Value| node["up"] == true && node["standing"] == "voting";
        status["hints_waiting"] == 0 && status["nodes"].as_array().expect("nodes").iter().all(votes)
    }

    /// The entry of [`VICTIM`] among the `nodes` of a response.
    pub(super) async fn victim_in(&self, path: &str) -> Value {
        let response = self.get(&self.front, path).await.expect("a status");
        let (name, nodes) = (format!("kv{VICTIM}"), response["nodes"].as_array().expect("nodes"));
        let victim = nodes.iter().find(|node| node["name"] == name);
        victim.unwrap_or_else(|| panic!("no {name} in {response}")).clone()
    }

    /// Returns once kvfront has noticed.
    pub(super) async fn kill_victim(&mut self) {
        self.stores[VICTIM].kill();
        let is_missed = async || self.victim_in("/cluster").await["up"] == false;
        wait_until(HUNG_AFTER, "the node is missed", is_missed).await;
    }

    pub(super) fn empty_victims_disk(&self) {
        let folder = self.disks[VICTIM].path();
        fs::remove_dir_all(folder)
            .and_then(|()| fs::create_dir(folder))
            .expect("an empty folder");
    }
}
