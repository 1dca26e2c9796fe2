//! Failures that leave a few keys of a large ring without a quorum.

use futures_util::future::join_all;
use tokio::time::{sleep, timeout};
use virtual_time::{note, secs, simulate};

use super::bulk::{apply, key, put_of};
use crate::cluster::{Cluster, Shape};

#[test]
fn two_dead_nodes_of_24_stop_only_the_keys_that_need_both() {
    simulate(async || {
        let cluster = Cluster::start(Shape { nodes: 24, ..Shape::default() }).await;
        apply(&cluster.fronts[0], 0..400, &put_of(1)).await;
        let mut watcher = cluster.fronts[0].watch("/watch").await.unwrap();
        cluster.nodes[3].kill();
        cluster.nodes[17].pause();
        cluster.fronts[1].kill();
        cluster.fronts[1].start();
        sleep(secs(12)).await;

        let mut served = Vec::new();
        for front in &cluster.fronts {
            let ready = front.get("/ready").await.ok().unwrap().to_string();
            let share = front.get("/cluster").await.body["quorum_share"].as_f64().unwrap();
            assert!(0.9 < share && share < 1.0 && ready.contains("% of the keys have a quorum"), "{share}: {ready}");
            let reads = join_all((0..400).map(async |number| front.get(&format!("/kv/{}", key(number))).await)).await;
            for failed in reads.iter().filter(|read| read.status != 200) {
                let silent = failed.body["silent"].as_array().unwrap();
                assert!(silent.contains(&"n3".into()) && silent.contains(&"n17".into()), "{failed}");
            }
            served = (0..400).filter(|number| reads[*number as usize].status == 200).collect();
            note(format_args!("measured: {} of 400 keys, at a share of {share}", served.len()));
            assert!(served.len() > 360);
        }
        cluster.fronts[1].put(&key(served[0]), "new").await.ok().unwrap();
        let delivery = async { while watcher.next().await.unwrap().data["value"] != "new" {} };
        timeout(secs(5), delivery).await.expect("the watch goes on");
    });
}
