//! Starts and ends charging, and turns drones in the air to nearer chargers.

mod early_end;
mod on_demand;
pub mod rule;

use std::collections::{HashMap, HashSet};

use domain::delivery::Delivery;
use domain::drone::Drone;
use domain::geo::Point;
use kv_client::KvError;

use self::on_demand::Reservation;
use crate::chargers::{Chargers, reaches};
use crate::fleet::DroneChange;
use crate::policy::{Assignment, Plan, Snapshot};
use crate::state::State;
use crate::state::timer::Timer;

/// Seconds between two searches for nearer chargers, each of which needs routes.
const SWITCH_EVERY_SEC: f64 = 1.0;

#[derive(Default)]
pub(crate) struct Charge {
    switches_due: Timer,
}

/// One round's decisions about charging.
pub(crate) struct Decisions {
    changes: Vec<DroneChange>,
    /// Drones with their new chargers.
    switches: Vec<(String, Point)>,
    /// Drones whose charge ends for an assignment.
    released: Vec<String>,
    /// An order has lost its assignment, and another drone may be free for it.
    has_preempted: bool,
}

impl Decisions {
    /// Adds what goes with `plan`, for the drones of another snapshot. They keep their chargers, which may have been chosen for an order.
    pub(crate) fn add(&mut self, state: &State, snapshot: &Snapshot<'_>, plan: &mut Plan<'_>) {
        let rules = &state.parts.rules;
        let planned = rule::planned_orders(snapshot, plan);
        let (changes, reserved) = rule::decide(snapshot, plan, &planned, Vec::new(), rules);
        let early = early_ends(state, snapshot, plan, &planned, &reserved);
        let goes_on = |change: &DroneChange| early.iter().all(|pair| pair.drone_id != change.drone_id);
        self.changes.extend(changes.into_iter().filter(goes_on));
        self.released.extend(early.iter().map(|pair| pair.drone_id.clone()));
        (self.switches).retain(|(id, _)| snapshot.drones.iter().all(|drone| drone.id != *id));
        early_end::amend(plan, early, snapshot);
    }
}

fn early_ends(
    state: &State,
    snapshot: &Snapshot<'_>,
    plan: &Plan<'_>,
    planned: &HashMap<&str, &Delivery>,
    reserved: &HashMap<&str, Reservation<'_>>,
) -> Vec<Assignment> {
    if !state.parts.policy.tops_up() {
        return Vec::new();
    }
    early_end::plan(snapshot, plan, planned, reserved, &state.parts.rules)
}

impl Charge {
    /// Decides what goes with `plan`. A drone that must charge for a more urgent order loses its assignment there,
    /// and one whose charge ends early gains one.
    pub(crate) fn plan(&mut self, state: &State, snapshot: &Snapshot<'_>, plan: &mut Plan<'_>) -> Decisions {
        let (zones, rules) = (snapshot.zones, &state.parts.rules);
        let planned = rule::planned_orders(snapshot, plan);
        // A battery that has stopped charging before may never be enough.
        let is_preemptible = |drone: &&Drone| {
            !plan.unserved.is_empty()
                && drone.is_available()
                && planned.contains_key(drone.id.as_str())
                && drone.faults().battery_limit.is_none()
        };
        let preemptible = snapshot.drones.iter().copied().filter(is_preemptible).collect();
        let (mut changes, reserved) = rule::decide(snapshot, plan, &planned, preemptible, rules);
        let early = early_ends(state, snapshot, plan, &planned, &reserved);
        let released: Vec<_> = early.iter().map(|pair| pair.drone_id.clone()).collect();
        changes.retain(|change| !released.contains(&change.drone_id));
        let carriers: Vec<_> = state.mirror.carriers().collect();
        changes.extend(rule::with_parcels(&carriers, zones, rules));
        let changed: HashSet<&String> = changes.iter().map(|change| &change.drone_id).collect();
        let switches = self.switches(state, |drone, at| {
            let id = drone.id.as_str();
            let mut orders = planned.get(id).into_iter().chain(reserved.get(id).map(|helper| &helper.order));
            !changed.contains(&drone.id)
                && carriers.iter().all(|(carrier, _)| carrier.id != id)
                && orders.all(|order| rule::suits(at, order, drone, zones, rules))
        });
        let assigned = plan.assignments.len();
        plan.assignments.retain(|pair| !changed.contains(&pair.drone_id));
        let has_preempted = plan.assignments.len() < assigned;
        early_end::amend(plan, early, snapshot);
        Decisions { changes, switches, released, has_preempted }
    }

    /// Includes stopped drones, which no snapshot has. One whose report is late may have flown far from its last position.
    fn switches(&mut self, state: &State, allows: impl Fn(&Drone, Point) -> bool) -> Vec<(String, Point)> {
        let now = state.now();
        if !self.switches_due.is_due(now, SWITCH_EVERY_SEC) {
            return Vec::new();
        }
        self.switches_due.done(now);
        let fleet: Vec<&Drone> = state.mirror.drones.values().map(|stored| &stored.record).collect();
        let mut chargers = Chargers::new(&fleet, &state.zones, &state.parts.rules);
        fleet
            .iter()
            .filter(|drone| rule::may_switch(drone, &state.zones))
            .filter(|drone| !state.is_under_mission_rule(drone, now) && !state.watchdog.is_overdue(drone))
            .filter_map(|drone| Some((drone.id.clone(), chargers.switch(drone, |at| allows(drone, at))?)))
            .collect()
    }
}

/// Turns the charges that end early into top-ups, which an assignment may interrupt.
pub(crate) async fn release(state: &mut State, decisions: &Decisions) -> Result<(), KvError> {
    let edits = decisions.released.iter().map(|id| (id.clone(), ())).collect();
    state
        .edit_drones("top_up", edits, |state, drone, ()| {
            early_end::may_end(drone, &state.parts.rules).then(|| Drone { top_up: true, ..drone.clone() })
        })
        .await
}

/// Returns whether another round may assign more.
pub(crate) async fn apply(state: &mut State, decisions: Decisions) -> Result<bool, KvError> {
    let applied = state.change_drones(decisions.changes).await?;
    let switch = |state: &State, drone: &Drone, at: &Point| {
        let still_applies =
            rule::may_switch(drone, &state.zones) && reaches(drone, *at, &state.zones, &state.parts.rules);
        drone.aimed_at(*at).filter(|_| still_applies)
    };
    state.edit_drones("divert", decisions.switches, switch).await?;
    // A released drone may have been promised to another order.
    Ok(!decisions.released.is_empty() || applied.iter().any(|change| decisions.has_preempted || change.change.frees()))
}
