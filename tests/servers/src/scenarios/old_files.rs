//! Nodes start on old files or without any, and then get their own back.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use serde_json::{Value, json};
use tokio::time::sleep;
use virtual_time::{eventually, ms, secs, simulate};

use super::failed_requests::{has_content, lose};
use crate::cluster::{Cluster, Files, Server, Shape};

const KEYS: usize = 30;

/// Restarts the first nodes on these files, and returns those that they had.
fn swap(cluster: &Cluster, files: &[Files]) -> Vec<Files> {
    let swap = |(node, files): (&Rc<Server>, _)| {
        node.kill();
        let before = node.copy_files();
        node.replace_files(files);
        node.start();
        before
    };
    cluster.nodes.iter().zip(files).map(swap).collect()
}

/// Writes all keys, and gives the nodes time to record each other's progress.
async fn write(cluster: &Cluster, value: u64) {
    for key in 0..KEYS {
        cluster.fronts[0].put(&format!("k{key}"), value).await.ok().unwrap();
    }
    sleep(secs(4)).await;
}

async fn assert_recovers(cluster: &Cluster, value: u64) {
    sleep(secs(2)).await;
    eventually("all nodes vote", secs(20), async || cluster.health().await).await;
    for (key, front) in (0..KEYS).zip(cluster.fronts.iter().cycle()) {
        let read = front.get(&format!("/kv/k{key}")).await;
        assert_eq!(read.body["value"], value, "k{key}: {read}");
    }
}

async fn first_node(cluster: &Cluster) -> Value {
    cluster.fronts[0].get("/cluster").await.body["nodes"][0].take()
}

/// A cluster whose keys have the value 2, and the files of its first nodes from when they had 1.
async fn with_old_files(count: usize) -> (Cluster, Vec<Files>) {
    let cluster = Cluster::start(Shape::default()).await;
    write(&cluster, 1).await;
    let old = cluster.nodes[..count].iter().map(|node| node.copy_files()).collect();
    write(&cluster, 2).await;
    (cluster, old)
}

#[test]
fn two_nodes_vote_again_after_a_moment_on_old_files() {
    simulate(async || {
        let (cluster, old) = with_old_files(2).await;
        let incarnation = first_node(&cluster).await["incarnation"].take();
        // A paused third node delays the status poll, so the finding outlasts the old files.
        for (moment_ms, is_paused) in [(50, false), (300, false), (3_000, false), (500, true), (5_000, true)] {
            if is_paused {
                cluster.nodes[2].pause();
            }
            let newest = swap(&cluster, &old);
            sleep(ms(moment_ms)).await;
            swap(&cluster, &newest);
            cluster.nodes[2].resume();
            assert_recovers(&cluster, 2).await;
            assert_eq!(first_node(&cluster).await["incarnation"], incarnation);
        }
    });
}

#[test]
fn waiting_nodes_serve_nothing_even_after_their_witnesses_are_gone() {
    simulate(async || {
        let (cluster, old) = with_old_files(2).await;
        let before = first_node(&cluster).await;
        let newest = swap(&cluster, &old);
        sleep(secs(3)).await;
        let waiting = first_node(&cluster).await;
        assert_eq!(waiting["incarnation"], before["incarnation"]);
        assert!(waiting["error"].to_string().contains("newest files"), "{waiting}");
        assert_eq!(waiting["state"], "up");
        cluster.nodes[0].kill();
        sleep(secs(2)).await;
        let dead = first_node(&cluster).await;
        assert!(dead["up"] == false && dead["error"].to_string().contains("refused"), "{dead}");
        cluster.nodes[0].start();

        cluster.nodes[2].kill();
        for front in &cluster.fronts {
            front.kill();
            front.start();
        }
        sleep(secs(5)).await;
        assert_eq!(cluster.fronts[0].get("/kv/k0").await.status, 503);

        // One node's newest files suffice, because the other can then be refilled.
        cluster.nodes[2].start();
        swap(&cluster, &newest[..1]);
        assert_recovers(&cluster, 2).await;
    });
}

#[test]
fn rf_can_be_raised_after_volumes_were_not_mounted() {
    simulate(async || {
        let cluster = Cluster::start(Shape { rf: 1, ..Shape::default() }).await;
        write(&cluster, 1).await;
        let volumes = swap(&cluster, &[Files::default(), Files::default()]);
        sleep(secs(10)).await;
        assert_eq!(first_node(&cluster).await["standing"], "voting");
        swap(&cluster, &volumes);
        assert_recovers(&cluster, 1).await;

        let front = &cluster.fronts[0];
        front.request("PUT /ring", json!({"rf": 2})).await.ok().unwrap();
        sleep(secs(20)).await;
        let ring = front.get("/ring/change").await;
        assert!(ring.body["rf"] == 2 && ring.body["phase"] == "settled", "{ring}");
        assert_recovers(&cluster, 1).await;
    });
}

#[test]
fn former_files_lack_no_write_that_their_node_acknowledged_while_filling() {
    simulate(async || {
        let cluster = Cluster::start(Shape { nodes: 5, ..Shape::default() }).await;
        let front = &cluster.fronts[0];
        write(&cluster, 1).await;
        cluster.nodes[4].kill();
        let former = swap(&cluster, &[Files::default()]);
        sleep(secs(4)).await;
        let mut acknowledged = Vec::new();
        for key in (0..KEYS).map(|key| format!("k{key}")) {
            let cas = json!({"key": key, "old": 1, "new": 2});
            if front.request("POST /kv/cas", cas).await.body["ok"] == true && front.put(&key, 3).await.status == 200 {
                acknowledged.push(key);
            }
        }
        assert!(!acknowledged.is_empty());

        cluster.nodes[1].kill();
        swap(&cluster, &former);
        sleep(secs(3)).await;
        for key in acknowledged {
            let read = front.get(&format!("/kv/{key}")).await;
            assert!(read.status == 503 || read.body["value"] == 3, "{key}: {read}");
        }
    });
}

#[test]
fn a_refill_that_outlasts_the_empty_disks_leaves_the_returned_files_alone() {
    simulate(async || {
        let front_flags = "--repair-keys-per-sec=10".to_owned();
        let cluster = Cluster::start(Shape { front_flags, ..Shape::default() }).await;
        let (front, nodes) = (&cluster.fronts[0], &cluster.nodes[1..]);
        for number in 0..90 {
            front.put(&format!("k{number}"), number).await.ok().unwrap();
        }
        let mut disks = [Files::default(), Files::default()];
        for time in [secs(3), secs(40)] {
            for (node, disk) in nodes.iter().zip(&mut disks) {
                node.kill();
                node.replace_files(&std::mem::replace(disk, node.copy_files()));
                node.start();
            }
            sleep(time).await;
        }
        cluster.health().await.unwrap();
        for node in front.get("/cluster").await.body["nodes"].as_array().unwrap() {
            assert_eq!(node["generation"], 1, "{node}");
        }
    });
}

#[test]
fn repair_and_expiry_leave_out_a_node_that_waits_for_its_refill() {
    simulate(async || {
        let cluster = Cluster::start(Shape { nodes: 5, ..Shape::default() }).await;
        let old = cluster.nodes[0].copy_files();
        // Some of these have no quorum when they expire.
        for line in (0..KEYS).map(|key| format!("PUT /kv/brief{key}")) {
            let put = cluster.fronts[0].request(&line, json!({"value": 1, "ttl_sec": 10}));
            put.await.ok().unwrap();
        }
        write(&cluster, 2).await;
        cluster.nodes[4].kill();
        swap(&cluster, &[old]);
        // New kvfronts have seen no later commit, so only its standing keeps their requests from the node.
        for front in &cluster.fronts {
            front.kill();
            front.start();
        }
        sleep(secs(20)).await;
        let waiting = first_node(&cluster).await;
        assert!(waiting["up"] == true && waiting["standing"] == "returned", "{waiting}");

        let routes = Rc::new(RefCell::new(BTreeSet::new()));
        let seen = Rc::clone(&routes);
        lose("", move |sent| {
            let head = String::from_utf8_lossy(sent.bytes);
            let route = head.split(['/', ' ', '?']).nth(3).unwrap();
            if sent.server == "n0" && (route != "exchange" || has_content(sent)) {
                seen.borrow_mut().insert(route.to_owned());
            }
            false
        });
        sleep(secs(100)).await;
        let for_keys = ["exchange", "expired", "hashes", "page"];
        let routes = routes.take();
        assert!(routes.contains("node") && !for_keys.iter().any(|route| routes.contains(*route)), "{routes:?}");
        cluster.nodes[4].start();
        assert_recovers(&cluster, 2).await;
    });
}

#[test]
fn a_lock_s_first_waiter_is_not_delayed_by_a_node_that_does_not_vote() {
    simulate(async || {
        let (cluster, old) = with_old_files(1).await;
        lose("refill", |_| true);
        swap(&cluster, &old);
        sleep(secs(3)).await;
        assert_eq!(first_node(&cluster).await["standing"], "filling");
        let [waiter, holder] = [&cluster.fronts[0], &cluster.fronts[1]];
        let acquire = "POST /lock/acquire/l?ttl_sec=60&wait_sec=5";
        let token = holder.request(acquire, Value::Null).await.body["token"].take();
        let release = async {
            sleep(ms(50)).await;
            let line = format!("POST /lock/release/l?token={}", token.as_str().unwrap());
            holder.request(&line, Value::Null).await.ok().unwrap();
        };
        let (grant, ()) = tokio::join!(waiter.request(acquire, Value::Null), release);
        // The watch of the locks would wait 500 ms for the node's feed.
        assert!(grant.body["ok"] == true && grant.took() < ms(450), "{grant}");
    });
}

#[test]
fn old_files_that_another_kvfront_has_admitted_do_not_count_as_voting() {
    simulate(async || {
        let cluster = Cluster::start(Shape::default()).await;
        let [witness, other] = [&cluster.fronts[0], &cluster.fronts[1]];
        write(&cluster, 1).await;
        let old = cluster.nodes[0].copy_files();
        // Only the witness learns of the next commits, and it can neither record them nor start a refill.
        other.kill();
        lose("node", |sent| sent.client == "f0");
        for key in 0..KEYS {
            witness.put(&format!("k{key}"), 2).await.ok().unwrap();
        }
        swap(&cluster, &[old]);
        other.start();
        sleep(secs(5)).await;
        cluster.nodes[0].get("/ready/voting").await.ok().unwrap();
        let metrics = witness.get("/metrics").await.body;
        assert!(metrics.as_str().unwrap().contains("kvfront_node_voting{node=\"n0\"} 0"), "{metrics}");
        lose("node", |_| false);
        assert_recovers(&cluster, 2).await;
        assert_eq!(first_node(&cluster).await["generation"], 2);
    });
}
