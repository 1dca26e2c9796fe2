//! Carries out what operators decide: stops and recalls.
//!
//! A mark on one drone cannot race with an assignment, because both are a CAS of its record. The stop of the fleet is another key, so a
//! dispatcher that has not read it yet can still assign an order. Such an order is never flown: each round reads the stop after the
//! orders, and takes the order back instead of advancing it.

pub(crate) mod rule;

use std::collections::{BTreeSet, HashMap};

use domain::control::Marked as _;
use domain::control::stops::{Lift, Stop, Stops};
use domain::delivery::Delivery;
use domain::drone::Drone;
use domain::keys::{self, RECALL_PREFIX, STOP_PREFIX};
use kv_client::{KvError, OpResult, Swap, Version, op};
use serde_json::{Map, Value};

use crate::limits::{FLEET_PAGE, MIRROR_DRONES_MAX};
use crate::state::State;

/// Seconds between two scans of the single drones' stops while no mark changes. Only a stop that got 202 waits for that.
const STOPS_EVERY_SEC: f64 = 2.0;

/// Seconds after its key within which a recall is in the record. A gateway spends at most two on each of the writes.
const RECALL_STORED_SEC: f64 = 5.0;

/// Reads the stops, and copies them into the drones' records, or removes them from there. Returns whether any drone's stop is new or gone.
pub(crate) async fn follow_stops(state: &mut State) -> Result<bool, KvError> {
    let had_new_marks = state.mirror.has_new_marks;
    let fleet = read_fleet_stop(state).await?;
    match (&state.stops.fleet, &fleet) {
        (None, Some(stop)) => tracing::info!(reason = stop.mark.reason, "the fleet is out of service"),
        (Some(_), None) => tracing::info!("the fleet is back in service"),
        _ => {}
    }
    state.stops.fleet = fleet;
    let mut edits = outdated_records(state);
    // The known keys may be older than a record, so they are read again before they change one.
    if had_new_marks || !edits.is_empty() || state.stops.due.is_due(state.now(), STOPS_EVERY_SEC) {
        read_drones_keys(state).await?;
        state.mirror.has_new_marks = false;
        state.stops.due.done(state.parts.clock.now_unix_sec());
        add_missing_keys(state).await?;
        use_up_lifts(state).await?;
        edits = outdated_records(state);
    }
    // If an operator has acted since the keys were read, they are outdated. The next round reads them again.
    let apply = |state: &State, drone: &Drone, planned: &Drone| {
        (state.stops.of(drone).applied_to(drone)).filter(|_| drone.marks() == planned.marks())
    };
    let has_changed = had_new_marks || !edits.is_empty();
    state.edit_drones("follow_fleet", edits, apply).await?;
    Ok(has_changed)
}

async fn read_fleet_stop(state: &State) -> Result<Option<Stop>, KvError> {
    let mut results = state.batch(vec![op::get(keys::FLEET_OUT_OF_SERVICE)]).await?;
    let found = results.pop().map(OpResult::into_got::<Value>).transpose()?.flatten();
    Ok(found.map(|found| Stop::of_fleet(&found.value, found.version.0)))
}

fn outdated_records(state: &State) -> Vec<(String, Drone)> {
    let drones = state.mirror.drones.values().map(|stored| &stored.record);
    let outdated = drones.filter(|drone| state.stops.of(drone).applied_to(*drone).is_some());
    outdated.map(|drone| (drone.id.clone(), drone.clone())).collect()
}

async fn read_drones_keys(state: &mut State) -> Result<(), KvError> {
    let own = scan(state, STOP_PREFIX, Stop::of_drone).await?;
    let has_stops = state.stops.fleet.is_some() || !own.is_empty();
    let lifts = if has_stops { scan(state, RECALL_PREFIX, Lift::of).await? } else { HashMap::new() };
    (state.stops.own, state.stops.lifts) = (own, lifts);
    Ok(())
}

/// The keys below `prefix`, by the drone's id. `read` gets the value and the version of each.
async fn scan<T>(state: &State, prefix: &str, read: fn(&Value, String) -> T) -> Result<HashMap<String, T>, KvError> {
    let (mut all, mut after) = (HashMap::new(), None);
    loop {
        let page = state.parts.store.scan(prefix, after.as_deref(), FLEET_PAGE).await?;
        all.extend(page.items.into_iter().filter_map(|item| {
            let (key, value, version) = match item {
                Ok(found) => (found.key, found.value, found.version),
                Err(bad) => (bad.key, Value::Null, bad.version?),
            };
            Some((key.strip_prefix(prefix)?.to_owned(), read(&value, version.0)))
        }));
        after = page.next;
        if after.is_none() || all.len() >= MIRROR_DRONES_MAX {
            return Ok(all);
        }
    }
}

/// Gives its key to each stop that stands only in a record, which its drone may be able to write.
async fn add_missing_keys(state: &mut State) -> Result<(), KvError> {
    let valid = state.mirror.drones.iter().map(|(id, stored)| (id, stored.record.marks()));
    let invalid = state.mirror.invalid.iter().filter_map(|(id, drone)| Some((id, drone.fields()?.marks())));
    let ids: Vec<String> = (valid.chain(invalid))
        .filter(|(id, marks)| marks.own_stop().is_some() && !state.stops.own.contains_key(*id))
        .map(|(id, _)| id.clone())
        .filter(|id| kv_api::check_key(&keys::stop_key(id)).is_ok())
        .collect();
    if ids.is_empty() {
        return Ok(());
    }
    // A resume may have deleted the key since the mirror got the record.
    let records = state.batch(ids.iter().map(|id| op::get(keys::drone(id))).collect()).await?;
    let keyless = ids.into_iter().zip(records).filter_map(|(id, record)| {
        let record = record.into_got::<Map<String, Value>>().ok()??.value;
        Some((id, Stop::value(&Stops::default().keyless_stop(&record)?, state.now())))
    });
    let keyless: Vec<(String, Value)> = keyless.collect();
    let creations = keyless.iter().map(|(id, value)| op::cas(keys::stop_key(id), None, value));
    let results = state.batch(creations.collect::<Result<_, _>>()?).await?;
    for ((id, value), result) in keyless.into_iter().zip(results) {
        match result.into_swap() {
            Ok(Swap::Done(version)) => drop(state.stops.own.insert(id, Stop::of_drone(&value, version.0))),
            // Another program has written it.
            Ok(_) => {}
            Err(error) => state.note_failure("cannot store the key of the drone's stop", &id, &error),
        }
    }
    Ok(())
}

/// Rewrites the keys of the recalls that have ended, so that a drone cannot put such a recall into its record again.
async fn use_up_lifts(state: &mut State) -> Result<(), KvError> {
    let has_ended = |(id, lift): &(&String, &Lift)| {
        let drone = state.mirror.drones.get(*id).map(|stored| &stored.record);
        state.now() - lift.requested_at > RECALL_STORED_SEC
            && drone.is_some_and(|drone| state.stops.of(drone).is_lift_unused(drone))
    };
    let ended: Vec<(String, Lift)> =
        state.stops.lifts.iter().filter(has_ended).map(|(id, lift)| (id.clone(), lift.clone())).collect();
    let writes = (ended.iter())
        .map(|(id, lift)| op::cas(keys::recall_key(id), Some(&Version(lift.version.clone())), &lift.used_up()));
    state.batch(writes.collect::<Result<_, _>>()?).await?;
    for (id, _) in ended {
        state.stops.lifts.remove(&id);
    }
    Ok(())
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
