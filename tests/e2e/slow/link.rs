//! A narrow link between kvfront and the kvstores.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use test_support::speed::{self, HUNG_AFTER};
use tokio::time::{MissedTickBehavior, interval, timeout};

use super::cluster::{Cluster, VICTIM};
use crate::process::wait_until;
use crate::system::{busy_turn, turn};

/// In bytes per second.
const MBIT: u32 = 125_000;
const VALUE_BYTES: usize = 10_000;
/// With two copies, these use about half of 10 Mbit/s.
const PUTS_PER_SEC: u32 = 35;
/// A fault lasts as long as it takes to start so many puts.
const FAULT_PUTS: u32 = 5 * PUTS_PER_SEC;
/// So many puts in a row show that an overload has ended.
const SERVED_IN_A_ROW: u32 = 3 * PUTS_PER_SEC;
/// Limits the clients' connections.
const WAITING_MAX: usize = 1_000;
/// On a busy machine, repair slows down to leave room for clients, and a burst takes longer to send.
const RECOVERED_WITHIN: Duration = Duration::from_secs(180);

/// Starts puts at a fixed rate, whether or not earlier ones have ended. At first the rate is `factor` times as high; then `end_fault` runs.
async fn recovers(cluster: &Cluster, factor: u32, end_fault: impl Fn()) {
    let _allowed = service::files::raise_limit();
    let (value, fault_puts) = ("x".repeat(VALUE_BYTES), factor * FAULT_PUTS);
    let mut ticks = interval(Duration::from_secs(1) / PUTS_PER_SEC);
    // Catching up after a stall of the machine would be another burst.
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let starts = stream::unfold((ticks, 0), async |(mut ticks, n)| {
        if n >= fault_puts || n % factor == 0 {
            ticks.tick().await;
        }
        if n == fault_puts {
            end_fault();
        }
        Some((n, (ticks, n + 1)))
    });
    let put = async |n| cluster.put_with_retries(&format!("k{n}"), &value).await.is_some() && n >= fault_puts;
    let mut results = pin!(starts.map(put).buffer_unordered(WAITING_MAX));
    let (mut ended, mut served, mut in_a_row) = (0, 0, 0);
    let recovery = async {
        while in_a_row < SERVED_IN_A_ROW {
            let is_served = results.next().await.expect("the load has no end");
            ended += 1;
            served += u32::from(is_served);
            in_a_row = if is_served { in_a_row + 1 } else { 0 };
        }
    };
    let result = timeout(RECOVERED_WITHIN, recovery).await;
    assert!(
        result.is_ok(),
        "the overload goes on: of {ended} puts, {served} were served after the fault"
    );
}

#[tokio::test]
async fn an_overload_ends_after_a_burst() {
    let _turn = busy_turn().await;
    let cluster = Cluster::start().await;
    cluster.link.limit(10 * MBIT);
    recovers(&cluster, 5, || ()).await;
}

#[tokio::test]
async fn an_overload_ends_after_a_pause_of_all_nodes() {
    let _turn = busy_turn().await;
    let cluster = Cluster::start().await;
    cluster.link.limit(10 * MBIT);
    let signal_all = |name| cluster.stores.iter().for_each(|store| store.signal(name));
    signal_all("STOP");
    recovers(&cluster, 1, || signal_all("CONT")).await;
}

/// Starts the victim behind the narrow link. It must get its share of `keys` while a client writes.
async fn is_repaired(mut cluster: Cluster, keys: &[String], value: &str) {
    let mut missing = Vec::new();
    for key in keys {
        if cluster.victim_in(&format!("/explain/{key}")).await["role"] == "home" {
            missing.push(key);
        }
    }
    assert!(missing.len() > keys.len() / 2, "it is a home of only {missing:?}");
    cluster.link.limit(10 * MBIT);
    cluster.stores[VICTIM].start_again();
    let mut puts = 0;
    wait_until(RECOVERED_WITHIN, "the node has all its keys, and votes", async || {
        puts += 1;
        let attempt = cluster.put_with_retries(&format!("client{puts}"), "x").await;
        assert!(attempt.is_some(), "the repair leaves no room for put {puts}");
        speed::check(attempt == Some(1), "a put was repeated during the repair");
        // The node is asked directly, because a read through kvfront would repair the key.
        while let Some(key) = missing.last()
            && let Some(copy) = cluster.get(&cluster.stores[VICTIM], &format!("/kv/{key}")).await
            && copy["value"]["data"] == value
        {
            missing.pop();
        }
        missing.is_empty() && cluster.is_whole().await
    })
    .await;
}

#[tokio::test]
async fn a_lost_disk_is_refilled() {
    let _turn = turn().await;
    let (mut cluster, value) = (Cluster::start().await, "x".repeat(VALUE_BYTES));
    let keys = cluster.fill(300, &value).await;
    cluster.kill_victim().await;
    cluster.empty_victims_disk();
    is_repaired(cluster, &keys, &value).await;
}

#[tokio::test]
async fn hints_are_handed_off() {
    let _turn = turn().await;
    let (mut cluster, value) = (Cluster::start().await, "x".repeat(VALUE_BYTES));
    cluster.kill_victim().await;
    let keys = cluster.fill(500, &value).await;
    is_repaired(cluster, &keys, &value).await;
}

#[tokio::test]
async fn a_value_of_a_megabyte_is_written_and_read() {
    let _turn = turn().await;
    let (cluster, value) = (Cluster::start().await, "x".repeat(1_000_000));
    // Two copies take 1.1 s. At 10 Mbit/s, a busy machine would have too little left of the 2 s deadline.
    cluster.link.limit(15 * MBIT);
    wait_until(HUNG_AFTER, "the value is written", async || {
        cluster.put("large", &value).await
    })
    .await;
    wait_until(HUNG_AFTER, "the value is read", async || {
        let read = cluster.get(&cluster.front, "/kv/large").await;
        read.is_some_and(|read| read["value"] == value)
    })
    .await;
}

#[tokio::test]
async fn readers_that_together_exceed_the_link_are_served_in_turn() {
    let _turn = turn().await;
    let (cluster, value) = (Cluster::start().await, "x".repeat(500_000));
    let keys = cluster.fill(12, &value).await;
    cluster.link.limit(10 * MBIT);
    let read = async |key: &String| {
        wait_until(HUNG_AFTER, "each value is read", async || {
            let read = cluster.get(&cluster.front, &format!("/kv/{key}")).await;
            read.is_some_and(|read| read["value"] == value)
        })
        .await;
    };
    join_all(keys.iter().map(read)).await;
}

#[tokio::test]
async fn a_scan_of_megabytes_reaches_its_end() {
    let _turn = turn().await;
    let (cluster, value) = (Cluster::start().await, "x".repeat(VALUE_BYTES));
    let keys = cluster.fill(400, &value).await;
    cluster.link.limit(10 * MBIT);
    let (mut found, mut after) = (Vec::new(), String::new());
    wait_until(HUNG_AFTER, "the scan ends", async || {
        let page = cluster
            .get(&cluster.front, &format!("/kv?prefix=k&limit=1000{after}"))
            .await;
        speed::check(page.is_some(), "a page of the scan failed");
        let Some(page) = page else { return false };
        for item in page["items"].as_array().expect("items") {
            assert!(item["value"] == value, "{} has another value", item["key"]);
            found.push(item["key"].as_str().expect("a key").to_owned());
        }
        let Some(next) = page["next"].as_str() else { return true };
        after = format!("&after={next}");
        false
    })
    .await;
    assert_eq!(found, keys);
}
