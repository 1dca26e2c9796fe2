//! `matching`: all orders at once, at the least total cost, over drones that are ready and drones that soon will be.
//!
//! Rows are open orders, columns are drones. With a(o, d) the minutes until drone d, after what it does now, can be at the origin of order o,
//!
//! > cost(o, d) = a(o, d) + extra(o, d) − gain · \[d is on its way to o already\] + terms(o, d)
//!
//! and an order without a drone costs U + patience(o). [`assignment::Solver`] minimises the sum exactly, in milliseconds. `terms` and `patience` are 0 here;
//! [`Optimal`](crate::Optimal) adds some.
//!
//! - *Look-ahead*: a drone that delivers next door in two minutes is better than an idle one ten minutes away. An order matched with a drone that is not
//!   ready waits, and the next plan may decide otherwise.
//! - *Swaps*: orders may change drones until the pick-up. A swap must bring a minimum gain, so that drones do not turn around to save a few
//!   seconds.
//! - U is so large that as many orders as possible are matched. Costs decide which of them wait.
//!
//! Repeated matching of all idle drones with all waiting orders is the policy MYOPT of J. Yang, P. Jaillet, H. Mahmassani, *Real-time multivehicle truckload
//! pickup and delivery problems*, Transportation Science 38 (2004), 135–148, without its look at following loads.

use assignment::{COST_MAX, ColumnId, Grid, RowId, Solver, Stopped};

use crate::snapshot::{Drone, Heading, Plan, Policy, Snapshot};

/// With up to this many drones, every drone is a candidate for every order. With more, each order lists only its nearest drones.
const DENSE_MAX: usize = 256;

/// With no-fly zones the nearest drone by the straight line need not be the nearest by the way. So this many more drones are looked at once an order has
/// all its candidates.
const DETOURS_MAX: usize = 256;

/// Settings of [`Matching`].
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct MatchingSettings {
    /// Drones that are ready within so many minutes take part.
    pub look_ahead_min: f64,
    /// Minutes that a swap must save.
    pub swap_gain_min: f64,
    /// Candidates per order in fleets of more than 256 drones. An order lists this many ready drones and this many busy ones, those with
    /// the shortest route to the pick-up.
    pub candidates: usize,
    /// The cost of leaving an order unserved, in minutes. It should exceed any acceptable cost of serving the order.
    pub unserved_min: f64,
}

impl Default for MatchingSettings {
    fn default() -> Self {
        Self {
            look_ahead_min: 60.0,
            swap_gain_min: 0.1,
            candidates: 32,
            unserved_min: 10_000.0,
        }
    }
}

/// Exact minimum-cost matching with look-ahead and swaps.
#[derive(Debug, Clone, Copy, Default)]
pub struct Matching {
    /// Its settings.
    pub settings: MatchingSettings,
}

impl Policy for Matching {
    fn plan(&self, snapshot: &Snapshot<'_>) -> Plan {
        match least_cost(snapshot, &self.settings, u64::MAX, |_, _| 0.0, |_| 0.0) {
            Ok(pairs) => plan_of(snapshot, pairs),
            // A limit of `u64::MAX` is never reached.
            Err(stopped) => unreachable!("{stopped}"),
        }
    }
}

/// Minutes as the solver's integers: milliseconds, within its range.
pub(super) fn milliseconds(minutes: f64) -> i64 {
    #[expect(
        clippy::cast_possible_truncation,
        reason = "`as` saturates; what is out of range is cut off there"
    )]
    let rounded = (minutes * 60_000.0).round() as i64;
    rounded.clamp(-COST_MAX, COST_MAX)
}

/// A candidate drone for an order. `place` is its index among the drones that take part in the matching.
#[derive(Debug, Clone, Copy)]
struct Candidate {
    place: usize,
    /// The way to the pick-up beyond the straight line.
    detour_km: f64,
    /// The cost of the pair without further terms.
    minutes: f64,
}

/// The drone at `place` as a candidate for an order, if the pair is allowed.
fn candidate(
    snapshot: &Snapshot<'_>,
    order: usize,
    (place, drone): (usize, usize),
    swap_gain_min: f64,
) -> Option<Candidate> {
    let (o, d) = (&snapshot.orders[order], &snapshot.drones[drone]);
    let charge = snapshot.pairs.charge(o, d)?;
    let kept = if d.heading == Heading::Pickup(order) {
        swap_gain_min
    } else {
        0.0
    };
    Some(Candidate {
        place,
        detour_km: charge.detour_km,
        minutes: d.minutes_to(o.origin) + charge.extra_min - kept,
    })
}

/// The plan of these pairs: ready drones fly, orders of the others are promised.
pub(super) fn plan_of(snapshot: &Snapshot<'_>, pairs: Vec<(usize, usize)>) -> Plan {
    let (pickups, promised) = pairs
        .into_iter()
        .partition(|&(_, drone)| snapshot.drones[drone].is_ready());
    Plan {
        pickups,
        promised,
        moves: Vec::new(),
    }
}

/// The pairs (order, drone) of least total cost. `terms` are added to a pair's cost, `patience` to the cost of leaving an order unserved.
///
/// # Errors
/// [`Stopped`] after about `limit` candidates listed and edges scanned.
///
/// # Panics
/// With more than 2²² orders or drones, the solver's limit.
pub(super) fn least_cost(
    snapshot: &Snapshot<'_>,
    settings: &MatchingSettings,
    limit: u64,
    terms: impl Fn(usize, &Drone) -> f64,
    patience: impl Fn(usize) -> f64,
) -> Result<Vec<(usize, usize)>, Stopped> {
    let mut solver = Solver::new();
    let taking: Vec<usize> = (0..snapshot.drones.len())
        .filter(|&drone| snapshot.drones[drone].ready_in_min <= settings.look_ahead_min)
        .collect();
    let columns: Vec<ColumnId> = taking
        .iter()
        .map(|_| solver.add_column().expect("fleets are below 2^22 drones"))
        .collect();
    let near = Nearest::new(snapshot, &taking, settings.candidates);
    let mut listed = Vec::new();
    let mut costs = Vec::new();
    let mut left = limit;
    let rows = (0..snapshot.orders.len())
        .map(|index| {
            let one = |place: usize| candidate(snapshot, index, (place, taking[place]), settings.swap_gain_min);
            let looked_at = near.list(snapshot, index, one, &mut listed);
            left = left.checked_sub(looked_at as u64).ok_or(Stopped {
                work: limit,
                left: snapshot.orders.len() - index,
            })?;
            costs.clear();
            costs.extend(listed.iter().map(|listed| {
                let cost = listed.minutes + terms(index, &snapshot.drones[taking[listed.place]]);
                (columns[listed.place], milliseconds(cost))
            }));
            let unserved = milliseconds(settings.unserved_min + patience(index));
            // The columns were just added and costs are cut to the range.
            Ok(solver
                .add_row(unserved, &costs)
                .expect("backlogs are below 2^22 orders"))
        })
        .collect::<Result<Vec<RowId>, Stopped>>()?;
    solver.solve_within(left)?;
    let place_of = |row: RowId| solver.column_of(row).map(ColumnId::slot);
    // In a solver that is new, the slots of columns are 0, 1, 2, … as they were added.
    let pairs = (rows.iter().enumerate()).filter_map(|(order, &row)| Some((order, taking[place_of(row)?])));
    Ok(pairs.collect())
}

/// Which drones an order's row lists.
struct Nearest {
    /// One grid of the ready drones and one of the busy drones, each with their indices among those taking part. `None` for small fleets.
    grids: Option<[(Grid, Vec<usize>); 2]>,
    /// Per order, the place of the drone that is on its way to it.
    coming: Vec<Option<usize>>,
    /// How many take part.
    taking: usize,
    count: usize,
}

impl Nearest {
    fn new(snapshot: &Snapshot<'_>, taking: &[usize], count: usize) -> Self {
        let mut coming = vec![None; snapshot.orders.len()];
        for (place, &drone) in taking.iter().enumerate() {
            if let Heading::Pickup(order) = snapshot.drones[drone].heading {
                coming[order] = Some(place);
            }
        }
        let grid = |is_ready: bool| {
            let places: Vec<usize> = (0..taking.len())
                .filter(|&place| snapshot.drones[taking[place]].is_ready() == is_ready)
                .collect();
            let points: Vec<(f64, f64)> = places
                .iter()
                .map(|&place| snapshot.drones[taking[place]].at)
                .map(|at| (at.x, at.y))
                .collect();
            Grid::new(&points).ok().map(|grid| (grid, places))
        };
        let is_small = taking.len() <= DENSE_MAX;
        // If a grid rejects a coordinate (not finite), every drone is a candidate for every order, as in a small fleet.
        let grids = (!is_small).then(|| Some([grid(true)?, grid(false)?])).flatten();
        Self {
            grids,
            coming,
            taking: taking.len(),
            count,
        }
    }

    /// Fills `listed` with an order's candidates. `one` turns a drone's index into a candidate. Returns the number of drones examined.
    fn list(
        &self,
        snapshot: &Snapshot<'_>,
        order: usize,
        one: impl Fn(usize) -> Option<Candidate>,
        listed: &mut Vec<Candidate>,
    ) -> usize {
        listed.clear();
        let Some(grids) = &self.grids else {
            listed.extend((0..self.taking).filter_map(one));
            return self.taking;
        };
        let origin = snapshot.orders[order].origin;
        let mut looked_at = 0;
        for (grid, places) in grids {
            let near = grid.nearest(origin.x, origin.y);
            let fit = near.filter_map(|near| Some((near.distance(), one(places[near.index])?)));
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
