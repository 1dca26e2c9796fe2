//! Two kvfronts on three members of etcd, of which one at a time is killed, paused or cut off. A watcher must see every write in order.
//!
//! `ETCD_FAULT_SEC=30` makes each fault last that long, and hits a follower as well as the leader.

use std::sync::Arc;
use std::time::{Duration, Instant};

use kv_client::{Kv, Options, WatchEvent};
use parking_lot::RwLock;
use serde_json::Value;
use test_support::proxy::{Proxy, Wire};
use tokio::task::block_in_place;

use super::load::Load;
use super::{LONG_FAULT, QUIET, report};
use crate::process::{Process, wait_until};
use crate::system::{busy_turn, etcd_members};

const WITHIN: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy)]
enum Fault {
    Killed,
    Paused,
    CutFromMembers,
    CutFromClients,
    ResponsesLost,
}

/// Waits until all members are up, and returns the leader.
async fn leader(kv: &Kv) -> usize {
    let mut leader = None;
    wait_until(WITHIN, "all members are up", async || {
        let view: Value = serde_json::from_str(kv.cluster().await.expect("a response").get()).expect("JSON");
        leader = (0..3).find(|&member| view["nodes"][member]["leader"] == true);
        view["up"] == 3 && leader.is_some()
    })
    .await;
    leader.expect("it was found")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
#[ignore = "needs etcd"]
async fn one_member_at_a_time_is_killed_paused_or_cut_off() {
    let _turn = busy_turn().await;
    let mut etcd = etcd_members(3);
    let (mut clients, mut peers) = (Vec::new(), Vec::new());
    for member in &mut etcd.members {
        clients.push(Proxy::start(member.client).await);
        peers.push(Proxy::start(member.peer).await);
        member.advertised = peers[peers.len() - 1].addr;
    }
    block_in_place(|| etcd.start(&[]));
    let backends: Vec<_> = clients.iter().map(|proxy| format!("etcd://{}", proxy.addr)).collect();
    let fronts = [(); 2].map(|()| Process::server("kvfront", &[("BACKENDS", &backends.join(","))]));
    let kv = Kv::new(&fronts[0].url(), Options::default()).expect("a URL");
    leader(&kv).await;
    let mut watch = kv.watch("watched");
    watch.next().await.expect("its first event");
    let (load, begun) =
        (Load::start(&Arc::new(RwLock::new(fronts.iter().map(Process::url).collect())), "etcd", 24), Instant::now());

    let long = std::env::var("ETCD_FAULT_SEC")
        .ok()
        .map(|sec| Duration::from_secs(sec.parse().expect("ETCD_FAULT_SEC: seconds")));
    for (offset, role) in ["leader", "follower"].into_iter().enumerate().take(1 + usize::from(long.is_some())) {
        for fault in [Fault::Killed, Fault::Paused, Fault::CutFromMembers, Fault::CutFromClients, Fault::ResponsesLost]
        {
            let victim = (leader(&kv).await + offset) % 3;
            load.run_for(QUIET).await;
            load.reset_gaps();
            match fault {
                Fault::Killed => etcd.members[victim].kill(),
                Fault::Paused => etcd.members[victim].signal("STOP"),
                // A member sends its messages over connections that the others have opened. So none of them arrives any more.
                Fault::CutFromMembers => peers[victim].set(Wire::CUT),
                Fault::CutFromClients => clients[victim].set(Wire::CUT),
                Fault::ResponsesLost => clients[victim].set(Wire::NO_ANSWERS),
            }
            tokio::join!(load.run_for(long.unwrap_or(LONG_FAULT)), assert_watcher_gets_writes(&kv, &mut watch));
            report(&format!(
                "{role} {fault:?}: the longest time without a response was {:?}",
                load.longest_gap(&[0, 1])
            ));
            peers[victim].set(Wire::WHOLE);
            clients[victim].set(Wire::WHOLE);
            etcd.spawn(&[]);
            etcd.members[victim].signal("CONT");
        }
    }
    leader(&kv).await;
    load.run_for(QUIET).await;
    let took = begun.elapsed();
    let summary = load.stop().await.unwrap_or_else(|violation| panic!("{violation}"));
    report(&format!("in {took:?}: {summary}"));
    assert!(summary.count("ok") > 0, "no operation succeeded");
}

/// Writes succeed during the fault, and the watcher receives each.
async fn assert_watcher_gets_writes(kv: &Kv, watch: &mut kv_client::Watch) {
    let mut versions = Vec::new();
    wait_until(WITHIN, "five writes succeed", async || {
        versions.extend(kv.put("watched", &0).await);
        versions.len() == 5
    })
    .await;
    // Heartbeats do not extend it.
    let deadline = tokio::time::Instant::now() + WITHIN;
    for version in versions {
        loop {
            match tokio::time::timeout_at(deadline, watch.next())
                .await
                .expect("an event in time")
                .expect("an unbroken stream")
            {
                WatchEvent::Change(change) if change.version == version => break,
                // A write with an unknown outcome may lie in between.
                WatchEvent::Change(change) => assert!(change.version.0 < version.0, "{version:?} was missed"),
                WatchEvent::Gap { reason } => panic!("{reason}"),
                WatchEvent::Alive => {}
            }
        }
    }
}
