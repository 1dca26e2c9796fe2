//! Operators' mistakes: wrong URLs (`addresses`) or DNS records (`names`), and files of one cluster that are used for another (`copies`).

mod addresses;
mod copies;
mod names;

use std::path::Path;

use serde_json::{Value, json};

use test_support::speed::HUNG_AFTER;

use crate::cluster::{Cluster, Layout, kvstore, temp_dir};
use crate::process::{Process, dronedispatch, wait_until};
use crate::system::{body, client, ok, send};

const NAMES: [&str; 3] = ["a", "b", "c"];

fn store(dir: &Path, name: &str) -> Process {
    kvstore(&dir.join(name).with_extension("db")).server()
}

async fn get(server: &Process, path: &str) -> Value {
    body(send(client().get(format!("{}{path}", server.url()))).await).await
}

/// Starts three nodes, and stores the value `original`.
async fn start_cluster() -> Cluster {
    let cluster = Layout::named(temp_dir(), NAMES, "NAME.db").start().await;
    wait_until_intact(cluster.front()).await;
    put(cluster.front(), "original").await;
    cluster
}

/// Checks that a cluster from [`start_cluster`] still has its value and all its nodes.
async fn assert_unchanged(cluster: &Cluster) {
    wait_for_value(cluster.front(), "original").await;
    wait_until_intact(cluster.front()).await;
}

/// Starts a further kvfront, which takes these stores for `a`, `b` and `c`.
fn front_on(stores: [&Process; 3]) -> Process {
    front_with_names(NAMES, stores.map(Process::url))
}

fn front_with_names(names: [&str; 3], urls: [String; 3]) -> Process {
    let entries: Vec<_> = names.iter().zip(urls).map(|(name, url)| format!("{name}={url}")).collect();
    Process::server("kvfront", &[("BACKENDS", &entries.join(","))])
}

/// Waits until a kvfront's `/cluster` meets a condition, and returns it.
async fn wait_for_view(front: &Process, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
    let mut view = Value::Null;
    wait_until(HUNG_AFTER, what, async || {
        view = get(front, "/cluster").await;
        holds(&view)
    })
    .await;
    view
}

/// Waits until the error that a kvfront reports for a node contains `text`.
async fn wait_for_error(front: &Process, node: usize, text: &str) {
    wait_for_view(front, text, |view| view["nodes"][node]["error"].to_string().contains(text)).await;
}

/// Waits until all nodes vote, and none was ever refilled. Returns the cluster id.
async fn wait_until_intact(front: &Process) -> Value {
    let is_original = |node: &Value| node["up"] == true && node["standing"] == "voting" && node["generation"] == 1;
    let is_intact = |view: &Value| {
        view["cluster_id"].is_string() && view["nodes"].as_array().expect("nodes").iter().all(is_original)
    };
    wait_for_view(front, "all nodes vote in their first generation", is_intact).await["cluster_id"].clone()
}

async fn try_put(front: &Process, value: &str) -> bool {
    ok(client().put(front.url() + "/kv/k").json(&json!({ "value": value }))).await
}

async fn put(front: &Process, value: &str) {
    wait_until(HUNG_AFTER, "a write", async || try_put(front, value).await).await;
}

async fn wait_for_value(front: &Process, value: &str) {
    wait_until(HUNG_AFTER, value, async || get(front, "/kv/k").await["value"] == value).await;
}

async fn change_ring(front: &Process, words: &[&str]) {
    dronedispatch(&[&["ring"], words, &["--url", &front.url()]].concat()).await.expect("the ring changes");
}
