//! Reads orders' records, writes their transitions by compare-and-swap, and cleans up after ended orders.

use std::collections::BTreeSet;

use domain::delivery::{Delivery, DeliveryStatus, OpenEntry, REASON_OUT_OF_RANGE};
use domain::drone::{Drone, DroneStatus};
use domain::events::DeliveryEvent;
use domain::keys;
use domain::mission::Reason;
use kv_client::{KvError, OpResult, Swap, op};

use crate::fleet::{Change, DroneChange};
use crate::limits::PICKUP_ATTEMPTS_MAX;
use crate::reach::home_of;
use crate::state::mirror::Stored;
use crate::state::{State, parse};
use crate::traces;

/// A delivery's next record, and the events to publish for it.
pub(crate) struct Transition {
    pub(crate) next: Delivery,
    pub(crate) events: Vec<DeliveryEvent>,
}

impl Transition {
    /// What becomes of a delivery that `drone` no longer holds. Where batteries drain faster than planned, an order at the limit of the
    /// range would be started and given back for ever.
    pub(crate) fn given_back(record: &Delivery, drone: Option<&Drone>, now: f64) -> Option<Self> {
        if !drone.is_some_and(ran_low) || record.is_on_board() {
            return Self::drone_lost(record, now);
        }
        let record = &record.with_aborted_pickup();
        if record.aborted_pickups() < PICKUP_ATTEMPTS_MAX {
            return Self::drone_lost(record, now);
        }
        Some(Self { next: record.fail(REASON_OUT_OF_RANGE, now).ok()?, events: vec![DeliveryEvent::DeliveryFailed] })
    }

    /// What becomes of a delivery without its drone: it waits again, or with the parcel on board it fails.
    pub(crate) fn drone_lost(record: &Delivery, now: f64) -> Option<Self> {
        let next = record.drone_lost(now).ok()?;
        let event = if next.status.is_open() { DeliveryEvent::DeliveryPending } else { DeliveryEvent::DeliveryFailed };
        Some(Self { next, events: vec![event] })
    }
}

/// Whether its battery made `drone` give back an order. Its trouble ends at the charger, where it may have arrived by now.
fn ran_low(drone: &Drone) -> bool {
    match drone.trouble() {
        Some(trouble) => trouble.reason == Reason::LowBattery,
        None => drone.at_charge && drone.status != DroneStatus::Lost && drone.may_get_orders(),
    }
}

impl State {
    /// Reads these orders' records into the mirror. Returns the ids without a record, and the ended orders.
    pub(crate) async fn read_orders(
        &mut self,
        ids: &BTreeSet<String>,
        now: f64,
    ) -> Result<(Vec<String>, Vec<Delivery>), KvError> {
        let results = self.batch(ids.iter().map(|id| op::get(keys::delivery(id))).collect()).await?;
        let (mut absent, mut ended, mut lost_parcels) = (Vec::new(), Vec::new(), Vec::new());
        for (id, result) in ids.iter().zip(results) {
            match result {
                OpResult::Got(Some(found)) => match parse::<Delivery>(found) {
                    Ok(stored) if stored.record.id == *id => {
                        if !stored.record.status.is_open() {
                            ended.push(stored.record.clone());
                            lost_parcels.extend(self.lost_parcel(&stored.record));
                        }
                        self.mirror.put_order(stored, now);
                    }
                    Ok(stored) => {
                        let error = format!("id: got {:?}; expected {id:?}, as in its key", stored.record.id);
                        self.warn_unreadable(&keys::delivery(id), &error);
                        self.mirror.orders.remove(id);
                    }
                    Err(error) => {
                        self.warn_unreadable(&keys::delivery(id), &error);
                        self.mirror.orders.remove(id);
                    }
                },
                OpResult::Got(None) => {
                    self.mirror.orders.remove(id);
                    absent.push(id.clone());
                }
                // No answer for this one: what is known stays, and a later round asks again.
                _ => drop(self.outdated.orders.insert(id.clone())),
            }
        }
        self.store_alerts(lost_parcels).await?;
        Ok((absent, ended))
    }

    /// Applies transitions, each by CAS from the record in the mirror, and publishes their events. An ended delivery frees its drone and
    /// loses its open entry. Returns the ids of the deliveries that changed.
    pub(crate) async fn change_deliveries(&mut self, transitions: Vec<Transition>) -> Result<Vec<String>, KvError> {
        let mut ops = Vec::new();
        let mut sent = Vec::new();
        for mut transition in transitions {
            let span = self.traces.step(&transition.next, &transition.events);
            transition.next = traces::at(transition.next, &span);
            let id = &transition.next.id;
            let Some(order) = self.mirror.orders.get(id) else {
                span.discard();
                continue;
            };
            ops.push(op::cas(keys::delivery(id), Some(&order.stored.version), &transition.next)?);
            sent.push((transition, span));
        }
        if ops.is_empty() {
            return Ok(Vec::new());
        }
        let now = self.now();
        let results = self.batch(ops).await;
        if results.is_err() {
            // It is unknown which of the writes took effect.
            for (_, span) in &mut sent {
                span.failed("the KV did not report the outcome");
            }
            self.outdated.orders.extend(sent.iter().map(|(transition, _)| transition.next.id.clone()));
        }
        let (mut changed, mut ended) = (Vec::new(), Vec::new());
        for ((Transition { next, events }, mut span), result) in sent.into_iter().zip(results?) {
            match result.into_swap() {
                Ok(Swap::Done(version)) => {
                    for event in events {
                        if event == DeliveryEvent::DeliveryPending {
                            self.parts.metrics.reassigned.inc();
                        }
                        self.publish(event, &next);
                    }
                    changed.push(next.id.clone());
                    if !next.status.is_open() {
                        self.note_end(&next);
                        ended.push(next.clone());
                    }
                    self.mirror.put_order(Stored { record: next, version }, now);
                }
                Ok(swap) => {
                    // Another writer made this transition, or a different one.
                    span.discard();
                    self.parts.metrics.lost_race("delivery");
                    self.adopt_delivery(&next.id, &swap, now);
                }
                Err(error) => {
                    span.failed(&error);
                    self.note_failure("cannot update the delivery's record", &next.id, &error);
                    self.outdated.orders.insert(next.id);
                }
            }
        }
        self.finish(ended).await?;
        Ok(changed)
    }

    /// Frees the drones of ended deliveries, then removes their open entries. In this order, a crash in between leaves the entry behind, so
    /// a later sweep finds the delivery again.
    async fn finish(&mut self, ended: Vec<Delivery>) -> Result<(), KvError> {
        let release = |delivery: &Delivery| {
            let change = Change::Release { delivery_id: delivery.id.clone() };
            Some(DroneChange { drone_id: delivery.drone_id.clone()?, change, why: "its delivery has ended" })
        };
        let releases = ended.iter().filter_map(release).collect();
        self.change_drones(releases).await?;
        let lost_parcels = ended.iter().filter_map(|order| self.lost_parcel(order));
        self.store_alerts(lost_parcels.collect()).await?;
        let ops = ended.iter().map(|delivery| op::delete(keys::open(&delivery.id))).collect();
        self.batch(ops).await.map(drop)
    }

    /// Updates the mirror with the record that a refused CAS returned.
    fn adopt_delivery(&mut self, id: &str, swap: &Swap, now: f64) {
        match swap.found::<Delivery>(&keys::delivery(id)) {
            Ok(Some(found)) => self.mirror.put_order(Stored::from(found), now),
            Ok(None) => drop(self.mirror.orders.remove(id)),
            Err(error) => {
                self.warn_unreadable(&keys::delivery(id), &error);
                self.mirror.orders.remove(id);
            }
        }
    }

    fn note_end(&self, delivery: &Delivery) {
        if delivery.status == DeliveryStatus::Delivered {
            let seconds = delivery.delivered_at.map_or(0.0, |at| at - delivery.due_at());
            self.parts.metrics.deliver_seconds.observe(seconds.max(0.0));
        }
    }

    /// Writes the open entry of an order unless there is one.
    pub(crate) async fn ensure_open_entry(&self, id: &str, now: f64) -> Result<(), KvError> {
        let entry = OpenEntry::new(id.to_owned(), now);
        self.batch(vec![op::cas(keys::open(id), None, &entry)?]).await.map(drop)
    }

    /// Applies [withdrawals](Self::withdrawal), and lets their orders wait again.
    pub(crate) async fn withdraw(&mut self, withdrawals: Vec<DroneChange>, now: f64) -> Result<(), KvError> {
        let applied = self.change_drones(withdrawals).await?;
        let transitions = applied.iter().filter_map(|applied| match &applied.change {
            Change::Withdraw { delivery_id, .. } => {
                Transition::drone_lost(&self.mirror.orders.get(delivery_id)?.stored.record, now)
            }
            _ => None,
        });
        self.change_deliveries(transitions.collect()).await.map(drop)
    }

    /// A drone that has taken off flies to a charger, so that it is not left in the air.
    pub(crate) fn withdrawal(&self, order: &Delivery, drone: &Drone, why: &'static str) -> DroneChange {
        let has_taken_off = order.status == DeliveryStatus::InFlight || self.mirror.has_moved(drone);
        let flies = has_taken_off && !drone.is_grounded(&self.zones);
        let home = flies.then(|| home_of(drone, &self.zones, &self.parts.rules));
        let change = Change::Withdraw { delivery_id: order.id.clone(), home: home.flatten() };
        DroneChange::new(drone, change, why)
    }
}
