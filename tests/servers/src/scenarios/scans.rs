//! Scans beside a missing node, while the other nodes drop records.

use serde_json::{Value, json};
use tokio::time::sleep;
use virtual_time::{eventually, ms, secs, simulate};

use crate::cluster::{Cluster, Server, Shape};

/// A key with this preference list.
async fn key_on(front: &Server, list: [&str; 3]) -> String {
    for key in (0..1_000).map(|number| format!("k{number}")) {
        let explained = front.get(&format!("/explain/{key}")).await.ok().unwrap();
        if (0..3).all(|rank| explained["nodes"][rank]["name"] == list[rank]) {
            return key;
        }
    }
    panic!("no key has the list {list:?}");
}

async fn has_copy(node: &Server, key: &str) -> bool {
    node.get(&format!("/kv/{key}")).await.status == 200
}

#[test]
fn a_scan_finds_a_hint_that_is_handed_off_between_two_pages_without_raising_a_floor() {
    simulate(async || {
        let cluster =
            Cluster::start(Shape { nodes: 4, front_flags: "--hint-flush-sec=0.05".to_owned(), ..Shape::default() })
                .await;
        let ([stale, holder, spare, other], [reader, writer]) = (&cluster.nodes[..], &cluster.fronts[..]) else {
            unreachable!()
        };
        let key = key_on(writer, ["n0", "n1", "n2"]).await;
        let later = key_on(writer, ["n3", "n1", "n2"]).await;
        // The reader does without the home that has the key, and so hands nothing off.
        reader.machine.cut(holder.machine);
        sleep(secs(3)).await;
        writer.machine.cut(stale.machine);
        writer.put(&key, 1).await.ok().unwrap();
        // The handoff of a later hint takes the spare's floor past the key.
        writer.machine.cut(other.machine);
        writer.put(&later, 1).await.ok().unwrap();
        other.machine.heal();
        let is_dropped = async |key| (!has_copy(spare, key).await).then_some(()).ok_or_else(String::new);
        eventually("the later hint goes", secs(10), async || is_dropped(&later).await).await;
        writer.kill();
        stale.machine.heal();
        sleep(secs(3)).await;
        assert!(has_copy(spare, &key).await && !has_copy(stale, &key).await);

        reader.machine.cut(spare.machine);
        let path = format!("/kv?prefix={key}&limit=1");
        let (scan, ()) = tokio::join!(reader.get(&path), async {
            sleep(ms(10)).await;
            writer.start();
            eventually("the hint goes", ms(500), async || is_dropped(&key).await).await;
            holder.kill();
            spare.machine.heal();
        });
        assert_eq!(scan.ok().unwrap()["items"][0]["key"], key);
    });
}

#[test]
fn scans_succeed_while_tombstones_are_collected() {
    simulate(async || {
        let shape = Shape {
            nodes: 6,
            // Each collects at its own times.
            fronts: 8,
            front_flags: "--tombstone-keep-sec=5 --collect-every-sec=1".to_owned(),
            ..Shape::default()
        };
        let cluster = Cluster::start(shape).await;
        let [writer, reader, ..] = &cluster.fronts[..] else { unreachable!() };
        cluster.nodes[0].kill();
        for number in 0..20 {
            writer.put(&format!("kept{number}"), number).await.ok().unwrap();
        }
        // Some floor then rises during each of its round trips.
        reader.machine.link(|link| link.delay = ms(190));
        let deletes = async {
            for round in 0..60 {
                let ops = (0..10).map(|number| json!({"op": "delete", "key": format!("gone{round}-{number}")}));
                writer.request("POST /kv/batch", json!({"ops": Value::from_iter(ops)})).await.ok().unwrap();
                sleep(ms(200)).await;
            }
        };
        tokio::join!(deletes, async {
            sleep(secs(6)).await;
            for _ in 0..8 {
                assert_eq!(reader.get("/count?prefix=kept").await.ok().unwrap()["count"], 20);
            }
        });
    });
}

#[test]
fn a_scan_asks_a_node_that_has_returned_when_another_fails() {
    simulate(async || {
        let cluster = Cluster::start(Shape::default()).await;
        let front = &cluster.fronts[0];
        front.put("k", 1).await.ok().unwrap();
        cluster.nodes[0].pause();
        sleep(secs(5)).await;
        cluster.nodes[1].pause();
        let (scan, ()) = tokio::join!(front.get("/kv"), async {
            sleep(ms(20)).await;
            cluster.nodes[0].resume();
        });
        assert_eq!(scan.ok().unwrap()["items"][0]["key"], "k");
    });
}
