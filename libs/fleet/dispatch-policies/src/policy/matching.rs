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
//! - *Lazy ways*: where ways round no-fly zones must be searched, pairs start at the cost of the straight line. The chosen pairs get their real
//!   costs, and the matching is repaired, until all chosen pairs have them. Real costs are never lower, so that matching is the best one.
//! - *More candidates*: in a large fleet, orders from one shop all list the same nearest drones. An order that gets none of them also lists
//!   the nearest unused one, and the matching is repaired (column generation).
//! - U is so large that as many orders as possible are matched. Costs decide which of them wait.
//!
//! Repeated matching of all idle drones with all waiting orders is the policy MYOPT of J. Yang, P. Jaillet, H. Mahmassani, *Real-time multivehicle truckload
//! pickup and delivery problems*, Transportation Science 38 (2004), 135–148, without its look at following loads.

use assignment::{COST_MAX, ColumnId, RowId, Solver, Stopped};

use super::candidates::{Candidate, Nearest, Precision, candidate};
use super::sites::Sites;
use crate::snapshot::{Drone, Plan, Policy, Snapshot};

/// An order lists its candidates again, by their real ways, once this many of the nearest by the straight line have a detour.
const DETOURED_MAX: usize = 8;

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
        Self { look_ahead_min: 60.0, swap_gain_min: 0.1, candidates: 32, unserved_min: 10_000.0 }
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
    #[expect(clippy::cast_possible_truncation, reason = "`as` saturates; what is out of range is cut off there")]
    let rounded = (minutes * 60_000.0).round() as i64;
    rounded.clamp(-COST_MAX, COST_MAX)
}

/// The plan of these pairs: ready drones fly, orders of the others are promised.
pub(super) fn plan_of(snapshot: &Snapshot<'_>, pairs: Vec<(usize, usize)>) -> Plan {
    let (pickups, promised) = pairs.into_iter().partition(|&(_, drone)| snapshot.drones[drone].is_ready());
    Plan { pickups, promised, moves: Vec::new() }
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
    let eligible: Vec<usize> = (0..snapshot.drones.len())
        .filter(|&drone| snapshot.drones[drone].ready_in_min <= settings.look_ahead_min)
        .collect();
    let columns: Vec<ColumnId> =
        eligible.iter().map(|_| solver.add_column().expect("fleets are below 2^22 drones")).collect();
    let problem = Problem {
        near: Nearest::new(snapshot, &eligible, settings.candidates),
        snapshot,
        settings,
        eligible,
        columns,
        terms,
        patience,
    };
    let (mut rows, left) = problem.add_rows(&mut solver, limit)?;
    let mut left = left.saturating_sub(solver.solve_within(left)?.work);
    while (snapshot.pairs.is_slow() && problem.correct(&mut solver, &mut rows)) || problem.widen(&mut solver, &mut rows)
    {
        left = left.saturating_sub(solver.solve_within(left)?.work);
    }
    // In a solver that is new, the slots of columns are 0, 1, 2, … as they were added.
    let pair = |row: &Row| Some((row.order, problem.eligible[solver.column_of(row.id)?.slot()]));
    Ok(rows.iter().filter_map(pair).collect())
}

/// An order in the solver.
struct Row {
    order: usize,
    id: RowId,
    /// Its candidates. They are kept only while some may have too low a cost, or more may be added.
    listed: Vec<Candidate>,
    /// How many of them turned out to have a detour.
    detoured: usize,
}

/// A snapshot in the solver's terms.
struct Problem<'a, T, P> {
    snapshot: &'a Snapshot<'a>,
    settings: &'a MatchingSettings,
    /// The drones that take part, and their columns.
    eligible: Vec<usize>,
    columns: Vec<ColumnId>,
    near: Nearest,
    terms: T,
    patience: P,
}

impl<T: Fn(usize, &Drone) -> f64, P: Fn(usize) -> f64> Problem<'_, T, P> {
    /// Adds a row for each order. Returns them, and what is left of `limit`.
    fn add_rows(&self, solver: &mut Solver, limit: u64) -> Result<(Vec<Row>, u64), Stopped> {
        let is_lazy = self.snapshot.pairs.is_slow();
        let precision = if is_lazy { Precision::LowerBound } else { Precision::Exact };
        let (mut listed, mut costs, mut left) = (Vec::new(), Vec::new(), limit);
        let orders = self.snapshot.orders.len();
        let add = |order: usize| {
            let looked_at = self.list(order, precision, &mut listed);
            left = left.checked_sub(looked_at as u64).ok_or(Stopped { work: limit, left: orders - order })?;
            costs.clear();
            costs.extend(self.costs(&listed));
            // The columns were just added and costs are cut to the range.
            let id = solver.add_row(self.unserved(order), &costs).expect("backlogs are below 2^22 orders");
            Ok(Row {
                order,
                id,
                listed: if is_lazy || self.near.is_selective() { listed.clone() } else { Vec::new() },
                detoured: 0,
            })
        };
        let rows = (0..orders).map(add).collect::<Result<_, _>>()?;
        Ok((rows, left))
    }

    /// Adds a different unused drone to each row whose ready candidates all went to other rows. Returns whether any was added.
    fn widen(&self, solver: &mut Solver, rows: &mut [Row]) -> bool {
        if !self.near.is_selective() {
            return false;
        }
        let drone = |place: usize| &self.snapshot.drones[self.eligible[place]];
        let mut is_used = vec![false; self.eligible.len()];
        for column in rows.iter().filter_map(|row| solver.column_of(row.id)) {
            is_used[column.slot()] = true;
        }
        let is_crowded_out = |row: &Row| {
            let mut ready = row.listed.iter().filter(|listed| drone(listed.place).is_ready());
            solver.column_of(row.id).is_none_or(|column| !drone(column.slot()).is_ready())
// A shorter list has all feasible drones already.
&& ready.clone().count() + row.detoured >= self.settings.candidates
&& ready.all(|listed| is_used[listed.place])
        };
        let crowded_out: Vec<_> =
            (rows.iter_mut().filter(|row| is_crowded_out(row))).map(|row| (solver.value(row.id), row)).collect();
        if crowded_out.is_empty() {
            return false;
        }
        let unused: Vec<_> = (0..is_used.len())
            .filter(|&place| !is_used[place] && drone(place).is_ready())
            .map(|place| (place, drone(place).at))
            .collect();
        let Some(sites) = Sites::new(&unused, self.settings.candidates) else {
            return false;
        };
        let mut added = 0;
        for (value, row) in crowded_out {
            if added == unused.len() {
                break;
            }
            let nearest = (sites.nearest(self.snapshot.orders[row.order].origin, row.order))
                .filter(|&(_, place)| !is_used[place])
                .find_map(|(_, place)| self.candidate(row.order, place, Precision::Exact));
            if let Some(found) = nearest.filter(|found| milliseconds(found.minutes) < value) {
                let edge = (self.columns[found.place], milliseconds(found.minutes));
                solver.add_candidates(row.id, &[edge]).expect("the row and its column are there");
                row.listed.push(found);
                is_used[found.place] = true;
                added += 1;
            }
        }
        added > 0
    }

    /// Gives the chosen pairs their real costs. Returns whether any has changed.
    fn correct(&self, solver: &mut Solver, rows: &mut [Row]) -> bool {
        let mut changed: Vec<&Row> = Vec::new();
        for row in rows {
            let chosen = solver.column_of(row.id).map(ColumnId::slot);
            let Some(index) = row.listed.iter().position(|listed| Some(listed.place) == chosen) else {
                continue;
            };
            if self.make_exact(row, index) {
                self.correct_next_choice(solver, row);
                changed.push(row);
            }
        }
        for row in &changed {
            let costs: Vec<_> = self.costs(&row.listed).collect();
            (solver.set_row(row.id, self.unserved(row.order), &costs)).expect("the row and its columns are there");
        }
        !changed.is_empty()
    }

    /// Finds the real cost of the drone that a row would take at the present prices, which saves repairs.
    fn correct_next_choice(&self, solver: &Solver, row: &mut Row) {
        loop {
            if self.near.is_selective() && row.detoured >= DETOURED_MAX {
                // A drone that is not listed may be nearer, such as one on this side of a wall.
                self.list(row.order, Precision::Exact, &mut row.listed);
                return;
            }
            let priced = self.costs(&row.listed).map(|(column, cost)| cost + solver.price(column));
            let best = priced.enumerate().min_by_key(|(_, cost)| *cost);
            if !best.is_some_and(|(index, _)| self.make_exact(row, index)) {
                return;
            }
        }
    }

    /// Gives a candidate its real cost, or removes it if the pair is not allowed. Returns whether that changes the row.
    fn make_exact(&self, row: &mut Row, index: usize) -> bool {
        let bound = row.listed[index];
        if bound.precision == Precision::Exact {
            return false;
        }
        let exact = self.candidate(row.order, bound.place, Precision::Exact);
        match exact {
            Some(exact) => row.listed[index] = exact,
            None => _ = row.listed.swap_remove(index),
        }
        let is_changed = exact.is_none_or(|exact| milliseconds(exact.minutes) != milliseconds(bound.minutes));
        row.detoured += usize::from(is_changed);
        is_changed
    }

    fn list(&self, order: usize, precision: Precision, listed: &mut Vec<Candidate>) -> usize {
        (self.near).list(self.snapshot, order, |place| self.candidate(order, place, precision), listed)
    }

    fn candidate(&self, order: usize, place: usize, precision: Precision) -> Option<Candidate> {
        let drone = self.eligible[place];
        let mut found = candidate(self.snapshot, order, (place, drone), self.settings.swap_gain_min, precision)?;
        found.minutes += (self.terms)(order, &self.snapshot.drones[drone]);
        Some(found)
    }

    fn costs<'a>(&'a self, listed: &'a [Candidate]) -> impl Iterator<Item = (ColumnId, i64)> + 'a {
        (listed.iter()).map(|listed| (self.columns[listed.place], milliseconds(listed.minutes)))
    }

    fn unserved(&self, order: usize) -> i64 {
        milliseconds(self.settings.unserved_min + (self.patience)(order))
    }
}
