//! Ended orders go to PostgreSQL and leave the KV, while the gateway that moves them is killed again and again.

use std::process::Command;
use std::time::Duration;

use kv_client::{OpResult, op};
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::process::{Process, wait_until};
use crate::system::{body, busy_turn, client, delivery, order, postgresql, send};

const ORDERS: u32 = 10_000;
const KILLS: u32 = 20;
const WITHIN: Duration = Duration::from_secs(90);

fn id(n: u32) -> String {
    format!("01900000-{n:04x}-7000-8000-000000000000")
}

fn rows(url: &str) -> u32 {
    let output = Command::new("psql").args([url, "-Atc", "SELECT count(*) FROM deliveries"]).output().expect("psql");
    String::from_utf8_lossy(&output.stdout).trim().parse().unwrap_or(0)
}

async fn counts(gateway: &Process) -> Value {
    let mut counts = Value::Null;
    wait_until(WITHIN, "the counts are complete", async || {
        counts = body(send(client().get(format!("{}/stats", gateway.url()))).await).await["deliveries"].take();
        counts["complete"] == true
    })
    .await;
    counts
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn each_order_moves_to_one_row_and_the_api_still_returns_it() {
    let _turn = busy_turn().await;
    let server = postgresql();
    let (cluster, url) = (Cluster::start().await, server.new_database());
    let (kv, http) = (cluster.client(), &cluster.http);
    let plain = Process::server("gateway", &[("KV_URL", &cluster.front().url()), ("RABBIT_URL", "amqp://127.0.0.1:1")]);
    let place = async |gateway: &Process, key| {
        send(http.post(format!("{}/deliveries", gateway.url())).header("Idempotency-Key", key).json(&order(1))).await
    };
    let cancel = async |gateway: &Process, id: &str| {
        send(http.delete(format!("{}/deliveries/{id}", gateway.url()))).await.status()
    };
    let real = body(place(&plain, "real").await).await;
    let old = |id: &str, note: &str| {
        let mut record = real.clone();
        let end = json!({"id": id, "status": "delivered", "timestamp": 1.7e9, "delivered_at": 1_700_000_060.123_456_7, "note": note});
        record.as_object_mut().expect("a record").extend(end.as_object().cloned().expect("fields"));
        record
    };
    let note = "'); -- \\u0000 ü";
    let ids: Vec<_> = (1..ORDERS).map(id).chain([real["id"].as_str().expect("an id").to_owned()]).collect();
    for ids in ids.chunks(250) {
        let puts = || ids.iter().map(|id| op::put(format!("delivery:{id}"), &old(id, note)).expect("JSON")).collect();
        wait_until(WITHIN, "the orders are written", async || {
            kv.batch(puts(), false).await.is_ok_and(|all| all.iter().all(OpResult::is_done))
        })
        .await;
    }
    let unstorable = format!("delivery:{}", id(0));
    kv.put(&unstorable, &old(&id(0), "\0")).await.expect("a put");
    wait_until(WITHIN, "all are counted", async || counts(&plain).await["delivered"] == ORDERS + 1).await;
    let before = counts(&plain).await;

    let mut gateway = plain.another_with(&[("ARCHIVE_URL", &url), ("KEEP_DELIVERED_HOURS", "26")]);
    for kill in 1..=KILLS {
        // In turn: when a page has just been counted, and while it is being deleted.
        let reached = kill * ORDERS / (KILLS + 1);
        // The sweep can keep the nodes too busy to respond, so a failed read is repeated.
        wait_until(WITHIN, "the sweep makes progress", async || {
            if kill % 2 == 0 {
                return matches!(kv.get::<Value>(&format!("delivery:{}", id(reached))).await, Ok(None));
            }
            let removed = kv.get::<Value>("stats:deliveries:removed").await;
            matches!(removed, Ok(Some(found)) if found.value["delivered"].as_u64() >= Some(reached.into()))
        })
        .await;
        gateway.start_again();
    }
    let is_swept = async || {
        kv.scan_all::<Value>("delivery:", 2)
            .await
            .is_ok_and(|left| left.into_good().map(|item| item.key).eq([unstorable.clone()]))
    };
    wait_until(WITHIN, "only the record that fits no table is left", is_swept).await;
    assert_eq!(rows(&url), ORDERS);
    assert_eq!((counts(&gateway).await, counts(&plain).await), (before.clone(), before));
    for id in ids.iter().step_by(99) {
        assert_eq!(delivery(http, &gateway.url(), id).await, old(id, note));
    }
    let repeated = place(&gateway, "real").await;
    assert_eq!((repeated.status().as_u16(), body(repeated).await["status"].as_str()), (200, Some("delivered")));
    for (id, status) in [(id(1), 409), (id(ORDERS), 404), (id(10).to_uppercase(), 404), ("'".to_owned(), 404)] {
        assert_eq!(cancel(&gateway, &id).await, status, "{id}");
    }

    // A recent order is copied at once, and stays in the KV.
    let recent = body(place(&gateway, "young").await).await["id"].as_str().expect("an id").to_owned();
    assert_eq!(cancel(&gateway, &recent).await, 200);
    wait_until(WITHIN, "the order is archived", async || rows(&url) == ORDERS + 1).await;

    // Without its database a gateway accepts orders, deletes nothing, and does not deny old ones.
    drop(gateway);
    kv.put(&unstorable, &old(&id(0), note)).await.expect("a put");
    let alone = plain.another_with(&[("ARCHIVE_URL", &format!("{url}_missing")), ("KEEP_DELIVERED_HOURS", "26")]);
    assert_eq!((place(&alone, "alone").await.status().as_u16(), cancel(&alone, &id(1)).await.as_u16()), (201, 503));
    assert!(cluster.get(&unstorable).await.is_some() && cluster.get(&format!("delivery:{recent}")).await.is_some());
}
