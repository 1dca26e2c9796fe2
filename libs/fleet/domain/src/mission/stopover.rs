//! Finds the chargers via which a parcel reaches a distant destination, with a full charge at each.

use crate::delivery::Delivery;
use crate::energy::{EnergyModel, FULL_PCT, START_SLACK_KM};
use crate::geo::Point;
use crate::zones::ZonesConfig;

/// Maximum number of chargers considered. The search takes up to the square of this in routes, whose lengths are cached.
const CHARGERS_MAX: usize = 32;

/// Where a parcel goes from a charger.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum NextStop {
    Destination,
    Charger(Point),
}

/// The open chargers that lie closest to the line of `order`. They do not depend on the drone's position, so no drone is led in a circle.
pub(super) fn candidates(order: &Delivery, zones: &ZonesConfig) -> Vec<Point> {
    let open = zones.open_charge_points();
    let via_km = |at: Point| order.origin.distance_km(at) + at.distance_km(order.destination);
    let mut chargers: Vec<(f64, Point)> = open.map(|at| (via_km(at), at)).collect();
    chargers.sort_by(|a, b| a.0.total_cmp(&b.0));
    chargers.into_iter().take(CHARGERS_MAX).map(|(_, at)| at).collect()
}

/// The next stop after the charger `from`, on a route with the fewest stops; `None` if full batteries cannot deliver `order` from there.
pub(super) fn next_stop(from: Point, order: &Delivery, zones: &ZonesConfig, energy: EnergyModel) -> Option<NextStop> {
    let is_in_range = |km: f64| energy.feasible(FULL_PCT, START_SLACK_KM + km);
    // The straight line rules out far places without a search for the route.
    let flies = |from: Point, to: Point, further_km: f64| {
        is_in_range(from.distance_km(to) + further_km) && is_in_range(zones.way_km(from, to) + further_km)
    };
    let (_, home_km) = zones.nearest_charge(order.destination)?;
    let delivers = |at: &Point| flies(*at, order.destination, home_km);
    if delivers(&from) {
        return Some(NextStop::Destination);
    }
    // A breadth-first search, backwards from the destination.
    let (mut level, mut rest): (Vec<Point>, Vec<Point>) = candidates(order, zones).into_iter().partition(delivers);
    while !level.is_empty() {
        let reached = level.iter().copied().filter(|to| flies(from, *to, 0.0));
        if let Some(next) = reached.min_by(|a, b| zones.way_km(from, *a).total_cmp(&zones.way_km(from, *b))) {
            return Some(NextStop::Charger(next));
        }
        (level, rest) = rest.into_iter().partition(|at| level.iter().any(|to| flies(*at, *to, 0.0)));
    }
    None
}
