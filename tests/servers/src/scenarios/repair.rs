//! Background repair of keys that nobody reads.

use serde_json::json;
use virtual_time::{eventually, ms, secs, simulate};

use super::bulk::{apply, key, put_of, records};
use crate::cluster::{Cluster, Server, Shape};

#[test]
fn the_slowest_of_three_homes_gets_the_writes_that_it_missed() {
    simulate(async || {
        let cluster = Cluster::start(Shape { rf: 3, ..Shape::default() }).await;
        let (node, keys) = (&cluster.nodes[2], ["a", "b", "c", "d", "e", "f", "g", "h"]);
        node.kill();
        for key in keys {
            cluster.fronts[0].put(key, 1).await.ok().unwrap();
        }
        node.machine.link(|link| link.delay = ms(5));
        node.start();
        for key in keys {
            eventually(key, secs(90), async || node.get(&format!("/kv/{key}")).await.ok()).await;
        }
    });
}

#[test]
fn hints_reach_their_home_while_another_spare_stays_down() {
    simulate(async || {
        let cluster = Cluster::start(Shape { nodes: 5, rf: 3, ..Shape::default() }).await;
        let (front, home, spare) = (&cluster.fronts[0], &cluster.nodes[0], &cluster.nodes[1]);
        let mut keys = Vec::new();
        for key in (0..40).map(key) {
            let explained = front.get(&format!("/explain/{key}")).await.ok().unwrap();
            let is_home = |node: &Server| (0..3).any(|rank| explained["nodes"][rank]["name"] == *node.name);
            keys.extend((is_home(home) && !is_home(spare)).then_some(key));
        }
        assert!(!keys.is_empty());
        spare.kill();
        home.kill();
        for key in &keys {
            front.put(key, 1).await.ok().unwrap();
        }
        home.start();
        for key in &keys {
            eventually(key, secs(20), async || home.get(&format!("/kv/{key}")).await.ok()).await;
        }
    });
}

#[test]
fn one_comparison_repairs_more_keys_than_fit_a_page() {
    simulate(async || {
        let cluster = Cluster::start(Shape {
            rf: 3,
            fronts: 1,
            front_flags: "--repair-every-sec=86400".to_owned(),
            ..Shape::default()
        })
        .await;
        let node = &cluster.nodes[2];
        node.kill();
        apply(&cluster.fronts[0], 0..1_500, &put_of(1)).await;
        node.start();
        eventually("it has all keys", secs(30), async || match records(node).await {
            1_500 => Ok(()),
            count => Err(count.to_string()),
        })
        .await;
    });
}

#[test]
fn locks_that_were_released_in_the_millisecond_of_their_fence_are_collected() {
    simulate(async || {
        let cluster = Cluster::start(Shape::default()).await;
        let (front, ahead) = (&cluster.fronts[0], &cluster.fronts[1]);
        // The other kvfront's ballots stay in one millisecond until its clock has caught up.
        ahead.machine.set_clock_offset_ms(200);
        ahead.delete("k").await.ok().unwrap();
        for lock in 0..10 {
            let acquired = front.request(&format!("POST /lock/acquire/{lock}"), json!({"ttl_sec": 600})).await;
            let token = acquired.ok().unwrap()["token"].take();
            let release = format!("POST /lock/release/{lock}?token={}", token.as_str().unwrap());
            assert_eq!(front.request(&release, json!(null)).await.body["ok"], true);
        }
        for node in &cluster.nodes {
            eventually("no record is left", secs(120), async || match records(node).await {
                0 => Ok(()),
                left => Err(left.to_string()),
            })
            .await;
        }
    });
}
