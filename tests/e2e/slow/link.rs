//! An overload of a narrow link between kvfront and the kvstores ends with its cause.

use std::pin::pin;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use test_support::proxy::Link;
use tokio::time::{MissedTickBehavior, interval, timeout};

use super::{put_with_retries, start_cluster};
use crate::cluster::Cluster;
use crate::system::busy_turn;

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
/// On a busy machine, a burst takes longer to send.
const RECOVERED_WITHIN: Duration = Duration::from_secs(180);

async fn start_on_narrow_link() -> Cluster {
    let link = Link::default();
    let cluster = start_cluster(&link, |_| ()).await;
    link.limit(10 * MBIT);
    cluster
}

/// Starts puts at a fixed rate, whether or not earlier ones have ended. At first the rate is `factor` times as high; then `end_fault` runs.
async fn assert_recovers(cluster: &Cluster, factor: u32, end_fault: impl Fn()) {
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
    let put = async |n| put_with_retries(cluster, &format!("k{n}"), &value).await && n >= fault_puts;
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
    assert!(result.is_ok(), "the overload continues: of {ended} puts, {served} were served after the fault");
}

#[tokio::test]
async fn an_overload_ends_after_a_burst() {
    let _turn = busy_turn().await;
    let cluster = start_on_narrow_link().await;
    assert_recovers(&cluster, 5, || ()).await;
}

#[tokio::test]
async fn an_overload_ends_after_a_pause_of_all_nodes() {
    let _turn = busy_turn().await;
    let cluster = start_on_narrow_link().await;
    let signal_all = |name| cluster.stores.iter().for_each(|store| store.signal(name));
    signal_all("STOP");
    assert_recovers(&cluster, 1, || signal_all("CONT")).await;
}
