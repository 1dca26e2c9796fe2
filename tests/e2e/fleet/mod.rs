//! The whole system under a stream of orders, while dispatchers, drone-sims, kvstores and RabbitMQ are killed at random: `scripts/soak
//! --fleet`.
//!
//! - `customers`: orders, cancellations, and the results that customers may expect. `faults`: what is killed, and when.
//! - `watcher`: receives every change of the KV. `picture`: the content of the KV, and whether each change was allowed.
//! - `half_done`: finds inconsistencies that have to be repaired. `judging`: tests of these checks.
//!
//! Some rules hold at every moment, and are checked on every change: an order goes through its states one after the other; it is assigned
//! to a drone only while it waits; it keeps its drone once the parcel is on board; it never changes after it has ended; a drone is busy
//! exactly while it has an order.
//!
//! Other rules may be broken for a moment, between the two writes of an assignment or until a dispatcher repairs what a killed one left
//! behind. They must hold again within [`MENDED_WITHIN`]: every open order is in the list of open orders, and either it waits and no drone
//! is busy with it, or it is assigned to exactly one drone. At the end of the test, every order has ended in a way that its customer may
//! expect.
//!
//! The seed determines the orders and the kills, but not the timing of the processes.

mod customers;
mod faults;
mod half_done;
mod judging;
mod picture;
mod watcher;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bus::testing::Broker;
use kv_client::Kv;
use reqwest::Client;

use self::customers::{Customers, Order};
use self::faults::{Faults, Victims};
use self::watcher::Watcher;
use crate::process::{Patience, setting};
use crate::system::{Options, System, broker, turn};

/// Environment variable: for how many seconds orders are sent and programs are killed.
const FLEET_SOAK_SEC: &str = "FLEET_SOAK_SEC";
/// Environment variable: the seed for the orders and the kills.
const FLEET_SOAK_SEED: &str = "FLEET_SOAK_SEED";
/// The default time in seconds, as in CI. Waiting until all orders have ended takes longer.
const CI_SEC: u64 = 40;
/// The default seed.
const CI_SEED: u64 = 1;
/// How long an inconsistency may last. Dispatchers promise 3 s while one of them and the KV are working. Here both are interrupted again
/// and again, and on an overloaded machine no process may live long enough to repair anything (45 s have been measured). So this limit only
/// finds what is never repaired. The test reports the actual times.
const MENDED_WITHIN: Duration = Duration::from_secs(150);
/// How long the last orders may take after the last kill: a few seconds each, and a drone may have to charge first.
const DRAINED_WITHIN: Duration = Duration::from_secs(180);
/// How long the system may then take until nothing is open. A list entry without an order is kept for a minute.
const AT_REST_WITHIN: Duration = Duration::from_secs(120);
/// How often the test checks that.
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// A drone that is silent for this long counts as lost, in seconds.
const DRONE_LOST_SEC: &str = "6";

/// The name makes this test start among the first, because it takes long.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
#[ignore = "needs RabbitMQ"]
async fn a_fleet_under_random_kills_brings_every_order_to_its_end() {
    let _turn = turn().await;
    let broker = broker().await;
    let span = Duration::from_secs(setting(FLEET_SOAK_SEC, CI_SEC));
    let seed = setting(FLEET_SOAK_SEED, CI_SEED);
    report(&format!("fleet soak: {span:?}, seed {seed}"));
    let options = Options {
        rabbit_url: Some(broker.url.clone()),
        settings: vec![("DRONE_LOST_SEC", DRONE_LOST_SEC)],
        ..Options::default()
    };
    let system = System::start(options).await;
    if let Err(wrong) = soak(system, broker, span, seed).await {
        panic!("seed {seed}: {wrong}");
    }
}

async fn soak(mut system: System, broker: Broker, span: Duration, seed: u64) -> Result<(), String> {
    let begun = Instant::now();
    let kv = Kv::new(&system.kv.front.url(), kv_client::Options::default()).map_err(|error| error.to_string())?;
    let watcher = Watcher::start(&kv, begun);
    let customers = Customers::new(system.url("/deliveries"), seed, begun);
    let another = system.dispatcher.another();
    let dispatchers = vec![system.dispatcher, another];
    let metrics: Vec<_> = dispatchers
        .iter()
        .map(|process| format!("{}/metrics", process.url()))
        .collect();
    let victims = Victims {
        dispatchers,
        drones: system.drones,
        stores: std::mem::take(&mut system.kv.stores),
        broker,
    };
    let faults = Faults::start(victims, kv, seed, begun);
    let all_to_their_end = async {
        let orders = customers.order_for(span).await?;
        // All killed programs run again and stay up.
        let survivors = faults.end().await?;
        let begun = Instant::now();
        let ids: Vec<&str> = orders.iter().map(|order| order.id.as_str()).collect();
        watcher.ended(&ids, DRAINED_WITHIN).await?;
        let drained = begun.elapsed();
        at_rest(&watcher, &system.http, &metrics).await?;
        customers.judge(&orders, &watcher).await?;
        Ok::<_, String>((orders, survivors, drained))
    };
    let (orders, survivors, drained) = tokio::select! {
        done = all_to_their_end => done?,
        wrong = watcher.wrong() => return Err(wrong),
    };
    report(&format!("killed: {}", listed(&survivors.killed)));
    report(&format!(
        "{} orders: {}",
        orders.len(),
        listed(&fates(&orders, &watcher))
    ));
    report(&format!(
        "the last ended {drained:.1?} after the last kill; {}",
        watcher.summary()
    ));
    Ok(())
}

/// Waits until no order is open, neither in the KV nor in the state of the dispatchers.
async fn at_rest(watcher: &Watcher, http: &Client, metrics: &[String]) -> Result<(), String> {
    let mut patience = Patience::new(AT_REST_WITHIN);
    loop {
        let mut left = watcher.left().await;
        for url in metrics {
            left.extend(minded(http, url).await);
        }
        if left.is_empty() {
            return Ok(());
        }
        if patience.is_over() {
            return Err(format!("not at rest within {AT_REST_WITHIN:?}:\n{}", left.join("\n")));
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// The open orders that a dispatcher reports.
async fn minded(http: &Client, url: &str) -> Vec<String> {
    let text = match http.get(url).send().await {
        Ok(answer) => answer.text().await,
        Err(error) => Err(error),
    };
    let text = text.unwrap_or_else(|error| error.to_string());
    let orders: Vec<_> = text
        .lines()
        .filter(|line| line.starts_with("dispatcher_orders{"))
        .collect();
    if orders.is_empty() {
        return vec![format!("{url}: {text}")];
    }
    let some = orders.into_iter().filter(|line| !line.ends_with(" 0"));
    some.map(|line| format!("{url}: {line}")).collect()
}

/// Counts the orders by their result.
fn fates(orders: &[Order], watcher: &Watcher) -> BTreeMap<String, u32> {
    let mut fates = BTreeMap::new();
    for order in orders {
        *fates.entry(watcher.fate(&order.id)).or_default() += 1;
    }
    fates
}

fn listed(counts: &BTreeMap<String, u32>) -> String {
    let counts: Vec<_> = counts.iter().map(|(what, count)| format!("{count} {what}")).collect();
    counts.join(", ")
}

/// Prints information that is not a failure.
#[expect(clippy::print_stdout, reason = "a test's report")]
fn report(text: &str) {
    println!("{text}");
}
