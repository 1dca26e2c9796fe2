//! `optimal`: [`matching`](super::matching) with a view to the orders to come. It adds:
//!
//! 1. *Anticipation*: ready drones without an order fly to where they cover the orders to come ([`coverage`](super::coverage)). Below overload this is by far
//!    the largest gain.
//! 2. *Onward*: a pair costs more the farther the order's destination is from the next open origin, up to a few minutes. Of two orders equally near, the drone
//!    takes the one that ends where others wait. This is one link of the chains of orders that Yang, Jaillet and Mahmassani look at.
//! 3. *Aside*: leaving an order costs more the farther its origin is from the nearest destination of another open order, up to a few minutes. No drone will
//!    come by there later, so it is taken while one is near.
//! 4. *Ageing*: leaving an order costs more the longer it has waited. A small mean alone would let remote orders wait very long.
//! 5. *Short orders first under a backlog*: while more than `backlog_per_drone` orders per drone are open, a share of the loaded leg counts as cost. This rule
//!    is the best for the mean on one machine (W. Smith, *Various optimizers for single-stage production*, 1956).

use assignment::{Grid, Stopped};

use super::coverage::{Guard, relax};
use super::matching::{MatchingSettings, least_cost, plan_of};
use crate::snapshot::{Heading, Plan, Policy, Snapshot};

/// Settings of [`Optimal`].
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct OptimalSettings {
    /// Settings of the matching.
    pub matching: MatchingSettings,
    /// Rounds of [`relax`] per plan. With 0, drones without an order stay where they are.
    pub coverage_rounds: usize,
    /// Busy drones that will be ready within this many minutes also count as covering demand.
    pub cover_ahead_min: f64,
    /// The share of a busy drone's time until it is ready that is added to its flight time when it covers demand. It is only a share
    /// because future orders do not arrive at once either.
    pub cover_delay: f64,
    /// A drone moves to a new waiting place only if that is farther away than this, which avoids very short flights.
    pub move_min_km: f64,
    /// Weight of the flight from an order's destination to the next open origin.
    pub onward: f64,
    /// That flight counts as at most so many minutes.
    pub onward_max_min: f64,
    /// Weight of the flight to an order's origin from the nearest destination of another open order.
    pub aside: f64,
    /// That flight counts as at most so many minutes.
    pub aside_max_min: f64,
    /// Cost of leaving an order unserved, in minutes per minute that it has waited.
    pub ageing: f64,
    /// Number of open orders per drone above which the loaded leg counts as cost.
    pub backlog_per_drone: f64,
    /// Share of the loaded leg's minutes that counts then.
    pub loaded_share: f64,
}

impl Default for OptimalSettings {
    fn default() -> Self {
        Self {
            matching: MatchingSettings { swap_gain_min: 0.3, ..MatchingSettings::default() },
            coverage_rounds: 2,
            cover_ahead_min: 10.0,
            cover_delay: 0.5,
            move_min_km: 0.0,
            onward: 0.3,
            onward_max_min: 5.0,
            aside: 0.5,
            aside_max_min: 10.0,
            ageing: 0.03,
            backlog_per_drone: 3.0,
            loaded_share: 0.5,
        }
    }
}

/// Matching with anticipation, a look onward, ageing, and short orders first under a backlog.
#[derive(Debug, Clone, Copy, Default)]
pub struct Optimal {
    /// Its settings.
    pub settings: OptimalSettings,
}

impl Policy for Optimal {
    fn plan(&self, snapshot: &Snapshot<'_>) -> Plan {
        match self.plan_within(snapshot, u64::MAX) {
            Ok(plan) => plan,
            // A limit of `u64::MAX` is never reached.
            Err(stopped) => unreachable!("{stopped}"),
        }
    }
}

impl Optimal {
    /// Computes the plan, but stops after about `limit` units of work. A unit is one candidate listed or one edge scanned, and takes a few
    /// nanoseconds plus the time of [`Pairs::extra_min`](crate::Pairs::extra_min). Unlike a timeout, this limit keeps the plan independent
    /// of the machine's load.
    ///
    /// # Errors
    /// [`Stopped`] at the limit.
    pub fn plan_within(&self, snapshot: &Snapshot<'_>, limit: u64) -> Result<Plan, Stopped> {
        let settings = &self.settings;
        let orders = snapshot.orders.iter();
        let origins: Vec<(f64, f64)> = orders.clone().map(|order| (order.origin.x, order.origin.y)).collect();
        let destinations: Vec<(f64, f64)> = orders.map(|order| (order.destination.x, order.destination.y)).collect();
        let onward_km = nearest_other_km(&destinations, &origins);
        let aside_km = nearest_other_km(&origins, &destinations);
        // Which drone will fly there is not known, so the fastest one counts.
        let fastest = (snapshot.drones.iter()).fold(f64::MIN_POSITIVE, |most, drone| most.max(drone.km_per_min));
        let loaded_share = self.loaded_share(snapshot);
        let pairs = least_cost(
            snapshot,
            &settings.matching,
            limit,
            |order, drone| {
                let onward_min = (onward_km[order] / drone.km_per_min).min(settings.onward_max_min);
                let loaded_min = snapshot.pairs.loaded_km(&snapshot.orders[order]) / drone.km_per_min;
                settings.onward * onward_min + loaded_share * loaded_min
            },
            |order| {
                let waited_min = (snapshot.now_min - snapshot.orders[order].placed_min).max(0.0);
                let aside_min = (aside_km[order] / fastest).min(settings.aside_max_min);
                let urgency_min = snapshot.pairs.patience_min(&snapshot.orders[order]);
                settings.ageing * waited_min + settings.aside * aside_min + urgency_min
            },
        )?;
        let mut plan = plan_of(snapshot, pairs);
        plan.moves = self.moves(snapshot, &plan);
        Ok(plan)
    }
}

/// For each point of `from`, the distance to the nearest point of `to` with a different index. Infinite if there is none.
fn nearest_other_km(from: &[(f64, f64)], to: &[(f64, f64)]) -> Vec<f64> {
    // If the grid rejects a coordinate, an empty grid is used. All distances are then infinite, so the term is the same for all orders.
    let grid = Grid::new(to).unwrap_or_default();
    (from.iter().enumerate())
        .map(|(index, &(x, y))| {
            grid.nearest(x, y).find(|near| near.index != index).map_or(f64::INFINITY, |near| near.distance())
        })
        .collect()
}

impl Optimal {
    /// The share of loaded legs that counts now.
    #[expect(clippy::cast_precision_loss, reason = "counts are far below 2^52")]
    fn loaded_share(&self, snapshot: &Snapshot<'_>) -> f64 {
        let is_backlog = snapshot.orders.len() as f64 > self.settings.backlog_per_drone * snapshot.drones.len() as f64;
        if is_backlog { self.settings.loaded_share } else { 0.0 }
    }

    /// Waiting places for the drones that `plan` leaves without an order.
    fn moves(&self, snapshot: &Snapshot<'_>, plan: &Plan) -> Vec<(usize, crate::geometry::Point)> {
        let settings = &self.settings;
        if settings.coverage_rounds == 0 || snapshot.demand.points.is_empty() {
            return Vec::new();
        }
        let mut has_order = vec![false; snapshot.drones.len()];
        for &(_, drone) in plan.pickups.iter().chain(&plan.promised) {
            has_order[drone] = true;
        }
        let (who, mut guards): (Vec<usize>, Vec<Guard>) = (snapshot.drones.iter().enumerate())
            .filter(|(index, drone)| !has_order[*index] && drone.ready_in_min <= settings.cover_ahead_min)
            .map(|(index, drone)| {
                let at = match drone.heading {
                    Heading::Place(place) => place,
                    Heading::Nowhere | Heading::Pickup(_) => drone.at,
                };
                let guard = Guard {
                    at,
                    delay_km: settings.cover_delay * drone.ready_in_min * drone.km_per_min,
                    is_movable: drone.is_ready(),
                };
                (index, guard)
            })
            .unzip();
        relax(&mut guards, snapshot.demand, settings.coverage_rounds);
        (who.into_iter().zip(guards))
            .filter(|(_, guard)| guard.is_movable)
            .filter(|&(index, guard)| snapshot.drones[index].at.km_to(guard.at) > settings.move_min_km)
            .map(|(index, guard)| (index, guard.at))
            .collect()
    }
}
