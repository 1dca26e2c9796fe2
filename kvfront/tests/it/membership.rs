//! Membership: a cluster's first start, nodes that come back, another ring.

use std::time::{Duration, Instant};

use register::Standing;
use serde_json::json;
use test_support::speed;

use crate::support::{Client, Cluster, eventually, until};

crate::simulated::on_virtual_time!(
    a_node_that_missed_the_first_start_is_admitted_later,
    one_node_alone_is_not_set_up_and_reports_why,
    nodes_record_each_other_s_progress,
    another_ring_is_rejected_and_reported,
);

async fn a_node_that_missed_the_first_start_is_admitted_later() {
    let begun = Instant::now();
    let mut cluster = Cluster::without_the_last(3, &[]).await;
    speed::check_time("the first start", begun.elapsed(), Duration::from_secs(3));
    for n in 0..20 {
        cluster.client.put(&format!("k{n}"), json!(n)).await;
    }
    assert_eq!(cluster.report_of(2).await["up"], false);
    cluster.stores[2].start_again().await;
    cluster.whole().await;
    let report = cluster.report_of(2).await;
    assert_eq!((&report["standing"], &report["generation"]), (&json!("voting"), &json!(1)));
    // It votes: with another node down, all keys are still readable.
    cluster.stores[0].stop().await;
    for n in 0..20 {
        assert_eq!(cluster.client.value(&format!("k{n}")).await, Some(json!(n)));
    }
}

async fn one_node_alone_is_not_set_up_and_reports_why() {
    let mut cluster = Cluster::start().await;
    cluster.client.put("k", json!(1)).await;
    for store in &mut cluster.stores {
        store.stop().await;
    }
    // A new kvfront knows nothing, and the only running node cannot prove that its disk is not an old copy.
    cluster.stores[0].start_again().await;
    let client = Client::start(&cluster.addrs(), &[]).await;
    let detail = eventually("it says what it waits for", || async {
        let (status, response) = client.get("/kv/k").await;
        assert_eq!(status, 503);
        let detail = response["detail"].as_str()?.to_owned();
        detail.contains("being set up").then_some(detail)
    })
    .await;
    assert!(detail.contains(&cluster.stores[0].addr.to_string()), "{detail}");
    until("so does its readiness", async || {
        let (status, ready) = client.get("/ready").await;
        assert_eq!(status, 503);
        let membership = ready["checks"]["membership"].to_string();
        membership.contains("being set up")
    })
    .await;
    cluster.stores[1].start_again().await;
    client.until_ready().await;
    assert_eq!(client.value("k").await, Some(json!(1)));
}

async fn nodes_record_each_other_s_progress() {
    let cluster = Cluster::start().await;
    for n in 0..10 {
        cluster.client.put(&format!("k{n}"), json!(n)).await;
    }
    let epoch = cluster.ring().epoch();
    until("every commit is remembered by two others", async || {
        let mut statuses = Vec::new();
        for store in &cluster.stores {
            statuses.push((format!("http://{}", store.addr), store.status(epoch).await));
        }
        statuses.iter().all(|(name, status)| {
            assert_eq!((status.standing, status.epoch), (Standing::Voting, Some(epoch)));
            let peers = statuses.iter().flat_map(|(_, other)| &other.peers);
            let mut of_this = peers.filter(|peer| *peer.name == **name && peer.incarnation == status.incarnation);
            of_this.clone().count() == 2 && of_this.all(|peer| peer.commit == status.commit)
        })
    })
    .await;
}

async fn another_ring_is_rejected_and_reported() {
    let cluster = Cluster::start().await;
    cluster.client.put("k", json!(1)).await;
    let other = Client::start(&cluster.addrs(), &["--rf", "1"]).await;
    until("it says that its ring is another", async || {
        let (status, ready) = other.get("/ready").await;
        let (kv_status, response) = other.get("/kv/k").await;
        assert_eq!((status, kv_status), (503, 503));
        let names_mismatch = |text: String| text.contains("the node rejects this kvfront") && text.contains("ring");
        let (_, report) = other.get("/cluster").await;
        names_mismatch(ready.to_string()) && names_mismatch(response.to_string()) && names_mismatch(report.to_string())
    })
    .await;
    assert_eq!(cluster.client.value("k").await, Some(json!(1)), "the others go on");
}
