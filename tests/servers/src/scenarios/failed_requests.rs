//! Requests that fail at the one step of a job at which that could lose a key. Few seeds get there.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use serde_json::json;
use tokio::time::{sleep, timeout};
use virtual_time::kernel::{Sent, kernel};
use virtual_time::network::Loss;
use virtual_time::{Machine, eventually, ms, now, secs, simulate};

use super::bulk::{apply, key, put_of, restart_on};
use crate::cluster::{Cluster, Files, Program, Server, Shape};

/// From now on, loses the requests of this route for which `is_lost` holds. Returns their count.
pub(super) fn lose(route: &str, mut is_lost: impl FnMut(&Sent<'_>) -> bool + 'static) -> Rc<Cell<usize>> {
    let (start, lost) = (format!("POST /internal/{route}"), Rc::new(Cell::new(0)));
    let count = Rc::clone(&lost);
    let saboteur = move |sent: Sent<'_>| {
        let is_lost = sent.bytes.starts_with(start.as_bytes()) && is_lost(&sent);
        count.update(|count| count + usize::from(is_lost));
        is_lost.then_some(Loss::Request)
    };
    kernel(|kernel| kernel.saboteur = Some(Box::new(saboteur)));
    lost
}

/// Whether a request is more than a probe, which would end the suspicion that a failure causes.
pub(super) fn has_content(sent: &Sent<'_>) -> bool {
    let head = String::from_utf8_lossy(sent.bytes);
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
    length.is_some_and(|length| length.parse::<usize>().unwrap() > 40)
}

async fn until_joint(node: &Server) {
    while node.get("/status").await.body["phase"] != "joint" {}
}

/// Replaces the only node, while a second kvfront overwrites some of the keys without reaching the newcomer. The listings of the joint
/// phase fail for `failing`. Returns how many did.
async fn replace_beside_a_writer(keys: u64, failing: Duration) -> usize {
    let cluster = Cluster::start(Shape {
        nodes: 1,
        rf: 1,
        front_flags: format!("--repair-keys-per-sec={}", keys / 2),
        ..Shape::default()
    })
    .await;
    let (driver, writer) = (&cluster.fronts[0], &cluster.fronts[1]);
    let newcomer = Server::new(Program::Kvstore, "new", Machine::add(), "");
    apply(driver, 0..keys, &put_of(1)).await;
    // The other one takes the lease meanwhile.
    writer.pause();
    writer.machine.cut(newcomer.machine);
    driver.machine.link(|link| link.delay = ms(10));
    let body = json!({"nodes": [newcomer.entry()]});
    eventually("it begins", secs(5), async || driver.request("PUT /ring", body.clone()).await.ok()).await;
    sleep(ms(500)).await;
    writer.resume();
    let mut written = Vec::new();
    let write = async {
        // The step spreads them over the whole range.
        for key in (0..2_000).map(|number| key(number * 997 % keys)) {
            written.extend((writer.put(&key, 1).await.status == 200).then_some(key));
            sleep(ms(20)).await;
        }
    };
    tokio::select! {
        () = write => panic!("the change has not reached its joint phase"),
        () = until_joint(&cluster.nodes[0]) => {}
    }
    writer.kill();
    let until = now() + failing;
    let lost = lose("page", move |sent| sent.at < until);
    eventually("it completes", secs(120), async || {
        let status = driver.get("/ring/change").await.ok()?;
        (status["last_change"] == "completed").then_some(()).ok_or(status.to_string())
    })
    .await;
    // Before the cleanup makes up for the verification.
    driver.kill();
    assert!(!written.is_empty());
    for key in written {
        let copy = newcomer.get(&format!("/kv/{key}")).await;
        assert_eq!(copy.body["value"]["data"], 1, "{key}: {copy}");
    }
    lost.get()
}

#[test]
fn a_ring_change_outlasts_a_failed_listing_in_the_joint_phase() {
    simulate(async || assert!(replace_beside_a_writer(200, ms(600)).await > 0));
}

/// A node ends a page after visiting 4,096 keys, however few of them it has listed.
#[test]
fn a_ring_change_finds_the_few_keys_that_differ_among_many() {
    simulate(async || assert_eq!(replace_beside_a_writer(6_000, Duration::ZERO).await, 0));
}

#[test]
fn the_old_ring_soon_serves_again_if_the_newcomers_die_in_the_joint_phase() {
    simulate(async || {
        let cluster = Cluster::start(Shape::default()).await;
        let front = &cluster.fronts[0];
        let newcomers = ["new0", "new1"].map(|name| Server::new(Program::Kvstore, name, Machine::add(), ""));
        apply(front, 0..100, &put_of(1)).await;
        for front in &cluster.fronts {
            front.machine.link(|link| link.delay = ms(10));
        }
        let body = json!({"nodes": Vec::from_iter(cluster.nodes.iter().chain(&newcomers).map(|node| node.entry()))});
        eventually("it begins", secs(5), async || front.request("PUT /ring", body.clone()).await.ok()).await;
        until_joint(&cluster.nodes[0]).await;
        newcomers.iter().for_each(|node| node.kill());
        sleep(secs(2)).await;
        assert_eq!(front.get("/ring/change").await.body["phase"], "copying");
        assert_eq!(front.get("/count").await.body["count"], 100);
    });
}

/// Refills a node whose keys cannot be committed again for some seconds. Its kvfront may crash meanwhile.
fn refill_through_failures(has_crash: bool) {
    simulate(async move || {
        let cluster = Cluster::start(Shape {
            fronts: 1,
            front_flags: "--hint-flush-sec=3600 --repair-every-sec=86400".to_owned(),
            ..Shape::default()
        })
        .await;
        let (node, front) = (&cluster.nodes[0], &cluster.fronts[0]);
        let mut own = Vec::new();
        for key in (0..30).map(key) {
            let explained = front.get(&format!("/explain/{key}")).await.ok().unwrap();
            own.extend((explained["nodes"][2]["name"] != "n0").then_some(key));
        }
        // The other two nodes differ, so these keys are not simply copied.
        node.kill();
        apply(front, 0..30, &put_of(1)).await;
        for key in &own {
            cluster.nodes[1].put(key, 2).await.ok().unwrap();
        }
        let until = now() + secs(4);
        let lost = lose("exchange", move |sent| sent.at < until && has_content(sent));
        restart_on(node, &Files::default());
        if has_crash {
            sleep(secs(3)).await;
            assert_eq!(node.get("/status").await.body["standing"], "filling");
            front.kill();
            front.start();
        }
        let until_voting = async { while node.get("/ready/voting").await.status != 200 {} };
        timeout(secs(30), until_voting).await.expect("the node votes");
        // Before a handoff or a comparison makes up for the refill.
        front.kill();
        assert!(lost.get() > 0 && !own.is_empty());
        for key in own {
            node.get(&format!("/kv/{key}")).await.ok().expect(&key);
        }
    });
}

#[test]
fn a_refill_retries_the_keys_that_it_could_not_commit_again() {
    refill_through_failures(false);
}

#[test]
fn a_refill_that_is_taken_over_skips_none_of_those_keys() {
    refill_through_failures(true);
}
