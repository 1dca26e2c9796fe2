//! A watch misses no change without a gap, and leaves a kvfront that has no quorum.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use kv_client::{Kv, Options, WatchEvent};
use serde_json::json;
use tokio::time::{sleep, timeout};
use virtual_time::child::Runner;
use virtual_time::{eventually, ms, now, secs, simulate};

use super::bulk::apply;
use crate::client::Stream;
use crate::cluster::{Cluster, Files, Placement, Server, Shape};

const KEYS: usize = 30;
/// Tombstones are collected within this time.
const COLLECTION: Duration = secs(45);

/// A client that counts what it receives.
struct Watcher {
    stream: Stream,
    position: String,
    deleted: BTreeSet<String>,
    gaps: usize,
    /// The last one of each key.
    versions: BTreeMap<String, String>,
}

impl Watcher {
    /// An empty position means now.
    async fn open(front: &Server, position: &str) -> Self {
        let mut stream = front.watch(&format!("/watch?after={position}")).await.unwrap();
        Self {
            position: stream.next().await.unwrap().id.unwrap(),
            stream,
            deleted: BTreeSet::new(),
            gaps: 0,
            versions: BTreeMap::new(),
        }
    }

    /// Whether the stream is still open afterwards.
    async fn read_for(&mut self, duration: Duration) -> bool {
        let read = async {
            while let Some(event) = self.stream.next().await {
                self.gaps += usize::from(event.kind == "gap");
                if event.data["deleted"] == true {
                    self.deleted.insert(event.data["key"].to_string());
                }
                if let Some(version) = event.data["version"].as_str() {
                    let last = self.versions.insert(event.data["key"].to_string(), version.to_owned());
                    assert!(last.as_deref() <= Some(version), "{} after {last:?}", event.data);
                }
                self.position = event.id.unwrap();
            }
        };
        timeout(duration, read).await.is_err()
    }

    async fn expect_all_deletes(&mut self) {
        assert!(self.read_for(secs(10)).await);
        assert_eq!((self.deleted.len(), self.gaps), (KEYS, 0));
        self.deleted.clear();
    }

    async fn expect_gap(&mut self) {
        assert!(self.read_for(secs(10)).await);
        assert!(std::mem::take(&mut self.gaps) > 0, "only {} deletes arrived", self.deleted.len());
    }
}

async fn put_all(front: &Server) {
    for key in 0..KEYS {
        front.put(&format!("k{key}"), key).await.ok().unwrap();
    }
}

async fn delete_all(front: &Server) {
    for key in 0..KEYS {
        front.delete(&format!("k{key}")).await.ok().unwrap();
    }
}

/// Writes the keys, and returns the position after that.
async fn position_after_puts(front: &Server) -> String {
    put_all(front).await;
    Watcher::open(front, "").await.position
}

/// A new watch's position on three nodes, as release 0.1.1 writes it: its first 17 varints.
fn as_released(position: &str) -> &str {
    let mut last_bytes = (2..position.len()).step_by(2).filter(|at| position.as_bytes()[*at] < b'8');
    &position[..last_bytes.nth(16).unwrap() + 2]
}

async fn recover(cluster: &Cluster) {
    for server in cluster.servers().filter(|server| !server.is_running()) {
        server.start();
    }
    eventually("the cluster recovers", secs(60), async || cluster.health().await).await;
}

async fn restore(cluster: &Cluster, snapshots: &[Files]) {
    cluster.servers().for_each(|server| server.kill());
    for (node, files) in cluster.nodes.iter().zip(snapshots) {
        node.replace_files(files);
    }
    recover(cluster).await;
}

/// Deletes all keys after a position, and restarts or wipes the first node before their tombstones are collected.
async fn position_before_collected_deletes(cluster: &Cluster, is_wiped: bool) -> String {
    let position = position_after_puts(&cluster.fronts[0]).await;
    delete_all(&cluster.fronts[0]).await;
    cluster.nodes[0].kill();
    if is_wiped {
        cluster.nodes[0].replace_files(&Files::default());
    }
    recover(cluster).await;
    sleep(COLLECTION).await;
    position
}

#[test]
fn collected_deletes_arrive_after_a_restart_also_from_a_released_position() {
    simulate(async || {
        let cluster = Cluster::start(Shape::default()).await;
        let position = position_before_collected_deletes(&cluster, false).await;
        for position in [&position, as_released(&position)] {
            Watcher::open(&cluster.fronts[1], position).await.expect_all_deletes().await;
        }
    });
}

#[test]
fn collected_deletes_arrive_after_a_refill_and_a_restart_among_five_nodes() {
    simulate(async || {
        let cluster = Cluster::start(Shape { nodes: 5, rf: 3, ..Shape::default() }).await;
        let position = position_before_collected_deletes(&cluster, true).await;
        cluster.nodes[1].kill();
        recover(&cluster).await;
        Watcher::open(&cluster.fronts[1], &position).await.expect_all_deletes().await;
    });
}

#[test]
fn a_zone_that_restarts_or_is_wiped_causes_no_gap() {
    simulate(async || {
        let cluster = super::zones::start(&[2, 2, 2], 2).await;
        let mut live = Watcher::open(&cluster.fronts[1], "").await;
        for is_wiped in [false, true] {
            let position = position_after_puts(&cluster.fronts[0]).await;
            cluster.nodes[..2].iter().for_each(|node| node.kill());
            delete_all(&cluster.fronts[0]).await;
            live.expect_all_deletes().await;
            for node in cluster.nodes[..2].iter().filter(|_| is_wiped) {
                node.replace_files(&Files::default());
            }
            recover(&cluster).await;
            assert!(live.read_for(COLLECTION).await);
            let mut resumed = Watcher::open(&cluster.fronts[1], &position).await;
            resumed.expect_all_deletes().await;
        }
        assert_eq!(live.gaps, 0);
    });
}

#[test]
fn a_resumed_watch_gets_no_delete_that_is_older_than_a_collected_one() {
    simulate(async || {
        let cluster = Cluster::start(Shape::default()).await;
        let (front, writer) = (&cluster.fronts[0], &cluster.fronts[1]);
        let mut watcher = Watcher::open(front, "").await;
        front.machine.cut(cluster.nodes[0].machine);
        // Where the unread node is the spare, its feed gets only this first delete.
        writer.machine.cut(cluster.nodes[1].machine);
        delete_all(writer).await;
        cluster.nodes[1].machine.heal();
        watcher.expect_all_deletes().await;
        put_all(writer).await;
        delete_all(writer).await;
        watcher.expect_all_deletes().await;
        sleep(COLLECTION).await;

        let mut resumed = Watcher::open(writer, &watcher.position).await;
        resumed.versions = watcher.versions;
        assert!(resumed.read_for(secs(10)).await && resumed.gaps == 0);
    });
}

#[test]
fn collected_deletes_that_no_running_node_has_cause_a_gap() {
    simulate(async || {
        let cluster = Cluster::start(Shape::default()).await;
        let position = position_before_collected_deletes(&cluster, false).await;
        cluster.nodes[1].kill();
        Watcher::open(&cluster.fronts[1], &position).await.expect_gap().await;

        // This one learns of the second hole only after it has listed the first node.
        let mut watcher = Watcher::open(&cluster.fronts[1], &position).await;
        watcher.read_for(secs(1)).await;
        recover(&cluster).await;
        watcher.expect_gap().await;
    });
}

#[test]
fn a_restore_of_all_nodes_causes_a_gap_even_after_their_commit_numbers_have_caught_up() {
    simulate(async || {
        let cluster = Cluster::start(Shape::default()).await;
        let front = &cluster.fronts[0];
        let snapshots: Vec<_> = cluster.nodes.iter().map(|node| node.copy_files()).collect();
        let position = position_after_puts(front).await;
        restore(&cluster, &snapshots).await;
        Watcher::open(front, as_released(&position)).await.expect_gap().await;
        for _ in 0..2 {
            let mut watcher = Watcher::open(front, &position).await;
            watcher.expect_gap().await;
            put_all(front).await;
            delete_all(front).await;
            watcher.expect_all_deletes().await;
        }
    });
}

#[test]
fn a_running_watch_gets_a_gap_when_its_only_node_is_restored() {
    simulate(async || {
        let cluster = Cluster::start(Shape { nodes: 1, rf: 1, ..Shape::default() }).await;
        let (node, paused, front) = (&cluster.nodes[0], &cluster.fronts[0], &cluster.fronts[1]);
        let snapshot = node.copy_files();
        put_all(front).await;
        let mut watcher = Watcher::open(paused, "").await;
        paused.pause();
        node.kill();
        node.replace_files(&snapshot);
        node.start();
        eventually("it votes", secs(10), async || front.put("other", 1).await.ok()).await;
        delete_all(front).await;
        paused.resume();
        watcher.expect_gap().await;
    });
}

#[test]
fn restarting_one_machine_at_a_time_causes_no_gap() {
    simulate(async || {
        let cluster = Cluster::start(Shape { fronts: 3, placement: Placement::Paired, ..Shape::default() }).await;
        let mut position = Watcher::open(&cluster.fronts[0], "").await.position;
        for machine in 0..3 {
            let next = &cluster.fronts[(machine + 1) % 3];
            put_all(next).await;
            delete_all(next).await;
            cluster.nodes[machine].kill();
            cluster.fronts[machine].kill();
            let mut watcher = Watcher::open(next, &position).await;
            watcher.expect_all_deletes().await;
            watcher.read_for(COLLECTION).await;
            recover(&cluster).await;
            assert!(watcher.read_for(secs(1)).await && watcher.gaps == 0);
            position = watcher.position;
        }
    });
}

#[test]
fn a_kvfront_without_a_quorum_ends_and_rejects_watches_until_it_has_one() {
    simulate(async || {
        let cluster = Cluster::start(Shape::default()).await;
        let (front, other) = (&cluster.fronts[0], &cluster.fronts[1]);
        put_all(front).await;
        let mut watcher = Watcher::open(front, "").await;
        front.machine.cut(cluster.nodes[0].machine);
        assert!(watcher.read_for(secs(20)).await, "two nodes are a quorum");

        cluster.nodes[1].machine.cut(front.machine);
        delete_all(other).await;
        assert!(!watcher.read_for(secs(9)).await);
        for path in ["/watch", "/locks/watch", &format!("/watch?after={}", watcher.position)] {
            assert_eq!(front.watch(path).await.err().map(|response| response.status), Some(503));
        }
        cluster.servers().for_each(|server| server.machine.heal());
        recover(&cluster).await;
        Watcher::open(front, &watcher.position).await.expect_all_deletes().await;
    });
}

#[test]
fn streams_end_in_the_same_order_in_each_process() {
    let runner = Runner::new(async |_| {
        let cluster = Cluster::start(Shape::default()).await;
        let front = &cluster.fronts[0];
        let mut watchers = join_all((0..100).map(|_| Watcher::open(front, ""))).await;
        front.machine.isolate();
        let still_open = join_all(watchers.iter_mut().map(|watcher| watcher.read_for(secs(10)))).await;
        assert!(!still_open.contains(&true));
    });
    if let Err(output) = runner.run(1, None).and_then(|output| runner.repeat(1, output, None)) {
        panic!("{output}");
    }
}

#[test]
fn the_rust_client_resumes_on_a_kvfront_with_a_quorum() {
    simulate(async || {
        let cluster = Cluster::start(Shape::default()).await;
        let (front, other) = (&cluster.fronts[0], &cluster.fronts[1]);
        let kv = Kv::new(&format!("{},{}", front.url, other.url), Options::default()).unwrap();
        let mut watch = kv.watch("");
        watch.next().await.unwrap();
        front.machine.isolate();
        other.put("k", 1).await.ok().unwrap();
        let resumed = async {
            // A write that gets no response must not make the nodes' disks look merely slow.
            assert_eq!(front.put("lost", 1).await.status, 503);
            loop {
                match watch.next().await {
                    Ok(WatchEvent::Change(change)) => return change.key,
                    Ok(WatchEvent::Gap { reason }) => panic!("{reason}"),
                    Ok(WatchEvent::Alive) | Err(_) => {}
                }
            }
        };
        assert_eq!(timeout(secs(10), resumed).await.unwrap(), "k");
    });
}

#[test]
fn a_key_that_returned_during_a_gap_is_reported_as_deleted_again() {
    simulate(async || {
        let cluster = Cluster::start(Shape::default()).await;
        let (paused, front) = (&cluster.fronts[0], &cluster.fronts[1]);
        let mut watcher = Watcher::open(paused, "").await;
        delete_all(front).await;
        watcher.expect_all_deletes().await;
        paused.pause();
        put_all(front).await;
        for node in &cluster.nodes {
            node.kill();
            node.start();
        }
        paused.resume();
        watcher.expect_gap().await;
        delete_all(front).await;
        watcher.expect_all_deletes().await;
    });
}

#[test]
fn a_watch_keeps_up_with_writes_to_a_node_that_its_kvfront_cannot_reach() {
    simulate(async || {
        let cluster = Cluster::start(Shape::default()).await;
        let (front, other) = (&cluster.fronts[0], &cluster.fronts[1]);
        let mut watcher = Watcher::open(front, "").await;
        front.machine.cut(cluster.nodes[0].machine);
        watcher.read_for(secs(5)).await;
        apply(other, 0..500, &json!({"op": "delete"})).await;
        watcher.read_for(secs(2)).await;
        assert_eq!(watcher.deleted.len(), 500);
    });
}

#[test]
fn expiries_arrive_within_a_second_beside_a_hole_in_a_feed() {
    simulate(async || {
        let cluster = Cluster::start(Shape::default()).await;
        let front = &cluster.fronts[0];
        let (keys, due) = (KEYS as u64, now() + secs(10));
        apply(front, 0..keys, &json!({"op": "put", "value": 1, "ttl_sec": 10})).await;
        let position = Watcher::open(front, "").await.position;
        // The restart removes these changes from the node's feed.
        apply(front, keys..2 * keys, &json!({"op": "put", "value": 1})).await;
        cluster.nodes[0].kill();
        recover(&cluster).await;
        sleep(due - secs(2) - now()).await;
        let mut watcher = Watcher::open(&cluster.fronts[1], &position).await;
        assert!(watcher.read_for(due + secs(1) - now()).await);
        assert_eq!((watcher.deleted.len(), watcher.gaps), (KEYS, 0));
    });
}

#[test]
fn two_outages_are_not_taken_for_one_long_outage() {
    simulate(async || {
        let cluster = Cluster::start(Shape { nodes: 2, fronts: 1, ..Shape::default() }).await;
        let (node, front) = (&cluster.nodes[1], &cluster.fronts[0]);
        for _ in 0..5 {
            node.kill();
            // The get reveals the outage.
            let (_, watch) = tokio::join!(front.get("/kv/k"), async {
                sleep(ms(20)).await;
                front.watch("/watch").await.map(drop)
            });
            watch.unwrap();
            sleep(secs(2)).await;
            assert!(front.watch("/watch").await.is_err());
            recover(&cluster).await;
        }
    });
}
