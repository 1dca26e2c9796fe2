//! A cluster with named nodes and spare kvstores, for tests of ring changes.

use serde_json::{Value, json};

use crate::support::{Client, HttpResponse, Store, eventually};

/// So many keys are copied before the joint phase. A few hundred would be left to it.
pub(crate) const MANY_KEYS: usize = 3_000;
/// With [`MANY_KEYS`], a change stays in the copying phase for longer than a test runs.
pub(crate) const SLOW: [&str; 2] = ["--repair-keys-per-sec", "1"];
/// Keys in one batch.
const BATCH_KEYS: usize = 250;

/// `kv0`, `kv1` and so on. The first of them are the first ring.
pub(crate) struct Nodes {
    pub(crate) stores: Vec<Store>,
    pub(crate) client: Client,
    backends: String,
    _dir: tempfile::TempDir,
}

impl Nodes {
    pub(crate) async fn start(members: usize, spares: usize, flags: &[&str]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut stores = Vec::new();
        for node in 0..members + spares {
            stores.push(Store::start(dir.path(), &format!("kv{node}")).await);
        }
        let entries: Vec<_> = (0..members).map(|node| entry(&stores, node)).collect();
        let backends = entries.join(",");
        let nodes = Self { client: Client::on(&backends, flags).await, stores, backends, _dir: dir };
        nodes.client.until_ready().await;
        nodes.until_all_vote().await;
        nodes
    }

    pub(crate) async fn another_kvfront(&self, flags: &[&str]) -> Client {
        let client = Client::on(&self.backends, flags).await;
        client.until_ready().await;
        client
    }

    pub(crate) async fn until_all_vote(&self) {
        eventually("all nodes vote", || async {
            let (_, report) = self.client.get("/cluster").await;
            let votes = |node: &Value| node["up"] == true && node["standing"] == "voting";
            report["nodes"].as_array()?.iter().all(votes).then_some(())
        })
        .await;
    }

    pub(crate) fn url(&self, node: usize) -> String {
        self.stores[node].url()
    }

    /// The body that requests a ring of these nodes.
    pub(crate) fn ring_of(&self, nodes: &[usize]) -> Value {
        let entries: Vec<_> = nodes.iter().map(|&node| entry(&self.stores, node)).collect();
        json!({ "nodes": entries })
    }

    /// Begins a change, which must be accepted. Returns the status.
    pub(crate) async fn begin(&self, body: &Value) -> Value {
        let (status, body) = put_ring(&self.client, body).await;
        assert_eq!(status, 202, "{body}");
        body
    }

    /// Waits for a status.
    pub(crate) async fn until_status(&self, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
        eventually(what, || async { Some(self.client.get("/ring/change").await.1).filter(&holds) }).await
    }

    pub(crate) async fn until_completed(&self) -> Value {
        self.until_status("the change completes", |status| status["last_change"] == "completed").await
    }

    /// Writes `PREFIX0000` and so on, each with its number as the value.
    pub(crate) async fn fill(&self, prefix: &str, keys: usize) {
        let put = |n: usize| json!({"op": "put", "key": format!("{prefix}{n:04}"), "value": n});
        let ops: Vec<Value> = (0..keys).map(put).collect();
        for ops in ops.chunks(BATCH_KEYS) {
            eventually("a batch is written", || async {
                let (_, body) = self.client.post("/kv/batch", json!({ "ops": ops })).await;
                let is_written = |result: &Value| result["status"] == 200;
                body["results"].as_array()?.iter().all(is_written).then_some(())
            })
            .await;
        }
    }
}

fn entry(stores: &[Store], node: usize) -> String {
    format!("kv{node}=http://{}", stores[node].addr)
}

pub(crate) async fn put_ring(client: &Client, body: &Value) -> HttpResponse {
    client.put_raw("/ring", body.to_string()).await
}
