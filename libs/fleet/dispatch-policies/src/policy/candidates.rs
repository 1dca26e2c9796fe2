//! Which drones an order is compared with in a matching.

use super::sites::Sites;
use crate::geometry::Point;
use crate::snapshot::{Heading, Snapshot};

/// With up to this many drones, every drone is a candidate for every order. With more, each order lists only its nearest drones.
const DENSE_MAX: usize = 256;

/// With no-fly zones the nearest drone by the straight line need not be the nearest by the way. So this many more drones are looked at once an order has
/// all its candidates.
const DETOURS_MAX: usize = 256;

/// How well the cost of a pair is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Precision {
    /// By the straight line.
    LowerBound,
    Exact,
}

/// A candidate drone for an order. `place` is its index among the drones that take part in the matching.
#[derive(Debug, Clone, Copy)]
pub(super) struct Candidate {
    pub(super) place: usize,
    /// The way to the pick-up beyond the straight line.
    detour_km: f64,
    /// The cost of the pair.
    pub(super) minutes: f64,
    pub(super) precision: Precision,
}

/// The drone at `place` as a candidate for an order, if the pair is allowed.
pub(super) fn candidate(
    snapshot: &Snapshot<'_>,
    order: usize,
    (place, drone): (usize, usize),
    swap_gain_min: f64,
    precision: Precision,
) -> Option<Candidate> {
    let (o, d) = (&snapshot.orders[order], &snapshot.drones[drone]);
    let charge = match precision {
        Precision::LowerBound => snapshot.pairs.least_charge(o, d)?,
        Precision::Exact => snapshot.pairs.charge(o, d)?,
    };
    let kept = if d.heading == Heading::Pickup(order) { swap_gain_min } else { 0.0 };
    Some(Candidate {
        place,
        detour_km: charge.detour_km,
        minutes: d.minutes_to(o.origin) + charge.extra_min - kept,
        precision,
    })
}

/// Which drones an order's row lists.
pub(super) struct Nearest {
    /// The ready drones and the busy drones, as indices among those taking part. `None` for small fleets.
    grids: Option<[Sites; 2]>,
    /// Per order, the place of the drone that is on its way to it.
    coming: Vec<Option<usize>>,
    /// How many take part.
    eligible: usize,
    count: usize,
}

impl Nearest {
    pub(super) fn new(snapshot: &Snapshot<'_>, eligible: &[usize], count: usize) -> Self {
        let mut coming = vec![None; snapshot.orders.len()];
        for (place, &drone) in eligible.iter().enumerate() {
            if let Heading::Pickup(order) = snapshot.drones[drone].heading {
                coming[order] = Some(place);
            }
        }
        let grid = |is_ready: bool| {
            let drones: Vec<(usize, Point)> = (eligible.iter().map(|&drone| &snapshot.drones[drone]).enumerate())
                .filter(|(_, drone)| drone.is_ready() == is_ready)
                .map(|(place, drone)| (place, drone.at))
                .collect();
            Sites::new(&drones, count)
        };
        let is_small = eligible.len() <= DENSE_MAX;
        // If a grid rejects a coordinate (not finite), every drone is a candidate for every order, as in a small fleet.
        let grids = (!is_small).then(|| Some([grid(true)?, grid(false)?])).flatten();
        Self { grids, coming, eligible: eligible.len(), count }
    }

    /// Whether an order lists only some of the drones.
    pub(super) fn is_selective(&self) -> bool {
        self.grids.is_some()
    }

    /// Fills `listed` with an order's candidates. `one` turns a drone's index into a candidate. Returns the number of drones examined.
    pub(super) fn list(
        &self,
        snapshot: &Snapshot<'_>,
        order: usize,
        one: impl Fn(usize) -> Option<Candidate>,
        listed: &mut Vec<Candidate>,
    ) -> usize {
        listed.clear();
        let Some(grids) = &self.grids else {
            listed.extend((0..self.eligible).filter_map(one));
            return self.eligible;
        };
        let origin = snapshot.orders[order].origin;
        let mut looked_at = 0;
        for sites in grids {
            let fit = (sites.nearest(origin, order)).filter_map(|(km, place)| Some((km, one(place)?)));
            looked_at += nearest_by_way(fit, self.count, listed);
        }
        // The drone on its way stays a candidate, however far: else a swap could cost minutes.
        if let Some(place) = self.coming[order].filter(|place| listed.iter().all(|listed| listed.place != *place)) {
            listed.extend(one(place));
        }
        looked_at
    }
}

/// Adds the `count` candidates with the shortest routes to `listed`. `fit` yields candidates with their straight distances, nearest first.
/// Returns the number of candidates examined.
fn nearest_by_way(fit: impl Iterator<Item = (f64, Candidate)>, count: usize, listed: &mut Vec<Candidate>) -> usize {
    let mut near: Vec<(f64, Candidate)> = Vec::with_capacity(count);
    let mut looked_at = 0;
    for (straight_km, candidate) in fit {
        looked_at += 1;
        let km = straight_km + candidate.detour_km;
        let place = near.partition_point(|(other_km, _)| *other_km <= km);
        if place < count {
            near.truncate(count - 1);
            near.insert(place, (km, candidate));
        }
        // A route is never shorter than the straight line, so no later drone can beat the listed ones.
        let is_full = near.len() == count && near.last().is_none_or(|(last_km, _)| *last_km <= straight_km);
        if is_full || looked_at >= count + DETOURS_MAX {
            break;
        }
    }
    listed.extend(near.into_iter().map(|(_, candidate)| candidate));
    looked_at
}
