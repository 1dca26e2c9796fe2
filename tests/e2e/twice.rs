//! Every order is sent twice at the same time, while gateways die, a kvstore is restarted and lb is replaced. Each order must end up with
//! exactly one document.
//!
//! `ORDERS` sets the number of orders (5,000 by default). `scripts/soak --orders 100000` runs the test with optimised programs.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::{Duration, Instant};

use futures_util::future::{join, join_all};
use reqwest::Client;
use serde_json::Value;

use crate::process::Process;
use crate::system::{Options, System, body, busy_turn, client, order, send};

/// Default number of orders.
const ORDERS: u32 = 5_000;
/// Number of concurrent senders. Each sends both copies of an order at the same time.
const SENDERS: u32 = 16;
/// How often a gateway is killed.
const KILL_EVERY: Duration = Duration::from_secs(5);
/// Time limit for one order, whatever fails.
const ORDER_WITHIN: Duration = Duration::from_secs(60);
/// Pause of a client before it tries again.
const RETRY_AFTER: Duration = Duration::from_millis(50);
/// Items per page when documents are counted.
const PAGE: usize = 1_000;

/// The result of one copy of an order.
struct Accepted {
    id: String,
    /// Whether the response was 201.
    is_first: bool,
}

/// Sends an order until it is accepted, like a generator that got no response or one with an unknown outcome.
async fn send_with_retries(http: &Client, url: &str, number: u32) -> Accepted {
    let begun = Instant::now();
    let mut last = String::new();
    while begun.elapsed() < ORDER_WITHIN {
        let request = http.post(url).json(&order(number));
        match request.header("Idempotency-Key", format!("twice-{number}")).send().await {
            Ok(response) if response.status().is_success() => {
                let is_first = response.status() == 201;
                // A gateway may die in the middle of the body.
                if let Ok(record) = response.json::<Value>().await
                    && let Some(id) = record["id"].as_str()
                {
                    return Accepted { id: id.to_owned(), is_first };
                }
            }
            Ok(response) => {
                let status = response.status();
                assert!(matches!(status.as_u16(), 502..=504), "order {number}: {status} {}", body(response).await);
                last = status.to_string();
            }
            Err(error) => last = error.to_string(),
        }
        tokio::time::sleep(RETRY_AFTER).await;
    }
    panic!("order {number} was not accepted within {ORDER_WITHIN:?}: {last}");
}

/// Sends the remaining orders, each twice at the same time. Returns the id of each.
async fn sender(http: Client, url: String, next: &AtomicU32, orders: u32) -> BTreeMap<u32, String> {
    let mut ids = BTreeMap::new();
    loop {
        let number = next.fetch_add(1, Ordering::Relaxed);
        if number >= orders {
            return ids;
        }
        let (one, two) = join(send_with_retries(&http, &url, number), send_with_retries(&http, &url, number)).await;
        assert_eq!(one.id, two.id, "order {number} has two ids");
        assert!(!(one.is_first && two.is_first), "order {number} was created twice");
        ids.insert(number, one.id);
    }
}

/// Kills a gateway every [`KILL_EVERY`], and restarts a kvstore and replaces lb once each, until the orders are sent.
async fn inject_faults(system: &mut System, next: &AtomicU32, orders: u32, sent: &AtomicBool) -> u32 {
    let part = |of: u32| next.load(Ordering::Relaxed) >= orders / 4 * of;
    let (mut killed, mut restarted, mut replaced, mut at) = (0, false, false, Instant::now());
    while !sent.load(Ordering::Relaxed) || !restarted || !replaced {
        if at.elapsed() >= KILL_EVERY {
            let victim = killed as usize % system.gateways.len();
            start_again(&mut system.gateways[victim]);
            (killed, at) = (killed + 1, Instant::now());
        }
        if !restarted && part(1) {
            system.kv.stores[1].stop();
            start_again(&mut system.kv.stores[1]);
            restarted = true;
        }
        if !replaced && part(2) {
            // It finishes the requests under way, and accepts no new ones meanwhile.
            system.lb.stop();
            start_again(&mut system.lb);
            replaced = true;
        }
        tokio::time::sleep(RETRY_AFTER).await;
    }
    killed
}

/// Kills the process if it still runs, and starts it again. This may block the thread, because the senders use others.
fn start_again(process: &mut Process) {
    tokio::task::block_in_place(|| process.start_again());
}

/// Number of documents of each order, by id.
async fn documents(system: &System) -> BTreeMap<String, u32> {
    let mut found = BTreeMap::new();
    let mut after = String::new();
    loop {
        let path = format!("/kv?prefix=delivery:&limit={PAGE}&after={after}");
        let page = body(send(system.kv.http.get(system.kv.url(&path))).await).await;
        let items = page["items"].as_array().expect("a list");
        for item in items {
            let id = item["value"]["id"].as_str().expect("a delivery has an id");
            *found.entry(id.to_owned()).or_default() += 1;
        }
        match items.last() {
            Some(last) => after = last["key"].as_str().expect("a key").to_owned(),
            None => return found,
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long: 5,000 orders under faults"]
async fn every_order_sent_twice_exists_once() {
    let orders = std::env::var("ORDERS").map_or(ORDERS, |n| n.parse().expect("ORDERS is a number"));
    let _turn = busy_turn().await;
    let mut system = System::start(Options::default()).await;
    let url = system.url("/deliveries");
    let (next, sent, begun) = (AtomicU32::new(0), AtomicBool::new(false), Instant::now());
    let sending = async {
        let senders = (0..SENDERS).map(|_| sender(client(), url.clone(), &next, orders));
        let all = join_all(senders).await;
        sent.store(true, Ordering::Relaxed);
        all
    };
    let (ids, killed) = join(sending, inject_faults(&mut system, &next, orders, &sent)).await;
    let took = begun.elapsed();
    let ids: BTreeMap<u32, String> = ids.into_iter().flatten().collect();
    system.kv.ready().await;
    let documents = documents(&system).await;
    let wanted: BTreeMap<String, u32> = ids.values().map(|id| (id.clone(), 1)).collect();
    assert_eq!(wanted.len(), orders as usize, "each order has an id of its own");
    let lost: Vec<_> = wanted.keys().filter(|id| !documents.contains_key(*id)).collect();
    let more: Vec<_> = documents.iter().filter(|(id, n)| **n > 1 || !wanted.contains_key(*id)).collect();
    assert!(lost.is_empty() && more.is_empty(), "lost: {lost:?}, too many: {more:?}");
    println!(
        "{orders} orders sent twice by {SENDERS} senders in {took:.1?}, {killed} gateways killed: {} documents",
        documents.len()
    );
}
