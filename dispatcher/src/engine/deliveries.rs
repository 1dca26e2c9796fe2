//! Changes deliveries: advances those whose drone has made progress, and cleans up after ended ones.

use domain::delivery::{Delivery, DeliveryStatus, REASON_OUT_OF_RANGE};
use domain::drone::{Drone, DroneStatus};
use domain::events::DeliveryEvent;
use domain::keys;
use domain::mission::Reason;
use kv_client::{KvError, Swap, op};

use super::Engine;
use crate::advance;
use crate::fleet::{Change, DroneChange};
use crate::limits::PICKUP_ATTEMPTS_MAX;
use crate::mirror::Stored;
use crate::traces;

/// A delivery's next record, and the events to publish for it.
pub(super) struct Transition {
    pub(super) next: Delivery,
    pub(super) events: Vec<DeliveryEvent>,
}

impl Transition {
    /// What becomes of a delivery that `drone` no longer holds. Where batteries drain faster than planned, an order at the limit of the
    /// range would be started and given back for ever.
    pub(super) fn given_back(record: &Delivery, drone: Option<&Drone>, now: f64) -> Option<Self> {
        let attempts = record
            .history
            .iter()
            .filter(|entry| entry.status == DeliveryStatus::Assigned)
            .count();
        if !drone.is_some_and(ran_low) || record.is_on_board() || attempts < PICKUP_ATTEMPTS_MAX {
            return Self::drone_lost(record, now);
        }
        Some(Self {
            next: record.fail(REASON_OUT_OF_RANGE, now).ok()?,
            events: vec![DeliveryEvent::DeliveryFailed],
        })
    }

    /// What becomes of a delivery without its drone: it waits again, or with the parcel on board it fails.
    pub(super) fn drone_lost(record: &Delivery, now: f64) -> Option<Self> {
        let next = record.drone_lost(now).ok()?;
        let event = if next.status.is_open() {
            DeliveryEvent::DeliveryPending
        } else {
            DeliveryEvent::DeliveryFailed
        };
        Some(Self {
            next,
            events: vec![event],
        })
    }
}

/// Whether its battery made `drone` give back an order. Its trouble ends at the charger, where it may have arrived by now.
fn ran_low(drone: &Drone) -> bool {
    match drone.trouble() {
        Some(trouble) => trouble.reason == Reason::LowBattery,
        None => drone.at_charge && drone.status != DroneStatus::Lost && !drone.is_withheld(),
    }
}

impl Engine {
    /// Advances every delivery whose drone has started to move or has arrived.
    pub(super) async fn advance(&mut self) -> Result<(), KvError> {
        let now = self.now();
        let eps_km = self.parts.rules.arrive_eps_km;
        let steps: Vec<Transition> = self
            .mirror
            .flights()
            .filter(|(delivery, drone)| !self.must_not_start(&delivery.record, drone))
            .filter_map(|(delivery, drone)| {
                advance::step_of(&delivery.record, drone, self.mirror.has_moved(drone), eps_km, now)
            })
            .map(|(next, events)| Transition { next, events })
            .collect();
        self.change_deliveries(steps).await.map(drop)
    }

    /// Marks drones as lost that have been silent for too long, and takes their orders from them. Lost drones that report again return to
    /// service. The drone's record is written first, so that every reader sees that it flies nothing. After a crash in between, the next
    /// round finishes the job, because it handles every order whose drone is lost.
    pub(super) async fn lose_silent(&mut self) -> Result<(), KvError> {
        let now = self.now();
        let drones = self.mirror.drones.values().map(|stored| &stored.record);
        let changes = self.mirror.silence.plan(drones, self.parts.rules.drone_lost_sec);
        for change in &changes {
            let (drone, change, why) = (&change.drone_id, change.change.name(), change.why);
            tracing::warn!(drone, change, why, "a drone's silence");
        }
        self.change_drones(changes).await?;
        self.lose_invalid().await?;
        self.note_old_parcels().await?;
        let orphaned = self.mirror.orphaned(self.parts.rules.drone_lost_sec);
        let taken = orphaned
            .filter_map(|record| Transition::drone_lost(record, now))
            .collect();
        self.change_deliveries(taken).await.map(drop)
    }

    /// Applies transitions, each by CAS from the record in the mirror, and publishes their events. An ended delivery frees its drone and
    /// loses its open entry. Returns the ids of the deliveries that changed.
    pub(super) async fn change_deliveries(&mut self, transitions: Vec<Transition>) -> Result<Vec<String>, KvError> {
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
            ops.push(op::cas(
                keys::delivery(id),
                Some(&order.stored.version),
                &transition.next,
            )?);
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
            self.reread
                .extend(sent.iter().map(|(transition, _)| transition.next.id.clone()));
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
                    self.note_failure("delivery not advanced", &next.id, &error);
                    self.reread.insert(next.id);
                }
            }
        }
        self.finish(ended).await?;
        Ok(changed)
    }

    /// Frees the drones of ended deliveries, then removes their open entries. In this order, a crash in between leaves the entry behind, so
    /// a later sweep finds the delivery again.
    pub(super) async fn finish(&mut self, ended: Vec<Delivery>) -> Result<(), KvError> {
        let release = |delivery: &Delivery| {
            let change = Change::Release {
                delivery_id: delivery.id.clone(),
            };
            Some(DroneChange {
                drone_id: delivery.drone_id.clone()?,
                change,
                why: "its delivery has ended",
            })
        };
        let releases = ended.iter().filter_map(release).collect();
        self.change_drones(releases).await?;
        let lost_parcels = ended.iter().filter_map(|order| self.lost_parcel(order));
        self.store_alerts(lost_parcels.collect()).await?;
        let ops = ended
            .iter()
            .map(|delivery| op::delete(keys::open(&delivery.id)))
            .collect();
        self.batch(ops).await.map(drop)
    }

    /// Updates the mirror with the record that a refused CAS returned.
    pub(super) fn adopt_delivery(&mut self, id: &str, swap: &Swap, now: f64) {
        match swap.found::<Delivery>(&keys::delivery(id)) {
            Ok(Some(found)) => self.mirror.put_order(Stored::from(found), now),
            Ok(None) => drop(self.mirror.orders.remove(id)),
            Err(error) => {
                self.complain(&keys::delivery(id), &error);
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
}
