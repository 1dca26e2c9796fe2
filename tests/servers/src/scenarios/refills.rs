//! A refill costs about as much as the data that was lost, and clients are served meanwhile.

use serde_json::json;
use tokio::time::{sleep, timeout};
use virtual_time::{eventually, ms, note, now, secs, simulate};

use super::bulk::{
    apply, at_two_sizes, export, key, put_of, records, restart_on, traffic, traffic_per_sec, until_no_hints,
    until_voting,
};
use crate::cluster::{Cluster, Files, Shape};

const VALUE_BYTES: u64 = 10_000;

async fn filled(nodes: usize, keys: u64) -> Cluster {
    let cluster = Cluster::start(Shape { nodes, ..Shape::default() }).await;
    apply(&cluster.fronts[0], 0..keys, &put_of(VALUE_BYTES)).await;
    cluster
}

/// Wipes a node and runs `meanwhile`. Beyond the cluster's idle traffic, the refill may move three times what the node held.
async fn assert_cheap_refill(cluster: &Cluster, meanwhile: impl Future<Output = ()>) {
    let (node, idle) = (&cluster.nodes[0], traffic_per_sec(cluster, 3).await);
    let (held, before, began) = (records(node).await, traffic(cluster), now());
    restart_on(node, &Files::default());
    meanwhile.await;
    until_voting(node, secs(600)).await;
    let moved = (traffic(cluster) - before).saturating_sub(idle * (now() - began).as_secs());
    note(format_args!("measured: {moved} bytes moved for {}", held * VALUE_BYTES));
    // While a node is missing, kvfront polls all of them more often.
    let polls = 60_000 * cluster.nodes.len() as u64;
    assert!(moved < 3 * held * VALUE_BYTES + polls);
    assert_eq!(records(node).await, held);
}

#[test]
fn writes_go_on_while_slow_disks_hold_many_keys_with_a_ttl() {
    at_two_sizes(2_500, async |keys| {
        let node_flags = "--max-cache-items=0".to_owned();
        let cluster = Cluster::start(Shape { node_flags, ..Shape::default() }).await;
        let (node, front) = (&cluster.nodes[0], &cluster.fronts[0]);
        apply(front, 0..keys, &json!({"op": "put", "value": 1, "ttl_sec": 3600})).await;
        for survivor in &cluster.nodes[1..] {
            survivor.machine.hardware(|disk| disk.read_time = ms(1) / 2);
        }
        let held = records(node).await;
        restart_on(node, &Files::default());
        let puts = async {
            let mut failed = 0;
            for number in 0.. {
                let response = front.put(&format!("new{number}"), 1).await;
                failed += u32::from(response.status != 200);
                // One may be in flight when the floors rise.
                assert!(failed <= 1 && response.took() < ms(400), "{response}");
                sleep(ms(20)).await;
            }
        };
        tokio::select! {
            () = puts => {}
            took = until_voting(node, secs(4) + ms(keys)) => note(format_args!("measured: {took:?}")),
        }
        assert!(records(node).await >= held);
    });
}

#[test]
fn ten_megabytes_take_half_a_minute_at_ten_megabits() {
    at_two_sizes(1_000, async |keys| {
        // A node is a home of two keys in three.
        let cluster = filled(3, keys * 3 / 2).await;
        for server in cluster.servers() {
            server.machine.link(|link| link.bits_per_sec = Some(10_000_000));
        }
        assert_cheap_refill(&cluster, async {
            let took = until_voting(&cluster.nodes[0], secs(3) + ms(27 * keys)).await;
            note(format_args!("measured: {took:?}"));
        })
        .await;
    });
}

#[test]
fn a_ring_of_24_moves_only_the_lost_keys() {
    at_two_sizes(1_000, async |keys| assert_cheap_refill(&filled(24, keys).await, async {}).await);
}

#[test]
fn a_backup_during_the_outage_adds_one_transfer_to_each_value() {
    at_two_sizes(1_000, async |keys| {
        let cluster = Cluster::start(Shape { fronts: 1, ..Shape::default() }).await;
        let (node, front) = (&cluster.nodes[0], &cluster.fronts[0]);
        apply(front, 0..keys, &put_of(VALUE_BYTES)).await;
        let held = records(node).await;
        node.kill();
        export(front).await.unwrap();
        sleep(secs(10)).await;
        let before = traffic(&cluster);
        node.replace_files(&Files::default());
        node.start();
        until_voting(node, secs(60)).await;
        until_no_hints(&cluster, secs(60)).await;
        let moved = traffic(&cluster) - before;
        note(format_args!("measured: {moved} bytes moved for {}", held * VALUE_BYTES));
        assert!(moved < held * VALUE_BYTES * 33 / 10 + 200_000);
        assert_eq!(records(node).await, held);
    });
}

#[test]
fn another_kvfront_continues_where_the_driver_was_cut_off_or_killed() {
    simulate(async || {
        let cluster = filled(3, 600).await;
        let [first, second] = &cluster.fronts[..] else { unreachable!() };
        for front in &cluster.fronts {
            front.machine.link(|link| link.bits_per_sec = Some(10_000_000));
        }
        let copied = async |keys| {
            sleep(ms(100)).await;
            let has_them = async || (records(&cluster.nodes[0]).await >= keys).then_some(()).ok_or_else(String::new);
            eventually("keys are copied", secs(30), has_them).await;
        };
        second.kill();
        assert_cheap_refill(&cluster, async {
            copied(100).await;
            // It still reaches the node that is being filled.
            first.machine.cut(cluster.nodes[1].machine);
            second.start();
            copied(300).await;
            second.kill();
            second.start();
        })
        .await;
    });
}

#[test]
fn old_files_on_a_slow_disk_lose_their_deleted_keys() {
    at_two_sizes(1_000, async |keys| {
        let shape = Shape {
            node_flags: "--max-cache-items=0".to_owned(),
            front_flags: "--tombstone-keep-sec=1 --collect-every-sec=1".to_owned(),
            ..Shape::default()
        };
        let cluster = Cluster::start(shape).await;
        let (node, front) = (&cluster.nodes[0], &cluster.fronts[0]);
        apply(front, 0..keys, &put_of(1)).await;
        let old_files = node.copy_files();
        apply(front, 0..keys / 2, &json!({"op": "delete"})).await;
        sleep(secs(10)).await;
        let held = records(node).await;
        node.machine.hardware(|disk| disk.read_time = ms(5));
        restart_on(node, &old_files);
        until_voting(node, secs(10) + ms(20 * keys)).await;
        assert_eq!(records(node).await, held);
    });
}

#[test]
fn a_watcher_gets_the_write_that_a_copy_completes_and_no_other_copied_key() {
    simulate(async || {
        let front_flags = "--repair-every-sec=3600".to_owned();
        let cluster = Cluster::start(Shape { fronts: 1, front_flags, ..Shape::default() }).await;
        let ([lost, source, _], front) = (<&[_; 3]>::try_from(&cluster.nodes[..]).unwrap(), &cluster.fronts[0]);
        apply(front, 0..30, &put_of(1)).await;
        let mut shared = Vec::new();
        for key in (0..30).map(key) {
            let path = format!("/kv/{key}");
            if lost.get(&path).await.status == 200 && source.get(&path).await.status == 200 {
                shared.push(key);
            }
        }
        let mut everything = front.watch("/watch?prefix=k").await.unwrap();
        restart_on(lost, &Files::default());
        while let Ok(event) = timeout(secs(8), everything.next()).await {
            assert_eq!(event.unwrap().kind, "position");
        }
        drop(everything);

        // Like an interrupted write, this is on one node only. The watcher cannot see it when it begins.
        source.put(&shared[0], "new").await.ok().unwrap();
        sleep(secs(2)).await;
        source.pause();
        sleep(secs(3)).await;
        let mut watcher = front.watch(&format!("/watch?prefix={}", shared[0])).await.unwrap();
        restart_on(lost, &Files::default());
        source.resume();
        let delivery = async { while watcher.next().await.unwrap().data["value"] != "new" {} };
        timeout(secs(20), delivery).await.expect("the write is delivered");
    });
}

#[test]
fn new_locks_are_acquired_while_the_floors_rise() {
    simulate(async || {
        let cluster = Cluster::start(Shape::default()).await;
        // The other kvfront raises them between this one's prepare and accept.
        cluster.fronts[0].machine.link(|link| link.delay = ms(30));
        restart_on(&cluster.nodes[0], &Files::default());
        let acquire = async |number: u64| {
            sleep(ms(500 + 5 * number)).await;
            let line = format!("POST /lock/acquire/{number}");
            cluster.fronts[0].request(&line, json!({"ttl_sec": 60})).await.ok().unwrap();
        };
        futures_util::future::join_all((0..500).map(acquire)).await;
    });
}

#[test]
fn a_node_that_is_salvaged_within_a_round_of_membership_gets_the_ring_document_before_its_refill() {
    simulate(async || {
        let cluster = Cluster::start(Shape { fronts: 1, ..Shape::default() }).await;
        let (node, front) = (&cluster.nodes[0], &cluster.fronts[0]);
        front.request("PUT /ring", json!({"rf": 3})).await.ok().unwrap();
        let number = eventually("the change ends", secs(30), async || {
            let status = front.get("/ring/change").await.ok()?;
            (status["phase"] == "settled").then_some(status["number"].clone()).ok_or(status.to_string())
        })
        .await;
        // A round then takes long from the first node's status to the requests that are planned with it.
        cluster.nodes[1].machine.link(|link| link.delay = ms(150));
        for round in 0..20 {
            apply(front, 0..20, &put_of(1)).await;
            sleep(ms(100 * round)).await;
            node.stop().await;
            let mut files = node.copy_files();
            // With damage to both the keys and the segments, the node counts as a lost disk, but it keeps its identity.
            files.0.retain(|(path, _)| path.as_os_str() == "n0/kv.db");
            let database = &mut files.0[0].1;
            for at in 0..database.len() {
                if database[at..].starts_with(b"k0000") {
                    database[at] = 0xff;
                }
            }
            node.replace_files(&files);
            node.start();
            eventually("it votes", secs(30), async || {
                let status = node.get("/status").await.ok()?;
                assert!(status["standing"] == "blank" || status["document"] == number, "{status}");
                node.get("/ready/voting").await.ok()
            })
            .await;
        }
    });
}
