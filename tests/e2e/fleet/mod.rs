//! The whole system under a stream of orders, while dispatchers, drone-sims, kvstores and RabbitMQ are killed at random: `scripts/soak
//! --fleet`.
//!
//! - `customers`: orders, cancellations, and the results that customers may expect. `faults`: what is killed, and when.
//! - `watcher`: receives every change of the KV. `mirror`: the content of the KV, and whether each change was allowed.
//! - `inconsistencies`: finds inconsistencies that have to be repaired. `self_tests`: tests of these checks.
//!
//! Some rules hold at every moment, and are checked on every change: an order goes through its states one after the other; it is assigned
//! to a drone only while it waits; it keeps its drone once the parcel is on board; it never changes after it has ended; a drone is busy
//! exactly while it has an order.
//!
//! Other rules may be broken for a moment, between the two writes of an assignment or until a dispatcher repairs what a killed one left
//! behind. They must hold again within [`REPAIRED_WITHIN`]: every open order is in the list of open orders, and either it waits and no
//! drone is busy with it, or it is assigned to exactly one drone. At the end of the test, every order has ended in a way that its customer
//! may expect.
//!
//! The seed determines the orders and the kills, but not the timing of the processes.

mod customers;
mod faults;
mod inconsistencies;
mod mirror;
mod self_tests;
mod watcher;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bus::testing::Broker;
use kv_client::Kv;
use reqwest::Client;

use self::customers::{Customers, Order};
use self::faults::{Faults, Victims};
use self::watcher::Watcher;
use crate::process::{Deadline, setting};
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
const REPAIRED_WITHIN: Duration = Duration::from_secs(150);
/// How long the last orders may take after the last kill: a few seconds each, and a drone may have to charge first.
const DRAINED_WITHIN: Duration = Duration::from_secs(180);
/// How long the system may then take until nothing is open. A list entry without an order is kept for a minute.
const IDLE_WITHIN: Duration = Duration::from_secs(120);
/// How often the test checks that.
const POLL_EVERY: Duration = Duration::from_millis(200);
/// A drone that is silent for this long counts as lost, in seconds.
const DRONE_LOST_SEC: &str = "6";

/// The name makes this test start among the first, because it takes long.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
#[ignore = "needs RabbitMQ"]
async fn a_fleet_under_random_kills_finishes_every_order() {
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
    if let Err(violation) = soak(system, broker, span, seed).await {
        panic!("seed {seed}: {violation}");
    }
}

async fn soak(mut system: System, broker: Broker, span: Duration, seed: u64) -> Result<(), String> {
    let begun = Instant::now();
    let kv = Kv::new(&system.kv.front().url(), kv_client::Options::default()).map_err(|error| error.to_string())?;
    let watcher = Watcher::start(&kv, begun);
    let customers = Customers::new(system.url("/deliveries"), seed, begun);
    let another = system.dispatcher.another();
    let dispatchers = vec![system.dispatcher, another];
    let metrics: Vec<_> = dispatchers.iter().map(|process| format!("{}/metrics", process.url())).collect();
    let victims = Victims { dispatchers, drones: system.drones, stores: std::mem::take(&mut system.kv.stores), broker };
    let faults = Faults::start(victims, kv, seed, begun);
    let finish_all_orders = async {
        let orders = customers.order_for(span).await?;
        // All killed programs run again and stay up.
        let survivors = faults.end().await?;
        let begun = Instant::now();
        let ids: Vec<&str> = orders.iter().map(|order| order.id.as_str()).collect();
        watcher.ended(&ids, DRAINED_WITHIN).await?;
        let drained = begun.elapsed();
        wait_until_idle(&watcher, &system.http, &metrics).await?;
        customers.verify(&orders, &watcher).await?;
        Ok::<_, String>((orders, survivors, drained))
    };
    let (orders, survivors, drained) = tokio::select! {
        done = finish_all_orders => done?,
        violation = watcher.violation() => return Err(violation),
    };
    report(&format!("killed: {}", format_counts(&survivors.killed)));
    report(&format!("{} orders: {}", orders.len(), format_counts(&outcomes(&orders, &watcher))));
    report(&format!("the last ended {drained:.1?} after the last kill; {}", watcher.summary()));
    Ok(())
}

/// Waits until no order is open, neither in the KV nor in the state of the dispatchers.
async fn wait_until_idle(watcher: &Watcher, http: &Client, metrics: &[String]) -> Result<(), String> {
    let mut deadline = Deadline::new(IDLE_WITHIN);
    loop {
        let mut left = watcher.unfinished().await;
        for url in metrics {
            left.extend(open_orders_of_dispatcher(http, url).await);
        }
        if left.is_empty() {
            return Ok(());
        }
        if deadline.is_over() {
            return Err(format!("not idle within {IDLE_WITHIN:?}:\n{}", left.join("\n")));
        }
        tokio::time::sleep(POLL_EVERY).await;
    }
}

/// The open orders that a dispatcher reports.
async fn open_orders_of_dispatcher(http: &Client, url: &str) -> Vec<String> {
    let text = match http.get(url).send().await {
        Ok(response) => response.text().await,
        Err(error) => Err(error),
    };
    let text = text.unwrap_or_else(|error| error.to_string());
    let orders: Vec<_> = text.lines().filter(|line| line.starts_with("dispatcher_orders{")).collect();
    if orders.is_empty() {
        return vec![format!("{url}: {text}")];
    }
    let some = orders.into_iter().filter(|line| !line.ends_with(" 0"));
    some.map(|line| format!("{url}: {line}")).collect()
}

/// Counts the orders by their result.
fn outcomes(orders: &[Order], watcher: &Watcher) -> BTreeMap<String, u32> {
    let mut outcomes = BTreeMap::new();
    for order in orders {
        *outcomes.entry(watcher.outcome(&order.id)).or_default() += 1;
    }
    outcomes
}

fn format_counts(counts: &BTreeMap<String, u32>) -> String {
    let counts: Vec<_> = counts.iter().map(|(what, count)| format!("{count} {what}")).collect();
    counts.join(", ")
}

/// Prints information that is not a failure.
fn report(text: &str) {
    println!("{text}");
}
