//! A forecast of the queues at the charge points: when each drone will be charged, and where another one would be charged soonest.
//!
//! Drones are served by the rules of [`domain::chargers`]. Drones still under way are served in order of arrival (list scheduling). With
//! unlimited slots no drone waits. The forecast reserves nothing, and each round makes a new one.

use std::collections::HashMap;

use domain::chargers::{by_turn, can_wait};
use domain::drone::Drone;
use domain::geo::Point;
use domain::zones::ZonesConfig;

use crate::rules::Rules;

/// A drone changes course only for a charger that is this much nearer, so that noise in its position does not turn it around.
const SWITCH_GAIN_KM: f64 = 0.2;

/// The charge points as they will be used. All times are minutes of flight from now.
#[derive(Debug)]
pub(crate) struct Chargers<'a> {
    zones: &'a ZonesConfig,
    rules: &'a Rules,
    /// The queue of each charge point. Empty if all slots are unlimited.
    queues: Vec<Queue>,
    /// When each charging drone will reach `FULL_AFTER`. Empty if slots are unlimited.
    charged_at: HashMap<&'a str, f64>,
}

/// The forecast for one charge point.
#[derive(Debug)]
struct Queue {
    /// How many drones charge at a time.
    slots: usize,
    /// When each booked slot is free again.
    free_at: Vec<f64>,
    /// How many drones charge there or were sent there, including those that can wait.
    sent: usize,
}

impl Queue {
    /// `slots` of 0 means any number.
    fn new(slots: u32) -> Self {
        Self { slots: if slots == 0 { usize::MAX } else { slots as usize }, free_at: Vec::new(), sent: 0 }
    }

    fn wait_min(&self, arrival_min: f64) -> f64 {
        if self.free_at.len() < self.slots {
            return 0.0;
        }
        let first = self.free_at.iter().copied().fold(f64::INFINITY, f64::min);
        (first - arrival_min).max(0.0)
    }

    /// Books the slot that is free first. Returns when the drone will be charged.
    fn book(&mut self, arrival_min: f64, charging_min: f64) -> f64 {
        self.sent += 1;
        let is_full = self.free_at.len() >= self.slots;
        let slots = is_full.then_some(&mut self.free_at);
        if let Some(first) = slots.and_then(|slots| slots.iter_mut().min_by(|a, b| a.total_cmp(b))) {
            *first = first.max(arrival_min) + charging_min;
            return *first;
        }
        self.free_at.push(arrival_min + charging_min);
        arrival_min + charging_min
    }
}

impl<'a> Chargers<'a> {
    /// Forecasts the queues from the drones that charge or are on their way to a charge point.
    #[must_use]
    pub(crate) fn new(drones: &[&'a Drone], zones: &'a ZonesConfig, rules: &'a Rules) -> Self {
        let default = u32::try_from(rules.charger_slots).unwrap_or(u32::MAX);
        let mut chargers = Self { zones, rules, queues: Vec::new(), charged_at: HashMap::new() };
        if zones.has_queues(default) {
            let slots = (0..zones.charge_points().len()).map(|index| zones.slots_at(index, default));
            chargers.queues = slots.map(Queue::new).collect();
            chargers.book_all(drones);
        }
        chargers
    }

    fn book_all(&mut self, drones: &[&'a Drone]) {
        let mut coming: Vec<(&Drone, Point, f64)> = (drones.iter().filter(|drone| drone.is_sent_to_charge()))
            .map(|&drone| {
                let at = drone.charge_target(self.zones);
                (drone, at, self.flight_min(drone, at))
            })
            .collect();
        // Drones at a charge point are served in order of arrival. A drone without an arrival time has just come, so it is last.
        let since = |drone: &Drone| drone.charge_since.unwrap_or(f64::INFINITY);
        coming.sort_by(|(a, _, a_min), (b, _, b_min)| {
            (a_min.total_cmp(b_min)).then_with(|| by_turn((a, since(a)), (b, since(b))))
        });
        for (drone, at, arrival_min) in coming {
            // It leaves its slot to drones that need the charge, or never arrives.
            if can_wait(drone) || arrival_min.is_infinite() {
                if let Some(queue) = self.queue_mut(at) {
                    queue.sent += 1;
                }
                continue;
            }
            let arriving_pct = self.left_pct(drone, at);
            let charged_at = self.book(at, arrival_min, arriving_pct);
            self.charged_at.insert(&drone.id, charged_at);
        }
    }

    /// How long `drone`, already sent to charge, waits for a slot. Flight time and charging time are not included.
    #[must_use]
    pub(crate) fn waits_min(&self, drone: &Drone) -> f64 {
        let Some(charged_at) = self.charged_at.get(drone.id.as_str()) else {
            return 0.0;
        };
        let at = drone.charge_target(self.zones);
        let charging_min = self.charging_min(self.left_pct(drone, at));
        (charged_at - self.flight_min(drone, at) - charging_min).max(0.0)
    }

    /// How long a drone waits at the charge point `at` if it arrives in `arrival_min`.
    #[must_use]
    pub(crate) fn wait_min(&self, at: Point, arrival_min: f64) -> f64 {
        let queue = self.index_of(at).and_then(|index| self.queues.get(index));
        queue.map_or(0.0, |queue| queue.wait_min(arrival_min))
    }

    /// Picks the reachable charge point where `drone` is charged soonest, and adds the drone to its queue. Returns `None` if that is the
    /// nearest charge point.
    pub(crate) fn send(&mut self, drone: &Drone) -> Option<Point> {
        let (nearest, _) = self.zones.nearest_charge(drone.pos)?;
        if self.queues.is_empty() {
            return None;
        }
        let ready_min = |at: Point| {
            let arrival_min = self.flight_min(drone, at);
            arrival_min + self.wait_min(at, arrival_min) + self.charging_min(self.left_pct(drone, at))
        };
        let km_per_min = self.rules.pace.km_per_min(drone.kind);
        let mut best = (nearest, ready_min(nearest));
        for charge in self.zones.charge_points().filter(|charge| *charge != nearest) {
            // The straight flight is a cheap lower bound.
            let may_win = drone.pos.is_at_charge(charge) || drone.pos.distance_km(charge) / km_per_min < best.1;
            if !may_win || !self.rules.energy.keeps_margin(drone, charge, self.zones) {
                continue;
            }
            let ready = ready_min(charge);
            if ready < best.1 {
                best = (charge, ready);
            }
        }
        self.add(drone, best.0);
        (best.0 != nearest).then_some(best.0)
    }

    /// Picks an open charger that `suits`, is nearer by route than the drone's own, and gives it a slot sooner. Adds it to that queue.
    pub(crate) fn switch(&mut self, drone: &Drone, suits: impl Fn(Point) -> bool) -> Option<Point> {
        let own = drone.charge_at?;
        let limit_km = self.way_km(drone, own) - SWITCH_GAIN_KM;
        let own_min = self.flight_min(drone, own) + self.waits_min(drone);
        let slot_min = |at| self.flight_min(drone, at) + self.wait_min(at, self.flight_min(drone, at));
        let (at, _) = (self.zones.charge_points())
            .filter(|&at| drone.pos.distance_km(at) < limit_km && !self.zones.no_fly.closes(at))
            .filter(|&at| self.way_km(drone, at) < limit_km && reaches(drone, at, self.zones, self.rules))
            .map(|at| (at, slot_min(at)))
            .filter(|&(at, minutes)| minutes < own_min && suits(at))
            .min_by(|a, b| a.1.total_cmp(&b.1))?;
        self.add(drone, at);
        Some(at)
    }

    /// Adds `drone` to the queue of the charge point `at`.
    pub(crate) fn add(&mut self, drone: &Drone, at: Point) {
        self.book(at, self.flight_min(drone, at), self.left_pct(drone, at));
    }

    /// Whether the nearest charge point has a spare slot for `drone` to top up. If so, the slot counts as taken from now on.
    pub(crate) fn spare(&mut self, drone: &Drone) -> bool {
        let Some(queue) = self.queue_mut(drone.pos) else {
            return true;
        };
        let has_room = queue.sent < queue.slots;
        queue.sent += usize::from(has_room);
        has_room
    }

    /// The queue that a drone at `at` joins; `None` if there are no queues.
    fn index_of(&self, at: Point) -> Option<usize> {
        if self.queues.is_empty() {
            return None;
        }
        let exact = self.zones.charge_points().position(|charge| charge == at);
        exact.or_else(|| self.zones.nearest_zone(at).map(|(index, _)| index))
    }

    fn queue_mut(&mut self, at: Point) -> Option<&mut Queue> {
        let index = self.index_of(at)?;
        self.queues.get_mut(index)
    }

    /// Returns when the drone will be charged.
    fn book(&mut self, at: Point, arrival_min: f64, battery_pct: f64) -> f64 {
        let charging_min = self.charging_min(battery_pct);
        let queue = self.queue_mut(at);
        queue.map_or(arrival_min + charging_min, |queue| queue.book(arrival_min, charging_min))
    }

    fn flight_min(&self, drone: &Drone, at: Point) -> f64 {
        self.way_km(drone, at) / self.rules.pace.km_per_min(drone.kind)
    }

    /// The drone's battery on arrival at `at`.
    fn left_pct(&self, drone: &Drone, at: Point) -> f64 {
        (drone.battery - self.way_km(drone, at) * self.rules.energy.battery_per_km).max(0.0)
    }

    fn charging_min(&self, battery_pct: f64) -> f64 {
        self.rules.pace.charging_min(self.rules.full_after_pct - battery_pct)
    }

    fn way_km(&self, drone: &Drone, at: Point) -> f64 {
        // A drone within a few metres of the charge point charges where it stands.
        if drone.pos.is_at_charge(at) { 0.0 } else { self.zones.way_km(drone.pos, at) }
    }
}

/// Whether `drone` may be sent to `charge`: see [`domain::energy::EnergyModel::may_send`].
#[must_use]
pub(crate) fn reaches(drone: &Drone, charge: Point, zones: &ZonesConfig, rules: &Rules) -> bool {
    rules.energy.may_send(drone, charge, zones)
}

#[cfg(test)]
mod tests {
    use domain::chargers::Place;
    use domain::drone::Drone;
    use domain::geo::Point;

    use super::Chargers;
    use crate::rules::Rules;
    use crate::testing::{drone, rules, zones};

    fn with_slots(charger_slots: usize) -> Rules {
        Rules { charger_slots, ..rules() }
    }

    fn standing(number: u32, battery: f64, since: f64) -> Drone {
        let there = drone(number, zones().zones[0].charge, battery).charge(None).unwrap();
        there.placed(Some(Place { since, queue: 0 }))
    }

    fn near(a: f64, b: f64) {
        assert!((a - b).abs() < 1e-9, "{a} {b}");
    }

    #[test]
    fn a_queued_drone_waits_for_those_ahead() {
        let (zones, rules) = (zones(), with_slots(1));
        let fleet = [standing(1, 45.0, 9.0), standing(4, 75.0, 5.0)];
        let fleet: Vec<&Drone> = fleet.iter().collect();
        let chargers = Chargers::new(&fleet, &zones, &rules);
        let (first, second) = (rules.pace.charging_min(20.0), rules.pace.charging_min(50.0));
        near(chargers.waits_min(fleet[1]), 0.0);
        near(chargers.waits_min(fleet[0]), first);
        let at = zones.zones[0].charge;
        near(chargers.wait_min(at, 0.0), first + second);
        near(chargers.wait_min(at, first), second);
        near(chargers.wait_min(at, 1e9), 0.0);
        near(chargers.wait_min(zones.zones[1].charge, 0.0), 0.0);
        for (slots, wait) in [(2, first), (3, 0.0), (0, 0.0)] {
            let rules = with_slots(slots);
            near(Chargers::new(&fleet, &zones, &rules).wait_min(at, 0.0), wait);
        }
    }

    #[test]
    fn a_top_up_needs_a_free_slot_and_delays_no_other_drone() {
        let (zones, rules) = (zones(), with_slots(2));
        let at = zones.zones[0].charge;
        let topping = |number| drone(number, at, 50.0).top_up().unwrap();
        let (first, second) = (topping(1), topping(4));
        let mut chargers = Chargers::new(&[&first], &zones, &rules);
        near(chargers.wait_min(at, 0.0), 0.0);
        assert!(chargers.spare(&drone(4, at, 50.0)) && !chargers.spare(&drone(7, at, 50.0)));
        let mut chargers = Chargers::new(&[&first, &second], &zones, &rules);
        near(chargers.wait_min(at, 0.0), 0.0);
        assert!(!chargers.spare(&drone(7, at, 50.0)));
        let unlimited = with_slots(0);
        assert!(Chargers::new(&[&first, &second], &zones, &unlimited).spare(&drone(7, at, 50.0)));
    }

    #[test]
    fn a_full_charge_point_is_passed_over_for_one_within_reach() {
        let zones = zones();
        let near_0 = Point::new(41.90, 12.4275);
        let sent = |slots, others: &[Drone], battery| {
            let rules = with_slots(slots);
            let fleet: Vec<&Drone> = others.iter().collect();
            let mut chargers = Chargers::new(&fleet, &zones, &rules);
            chargers.send(&drone(1, near_0, battery))
        };
        assert_eq!(zones.nearest_charge(near_0).unwrap().0, zones.zones[0].charge);
        let queue: Vec<Drone> = (2..12).map(|number| standing(number, 30.0, 1.0)).collect();
        assert_eq!(sent(1, &queue[..1], 60.0), None, "a short wait");
        assert_eq!(sent(1, &queue, 60.0), Some(zones.zones[2].charge));
        assert_eq!(sent(0, &queue, 60.0), None);
        assert_eq!(sent(1, &queue, 15.0), None, "the other one is beyond its battery");
        // Drones sent earlier in the same round are counted.
        let rules = with_slots(1);
        let mut chargers = Chargers::new(&[], &zones, &rules);
        let goals: Vec<Option<Point>> = (1..=9).map(|number| chargers.send(&drone(number, near_0, 60.0))).collect();
        assert!(goals.contains(&None) && goals.iter().any(Option::is_some), "{goals:?}");
    }
}
