//! Applies [`domain::mission`] to the whole fleet, and ends the orders of returned parcels.
//!
//! Only the drone's record changes when a mission is interrupted. If the parcel is not on board, reconciling then finds an order that its
//! drone no longer holds, and lets it wait again.

mod rule;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use domain::delivery::{Delivery, REASON_OUT_OF_RANGE};
use domain::drone::Drone;
use domain::events::DeliveryEvent;
use domain::keys;
use domain::zones::ZonesConfig;
use kv_client::{KvError, Swap, op};

use self::rule::{next_record, plan};
use crate::fleet::Change;
use crate::limits::CAS_ATTEMPTS;
use crate::state::State;
use crate::state::mirror::Stored;
use crate::state::orders::Transition;
use crate::state::timer::Timer;

/// Seconds between two looks at the whole fleet. Meanwhile each single change is checked for reach.
const REACH_EVERY_SEC: f64 = 1.0;

/// When the fleet was last checked, and against which city.
#[derive(Default)]
pub(crate) struct Missions {
    due: Timer,
    checked: Option<Arc<ZonesConfig>>,
}

/// A drone for which the rule changes something.
struct Correction {
    next: Drone,
    /// The order that the decision depends on.
    order_id: Option<String>,
    has_returned_parcel: bool,
}

impl Missions {
    pub(crate) fn make_due(&mut self) {
        self.due.force();
    }

    /// Checks every mission, marks and unmarks stranded drones, and clears zones that are about to apply.
    pub(crate) async fn run(&mut self, state: &mut State) -> Result<(), KvError> {
        let now = state.now();
        let is_same_city = self.checked.as_ref().is_some_and(|zones| Arc::ptr_eq(zones, &state.zones));
        if is_same_city && !self.due.is_due(now, REACH_EVERY_SEC) {
            return Ok(());
        }
        self.due.done(now);
        self.checked = Some(Arc::clone(&state.zones));
        check_missions(state, now).await?;
        let drones = state.mirror.drones.values().map(|stored| &stored.record);
        let changes = drones
            .filter(|drone| !state.awaits_relocation(drone, now))
            .filter_map(|drone| plan(drone, &state.zones, &state.parts.rules, now))
            .collect();
        for applied in state.change_drones(changes).await? {
            if applied.change == Change::Strand {
                tracing::warn!(drone = applied.drone_id, "stranded: {}", applied.why);
            }
        }
        Ok(())
    }
}

/// Interrupts and resumes missions, and keeps each drone's `trouble` current.
async fn check_missions(state: &mut State, now: f64) -> Result<(), KvError> {
    let mut todo = corrections(state, state.mirror.drones.values(), now);
    for _ in 0..CAS_ATTEMPTS {
        if todo.is_empty() {
            break;
        }
        // The mirror may not know yet that a parcel was picked up, or that its order has ended.
        let orders = todo.iter().filter_map(|correction| correction.order_id.clone());
        let orders: BTreeSet<String> = orders.filter(|id| kv_api::check_key(&keys::delivery(id)).is_ok()).collect();
        state.read_orders(&orders, now).await?;
        let drones = todo.iter().filter_map(|correction| state.mirror.drones.get(&correction.next.id));
        let confirmed = corrections(state, drones, now);
        let overtaken = correct(state, confirmed, now).await?;
        todo = corrections(state, overtaken.iter().filter_map(|id| state.mirror.drones.get(id)), now);
    }
    Ok(())
}

fn corrections<'a>(state: &State, drones: impl Iterator<Item = &'a Stored<Drone>>, now: f64) -> Vec<Correction> {
    let rule = state.parts.rules.mission();
    // A pickup can be recorded just after the drone has turned away, whose record then names no order.
    let diverted = state
        .mirror
        .carriers()
        .filter(|(drone, _)| drone.condition().is_interrupted() || drone.is_grounded(&state.zones));
    let parcels: HashMap<&str, &Delivery> = diverted.map(|(drone, order)| (drone.id.as_str(), order)).collect();
    let correction = |drone: &Drone| {
        let order_id = drone.order_id().or_else(|| Some(parcels.get(drone.id.as_str())?.id.as_str()));
        let order = order_id.and_then(|id| state.mirror.orders.get(id));
        let decision = rule.decide(drone, order.map(|order| &order.stored.record), &state.zones, now);
        Some(Correction {
            next: next_record(drone, &decision, now)?,
            order_id: order_id.map(str::to_owned),
            has_returned_parcel: decision.has_returned_parcel(),
        })
    };
    // A drone whose record lacks a stop must not resume. The next round marks it.
    let current = drones.filter(|stored| !state.lacks_stop(&stored.record));
    current
        .filter(|stored| stored.record.order_id().is_some() || !state.awaits_relocation(&stored.record, now))
        .filter_map(|stored| correction(&stored.record))
        .collect()
}

/// Writes the drones, and then fails the orders of returned parcels. Returns the drones that another writer has changed first.
async fn correct(state: &mut State, corrections: Vec<Correction>, now: f64) -> Result<Vec<String>, KvError> {
    let write = |Correction { next, .. }: &Correction| {
        let version = state.mirror.drones.get(&next.id).map(|stored| &stored.version);
        op::cas(keys::drone(&next.id), version, next)
    };
    let ops = corrections.iter().map(write).collect::<Result<_, _>>()?;
    let results = state.batch(ops).await?;
    let (mut overtaken, mut failed) = (Vec::new(), Vec::new());
    for (Correction { next, order_id, has_returned_parcel }, result) in corrections.into_iter().zip(results) {
        match result.into_swap() {
            Ok(Swap::Done(version)) => {
                note_correction(state, &next);
                state.mirror.put_drone(Stored { record: next, version });
                failed.extend(order_id.filter(|_| has_returned_parcel).and_then(|id| out_of_range(state, &id, now)));
            }
            Ok(swap) => {
                state.parts.metrics.lost_race("drone");
                state.adopt_drone(&next.id, &swap);
                overtaken.push(next.id);
            }
            Err(error) => {
                state.note_failure("cannot update the drone's record", &next.id, &error);
                state.outdated.fleet.force();
            }
        }
    }
    state.change_deliveries(failed).await?;
    Ok(overtaken)
}

fn out_of_range(state: &State, id: &str, now: f64) -> Option<Transition> {
    let next = state.mirror.orders.get(id)?.stored.record.fail(REASON_OUT_OF_RANGE, now).ok()?;
    Some(Transition { next, events: vec![DeliveryEvent::DeliveryFailed] })
}

fn note_correction(state: &State, next: &Drone) {
    let trouble = next.trouble();
    (state.parts.metrics).drone_change(trouble.as_ref().map_or("go_on", |trouble| trouble.action.name()));
    if let Some(trouble) = trouble {
        tracing::warn!(drone = next.id, battery = next.battery, "a drone {trouble}");
    }
}
