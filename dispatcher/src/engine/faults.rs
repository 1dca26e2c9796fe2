//! Records the faults that [`crate::watchdog`] finds, and keeps orders away from unreliable drones.
//!
//! A drone that is stuck or late with its report is the last resort: it gets or keeps an order only if no sound drone could fly that.
//! So a fleet of one, or one that is silent as a whole, goes on as soon as it can. A drone with an old parcel gets no order at all.

use std::collections::{BTreeSet, HashSet};

use domain::delivery::Delivery;
use domain::drone::{Drone, DroneStatus};
use domain::energy::FULL_PCT;
use kv_client::KvError;

use super::Engine;
use crate::control;
use crate::fleet::{Change, DroneChange};
use crate::policy::is_at_pickup;
use crate::silence::{is_excused, is_swapping_battery};

impl Engine {
    /// Updates the drones' faults after a complete scan of the fleet.
    pub(super) async fn watch_fleet(&mut self, now: f64) -> Result<(), KvError> {
        let (mirror, rules) = (&self.mirror, &self.parts.rules);
        self.watchdog.retain(|id| mirror.drones.contains_key(id));
        let (mut changed, mut switched_off) = (Vec::new(), Vec::new());
        for drone in mirror.drones.values().map(|stored| &stored.record) {
            let order = drone.current_delivery.as_ref().and_then(|id| mirror.orders.get(id));
            let target = order.and_then(|order| order.stored.record.target());
            if let Some(faults) = self.watchdog.observe(drone, target, now, rules) {
                tracing::info!(drone = drone.id, ?faults, "a drone's faults have changed");
                changed.push((drone.id.clone(), (drone.faults(), faults)));
            }
            // It does not become lost, which would free its slot.
            if drone.self_reporting
                && drone.charge_since.is_some()
                && (is_excused(drone) || is_swapping_battery(drone))
                && self.watchdog.quiet_sec(drone) > rules.drone_lost_sec
            {
                switched_off.push((drone.id.clone(), drone.sign()));
            }
        }
        self.edit_drones("faults", changed, |_, drone, (before, after)| {
            (drone.faults() == *before).then(|| drone.with_faults(after))
        })
        .await?;
        self.edit_drones("free_slot", switched_off, |_, drone, last| {
            (drone.sign() == *last).then(|| drone.placed(None))
        })
        .await
    }

    /// Notes in the records of lost drones which parcel they have loaded and not unloaded. Only a drone that confirms shows that.
    pub(super) async fn note_old_parcels(&mut self) -> Result<(), KvError> {
        let parcels = (self.mirror.orphaned(self.parts.rules.drone_lost_sec))
            .filter(|order| order.is_on_board())
            .filter_map(|order| Some((order.drone_id.clone()?, order.id.clone())))
            .collect();
        self.edit_drones("faults", parcels, |_, drone, id: &String| {
            (drone.confirms && !drone.has_old_parcel()).then(|| drone.with_old_parcel(Some(id)))
        })
        .await
    }

    /// Whether a fault keeps `drone` from flying orders.
    pub(super) fn is_faulty(&self, drone: &Drone) -> bool {
        let faults = drone.faults();
        let stays_empty = |pct| pct <= self.parts.rules.critical_battery_pct;
        faults.not_moving || faults.old_parcel.is_some() || faults.battery_limit.is_some_and(stays_empty)
    }

    /// A silent drone with an order has [`crate::silence`]'s limit instead.
    fn is_unreliable(&self, drone: &Drone) -> bool {
        self.is_faulty(drone) || (drone.status != DroneStatus::Busy && self.watchdog.is_overdue(drone))
    }

    /// The ids of the drones that the next plan leaves out.
    pub(super) fn sidelined(&self, now: f64) -> HashSet<&str> {
        let drones = self.mirror.drones.values().map(|stored| &stored.record);
        let unreliable: Vec<&Drone> = drones
            .filter(|drone| drone.status.is_active() && self.is_unreliable(drone))
            .collect();
        // Without a waiting order or a swap to win, a late drone is still sent to charge like any other.
        let is_contested = || {
            self.mirror
                .orders
                .values()
                .any(|order| !order.stored.record.is_on_board())
        };
        let is_contested = !unreliable.is_empty() && is_contested();
        let uncovered = if is_contested {
            self.uncovered_orders(now)
        } else {
            Vec::new()
        };
        let is_needed =
            |drone: &Drone| !drone.has_old_parcel() && uncovered.iter().any(|order| self.could_fly(drone, order));
        unreliable
            .into_iter()
            .filter(|drone| (is_contested || self.is_faulty(drone)) && !is_needed(drone))
            .map(|drone| drone.id.as_str())
            .collect()
    }

    /// The waiting orders that no sound drone could fly.
    fn uncovered_orders(&self, now: f64) -> Vec<&Delivery> {
        let sound: Vec<&Drone> = self.sound_drones(now).collect();
        (self.mirror.pending().take(self.parts.rules.pending_scan_limit))
            .filter(|order| !sound.iter().any(|drone| self.could_fly(drone, order)))
            .collect()
    }

    /// The drones that report, work, and are in service or can be woken.
    fn sound_drones(&self, now: f64) -> impl Iterator<Item = &Drone> {
        let wakes = self.parts.rules.autoscale.is_some();
        let drones = self.mirror.drones.values().map(|stored| &stored.record);
        drones.filter(move |drone| {
            (drone.status.is_active() || (wakes && drone.status != DroneStatus::Lost))
                && !drone.stranded
                && !self.is_faulty(drone)
                && !self.watchdog.is_overdue(drone)
                && !self.withholds(drone)
                && !self.is_left_to_rule(drone, now)
        })
    }

    /// Whether class and range allow it, sooner or later. Straight lines keep this cheap.
    fn could_fly(&self, drone: &Drone, order: &Delivery) -> bool {
        let rules = &self.parts.rules;
        rules.carries(drone.kind, order.drone_type())
            && rules.energy.feasible(FULL_PCT, drone.pos.distance_km(order.origin))
    }

    /// Takes from faulty drones the orders that they have not picked up, and plans their charging, which no policy sees.
    pub(super) async fn relieve_faulty(&mut self) -> Result<(), KvError> {
        let now = self.now();
        let ids: BTreeSet<String> = self.relievable(now).map(|(order, _)| order.id.clone()).collect();
        if !ids.is_empty() {
            // The mirror may not know yet that a parcel was picked up.
            self.read_orders(&ids, now).await?;
        }
        let (zones, rules) = (&self.zones, &self.parts.rules);
        let withdrawals = self.relievable(now).map(|(order, drone)| {
            let may_hover = !drone.landed().unwrap_or(drone.at_charge);
            let change = Change::Withdraw {
                delivery_id: order.id.clone(),
                home: control::home_of(drone, zones, rules).filter(|_| may_hover),
            };
            DroneChange::new(drone, change, "it has a fault")
        });
        let mut changes: Vec<DroneChange> = withdrawals.collect();
        if self.faulty().next().is_some() {
            let sidelined = self.sidelined(now);
            let unplanned = self.faulty().filter(|drone| sidelined.contains(drone.id.as_str()));
            changes.extend(unplanned.filter_map(|drone| control::plan(drone, zones, rules)));
        }
        self.withdraw(changes, now).await
    }

    fn faulty(&self) -> impl Iterator<Item = &Drone> {
        let drones = self.mirror.drones.values().map(|stored| &stored.record);
        drones.filter(|drone| self.is_faulty(drone) && !self.withholds(drone))
    }

    fn relievable(&self, now: f64) -> impl Iterator<Item = (&Delivery, &Drone)> {
        self.faulty().filter_map(move |drone| {
            let order = &self.mirror.orders.get(drone.current_delivery.as_ref()?)?.stored.record;
            let fetches = order.drone_id.as_ref() == Some(&drone.id) && !order.is_on_board();
            let is_replaceable = || {
                !is_at_pickup(drone, order, &self.parts.rules)
                    && self.sound_drones(now).any(|other| self.could_fly(other, order))
            };
            (fetches && (drone.has_old_parcel() || is_replaceable())).then_some((order, drone))
        })
    }
}
