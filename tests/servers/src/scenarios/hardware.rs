//! The simulated disks and links act on the servers.

use futures_util::future::join_all;
use tokio::time::sleep;
use virtual_time::{eventually, ms, secs, simulate};

use crate::cluster::{Cluster, Shape};

#[test]
fn syncs_reads_and_links_take_virtual_time_and_count_their_bytes() {
    simulate(async || {
        let node_flags = "--max-cache-items=0".to_owned();
        let cluster = Cluster::start(Shape { nodes: 1, rf: 1, node_flags, ..Shape::default() }).await;
        let (node, front) = (&cluster.nodes[0], &cluster.fronts[0]);
        assert!(front.put("large", "x".repeat(500_000)).await.took() < ms(50));
        assert!(node.machine.hardware(|disk| disk.written_bytes) > 500_000);

        node.machine.hardware(|disk| disk.sync_time = ms(100));
        assert!(front.put("small", 1).await.took() > ms(100));
        node.kill();
        node.start();
        eventually("it returns", secs(10), async || cluster.health().await).await;

        node.machine.hardware(|disk| disk.read_time = ms(30));
        let small = front.get("/kv/small").await;
        assert!(small.body["value"] == 1 && small.took() > ms(30), "{small}");

        node.machine.link(|link| (link.bits_per_sec, link.sent_bytes) = (Some(10_000_000), 0));
        let large = front.get("/kv/large").await;
        assert!(large.status == 200 && large.took() > ms(400), "{large}");
        assert!((500_000..510_000).contains(&node.machine.link(|link| link.sent_bytes)));
    });
}

#[test]
fn no_request_is_sent_over_a_connection_from_before_a_power_cut() {
    simulate(async || {
        let cluster = Cluster::start(Shape { fronts: 1, ..Shape::default() }).await;
        let (node, front) = (&cluster.nodes[0], &cluster.fronts[0]);
        let put_all = async || {
            let put = async |key| front.put(&format!("k{key}"), key).await.ok().unwrap();
            join_all((0..20).map(put)).await
        };
        put_all().await;
        // The connections of the puts become idle.
        sleep(secs(1)).await;
        node.machine.cut_power(|| node.kill());
        node.machine.heal();
        node.start();
        eventually("it returns", secs(10), async || cluster.health().await).await;

        cluster.nodes[1].pause();
        put_all().await;
    });
}
