//! What must hold of every order and drone, at every step and at rest.

use std::collections::BTreeMap;

use domain::delivery::{Delivery, DeliveryStatus, Leg};
use domain::drone::DroneStatus;
use domain::keys;

use super::world::World;

/// How long an order may be neither queued nor bound to exactly one drone, in seconds. Half-done work of a crash must be repaired within
/// this time.
const UNBOUND_MAX_SEC: f64 = 3.0;

impl World {
    /// What must hold at every moment.
    pub(crate) fn check(&self) {
        let mut flown = BTreeMap::new();
        for record in self.kv.open_deliveries() {
            if record.status.has_drone() {
                let before = flown.insert(record.drone_id.clone(), record.id.clone());
                assert!(before.is_none(), "{:?} has {before:?} and {}", record.drone_id, record.id);
            }
            let open = self.kv.value(&keys::open(&record.id)).is_some();
            assert!(open, "{} is {:?} without an open entry", record.id, record.status);
        }
        let mut held = BTreeMap::new();
        for drone in self.fleet() {
            if let Some(id) = drone.current_delivery {
                let before = held.insert(id.clone(), drone.id.clone());
                let is_given_to_two = self.given_to_two.as_ref() == Some(&id);
                assert!(before.is_none() || is_given_to_two, "{before:?} and {} have {id}", drone.id);
            }
        }
        self.check_bound();
    }

    /// Every open order is queued or bound to exactly one drone, except briefly. So no order is stranded.
    fn check_bound(&self) {
        let fleet = self.fleet();
        let is_bound = |record: &Delivery| {
            let mut holders = fleet.iter().filter(|drone| {
                drone.status == DroneStatus::Busy && drone.current_delivery.as_ref() == Some(&record.id)
            });
            let (first, second) = (holders.next(), holders.next());
            let holder = first.map(|drone| &drone.id);
            // With the parcel on board it may have to charge before it can go on.
            let carrier = fleet.iter().find(|drone| Some(&drone.id) == record.drone_id.as_ref());
            let charges = carrier.is_some_and(|drone| drone.status == DroneStatus::Charging);
            let is_carried = record.leg == Some(Leg::ToDestination) && charges && first.is_none();
            is_carried
                || second.is_none()
                    && holder == record.drone_id.as_ref()
                    && match record.status {
                        DeliveryStatus::Pending => self.engine.has_queued(&record.id),
                        _ => holder.is_some() && self.engine.status_of(&record.id).is_some(),
                    }
        };
        let open = self.kv.open_deliveries().into_iter();
        let mut before = self.unbound.borrow_mut();
        let mut now_unbound = BTreeMap::new();
        for record in open.filter(|record| !is_bound(record)) {
            let since = before.get(&record.id).map_or(self.now(), |since| since.min(self.now()));
            let for_sec = self.now() - since;
            assert!(for_sec <= UNBOUND_MAX_SEC, "for {for_sec} s nothing handles {record:?}: {fleet:?}");
            now_unbound.insert(record.id.clone(), since);
        }
        *before = now_unbound;
    }

    /// What must hold at rest.
    pub(crate) fn check_at_rest(&self) {
        self.check();
        assert_eq!(self.kv.keys(keys::OPEN_PREFIX), Vec::<String>::new());
        for drone in self.fleet() {
            assert!(drone.is_consistent() && drone.current_delivery.is_none(), "{drone:?}");
        }
    }
}
