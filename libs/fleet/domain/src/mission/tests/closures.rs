//! Zones that are announced, and end soon.

use serde_json::json;

use super::{Flight, NOW, RULE, at};
use crate::mission::GoalAction;
use crate::no_fly::Period;

fn two_minutes_in(notice_sec: f64) -> Period {
    Period { from: Some(NOW + notice_sec), until: Some(NOW + notice_sec + 120.0), weekly: Vec::new() }
}

#[test]
fn a_drone_flies_to_the_closing_depot_if_it_arrives_in_time() {
    // The flight takes 50 s.
    for (landed, notice_sec, flies) in
        [(false, 55.0, true), (false, 45.0, false), (true, 105.0, true), (true, 55.0, false)]
    {
        let mut flight = Flight::fetching(60.0, 10.0, &[0.0, 60.0]);
        flight.drone = flight.drone.release("a").unwrap().with_landed(Some(landed));
        flight.close(0.0, 0.5, two_minutes_in(notice_sec));
        assert_eq!(flight.report().waypoints, Vec::from_iter(flies.then(|| at(0.0))));
        assert_eq!(RULE.is_stranded(&flight.drone, &flight.zones, NOW), !flies);
        assert_eq!(flight.drone.aimed(&flight.zones), None);
    }
}

#[test]
fn a_drone_over_the_depot_finishes_its_landing_when_the_closure_begins() {
    let mut flight = Flight::loaded(95.0, 10.0, &[1.0]);
    flight.drone = flight.drone.with_landed(Some(false));
    for notice_sec in [10.0, -1.0] {
        flight.close(1.0, 0.5, two_minutes_in(notice_sec));
        let goal = flight.report();
        assert_eq!((goal.action, goal.arrived), (GoalAction::Charge, true));
        assert!(goal.waypoints.iter().all(|to| *to == at(1.0)));
        assert!(!RULE.is_stranded(&flight.drone, &flight.zones, NOW));
    }
}

#[test]
fn an_open_charger_within_the_reserve_is_preferred() {
    let mut flight = Flight::fetching(20.0, 10.0, &[0.0, -5.0]);
    flight.close(0.0, 0.5, two_minutes_in(1_500.0));
    assert_eq!(flight.report().pos, Some(at(-5.0)));
}

#[test]
fn an_announced_wall_is_crossed_if_the_detour_is_too_long() {
    let mut flight = Flight::fetching(20.0, 10.0, &[-2.0]);
    flight.close(0.0, 15.0, two_minutes_in(1_500.0));
    assert_eq!(flight.fly(1.2), [GoalAction::Charge]);
}

#[test]
fn a_parcel_is_delivered_first_if_time_and_battery_allow_it_and_else_waits_at_the_depot() {
    for (battery, notice_sec, action) in
        [(95.0, 1_500.0, GoalAction::Deliver), (95.0, 300.0, GoalAction::Charge), (15.0, 1_500.0, GoalAction::Charge)]
    {
        let mut flight = Flight::loaded(battery, 4.0, &[0.0]);
        flight.close(0.0, 0.5, two_minutes_in(notice_sec));
        assert_eq!(flight.fly(1.0), [action]);
        assert_eq!(flight.drone.order_id(), Some("a"));
        assert!(!RULE.is_stranded(&flight.drone, &flight.zones, NOW));
    }
}

#[test]
fn a_daily_zone_ends_only_if_its_pause_is_longer_than_the_lead_time() {
    for (pause_sec, is_lasting) in [(0, true), (1_700, true), (1_900, false)] {
        let days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
        let period = json!({"weekly": [{"days": days, "start_sec": 0, "duration_sec": 86_400 - pause_sec}]});
        let mut flight = Flight::fetching(50.0, 10.0, &[0.0]);
        flight.close(0.0, 0.5, serde_json::from_value(period).unwrap());
        assert_eq!(flight.zones.lasting(NOW).no_fly.closes(at(0.0)), is_lasting);
    }
}
