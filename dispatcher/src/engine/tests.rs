//! Rounds that skip their scans still meet every deadline, and repeated scans count nothing twice.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use domain::drone::Drone;
use domain::geo::Point;
use domain::keys;
use kv_client::testing::{Call, FakeKv};
use serde_json::json;
use service::metrics::Metrics;
use test_support::until;

use super::Engine;
use crate::clock::Clock;
use crate::engine::Parts;
use crate::metrics::DispatchMetrics;
use crate::notifications::Notifications;
use crate::policy::Policy;
use crate::testing;

const PLACE: Point = Point::new(41.9, 12.5);

#[derive(Default)]
struct Ticks(AtomicU32);

impl Clock for Ticks {
    fn now_unix_sec(&self) -> f64 {
        f64::from(self.0.load(Ordering::Relaxed)) * 0.2
    }
}

struct World {
    kv: FakeKv,
    engine: Engine,
    ticks: Arc<Ticks>,
}

impl World {
    async fn at_rest() -> Self {
        let (kv, ticks) = (FakeKv::start().await, Arc::<Ticks>::default());
        kv.set(keys::ZONES_CONFIG, &testing::zones());
        let engine = Engine::new(Parts {
            store: Arc::new(kv.client()),
            clock: Arc::<Ticks>::clone(&ticks),
            rules: testing::rules(),
            policy: Policy::Greedy,
            owner: "test".to_owned(),
            outbox: tokio::sync::mpsc::channel(1).0,
            metrics: DispatchMetrics::new(&Metrics::new("test")),
        })
        .gated(&kv.client());
        let mut world = Self { kv, engine, ticks };
        // One round alone may come before the next scan is due.
        until("rounds scan nothing", async || world.round().await + world.round().await == 0).await;
        world
    }

    /// Returns the number of its scans.
    async fn round(&mut self) -> usize {
        let before = self.kv.count(Call::Scan);
        self.ticks.0.fetch_add(1, Ordering::Relaxed);
        // The rare scan of the stops has no gate, and would fall into any round.
        self.engine.state.stops.due.done(self.ticks.now_unix_sec());
        self.engine.prepare_gates(false);
        self.engine.round(Notifications::default()).await.unwrap();
        self.kv.count(Call::Scan) - before
    }
}

#[tokio::test]
async fn a_late_record_and_a_stop_that_affects_it_need_no_event() {
    let mut world = World::at_rest().await;
    world.kv.set(&keys::open("a"), &json!({}));
    until("the entry is seen", async || world.round().await > 0 && world.engine.refresh.has_orphans()).await;
    world.kv.set(&keys::delivery("a"), &testing::order("a", PLACE, 1.0));
    world.round().await;
    assert!(world.engine.has_queued("a"));

    world.kv.set(keys::FLEET_OUT_OF_SERVICE, &json!({}));
    world.round().await;
    assert!(world.engine.state.stops.fleet.is_some());
}

#[tokio::test]
async fn a_drone_becomes_overdue_without_a_scan() {
    let mut world = World::at_rest().await;
    let drone = Drone { seen_at: Some(0.0), ..testing::drone(1, PLACE, 100.0) };
    world.kv.set(&keys::drone(&drone.id), &drone);
    until("it is known", async || world.round().await == 0 && !world.engine.state.mirror.drones.is_empty()).await;
    world.ticks.0.fetch_add(100, Ordering::Relaxed);
    world.round().await;
    assert!(world.engine.state.watchdog.is_overdue(&drone));
}

#[tokio::test]
async fn after_a_failure_no_scan_is_skipped() {
    let mut world = World::at_rest().await;
    world.engine.prepare_gates(true);
    assert_eq!((world.round().await, world.round().await), (2, 2));
}

#[tokio::test]
async fn an_unreadable_value_is_logged_and_counted_once_per_version() {
    let mut world = World::at_rest().await;
    let mut drone = testing::drone(1, PLACE, 100.0);
    drone.landed = domain::lenient::Lenient::from_json(json!("yes"));
    for versions in 1..=2 {
        drone.battery -= 1.0;
        world.kv.set(&keys::drone(&drone.id), &drone);
        for _ in 0..3 {
            world.engine.state.outdated.fleet.force();
            world.round().await;
        }
        assert_eq!(world.engine.state.parts.metrics.unreadable_drone_values.get(), versions);
    }
    let state = &mut world.engine.state;
    assert_eq!(state.mirror.drones[&drone.id].record.landed.json(), Some(&json!("yes")));
    let now = state.now();
    assert!(!state.log_limiter.allows("landed", now), "one warning covers the fleet");
}
