//! The current programs can open a data folder of a released version completely.
//!
//! The archive contains the folder of `dronedispatch up` after Ctrl-C, and `manifest.json` with the responses of its KV, and its orders
//! with their `Idempotency-Key`s. These keys are valid for a day, so the programs run with a clock that shows the time at which the archive
//! was made.

mod changed_ring;
mod services;

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use reqwest::RequestBuilder;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::cluster::{Cluster, Layout};
use crate::process::{Process, dronedispatch, wait_until};
use crate::system::{body, ok, send, turn};

/// The number is `PRAGMA user_version`.
pub(crate) const FORMAT_4: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/e2e/released/format-4.tar.gz");
/// The names of the nodes that join a ring without zones.
const NEW_NODES: [&str; 2] = ["x", "y"];
/// Time between the last order in an archive and its opening, in milliseconds.
const LATER_MS: i64 = 10 * 60 * 1_000;
/// How long the gateway may take until it serves.
const READY_WITHIN: Duration = Duration::from_secs(20);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: a change of the ring"]
async fn a_data_folder_of_format_4_opens_completely_and_grows() {
    let _turn = turn().await;
    let (dir, manifest) = unpack(FORMAT_4);
    let mut programs = Programs::start(dir, &manifest).await;
    programs.compare_values(&manifest).await;
    programs.compare_fences(&manifest).await;
    programs.compare_orders(&manifest).await;

    let _new_nodes = grow(programs.kv.dir.path(), NEW_NODES, &[], async |words| {
        dronedispatch(&[words, &["--url", &programs.kv.front().url()]].concat()).await
    })
    .await;
    // The new nodes must serve its keys.
    programs.kv.stores[0].kill();
    programs.compare_values(&manifest).await;
    programs.compare_fences(&manifest).await;
    programs.compare_orders(&manifest).await;
}

/// Adds two nodes to the ring of the archive in `dir`, with these further settings. `run` runs a command against it.
async fn grow(
    dir: &Path,
    names: [&str; 2],
    more_settings: &[(&str, &str)],
    run: impl AsyncFn(&[&str]) -> Result<String, String>,
) -> [Process; 2] {
    let path = |name: &str| dir.join(name).display().to_string();
    let start = |file: &str| {
        let settings = [("TEST_CLOCK_OFFSET_FILE", &*path("clock")), ("DB_FILE", &*path(file))];
        Process::server("kvstore", &[&settings, more_settings].concat())
    };
    let new_nodes = [start("x.db"), start("y.db")];
    let [x, y] = [0, 1].map(|index| format!("{}={}", names[index], new_nodes[index].url()));
    run(&["ring", "add", &x, &y]).await.expect("the ring grows");
    new_nodes
}

/// The files of an archive, and its manifest.
pub(crate) fn unpack(archive: &str) -> (TempDir, Value) {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let unpacked = Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(dir.path()).status();
    assert!(unpacked.is_ok_and(|status| status.success()), "tar -xzf {archive}");
    let manifest = std::fs::read_to_string(dir.path().join("manifest.json")).expect("a manifest");
    let manifest: Value = serde_json::from_str(&manifest).expect("JSON");
    (dir, manifest)
}

/// The programs that serve the folder, with the node names that `dronedispatch up` uses.
struct Programs {
    gateway: Process,
    kv: Cluster,
}

impl Programs {
    async fn start(dir: TempDir, manifest: &Value) -> Self {
        let clock = dir.path().join("clock");
        std::fs::write(&clock, clock_offset_ms(manifest).to_string()).expect("a file");
        let clock = ("TEST_CLOCK_OFFSET_FILE", clock.to_str().expect("UTF-8"));
        let mut layout = Layout::named(dir, ["kvstore_a", "kvstore_b", "kvstore_c"], "data/NAME.db");
        for launch in layout.stores.iter_mut().chain(&mut layout.fronts) {
            launch.set(&[clock]);
        }
        let kv = layout.start().await;
        // A local port that nobody listens on, because orders need no broker.
        let rabbit = ("RABBIT_URL", "amqp://guest:guest@127.0.0.1:1/%2f");
        let gateway = Process::server("gateway", &[clock, rabbit, ("KV_URL", &kv.front().url())]);
        kv.ready().await;
        let zones = gateway.url() + "/zones";
        wait_until(READY_WITHIN, &zones, async || ok(kv.http.get(&zones)).await).await;
        Self { gateway, kv }
    }

    fn key(&self, key: &str) -> String {
        let mut url = reqwest::Url::parse(&self.kv.front().url()).expect("a URL");
        url.path_segments_mut().expect("one with a path").extend(["kv", key]);
        url.into()
    }

    async fn compare_values(&self, manifest: &Value) {
        for (key, expected) in manifest["kv"].as_object().expect("keys and values") {
            let found = body_with_status(self.kv.http.get(self.key(key)), 200).await;
            assert_eq!(found["value"], *expected, "{key}");
        }
        for key in manifest["absent"].as_array().expect("keys") {
            body_with_status(self.kv.http.get(self.key(key.as_str().expect("a key"))), 404).await;
        }
        let url = format!("{}/kv?prefix=note:&limit=1000", self.kv.front().url());
        let listed = body_with_status(self.kv.http.get(url), 200).await;
        let listed = listed["items"].as_array().expect("items").iter().map(|item| &item["key"]);
        let notes = manifest["kv"].as_object().expect("keys and values").keys();
        assert!(listed.eq(notes.filter(|key| key.starts_with("note:"))), "the listed keys differ from the manifest");
    }

    /// The KV still knows the last fence of each lock, so writes of earlier holders are rejected.
    async fn compare_fences(&self, manifest: &Value) {
        let fence = manifest["fence"].as_u64().expect("a number");
        let late = json!({ "value": "late", "fence": fence - 1 });
        let rejected = body_with_status(self.kv.http.put(self.key("report")).json(&late), 200).await;
        assert_eq!((&rejected["ok"], &rejected["fence_seen"]), (&json!(false), &json!(fence)));
    }

    async fn compare_orders(&self, manifest: &Value) {
        let deliveries = format!("{}/deliveries", self.gateway.url());
        for order in manifest["orders"].as_array().expect("orders") {
            let id = order["id"].as_str().expect("an id");
            let found = body_with_status(self.kv.http.get(format!("{deliveries}/{id}")), 200).await;
            assert_eq!(found["status"], order["was"], "{found}");
            for field in ["id", "weight", "origin", "timestamp"] {
                assert_eq!(found[field], order[field], "{field} of {found}");
            }
        }
        for sent in manifest["idem"].as_array().expect("requests") {
            let key = sent[0].as_str().expect("a key");
            let again = self.kv.http.post(&deliveries).header("Idempotency-Key", key).json(&sent[1]);
            assert_eq!(body_with_status(again, 200).await["id"], sent[2], "{key} makes no second order");
        }
    }
}

async fn body_with_status(request: RequestBuilder, expected: u16) -> Value {
    let response = send(request).await;
    let (url, status) = (response.url().clone(), response.status());
    let body = body(response).await;
    assert_eq!(status, expected, "{url}: {body}");
    body
}

/// The clock offset that makes it shortly after the last order.
fn clock_offset_ms(manifest: &Value) -> i64 {
    let orders = manifest["orders"].as_array().expect("orders").iter();
    let last = orders.filter_map(|order| order["timestamp"].as_f64()).fold(0.0, f64::max);
    offset_after_ms(Duration::from_secs_f64(last))
}

/// The clock offset that makes it shortly after this Unix time.
fn offset_after_ms(time: Duration) -> i64 {
    let now = clock::since_epoch().as_millis();
    let ms = |time| i64::try_from(time).expect("a time that fits an i64");
    ms(time.as_millis()) + LATER_MS - ms(now)
}
