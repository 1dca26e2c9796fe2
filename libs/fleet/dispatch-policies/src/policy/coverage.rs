//! Where idle drones should wait: a k-median of the orders to come.
//!
//! Guards g (drones) cover points z of demand with weights w. Each z is served by the guard with the least reach(g, z) = delay + distance, and the best places
//! minimise Σ w · reach. This is the k-median problem (S. Hakimi, *Optimum locations of switching centers*, Operations Research 12 (1964), 450–459).
//!
//! The search starts from where the drones are, or already fly to, and alternates as L. Cooper does (*Location-allocation problems*, Operations Research 11
//! (1963), 331–343): assign each point to its nearest guard, then move each guard towards the median of its points by a step of E. Weiszfeld (1937). The next
//! plan continues from there, so one or two rounds per plan are enough.
//!
//! Drones that will be ready soon cover too, from where they will be, with the time until then as delay. They are not moved.

use assignment::Grid;

use crate::geometry::Point;
use crate::snapshot::Demand;

/// Lower bound on the distances in Weiszfeld's step, which divides by them. It is small compared with a typical flight.
const NEAR_KM: f64 = 0.2;
/// Up to this many guards, comparing a point with all of them is cheaper than a grid.
const COMPARED_MAX: usize = 128;

/// Battery that a flight to a waiting place leaves above the level at which the drone charges, percent.
const HEADROOM_PCT: f64 = 2.0;

/// A level up to this one limits no flight. A charged drone is past half way when it gets there, so it does not turn back, and a low one
/// is of more use once it has charged. Percent.
const HARMLESS_FLOOR_PCT: f64 = 50.0;

/// Even demand is a lattice with this many points per side.
pub const LATTICE: u32 = 20;

/// How far a drone may fly towards a waiting place, in km, if it is sent to charge at `floor_pct`. The flight must end above a high
/// floor, or the drone would shuttle between its place and a charger for ever.
#[must_use]
pub fn spare_km(battery_pct: f64, floor_pct: f64, per_km_pct: f64) -> f64 {
    if floor_pct <= HARMLESS_FLOOR_PCT {
        return f64::INFINITY;
    }
    let spare_pct = battery_pct - floor_pct - HEADROOM_PCT;
    if spare_pct > 0.0 { spare_pct / per_km_pct } else { 0.0 }
}

/// A drone that covers demand.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Guard {
    /// Where it waits, or will be.
    pub at: Point,
    /// Added to every distance from this drone: a penalty for the time until it is ready, expressed as km of flight.
    pub delay_km: f64,
    /// Whether it can be sent elsewhere.
    pub is_movable: bool,
}

impl Guard {
    fn reach_km(&self, point: Point) -> f64 {
        self.delay_km + self.at.km_to(point)
    }
}

/// The first guard with the least reach, and the reach.
fn nearest(guards: &[Guard], point: Point) -> Option<(usize, f64)> {
    guards.iter().map(|guard| guard.reach_km(point)).enumerate().min_by(|a, b| a.1.total_cmp(&b.1))
}

/// A grid of the guards, if they are many. [`nearest_in`] relies on delays that are not negative.
fn grid_of(guards: &[Guard]) -> Option<Grid> {
    if guards.len() <= COMPARED_MAX || !guards.iter().all(|guard| guard.delay_km >= 0.0) {
        return None;
    }
    let points: Vec<(f64, f64)> = guards.iter().map(|guard| (guard.at.x, guard.at.y)).collect();
    Grid::new(&points).ok()
}

/// The same as [`nearest`]. It stops at the first guard whose distance alone exceeds the best reach.
fn nearest_in(grid: &Grid, guards: &[Guard], point: Point) -> Option<(usize, f64)> {
    let mut best: Option<(usize, f64)> = None;
    for near in grid.nearest(point.x, point.y) {
        if best.is_some_and(|(_, least_km)| near.distance() > least_km) {
            break;
        }
        let reach_km = guards[near.index].reach_km(point);
        if best.is_none_or(|(index, least_km)| (reach_km, near.index) < (least_km, index)) {
            best = Some((near.index, reach_km));
        }
    }
    best
}

/// Mean reach of the demand, in km: the quantity that [`relax`] reduces. `None` without guards or demand.
#[must_use]
pub fn mean_reach_km(guards: &[Guard], demand: &Demand) -> Option<f64> {
    let mut sum = 0.0;
    let mut weights = 0.0;
    for &(point, weight) in &demand.points {
        sum += weight * nearest(guards, point)?.1;
        weights += weight;
    }
    (weights > 0.0).then(|| sum / weights)
}

/// Moves guards that can be moved towards a better cover, `rounds` times.
pub fn relax(guards: &mut [Guard], demand: &Demand, rounds: usize) {
    if !guards.iter().any(|guard| guard.is_movable) {
        return;
    }
    // Per guard: Σ w/d, Σ w·x/d, Σ w·y/d of its points.
    let mut pulls = vec![(0.0, 0.0, 0.0); guards.len()];
    for _ in 0..rounds {
        pulls.fill((0.0, 0.0, 0.0));
        let grid = grid_of(guards);
        for &(point, weight) in &demand.points {
            let found = match &grid {
                Some(grid) => nearest_in(grid, guards, point),
                None => nearest(guards, point),
            };
            let Some((index, _)) = found else {
                continue;
            };
            let share = weight / guards[index].at.km_to(point).max(NEAR_KM);
            let pull = &mut pulls[index];
            pull.0 += share;
            pull.1 += share * point.x;
            pull.2 += share * point.y;
        }
        for (guard, pull) in guards.iter_mut().zip(&pulls) {
            if guard.is_movable && pull.0 > 0.0 {
                guard.at = Point::new(pull.1 / pull.0, pull.2 / pull.0);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// Whole coordinates and delays make many ties.
        #[test]
        fn a_grid_finds_the_guard_that_comparing_all_finds(
            guards in vec((0..20_u8, 0..20_u8, 0..6_u8), COMPARED_MAX + 1..300),
            (x, y) in (-5..25_i8, -5..25_i8),
        ) {
            let guard = |&(x, y, delay_km): &(u8, u8, u8)| Guard {
                at: Point::new(x.into(), y.into()),
                delay_km: delay_km.into(),
                is_movable: true,
            };
            let guards: Vec<Guard> = guards.iter().map(guard).collect();
            let (grid, point) = (grid_of(&guards).unwrap(), Point::new(x.into(), y.into()));
            prop_assert_eq!(nearest_in(&grid, &guards, point), nearest(&guards, point));
        }
    }
}
