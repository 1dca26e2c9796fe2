//! Records that only wait cause no work, and deleted values take no space.

use serde_json::json;
use tokio::time::sleep;
use virtual_time::{eventually, ms, note, secs};

use super::bulk::{apply, at_two_sizes, put_of, records, traffic_per_sec};
use crate::cluster::{Cluster, Shape};

async fn start() -> Cluster {
    let front_flags = "--tombstone-keep-sec=1 --collect-every-sec=2".to_owned();
    Cluster::start(Shape { fronts: 1, front_flags, ..Shape::default() }).await
}

/// The cluster is as quiet after `write` as before.
async fn assert_idle_after(cluster: &Cluster, write: impl Future<Output = ()>) {
    sleep(secs(2)).await;
    let idle = traffic_per_sec(cluster, 30).await;
    write.await;
    sleep(secs(15)).await;
    let now = traffic_per_sec(cluster, 30).await;
    note(format_args!("measured: {now} bytes/s, and {idle} without the backlog"));
    // Anti-entropy compares a hash for each partition, and that of an empty one is shorter.
    assert!(now < idle + 10_000);
}

#[test]
fn hints_and_tombstones_wait_quietly_for_a_dead_node() {
    at_two_sizes(1_000, async |keys| {
        let cluster = start().await;
        let (dead, front) = (&cluster.nodes[0], &cluster.fronts[0]);
        let hints = async || front.get("/cluster").await.ok().unwrap()["hints_waiting"].as_u64().unwrap();
        dead.kill();
        assert_idle_after(&cluster, async {
            apply(front, 0..keys, &put_of(10_000)).await;
            apply(front, keys..2 * keys, &json!({"op": "delete"})).await;
        })
        .await;
        let waiting = hints().await;
        apply(front, 0..keys, &put_of(1)).await;
        sleep(secs(10)).await;
        assert!(waiting > keys && hints().await == waiting, "an overwritten hint counts once");

        dead.start();
        sleep(ms(100)).await;
        eventually("two copies of each value are left", secs(60), async || {
            let mut held = 0;
            for node in &cluster.nodes {
                held += records(node).await;
            }
            (held == 2 * keys).then_some(()).ok_or(held.to_string())
        })
        .await;
    });
}

#[test]
fn deleted_keys_with_a_fence_are_quiet_and_quickly_scanned() {
    at_two_sizes(5_000, async |keys| {
        let cluster = start().await;
        let front = &cluster.fronts[0];
        assert_idle_after(&cluster, apply(front, 0..keys, &json!({"op": "delete", "fence": 7}))).await;
        assert!(records(&cluster.nodes[0]).await > keys / 2);
        front.put("last", 1).await.ok().unwrap();
        let (mut page, mut requests) = (front.get("/kv?limit=1").await.ok().unwrap(), 1);
        while page["items"][0]["key"] != "last" {
            let path = format!("/kv?limit=1&after={}", page["next"].as_str().unwrap());
            (page, requests) = (front.get(&path).await.ok().unwrap(), requests + 1);
        }
        note(format_args!("measured: {requests} requests"));
        assert!(requests <= 1 + keys / 20_000);
    });
}

#[test]
fn the_space_of_deleted_values_returns_without_further_writes() {
    at_two_sizes(200, async |keys| {
        // The tombstones stay, because collecting them would write.
        let front_flags = "--tombstone-keep-sec=3600".to_owned();
        let cluster = Cluster::start(Shape { nodes: 1, rf: 1, fronts: 1, front_flags, ..Shape::default() }).await;
        apply(&cluster.fronts[0], 0..keys, &put_of(100_000)).await;
        apply(&cluster.fronts[0], keys / 10..keys, &json!({"op": "delete"})).await;
        sleep(secs(5) + ms(20 * keys)).await;
        let files = cluster.nodes[0].copy_files().0;
        let segments = files.iter().filter(|(path, _)| path.to_string_lossy().contains("segment"));
        let bytes: u64 = segments.map(|(_, content)| content.len() as u64).sum();
        note(format_args!("measured: {bytes} bytes for {} of values", keys * 10_000));
        assert!(bytes < keys * 13_000 + (4 << 20));
    });
}
