//! Drones that fall silent, and what becomes of their orders.

use clap::ValueEnum;
use dispatcher::policy::Policy;
use dispatcher::rules::Rules;
use domain::alert::Alert;
use domain::delivery::{DeliveryStatus, Leg, REASON_DRONE_LOST};
use domain::drone::DroneStatus;

use crate::support::{CrashMode, NEAR_A, NEAR_B, World, delivered, in_flight, rules};

/// Freezes the drone for a while: it neither moves nor reports.
fn silence(world: &World, number: u32, seconds: f64) {
    let until = world.now() + seconds;
    world.edit_drone(number, |drone| drone.freeze_until = Some(until));
}

fn is_lost(world: &World, number: u32) -> bool {
    world.drone(number).status == DroneStatus::Lost
}

/// The drone of a flying order falls silent, is lost, and comes back. The dispatcher crashes in between. Returns the crashes that
/// are possible from just before the loss on.
async fn lost_on_the_way(policy: Policy, loaded: bool, crash: Option<(usize, CrashMode)>) -> Vec<(usize, CrashMode)> {
    // With swaps the order may well go to the drone that has come back.
    let rules = Rules { swaps_max: 0, ..rules() };
    let mut world = World::under(policy, 4, rules);
    world.km_per_step = 0.05;
    let id = world.order(NEAR_A, NEAR_B, 1.0);
    let leg = if loaded { Leg::ToDestination } else { Leg::ToOrigin };
    let flies = |world: &World| {
        let record = world.delivery(&id);
        record.status == DeliveryStatus::InFlight && record.leg == Some(leg)
    };
    assert!(world.until(60.0, flies).await);
    let name = world.delivery(&id).drone_id.unwrap();
    let lost = domain::drone::number_of(&name).unwrap();
    silence(&world, lost, 400.0);
    let last_seen = world.drone(lost).pos;
    world.until(29.4, |_| false).await;
    assert!(!is_lost(&world, lost), "too soon");
    let (at, mode) = crash.unwrap_or((usize::MAX, CrashMode::Before));
    world.kv.crash_at(at, mode);
    let settled = |world: &World| {
        let record = world.delivery(&id);
        let taken = record.status.has_drone() && record.drone_id.as_ref() != Some(&name);
        is_lost(world, lost) && (taken || record.status == DeliveryStatus::Failed)
    };
    assert!(world.until(120.0, settled).await, "{crash:?} {:?}", world.delivery(&id));
    let crashes = world.kv.distinct_crashes();
    assert_eq!(world.drone(lost).current_delivery, None);
    if loaded {
        assert_eq!(world.delivery(&id).reason.as_deref(), Some(REASON_DRONE_LOST));
    }
    // The lost drone comes back, perhaps while the other one is flying, and does not get the order back.
    world.edit_drone(lost, |drone| drone.freeze_until = None);
    let is_back = |world: &World| world.drone(lost).status == DroneStatus::Idle;
    assert!(world.until(15.0, is_back).await, "{:?}", world.drone(lost));
    world.km_per_step = 1.0;
    if !loaded {
        assert!(world.until(60.0, delivered(&id)).await);
        assert_ne!(world.delivery(&id).drone_id.as_ref(), Some(&name));
    }
    world.until(5.0, |_| false).await;
    world.check_at_rest();
    let alerts = world.kv.keys(domain::keys::ALERT_PREFIX);
    let written = world.kv.writes(domain::keys::ALERT_PREFIX);
    assert_eq!((alerts.len(), written), (loaded.into(), loaded.into()), "{crash:?}");
    if loaded && crash.is_none() {
        let alert: Alert = serde_json::from_value(world.kv.value(&alerts[0]).unwrap()).unwrap();
        assert_eq!((alert.delivery_id, alert.position), (Some(id), Some(last_seen)));
    }
    crashes
}

#[tokio::test]
async fn the_order_of_a_lost_drone_waits_again_or_fails_and_the_drone_comes_back() {
    for policy in Policy::value_variants() {
        for loaded in [false, true] {
            let crashes = lost_on_the_way(*policy, loaded, None).await;
            // At least the drone and its order are written.
            assert!(crashes.len() >= 4, "{crashes:?}");
            for crash in crashes {
                lost_on_the_way(*policy, loaded, Some(crash)).await;
            }
        }
    }
}

#[tokio::test]
async fn a_drone_that_gets_an_order_between_two_heartbeats_is_not_lost() {
    let rules = Rules { drone_lost_sec: 3.0, ..rules() };
    let mut world = World::new(4, rules);
    // Silence counts only while another drone reports.
    world.km_per_step = 0.01;
    let other = world.order(NEAR_A, NEAR_B, 1.0);
    in_flight(&mut world, &other).await;
    world.until(5.0, |_| false).await;
    let id = world.order(NEAR_B, NEAR_A, 1.0);
    // The dispatcher runs several rounds before the fleet's next tick.
    for _ in 0..5 {
        world.clock.advance(0.2);
        world.engine.round(Default::default()).await.unwrap();
    }
    assert!(world.status(&id).has_drone(), "{:?}", world.fleet());
    let drone = world.drone(domain::drone::number_of(&world.delivery(&id).drone_id.unwrap()).unwrap());
    assert!(world.now() - drone.seen_at.unwrap() > 3.0, "{drone:?}");
    let is_any_lost = |world: &World| (1..=4).any(|number| is_lost(world, number));
    assert!(!world.until(5.0, is_any_lost).await, "{:?}", world.fleet());
    assert_eq!(world.status(&id), DeliveryStatus::InFlight);
}

#[tokio::test]
async fn two_dispatchers_lose_a_drone_once() {
    let mut world = World::new(4, rules());
    world.km_per_step = 0.05;
    let id = world.order(NEAR_A, NEAR_B, 1.0);
    in_flight(&mut world, &id).await;
    let lost = domain::drone::number_of(&world.delivery(&id).drone_id.unwrap()).unwrap();
    silence(&world, lost, 45.0);
    let mut other = world.another_engine();
    for _ in 0..1_000 {
        world.simulate();
        let (a, b) = tokio::join!(world.engine.round(Default::default()), other.round(Default::default()));
        a.unwrap();
        b.unwrap();
        world.check();
    }
    assert!(delivered(&id)(&world), "{:?}", world.delivery(&id));
    world.check_at_rest();
    let told = world.message_kinds(&id);
    assert_eq!(told.iter().filter(|kind| **kind == "delivery_pending").count(), 1, "{told:?}");
}

#[tokio::test]
async fn when_the_whole_fleet_is_silent_nobody_is_lost() {
    let mut world = World::new(4, rules());
    world.km_per_step = 0.05;
    let id = world.order(NEAR_A, NEAR_B, 1.0);
    in_flight(&mut world, &id).await;
    let first = world.delivery(&id).drone_id;
    // The simulator is away for five minutes, then the dispatcher for one.
    for number in 1..=4 {
        silence(&world, number, 300.0);
    }
    world.until(310.0, |_| false).await;
    for _ in 0..300 {
        world.simulate();
    }
    assert!(world.until(60.0, delivered(&id)).await);
    assert_eq!(world.delivery(&id).drone_id, first);
    assert!(world.fleet().iter().all(|drone| drone.status == DroneStatus::Idle));
}
