//! Sizes the active fleet: wakes parked drones at once, and retires a surplus after a delay.

pub mod rule;

use domain::drone::{Drone, DroneStatus};
use kv_client::KvError;

use crate::limits::RETIRE_AFTER_SEC;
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
        let changes = rule::plan_retire(&scalable(state), &state.mirror.pending_by_type(), autoscale);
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

/// Wakes drones if the active fleet is too small for the waiting orders.
pub(crate) async fn wake(state: &mut State) -> Result<(), KvError> {
    let Some(autoscale) = state.parts.rules.autoscale else {
        return Ok(());
    };
    let changes = rule::plan_wake(&scalable(state), &state.mirror.pending_by_type(), autoscale);
    state.change_drones(changes).await.map(drop)
}

/// Whether a new order could only join the queue: others wait already, and no drone is free or can be woken.
pub(crate) fn is_saturated(state: &State) -> bool {
    let is_spare =
        |drone: &Drone| drone.is_available() || matches!(drone.status, DroneStatus::Inactive | DroneStatus::Retiring);
    state.mirror.pending().next().is_some() && !scalable(state).into_iter().any(is_spare)
}

/// The drones that fleet sizing counts and changes. Withheld, faulty and grounded ones are left out, so others replace them.
fn scalable(state: &State) -> Vec<&Drone> {
    let drones = state.mirror.drones.values().map(|stored| &stored.record);
    let now = state.now();
    drones
        .filter(|drone| !state.withholds(drone) && !state.is_faulty(drone) && !state.is_under_mission_rule(drone, now))
        .collect()
}
