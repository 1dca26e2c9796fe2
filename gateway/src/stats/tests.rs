//! Compares the counts with those of a full list.

use std::collections::BTreeMap;

use kv_client::testing::{Call, FakeKv};
use kv_client::{Kv, KvError};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::json;

use super::*;
use crate::clock::id_at;

/// Far enough from 1970 for ids to look like real ones.
const START_SEC: f64 = 1_800_000_000.0;

/// A KV, and the changes that its feed would report.
struct World {
    fake: FakeKv,
    kv: Kv,
    changed: BTreeMap<String, Option<DeliveryStatus>>,
}

fn id(second: u32) -> String {
    id_at(START_SEC + f64::from(second))
}

impl World {
    async fn start() -> Self {
        let fake = FakeKv::start().await;
        Self { kv: fake.client(), fake, changed: BTreeMap::new() }
    }

    /// A KV with this many old deliveries, one per second.
    async fn with_delivered(count: u32) -> Self {
        let mut world = Self::start().await;
        (0..count).for_each(|second| world.put(second, DeliveryStatus::Delivered));
        world.changed.clear();
        world
    }

    fn put(&mut self, second: u32, status: DeliveryStatus) {
        self.put_id(id(second), status);
    }

    fn put_id(&mut self, id: String, status: DeliveryStatus) {
        let record = json!({"id": id, "status": status.name()});
        self.fake.with(|store| {
            store.set(&keys::delivery(&id), &record);
            if status.is_open() {
                store.set(&keys::open(&id), &json!({"id": id, "timestamp": 0}));
            } else {
                store.remove(&keys::open(&id));
            }
        });
        self.changed.insert(id, Some(status));
    }

    fn has_ended(&self, second: u32) -> bool {
        let record = self.fake.value(&keys::delivery(&id(second)));
        let status = record.and_then(|record| DeliveryStatus::from_name(record["status"].as_str()?));
        status.is_some_and(|status| !status.is_open())
    }

    fn remove(&mut self, second: u32) {
        let id = id(second);
        self.fake.with(|store| store.remove(&keys::delivery(&id)));
        self.changed.insert(id, None);
    }

    /// Everything that the feed has reported since the last call.
    fn changes(&mut self) -> Changes {
        Changes { is_followed: true, has_gap: false, changed: std::mem::take(&mut self.changed) }
    }

    /// How many records of each status a full list has.
    fn listed(&self) -> Counts {
        let mut counts = Counts { complete: true, ..Counts::default() };
        self.fake.with(|store| {
            for key in store.keys(keys::DELIVERY_PREFIX) {
                let record = store.value(&key).unwrap();
                *match record["status"].as_str().unwrap() {
                    "pending" => &mut counts.pending,
                    "assigned" => &mut counts.assigned,
                    "in_flight" => &mut counts.in_flight,
                    "delivered" => &mut counts.delivered,
                    "failed" => &mut counts.failed,
                    _ => &mut counts.cancelled,
                } += 1;
                counts.total += 1;
            }
        });
        counts
    }

    async fn refresh(&mut self, tally: &mut Tally, second: u32) -> Result<Counts, KvError> {
        let changes = self.changes();
        let now_sec = START_SEC + f64::from(second);
        tally.refresh(&self.kv, now_sec, Freshness::Accepted, || changes).await?;
        Ok(tally.counts())
    }
}

#[test]
fn ids_sort_by_time() {
    assert!(id_at(1.0) < id_at(2.0));
    let real = uuid::Uuid::now_v7().to_string();
    let now = crate::clock::system_clock()();
    assert!(id_at(now - 1.0) < real && real < id_at(now + 1.0), "{real}");
}

#[tokio::test]
async fn an_order_is_counted_however_late_its_record_comes() {
    let mut world = World::start().await;
    let mut tally = Tally::default();
    world.put(100, DeliveryStatus::Pending);
    assert_eq!(world.refresh(&mut tally, 101).await.unwrap(), world.listed());
    // After ten seconds without a refresh there are records with ids older than the newest known one. Causes:
    // a slow write, a gateway whose clock is behind, a repeated order whose first request died half-way.
    for second in [99, 70, 3] {
        world.put(second, DeliveryStatus::Pending);
    }
    assert_eq!(world.refresh(&mut tally, 111).await.unwrap(), world.listed());
    world.remove(70);
    world.put(100, DeliveryStatus::Failed);
    let counts = world.refresh(&mut tally, 121).await.unwrap();
    assert_eq!((counts, counts.total, counts.failed), (world.listed(), 3, 1));
}

#[tokio::test]
async fn without_the_feed_each_refresh_reads_all_recent_records() {
    let mut world = World::start().await;
    let mut tally = Tally::default();
    for (second, status) in [(100, "pending"), (3, "pending"), (100, "assigned")] {
        world.put(second, DeliveryStatus::from_name(status).unwrap());
        tally.refresh(&world.kv, START_SEC + 200.0, Freshness::Reported, Changes::default).await.unwrap();
        assert_eq!(tally.counts(), world.listed());
    }
}

#[tokio::test]
async fn old_deliveries_are_counted_in_parts_that_survive_a_restart() {
    let mut world = World::with_delivered(2_700).await;
    // One delivery stays open for ever. The others still move into parts.
    world.put(50, DeliveryStatus::Pending);
    let mut first = Tally::default();
    assert_eq!(world.refresh(&mut first, 4_000).await.unwrap(), world.listed());
    let scans = world.fake.count(Call::Scan);
    // Late, deleted and changed records in the range of the parts.
    world.put(1_200, DeliveryStatus::Cancelled);
    world.remove(7);
    world.put_id(format!("{}x", id(2_000)), DeliveryStatus::Pending);
    assert_eq!(world.refresh(&mut first, 4_010).await.unwrap(), world.listed());
    let scans = world.fake.count(Call::Scan) - scans;
    assert!(scans < 10, "{scans} pages to correct three of 2,700");
    world.put(50, DeliveryStatus::Delivered);
    assert_eq!(world.refresh(&mut first, 4_020).await.unwrap(), world.listed());

    world.put(60, DeliveryStatus::InFlight);
    world.refresh(&mut first, 4_030).await.unwrap();
    let scans = world.fake.count(Call::Scan);
    let mut second = Tally::default();
    assert_eq!(world.refresh(&mut second, 4_040).await.unwrap(), world.listed());
    let scans = world.fake.count(Call::Scan) - scans;
    assert!(scans <= 2, "{scans} pages at a start");
}

#[tokio::test]
async fn changes_made_while_no_gateway_ran_are_counted() {
    let mut world = World::with_delivered(3_000).await;
    world.refresh(&mut Tally::default(), 5_000).await.unwrap();
    world.remove(1);
    world.put(1_500, DeliveryStatus::Failed);
    world.changed.clear();
    let mut tally = Tally::default();
    let mut changes = Changes { has_gap: true, ..world.changes() };
    for second in 0..100 {
        let changes = std::mem::replace(&mut changes, world.changes());
        let now_sec = START_SEC + 5_010.0 + f64::from(second);
        tally.refresh(&world.kv, now_sec, Freshness::Reported, || changes).await.unwrap();
    }
    assert_eq!(tally.counts(), world.listed());
}

#[tokio::test]
async fn counts_match_a_full_scan_after_random_changes_and_restarts() {
    for seed in 0..8 {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut world = World::with_delivered(1_500).await;
        let mut gateways = [Tally::default(), Tally::default(), Tally::default()];
        let mut now = 1_500;
        for step in 0..60 {
            for _ in 0..rng.random_range(0..6) {
                // Mostly new ones, some of any age, some from a clock that is ahead.
                let second = match rng.random_range(0..10) {
                    0..6 => now - rng.random_range(0..8),
                    6..9 => rng.random_range(0..now),
                    _ => now + rng.random_range(0..2_000),
                };
                match rng.random_range(0..8) {
                    0 => world.remove(second),
                    // An ended delivery does not change any more.
                    _ if world.has_ended(second) => {}
                    status => {
                        let all = DeliveryStatus::ALL;
                        world.put(second, all[status % all.len()]);
                    }
                }
            }
            now += rng.random_range(0..60);
            let changed = std::mem::take(&mut world.changed);
            let listed = world.listed();
            for (number, tally) in gateways.iter_mut().enumerate() {
                world.changed.clone_from(&changed);
                let counts = world.refresh(tally, now).await.unwrap();
                assert_eq!(counts, listed, "seed {seed}, step {step}, gateway {number}");
            }
            // One gateway restarts.
            gateways[rng.random_range(0..3)] = Tally::default();
        }
    }
}

#[tokio::test]
async fn only_requests_and_gaps_cause_scans() {
    let mut world = World::start().await;
    let stats = Stats::new(world.kv.clone(), Arc::new(|| START_SEC));
    stats.set_followed(true);
    stats.refresh().await.unwrap();
    let scans = world.fake.count(Call::Scan);
    world.put(1, DeliveryStatus::Pending);
    stats.set_status(&id(1), Some(DeliveryStatus::Pending));
    assert_eq!(stats.refresh().await.unwrap(), world.listed());
    assert_eq!(world.fake.count(Call::Scan), scans);

    // The feed reports neither of these.
    world.put(2, DeliveryStatus::Pending);
    assert_eq!(stats.counts().await.unwrap(), world.listed());
    world.put(3, DeliveryStatus::Pending);
    stats.feed_restarted();
    stats.set_followed(true);
    assert_eq!(stats.refresh().await.unwrap(), world.listed());
}
