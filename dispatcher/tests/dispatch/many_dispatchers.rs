//! Several dispatchers at work on the same orders and drones.

use clap::ValueEnum;
use dispatcher::policy::Policy;
use domain::delivery::{DeliveryStatus, Leg};
use domain::geo::Point;
use domain::keys;

use crate::support::{LateKv, NEAR_A, NEAR_B, World, rules};

fn with_and_without_locks() -> impl Iterator<Item = (Policy, bool)> {
    (Policy::value_variants().iter()).flat_map(|policy| [(*policy, true), (*policy, false)])
}

#[tokio::test]
async fn two_dispatchers_never_give_one_order_two_drones() {
    for (policy, takes_locks) in with_and_without_locks() {
        let mut world = World::under(policy, 12, rules());
        world.engine = world.another_engine().locking(takes_locks);
        let orders: Vec<String> = (0..40)
            .map(|number| {
                let shift = f64::from(number % 7) * 0.01;
                world.order(
                    Point::new(41.85 + shift, 12.45),
                    Point::new(41.86 + shift, 12.47),
                    f64::from(number % 3) * 4.0 + 1.0,
                )
            })
            .collect();
        let mut other = world.another_engine().locking(takes_locks);
        let all = |world: &World| orders.iter().all(|id| world.status(id) == DeliveryStatus::Delivered);
        for _ in 0..3_000 {
            world.simulate();
            // Both at once, interleaved at every call of the KV.
            let (a, b) = tokio::join!(world.engine.round(Default::default()), other.round(Default::default()));
            a.unwrap();
            b.unwrap();
            world.check();
            if all(&world) && world.kv.keys(keys::OPEN_PREFIX).is_empty() {
                break;
            }
        }
        assert!(all(&world));
        world.until(5.0, |_| false).await;
        world.check_at_rest();
        // Each transition was published exactly once.
        assert_eq!(world.message_kinds(&orders[0]).len(), 4);
    }
}

/// A dispatcher stops before its call number `at`, another one does the work, and then the first goes on where it was. False when
/// there is no such call.
async fn a_late_dispatcher(policy: Policy, at: usize) -> bool {
    let mut world = World::under(policy, 9, rules());
    // Something of everything: an order about to arrive, one about to be picked up, three that wait, and an empty battery.
    world.km_per_step = 0.3;
    let arriving = world.order(NEAR_A, NEAR_B, 1.0);
    let loaded = |world: &World| world.delivery(&arriving).leg == Some(Leg::ToDestination);
    assert!(world.until(60.0, loaded).await);
    let starting = world.order(NEAR_A, NEAR_B, 4.0);
    world.step().await;
    for _ in 0..60 {
        world.simulate();
    }
    let waiting: Vec<String> = [1.0, 4.0, 9.0].map(|kg| world.order(NEAR_B, NEAR_A, kg)).into();
    world.edit_drone(9, |drone| drone.battery = 25.0);
    let gate = LateKv::new(&world.kv, at);
    let mut late = world.engine_over(std::sync::Arc::clone(&gate) as std::sync::Arc<dyn dispatcher::store::Store>);
    {
        let round = late.round(Default::default());
        tokio::pin!(round);
        let is_held = tokio::select! {
            biased;
            done = &mut round => { done.unwrap(); false }
            () = gate.reached() => true,
        };
        if !is_held {
            return false;
        }
        let orders: Vec<&String> = waiting.iter().chain([&arriving, &starting]).collect();
        let all = |world: &World| orders.iter().all(|id| world.status(id) == DeliveryStatus::Delivered);
        assert!(world.until(60.0, all).await);
        let records: Vec<_> = orders.iter().map(|id| world.delivery(id)).collect();
        gate.open();
        round.await.unwrap();
        assert_eq!(records, orders.iter().map(|id| world.delivery(id)).collect::<Vec<_>>());
    }
    world.until(5.0, |_| false).await;
    world.check_at_rest();
    let told = world.message_kinds(&waiting[0]);
    let count = |wanted: &str| told.iter().filter(|kind| **kind == wanted).count();
    let swaps = world.delivery(&waiting[0]).swaps;
    assert_eq!(count("delivery_assigned"), 1 + count("delivery_pending"), "{told:?}");
    assert_eq!(count("delivery_pending"), usize::try_from(swaps).unwrap(), "{told:?}");
    true
}

#[tokio::test]
async fn a_dispatcher_that_stops_at_any_call_and_goes_on_later_changes_nothing() {
    for policy in Policy::value_variants() {
        let mut at = 0;
        while a_late_dispatcher(*policy, at).await {
            at += 1;
        }
        assert!(at >= 8, "{at} calls");
    }
}
