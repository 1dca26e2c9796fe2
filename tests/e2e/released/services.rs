//! A closed installation with webhooks and workflows, and a backup file of format 1.
//!
//! Its manifest has its API keys, and the ids of what it stores. The programs run with a clock that shows the time at which it was made.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::{NEW_NODES, grow, offset_after_ms, unpack};
use crate::installation::{Installation, Shop, TIMEOUT};
use crate::process::wait_until;
use crate::system::turn;

const ARCHIVE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/e2e/released/services-1.tar.gz");
/// The keys `note:0` and so on.
const NOTES: usize = 50;

struct Archive {
    dir: TempDir,
    manifest: Value,
    clock: PathBuf,
}

impl Archive {
    fn unpack() -> Self {
        let (dir, manifest) = unpack(ARCHIVE);
        let (clock, made_at) = (dir.path().join("clock"), manifest["made_at"].as_f64().expect("a time"));
        std::fs::write(&clock, offset_after_ms(Duration::from_secs_f64(made_at)).to_string()).expect("a file");
        Self { dir, manifest, clock }
    }

    fn start(&self, data: &Path, flags: &[&str]) -> Installation {
        Installation::start(data, flags, &[("TEST_CLOCK_OFFSET_FILE", self.clock.to_str().expect("UTF-8"))])
    }

    fn text(&self, pointer: &str) -> &str {
        self.manifest.pointer(pointer).and_then(Value::as_str).expect(pointer)
    }

    async fn compare_kv(&self, system: &Installation) {
        let (admin, order) = (self.text("/admin"), format!("GET /deliveries/{}", self.text("/order")));
        system.serves(admin).await;
        let found = system.call(self.text("/shop"), &order, &Value::Null).await;
        assert_eq!(found["id"], self.manifest["order"]);
        assert_eq!(system.request(self.text("/revoked"), &order, &Value::Null).await.0, 401);
        for n in 0..NOTES {
            let note = system.call(admin, &format!("GET /kv/note:{n}"), &Value::Null).await;
            assert_eq!(note["value"], json!({"n": n}));
        }
        let audit = system.call(admin, "GET /audit?limit=1000", &Value::Null).await;
        assert!(audit.to_string().contains("key_revoked"), "{audit}");
    }

    async fn compare_webhooks(&self, system: &Installation, shop: &Shop) {
        let admin = self.text("/admin");
        let get = async |path: &str| system.call(admin, &format!("GET /api/v1{path}"), &Value::Null).await;
        let id = self.text("/destination/destination_id");
        for (path, expected) in [
            ("/destinations/list", id),
            ("/distribution/rules", "data.weight > 5"),
            ("/reporting/subscriptions/ops", "yearly"),
        ] {
            let found = get(path).await.to_string();
            assert!(found.contains(expected), "{path}: {found}");
        }
        let sent = get(&format!("/distribution/{}/status", self.text("/sent"))).await;
        assert_eq!(sent["status"], "completed");

        // The stored address has a fixed port, so the destination is moved before the stored rule sends it anything.
        let moved = json!({"configuration": {"endpoint": format!("{}/lake", shop.url), "headers": {}}});
        system.call(admin, &format!("PUT /api/v1/destinations/{id}"), &moved).await;
        let weighed = json!({"data_type": "weighed", "payload": {"weight": 6}});
        system.call(admin, "POST /api/v1/distribution/submit", &weighed).await;
        shop.receives("the rule's message", |one| one.path == "/lake").await;
    }

    async fn compare_workflows(&self, system: &Installation, shop: &Shop) {
        let admin = self.text("/admin");
        let status = |pointer: &str| format!("/api/v1/workflows/{}/status", self.text(pointer));
        system.call(admin, "GET /api/v1/workflow-definitions/paid", &Value::Null).await;
        system.reaches(admin, &status("/ended"), "completed").await;
        system.call(admin, "PUT /api/v1/services/stub", &json!({"url": shop.url})).await;
        for (pointer, who) in [("/waiting/0", "a"), ("/waiting/1", "b")] {
            system.reaches(admin, &status(pointer), "running").await;
            let event = json!({"event": "paid", "key": who, "id": who});
            system.call(admin, "POST /api/v1/events", &event).await;
            system.reaches(admin, &status(pointer), "completed").await;
            shop.receives(pointer, |one| one.path == "/ship" && one.body["who"] == who).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: a change of the ring"]
async fn the_data_folder_opens_completely_and_grows() {
    let _turn = turn().await;
    let (archive, shop) = (Archive::unpack(), Shop::start().await);
    let system = archive.start(&archive.dir.path().join("data"), &[]);
    archive.compare_kv(&system).await;
    archive.compare_webhooks(&system, &shop).await;
    archive.compare_workflows(&system, &shop).await;

    let (secret, url) = (system.file("secret"), system.kv());
    let closed = [("SECURE", "1"), ("SECRET", &*secret), ("KV_URL", &*url)];
    let _new_nodes = grow(archive.dir.path(), NEW_NODES, &closed, async |words| {
        let printed = system.run(&[words, &["--url", &url]].concat(), "").await;
        if printed.is_success { Ok(printed.stdout) } else { Err(printed.stderr) }
    })
    .await;
    archive.compare_kv(&system).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_backup_restores_and_a_wrong_secret_is_reported() {
    let _turn = turn().await;
    let archive = Archive::unpack();
    let [data, file, secret] = ["new", "backup.dd", "data/secret"].map(|name| archive.dir.path().join(name));
    let empty = archive.start(&data, &["--secure", "--kv-only"]);
    let restored = empty.transfer(&["restore", file.to_str().expect("UTF-8")], "").await;
    assert!(restored.is_success && restored.stderr.contains("made with another secret"), "{restored:?}");
    wait_until(TIMEOUT, "the response says why the key is rejected", async || {
        let (status, body) = empty.request(archive.text("/admin"), "GET /kv/note:0", &Value::Null).await;
        status == 401 && body.to_string().contains("another SECRET")
    })
    .await;
    empty.stop();
    std::fs::copy(secret, data.join("secret")).expect("a copy");
    archive.compare_kv(&archive.start(&data, &["--secure"])).await;
}
