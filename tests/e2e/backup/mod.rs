//! `dronedispatch backup` and `restore`.

mod changing_ring;
mod city;
mod drill;
mod in_use;
mod mistakes;
mod rescue;

use std::time::Duration;

use kv_client::{Kv, Put, PutOptions, op};
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::process::dronedispatch;
use crate::system::{FAST_FLIGHTS, Options, System, all_delivered, etcd, id_of, order, turn};

async fn own_keys(kv: &Kv) -> Vec<(String, Value)> {
    kv.scan_all("own:", 10_000).await.expect("a scan").into_good().map(|item| (item.key, item.value)).collect()
}

#[tokio::test]
#[ignore = "long: a fault run"]
async fn a_backup_with_orders_in_flight_and_a_dead_node_restores_into_an_empty_cluster() {
    let _turn = turn().await;
    restores_into(&[]).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_backup_of_kvstores_restores_into_etcd() {
    let _turn = turn().await;
    let etcd = etcd();
    restores_into(&[("BACKENDS", &etcd.backends())]).await;
}

async fn restores_into(front_settings: &[(&str, &str)]) {
    let (mut old, folder) = (System::start(Options::default()).await, tempfile::tempdir().expect("a folder"));
    let (kv, file) = (old.kv.client(), folder.path().join("backup").display().to_string());
    for page in 0..3 {
        let puts = (0..400).map(|n| op::put(format!("own:{page}/ü {n}"), &json!([n, null])).expect("JSON"));
        kv.batch(puts.collect(), false).await.expect("a batch");
    }
    let fenced = |fence| PutOptions { ttl: Some(Duration::from_secs(900)), fence: Some(fence) };
    kv.put_with("a", &Value::Null, fenced(7)).await.expect("a put");
    let mut ids = Vec::new();
    for n in 0..6 {
        ids.push(id_of(old.order(&order(n), None).await).await);
    }
    // As if this order had ended between the reads of its record and of its entry.
    old.dispatcher.kill();
    kv.delete(&format!("open:{}", ids[5])).await.expect("a delete");
    old.kv.stores[1].kill();
    dronedispatch(&["backup", &file, "--url", &old.kv.front().url()]).await.expect("a backup");
    let rejection = dronedispatch(&["restore", &file, "--url", &old.kv.front().url()]).await.expect_err("it has keys");
    assert!(rejection.contains("expected an empty one"), "{rejection}");

    let new = Cluster::start_with(front_settings).await;
    dronedispatch(&["restore", &file, "--url", &new.front().url()]).await.expect("a restore");
    let restored = own_keys(&new.client()).await;
    assert!(restored.len() == 1_200 && restored == own_keys(&kv).await);
    let end = async |kv: &Kv| kv.export("").await.expect("a page").items[0].expires_at_ms.expect("an end");
    assert!(end(&new.client()).await.abs_diff(end(&kv).await) < 5_000);
    assert_eq!(new.client().put_with("a", &1, fenced(6)).await, Ok(Put::FenceTooLow { seen: 7 }));

    let services = [&old.gateways[0], &old.dispatcher, &old.drones[0]]
        .map(|service| service.another_with(&[&FAST_FLIGHTS[..], &[("KV_URL", &new.front().url())]].concat()));
    drop(old);
    all_delivered(&new.http, &services[0].url(), &ids, Duration::from_secs(90)).await;
}

/// Users keep such files, so format 1 must stay readable.
#[tokio::test]
async fn an_old_backup_restores_and_reports_how_many_keys_have_expired() {
    let lines = [
        r#"{"dronedispatch_backup":1,"begun_at_ms":0}"#,
        r#"{"key":"gone","value":1,"expires_at_ms":1000}"#,
        r#"{"key":"kept","value":[1.5,null],"fence":7}"#,
        r#"{"keys":2,"crc32":181311759}"#,
    ];
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&file, lines.join("\n")).expect("a file");
    let kv = Cluster::start_with(&[]).await;
    let output = dronedispatch(&["restore", &file.path().display().to_string(), "--url", &kv.front().url()])
        .await
        .expect("a restore");
    assert!(output.starts_with("restored 1 ") && output.contains("1 more had expired"), "{output}");
    let items = kv.client().export("").await.expect("a page").items;
    let found: Vec<_> = items.iter().map(|item| (item.key.as_str(), item.value.get(), item.fence)).collect();
    assert_eq!(found, [("kept", "[1.5,null]", Some(7))]);
}
