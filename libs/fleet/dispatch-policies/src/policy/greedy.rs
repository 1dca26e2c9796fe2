//! `greedy`: oldest order first; each gets the drone that suits it best.
//!
//! Drones are compared by [`Score`], and [`take_best`] makes the choice. With `POLICY=greedy` the dispatcher applies both to its own
//! records. [`Greedy`] applies them to a [`Snapshot`].

use std::cmp::Ordering;

use crate::snapshot::{Drone, Heading, Order, Pairs, Plan, Policy, Snapshot};

/// Default of the dispatcher's `NEAR_EPS_KM`: the width of the rings of [`Score::new`].
pub(crate) const RING_KM: f64 = 0.2;

/// How well a drone suits an order. The least is the best: the nearest ring, then the nearest zone, the emptiest battery, the highest speed.
#[derive(Debug, Clone, Copy)]
pub struct Score {
    ring: f64,
    zones_apart: u8,
    battery_pct: f64,
    speed: f64,
}

impl Score {
    /// The score of a drone that is `pickup_km` from the pick-up and `zones_apart` zones ([`Pairs::zones_apart`]).
    ///
    /// Distances count in whole rings of `ring_km` around the pick-up, so that a drone a few metres farther, but with the emptier battery, is
    /// preferred and full ones are kept for long orders. Speeds are only compared, so any unit will do.
    #[must_use]
    pub fn new(pickup_km: f64, ring_km: f64, zones_apart: u8, battery_pct: f64, speed: f64) -> Self {
        Self { ring: (pickup_km / ring_km).floor(), zones_apart, battery_pct, speed }
    }

    /// The order of scores: the better one is less.
    #[must_use]
    pub fn best_first(&self, other: &Self) -> Ordering {
        (self.ring.total_cmp(&other.ring))
            .then(self.zones_apart.cmp(&other.zones_apart))
            .then(self.battery_pct.total_cmp(&other.battery_pct))
            .then(other.speed.total_cmp(&self.speed))
    }
}

/// Removes the drone with the best score from `idle`; the first one wins a tie. `score` is called once per drone, and returns `None` for a
/// drone that must not take the order.
pub fn take_best<D>(idle: &mut Vec<D>, mut score: impl FnMut(&D) -> Option<Score>) -> Option<D> {
    let scores = (idle.iter().enumerate()).filter_map(|(place, drone)| Some((place, score(drone)?)));
    let (place, _) = scores.min_by(|a, b| a.1.best_first(&b.1))?;
    Some(idle.remove(place))
}

/// Oldest order first; each gets the best of the drones that have nothing to do. A drone that is on its way to a pick-up stays on it.
///
/// It breaks down at loads that [`Matching`](crate::Matching) takes easily: the oldest order is mostly far from the drone that happens to be free.
#[derive(Debug, Clone, Copy, Default)]
pub struct Greedy;

impl Policy for Greedy {
    fn plan(&self, snapshot: &Snapshot<'_>) -> Plan {
        let mut plan = Plan::default();
        let mut idle = Vec::new();
        let mut is_taken = vec![false; snapshot.orders.len()];
        for (index, drone) in snapshot.drones.iter().enumerate().filter(|(_, drone)| drone.is_ready()) {
            if let Heading::Pickup(order) = drone.heading {
                plan.pickups.push((order, index));
                is_taken[order] = true;
            } else {
                idle.push(index);
            }
        }
        for (index, order) in snapshot.orders.iter().enumerate() {
            if idle.is_empty() {
                break;
            }
            if is_taken[index] {
                continue;
            }
            if let Some(drone) = take_best(&mut idle, |&drone| score(snapshot.pairs, order, &snapshot.drones[drone])) {
                plan.pickups.push((index, drone));
            }
        }
        plan
    }
}

fn score(pairs: &dyn Pairs, order: &Order, drone: &Drone) -> Option<Score> {
    let pickup_km = drone.at.km_to(order.origin) + pairs.charge(order, drone)?.detour_km;
    let (zones_apart, battery_pct) = (pairs.zones_apart(order, drone), pairs.battery_pct(drone));
    Some(Score::new(pickup_km, RING_KM, zones_apart, battery_pct, drone.km_per_min))
}

#[cfg(test)]
mod tests {
    use super::{Score, take_best};

    #[test]
    fn ring_then_zone_then_battery_then_speed_then_place() {
        let score =
            |pickup_km, zones_apart, battery_pct, speed| Score::new(pickup_km, 0.2, zones_apart, battery_pct, speed);
        let mut idle = vec![
            ("farther", score(0.41, 0, 10.0, 9.0)),
            ("another zone", score(0.21, 1, 10.0, 9.0)),
            ("fuller", score(0.21, 0, 60.0, 9.0)),
            ("slower", score(0.39, 0, 50.0, 1.0)),
            ("first", score(0.39, 0, 50.0, 2.0)),
            ("second", score(0.21, 0, 50.0, 2.0)),
        ];
        let mut order = Vec::new();
        while let Some((name, _)) = take_best(&mut idle, |(name, score)| (*name != "farther").then_some(*score)) {
            order.push(name);
        }
        assert_eq!(order, ["first", "second", "slower", "fuller", "another zone"]);
        assert_eq!(idle.len(), 1);
    }
}
