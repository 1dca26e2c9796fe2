//! A cluster whose kvstores have a folder each, and the values that it has acknowledged, against which its responses are checked.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};
use std::time::Duration;

use reqwest::RequestBuilder;
use rusqlite::Connection;
use serde_json::{Value, json};
use tempfile::TempDir;
use test_support::speed::HUNG_AFTER;

use super::blocks::{DATABASE, entries, files};
use super::faults::zero;
use crate::cluster::{Cluster, Layout};
use crate::process::{Deadline, wait_until, wait_until_blocking};
use crate::system::{body, client, send};

pub(super) const NAMES: [&str; 3] = ["node-a", "node-b", "node-c"];
pub(super) const STORE_SETTINGS: [(&str, &str); 1] = [("DISK_RESERVE_BYTES", "1048576")];
/// Every value contains this.
pub(super) const VALUE_MARK: &str = "value of";
/// Listing all copies is too expensive to do more often.
const POLL_EVERY: Duration = Duration::from_millis(250);

/// Each key's last value; null if it was deleted.
pub(super) type Values = BTreeMap<String, Value>;

pub(super) fn account(number: usize) -> String {
    format!("acct:{number:05}")
}

pub(super) struct CheckedCluster {
    pub(super) cluster: Cluster,
    pub(super) expected: Values,
}

impl Deref for CheckedCluster {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl DerefMut for CheckedCluster {
    fn deref_mut(&mut self) -> &mut Cluster {
        &mut self.cluster
    }
}

impl CheckedCluster {
    /// Accounts whose records are in the segments of their homes, and in no cache.
    pub(super) async fn with_accounts(count: usize) -> Self {
        let mut cluster = Self::start(tempfile::tempdir().expect("a folder"), &[], None).await;
        cluster.write((0..count).map(account), Some("first")).await;
        cluster.settle().await;
        cluster
    }

    /// Starts on the files in `dir`, with more settings for the first node. The node `absent` is down.
    pub(super) async fn start(dir: TempDir, first: &[(&str, &str)], absent: Option<usize>) -> Self {
        let mut layout = Layout::named(dir, NAMES, &format!("NAME/{DATABASE}"));
        for store in &mut layout.stores {
            store.set(&STORE_SETTINGS);
        }
        layout.stores[0].set(first);
        layout.fronts[0].set(&[("HINT_FLUSH_SEC", "0.5"), ("REPAIR_EVERY_SEC", "2"), ("TOMBSTONE_KEEP_SEC", "3600")]);
        layout.absent = absent;
        let cluster = layout.start().await;
        for node in (0..3).filter(|node| Some(*node) != absent) {
            cluster.wait_for_vote(node).await;
        }
        Self { cluster, expected: Values::new() }
    }

    pub(super) fn folder(&self, node: usize) -> PathBuf {
        self.dir.path().join(NAMES[node])
    }

    /// kvfront's response, or `None` for 503.
    pub(super) async fn try_get(&self, path: &str) -> Option<Value> {
        unless_unavailable(self.http.get(self.url(path))).await
    }

    /// A node's successful response.
    async fn node_text(&self, node: usize, path: &str) -> Option<String> {
        let response = self.http.get(self.stores[node].url() + path).send().await.ok()?;
        response.error_for_status().ok()?.text().await.ok()
    }

    /// A node's successful response, or null.
    pub(super) async fn node_json(&self, node: usize, path: &str) -> Value {
        let text = self.node_text(node, path).await;
        text.map_or(Value::Null, |text| serde_json::from_str(&text).expect("JSON"))
    }

    /// The damage in a node's status. It takes a new connection, because a pooled one may be from before a restart.
    pub(super) async fn damage(&self, node: usize) -> Value {
        body(send(client().get(self.stores[node].url() + "/status")).await).await["damage"].take()
    }

    pub(super) async fn scrub_passes(&self, node: usize) -> Option<u64> {
        let metrics = self.node_text(node, "/metrics").await?;
        metrics.lines().find_map(|line| line.strip_prefix("kvstore_scrub_passes_total ")?.parse().ok())
    }

    async fn batch(&self, ops: &[Value]) -> Option<Vec<Value>> {
        let request = self.http.post(self.url("/kv/batch")).json(&json!({ "ops": ops }));
        Some(list(&unless_unavailable(request).await?["results"]).to_vec())
    }

    /// Gives each key a value that names the key and `version`, or deletes it.
    pub(super) async fn write(&mut self, keys: impl IntoIterator<Item = String>, version: Option<&str>) {
        let mut ops = Vec::new();
        for key in keys {
            let value = json!(version.map(|version| format!("{version} {VALUE_MARK} {}", key.to_uppercase())));
            ops.push(match version {
                Some(_) => json!({"op": "put", "key": key, "value": value}),
                None => json!({"op": "delete", "key": key}),
            });
            self.expected.insert(key, value);
        }
        wait_until(HUNG_AFTER, "the writes are acknowledged", async || {
            let mut results = self.batch(&ops).await.into_iter().flatten();
            ops.retain(|_| results.next().is_none_or(|result| result["status"] != 200));
            ops.is_empty()
        })
        .await;
    }

    fn live(&self) -> Values {
        self.expected.clone().into_iter().filter(|(_, value)| !value.is_null()).collect()
    }

    /// Gets every key, scans and counts. Fails on any wrong response, and returns the reads that got 503.
    pub(super) async fn check_reads(&self) -> Vec<&str> {
        let gets: Vec<_> = self.expected.keys().map(|key| json!({"op": "get", "key": key})).collect();
        let (scan, count, results) =
            tokio::join!(self.try_get("/kv?prefix=&limit=1000"), self.try_get("/count?prefix="), self.batch(&gets));
        let (mut unavailable, live) = (Vec::new(), self.live());
        for (index, (key, expected)) in self.expected.iter().enumerate() {
            let status = if expected.is_null() { 404 } else { 200 };
            match results.as_ref().map(|results| &results[index]).filter(|result| result["status"] != 503) {
                Some(got) => assert!(
                    got["status"] == status && got["value"] == *expected,
                    "get {key}: {got}; expected {expected}"
                ),
                None => unavailable.push(key.as_str()),
            }
        }
        match scan.filter(|scan| scan["next"].is_null()) {
            Some(scan) => {
                let found = items(&scan, "/value");
                for key in found.keys().chain(live.keys()) {
                    assert_eq!(found.get(key), live.get(key), "{key} in a scan");
                }
            }
            None => unavailable.push("scan"),
        }
        match count.filter(|count| count["complete"] == true) {
            Some(count) => assert_eq!(count["count"], live.len(), "the count"),
            None => unavailable.push("count"),
        }
        unavailable
    }

    /// Why the cluster has not healed: all nodes must vote without damage, and hold two good copies of each key and no bad one. It reads
    /// only the nodes, because a read through kvfront would repair.
    pub(super) async fn defect(&self) -> Option<String> {
        let mut copies = Vec::new();
        for (node, name) in NAMES.iter().enumerate() {
            let status = self.node_json(node, "/status").await;
            if status["standing"] != "voting" || status["damage"]["keys"].as_u64() > Some(0) {
                return Some(format!("{name} has the status {status}"));
            }
        }
        for (node, name) in NAMES.iter().enumerate() {
            match self.node_json(node, "/kv?prefix=&limit=1000").await {
                Value::Null => return Some(format!("{name} cannot list its keys")),
                page => copies.push(items(&page, "/value/data")),
            }
        }
        let live = self.live();
        copies.iter().chain([&live]).flat_map(Values::keys).find_map(|key| {
            let held: Vec<_> = copies.iter().map(|copies| copies.get(key)).collect();
            let is_good =
                held.iter().flatten().count() >= 2 && held.iter().flatten().all(|copy| Some(*copy) == live.get(key));
            (!is_good).then(|| format!("{key} has the copies {held:?}; expected {:?}", live.get(key)))
        })
    }

    pub(super) async fn wait_until_healed(&self) {
        wait_until_no_problem(async || self.defect().await).await;
        // Each read must succeed once. An overloaded machine may never serve all of them in the same attempt.
        let mut unserved = self.check_reads().await;
        wait_until_no_problem(async || {
            let first = *unserved.first()?;
            let unavailable = self.check_reads().await;
            unserved.retain(|read| unavailable.contains(read));
            Some(format!("{} reads have always got 503, such as {first}", unserved.len()))
        })
        .await;
    }

    /// Waits until all keys are on their homes. Then restarts the nodes, which moves the records from their logs to their segments.
    pub(super) async fn settle(&mut self) {
        self.wait_until_healed().await;
        for node in 0..3 {
            wait_until(HUNG_AFTER, "no hint is left", async || {
                self.node_text(node, "/metrics").await.is_some_and(|text| text.contains("\nkvstore_hints 0\n"))
            })
            .await;
        }
        for node in 0..3 {
            self.stores[node].start_again();
            self.wait_for_vote(node).await;
        }
    }

    /// The keys whose homes are the first two nodes.
    pub(super) async fn keys_of_a_and_b(&self) -> Vec<String> {
        let mut keys = Vec::new();
        for key in self.expected.keys() {
            let explained = self.try_get(&format!("/explain/{key}")).await.expect("the key's nodes");
            if list(&explained["nodes"]).iter().any(|node| node["name"] == NAMES[2] && node["role"] == "spare") {
                keys.push(key.clone());
            }
        }
        keys
    }

    /// Zeroes the current records of keys in a node's segments, names included.
    pub(super) fn destroy(&self, node: usize, keys: &[&String]) {
        let entries = entries(&self.folder(node));
        for key in keys {
            zero(&entries.iter().rfind(|entry| entry.key == **key).expect(key).block);
        }
    }

    pub(super) fn wipe(&mut self, node: usize) {
        self.stores[node].kill();
        std::fs::remove_dir_all(self.folder(node)).expect("a folder");
        std::fs::create_dir(self.folder(node)).expect("a folder");
    }

    /// Copies a running node's `-wal` into its database, as the node does after some megabytes. Until then, newer pages hide damage there.
    pub(super) fn checkpoint(&self, node: usize) {
        let connection = Connection::open(self.folder(node).join(DATABASE)).expect("a database");
        wait_until_blocking(HUNG_AFTER, "a complete checkpoint", || {
            let counts =
                connection.query_row("PRAGMA wal_checkpoint(PASSIVE)", [], |row| <(i64, i64, i64)>::try_from(row));
            counts.is_ok_and(|(busy, frames, copied)| busy == 0 && frames == copied)
        });
    }
}

pub(super) fn copy_folder(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).expect("a folder");
    for (name, file) in files(from) {
        std::fs::copy(file, to.join(name)).expect("a copy");
    }
}

/// Waits until there is no obstacle, or fails with the last one.
pub(super) async fn wait_until_no_problem(mut problem: impl AsyncFnMut() -> Option<String>) {
    let mut deadline = Deadline::new(HUNG_AFTER);
    while let Some(problem) = problem().await {
        assert!(!deadline.is_over(), "after {HUNG_AFTER:?}, {problem}");
        tokio::time::sleep(POLL_EVERY).await;
    }
}

pub(super) fn list(value: &Value) -> &[Value] {
    value.as_array().unwrap_or_else(|| panic!("{value} is not a list"))
}

fn items(page: &Value, pointer: &str) -> Values {
    let pair = |item: &Value| Some((item["key"].as_str()?.to_owned(), item.pointer(pointer)?.clone()));
    list(&page["items"]).iter().map(|item| pair(item).expect("a key and a value")).collect()
}

async fn unless_unavailable(request: RequestBuilder) -> Option<Value> {
    let response = send(request).await;
    let (url, status) = (response.url().clone(), response.status());
    let body = body(response).await;
    assert!(status == 200 || status == 503, "{url}: {status} {body}");
    (status == 200).then_some(body)
}
