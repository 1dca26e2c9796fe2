//! Drones that an operator has stopped.

use super::{Flight, NOW, at};
use crate::control::OutOfService;
use crate::drone::DroneStatus;
use crate::lenient::Lenient;
use crate::mission::{Action, GoalAction, Reason};

#[test]
fn a_stopped_drone_keeps_its_parcel_on_the_ground_until_it_is_resumed() {
    for (charger_km, landed, action) in [(0.0, Some(true), GoalAction::Stay), (1.02, None, GoalAction::Charge)] {
        let mut flight = Flight::loaded(100.0, 10.0, &[charger_km]);
        flight.drone = flight.drone.with_landed(landed).taken_out(None, NOW);
        for _ in 0..2 {
            let goal = flight.report();
            assert_eq!((goal.action, goal.waypoints, goal.reason), (action, vec![], None));
            assert_eq!(flight.trouble(), Some((Action::StayOnGround, Reason::OutOfService)));
            assert!(flight.drone.keeps_parcel());
        }
        flight.drone.out_of_service = None;
        assert_eq!(flight.report().waypoints, [at(10.0)]);
    }
}

#[test]
fn a_stopped_drone_in_the_air_delivers_and_unloads_after_landing() {
    let mut flight = Flight::loaded(100.0, 10.0, &[0.0]);
    flight.drone = flight.drone.taken_out(None, NOW);
    assert_eq!(flight.fly(1.0), [GoalAction::Deliver]);
    flight.drone = flight.drone.with_landed(Some(true));
    flight.drone.confirms = true;
    assert!(flight.report().confirm.is_some());
}

#[test]
fn the_later_of_a_stop_and_a_recall_decides_even_if_clocks_disagree() {
    let mut flight = Flight::fetching(50.0, 10.0, &[0.0]);
    flight.drone = flight.drone.with_landed(Some(true)).taken_out(None, NOW);
    assert_eq!(flight.report().waypoints, []);
    flight.drone = flight.drone.relieved("a", &flight.zones, NOW).unwrap();
    assert_eq!(flight.drone.recall, None);
    for now in [NOW - 5.0, NOW + 5.0] {
        flight.drone = flight.drone.recalled(None, now).sent_home(at(0.0)).unwrap();
        assert_eq!(flight.report().waypoints, [at(0.0)]);
        flight.drone = flight.drone.taken_out(None, now);
        assert_eq!((flight.report().waypoints, flight.drone.status), (vec![], DroneStatus::Idle));
    }
}

#[test]
fn a_new_battery_after_a_forced_landing_starts_no_stopped_drone() {
    let mut flight = Flight::loaded(1.0, 10.0, &[0.0]);
    flight.drone = flight.drone.taken_out(None, NOW).recalled(None, NOW);
    assert_eq!(flight.report().reason, Some(Reason::LowBattery));
    for _ in 0..2 {
        let before = flight.drone.clone();
        flight.drone.battery = 100.0;
        flight.drone.note_parking(&before, &flight.zones);
        assert_eq!(flight.report().waypoints, []);
    }
}

#[test]
fn a_held_drone_counts_as_flying_only_if_it_has_both_moved_and_drained() {
    for (charger_km, landed) in [(0.0, Some(true)), (1.0, None)] {
        let mut flight = Flight::loaded(100.0, 10.0, &[charger_km]);
        flight.drone = flight.drone.with_landed(landed).taken_out(None, NOW);
        assert_eq!(flight.report().waypoints, []);
        for (km, battery, flies) in
            [(1.0, 100.0, false), (1.07, 100.0, false), (1.0, 90.0, false), (1.2, 89.0, false), (1.2, 88.0, true)]
        {
            let before = flight.drone.clone();
            let at_charge = at(km).is_at_charge(at(charger_km));
            flight.drone = before.with_landed(None).moved(at(km), battery, at_charge);
            flight.drone.note_parking(&before, &flight.zones);
            assert_eq!(flight.drone.may_be_switched_off(), !flies);
            assert_eq!(flight.report().waypoints.is_empty(), !flies, "{km} km, {battery}%");
        }
    }
}

#[test]
fn a_stopped_drone_that_was_told_to_land_may_be_switched_off_moved_and_charged_slowly() {
    let mut flight = Flight::loaded(1.0, 10.0, &[0.0]);
    flight.drone = flight.drone.taken_out(None, NOW);
    assert_eq!(flight.report().reason, Some(Reason::LowBattery));
    for battery in 2..=100 {
        assert!(flight.drone.may_be_switched_off());
        let before = flight.drone.clone();
        flight.drone = before.moved(at(1.2), f64::from(battery), false);
        flight.drone.note_parking(&before, &flight.zones);
        assert_eq!(flight.report().waypoints, []);
    }
}

#[test]
fn after_a_restore_no_drone_flies_its_order_or_is_lost_before_it_has_reported() {
    for mut flight in [Flight::fetching(30.0, 10.0, &[0.0]), Flight::loaded(30.0, 10.0, &[0.0])] {
        flight.drone.out_of_service = Some(OutOfService { since: NOW, reason: None, fleet: true, restored: true });
        flight.drone.seen_at = Some(NOW - 1.0);
        assert!(flight.drone.may_be_switched_off());
        flight.drone.seen_at = Some(NOW + 1.0);
        assert!(!flight.drone.may_be_switched_off());
        let goal = flight.report();
        assert_eq!((goal.action, goal.reason, goal.waypoints), (GoalAction::Hold, Some(Reason::OutOfService), vec![]));
        assert_eq!(flight.fly(1.0), [GoalAction::Hold, GoalAction::Charge]);
        assert_eq!(flight.drone.keeps_parcel(), flight.order.is_on_board());
    }
}

#[test]
fn a_recall_ends_at_the_charger_without_a_dispatcher() {
    let mut flight = Flight::fetching(50.0, 10.0, &[0.0]);
    flight.drone =
        flight.drone.release("a").unwrap().taken_out(None, NOW).recalled(None, NOW).sent_home(at(0.0)).unwrap();
    assert_eq!(flight.fly(1.0), [GoalAction::Charge]);
    assert!(flight.drone.recall.is_none() && flight.drone.is_grounded(&flight.zones));
}

fn hold(flight: &mut Flight) {
    let trouble = serde_json::json!({"action": "hold", "reason": "icing"});
    flight.drone.trouble = Lenient::from_json(trouble);
}

#[test]
fn an_unreadable_hold_allows_no_take_off_even_after_a_recall() {
    for mut flight in [Flight::fetching(100.0, 10.0, &[0.0]), Flight::loaded(100.0, 10.0, &[0.0])] {
        flight.drone = flight.drone.with_landed(Some(true)).recalled(None, NOW);
        hold(&mut flight);
        for _ in 0..2 {
            assert_eq!(flight.report().waypoints, []);
        }
        assert_eq!(flight.drone.order_id(), Some("a"));
    }
}

#[test]
fn with_an_unreadable_hold_a_drone_leaves_zones_lands_in_time_and_stays() {
    for is_in_zone in [false, true] {
        let mut flight = Flight::fetching(40.0, 10.0, &[-3.0]);
        flight.drone = flight.drone.release("a").unwrap();
        hold(&mut flight);
        if is_in_zone {
            flight.close(1.2, 1.0, super::Period::default());
        }
        assert_eq!(flight.report().waypoints.is_empty(), !is_in_zone);
        assert_eq!(flight.fly(1.0).last(), Some(&GoalAction::Charge));
        assert!(flight.drone.is_grounded(&flight.zones) && !flight.drone.has_unreadable_hold());
    }
}
