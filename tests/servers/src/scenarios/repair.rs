//! Background repair of keys that nobody reads.

use crate::cluster::{Cluster, Shape};
use crate::engine::{eventually, ms, secs, simulate};

#[test]
fn the_slowest_of_three_homes_gets_the_writes_that_it_missed() {
    simulate(async || {
        let cluster = Cluster::start(Shape {
            rf: 3,
            ..Shape::default()
        })
        .await;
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
