//! Counts the dispatcher's KV operations and messages, so that added work shows in review. The gateway has a test of the same name.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use dispatcher::policy::Policy;
use dispatcher::store::Store;
use kv_client::{BatchOp, KvError, OpResult, Page};
use serde_json::Value;

use crate::support::{NEAR_A, NEAR_B, World, rules};

/// Ten seconds, in which an order is delivered.
const STEPS: usize = 50;

/// Operations by their name and the prefix of their key.
type Counts = BTreeMap<String, usize>;

struct CountingKv {
    kv: Arc<dyn Store>,
    counts: Mutex<Counts>,
}

impl CountingKv {
    fn count(&self, name: &str, key: &str) {
        let prefix = key.split_inclusive(':').next().unwrap();
        *self.counts.lock().unwrap().entry(format!("{name} {prefix}")).or_default() += 1;
    }
}

#[async_trait]
impl Store for CountingKv {
    async fn batch(&self, ops: Vec<BatchOp>, ordered: bool) -> Result<Vec<OpResult>, KvError> {
        for op in &ops {
            let op = serde_json::to_value(op).unwrap();
            self.count(op["op"].as_str().unwrap(), op["key"].as_str().unwrap());
        }
        self.kv.batch(ops, ordered).await
    }

    async fn scan(&self, prefix: &str, after: Option<&str>, limit: usize) -> Result<Page<Value>, KvError> {
        self.count("scan", prefix);
        self.kv.scan(prefix, after, limit).await
    }
}

/// The work of [`STEPS`] rounds with so many orders.
async fn work(orders: usize, takes_locks: bool) -> Counts {
    let mut world = World::under(Policy::Optimal, 18, rules());
    let kv = Arc::new(CountingKv { kv: Arc::clone(&world.kv) as Arc<dyn Store>, counts: Mutex::default() });
    world.engine = world.engine_over(Arc::clone(&kv) as Arc<dyn Store>).locking(takes_locks);
    world.until(5.0, |_| false).await;
    kv.counts.lock().unwrap().clear();
    for _ in 0..orders {
        // No drone is within one step of this pick-up, so each transition is a write of its own.
        world.order(NEAR_B, NEAR_A, 1.0);
    }
    for _ in 0..STEPS {
        world.step().await;
    }
    world.check_at_rest();
    while let Ok(message) = world.messages.try_recv() {
        kv.count("publish", message.kind.name());
    }
    kv.counts.lock().unwrap().clone()
}

/// What `counts` has more than `base`.
fn beyond<'a>(counts: &'a Counts, base: &Counts) -> Vec<(&'a str, usize)> {
    let added = counts.iter().map(|(name, count)| (name.as_str(), count - base.get(name).unwrap_or(&0)));
    added.filter(|(_, count)| *count > 0).collect()
}

#[tokio::test]
async fn ten_idle_seconds() {
    let expected = [
        ("get fleet_out_of_service", 50),
        ("get zones_config", 10),
        ("scan drone:", 50),
        ("scan open:", 50),
        ("scan out_of_service:", 5),
    ];
    assert_eq!(beyond(&work(0, true).await, &Counts::new()), expected);
}

#[tokio::test]
async fn a_delivered_order() {
    let (idle, unlocked, locked) = (work(0, true).await, work(1, false).await, work(1, true).await);
    let expected = [
        ("cas delivery:", 4),
        ("cas drone:", 2),
        ("delete open:", 1),
        ("get delivery:", 2),
        ("get drone:", 1),
        ("get out_of_service:", 1),
        ("publish delivery_assigned", 1),
        ("publish delivery_completed", 1),
        ("publish delivery_in_flight", 1),
        ("publish delivery_picked_up", 1),
    ];
    assert_eq!(beyond(&unlocked, &idle), expected);
    let locks = [("lock delivery:", 1), ("lock drone:", 1), ("unlock delivery:", 1), ("unlock drone:", 1)];
    assert_eq!(beyond(&locked, &unlocked), locks);
}
