//! Rounds with many assignments, which share their requests, and the limits on work that can wait.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use dispatcher::notifications::Notifications;
use dispatcher::policy::Policy;
use dispatcher::store::Store;
use domain::drone::{Drone, DroneStatus};
use domain::geo::Point;
use domain::keys;
use kv_client::{BatchOp, KvError, OpResult, Page};
use serde_json::Value;

use crate::support::{NEAR_A, NEAR_B, World, rules};

/// A KV that shows each batch to a function first, which may fail it.
struct Intercepted<F>(Arc<dyn Store>, F);

#[async_trait]
impl<F: Fn(&[BatchOp]) -> Result<(), KvError> + Send + Sync + 'static> Store for Intercepted<F> {
    async fn batch(&self, ops: Vec<BatchOp>, ordered: bool) -> Result<Vec<OpResult>, KvError> {
        (self.1)(&ops)?;
        self.0.batch(ops, ordered).await
    }

    async fn scan(&self, prefix: &str, after: Option<&str>, limit: usize) -> Result<Page<Value>, KvError> {
        self.0.scan(prefix, after, limit).await
    }
}

/// Runs a round of a new dispatcher. Returns the number of batches from its first lock on.
async fn round(world: &World, before: impl Fn(&[BatchOp]) -> Result<(), KvError> + Send + Sync + 'static) -> usize {
    let count = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&count);
    let kv = Intercepted(Arc::clone(&world.kv) as Arc<dyn Store>, move |ops: &[BatchOp]| {
        if counted.load(Ordering::Relaxed) > 0 || locks(ops) {
            counted.fetch_add(1, Ordering::Relaxed);
        }
        before(ops)
    });
    let mut engine = world.engine_over(Arc::new(kv));
    engine.round(Notifications::default()).await.unwrap();
    count.load(Ordering::Relaxed)
}

fn locks(ops: &[BatchOp]) -> bool {
    matches!(ops[0], BatchOp::Lock { .. })
}

fn writes(ops: &[BatchOp], prefix: &str) -> bool {
    (ops.iter()).any(|op| matches!(op, BatchOp::Cas { key, .. } if key.starts_with(prefix)))
}

/// As many orders as drones.
fn rush(size: u32) -> (World, Vec<String>) {
    let mut world = World::under(Policy::Optimal, size, rules());
    let ids = (0..size).map(|_| world.order(NEAR_A, NEAR_B, 1.0)).collect();
    (world, ids)
}

/// The numbers of orders with a drone, and of drones with an order.
fn paired(world: &World) -> (usize, usize) {
    let (orders, drones) = (world.kv.open_deliveries(), world.fleet());
    (
        orders.iter().filter(|order| order.status.has_drone()).count(),
        drones.iter().filter(|drone| drone.status == DroneStatus::Busy).count(),
    )
}

fn no_answer() -> KvError {
    let detail = "timed out".to_owned();
    KvError::Unknown { detail }
}

#[tokio::test]
async fn a_hundred_assignments_take_six_requests() {
    let (world, _) = rush(200);
    assert_eq!(round(&world, |_| Ok(())).await, 2 * 6);
    assert_eq!((paired(&world), world.kv.locks_held()), ((200, 200), 0));
}

#[tokio::test]
async fn a_held_lock_or_a_lost_race_stops_only_its_own_pair() {
    let (world, _) = rush(9);
    world.kv.hold_lock(&keys::drone_lock("drone-1"), 3.0);
    let (kv, now) = (Arc::clone(&world.kv), world.now());
    round(&world, move |ops| {
        if writes(ops, "drone:drone-2") {
            kv.set_drone(kv.drone("drone-2"));
        }
        if writes(ops, keys::DELIVERY_PREFIX) {
            let id = kv.drone("drone-3").current_delivery.unwrap();
            kv.set(&keys::delivery(&id), &kv.delivery(&id).unwrap().cancel(now).unwrap());
        }
        Ok(())
    })
    .await;
    assert_eq!((paired(&world), world.kv.locks_held()), ((6, 6), 1));
}

#[tokio::test]
async fn a_rejected_record_stops_only_its_own_pair() {
    let (world, _) = rush(9);
    round(&world, |ops| {
        if writes(ops, "drone:drone-2") {
            let detail = "too large".to_owned();
            return Err(KvError::Rejected { status: 413, detail });
        }
        Ok(())
    })
    .await;
    assert_eq!((paired(&world), world.kv.locks_held()), ((8, 8), 0));
}

#[tokio::test]
async fn a_stage_of_unknown_outcome_is_neither_continued_nor_undone() {
    for (prefix, left) in [(keys::DRONE_PREFIX, (0, 0)), (keys::DELIVERY_PREFIX, (0, 9))] {
        let (mut world, _) = rush(9);
        round(&world, move |ops| if writes(ops, prefix) { Err(no_answer()) } else { Ok(()) }).await;
        assert_eq!(paired(&world), left);
        world.km_per_step = 0.001;
        assert!(world.until(2.0, |world| paired(world) == (9, 9)).await);
    }
}

#[tokio::test]
async fn an_outage_costs_one_timeout_however_many_pairs_are_left() {
    let (world, _) = rush(200);
    assert_eq!(round(&world, |ops| if locks(ops) { Err(no_answer()) } else { Ok(()) }).await, 1);
}

#[tokio::test]
async fn top_ups_are_spread_over_rounds() {
    let mut world = World::under(Policy::Optimal, 150, rules());
    world.rules.top_up_below_pct = 80.0;
    for number in 1..=150 {
        world.edit_drone(number, |drone| drone.battery = 60.0);
    }
    for expected in [100, 150] {
        round(&world, |_| Ok(())).await;
        assert_eq!(world.fleet().into_iter().filter(Drone::is_topping_up).count(), expected);
    }
}

#[tokio::test]
async fn swaps_begin_with_the_longest_flights_and_pause_while_new_orders_go_on() {
    let (mut world, ids) = rush(110);
    world.km_per_step = 0.001;
    for number in 1..=110 {
        let north = if number <= 100 { 0.06 } else { 0.04 };
        world.edit_drone(number, |drone| drone.pos = Point::new(NEAR_A.lat + north, NEAR_A.lon));
    }
    world.step().await;
    for number in 111..=230 {
        world.kv.set_drone(Drone {
            id: format!("drone-{number}"),
            ..Drone::new(1, &world.zones).moved(Point::new(NEAR_A.lat + 0.005, NEAR_A.lon), 100.0, false)
        });
    }
    let swaps = |world: &World| ids.iter().map(|id| world.delivery(id).swaps).sum::<u32>();
    assert!(world.until(1.0, |world| swaps(world) > 0).await);
    assert!((1..=110).all(|number| world.drone(number).is_available() == (number <= 100)));
    let new = world.order(NEAR_A, NEAR_B, 1.0);
    assert!(world.until(1.0, |world| world.status(&new).has_drone()).await);
    assert_eq!(swaps(&world), 100);
    assert!(world.until(6.0, |world| swaps(world) == 110).await);
}
