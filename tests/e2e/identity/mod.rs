//! Operators' mistakes: wrong URLs (`addresses`) or DNS records (`names`), and files of one cluster that are used for another (`copies`).

mod addresses;
mod copies;
mod names;

use std::path::Path;

use serde_json::{Value, json};
use tempfile::TempDir;
use test_support::speed::HUNG_AFTER;

use crate::process::{Process, dronedispatch, wait_until};
use crate::system::{body, client, ok, send};

const NAMES: [&str; 3] = ["a", "b", "c"];

fn store(dir: &Path, name: &str) -> Process {
    let file = dir.join(name).with_extension("db");
    Process::server("kvstore", &[("DB_FILE", file.to_str().expect("UTF-8"))])
}

async fn get(server: &Process, path: &str) -> Value {
    body(send(client().get(format!("{}{path}", server.url()))).await).await
}

/// A kvfront.
struct Front(Process);

impl Front {
    fn on(stores: [&Process; 3]) -> Self {
        Self::named(NAMES, stores.map(Process::url))
    }

    fn named(names: [&str; 3], urls: [String; 3]) -> Self {
        let entries: Vec<_> = names
            .iter()
            .zip(urls)
            .map(|(name, url)| format!("{name}={url}"))
            .collect();
        Self(Process::server("kvfront", &[("BACKENDS", &entries.join(","))]))
    }

    async fn until(&self, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
        let mut view = Value::Null;
        wait_until(HUNG_AFTER, what, async || {
            view = get(&self.0, "/cluster").await;
            holds(&view)
        })
        .await;
        view
    }

    /// Waits until the error of a node contains `text`.
    async fn says(&self, node: usize, text: &str) {
        self.until(text, |view| view["nodes"][node]["error"].to_string().contains(text))
            .await;
    }

    /// Waits until all nodes vote, and none was ever refilled. Returns the cluster id.
    async fn is_unharmed(&self) -> Value {
        let is_well = |node: &Value| node["up"] == true && node["standing"] == "voting" && node["generation"] == 1;
        let is_whole = |view: &Value| {
            view["cluster_id"].is_string() && view["nodes"].as_array().expect("nodes").iter().all(is_well)
        };
        self.until("all nodes vote in their first generation", is_whole).await["cluster_id"].clone()
    }

    async fn try_put(&self, value: &str) -> bool {
        ok(client()
            .put(format!("{}/kv/k", self.0.url()))
            .json(&json!({ "value": value })))
        .await
    }

    async fn put(&self, value: &str) {
        wait_until(HUNG_AFTER, "a write", async || self.try_put(value).await).await;
    }

    async fn has(&self, value: &str) {
        wait_until(HUNG_AFTER, value, async || {
            get(&self.0, "/kv/k").await["value"] == value
        })
        .await;
    }

    async fn ring(&self, words: &[&str]) {
        dronedispatch(&[&["ring"], words, &["--url", &self.0.url()]].concat())
            .await
            .expect("the ring changes");
    }
}

/// Three nodes with the value `original`.
struct Cluster {
    front: Front,
    stores: [Process; 3],
    dir: TempDir,
}

impl Cluster {
    async fn start() -> Self {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let stores = NAMES.map(|name| store(dir.path(), name));
        let front = Front::on(stores.each_ref());
        front.is_unharmed().await;
        front.put("original").await;
        Self { front, stores, dir }
    }

    async fn is_unharmed(&self) {
        self.front.has("original").await;
        self.front.is_unharmed().await;
    }
}
