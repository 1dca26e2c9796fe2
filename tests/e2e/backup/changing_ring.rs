//! Backups while the ring changes.

use std::time::Duration;

use kv_client::{Put, PutOptions, op};
use serde_json::{Value, json};

use super::own_keys;
use crate::cluster::Cluster;
use crate::process::{Process, dronedispatch, wait_until};
use crate::system::{body, send, turn};

const KEYS: usize = 2_000;
const CHANGED_WITHIN: Duration = Duration::from_secs(120);

/// The lines of a backup without the first and the last, which have its time and checksum.
fn items(file: &str) -> Vec<String> {
    let text = std::fs::read_to_string(file).expect("a backup");
    let lines: Vec<_> = text.lines().map(str::to_owned).collect();
    lines[1..lines.len() - 1].to_vec()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: a slow change of the ring"]
async fn every_backup_during_a_ring_change_is_complete_and_restorable() {
    let _turn = turn().await;
    let folder = tempfile::tempdir().expect("a folder");
    let path = |name: &str| folder.path().join(name).display().to_string();
    let old = Cluster::start_with(&[("REPAIR_KEYS_PER_SEC", "500")]).await;
    let (kv, url) = (old.client(), old.front().url());
    for page in 0..KEYS / 400 {
        let puts = (0..400).map(|n| op::put(format!("own:{page}/{n}"), &json!([page, n])).expect("JSON"));
        kv.batch(puts.collect(), false).await.expect("a batch");
    }
    let fenced = |fence| PutOptions { ttl: Some(Duration::from_secs(900)), fence: Some(fence) };
    kv.put_with("a", &Value::Null, fenced(7)).await.expect("a put");
    let back_up = async |name: &str| {
        let words = ["backup", &path(name), "--url", &url];
        dronedispatch(&words).await.expect("a backup");
        items(&path(name))
    };
    let before = back_up("before").await;
    assert_eq!(before.len(), KEYS + 1);

    let new_node = Process::server("kvstore", &[("DB_FILE", &path("new.db"))]);
    let nodes = [old.stores[1].url(), old.stores[2].url(), new_node.url()];
    let begun = send(old.http.put(old.url("/ring")).json(&json!({ "nodes": nodes }))).await;
    assert_eq!(body(begun).await["phase"], "copying");
    let mut backups = 0;
    wait_until(CHANGED_WITHIN, "the change ends", async || {
        assert!(back_up(&backups.to_string()).await == before, "backup {backups} differs");
        backups += 1;
        let status = body(send(old.http.get(old.url("/ring/change"))).await).await;
        status["last_change"] == "completed" && status["tidying"] == false
    })
    .await;

    let new = Cluster::start().await;
    let words = ["restore", &path("0"), "--url", &new.front().url()];
    dronedispatch(&words).await.expect("a restore");
    let restored = own_keys(&new.client()).await;
    assert!(restored.len() == KEYS && restored == own_keys(&kv).await);
    let late = new.client().put_with("a", &1, fenced(6)).await;
    assert_eq!(late, Ok(Put::FenceTooLow { seen: 7 }));
}
