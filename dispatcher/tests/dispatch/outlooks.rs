//! When an order will be picked up and delivered, and why it waits.

use clap::ValueEnum;
use dispatcher::policy::Policy;
use domain::keys;

use crate::support::{NEAR_A, NEAR_B, STEP_SEC, World, delivered, rules};

#[tokio::test]
async fn every_open_order_says_when_and_a_waiting_one_why() {
    for policy in Policy::value_variants() {
        let mut world = World::under(*policy, 1, rules());
        world.by_class = true;
        world.km_per_step = 120.0 / 3_600.0 * 28.0 * STEP_SEC;
        let first = world.order(NEAR_A, NEAR_B, 1.0);
        world.step().await;
        let assigned = world.delivery(&first);
        let (pickup_eta, delivery_eta) = (assigned.pickup_eta.unwrap(), assigned.delivery_eta.unwrap());
        let second = world.order(NEAR_A, NEAR_B, 1.0);
        let heavy = world.order(NEAR_A, NEAR_B, 9.0);
        let told = |world: &World| world.delivery(&second).waits_for.is_some();
        assert!(world.until(4.0, told).await);
        let waiting = world.delivery(&second);
        let why = waiting.waits_for.unwrap();
        assert!(why.starts_with("no light drone free; next in "), "{why}");
        assert!(waiting.pickup_eta.unwrap() > delivery_eta && waiting.delivery_eta > waiting.pickup_eta);
        assert_eq!(world.delivery(&heavy).waits_for.as_deref(), Some("no heavy drone in service"));
        assert!(world.until(60.0, delivered(&second)).await);
        let (done, late) = (world.delivery(&first), world.delivery(&second));
        // Within a few steps: the fleet moves in steps, and rounds come in between.
        let near = |eta: f64, at: Option<f64>| (eta - at.unwrap()).abs() < 3.0;
        assert!(near(pickup_eta, done.picked_up_at) && near(delivery_eta, done.delivered_at));
        assert!(near(waiting.delivery_eta.unwrap(), late.delivered_at), "{:?} {late:?}", waiting.delivery_eta);
        assert_eq!((done.outlook(), late.outlook()), Default::default());
    }
}

#[tokio::test]
async fn outlooks_are_written_seldom() {
    let mut world = World::new(1, rules());
    world.km_per_step = 0.02;
    let ids: Vec<String> = (0..100).map(|_| world.order(NEAR_A, NEAR_B, 1.0)).collect();
    let told = |world: &World| ids.iter().filter(|id| world.delivery(id).waits_for.is_some()).count();
    let before = world.kv.writes(keys::DELIVERY_PREFIX);
    world.until(1.4, |_| false).await;
    assert!(told(&world) <= 50, "{}", told(&world));
    assert!(world.until(5.0, |world| told(world) == 99).await, "all but the one that flies");
    world.until(60.0, |_| false).await;
    // The number counts down, so each is written every ten seconds at most.
    let each = (world.kv.writes(keys::DELIVERY_PREFIX) - before) / ids.len();
    assert!((1..=7).contains(&each), "{each} writes per order in 66 s");
}
