//! Starts and ends charging, for the drones that the plan does not assign.

pub mod queues;
pub mod rule;

use kv_client::KvError;

use crate::fleet::DroneChange;
use crate::policy::{Plan, Snapshot};
use crate::state::State;

/// The changes that go with `plan`.
pub(crate) fn plan(state: &State, snapshot: &Snapshot<'_>, plan: &Plan<'_>) -> Vec<DroneChange> {
    let carriers: Vec<_> = state.mirror.carriers().collect();
    let mut changes = rule::plan(snapshot, plan, &state.parts.rules);
    changes.extend(rule::with_parcels(&carriers, &state.zones, &state.parts.rules));
    changes
}

/// Returns whether a drone has become free for an order.
pub(crate) async fn apply(state: &mut State, changes: Vec<DroneChange>) -> Result<bool, KvError> {
    let applied = state.change_drones(changes).await?;
    Ok(applied.iter().any(|change| change.change.frees()))
}
