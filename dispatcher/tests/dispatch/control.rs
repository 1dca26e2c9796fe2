//! Drones that an operator takes out of service or calls back.

use std::sync::Arc;

use clap::ValueEnum;
use dispatcher::notifications::Notifications;
use dispatcher::policy::Policy;
use dispatcher::store::Store;
use domain::control::requests::Ending;
use domain::control::{OutOfService, Permission};
use domain::delivery::DeliveryStatus;
use domain::drone::{Drone, DroneStatus, number_of};
use domain::geo::Point;
use domain::keys;
use domain::parcel::{Confirmation, ParcelState};
use kv_client::op;
use serde_json::json;

use crate::support::{CrashMode, LateKv, NEAR_A, NEAR_B, World, autoscale, delivered, in_flight, rules};

fn take_out(world: &World, number: u32) {
    world.edit_drone(number, |drone| *drone = drone.taken_out(None, 1.0));
}

fn recall(world: &World, number: u32, charger: Option<Point>) {
    world.edit_drone(number, |drone| *drone = drone.recalled(charger, 1.0));
}

fn stop_fleet(world: &World) {
    let stop = OutOfService::renewed(None, None, true, world.now());
    world.kv.set(keys::FLEET_OUT_OF_SERVICE, &stop);
}

/// The stop of drone-1 as its key alone, as after the drone has registered again by itself.
fn store_stop(world: &World) {
    world.kv.set(&keys::stop_key("drone-1"), &json!({"since": 1, "reason": "rotor"}));
}

async fn resume_fleet(world: &World) {
    let delete = op::delete(keys::FLEET_OUT_OF_SERVICE);
    world.kv.batch(vec![delete], false).await.unwrap();
}

fn drone_of(world: &World, order: &str) -> u32 {
    number_of(&world.delivery(order).drone_id.unwrap()).unwrap()
}

/// A slow fleet with a light order in flight. Returns the order and its drone.
async fn flying(policy: Policy, drones: u32, loaded: bool) -> (World, String, u32) {
    let mut world = World::under(policy, drones, rules());
    world.km_per_step = 0.1;
    let id = world.order(NEAR_A, NEAR_B, 1.0);
    in_flight(&mut world, &id).await;
    assert!(!loaded || world.until(30.0, |world| world.delivery(&id).is_on_board()).await);
    assert_eq!(world.delivery(&id).is_on_board(), loaded);
    let number = drone_of(&world, &id);
    (world, id, number)
}

#[tokio::test]
async fn an_order_that_is_not_picked_up_goes_to_another_drone_whenever_the_dispatcher_crashes() {
    for policy in Policy::value_variants() {
        for (at, mode) in (0..16).flat_map(|at| [(at, CrashMode::Before), (at, CrashMode::After)]) {
            let (mut world, id, number) = flying(*policy, 4, false).await;
            take_out(&world, number);
            world.kv.crash_at(at, mode);
            world.until(3.0, |_| false).await;
            world.km_per_step = 1.0;
            assert!(world.until(60.0, delivered(&id)).await, "{at} {mode:?}");
            assert_ne!(drone_of(&world, &id), number, "{at} {mode:?}");
            assert!(world.drone(number).is_out_by_itself());
            world.check_at_rest();
        }
    }
}

#[tokio::test]
async fn a_drone_that_loses_its_order_in_the_air_lands_at_a_charger() {
    let (mut world, id, number) = flying(Policy::Greedy, 1, false).await;
    world.step().await;
    take_out(&world, number);
    world.step().await;
    let record = world.delivery(&id);
    assert_eq!((record.status, record.assigned_at), (DeliveryStatus::Pending, None));
    assert_eq!(world.drone(number).status, DroneStatus::Charging);
    let has_landed = |world: &World| world.drone(number).at_charge && world.drone(number).status == DroneStatus::Idle;
    assert!(world.until(10.0, has_landed).await);
    world.until(5.0, |_| false).await;
    assert_eq!(world.delivery(&id).waits_for.unwrap(), "no light drone in service");
}

#[tokio::test]
async fn a_parcel_on_board_is_delivered_and_the_drone_then_stays_even_with_a_critical_battery() {
    for policy in Policy::value_variants() {
        let (mut world, id, number) = flying(*policy, 1, true).await;
        take_out(&world, number);
        let next = world.order(NEAR_B, NEAR_A, 1.0);
        assert!(world.until(60.0, delivered(&id)).await);
        world.until(5.0, |_| false).await;
        assert_eq!(world.delivery(&next).history.len(), 1);
        assert_eq!(world.drone(number).pos, NEAR_B);
        world.edit_drone(number, |drone| drone.battery = 20.0);
        assert!(!world.until(5.0, |world| world.drone(number).pos != NEAR_B).await);
        world.resume(&world.drone(number).id);
        assert!(world.until(60.0, delivered(&next)).await);
    }
}

#[tokio::test]
async fn a_drone_that_waits_at_the_pick_up_keeps_the_order_only_if_it_has_confirmed_the_loading() {
    for is_loaded in [false, true] {
        let mut world = World::new(1, rules());
        world.edit_drone(1, |drone| drone.confirms = true);
        let id = world.order(world.drone(1).pos, NEAR_B, 1.0);
        assert!(world.until(5.0, |world| world.status(&id).has_drone()).await);
        let confirmed = is_loaded.then(|| Confirmation { delivery_id: id.clone(), state: ParcelState::Loaded });
        world.edit_drone(1, |drone| drone.confirmed = confirmed);
        take_out(&world, 1);
        world.step().await;
        let record = world.delivery(&id);
        assert_eq!((record.is_on_board(), record.status.has_drone()), (is_loaded, is_loaded));
    }
}

#[tokio::test]
async fn autoscaling_replaces_such_a_drone_and_never_wakes_it() {
    let mut world = World::new(9, rules());
    world.rules.autoscale = Some(autoscale(3));
    world.restart();
    let light = |world: &World, status| {
        let numbers = [1, 4, 7].into_iter();
        Vec::from_iter(numbers.filter(|number| world.drone(*number).status == status))
    };
    assert!(world.until(30.0, |world| light(world, DroneStatus::Inactive).len() == 2).await);
    let (active, parked) = (light(&world, DroneStatus::Idle), light(&world, DroneStatus::Inactive));
    take_out(&world, active[0]);
    take_out(&world, parked[0]);
    world.step().await;
    assert_eq!(world.drone(parked[1]).status, DroneStatus::Idle);
    let orders: Vec<String> = (0..6).map(|_| world.order(NEAR_A, NEAR_B, 1.0)).collect();
    for id in &orders {
        assert!(world.until(60.0, delivered(id)).await);
        assert_eq!(drone_of(&world, id), parked[1]);
    }
    assert_eq!(world.drone(parked[0]).status, DroneStatus::Inactive);
}

#[tokio::test]
async fn the_mark_outlasts_being_lost_and_found() {
    let mut world = World::new(2, rules());
    world.step().await;
    take_out(&world, 1);
    // At its charger it could be switched off.
    world.edit_drone(1, |drone| (drone.pos, drone.at_charge) = (NEAR_B, false));
    let until = world.now() + 60.0;
    world.edit_drone(1, |drone| drone.freeze_until = Some(until));
    let id = world.order(NEAR_A, NEAR_B, 1.0);
    for status in [DroneStatus::Lost, DroneStatus::Idle] {
        assert!(world.until(90.0, |world| world.drone(1).status == status).await);
    }
    world.until(3.0, |_| false).await;
    assert!(world.drone(1).is_out_by_itself());
    assert_eq!(world.delivery(&id).history.len(), 1);
}

#[tokio::test]
async fn the_stop_of_the_fleet_holds_for_newcomers_and_across_restarts() {
    for policy in Policy::value_variants() {
        let (mut world, id, _) = flying(*policy, 4, false).await;
        world.rules.autoscale = Some(autoscale(3));
        take_out(&world, 2);
        stop_fleet(&world);
        world.step().await;
        world.restart();
        world.kv.set(&keys::drone("drone-7"), &Drone::new(7, &world.zones));
        let later = world.order(NEAR_B, NEAR_A, 9.0);
        world.until(20.0, |_| false).await;
        for record in [world.delivery(&id), world.delivery(&later)] {
            assert_eq!((record.status, record.delivery_eta), (DeliveryStatus::Pending, None));
            assert_eq!(record.waits_for.unwrap(), "the fleet is out of service");
        }
        assert!(world.drone(7).out_of_service.unwrap().fleet);

        resume_fleet(&world).await;
        world.km_per_step = 1.0;
        assert!(world.until(90.0, |world| delivered(&id)(world) && delivered(&later)(world)).await);
        let withheld = world.fleet().into_iter().filter(|drone| !drone.may_get_orders());
        assert_eq!(Vec::from_iter(withheld.map(|drone| drone.id)), ["drone-2"]);
    }
}

/// The operator acts while a dispatcher waits before its call number `at`. False when there is no such call.
async fn during_an_assignment(policy: Policy, at: usize, act: fn(&World)) -> bool {
    let mut world = World::under(policy, 1, rules());
    // The drone stands at the pick-up, so the next round would put the parcel on board.
    let id = world.order(world.drone(1).pos, NEAR_B, 1.0);
    let gate = LateKv::new(&world.kv, at);
    let mut late = world.engine_over(Arc::clone(&gate) as Arc<dyn Store>);
    let round = late.round(Notifications::default());
    tokio::pin!(round);
    tokio::select! {
        biased;
        done = &mut round => { done.unwrap(); return false }
        () = gate.reached() => act(&world),
    }
    gate.open();
    round.await.unwrap();
    world.until(3.0, |_| false).await;
    let record = world.delivery(&id);
    assert_eq!((record.status, record.picked_up_at), (DeliveryStatus::Pending, None), "{at}");
    assert_eq!(world.drone(1).current_delivery, None, "{at}");
    true
}

#[tokio::test]
async fn no_race_with_an_assignment_leaves_such_a_drone_with_the_order() {
    let acts: [fn(&World); 3] = [stop_fleet, |world| take_out(world, 1), store_stop];
    for (policy, act) in Policy::value_variants().iter().flat_map(|policy| acts.map(|act| (*policy, act))) {
        let mut at = 0;
        while during_an_assignment(policy, at, act).await {
            at += 1;
        }
        assert!(at >= 8, "{at} calls");
    }
}

#[tokio::test]
async fn a_recalled_drone_takes_no_order_until_it_has_charged_at_the_chosen_charger() {
    for (policy, loaded) in Policy::value_variants().iter().flat_map(|policy| [(*policy, false), (*policy, true)]) {
        let (mut world, id, number) = flying(policy, 1, loaded).await;
        let far = world.zones.zones[3].charge;
        recall(&world, number, Some(far));
        let next = world.order(NEAR_B, NEAR_A, 1.0);
        world.step().await;
        world.km_per_step = 1.0;
        assert!(world.until(60.0, |world| world.drone(number).recall.is_none()).await);
        assert_eq!(world.drone(number).pos, far);
        assert_eq!(delivered(&id)(&world), loaded);
        assert_eq!(world.delivery(&next).history.len(), 1);
        assert!(world.until(200.0, |world| delivered(&id)(world) && delivered(&next)(world)).await);
    }
}

#[tokio::test]
async fn a_chosen_charger_that_is_out_of_reach_or_gone_is_replaced_by_the_nearest() {
    for is_gone in [false, true] {
        let mut world = World::new(1, rules());
        let (near, far) = (world.zones.zones[0].charge, world.zones.zones[3].charge);
        world.edit_drone(1, |drone| (drone.pos, drone.battery) = (NEAR_B, 15.0));
        recall(&world, 1, Some(if is_gone { NEAR_A } else { far }));
        world.step().await;
        let drone = world.drone(1);
        assert_eq!((drone.home(), drone.recall.unwrap().charger), (Some(near), None));
    }
}

#[tokio::test]
async fn a_stored_stop_is_copied_into_each_new_record_until_an_operator_resumes_the_drone() {
    let mut world = World::new(1, rules());
    store_stop(&world);
    let id = world.order(NEAR_A, NEAR_B, 1.0);
    for _ in 0..2 {
        world.kv.set_drone(Drone::new(1, &world.zones));
        assert!(!world.until(2.0, |world| world.status(&id).has_drone()).await);
        assert_eq!(world.drone(1).out_of_service.unwrap().reason.unwrap(), "rotor");
    }
    world.resume("drone-1");
    assert!(world.until(60.0, delivered(&id)).await);
    assert_eq!(world.kv.keys(keys::STOP_PREFIX), [""; 0]);
}

#[tokio::test]
async fn a_stop_in_the_record_alone_gets_its_key_so_that_the_drone_cannot_remove_it() {
    for battery in [json!(90), json!(null)] {
        let mut world = World::new(1, rules());
        let sound = world.drone(1);
        let mut record = json!(sound);
        (record["out_of_service"], record["battery"]) = (json!({"since": 1, "reason": "rotor"}), battery);
        world.kv.set("drone:drone-1", &record);
        let id = world.order(NEAR_A, NEAR_B, 1.0);
        assert!(world.until(3.0, |world| world.kv.stop_keys("drone-1").own.is_some()).await);
        world.kv.set_drone(sound);
        assert!(!world.until(3.0, |world| world.status(&id).has_drone()).await);
        assert_eq!(world.drone(1).out_of_service.unwrap().reason.unwrap(), "rotor");
    }
}

#[tokio::test]
async fn a_restored_order_is_not_completed_by_its_drone_s_position_before_the_fleet_is_resumed() {
    let (mut world, id, number) = flying(Policy::Greedy, 1, true).await;
    world.kv.set(keys::FLEET_OUT_OF_SERVICE, &json!({"since": world.now(), "restored": true}));
    world.edit_drone(number, |drone| drone.pos = NEAR_B);
    assert!(!world.until(3.0, delivered(&id)).await);
    resume_fleet(&world).await;
    assert!(world.until(30.0, delivered(&id)).await);
}

#[tokio::test]
async fn a_recall_lifts_a_stop_for_one_flight_only() {
    let mut world = World::new(1, rules());
    let (home, far) = (world.drone(1).pos, world.zones.zones[3].charge);
    take_out(&world, 1);
    world.kv.set_drone(world.recalled(world.drone(1), Some(far)));
    assert!(world.until(60.0, |world| world.drone(1).pos == far && world.drone(1).recall.is_none()).await);
    assert!(world.until(8.0, |world| !world.kv.stop_keys("drone-1").stops().are_lifted()).await);
    let now = world.now();
    world.edit_drone(1, |drone| *drone = drone.recalled(Some(home), now).sent_home(home).unwrap());
    world.engine.round(Notifications::default()).await.unwrap();
    assert!(world.until(1.0, |world| world.drone(1).permission() == Permission::Nothing).await);
}

#[tokio::test]
async fn a_resume_that_is_under_way_is_finished_and_not_undone() {
    let mut world = World::new(1, rules());
    take_out(&world, 1);
    world.step().await;
    world.edit_drone(1, |drone| drone.resuming = Some(true).into());
    let id = world.order(NEAR_A, NEAR_B, 1.0);
    assert!(!world.until(3.0, |world| world.status(&id).has_drone()).await);
    world.kv.delete(&keys::stop_key("drone-1"));
    assert!(world.until(60.0, delivered(&id)).await);
}

#[tokio::test]
async fn any_mark_but_false_and_null_is_a_stop() {
    for (mark, flies) in [(json!(true), false), (json!("rotor"), false), (json!(false), true), (json!(null), true)] {
        let mut world = World::new(1, rules());
        let mut record = json!(world.drone(1));
        record["out_of_service"] = mark;
        world.kv.set("drone:drone-1", &record);
        let id = world.order(NEAR_A, NEAR_B, 1.0);
        assert_eq!(world.until(2.0, |world| world.status(&id).has_drone()).await, flies, "{record}");
    }
}

#[tokio::test]
async fn a_stopped_drone_lands_even_if_the_gateway_that_ended_its_order_did_not_free_it() {
    let (mut world, id, number) = flying(Policy::Greedy, 1, true).await;
    take_out(&world, number);
    let ended = world.delivery(&id).end(Ending::Failed, "ended", &"hail".parse().unwrap(), world.now());
    world.kv.set(&keys::delivery(&id), &ended.unwrap());
    world.kv.delete(&keys::open(&id));
    assert!(world.until(30.0, |world| world.drone(number).at_charge).await);
}

#[tokio::test]
async fn the_round_that_marks_a_landed_drone_also_calls_off_its_recall() {
    let mut world = World::new(1, rules());
    world.step().await;
    let (here, far) = (world.drone(1).pos, world.zones.zones[3].charge);
    world.edit_drone(1, |drone| *drone = drone.recalled(Some(far), 4e9).sent_home(far).unwrap());
    stop_fleet(&world);
    world.clock.advance(0.2);
    world.engine.round(Notifications::default()).await.unwrap();
    assert_eq!(world.drone(1).charge_target(&world.zones), here);
}
