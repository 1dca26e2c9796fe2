mod closures;
mod stops;

use super::{Action, Goal, GoalAction, Reason, Rule};
use crate::city::Charger;
use crate::delivery::Delivery;
use crate::drone::{Drone, DroneStatus};
use crate::energy::{EnergyModel, mission_km};
use crate::geo::{Plane, Point};
use crate::lenient::Lenient;
use crate::no_fly::{NoFly, NoFlyZone, Period};
use crate::order::NewOrder;
use crate::parcel::{Confirmation, ParcelState};
use crate::zones::ZonesConfig;

const ENERGY: EnergyModel = EnergyModel { battery_per_km: 2.0, safety_margin_pct: 5.0 };
const RULE: Rule = Rule::new(ENERGY, 0.02).cruising(1.0 / 60.0);
const NOW: f64 = 1e9;

fn place(east_km: f64, north_km: f64) -> Point {
    let middle = Point::new(41.89, 12.4);
    let plane = Plane::around(middle);
    let (x, y) = plane.km(middle);
    plane.point((x + east_km, y + north_km))
}

/// A place on the line along which all flights here run.
fn at(km: f64) -> Point {
    place(km, 0.0)
}

struct Flight {
    drone: Drone,
    order: Delivery,
    zones: ZonesConfig,
}

impl Flight {
    /// A real drone at km 1 that is to fetch a parcel at km 2.
    fn fetching(battery: f64, destination_km: f64, chargers_km: &[f64]) -> Self {
        let mut zones = ZonesConfig::rome(1, 1).unwrap();
        zones.chargers = chargers_km.iter().map(|km| Charger { name: None, pos: at(*km), slots: None }).collect();
        let mut drone = Drone::new(1, &zones).take("a").unwrap().moved(at(1.0), battery, false);
        drone.self_reporting = true;
        let order = NewOrder {
            reference: None,
            origin: at(2.0),
            destination: at(destination_km),
            weight: 1.0,
            priority: None,
            deadline: None,
            not_before: None,
        };
        let order = Delivery::new("a".to_owned(), &order, &zones, NOW).assign(&drone.id, NOW).unwrap();
        Self { drone, order: order.first_movement(NOW).unwrap(), zones }
    }

    fn loaded(battery: f64, destination_km: f64, chargers_km: &[f64]) -> Self {
        let mut flight = Self::fetching(battery, destination_km, chargers_km);
        flight.order = flight.order.at_origin(NOW).unwrap();
        flight
    }

    /// Draws a zone of 1 km width across the line.
    fn close(&mut self, km: f64, half_length_km: f64, period: Period) {
        let corners = [(-0.5, -1.0), (0.5, -1.0), (0.5, 1.0), (-0.5, 1.0)];
        let mut zone = NoFlyZone::new(corners.map(|(x, y)| place(km + x, y * half_length_km)).into());
        zone.valid = vec![period];
        self.zones.no_fly = NoFly::new(vec![zone]).unwrap();
    }

    fn report(&mut self) -> Goal {
        self.drone.at_charge = self.zones.charge_points().any(|at| self.drone.pos.is_at_charge(at));
        let decision = RULE.decide(&self.drone, Some(&self.order), &self.zones, NOW);
        if let Some(next) = decision.apply(&self.drone) {
            self.drone = next;
        }
        Goal::of(&self.drone, &decision, &self.zones)
    }

    fn trouble(&self) -> Option<(Action, Reason)> {
        self.drone.trouble().map(|trouble| (trouble.action, trouble.reason))
    }

    /// Follows its goals until it has arrived or nothing changes, at `drain` times the planned cost. Returns their actions.
    fn fly(&mut self, drain: f64) -> Vec<GoalAction> {
        let mut actions = Vec::new();
        loop {
            let (goal, before) = (self.report(), self.drone.clone());
            actions.push(goal.action);
            assert!(actions.len() < 10_000 && before.battery > 0.0, "{before:?}");
            match (goal.action, goal.waypoints.first()) {
                (GoalAction::Charge, _) if goal.arrived => self.drone.battery = (before.battery + 1.0).min(100.0),
                _ if goal.arrived => {}
                (_, Some(next)) => {
                    self.drone.pos = before.pos.move_towards(*next, 0.2);
                    self.drone.battery -= before.pos.distance_km(self.drone.pos) * ENERGY.battery_per_km * drain;
                }
                (_, None) => self.drone.battery -= 0.5,
            }
            if self.drone == before {
                actions.dedup();
                return actions;
            }
        }
    }
}

#[test]
fn a_mission_with_exactly_the_planned_battery_is_not_interrupted() {
    let mut flight = Flight::fetching(0.0, 15.0, &[0.0]);
    flight.close(8.0, 2.0, Period::default());
    flight.drone.battery = ENERGY.needed_pct(mission_km(at(1.0), at(2.0), at(15.0), &flight.zones));
    assert_eq!(flight.fly(1.0), [GoalAction::PickUp]);
    flight.order = flight.order.at_origin(NOW).unwrap();
    assert_eq!(flight.fly(1.0), [GoalAction::Deliver]);
}

#[test]
fn a_low_drone_charges_with_its_parcel_and_resumes_once() {
    let mut flight = Flight::loaded(12.0, 10.5, &[0.0, 12.0]);
    assert_eq!(flight.report().waypoints, [at(0.0)]);
    assert_eq!(flight.trouble(), Some((Action::ChargeFirst, Reason::LowBattery)));
    assert_eq!((flight.drone.status, flight.drone.order_id()), (DroneStatus::Charging, Some("a")));
    assert_eq!(flight.fly(1.4), [GoalAction::Charge, GoalAction::Deliver]);
    assert_eq!((flight.drone.status, flight.trouble()), (DroneStatus::Busy, None));
}

#[test]
fn a_jittering_battery_does_not_undo_a_diversion() {
    let mut flight = Flight::loaded(0.0, 10.0, &[0.0, 12.0]);
    for battery in [25.0, 28.0, 25.0, 30.0] {
        flight.drone.battery = battery;
        assert_eq!(flight.report().pos, Some(at(0.0)));
    }
}

#[test]
fn a_low_drone_gives_back_its_order_unless_it_has_loaded_the_parcel() {
    for is_loaded in [false, true] {
        let mut flight = Flight::fetching(12.0, 10.0, &[0.0]);
        flight.drone.confirms = true;
        flight.drone.confirmed =
            is_loaded.then(|| Confirmation { delivery_id: "a".to_owned(), state: ParcelState::Loaded });
        assert_eq!(flight.report().action, GoalAction::Charge);
        assert_eq!(flight.drone.order_id().is_some(), is_loaded);
    }
}

#[test]
fn a_drone_holds_before_a_closed_destination_and_then_waits_at_a_charger() {
    let mut flight = Flight::loaded(60.0, 10.0, &[-4.0]);
    flight.close(10.0, 1.0, Period::default());
    assert_eq!(flight.fly(1.5), [GoalAction::Hold, GoalAction::Charge]);
    assert_eq!(flight.trouble(), Some((Action::ChargeFirst, Reason::NoFlyZone)));
    flight.zones.no_fly = NoFly::default();
    assert_eq!(flight.fly(1.0), [GoalAction::Deliver]);
}

#[test]
fn a_parcel_travels_over_several_chargers() {
    let mut flight = Flight::loaded(20.0, 100.0, &[0.0, 40.0, 80.0]);
    assert_eq!(flight.fly(1.0), [GoalAction::Charge, GoalAction::Deliver]);
}

#[test]
fn a_far_charger_with_an_onward_route_is_preferred_to_returning_the_parcel() {
    let mut flight = Flight::loaded(80.0, 50.0, &[-15.0, 36.0]);
    assert_eq!(flight.fly(1.0), [GoalAction::Charge, GoalAction::Deliver]);
}

#[test]
fn a_detour_beyond_any_battery_returns_the_parcel_unless_the_zone_will_end() {
    for (until, action) in [(None, Action::ReturnParcel), (Some(NOW + 600.0), Action::ChargeFirst)] {
        let mut flight = Flight::loaded(90.0, 10.0, &[0.0]);
        flight.close(5.0, 15.0, Period { until, ..Period::default() });
        assert_eq!(flight.fly(1.0), [GoalAction::Charge]);
        assert_eq!(flight.trouble().unwrap().0, action);
    }
}

#[test]
fn repeated_diversions_end_in_returning_the_parcel() {
    let mut flight = Flight::loaded(98.0, 23.0, &[0.0]);
    flight.fly(1.3);
    assert_eq!(flight.trouble(), Some((Action::ReturnParcel, Reason::OutOfRange)));
}

#[test]
fn a_drone_on_the_ground_leaves_a_zone_only_before_it_applies() {
    for (charger_km, landed) in [(1.0, None), (5.0, Some(true))] {
        for from in [None, Some(NOW + 600.0)] {
            let mut flight = Flight::loaded(90.0, 10.0, &[charger_km, 12.0]);
            flight.drone = flight.drone.with_landed(landed);
            flight.close(1.0, 1.0, Period { from, ..Period::default() });
            assert_eq!(flight.report().waypoints.is_empty(), from.is_none());
            assert_eq!(flight.drone.order_id(), Some("a"));
        }
    }
}

#[test]
fn a_closed_charger_is_replaced_and_without_one_in_reach_the_drone_holds() {
    let mut flight = Flight::loaded(12.0, 20.0, &[0.0, 4.0]);
    assert_eq!(flight.report().pos, Some(at(0.0)));
    flight.close(0.0, 1.0, Period::default());
    assert_eq!(flight.report().pos, Some(at(4.0)));
    flight.drone.battery = 3.0;
    let goal = flight.report();
    assert_eq!((goal.reason, goal.waypoints), (Some(Reason::LowBattery), vec![]));
}

#[test]
fn an_idle_drone_that_hovers_flies_to_a_charger_in_time() {
    let mut flight = Flight::fetching(70.0, 10.0, &[15.0]);
    flight.drone = flight.drone.release("a").unwrap();
    assert_eq!(flight.fly(1.5), [GoalAction::Stay, GoalAction::Charge]);
}

#[test]
fn only_a_simulated_drone_finishes_its_order_in_a_former_city() {
    for (is_real, action) in [(false, GoalAction::PickUp), (true, GoalAction::Hold)] {
        let mut flight = Flight::fetching(70.0, 10.0, &[]);
        flight.zones = crate::city::tests::bern(vec![]).unwrap();
        flight.drone.self_reporting = is_real;
        assert_eq!(flight.report().action, action);
    }
}

#[test]
fn a_drone_is_not_led_to_an_edge_beyond_its_battery() {
    for (battery, waypoints) in [(0.8, 0), (1.3, 1)] {
        let mut flight = Flight::loaded(battery, 10.0, &[-3.0]);
        flight.close(1.0, 2.0, Period::default());
        let goal = flight.report();
        assert_eq!((goal.reason, goal.waypoints.len()), (Some(Reason::LowBattery), waypoints));
    }
}

#[test]
fn a_low_drone_that_hovers_over_its_charger_is_in_trouble() {
    let mut flight = Flight::fetching(8.0, 10.0, &[0.0]);
    assert_eq!(flight.report().action, GoalAction::Charge);
    flight.drone.pos = at(0.0);
    for (landed, trouble) in [(false, Some((Action::ChargeFirst, Reason::LowBattery))), (true, None)] {
        flight.drone = flight.drone.with_landed(Some(landed));
        assert_eq!((flight.report().action, flight.trouble()), (GoalAction::Charge, trouble));
    }
}

#[test]
fn a_parking_place_does_not_count_once_another_writer_flies_the_drone() {
    let zones = ZonesConfig::rome(1, 1).unwrap();
    let idle = Drone::new(1, &zones).moved(at(1.0), 90.0, false);
    let mut drone = idle.take("a").unwrap();
    drone.note_parking(&idle, &zones);
    assert!(drone.is_on_ground(&zones));
    assert!(!drone.moved(at(1.1), 90.0, false).is_on_ground(&zones));
    drone.self_reporting = true;
    assert!(!drone.is_on_ground(&zones));
}

#[test]
fn a_drone_that_zones_cut_off_from_all_chargers_is_told_to_land_before_it_is_empty() {
    let mut flight = Flight::loaded(0.0, 30.0, &[-3.0]);
    flight.close(-3.0, 1.0, Period::default());
    for (battery, reason) in [(11.0, Reason::NoRoute), (9.0, Reason::LowBattery)] {
        flight.drone.battery = battery;
        let goal = flight.report();
        assert_eq!((goal.action, goal.reason), (GoalAction::Hold, Some(reason)));
    }
}

#[test]
fn an_idle_drone_in_the_air_that_reaches_no_charger_is_told_to_land() {
    let mut flight = Flight::fetching(20.0, 10.0, &[15.0]);
    flight.drone = flight.drone.release("a").unwrap().with_landed(Some(false));
    assert_eq!(flight.report().reason, Some(Reason::LowBattery));
    flight.close(15.0, 1.0, Period::default());
    assert_eq!(flight.report().action, GoalAction::Stay);
    flight.drone.battery = 9.0;
    assert_eq!(flight.report().reason, Some(Reason::LowBattery));
    flight.drone = flight.drone.with_landed(Some(true));
    assert_eq!((flight.report().action, flight.trouble()), (GoalAction::Stay, None));
}

#[test]
fn a_landed_drone_does_not_leave_an_announced_zone_through_one_that_applies() {
    let mut flight = Flight::loaded(90.0, 10.0, &[12.0]);
    flight.drone = flight.drone.with_landed(Some(true));
    flight.close(1.0, 0.5, Period { from: Some(NOW + 600.0), ..Period::default() });
    let square = |km: f64| [(-km, -km), (km, -km), (km, km), (-km, km)].map(|(x, y)| place(1.0 + x, y)).to_vec();
    let around = NoFlyZone { holes: vec![square(0.3)], ..NoFlyZone::new(square(1.0)) };
    flight.zones.no_fly = NoFly::new([flight.zones.no_fly.zones(), &[around]].concat()).unwrap().in_force(NOW);
    for _ in 0..2 {
        assert_eq!(flight.report().waypoints, []);
        assert_eq!(flight.trouble(), Some((Action::StayOnGround, Reason::NoRoute)));
        assert_eq!(flight.drone.order_id(), Some("a"));
    }
}

#[test]
fn an_unreadable_trouble_becomes_a_stop_after_its_order() {
    let Flight { mut drone, order, zones } = Flight::loaded(100.0, 3.0, &[0.0]);
    let trouble = serde_json::json!({"action": "glide", "delivery_id": order.id});
    drone.trouble = Lenient::from_json(trouble);
    assert_eq!(RULE.decide(&drone, Some(&order), &zones, NOW).apply(&drone), None);

    let idle = Drone { trouble: drone.trouble, ..Drone::new(1, &zones) };
    assert_eq!(idle.order_id(), Some("a"));
    let next = RULE.decide(&idle, None, &zones, NOW).apply(&idle).unwrap();
    assert_eq!(next.order_id(), None);
    assert!(next.is_out_by_itself());
}
