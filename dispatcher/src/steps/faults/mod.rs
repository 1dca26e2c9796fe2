//! Handles drones that are [silent](crate::silence) or have a fault that the [watchdog](crate::state::watchdog) finds.
//!
//! An invalid record counts as silence: its drone keeps its order, gets no new one, and is lost after the same time as a silent drone.

use std::collections::BTreeSet;

use domain::delivery::Delivery;
use domain::drone::Drone;
use domain::keys;
use kv_client::{KvError, Swap, Versioned, op};

use crate::fleet::{Change, DroneChange};
use crate::limits::CAS_ATTEMPTS;
use crate::policy::is_at_pickup;
use crate::reach::home_of;
use crate::silence::{is_swapping_battery, may_be_silent};
use crate::state::State;
use crate::state::invalid::InvalidDrone;
use crate::state::orders::Transition;
use crate::steps::control;

/// Updates the drones' faults after a complete scan of the fleet.
pub(crate) async fn watch_fleet(state: &mut State, now: f64) -> Result<(), KvError> {
    let (mirror, rules) = (&state.mirror, &state.parts.rules);
    state.watchdog.retain(|id| mirror.drones.contains_key(id));
    let (mut changed, mut switched_off) = (Vec::new(), Vec::new());
    for drone in mirror.drones.values().map(|stored| &stored.record) {
        let order = drone.current_delivery.as_ref().and_then(|id| mirror.orders.get(id));
        let target = order.and_then(|order| order.stored.record.target());
        if let Some(faults) = state.watchdog.observe(drone, target, now, rules) {
            tracing::info!(drone = drone.id, ?faults, "a drone's faults have changed");
            changed.push((drone.id.clone(), (drone.faults(), faults)));
        }
        // It does not become lost, which would free its slot.
        if drone.self_reporting
            && drone.charge_since.is_some()
            && (may_be_silent(drone) || is_swapping_battery(drone))
            && state.watchdog.quiet_sec(drone) > rules.drone_lost_sec
        {
            switched_off.push((drone.id.clone(), drone.sign()));
        }
    }
    state
        .edit_drones("faults", changed, |_, drone, (before, after)| {
            (drone.faults() == *before).then(|| drone.with_faults(after))
        })
        .await?;
    state
        .edit_drones("free_slot", switched_off, |_, drone, last| (drone.sign() == *last).then(|| drone.placed(None)))
        .await
}

/// Marks drones as lost that have been silent for too long, and takes their orders from them. Lost drones that report again return to
/// service. The drone's record is written first, so that every reader sees that it flies nothing. After a crash in between, the next
/// round finishes the job, because it handles every order whose drone is lost.
pub(crate) async fn lose_silent(state: &mut State) -> Result<(), KvError> {
    let now = state.now();
    let drones = state.mirror.drones.values().map(|stored| &stored.record);
    let changes = state.mirror.silence.plan(drones, state.parts.rules.drone_lost_sec);
    for change in &changes {
        let (drone, change, why) = (&change.drone_id, change.change.name(), change.why);
        tracing::warn!(drone, change, why, "a drone was lost or is reporting again");
    }
    state.change_drones(changes).await?;
    lose_invalid(state).await?;
    note_old_parcels(state).await?;
    let orphaned = state.mirror.orphaned(state.parts.rules.drone_lost_sec);
    let taken = orphaned.filter_map(|record| Transition::drone_lost(record, now)).collect();
    state.change_deliveries(taken).await.map(drop)
}

/// Marks drones as lost whose records have been invalid for too long.
async fn lose_invalid(state: &mut State) -> Result<(), KvError> {
    if state.mirror.invalid.is_empty() {
        return Ok(());
    }
    let lost_sec = state.parts.rules.drone_lost_sec;
    for _ in 0..CAS_ATTEMPTS {
        let claimed = state.mirror.claimed();
        let (mut ops, mut sent) = (Vec::new(), Vec::new());
        for (id, drone) in &state.mirror.invalid {
            if state.mirror.is_invalid_too_long(id, claimed.contains(id.as_str()), lost_sec)
                && let Some((lost, version)) = drone.lost()
            {
                ops.push(op::cas(keys::drone(id), Some(version), &lost)?);
                sent.push((id.clone(), lost));
            }
        }
        if ops.is_empty() {
            break;
        }
        for ((id, value), result) in sent.into_iter().zip(state.batch(ops).await?) {
            match result.into_swap() {
                Ok(Swap::Done(version)) => {
                    let (drone, change, why) = (&id, "lose", "no valid report for too long");
                    tracing::warn!(drone, change, why, "a drone was lost or is reporting again");
                    state.parts.metrics.drone_change(change);
                    let key = keys::drone(&id);
                    let stored = Some(Versioned { key, value, version });
                    state.mirror.put_invalid(&id, InvalidDrone { stored });
                }
                Ok(refused) => drop(state.adopt_drone(&id, &refused)),
                Err(error) => state.note_failure("cannot update the drone's record", &id, &error),
            }
        }
    }
    Ok(())
}

/// Notes in the records of lost drones which parcel they have loaded and not unloaded. Only a drone that confirms shows that.
async fn note_old_parcels(state: &mut State) -> Result<(), KvError> {
    let parcels = (state.mirror.orphaned(state.parts.rules.drone_lost_sec))
        .filter(|order| order.is_on_board())
        .filter_map(|order| Some((order.drone_id.clone()?, order.id.clone())))
        .collect();
    state
        .edit_drones("faults", parcels, |_, drone, id: &String| {
            (drone.confirms && !drone.has_old_parcel()).then(|| drone.with_old_parcel(Some(id)))
        })
        .await
}

/// Takes from faulty drones the orders that they have not picked up, and plans their charging, which no policy sees.
pub(crate) async fn relieve_faulty(state: &mut State) -> Result<(), KvError> {
    let now = state.now();
    let ids: BTreeSet<String> = relievable(state, now).map(|(order, _)| order.id.clone()).collect();
    if !ids.is_empty() {
        // The mirror may not know yet that a parcel was picked up.
        state.read_orders(&ids, now).await?;
    }
    let (zones, rules) = (&state.zones, &state.parts.rules);
    let withdrawals = relievable(state, now).map(|(order, drone)| {
        let may_hover = !drone.landed().unwrap_or(drone.at_charge);
        let change = Change::Withdraw {
            delivery_id: order.id.clone(),
            home: home_of(drone, zones, rules).filter(|_| may_hover),
        };
        DroneChange::new(drone, change, "it has a fault")
    });
    let mut changes: Vec<DroneChange> = withdrawals.collect();
    if faulty(state).next().is_some() {
        let excluded_drones = state.excluded_drones(now);
        let unplanned = faulty(state).filter(|drone| excluded_drones.contains(drone.id.as_str()));
        changes.extend(unplanned.filter_map(|drone| control::rule::plan(drone, zones, rules)));
    }
    state.withdraw(changes, now).await
}

fn faulty(state: &State) -> impl Iterator<Item = &Drone> {
    let drones = state.mirror.drones.values().map(|stored| &stored.record);
    drones.filter(|drone| state.is_faulty(drone) && !state.withholds(drone))
}

fn relievable(state: &State, now: f64) -> impl Iterator<Item = (&Delivery, &Drone)> {
    faulty(state).filter_map(move |drone| {
        let order = &state.mirror.orders.get(drone.current_delivery.as_ref()?)?.stored.record;
        let fetches = order.drone_id.as_ref() == Some(&drone.id) && !order.is_on_board();
        let is_replaceable = || {
            !is_at_pickup(drone, order, &state.parts.rules)
                && state.sound_drones(now).any(|other| state.could_fly(other, order))
        };
        (fetches && (drone.has_old_parcel() || is_replaceable())).then_some((order, drone))
    })
}
