//! Carries out what operators decide: the stop of the whole fleet, drones that are out of service, and recalls.
//!
//! A mark on one drone cannot race with an assignment, because both are a CAS of its record. The stop of the fleet is another key, so a
//! dispatcher that has not read it yet can still assign an order. Such an order is never flown: each round reads the stop after the
//! orders, and takes the order back instead of advancing it.

use std::collections::BTreeSet;

use domain::control::OutOfService;
use domain::delivery::{Delivery, DeliveryStatus};
use domain::drone::Drone;
use domain::keys;
use domain::parcel::ParcelState;
use kv_client::{KvError, OpResult, op};
use serde_json::Value;

use super::Engine;
use super::deliveries::Transition;
use crate::control;
use crate::fleet::{Change, DroneChange};

impl Engine {
    /// Whether an operator keeps `drone` from getting orders. The stop of the fleet counts before the drone's record shows it.
    pub(super) fn withholds(&self, drone: &Drone) -> bool {
        self.fleet_stop.is_some() || drone.is_withheld()
    }

    /// Whether `order` must not begin, because its drone is withheld and has not loaded the parcel.
    pub(super) fn must_not_start(&self, order: &Delivery, drone: &Drone) -> bool {
        order.status == DeliveryStatus::Assigned
            && self.withholds(drone)
            && !drone.has_confirmed(&order.id, ParcelState::Loaded)
    }

    /// Reads the stop of the fleet, and copies it into the drones' records, or removes it from them.
    pub(super) async fn follow_fleet_stop(&mut self) -> Result<(), KvError> {
        let mut results = self.batch(vec![op::get(keys::FLEET_OUT_OF_SERVICE)]).await?;
        let found = results.pop().map(OpResult::into_got::<Value>).transpose()?.flatten();
        let stop = found.map(|found| OutOfService::of_fleet(found.value));
        match (&self.fleet_stop, &stop) {
            (None, Some(stop)) => tracing::info!(reason = stop.reason, "the fleet is out of service"),
            (Some(_), None) => tracing::info!("the fleet is back in service"),
            _ => {}
        }
        self.fleet_stop = stop;
        let drones = self.mirror.drones.values().map(|stored| &stored.record);
        let changes = drones
            .filter(|drone| !drone.follows_fleet(self.fleet_stop.as_ref()))
            .map(|drone| {
                let stop = self.fleet_stop.clone();
                DroneChange::new(drone, Change::FollowFleet { stop }, "the fleet's stop has changed")
            })
            .collect();
        self.change_drones(changes).await.map(drop)
    }

    /// Takes the orders that are not picked up from withheld drones, and sends these drones where they belong.
    pub(super) async fn stand_down(&mut self) -> Result<(), KvError> {
        self.withdraw_orders().await?;
        let drones = self.mirror.drones.values().map(|stored| &stored.record);
        let changes = drones
            .filter(|drone| drone.is_withheld())
            .filter_map(|drone| control::plan(drone, &self.zones, &self.parts.rules))
            .collect();
        self.change_drones(changes).await.map(drop)
    }

    /// The drone is written first, so that a confirmation of loading decides the race. Reconciling finishes the job after a crash in
    /// between, and lets the drone resume an order that another dispatcher has seen picked up meanwhile.
    async fn withdraw_orders(&mut self) -> Result<(), KvError> {
        let ids: BTreeSet<String> = self.withdrawable().map(|(order, _)| order.id.clone()).collect();
        if ids.is_empty() {
            return Ok(());
        }
        let now = self.now();
        self.read_orders(&ids, now).await?;
        let changes = self
            .withdrawable()
            .map(|(order, drone)| self.withdrawal(order, drone, "an operator has withheld it"));
        self.withdraw(changes.collect(), now).await
    }

    /// Applies [withdrawals](Self::withdrawal), and lets their orders wait again.
    pub(super) async fn withdraw(&mut self, withdrawals: Vec<DroneChange>, now: f64) -> Result<(), KvError> {
        let applied = self.change_drones(withdrawals).await?;
        let transitions = applied.iter().filter_map(|applied| match &applied.change {
            Change::Withdraw { delivery_id, .. } => {
                Transition::drone_lost(&self.mirror.orders.get(delivery_id)?.stored.record, now)
            }
            _ => None,
        });
        self.change_deliveries(transitions.collect()).await.map(drop)
    }

    fn withdrawable(&self) -> impl Iterator<Item = (&Delivery, &Drone)> {
        let flights = self.mirror.flights_of(|order| !order.is_on_board());
        flights
            .map(|(stored, drone)| (&stored.record, drone))
            .filter(|(_, drone)| self.withholds(drone))
    }

    /// A drone that has taken off flies to a charger, so that it is not left in the air. A recalled one gets its charger next.
    pub(super) fn withdrawal(&self, order: &Delivery, drone: &Drone, why: &'static str) -> DroneChange {
        let has_taken_off = order.status == DeliveryStatus::InFlight || self.mirror.has_moved(drone);
        let flies = has_taken_off && !drone.is_grounded(&self.zones);
        let home = flies.then(|| control::home_of(drone, &self.zones, &self.parts.rules));
        let change = Change::Withdraw {
            delivery_id: order.id.clone(),
            home: home.flatten(),
        };
        DroneChange::new(drone, change, why)
    }
}
