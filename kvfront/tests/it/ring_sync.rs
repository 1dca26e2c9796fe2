//! kvfronts and nodes follow the ring's documents: under load, after a sleep, and with settings that are out of date.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use http_client::Credentials;
use kvfront::clocks::Clocks;
use kvfront::coordinator::{Coordinator, CoordinatorHandle};
use kvfront::metrics::CoordinatorMetrics;
use kvfront::model::command::KeyCommand;
use kvfront::ring::{Backend, EmbeddedSettings, NewestRing, Ring};
use kvfront::transport::{OwnCluster, Transport};
use register::command::{Answer, apply};
use register::membership::ObservedNode;
use register::paxos::proposer::{Limits, Outcome};
use register::reconfiguration::{Document, Layout, Member};
use register::{Ballot, Key, Reply, Request, RequestId, Standing};
use serde_json::{Value, json};
use service::Shutdown;
use service::clock::system_clock;
use service::metrics::Metrics;

use crate::program::Program;
use crate::support::{Client, Cluster, any_port, eventually, listen, now, until};

crate::simulated::on_virtual_time!(
    no_request_fails_while_nodes_join_and_leave,
    a_rejected_operation_continues_under_the_newer_document,
    a_wiped_node_votes_only_under_the_document_that_its_disk_may_have_chosen,
    a_document_that_was_chosen_but_never_announced_is_finished,
    a_dead_newcomer_costs_nothing_and_a_node_that_was_down_is_updated,
    any_settings_that_name_a_member_find_the_stored_ring,
    too_few_backends_without_a_stored_ring_fail_the_startup,
    a_wiped_member_is_sent_the_document_and_filled,
    a_node_of_another_cluster_is_named_and_not_followed,
    an_unreachable_url_in_backends_falls_back_to_the_ring_s,
);

/// A coordinator without background workers: it learns of a document only when a node rejects one of its messages.
fn start_coordinators(nodes: &[SocketAddr]) -> Arc<CoordinatorHandle> {
    let backends = nodes.iter().map(|node| Backend::parse(&format!("http://{node}")).unwrap());
    let ring = Ring::new(backends.collect(), 2).unwrap();
    let metrics = Arc::new(CoordinatorMetrics::new(&Metrics::new("test")));
    let clocks = Arc::new(Clocks::new(500, Limits::default(), system_clock()));
    let own = OwnCluster::new(Vec::new(), &Credentials::default(), clocks);
    let transport = Transport::start(own, NewestRing::first(ring, &EmbeddedSettings::default()), &metrics);
    CoordinatorHandle::new(Arc::new(Coordinator::new(transport, metrics, Limits::default(), true, 16)), false)
}

/// The successor of document 1 that copies towards all running stores.
async fn first_change(cluster: &Cluster, first: &Document) -> Document {
    let (mut nodes, mut seen) = (Vec::new(), Vec::new());
    for store in &cluster.stores {
        let name: Arc<str> = store.url().into();
        let (url, seat) = (Arc::clone(&name), Arc::clone(&name));
        seen.push(ObservedNode { name: Arc::clone(&name), status: Some(store.ring_reply().await.status) });
        nodes.push(Member { name, url, seat });
    }
    first.begin_change(Layout { nodes, rf: 2 }, &seen, 0).unwrap()
}

async fn whole_cluster() -> Cluster {
    let cluster = Cluster::start().await;
    cluster.whole().await;
    cluster.client.put("k", json!(1)).await;
    cluster
}

async fn follows(client: &Client, document: &Document) {
    let epoch = format!("{:016x}", document.epoch.0);
    until("it follows", async || client.get("/cluster").await.1["epoch"] == *epoch).await;
}

/// Counts up by CAS, and writes and reads a batch each time. Returns how often it has counted.
async fn count_until(client: &Client, key: &str, is_done: &AtomicBool) -> u64 {
    let mut count = 0;
    client.put(key, json!(count)).await;
    while !is_done.load(Ordering::Relaxed) {
        let (status, body) = client.cas(json!({"key": key, "old": count, "new": count + 1})).await;
        assert_eq!((status, &body["ok"]), (200, &json!(true)), "{body}");
        count += 1;
        let put = |n| json!({"op": "put", "key": format!("{key}:{n}"), "value": count});
        let ops: Vec<_> = (0..4).map(put).chain([json!({"op": "get", "key": key})]).collect();
        let (_, body) = client.post("/kv/batch", json!({ "ops": ops })).await;
        let results = body["results"].as_array().unwrap();
        assert!(results.iter().all(|result| result["status"] == 200), "{body}");
        assert_eq!(client.get("/ready").await.0, 200);
    }
    count
}

async fn no_request_fails_while_nodes_join_and_leave() {
    let mut cluster = whole_cluster().await;
    let other = cluster.another_kvfront().await;
    cluster.start_spare().await;
    cluster.start_spare().await;
    let is_done = AtomicBool::new(false);
    let change = async {
        cluster.change_to(&[0, 1, 2, 3, 4], 2).await;
        let last = cluster.change_to(&[2, 3, 4], 2).await;
        follows(&other, &last).await;
        is_done.store(true, Ordering::Relaxed);
    };
    let (a, b, ()) =
        tokio::join!(count_until(&cluster.client, "a", &is_done), count_until(&other, "b", &is_done), change);
    assert_eq!(other.value("a").await, Some(json!(a)));
    assert_eq!(cluster.client.value("b").await, Some(json!(b)));
    until("the series of the nodes that left are gone", async || {
        let metrics = other.get("/metrics").await.1.to_string();
        let has = |store: usize| metrics.contains(&format!("{}\\\"", cluster.stores[store].url()));
        has(4) && !has(0) && !has(1)
    })
    .await;
}

async fn a_rejected_operation_continues_under_the_newer_document() {
    let mut cluster = whole_cluster().await;
    let coordinator = start_coordinators(&cluster.addrs()).current();
    drop(coordinator.admit(1).await.unwrap());
    cluster.start_spare().await;
    cluster.start_spare().await;
    let document = cluster.change_to(&[2, 3, 4], 2).await;
    cluster.client.put("k", json!(2)).await;
    let get = || KeyCommand::get(Key::data("k"));
    for outcome in coordinator.run_all(vec![get(), get()], 2).await {
        let Outcome::Answered { answer: Answer::Value { value, .. }, .. } = outcome else { panic!("{outcome:?}") };
        assert_eq!(&*value, "2");
    }
    assert_eq!(*coordinator.latest().ring.document(), document);
    assert!(matches!(coordinator.run_pinned(get()).await, Outcome::Unknown { .. }));
}

/// Has the first node accept a document that adds a newcomer. Returns both.
async fn propose_to_one_node(cluster: &mut Cluster) -> (Document, usize) {
    let first = cluster.ring().document().clone();
    let newcomer = cluster.start_spare().await;
    let second = first_change(cluster, &first).await;
    let ballot = Ballot { time: now(), incarnation: 7 };
    let accept = Request::Accept {
        ballot,
        state: apply(&second.proposal(), None, ballot, RequestId(7)).next.unwrap(),
        blind: false,
        reserve: None,
        hint_for: None,
    };
    // The kvfront may find it at any moment, so it gets to one node only. Any read that reaches this node makes it chosen.
    let reply = cluster.stores[0].request(first.epoch, first.successor_key(), accept).await;
    assert_eq!(reply, Reply::Accepted { reserved: false });
    (second, newcomer)
}

async fn a_wiped_node_votes_only_under_the_document_that_its_disk_may_have_chosen() {
    let mut cluster = whole_cluster().await;
    let (second, _) = propose_to_one_node(&mut cluster).await;
    cluster.stores[1].restart_on(&[]).await;
    let store = &cluster.stores[1];
    until("it votes again", async || {
        let status = store.ring_reply().await.status;
        status.standing == Standing::Voting
    })
    .await;
    let document = store.ring_reply().await.document;
    assert!(document.is_some_and(|document| document.number >= second.number), "it votes under the old one");
    assert_eq!(cluster.client.value("k").await, Some(json!(1)));
}

async fn a_document_that_was_chosen_but_never_announced_is_finished() {
    let mut cluster = whole_cluster().await;
    let (second, newcomer) = propose_to_one_node(&mut cluster).await;
    cluster.stores[1].stop().await;
    let adopted =
        eventually("the newcomer has the document", || async { cluster.stores[newcomer].ring_reply().await.document })
            .await;
    assert_eq!(adopted.cluster, second.cluster);
    assert_eq!(cluster.client.value("k").await, Some(json!(1)));
}

async fn a_dead_newcomer_costs_nothing_and_a_node_that_was_down_is_updated() {
    let mut cluster = whole_cluster().await;
    let coordinators = start_coordinators(&cluster.addrs());
    let newcomer = cluster.start_spare().await;
    let coordinator = coordinators.current();
    let second = first_change(&cluster, coordinator.ring.document()).await;
    for node in 0..3 {
        coordinator.transport.fetch_ring(node).await.unwrap();
    }
    cluster.stores[newcomer].stop().await;
    cluster.stores[0].stop().await;
    assert_eq!(coordinators.propose(&second).await.unwrap(), second);
    // The nodes are behind: this sends them the document.
    let read = coordinators.current().run(KeyCommand::get(Key::data("k"))).await;
    assert!(matches!(read, Outcome::Answered { .. }), "{read:?}");
    let late = Client::ready(&cluster.addrs()[..3], &[]).await;
    for n in 0..10 {
        late.put(&format!("k{n}"), json!(n)).await;
    }
    let third = second.abandon().unwrap();
    assert_eq!(coordinators.propose(&third).await.unwrap(), third);
    assert_eq!(coordinators.propose(&second.join().unwrap()).await.unwrap(), third, "too late");
    cluster.stores[0].start_again().await;
    follows(&cluster.client, &third).await;
    cluster.whole().await;
    assert_eq!(cluster.stores[0].ring_reply().await.document, Some(third));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_kvfront_that_missed_a_change_never_responds_with_an_old_value() {
    let mut cluster = whole_cluster().await;
    let program = Program::start(&cluster.addrs(), 1_024, &[]);
    let paused_client = Client::of(format!("http://{}", program.addr));
    paused_client.until_ready().await;
    paused_client.put("k", json!(2)).await;
    program.signal("STOP");
    cluster.start_spare().await;
    cluster.start_spare().await;
    cluster.change_to(&[2, 3, 4], 2).await;
    cluster.client.put("k", json!(3)).await;
    // Two of the three nodes that it knows are empty, and would make a new cluster.
    for store in &mut cluster.stores[..2] {
        store.stop().await;
        store.lose_disk();
        store.start_again().await;
    }
    program.signal("CONT");
    assert_eq!(paused_client.value("k").await, Some(json!(3)));
    let mut urls: Vec<_> = cluster.stores[2..].iter().map(|store| store.url()).collect();
    urls.sort();
    let advice = format!("set BACKENDS={} RF=2", urls.join(","));
    until("the log names the right settings", async || program.log().contains(&advice)).await;
    for store in &cluster.stores[..2] {
        assert_eq!(store.ring_reply().await.status.generation, 0, "it was not admitted");
    }
}

async fn any_settings_that_name_a_member_find_the_stored_ring() {
    let mut cluster = whole_cluster().await;
    cluster.start_spare().await;
    let document = cluster.change_to(&[2, 3], 2).await;
    for store in &mut cluster.stores[..2] {
        store.stop().await;
        store.lose_disk();
        store.start_again().await;
    }
    let addrs = cluster.addrs();
    for (seeds, rf) in [(0..3, "2"), (0..3, "3"), (2..4, "2"), (0..4, "1"), (3..4, "2")] {
        let client = Client::start(&addrs[seeds], &["--rf", rf]).await;
        assert_eq!(client.value("k").await, Some(json!(1)));
        follows(&client, &document).await;
    }
    for store in &cluster.stores[..2] {
        assert_eq!(store.ring_reply().await.status.generation, 0, "it was not admitted");
    }
}

async fn too_few_backends_without_a_stored_ring_fail_the_startup() {
    let cluster = whole_cluster().await;
    let args = ["kvfront", "--backends", &cluster.stores[0].url()];
    let config = service::settings::try_parse_from(args).unwrap();
    let run = kvfront::run(config, listen(any_port()).await, Shutdown::new());
    let error = run.await.unwrap_err().to_string();
    assert!(["RF", "2", "which is 1"].iter().all(|part| error.contains(part)), "{error}");
}

async fn a_wiped_member_is_sent_the_document_and_filled() {
    let mut cluster = whole_cluster().await;
    let document = cluster.change_to(&[0, 1, 2], 3).await;
    cluster.stores[0].stop().await;
    cluster.stores[0].lose_disk();
    cluster.stores[0].start_again().await;
    until("it votes again", async || {
        let status = cluster.stores[0].ring_reply().await.status;
        (status.epoch, status.generation, status.standing) == (Some(document.epoch), 2, register::Standing::Voting)
    })
    .await;
    assert_eq!(cluster.stores[0].own("k").await, Some(json!(1)));
}

async fn a_node_of_another_cluster_is_named_and_not_followed() {
    let (mut cluster, mut other) = tokio::join!(whole_cluster(), whole_cluster());
    let (document, _) = tokio::join!(cluster.change_to(&[0, 1, 2], 3), other.change_to(&[0, 1, 2], 3));
    other.change_to(&[0, 1, 2], 2).await;
    other.stores[0].stop().await;
    cluster.stores[0].stop().await;
    other.stores[0].addr = cluster.stores[0].addr;
    other.stores[0].start_again().await;
    until("the error says why", async || {
        let error: Value = cluster.report_of(0).await["error"].clone();
        error.to_string().contains("belongs to another cluster")
    })
    .await;
    let restarted = Client::ready(&cluster.addrs(), &["--rf", "3"]).await;
    follows(&restarted, &document).await;
    follows(&cluster.client, &document).await;
}

async fn an_unreachable_url_in_backends_falls_back_to_the_ring_s() {
    let mut cluster = Cluster::with(1, &["--rf", "1"]).await;
    for _ in 0..4 {
        cluster.start_spare().await;
    }
    cluster.stores[4].stop().await;
    let backends = |c: usize| {
        let url = |store: usize| cluster.stores[store].url();
        format!("a={},b={},c={}", url(1), url(2), url(c))
    };
    let first = Client::on(&backends(3), &[]).await;
    until("the change begins", async || first.put_raw("/ring", r#"{"rf":3}"#).await.0 == 202).await;
    let stale = Client::on(&backends(4), &[]).await;
    until("it reaches all nodes", async || stale.get("/cluster").await.1["up"] == 3).await;
}
