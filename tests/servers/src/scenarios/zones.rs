//! An availability zone is one fault. Each of these fails if a rule counts the zone's nodes instead.

use std::rc::Rc;

use serde_json::{Value, json};
use tokio::time::sleep;
use virtual_time::{Machine, eventually, ms, now, secs, simulate};

use super::bulk::{apply, export, key, put_of, records, restart_on, traffic, traffic_per_sec, until_voting};
use crate::cluster::{Cluster, Files, Program, Server, Shape};

const KEYS: u64 = 200;

/// The first nodes are in the first zone, and so on.
pub async fn start(sizes: &[usize], rf: usize) -> Cluster {
    let nodes = sizes.iter().sum();
    let cluster = Cluster::start(Shape { nodes, rf, ..Shape::default() }).await;
    cluster.set_zones(sizes).await;
    cluster
}

/// Writes all keys, and gives the nodes time to record each other's progress.
async fn write(cluster: &Cluster, value: u64) {
    apply(&cluster.fronts[0], 0..KEYS, &json!({"op": "put", "value": value})).await;
    sleep(secs(4)).await;
}

async fn assert_values(front: &Server, value: u64) {
    let page = front.get("/kv?prefix=k&limit=1000").await.ok().unwrap();
    let items = page["items"].as_array().unwrap().iter();
    let found = Vec::from_iter(items.map(|item| (item["key"].clone(), item["value"].clone())));
    assert_eq!(found, Vec::from_iter((0..KEYS).map(|number| (key(number).into(), value.into()))));
}

async fn errors(front: &Server) -> String {
    let report = front.get("/cluster").await.ok().unwrap();
    let nodes = report["nodes"].as_array().unwrap().iter();
    nodes.filter_map(|node| node["error"].as_str()).collect()
}

fn kill(nodes: &[Rc<Server>]) {
    nodes.iter().for_each(|node| node.kill());
}

#[test]
fn scans_backups_and_new_kvfronts_work_without_a_zone() {
    simulate(async || {
        let cluster = start(&[3, 3, 3], 2).await;
        let front = &cluster.fronts[0];
        write(&cluster, 1).await;
        kill(&cluster.nodes[..3]);
        front.kill();
        front.start();
        eventually("the kvfront serves", ms(1_500), async || front.get("/ready").await.ok()).await;
        write(&cluster, 2).await;
        assert_values(front, 2).await;
        export(front).await.unwrap();

        cluster.nodes[3].kill();
        let error = front.get("/kv?prefix=k").await.to_string();
        assert!(error.contains("5 of 9 replicas answered, 6 are needed"), "{error}");
        let change = front.request("PUT /ring", json!({"rf": 3})).await;
        let is_explained = change.to_string().contains("n0, n1, n2, n3 do not vote; a change tolerates only");
        assert!(change.status == 503 && is_explained, "{change}");
    });
}

#[test]
fn a_wiped_zone_is_refilled_with_one_copy_of_each_value() {
    const VALUE_BYTES: u64 = 10_000;
    simulate(async || {
        let cluster = start(&[2, 2, 2], 2).await;
        apply(&cluster.fronts[0], 0..600, &put_of(VALUE_BYTES)).await;
        let (zone, idle) = (&cluster.nodes[..2], traffic_per_sec(&cluster, 3).await);
        let (held, before, began) = (records(&zone[0]).await + records(&zone[1]).await, traffic(&cluster), now());
        zone.iter().for_each(|node| restart_on(node, &Files::default()));
        sleep(ms(100)).await;
        eventually("the zone votes", secs(30), async || {
            let errors = errors(&cluster.fronts[0]).await;
            assert!(!errors.contains("too many"), "{errors}");
            cluster.health().await
        })
        .await;
        let moved = (traffic(&cluster) - before).saturating_sub(idle * (now() - began).as_secs());
        assert!(moved < 3 * held * VALUE_BYTES, "{moved} bytes for {held} records");
    });
}

#[test]
fn a_zone_with_two_nodes_in_each_list_is_refilled_from_old_and_empty_disks() {
    simulate(async || {
        let cluster = start(&[3, 3, 3], 3).await;
        write(&cluster, 1).await;
        let disks = [cluster.nodes[0].copy_files(), cluster.nodes[1].copy_files(), Files::default()];
        write(&cluster, 2).await;
        cluster.nodes.iter().zip(&disks).for_each(|(node, files)| restart_on(node, files));
        sleep(secs(1)).await;
        eventually("the zone votes", secs(60), async || cluster.health().await).await;
        kill(&cluster.nodes[3..6]);
        assert_values(&cluster.fronts[1], 2).await;
    });
}

#[test]
fn a_node_is_refilled_while_the_rest_of_its_zone_is_down() {
    simulate(async || {
        let cluster = start(&[3, 2, 2], 2).await;
        let (node, front) = (&cluster.nodes[0], &cluster.fronts[0]);
        write(&cluster, 1).await;
        let old = node.copy_files();
        write(&cluster, 2).await;
        kill(&cluster.nodes[1..3]);
        for files in [old, Files::default()] {
            restart_on(node, &files);
            sleep(ms(500)).await;
            assert!(!errors(front).await.contains("refill waits"));
            until_voting(node, secs(20)).await;
        }
        cluster.nodes[1..3].iter().for_each(|node| node.start());
        eventually("the zone votes", secs(20), async || cluster.health().await).await;
        kill(&cluster.nodes[3..5]);
        assert_values(front, 2).await;
    });
}

#[test]
fn a_zone_that_is_cut_off_does_not_confirm_its_own_old_files() {
    simulate(async || {
        let cluster = start(&[2, 2, 2], 2).await;
        let (zone, inside) = (&cluster.nodes[..2], &cluster.fronts[1]);
        write(&cluster, 1).await;
        let old = [zone[0].copy_files(), zone[1].copy_files()];
        // The kvfront inside keeps its ring and its confirmed time, but sees none of the later commits.
        zone.iter().for_each(|node| inside.machine.cut(node.machine));
        cluster.nodes[2..].iter().for_each(|node| inside.machine.cut(node.machine));
        write(&cluster, 2).await;
        kill(zone);
        inside.machine.heal();
        cluster.nodes[2..].iter().for_each(|node| inside.machine.cut(node.machine));
        for (node, files) in zone.iter().zip(&old) {
            cluster.fronts[0].machine.cut(node.machine);
            node.replace_files(files);
            node.start();
        }
        sleep(secs(15)).await;
        for node in zone {
            assert_eq!(node.get("/status").await.body["standing"], "returned");
        }
        cluster.fronts.iter().for_each(|front| front.machine.heal());
        eventually("the zone votes", secs(30), async || cluster.health().await).await;
        kill(&cluster.nodes[2..4]);
        assert_values(inside, 2).await;
    });
}

#[test]
fn a_dead_zone_is_replaced_and_another_one_is_removed() {
    simulate(async || {
        let mut cluster = start(&[2, 2, 2], 2).await;
        write(&cluster, 1).await;
        kill(&cluster.nodes[..2]);
        write(&cluster, 2).await;
        let new = ["n6", "n7"].map(|name| Server::new(Program::Kvstore, name, Machine::add(), ""));
        sleep(secs(1)).await;
        let replacement = |at: usize| json!({"name": format!("z9/{}", new[at].name), "url": new[at].url, "replaces": format!("n{at}")});
        cluster.change_ring(json!(["n2", "n3", "n4", "n5", replacement(0), replacement(1)])).await;
        cluster.nodes.splice(..2, []);
        cluster.nodes.extend(new);

        kill(&cluster.nodes[..2]);
        assert_values(&cluster.fronts[1], 2).await;
        cluster.change_ring(Value::from_iter(["/n4", "/n5", "/n6", "/n7"])).await;
        assert_values(&cluster.fronts[1], 2).await;
    });
}

#[test]
fn a_zone_whose_clock_was_set_back_returns_on_empty_disks() {
    simulate(async || {
        let cluster = start(&[2, 2, 2], 2).await;
        let zone = &cluster.nodes[..2];
        for node in zone {
            node.machine.set_clock_offset_ms(3_600_000);
            node.put("future", 0).await;
            node.machine.set_clock_offset_ms(0);
        }
        sleep(secs(20)).await;
        write(&cluster, 1).await;
        assert_values(&cluster.fronts[1], 1).await;
        assert!(errors(&cluster.fronts[0]).await.contains("set back"));
        zone.iter().for_each(|node| restart_on(node, &Files::default()));
        sleep(secs(1)).await;
        eventually("the zone votes", secs(30), async || cluster.health().await).await;
        kill(&cluster.nodes[2..4]);
        assert_values(&cluster.fronts[1], 1).await;
    });
}

#[test]
fn a_preview_changes_nothing_and_shows_what_the_change_then_does() {
    simulate(async || {
        let cluster = Cluster::start(Shape { nodes: 5, ..Shape::default() }).await;
        let (front, nodes) = (&cluster.fronts[0], json!(["x/n0", "x/n1", "y/n2", "y/n3", "z/n4"]));
        let preview = front.request("POST /ring/preview", json!({"nodes": nodes})).await.ok().unwrap();
        assert_eq!(front.get("/ring/change").await.body["number"], 1);
        assert!((0.05..0.2).contains(&preview["moved_share"].as_f64().unwrap()), "{preview}");
        assert_eq!(preview["nodes"][4]["list_share"], 1.0);

        cluster.change_ring(nodes).await;
        let status = front.get("/ring/change").await.body;
        assert_eq!(status["zones"], preview["zones"]);
        for node in 0..cluster.nodes.len() {
            assert_eq!(status["nodes"][node]["share"], preview["nodes"][node]["share"]);
        }
    });
}
