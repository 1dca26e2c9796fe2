//! Sizes the active fleet: wakes parked drones at once, and retires a surplus after a delay.

pub(crate) mod rule;

use domain::drone::{Drone, DroneStatus};
use kv_client::KvError;

use crate::fleet::{Change, DroneChange};
use crate::limits::RETIRE_AFTER_SEC;
use crate::policy::{Plan, Policy, Snapshot};
use crate::state::State;

#[derive(Default)]
pub(crate) struct Scale {
    /// Since when too many drones have been active, Unix seconds.
    surplus_since: Option<f64>,
}

impl Scale {
    /// Retires drones once there have been too many for a while.
    pub(crate) async fn retire(&mut self, state: &mut State) -> Result<(), KvError> {
        let Some(autoscale) = state.parts.rules.autoscale else {
            return Ok(());
        };
        let now = state.now();
        let pending = state.mirror.pending_by_type(|_| true);
        let mut changes = rule::plan_retire(&scalable(state), &pending, autoscale);
        // A heavier drone may have been woken for a lighter order.
        changes.retain(|change| {
            let kind = state.mirror.drones[&change.drone_id].record.kind;
            !pending.keys().any(|parcel| state.parts.rules.carries(kind, *parcel))
        });
        if changes.is_empty() {
            self.surplus_since = None;
            return Ok(());
        }
        // A clock that jumped back must not keep the surplus flying until it has caught up.
        let since = self.surplus_since.map_or(now, |since| since.min(now));
        self.surplus_since = Some(since);
        if now - since < RETIRE_AFTER_SEC {
            return Ok(());
        }
        state.change_drones(changes).await.map(drop)
    }
}

/// Wakes drones if the active fleet is too small for the waiting orders, and all of them without autoscaling.
pub(crate) async fn wake(state: &mut State) -> Result<(), KvError> {
    // Another drone does not help a requested order, and would use up `DRONE_POOL_MAX`.
    let pending = || state.mirror.pending_by_type(|order| state.mirror.requested_drone(order).is_none());
    let changes = match state.parts.rules.autoscale {
        Some(autoscale) => rule::plan_wake(&scalable(state), &pending(), autoscale),
        None => wakeable(state).map(|drone| DroneChange::new(drone, Change::Wake, "autoscaling is off")).collect(),
    };
    state.change_drones(changes).await.map(drop)
}

/// The parked drones to wake for the orders that `plan` leaves waiting, as far as `DRONE_POOL_MAX` allows.
pub(crate) fn plan<'a>(state: &State, snapshot: &Snapshot<'a>, plan: &mut Plan<'a>) -> Vec<DroneChange> {
    let rules = &state.parts.rules;
    // A plan at its limit may have left out pairs with active drones.
    let applies = state.parts.policy == Policy::Optimal
        && !snapshot.pending.is_empty()
        && plan.assignments.len() < rules.max_assign_per_round;
    let Some(autoscale) = rules.autoscale.filter(|_| applies) else {
        return Vec::new();
    };
    let parked: Vec<&Drone> = (snapshot.drones.iter().copied())
        .filter(|drone| is_parked(drone) && is_scalable(state, drone, snapshot.now))
        .collect();
    if parked.is_empty() {
        return Vec::new();
    }
    rule::wake_for_orders(snapshot, plan, &parked, autoscale.pool_max.saturating_sub(active(state)), rules)
}

/// The number of drones that count against `DRONE_POOL_MAX`.
pub(crate) fn active(state: &State) -> usize {
    scalable(state).iter().filter(|drone| drone.status.is_active() && !drone.stranded).count()
}

/// The parked drones that could fly.
pub(crate) fn wakeable(state: &State) -> impl Iterator<Item = &Drone> {
    let drones = state.mirror.drones.values().map(|stored| &stored.record);
    drones.filter(|drone| is_wakeable(state, drone))
}

pub(crate) fn is_wakeable(state: &State, drone: &Drone) -> bool {
    is_parked(drone) && !drone.stranded && is_scalable(state, drone, state.now())
}

/// Returns whether a drone was woken.
pub(crate) async fn apply(state: &mut State, changes: Vec<DroneChange>) -> Result<bool, KvError> {
    Ok(!state.change_drones(changes).await?.is_empty())
}

fn is_parked(drone: &Drone) -> bool {
    matches!(drone.status, DroneStatus::Inactive | DroneStatus::Retiring)
}

/// Whether a new order could only join the queue: others wait already, and no drone is free or can be woken.
pub(crate) fn is_saturated(state: &State) -> bool {
    let is_spare = |drone: &Drone| drone.is_available() || is_parked(drone);
    state.mirror.pending().next().is_some() && !scalable(state).into_iter().any(is_spare)
}

/// The drones that fleet sizing counts and changes. Withheld, faulty and grounded ones are left out, so others replace them.
fn scalable(state: &State) -> Vec<&Drone> {
    let drones = state.mirror.drones.values().map(|stored| &stored.record);
    let now = state.now();
    drones.filter(|drone| is_scalable(state, drone, now)).collect()
}

fn is_scalable(state: &State, drone: &Drone, now: f64) -> bool {
    !state.withholds(drone)
        && !state.is_faulty(drone)
        && !state.is_under_mission_rule(drone, now)
        && !state.is_parked_and_silent(drone)
}
