//! Dispatchers that are killed at any KV operation, and how their successors recover.

use clap::ValueEnum;
use dispatcher::policy::Policy;
use domain::delivery::DeliveryStatus;
use domain::geo::Point;
use domain::keys;
use proptest::prelude::{ProptestConfig, any, prop, proptest};

use crate::support::{CrashMode, NEAR_A, NEAR_B, NORTH_WEST, SOUTH_EAST, Step, World, autoscale, rules};

/// The scenario of the crash tests: more orders than drones, one that nobody can fly, and one for which a drone must charge.
async fn busy_hour(
    policy: Policy,
    crash: Option<(usize, CrashMode)>,
    mut next_crash: impl FnMut() -> Option<(usize, CrashMode)>,
) -> usize {
    let mut world = World::under(policy, 4, rules());
    world.rules.autoscale = Some(autoscale(3));
    world.rules.top_up_below_pct = if policy.tops_up() { 80.0 } else { 0.0 };
    world.restart();
    world.edit_drone(1, |drone| drone.battery = 45.0);
    world.edit_drone(4, |drone| drone.battery = 35.0);
    let orders = [
        world.order(NEAR_A, NEAR_B, 1.0),
        world.order(NORTH_WEST, SOUTH_EAST, 2.0),
        world.order(NEAR_B, NEAR_A, 5.0),
        world.order(NEAR_A, Point::new(41.88, 12.50), 6.0),
        world.order(NEAR_B, NEAR_A, 9.0),
    ];
    let paris = world.order(NEAR_A, Point::new(48.85, 2.35), 1.0);
    world.km_per_step = 3.0;
    world.charge_per_step = 20.0;
    if let Some((at, mode)) = crash {
        world.kv.crash_at(at, mode);
    } else {
        world.kv.crash_at(usize::MAX, CrashMode::Before);
    }
    let quiet = |world: &World| {
        orders.iter().all(|id| world.status(id) == DeliveryStatus::Delivered)
            && world.kv.keys(keys::OPEN_PREFIX).is_empty()
            && world.fleet().iter().all(|drone| drone.current_delivery.is_none())
    };
    let end = world.now() + 400.0;
    while !quiet(&world) && world.now() < end {
        if world.step().await == Step::Crashed
            && let Some((at, mode)) = next_crash()
        {
            world.kv.crash_at(at, mode);
        }
    }
    let ended = quiet(&world);
    let left: Vec<_> = orders.iter().map(|id| world.delivery(id)).collect();
    assert!(ended, "after {crash:?}: {left:?} {:?}", world.fleet());
    assert_eq!(world.status(&paris), DeliveryStatus::Failed);
    world.check_at_rest();
    world.kv.ops()
}

#[tokio::test]
async fn a_crash_at_any_operation_loses_nothing_and_doubles_nothing() {
    for policy in Policy::value_variants() {
        let ops = busy_hour(*policy, None, || None).await;
        assert!(ops > 60, "{ops}");
        for at in 0..ops {
            busy_hour(*policy, Some((at, CrashMode::Before)), || None).await;
            busy_hour(*policy, Some((at, CrashMode::After)), || None).await;
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(60))]
    #[test]
    fn orders_are_delivered_despite_repeated_crashes(optimal in any::<bool>(), crashes in prop::collection::vec((0..40_usize, any::<bool>()), 1..12)) {
        let mode = |after| if after { CrashMode::After } else { CrashMode::Before };
        let mut crashes = crashes.into_iter().map(move |(at, after)| (at, mode(after)));
        let first = crashes.next();
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let policy = if optimal { Policy::Optimal } else { Policy::Greedy };
        runtime.block_on(busy_hour(policy, first, move || crashes.next()));
    }
}

/// Seconds from killing a dispatcher at operation `at` until its successor has assigned all orders.
async fn take_over(policy: Policy, at: usize, mode: CrashMode) -> Option<f64> {
    let mut world = World::under(policy, 9, rules());
    world.km_per_step = 0.001;
    let orders: Vec<String> = (0..3).map(|_| world.order(NEAR_A, NEAR_B, 1.0)).collect();
    world.kv.crash_at(at, mode);
    let assigned = |world: &World| orders.iter().all(|id| world.status(id).has_drone());
    while world.step().await == Step::Done {
        if assigned(&world) {
            return None;
        }
    }
    let killed_at = world.now();
    assert!(world.until(10.0, assigned).await);
    Some(world.now() - killed_at)
}

#[tokio::test]
async fn the_work_of_a_killed_dispatcher_is_taken_over_within_two_seconds() {
    for policy in Policy::value_variants() {
        for mode in [CrashMode::Before, CrashMode::After] {
            let mut at = 0;
            while let Some(took_sec) = take_over(*policy, at, mode).await {
                // The promise is 3 s. The bound is tighter here, because this KV answers at once.
                assert!(took_sec <= 2.0, "{took_sec} s after {mode:?} {at}");
                at += 1;
            }
            assert!(at >= 10, "{at} operations");
        }
    }
}
