//! Nothing simulated or made up acts on real data.

use dispatcher::Config;
use dispatcher::rules::Rules;
use domain::delivery::{Delivery, DeliveryStatus, REASON_MADE_UP};
use domain::drone::Drone;
use domain::fleet_kind::{FleetKind, PerKind, Simulator};
use domain::keys::{self, FLEET_KIND};
use domain::lenient::Lenient;
use serde_json::json;
use service::settings::try_parse_from;

use crate::support::{NEAR_A, NEAR_B, World, delivered, in_flight, rules};

fn rules_for(kind: FleetKind) -> Rules {
    let mut rules = rules();
    rules.pace.time_scale = kind.time_scale(None);
    rules
}

fn start(simulated: u32, simulator: Simulator) -> World {
    let mut world = World::new(simulated, rules());
    world.engine = world.another_engine().following_kind(PerKind::new(rules_for), simulator);
    world
}

/// Adds the drone `mine`, which stands still.
fn add_own_drone(world: &World) {
    let drone = Drone { id: "mine".to_owned(), self_reporting: true, ..Drone::new(1, &world.zones) };
    world.kv.set("drone:mine", &drone);
}

fn made_up_order(world: &mut World) -> String {
    let id = world.order(NEAR_A, NEAR_B, 1.0);
    world.kv.set(&keys::delivery(&id), &Delivery { made_up: Lenient::new(true), ..world.delivery(&id) });
    id
}

fn drone_ids(world: &World) -> Vec<String> {
    world.fleet().into_iter().map(|drone| drone.id).collect()
}

#[tokio::test]
async fn a_simulator_that_registers_late_gets_no_order() {
    let mut world = start(0, Simulator::MayRun);
    add_own_drone(&world);
    world.step().await;
    assert_eq!(world.kv.value(FLEET_KIND), Some(json!("real")));

    world.kv.delete("drone:mine");
    let id = world.order(NEAR_A, NEAR_B, 1.0);
    for _ in 0..10 {
        world.kv.set("drone:drone-1", &Drone::new(1, &world.zones));
        world.step().await;
        assert_eq!(world.status(&id), DeliveryStatus::Pending);
    }
    assert!(world.until(1.0, |world| world.fleet().is_empty()).await);
}

#[tokio::test]
async fn an_order_of_a_simulated_drone_is_not_delivered_by_it_once_the_data_are_real() {
    let mut world = start(1, Simulator::Off);
    world.km_per_step = 0.05;
    let id = world.order(NEAR_B, NEAR_A, 1.0);
    in_flight(&mut world, &id).await;
    add_own_drone(&world);
    assert!(world.until(5.0, |world| world.delivery(&id).drone_id.as_deref() == Some("mine")).await);
    assert_eq!(drone_ids(&world), ["mine"]);
}

#[tokio::test]
async fn an_own_drone_beside_simulated_ones_leaves_the_demo_running() {
    let mut world = start(1, Simulator::MayRun);
    add_own_drone(&world);
    let id = made_up_order(&mut world);
    assert!(world.until(2.0, |world| world.status(&id).has_drone()).await);
    assert_eq!((world.kv.value(FLEET_KIND), drone_ids(&world).len()), (None, 2));
}

#[tokio::test]
async fn made_up_orders_fail_whether_they_are_old_open_or_late() {
    let mut world = start(0, Simulator::MayRun);
    let of_release = world.order(NEAR_A, NEAR_B, 1.0);
    world.kv.set(&keys::idem("ordergen-0f"), &json!({"id": of_release, "body_hash": "", "at": 0}));
    let open = made_up_order(&mut world);
    world.step().await;
    add_own_drone(&world);
    world.until(1.0, |_| false).await;
    let late = made_up_order(&mut world);
    let real = world.order(NEAR_A, NEAR_B, 1.0);
    assert!(world.until(2.0, |world| world.status(&real).has_drone()).await);
    for id in [of_release, open, late] {
        let order = world.delivery(&id);
        assert_eq!((order.reason.as_deref(), order.assigned_at), (Some(REASON_MADE_UP), None), "{order:?}");
    }
}

#[tokio::test]
async fn the_demo_resumes_without_a_restart() {
    let mut world = start(0, Simulator::MayRun);
    add_own_drone(&world);
    world.step().await;
    world.kv.delete("drone:mine");
    world.kv.set(FLEET_KIND, &FleetKind::Demo);
    world.kv.set("drone:drone-1", &Drone::new(1, &world.zones));
    let id = made_up_order(&mut world);
    assert!(world.until(30.0, delivered(&id)).await, "{:?}", world.delivery(&id));
}

#[test]
fn real_data_have_real_time_and_no_limit_of_the_pool() {
    let real = |line: &str| try_parse_from::<Config>(line.split(' ')).unwrap().rules_for(FleetKind::Real);
    let rules = real("dispatcher --drone-pool-max 18");
    assert_eq!(rules.pace.time_scale.to_string(), "1");
    assert!(rules.autoscale.unwrap().pool_max >= 5_000);
    assert_eq!(real("dispatcher --time-scale 28").pace.time_scale.to_string(), "28");
}
