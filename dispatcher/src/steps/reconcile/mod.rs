//! Finds and repairs contradictions between drones and deliveries, which crashes and foreign writers leave behind.
//!
//! | found | repair |
//! |---|---|
//! | a drone is busy with a delivery that has ended, is absent or belongs to another drone | free the drone |
//! | a drone is busy with a delivery that still waits | give it the delivery; with `SECURE=1` free the drone, which may have written that itself |
//! | a delivery's drone does not hold it, before the pick-up | the delivery waits again |
//! | the same with the parcel on board | the drone resumes it once its battery reaches the destination |
//! | a delivery's drone is lost | the delivery waits again, or fails if the parcel is on board |
//!
//! An assignment under way looks like a contradiction for an instant. So only those that last for [`RECONCILE_GRACE_SEC`] are repaired, by CAS from
//! records read again. Repairing twice, or while another dispatcher repairs, does no harm.

mod rule;

use std::collections::HashMap;

use domain::delivery::Delivery;
use domain::delivery::assignment::AssignmentRequest;
use domain::drone::Drone;
use domain::events::DeliveryEvent;
use domain::keys;
use kv_client::{KvError, OpResult, op};

use self::rule::{Repair, Suspect, keeps_parcel_of, repair};
use crate::fleet::DroneChange;
use crate::limits::{RECONCILE_EVERY_SEC, RECONCILE_GRACE_SEC};
use crate::state::mirror::holds;
use crate::state::orders::Transition;
use crate::state::timer::Timer;
use crate::state::{State, parse};

#[derive(Default)]
pub(crate) struct Reconcile {
    due: Timer,
    /// The contradictions, and when each was first seen.
    suspects: HashMap<Suspect, f64>,
}

impl Reconcile {
    /// Looks for contradictions and repairs those that have lasted.
    pub(crate) async fn run(&mut self, state: &mut State) -> Result<(), KvError> {
        let now = state.now();
        if !self.due.is_due(now, RECONCILE_EVERY_SEC) {
            return Ok(());
        }
        self.due.done(now);
        let mut suspects = HashMap::new();
        for suspect in suspicious(state) {
            let since = self.suspects.get(&suspect).copied().filter(|since| *since <= now).unwrap_or(now);
            suspects.insert(suspect, since);
        }
        let mut overdue: Vec<Suspect> = suspects
            .iter()
            .filter(|(_, since)| now - **since >= RECONCILE_GRACE_SEC)
            .map(|(suspect, _)| suspect.clone())
            .collect();
        overdue.sort();
        self.suspects = suspects;
        if overdue.is_empty() { Ok(()) } else { repair_all(state, overdue, now).await }
    }
}

fn suspicious(state: &State) -> Vec<Suspect> {
    let suspect = |drone: &str, delivery: Option<&str>| Suspect {
        drone_id: drone.to_owned(),
        delivery_id: delivery.map(str::to_owned),
    };
    let mut found = Vec::new();
    for stored in state.mirror.drones.values() {
        let drone = &stored.record;
        if !drone.is_consistent() {
            found.push(suspect(&drone.id, None));
        } else if let Some(id) = &drone.current_delivery {
            let agrees = state.mirror.orders.get(id).is_some_and(|order| {
                let record = &order.stored.record;
                record.status.has_drone() && record.drone_id.as_ref() == Some(&drone.id)
            });
            if !agrees {
                found.push(suspect(&drone.id, Some(id)));
            }
        }
    }
    for order in state.mirror.orders.values() {
        let record = &order.stored.record;
        let Some(drone_id) = record.drone_id.as_deref().filter(|_| record.status.has_drone()) else {
            continue;
        };
        let held = state
            .mirror
            .drones
            .get(drone_id)
            .is_some_and(|stored| holds(&stored.record, &record.id) || keeps_parcel_of(&stored.record, record));
        // An invalid record is silence, which has its own timeout.
        if !held && !state.mirror.invalid.contains_key(drone_id) {
            found.push(suspect(drone_id, Some(&record.id)));
        }
    }
    found
}

async fn repair_all(state: &mut State, overdue: Vec<Suspect>, now: f64) -> Result<(), KvError> {
    let mut ops = Vec::new();
    for suspect in &overdue {
        ops.push(op::get(keys::drone(&suspect.drone_id)));
        // A suspect without a delivery reads its drone twice, which keeps the answers in pairs.
        let second = suspect.delivery_key().unwrap_or_else(|| keys::drone(&suspect.drone_id));
        ops.push(op::get(second));
    }
    let mut results = state.batch(ops).await?.into_iter();
    let mut changes = Vec::new();
    let mut relieved = Vec::new();
    let mut transitions = Vec::new();
    for suspect in overdue {
        let (Some(drone), Some(delivery)) = (results.next(), results.next()) else {
            break;
        };
        let (OpResult::Got(drone), OpResult::Got(delivery)) = (drone, delivery) else {
            continue;
        };
        match drone {
            Some(found) => state.take_drone(&suspect.drone_id, found),
            None => state.mirror.remove_drone(&suspect.drone_id),
        }
        if state.mirror.invalid.contains_key(&suspect.drone_id) {
            continue;
        }
        let drone = state.mirror.drones.get(&suspect.drone_id);
        let delivery =
            delivery.filter(|_| suspect.delivery_key().is_some()).and_then(|found| parse::<Delivery>(found).ok());
        // A half-made assignment must not outlast a later stop, request or withdrawal.
        let may_assign = drone.zip(delivery.as_ref()).is_some_and(|(drone, order)| {
            !state.withholds(&drone.record)
                && AssignmentRequest::admits(&order.record, &suspect.drone_id, !state.needs_requests)
        });
        let repair = repair(
            drone.map(|stored| &stored.record),
            delivery.as_ref().map(|stored| &stored.record),
            &suspect,
            may_assign,
            &state.zones,
            &state.parts.rules,
        );
        let open = delivery.as_ref().is_some_and(|stored| stored.record.status.is_open());
        if open && let Some(id) = suspect.delivery_id.as_ref().filter(|id| !state.mirror.orders.contains_key(*id)) {
            // The order is open but missing from the mirror, so restore its open entry.
            state.ensure_open_entry(id, now).await?;
        }
        let record = delivery.as_ref().map(|stored| stored.record.clone());
        if let Some(delivery) = delivery {
            state.mirror.put_order(delivery, now);
        }
        match (repair, record) {
            (Repair::None, _) => {}
            (Repair::Drone(change, why), _) => {
                tracing::warn!(
                    drone = suspect.drone_id,
                    delivery = suspect.delivery_id,
                    change = change.name(),
                    why,
                    "repaired"
                );
                state.parts.metrics.repair(change.name());
                changes.push(DroneChange { drone_id: suspect.drone_id, change, why });
            }
            (Repair::Relieve, Some(record)) => {
                tracing::warn!(drone = suspect.drone_id, delivery = record.id, "freed the drone of an ended order");
                state.parts.metrics.repair("release");
                relieved.push((suspect.drone_id, record.id));
            }
            (Repair::Assign, Some(record)) => {
                if let Ok(next) = record.assign(&suspect.drone_id, now) {
                    tracing::warn!(drone = suspect.drone_id, delivery = next.id, "completed a partial assignment");
                    state.parts.metrics.repair("assign");
                    transitions.push(Transition { next, events: vec![DeliveryEvent::DeliveryAssigned] });
                }
            }
            (Repair::DroneLost, Some(record)) => {
                let drone = state.mirror.drones.get(&suspect.drone_id).map(|stored| &stored.record);
                if let Some(transition) = Transition::given_back(&record, drone, now) {
                    state.parts.metrics.repair("drone_lost");
                    transitions.push(transition);
                }
            }
            (Repair::Relieve | Repair::Assign | Repair::DroneLost, None) => {}
        }
    }
    state.change_drones(changes).await?;
    let relieve = |state: &State, drone: &Drone, id: &String| {
        (drone.relieved(id, &state.zones, state.now()).ok()).filter(|_| !state.lacks_stop(drone))
    };
    state.edit_drones("release", relieved, relieve).await?;
    state.change_deliveries(transitions).await.map(drop)
}
