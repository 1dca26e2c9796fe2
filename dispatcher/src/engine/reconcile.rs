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
//! records read afresh. Repairing twice, or while another dispatcher repairs, does no harm.

use std::collections::HashMap;

use domain::delivery::{Delivery, DeliveryStatus, Leg};
use domain::drone::{Drone, DroneStatus};
use domain::energy::FULL_PCT;
use domain::events::DeliveryEvent;
use domain::keys;
use domain::zones::ZonesConfig;
use kv_client::{KvError, OpResult, op};

use super::deliveries::Transition;
use super::{Engine, parse};
use crate::charging;
use crate::fleet::{Change, DroneChange};
use crate::limits::{RECONCILE_EVERY_SEC, RECONCILE_GRACE_SEC};
use crate::mirror::holds;
use crate::rules::Rules;

/// A drone and a delivery that contradict each other.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct Suspect {
    drone_id: String,
    /// `None`: the drone's record contradicts itself.
    delivery_id: Option<String>,
}

impl Suspect {
    /// `None` also for an id that no key can have. A drone may write anything, and one bad key would fail the whole batch.
    fn delivery_key(&self) -> Option<String> {
        self.delivery_id
            .as_deref()
            .map(keys::delivery)
            .filter(|key| kv_api::check_key(key).is_ok())
    }
}

/// What settles a contradiction.
#[derive(Debug, PartialEq)]
pub(super) enum Repair {
    /// There is no contradiction.
    None,
    /// Change the drone.
    Drone(Change, &'static str),
    /// Give the delivery to the drone that is already busy with it.
    Assign,
    /// Take the delivery from the drone.
    DroneLost,
}

/// What to do about a drone and a delivery, given what the KV holds of both now.
pub(super) fn repair(
    drone: Option<&Drone>,
    delivery: Option<&Delivery>,
    suspect: &Suspect,
    zones: &ZonesConfig,
    rules: &Rules,
) -> Repair {
    let Some(delivery_id) = &suspect.delivery_id else {
        return match drone {
            Some(drone) if !drone.is_consistent() => {
                Repair::Drone(Change::Mend, "status and delivery are inconsistent")
            }
            _ => Repair::None,
        };
    };
    let drone_holds = drone.is_some_and(|drone| holds(drone, delivery_id));
    let names_drone = delivery
        .is_some_and(|delivery| delivery.status.has_drone() && delivery.drone_id.as_deref() == Some(&suspect.drone_id));
    let may_keep = rules.trusts_drones && !drone.is_some_and(Drone::is_withheld);
    match (drone_holds, names_drone, delivery) {
        (true, true, _) | (false, false, _) => Repair::None,
        (true, false, Some(delivery)) if delivery.status == DeliveryStatus::Pending && may_keep => Repair::Assign,
        (true, false, _) => Repair::Drone(
            Change::Release {
                delivery_id: delivery_id.clone(),
            },
            "its delivery is not assigned to it",
        ),
        (false, true, Some(delivery)) if delivery.leg == Some(Leg::ToDestination) => match drone {
            Some(drone) if keeps_parcel_of(drone, delivery) => Repair::None,
            // It has the parcel on board, unless it flies another one by now or is lost.
            Some(drone) if !matches!(drone.status, DroneStatus::Busy | DroneStatus::Lost) => {
                carry_on(drone, delivery, zones, rules)
            }
            _ => Repair::DroneLost,
        },
        (false, true, _) => Repair::DroneLost,
    }
}

/// Whether [`domain::mission`] has interrupted the flight of this parcel, which is no contradiction.
fn keeps_parcel_of(drone: &Drone, delivery: &Delivery) -> bool {
    let is_elsewhere = matches!(drone.status, DroneStatus::Busy | DroneStatus::Lost);
    !is_elsewhere && delivery.is_on_board() && drone.trouble().is_some()
}

/// The drone resumes the delivery if its battery is enough. Otherwise it must charge first, which [`charging::with_parcels`] arranges. If
/// even a full battery at its charge point is not enough, the delivery fails.
fn carry_on(drone: &Drone, delivery: &Delivery, zones: &ZonesConfig, rules: &Rules) -> Repair {
    if charging::can_carry_on(drone, delivery.destination, zones, rules) {
        let resume = Change::Resume {
            delivery_id: delivery.id.clone(),
            destination: delivery.destination,
        };
        return Repair::Drone(resume, "its parcel is on board");
    }
    // A charger that gives nothing may be repaired, so only a full battery ends the order.
    let is_full = drone.is_at_its_charger() && drone.battery >= FULL_PCT;
    let can_gain = !drone.stranded && zones.nearest_charge(drone.pos).is_some() && !is_full;
    if can_gain { Repair::None } else { Repair::DroneLost }
}

impl Engine {
    /// Looks for contradictions and repairs those that have lasted.
    pub(super) async fn reconcile(&mut self) -> Result<(), KvError> {
        let now = self.now();
        if !self.reconcile_due.is_due(now, RECONCILE_EVERY_SEC) {
            return Ok(());
        }
        self.reconcile_due.done(now);
        let mut suspects = HashMap::new();
        for suspect in self.suspicious() {
            let since = self
                .suspects
                .get(&suspect)
                .copied()
                .filter(|since| *since <= now)
                .unwrap_or(now);
            suspects.insert(suspect, since);
        }
        let mut ripe: Vec<Suspect> = suspects
            .iter()
            .filter(|(_, since)| now - **since >= RECONCILE_GRACE_SEC)
            .map(|(suspect, _)| suspect.clone())
            .collect();
        ripe.sort();
        self.suspects = suspects;
        if ripe.is_empty() {
            Ok(())
        } else {
            self.repair_all(ripe, now).await
        }
    }

    fn suspicious(&self) -> Vec<Suspect> {
        let suspect = |drone: &str, delivery: Option<&str>| Suspect {
            drone_id: drone.to_owned(),
            delivery_id: delivery.map(str::to_owned),
        };
        let mut found = Vec::new();
        for stored in self.mirror.drones.values() {
            let drone = &stored.record;
            if !drone.is_consistent() {
                found.push(suspect(&drone.id, None));
            } else if let Some(id) = &drone.current_delivery {
                let agrees = self.mirror.orders.get(id).is_some_and(|order| {
                    let record = &order.stored.record;
                    record.status.has_drone() && record.drone_id.as_ref() == Some(&drone.id)
                });
                if !agrees {
                    found.push(suspect(&drone.id, Some(id)));
                }
            }
        }
        for order in self.mirror.orders.values() {
            let record = &order.stored.record;
            let Some(drone_id) = record.drone_id.as_deref().filter(|_| record.status.has_drone()) else {
                continue;
            };
            let held = self
                .mirror
                .drones
                .get(drone_id)
                .is_some_and(|stored| holds(&stored.record, &record.id) || keeps_parcel_of(&stored.record, record));
            // An invalid record is silence, which has its own timeout.
            if !held && !self.mirror.invalid.contains_key(drone_id) {
                found.push(suspect(drone_id, Some(&record.id)));
            }
        }
        found
    }

    async fn repair_all(&mut self, ripe: Vec<Suspect>, now: f64) -> Result<(), KvError> {
        let mut ops = Vec::new();
        for suspect in &ripe {
            ops.push(op::get(keys::drone(&suspect.drone_id)));
            // A suspect without a delivery reads its drone twice, which keeps the answers in pairs.
            let second = suspect.delivery_key().unwrap_or_else(|| keys::drone(&suspect.drone_id));
            ops.push(op::get(second));
        }
        let mut results = self.batch(ops).await?.into_iter();
        let mut changes = Vec::new();
        let mut transitions = Vec::new();
        for suspect in ripe {
            let (Some(drone), Some(delivery)) = (results.next(), results.next()) else {
                break;
            };
            let (OpResult::Got(drone), OpResult::Got(delivery)) = (drone, delivery) else {
                continue;
            };
            match drone {
                Some(found) => self.take_drone(&suspect.drone_id, found),
                None => self.mirror.remove_drone(&suspect.drone_id),
            }
            if self.mirror.invalid.contains_key(&suspect.drone_id) {
                continue;
            }
            let drone = self.mirror.drones.get(&suspect.drone_id);
            let delivery = delivery
                .filter(|_| suspect.delivery_key().is_some())
                .and_then(|found| parse::<Delivery>(found).ok());
            let repair = repair(
                drone.map(|stored| &stored.record),
                delivery.as_ref().map(|stored| &stored.record),
                &suspect,
                &self.zones,
                &self.parts.rules,
            );
            let open = delivery.as_ref().is_some_and(|stored| stored.record.status.is_open());
            if open
                && let Some(id) = suspect
                    .delivery_id
                    .as_ref()
                    .filter(|id| !self.mirror.orders.contains_key(*id))
            {
                // The order is open but missing from the mirror, so restore its open entry.
                self.ensure_open_entry(id, now).await?;
            }
            let record = delivery.as_ref().map(|stored| stored.record.clone());
            if let Some(delivery) = delivery {
                self.mirror.put_order(delivery, now);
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
                    self.parts.metrics.repair(change.name());
                    changes.push(DroneChange {
                        drone_id: suspect.drone_id,
                        change,
                        why,
                    });
                }
                (Repair::Assign, Some(record)) => {
                    if let Ok(next) = record.assign(&suspect.drone_id, now) {
                        tracing::warn!(
                            drone = suspect.drone_id,
                            delivery = next.id,
                            "completed a partial assignment"
                        );
                        self.parts.metrics.repair("assign");
                        transitions.push(Transition {
                            next,
                            events: vec![DeliveryEvent::DeliveryAssigned],
                        });
                    }
                }
                (Repair::DroneLost, Some(record)) => {
                    let drone = self.mirror.drones.get(&suspect.drone_id).map(|stored| &stored.record);
                    if let Some(transition) = Transition::given_back(&record, drone, now) {
                        self.parts.metrics.repair("drone_lost");
                        transitions.push(transition);
                    }
                }
                (Repair::Assign | Repair::DroneLost, None) => {}
            }
        }
        self.change_drones(changes).await?;
        self.change_deliveries(transitions).await.map(drop)
    }
}
