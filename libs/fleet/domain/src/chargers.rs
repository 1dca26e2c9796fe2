//! Charge points with a limited number of slots: which drones charge, and which wait in which order.
//!
//! - No more drones charge at a point than it has slots, and none waits while a slot is free.
//! - Drones that need the charge come first, in the order of their arrival.
//! - All of it follows from the drones' records, so it survives a restart and is the same for every reader.
//!
//! Waiting costs no energy: drones stand on the ground beside the charge point.

use std::cmp::Ordering;
use std::collections::BTreeMap;

pub use crate::city::parts::MAX_CHARGER_SLOTS;
use crate::drone::{Drone, DroneStatus, number_of};
use crate::energy::FULL_PCT;
use crate::geo::Point;
use crate::zones::ZonesConfig;

/// Default of `CHARGER_SLOTS`; 0 means unlimited.
pub const DEFAULT_CHARGER_SLOTS: u32 = 0;

/// A drone's slot or queue position at its charge point.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Place {
    /// When it arrived, Unix seconds.
    pub since: f64,
    /// 0 while it has a slot, or is full and needs none; else its place in the queue, from 1.
    pub queue: u32,
}

impl Place {
    /// Whether this place, computed at `now` (Unix seconds), still belongs to `drone`. It does not if the drone has left or arrived again
    /// since.
    #[must_use]
    pub fn is_of(&self, drone: &Drone, now: f64) -> bool {
        drone.charge_since.unwrap_or(now).total_cmp(&self.since).is_eq()
    }
}

impl Drone {
    /// The record with this slot or queue position; `None` if the drone is not at a charge point to charge. Set by the simulator.
    #[must_use]
    pub fn placed(&self, place: Option<Place>) -> Self {
        Self {
            charge_since: place.map(|place| place.since),
            charge_queue: place.map(|place| place.queue),
            ..self.clone()
        }
    }
}

/// Whether `drone` stands where it was sent to charge.
#[must_use]
pub fn stands_at_charger(drone: &Drone, zones: &ZonesConfig) -> bool {
    drone.is_sent_to_charge() && drone.pos.is_at_charge(drone.charge_target(zones))
}

/// Compares two drones at a charge point, each with the time of its arrival. Drones that need the charge come before those that can wait ([`can_wait`]),
/// then the first to arrive. The number breaks ties.
#[must_use]
pub fn by_turn(a: (&Drone, f64), b: (&Drone, f64)) -> Ordering {
    Turn::of(a.0, a.1).compare(&Turn::of(b.0, b.1))
}

/// A drone's sort key in a charger's queue: see [`by_turn`].
#[derive(Debug, Clone, Copy)]
pub struct Turn<'a> {
    /// Whether it can wait ([`can_wait`]).
    pub can_wait: bool,
    /// When it arrived, Unix seconds.
    pub since: f64,
    /// Its id.
    pub drone: &'a str,
}

impl<'a> Turn<'a> {
    /// The sort key of `drone`, which arrived at `since`.
    #[must_use]
    pub fn of(drone: &'a Drone, since: f64) -> Self {
        Self { can_wait: can_wait(drone), since, drone: &drone.id }
    }

    /// The lesser key charges first.
    #[must_use]
    pub fn compare(&self, other: &Self) -> Ordering {
        let number = |turn: &Self| number_of(turn.drone).unwrap_or(u32::MAX);
        (self.can_wait.cmp(&other.can_wait))
            .then(self.since.total_cmp(&other.since))
            .then_with(|| number(self).cmp(&number(other)))
            // Ids that are not `drone-N` are compared as text, so that every reader gets the same order.
            .then_with(|| self.drone.cmp(other.drone))
    }
}

/// Whether `drone`, which charges, yields its slot to drones that need the charge: it is going to be parked, or only tops up.
#[must_use]
pub fn can_wait(drone: &Drone) -> bool {
    drone.status == DroneStatus::Retiring || drone.is_topping_up()
}

/// The place of every drone that stands where it was sent to charge, by id, at `now` (Unix seconds). `slots` is for charge points without a
/// number of their own (0: as many as are needed). Frozen drones get no place, so they block no other drone.
#[must_use]
pub fn places<'a>(
    drones: impl IntoIterator<Item = &'a Drone>,
    zones: &ZonesConfig,
    slots: u32,
    now: f64,
) -> BTreeMap<String, Place> {
    let mut points: BTreeMap<usize, Vec<(&Drone, f64)>> = BTreeMap::new();
    for drone in drones {
        if drone.is_frozen(now) || !stands_at_charger(drone, zones) {
            continue;
        }
        // A charge point that the grid no longer has shares the slots of the nearest one.
        let point = nearest(drone, zones);
        let since = drone.charge_since.unwrap_or(now);
        points.entry(point).or_default().push((drone, since));
    }
    let mut places = BTreeMap::new();
    for (point, standing) in &mut points {
        let slots = zones.slots_at(*point, slots);
        standing.sort_by(|a, b| by_turn(*a, *b));
        let mut before = 0_u32;
        for (drone, since) in standing {
            let mut queue = 0;
            if slots > 0 && drone.battery < FULL_PCT {
                before = before.saturating_add(1);
                queue = before.saturating_sub(slots);
            }
            places.insert(drone.id.clone(), Place { since: *since, queue });
        }
    }
    places
}

fn nearest(drone: &Drone, zones: &ZonesConfig) -> usize {
    zones.nearest_zone(drone.pos).map_or(0, |(index, _)| index)
}

/// The charge point whose slots `drone`, which stands at one, shares.
#[must_use]
pub fn point_of(drone: &Drone, zones: &ZonesConfig) -> Point {
    // In a grid without zones, all drones share one charge point.
    (zones.charge_point(nearest(drone, zones))).unwrap_or(zones.bounds.center())
}

/// The slots of that charge point, where the setting `CHARGER_SLOTS` is `default`. 0 means any number.
#[must_use]
pub fn slots_of(drone: &Drone, zones: &ZonesConfig, default: u32) -> u32 {
    if zones.chargers.is_empty() {
        return default;
    }
    zones.slots_at(nearest(drone, zones), default)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{prop, prop_assert, prop_assert_eq, proptest};

    use super::{Place, places};
    use crate::drone::Drone;
    use crate::geo::Point;
    use crate::zones::ZonesConfig;

    fn grid() -> ZonesConfig {
        ZonesConfig::rome(2, 2).unwrap()
    }

    /// Drone `number` sent to charge, standing at the charge point of a zone.
    fn standing(number: u32, zone: usize, battery: f64, since: Option<f64>) -> Drone {
        let at = grid().zones[zone].charge;
        Drone { charge_since: since, ..Drone::new(number, &grid()).moved(at, battery, true).charge(None).unwrap() }
    }

    fn queues(fleet: &[Drone], slots: u32) -> Vec<Option<u32>> {
        let places = places(fleet, &grid(), slots, 100.0);
        let queue = |drone: &Drone| places.get(&drone.id).map(|place| place.queue);
        fleet.iter().map(queue).collect()
    }

    #[test]
    fn drones_charge_in_order_of_arrival() {
        let fleet = [
            standing(1, 0, 40.0, Some(30.0)),
            standing(2, 0, 40.0, Some(10.0)),
            standing(3, 0, 40.0, None),
            standing(4, 1, 40.0, None),
            standing(5, 0, 40.0, Some(20.0)),
        ];
        assert_eq!(queues(&fleet, 2), [Some(1), Some(0), Some(2), Some(0), Some(0)]);
        assert_eq!(queues(&fleet, 0), [Some(0); 5]);
        let found = places(&fleet, &grid(), 2, 100.0)["drone-3"];
        let here_now = Place { since: 100.0, queue: 2 };
        assert_eq!(found, here_now);
    }

    #[test]
    fn only_drones_that_need_a_slot_hold_one() {
        let full = standing(1, 0, 100.0, Some(1.0));
        let frozen = Drone { freeze_until: Some(200.0), ..standing(2, 0, 40.0, Some(2.0)) };
        let retiring = standing(3, 0, 40.0, Some(3.0)).retire().unwrap();
        let topping = Drone::new(6, &grid()).moved(retiring.pos, 40.0, true).top_up().unwrap();
        let needy = standing(4, 0, 40.0, Some(4.0));
        let idle = Drone::new(5, &grid()).moved(needy.pos, 40.0, true);
        let on_its_way = standing(9, 0, 40.0, None).moved(Point::new(41.9, 12.5), 40.0, false);
        let fleet = [full, frozen, retiring, topping, needy, idle, on_its_way];
        assert_eq!(queues(&fleet, 1), [Some(0), None, Some(1), Some(2), Some(0), None, None]);
    }

    #[test]
    fn a_removed_charge_point_shares_the_slots_of_the_nearest_one() {
        let other = ZonesConfig::rome(3, 3).unwrap();
        let sent = Drone::new(1, &grid()).charge(Some(grid().zones[0].charge)).unwrap();
        let fleet = [sent.moved(sent.charge_at.unwrap(), 40.0, true)];
        assert_eq!(places(&fleet, &other, 1, 5.0)["drone-1"].queue, 0);
    }

    proptest! {
        #[test]
        fn slots_are_filled_but_never_exceeded(
            fleet in prop::collection::vec((0..4_usize, 0.0..=100.0_f64, 0.0..9.0_f64, 0..3_u8), 0..40), slots in 0..5_u32,
        ) {
            let fleet: Vec<Drone> = (1..).zip(&fleet).map(|(number, (zone, battery, since, kind))| {
                let drone = standing(number, *zone, *battery, Some(*since));
                match kind {
                    0 => drone.retire().unwrap(),
                    1 => drone.moved(drone.pos, 100.0, true),
                    _ => drone,
                }
            }).collect();
            let places = places(&fleet, &grid(), slots, 100.0);
            prop_assert_eq!(places.len(), fleet.len());
            for zone in 0..4 {
                let here: Vec<&Drone> = fleet.iter().filter(|drone| drone.pos == grid().zones[zone].charge).collect();
                let not_full: Vec<u32> = here.iter().filter(|drone| drone.battery < 100.0).map(|drone| places[&drone.id].queue).collect();
                let charging = not_full.iter().filter(|place| **place == 0).count();
                let most = if slots == 0 { not_full.len() } else { not_full.len().min(slots as usize) };
                prop_assert_eq!(charging, most);
                // The queue has no gaps.
                let mut waiting: Vec<u32> = here.iter().map(|drone| places[&drone.id].queue).filter(|place| *place > 0).collect();
                waiting.sort_unstable();
                prop_assert!(waiting.iter().zip(1..).all(|(place, number)| *place == number));
            }
        }
    }
}
