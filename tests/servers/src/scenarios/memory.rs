//! A node whose index fills its memory.

use serde_json::json;
use tokio::time::sleep;
use virtual_time::{eventually, secs};

use super::bulk::{apply, at_two_sizes, key, put_of, records, until_voting};
use crate::cluster::{Cluster, Shape};

#[test]
fn a_node_warns_and_then_rejects_only_new_keys() {
    at_two_sizes(500_000, async |memory_bytes| {
        let cluster = Cluster::start(Shape { nodes: 1, rf: 1, fronts: 1, ..Shape::default() }).await;
        let (node, front) = (&cluster.nodes[0], &cluster.fronts[0]);
        let restart_with = async |bytes| {
            node.kill();
            node.machine.hardware(|machine| machine.memory_bytes = bytes);
            node.start();
            until_voting(node, secs(10)).await;
            sleep(secs(2)).await;
        };
        restart_with(memory_bytes).await;
        let max = node.get("/status").await.body["max_records"].as_u64().unwrap();
        apply(front, 0..max - 1, &put_of(1)).await;
        sleep(secs(3)).await;
        let shown = front.get("/cluster").await.body["nodes"][0]["memory"].clone();
        assert_eq!(shown, json!({"records": max - 1, "max_records": max}));
        front.put(&key(max - 1), 1).await.ok().unwrap();

        // It also opens with more records than its budget.
        for (round, bytes) in [(0, memory_bytes), (1, memory_bytes / 2)] {
            restart_with(bytes).await;
            assert!(records(node).await >= max);
            for server in [front, node] {
                let response = server.put("new", 1).await;
                assert!(response.to_string().contains("memory is full") && !response.is_unknown(), "{response}");
            }
            front.put(&key(round), "longer".repeat(99)).await.ok().unwrap();
            for stop in ["fleet_out_of_service".to_owned(), format!("out_of_service:{round}")] {
                front.put(&stop, 1).await.ok().unwrap();
            }
            let lock = front.request(&format!("POST /lock/acquire/{round}?ttl_sec=5"), json!(null)).await;
            assert_eq!(lock.body["ok"], true, "{lock}");
        }
        apply(front, max / 4..max, &json!({"op": "delete"})).await;
        eventually("new keys fit again", secs(90), async || front.put("new", 1).await.ok()).await;
    });
}
