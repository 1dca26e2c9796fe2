//! The current programs can open a data folder of a released version completely.
//!
//! The archive contains the folder of `dronedispatch up` after Ctrl-C, and `manifest.json` with the answers of its KV, and its orders with
//! their `Idempotency-Key`s. These keys are valid for a day, so the programs run with a clock that shows the time at which the archive was
//! made.

mod changed_ring;
mod services;

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use reqwest::{Client, RequestBuilder};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::process::{Process, dronedispatch, wait_until};
use crate::system::{body, client, ok, send, turn};

/// The number is `PRAGMA user_version`.
pub(crate) const FORMAT_4: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/e2e/released/format-4.tar.gz");
/// Time between the last order in an archive and its opening, in milliseconds.
const LATER_MS: i64 = 10 * 60 * 1_000;
/// How long the programs may take until they serve.
const READY_WITHIN: Duration = Duration::from_secs(20);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: a change of the ring"]
async fn released_data_folders_open_whole_and_grow() {
    let _turn = turn().await;
    let (dir, manifest) = unpack(FORMAT_4);
    let mut programs = Programs::start(dir.path(), &manifest).await;
    programs.compare_values(&manifest).await;
    programs.compare_fences(&manifest).await;
    programs.compare_orders(&manifest).await;

    let _newcomers = grow(dir.path(), &[], async |words| {
        dronedispatch(&[words, &["--url", &programs.front.url()]].concat()).await
    })
    .await;
    // The newcomers have to stand in for it.
    programs.stores[0].kill();
    programs.compare_values(&manifest).await;
    programs.compare_fences(&manifest).await;
    programs.compare_orders(&manifest).await;
}

/// Adds two nodes to the ring of the archive in `dir`, with these further settings. `run` runs a command against it.
async fn grow(
    dir: &Path,
    further: &[(&str, &str)],
    run: impl AsyncFn(&[&str]) -> Result<String, String>,
) -> [Process; 2] {
    let path = |name: &str| dir.join(name).display().to_string();
    let start = |file: &str| {
        let settings = [("TEST_CLOCK_OFFSET_FILE", &*path("clock")), ("DB_FILE", &*path(file))];
        Process::server("kvstore", &[&settings, further].concat())
    };
    let newcomers = [start("x.db"), start("y.db")];
    let [x, y] = [("x", &newcomers[0]), ("y", &newcomers[1])].map(|(name, store)| format!("{name}={}", store.url()));
    run(&["ring", "add", &x, &y]).await.expect("the ring grows");
    newcomers
}

/// The files of an archive, and its manifest.
pub(crate) fn unpack(archive: &str) -> (TempDir, Value) {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let unpacked = Command::new("tar")
        .arg("-xzf")
        .arg(archive)
        .arg("-C")
        .arg(dir.path())
        .status();
    assert!(unpacked.is_ok_and(|status| status.success()), "tar -xzf {archive}");
    let manifest = std::fs::read_to_string(dir.path().join("manifest.json")).expect("a manifest");
    let manifest: Value = serde_json::from_str(&manifest).expect("JSON");
    (dir, manifest)
}

/// The programs that serve the folder, with the node names that `dronedispatch up` uses.
struct Programs {
    stores: Vec<Process>,
    front: Process,
    gateway: Process,
    http: Client,
}

impl Programs {
    async fn start(dir: &Path, manifest: &Value) -> Self {
        let clock = dir.join("clock");
        std::fs::write(&clock, clock_offset_ms(manifest).to_string()).expect("a file");
        let clock = ("TEST_CLOCK_OFFSET_FILE", clock.to_str().expect("UTF-8"));
        let names = ["kvstore_a", "kvstore_b", "kvstore_c"];
        let start = |name: &&str| {
            let file = dir.join(format!("data/{name}.db"));
            Process::server("kvstore", &[clock, ("DB_FILE", file.to_str().expect("UTF-8"))])
        };
        let stores: Vec<_> = names.iter().map(start).collect();
        let backends = names
            .iter()
            .zip(&stores)
            .map(|(name, store)| format!("{name}={}", store.url()));
        let backends = backends.collect::<Vec<_>>().join(",");
        let front = Process::server("kvfront", &[clock, ("BACKENDS", &backends)]);
        // A local port that nobody listens on, because orders need no broker.
        let rabbit = ("RABBIT_URL", "amqp://guest:guest@127.0.0.1:1/%2f");
        let gateway = Process::server("gateway", &[clock, rabbit, ("KV_URL", &front.url())]);
        let http = client();
        for url in [format!("{}/ready", front.url()), format!("{}/zones", gateway.url())] {
            wait_until(READY_WITHIN, &url, async || ok(http.get(&url)).await).await;
        }
        Self {
            stores,
            front,
            gateway,
            http,
        }
    }

    fn key(&self, key: &str) -> String {
        let mut url = reqwest::Url::parse(&self.front.url()).expect("a URL");
        url.path_segments_mut().expect("one with a path").extend(["kv", key]);
        url.into()
    }

    async fn compare_values(&self, manifest: &Value) {
        for (key, expected) in manifest["kv"].as_object().expect("keys and values") {
            let found = answer(self.http.get(self.key(key)), 200).await;
            assert_eq!(found["value"], *expected, "{key}");
        }
        for key in manifest["absent"].as_array().expect("keys") {
            answer(self.http.get(self.key(key.as_str().expect("a key"))), 404).await;
        }
        let url = format!("{}/kv?prefix=note:&limit=1000", self.front.url());
        let listed = answer(self.http.get(url), 200).await;
        let listed = listed["items"]
            .as_array()
            .expect("items")
            .iter()
            .map(|item| &item["key"]);
        let notes = manifest["kv"].as_object().expect("keys and values").keys();
        assert!(
            listed.eq(notes.filter(|key| key.starts_with("note:"))),
            "the list is another one"
        );
    }

    /// The KV still knows the last fence of each lock, so writes of earlier holders are refused.
    async fn compare_fences(&self, manifest: &Value) {
        let fence = manifest["fence"].as_u64().expect("a number");
        let late = json!({ "value": "late", "fence": fence - 1 });
        let refused = answer(self.http.put(self.key("report")).json(&late), 200).await;
        assert_eq!((&refused["ok"], &refused["fence_seen"]), (&json!(false), &json!(fence)));
    }

    async fn compare_orders(&self, manifest: &Value) {
        let deliveries = format!("{}/deliveries", self.gateway.url());
        for order in manifest["orders"].as_array().expect("orders") {
            let id = order["id"].as_str().expect("an id");
            let found = answer(self.http.get(format!("{deliveries}/{id}")), 200).await;
            assert_eq!(found["status"], order["was"], "{found}");
            for field in ["id", "weight", "origin", "timestamp"] {
                assert_eq!(found[field], order[field], "{field} of {found}");
            }
        }
        for sent in manifest["idem"].as_array().expect("requests") {
            let key = sent[0].as_str().expect("a key");
            let again = self
                .http
                .post(&deliveries)
                .header("Idempotency-Key", key)
                .json(&sent[1]);
            assert_eq!(answer(again, 200).await["id"], sent[2], "{key} makes no second order");
        }
    }
}

async fn answer(request: RequestBuilder, expected: u16) -> Value {
    let answer = send(request).await;
    let (url, status) = (answer.url().clone(), answer.status());
    let body = body(answer).await;
    assert_eq!(status, expected, "{url}: {body}");
    body
}

/// The clock offset that makes it shortly after the last order.
fn clock_offset_ms(manifest: &Value) -> i64 {
    let orders = manifest["orders"].as_array().expect("orders").iter();
    let last = orders
        .filter_map(|order| order["timestamp"].as_f64())
        .fold(0.0, f64::max);
    offset_after_ms(Duration::from_secs_f64(last))
}

/// The clock offset that makes it shortly after this Unix time.
fn offset_after_ms(time: Duration) -> i64 {
    let now = clock::since_epoch().as_millis();
    let ms = |time| i64::try_from(time).expect("a time of our days");
    ms(time.as_millis()) + LATER_MS - ms(now)
}
