//! Applies [`domain::mission`] to the whole fleet, and ends the orders of returned parcels.
//!
//! Only the drone's record changes when a mission is interrupted. If the parcel is not on board, reconciling then finds an order that its
//! drone no longer holds, and lets it wait again.

use std::collections::{BTreeSet, HashMap};

use domain::control::requests::Note;
use domain::delivery::{Delivery, REASON_OUT_OF_RANGE};
use domain::drone::{Drone, DroneStatus};
use domain::events::DeliveryEvent;
use domain::keys;
use domain::mission::{self, Action, Decision};
use kv_client::{KvError, Swap, op};

use super::Engine;
use super::deliveries::Transition;
use crate::fleet::Change;
use crate::limits::CAS_ATTEMPTS;
use crate::mirror::Stored;

/// A drone for which the rule changes something.
struct Correction {
    next: Drone,
    /// The order that the decision depends on.
    order_id: Option<String>,
    has_returned_parcel: bool,
}

impl Engine {
    /// Whether the rule alone moves `drone`: it keeps a parcel, shelters from a zone, or may not start anything where it is.
    pub(super) fn is_left_to_rule(&self, drone: &Drone, now: f64) -> bool {
        drone.status != DroneStatus::Busy
            && (drone.keeps_parcel()
                || drone.is_sheltering()
                || drone
                    .trouble()
                    .is_some_and(|trouble| trouble.action == Action::StayOnGround)
                || mission::is_in_closed_airspace(drone.pos, &self.zones, now))
    }

    /// Whether `change` would overrule the rule, or make a stopped drone take off.
    pub(super) fn must_not_apply(&self, change: &Change, drone: &Drone) -> bool {
        let stays = match change {
            Change::Charged { .. } => true,
            Change::SendHome { at, .. } => drone.pos.is_at_charge(*at),
            _ => false,
        };
        change.steers() && (self.is_left_to_rule(drone, self.now()) || (!stays && drone.is_grounded(&self.zones)))
    }

    /// Interrupts and resumes missions, and keeps each drone's `trouble` current.
    pub(super) async fn check_missions(&mut self, now: f64) -> Result<(), KvError> {
        let mut todo = self.corrections(self.mirror.drones.values(), now);
        for _ in 0..CAS_ATTEMPTS {
            if todo.is_empty() {
                break;
            }
            // The mirror may not know yet that a parcel was picked up, or that its order has ended.
            let orders = todo.iter().filter_map(|correction| correction.order_id.clone());
            let orders: BTreeSet<String> = orders
                .filter(|id| kv_api::check_key(&keys::delivery(id)).is_ok())
                .collect();
            self.read_orders(&orders, now).await?;
            let drones = todo
                .iter()
                .filter_map(|correction| self.mirror.drones.get(&correction.next.id));
            let confirmed = self.corrections(drones, now);
            let overtaken = self.correct(confirmed, now).await?;
            todo = self.corrections(overtaken.iter().filter_map(|id| self.mirror.drones.get(id)), now);
        }
        Ok(())
    }

    fn corrections<'a>(&self, drones: impl Iterator<Item = &'a Stored<Drone>>, now: f64) -> Vec<Correction> {
        let rule = self.parts.rules.mission();
        // A pickup can be recorded just after the drone has turned away, whose record then names no order.
        let diverted = self
            .mirror
            .carriers()
            .filter(|(drone, _)| drone.trouble().is_some() || drone.is_grounded(&self.zones));
        let parcels: HashMap<&str, &Delivery> = diverted.map(|(drone, order)| (drone.id.as_str(), order)).collect();
        let correction = |drone: &Drone| {
            let order_id = drone
                .order_id()
                .or_else(|| Some(parcels.get(drone.id.as_str())?.id.as_str()));
            let order = order_id.and_then(|id| self.mirror.orders.get(id));
            let decision = rule.decide(drone, order.map(|order| &order.stored.record), &self.zones, now);
            Some(Correction {
                next: next_record(drone, &decision, now)?,
                order_id: order_id.map(str::to_owned),
                has_returned_parcel: decision.has_returned_parcel(),
            })
        };
        // A drone whose record lacks the fleet's stop must not resume. The next round marks it.
        let current = drones.filter(|stored| stored.record.follows_fleet(self.fleet_stop.as_ref()));
        current.filter_map(|stored| correction(&stored.record)).collect()
    }

    /// Writes the drones, and then fails the orders of returned parcels. Returns the drones that another writer has changed first.
    async fn correct(&mut self, corrections: Vec<Correction>, now: f64) -> Result<Vec<String>, KvError> {
        let write = |Correction { next, .. }: &Correction| {
            let version = self.mirror.drones.get(&next.id).map(|stored| &stored.version);
            op::cas(keys::drone(&next.id), version, next)
        };
        let ops = corrections.iter().map(write).collect::<Result<_, _>>()?;
        let results = self.batch(ops).await?;
        let (mut overtaken, mut failed) = (Vec::new(), Vec::new());
        for (
            Correction {
                next,
                order_id,
                has_returned_parcel,
            },
            result,
        ) in corrections.into_iter().zip(results)
        {
            match result.into_swap() {
                Ok(Swap::Done(version)) => {
                    self.note_correction(&next);
                    self.mirror.put_drone(Stored { record: next, version });
                    failed.extend(
                        order_id
                            .filter(|_| has_returned_parcel)
                            .and_then(|id| self.out_of_range(&id, now)),
                    );
                }
                Ok(swap) => {
                    self.parts.metrics.lost_race("drone");
                    self.adopt_drone(&next.id, &swap);
                    overtaken.push(next.id);
                }
                Err(error) => {
                    self.note_failure("drone not changed", &next.id, &error);
                    self.fleet_due.again();
                }
            }
        }
        self.change_deliveries(failed).await?;
        Ok(overtaken)
    }

    fn out_of_range(&self, id: &str, now: f64) -> Option<Transition> {
        let next = self
            .mirror
            .orders
            .get(id)?
            .stored
            .record
            .fail(REASON_OUT_OF_RANGE, now)
            .ok()?;
        Some(Transition {
            next,
            events: vec![DeliveryEvent::DeliveryFailed],
        })
    }

    fn note_correction(&self, next: &Drone) {
        let trouble = next.trouble();
        (self.parts.metrics).drone_change(trouble.as_ref().map_or("go_on", |trouble| trouble.action.name()));
        if let Some(trouble) = trouble {
            tracing::warn!(drone = next.id, battery = next.battery, "a drone {trouble}");
        }
    }
}

/// The record after `decision`; `None` if there is nothing to do.
fn next_record(drone: &Drone, decision: &Decision, now: f64) -> Option<Drone> {
    if drone.status == DroneStatus::Lost {
        // Its position and battery are outdated.
        return drone.trouble().map(|_| drone.with_trouble(None));
    }
    let next = decision.apply(drone);
    if !decision.has_returned_parcel() {
        return next;
    }
    // It must not start another order with this parcel on board. An operator's own reason is kept.
    let next = next.as_ref().unwrap_or(drone);
    let reason = format!("has the parcel of order {} on board", next.order_id()?)
        .parse::<Note>()
        .ok();
    Some(next.taken_out(reason.as_ref().filter(|_| !drone.is_out_by_itself()), now))
}
