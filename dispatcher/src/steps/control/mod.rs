//! Carries out what operators decide: stops and recalls.
//!
//! A mark on one drone cannot race with an assignment, because both are a CAS of its record. The stop of the fleet is another key, so a
//! dispatcher that has not read it yet can still assign an order. Such an order is never flown: each round reads the stop after the
//! orders, and takes the order back instead of advancing it.

pub(crate) mod rule;

use std::collections::{BTreeSet, HashMap};

use domain::control::stops::Stop;
use domain::delivery::Delivery;
use domain::drone::Drone;
use domain::keys::{self, STOP_PREFIX};
use kv_client::{KvError, OpResult, Version, op};
use serde_json::Value;

use crate::limits::{FLEET_PAGE, MIRROR_DRONES_MAX};
use crate::state::State;

/// Seconds between two scans of the single drones' stops while no mark changes. Only a stop that got 202 waits for that.
const STOPS_EVERY_SEC: f64 = 2.0;

/// Reads the stops, and copies them into the drones' records, or removes them from there. Returns whether any drone's stop is new or gone.
pub(crate) async fn follow_stops(state: &mut State) -> Result<bool, KvError> {
    let had_new_marks = state.mirror.has_new_marks;
    let (own, fleet) = (read_own_stops(state).await?, read_fleet_stop(state).await?);
    match (&state.stops.fleet, &fleet) {
        (None, Some(stop)) => tracing::info!(reason = stop.mark.reason, "the fleet is out of service"),
        (Some(_), None) => tracing::info!("the fleet is back in service"),
        _ => {}
    }
    state.stops.fleet = fleet;
    if let Some(own) = own {
        (state.stops.own, state.mirror.has_new_marks) = (own, false);
        state.stops.due.done(state.parts.clock.now_unix_sec());
        delete_obsolete_keys(state).await?;
    }
    let drones = state.mirror.drones.values().map(|stored| &stored.record);
    let outdated = drones.filter(|drone| state.stops.of(drone).applied_to(drone).is_some());
    let edits: Vec<_> = outdated.map(|drone| (drone.id.clone(), drone.clone())).collect();
    // If an operator has acted since the keys were read, they are outdated. The next round reads them again.
    let apply = |state: &State, drone: &Drone, planned: &Drone| {
        (state.stops.of(drone).applied_to(drone)).filter(|_| drone.has_same_marks(planned))
    };
    let has_changed = had_new_marks || !edits.is_empty();
    state.edit_drones("follow_fleet", edits, apply).await?;
    Ok(has_changed)
}

async fn read_fleet_stop(state: &State) -> Result<Option<Stop>, KvError> {
    let mut results = state.batch(vec![op::get(keys::FLEET_OUT_OF_SERVICE)]).await?;
    let found = results.pop().map(OpResult::into_got::<Value>).transpose()?.flatten();
    Ok(found.map(|found| Stop::of_fleet(found.value, found.version.0)))
}

/// The stops of single drones; `None` while the known ones will do. A stop that a record lacks is read again before it is copied.
async fn read_own_stops(state: &State) -> Result<Option<HashMap<String, Stop>>, KvError> {
    let is_missing = |id: &String| (state.mirror.drones.get(id)).is_some_and(|stored| state.lacks_stop(&stored.record));
    let is_due = state.mirror.has_new_marks || state.stops.due.is_due(state.now(), STOPS_EVERY_SEC);
    if !is_due && !state.stops.own.keys().any(is_missing) {
        return Ok(None);
    }
    let (mut stops, mut after) = (HashMap::new(), None);
    loop {
        let page = state.parts.store.scan(STOP_PREFIX, after.as_deref(), FLEET_PAGE).await?;
        stops.extend(page.items.into_iter().filter_map(|item| match item {
            Ok(found) => Stop::of_key(&found.key, &found.value, found.version.0),
            Err(bad) => Stop::of_key(&bad.key, &Value::Null, bad.version?.0),
        }));
        after = page.next;
        if after.is_none() || stops.len() >= MIRROR_DRONES_MAX {
            return Ok(Some(stops));
        }
    }
}

/// Deletes the keys that a resume has left behind. After a restore, such a key would count as a new stop.
async fn delete_obsolete_keys(state: &State) -> Result<(), KvError> {
    let obsolete = state.stops.own.iter().filter(|(id, _)| {
        let drone = state.mirror.drones.get(*id).map(|stored| &stored.record);
        drone.is_some_and(|drone| state.stops.of(drone).is_own_key_obsolete(drone))
    });
    let deletes = obsolete.map(|(id, stop)| op::delete_version(keys::stop_key(id), &Version(stop.version.clone())));
    state.batch(deletes.collect()).await.map(drop)
}

/// Takes the orders that are not picked up from withheld drones, and sends these drones where they belong.
pub(crate) async fn stand_down(state: &mut State) -> Result<(), KvError> {
    withdraw_orders(state).await?;
    let drones = state.mirror.drones.values().map(|stored| &stored.record);
    let changes = drones
        .filter(|drone| state.withholds(drone))
        .filter_map(|drone| rule::plan(drone, &state.zones, &state.parts.rules))
        .collect();
    state.change_drones(changes).await.map(drop)
}

/// The drone is written first, so that a confirmation of loading decides the race. Reconciling finishes the job after a crash in
/// between, and lets the drone resume an order that another dispatcher has seen picked up meanwhile.
async fn withdraw_orders(state: &mut State) -> Result<(), KvError> {
    let ids: BTreeSet<String> = withdrawable(state).map(|(order, _)| order.id.clone()).collect();
    if ids.is_empty() {
        return Ok(());
    }
    let now = state.now();
    state.read_orders(&ids, now).await?;
    let changes =
        withdrawable(state).map(|(order, drone)| state.withdrawal(order, drone, "an operator has withheld it"));
    state.withdraw(changes.collect(), now).await
}

fn withdrawable(state: &State) -> impl Iterator<Item = (&Delivery, &Drone)> {
    let flights = state.mirror.flights_of(|order| !order.is_on_board());
    flights.map(|(stored, drone)| (&stored.record, drone)).filter(|(_, drone)| state.withholds(drone))
}
