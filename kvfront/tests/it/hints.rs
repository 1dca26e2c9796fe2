//! Hinted handoff: spares store writes while a home is down, and deliver them when it returns.

use std::time::{Duration, Instant};

use register::{Key, Request};
use serde_json::json;
use test_support::speed;

use crate::support::{Client, Cluster, eventually, metric, until};

crate::simulated::on_virtual_time!(
    a_home_that_was_down_gets_the_writes_it_missed,
    keys_deleted_during_an_outage_stay_deleted,
    explain_shows_the_replicas_during_and_after_the_outage_of_a_home,
    the_ring_and_the_counters_are_reported,
    a_hint_on_its_own_home_loses_its_mark,
);

async fn hints_are_delivered(cluster: &Cluster) {
    until("all are up and no hint is left", async || {
        let (_, report) = cluster.client.get("/cluster").await;
        report["hints_waiting"] == 0 && report["up"] == 3
    })
    .await;
}

async fn a_home_that_was_down_gets_the_writes_it_missed() {
    // The periodic repair must not do the work of the hints.
    let flags = ["--repair-every-sec=86400"];
    let mut cluster = Cluster::with(3, &flags).await;
    // A second kvfront flushes the same hints at the same time: the handoff is idempotent.
    let other = Client::ready(&cluster.addrs(), &flags).await;
    let keys: Vec<_> = (0..30).map(|i| format!("k:{i}")).collect();
    for key in &keys {
        cluster.client.put(key, json!("before")).await;
    }
    cluster.stores[0].stop().await;
    for key in &keys {
        cluster.client.put_once(key, json!("meanwhile"), Duration::from_secs(2)).await;
        assert_eq!(cluster.client.value(key).await, Some(json!("meanwhile")));
    }
    let waiting = eventually("hints are seen", || async {
        let (_, report) = cluster.client.get("/cluster").await;
        let waiting = report["hints_waiting"].as_u64().unwrap();
        (waiting > 0).then_some(report)
    })
    .await;
    assert_eq!(waiting["up"], 2, "{waiting}");

    cluster.stores[0].start_again().await;
    let back = Instant::now();
    eventually("exactly the homes hold each key, with the same state", || async {
        for key in &keys {
            let homes = cluster.list_of(key);
            for (node, copy) in cluster.copies(key).await.into_iter().enumerate() {
                let wanted = homes[..2].contains(&node).then(|| json!("meanwhile"));
                if copy != wanted {
                    return None;
                }
            }
        }
        Some(())
    })
    .await;
    speed::check_time("the handoff", back.elapsed(), Duration::from_secs(5));
    hints_are_delivered(&cluster).await;
    for key in &keys {
        assert_eq!(cluster.client.value(key).await, Some(json!("meanwhile")));
    }
    let handed_over = async |client| metric(client, "hints_handed_over_total").await;
    assert!(handed_over(&cluster.client).await + handed_over(&other).await > 0);
}

async fn keys_deleted_during_an_outage_stay_deleted() {
    let mut cluster = Cluster::start().await;
    let keys: Vec<_> = (0..12).map(|i| format!("gone:{i}")).collect();
    for key in &keys {
        cluster.client.put(key, json!(1)).await;
    }
    for down in 0..3 {
        cluster.stores[down].stop().await;
        for key in &keys[down * 4..down * 4 + 4] {
            assert_eq!(cluster.client.delete(&format!("/kv/{key}")).await.0, 200);
        }
        cluster.stores[down].start_again().await;
        hints_are_delivered(&cluster).await;
        for key in &keys[..down * 4 + 4] {
            assert_eq!(cluster.client.value(key).await, None, "{key}");
        }
        let (_, page) = cluster.client.get("/kv?prefix=gone").await;
        assert_eq!(page["items"].as_array().unwrap().len(), keys.len() - down * 4 - 4);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_continue_while_any_one_node_is_down() {
    let mut cluster = Cluster::start().await;
    let mut n = 0;
    cluster.client.put("cas", json!(0)).await;
    for down in 0..3 {
        cluster.stores[down].stop().await;
        for _ in 0..5 {
            let (status, response) = cluster.client.cas(json!({ "key": "cas", "old": n, "new": n + 1 })).await;
            assert_eq!((status, &response["ok"]), (200, &json!(true)), "{response}");
            n += 1;
        }
        let (_, lock) = cluster.client.post(&format!("/lock/acquire/away:{down}"), json!(null)).await;
        assert_eq!(lock["ok"], true, "{lock}");
        cluster.stores[down].start_again().await;
        hints_are_delivered(&cluster).await;
    }
    assert_eq!(cluster.client.value("cas").await, Some(json!(n)));
}

async fn explain_shows_the_replicas_during_and_after_the_outage_of_a_home() {
    let mut cluster = Cluster::start().await;
    let key = "drone:7/x";
    cluster.client.put("drone:7", json!("another key")).await;
    cluster.client.put("drone:7/xx", json!("another key")).await;
    let path = "/explain/drone:7%2Fx";
    let names: Vec<_> =
        cluster.list_of(key).iter().map(|&node| format!("http://{}", cluster.stores[node].addr)).collect();

    let (status, unknown) = cluster.client.get(path).await;
    assert_eq!((status, &unknown["version"], &unknown["copies"]), (200, &json!(null), &json!(0)));
    cluster.client.put(key, json!("before")).await;
    let home = cluster.list_of(key)[0];
    cluster.stores[home].stop().await;
    let put = cluster.client.put(key, json!("meanwhile")).await;
    let (_, degraded) = cluster.client.get(path).await;
    assert_eq!(degraded["key"], key);
    assert_eq!(degraded["nodes"][0]["name"], names[0].as_str());
    assert_eq!(
        (&degraded["nodes"][0]["has"], &degraded["nodes"][0]["version"]),
        (&json!("unknown"), &json!(null)),
        "{degraded}"
    );
    assert!(degraded["nodes"][0]["error"].is_string() && degraded["nodes"][0]["state"] != "up", "{degraded}");
    assert_eq!((&degraded["version"], &degraded["copies"]), (&put["version"], &json!(2)), "{degraded}");
    let spare = &degraded["nodes"][2];
    assert_eq!((&spare["role"], &spare["has"]), (&json!("spare"), &json!("newest")), "{degraded}");
    assert_eq!(spare["hint_for"], names[0].as_str(), "{degraded}");
    until("a node that stays silent is called down", async || cluster.report_of(home).await["state"] == "down").await;

    cluster.stores[home].start_again().await;
    until("both homes hold it, and the hint is gone", async || {
        let (_, back) = cluster.client.get(path).await;
        let has: Vec<_> = back["nodes"].as_array().unwrap().iter().map(|copy| copy["has"].clone()).collect();
        has == ["newest", "newest", "absent"] && back["nodes"][2]["hint_for"].is_null()
    })
    .await;
    assert_eq!(cluster.client.delete(&format!("/kv/{}", "drone:7%2Fx")).await.0, 200);
    let (_, deleted) = cluster.client.get(path).await;
    assert_eq!(deleted["nodes"][0]["deleted"], true, "{deleted}");
    assert_eq!(cluster.client.get("/explain/%ff").await.0, 400);
}

async fn the_ring_and_the_counters_are_reported() {
    let cluster = Cluster::start().await;
    cluster.client.put("cas", json!(1)).await;
    for old in [2, 3] {
        let (_, response) = cluster.client.cas(json!({ "key": "cas", "old": old, "new": 4 })).await;
        assert_eq!(response["ok"], false, "{response}");
    }
    let (_, report) = cluster.client.get("/cluster").await;
    assert_eq!(report["counters"]["cas_conflicts"], 2, "{report}");
    assert!(report["counters"]["read_repairs"].is_u64(), "{report}");
    assert!(report["nodes"].as_array().unwrap().iter().all(|node| node["state"] == "up"), "{report}");

    let (status, ring) = cluster.client.get("/ring").await;
    assert_eq!((status, &ring["epoch"], &ring["partitions"]), (200, &report["epoch"], &json!(4096)));
    let ranges = ring["ranges"].as_array().unwrap();
    assert_eq!(ranges[0]["from"], 0);
    let (_, explained) = cluster.client.get("/explain/cas").await;
    let partition = explained["partition"].as_u64().unwrap();
    let range = ranges.iter().rfind(|range| range["from"].as_u64().unwrap() <= partition).unwrap();
    for (rank, node) in range["nodes"].as_array().unwrap().iter().enumerate() {
        let name = &ring["nodes"][usize::try_from(node.as_u64().unwrap()).unwrap()];
        assert_eq!(*name, explained["nodes"][rank]["name"]);
    }
}

/// A ring change leaves one if the home misses the cleanup's write.
async fn a_hint_on_its_own_home_loses_its_mark() {
    let mut cluster = Cluster::with(3, &["--repair-every-sec=86400"]).await;
    let keys = (0..).map(|n| format!("k{n}"));
    let keys: Vec<_> = keys.filter(|key| cluster.list_of(key)[2] == 2).take(2).collect();
    cluster.stores[2].stop().await;
    cluster.client.put(&keys[0], json!(1)).await;
    cluster.stores[1].stop().await;
    let (_, Request::Install { ballot, state }) = cluster.stores[1].copies().await.remove(0) else { unreachable!() };
    let hint = Request::Accept { ballot, state, blind: false, reserve: None, hint_for: Some("former".into()) };
    cluster.stores[1].give(vec![(Key::data(&keys[1]), hint)]).await;
    cluster.stores[1].start_again().await;
    until("both homes have the key, and neither a hint", async || {
        cluster.client.get(&format!("/explain/{}", keys[1])).await.1["copies"] == 2
            && cluster.client.get("/cluster").await.1["hints_waiting"] == 0
    })
    .await;
}
