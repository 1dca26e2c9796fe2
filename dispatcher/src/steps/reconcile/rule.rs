//! Which repair settles a contradiction between a drone's record and an order's. [`super`] has the table of cases.

use domain::delivery::{Delivery, DeliveryStatus, Leg};
use domain::drone::{Drone, DroneStatus};
use domain::energy::FULL_PCT;
use domain::keys;
use domain::zones::ZonesConfig;

use crate::fleet::Change;
use crate::reach::can_carry_on;
use crate::rules::Rules;
use crate::state::mirror::holds;

/// A drone and a delivery that contradict each other.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct Suspect {
    pub(super) drone_id: String,
    /// `None`: the drone's record contradicts itself.
    pub(super) delivery_id: Option<String>,
}

impl Suspect {
    /// `None` also for an id that no key can have. A drone may write anything, and one bad key would fail the whole batch.
    pub(super) fn delivery_key(&self) -> Option<String> {
        self.delivery_id.as_deref().map(keys::delivery).filter(|key| kv_api::check_key(key).is_ok())
    }
}

/// What settles a contradiction.
#[derive(Debug, PartialEq)]
pub(super) enum Repair {
    /// There is no contradiction.
    None,
    /// Change the drone.
    Drone(Change, &'static str),
    /// Free the drone of a delivery that was ended on request, as the gateway would have.
    Relieve,
    /// Give the delivery to the drone that is already busy with it.
    Assign,
    /// Take the delivery from the drone.
    DroneLost,
}

/// What to do about a drone and a delivery, given what the KV holds of both now. `may_assign`: whether operators allow this pair.
pub(super) fn repair(
    drone: Option<&Drone>,
    delivery: Option<&Delivery>,
    suspect: &Suspect,
    may_assign: bool,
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
    let may_keep = rules.trusts_drones && may_assign;
    match (drone_holds, names_drone, delivery) {
        (true, true, _) | (false, false, _) => Repair::None,
        (true, false, Some(delivery)) if delivery.status == DeliveryStatus::Pending && may_keep => Repair::Assign,
        (true, false, Some(delivery)) if delivery.cancelled_at.is_some() || delivery.operator_note.is_some() => {
            Repair::Relieve
        }
        (true, false, _) => {
            Repair::Drone(Change::Release { delivery_id: delivery_id.clone() }, "its delivery is not assigned to it")
        }
        (false, true, Some(delivery)) if delivery.leg == Some(Leg::ToDestination) => match drone {
            Some(drone) if keeps_parcel_of(drone, delivery) => Repair::None,
            // It has the parcel on board, unless it flies another one by now or is lost.
            Some(drone) if !matches!(drone.status, DroneStatus::Busy | DroneStatus::Lost) => {
                resume_or_fail(drone, delivery, zones, rules)
            }
            _ => Repair::DroneLost,
        },
        (false, true, _) => Repair::DroneLost,
    }
}

/// Whether [`domain::mission`] has interrupted the flight of this parcel, which is no contradiction.
pub(super) fn keeps_parcel_of(drone: &Drone, delivery: &Delivery) -> bool {
    let is_elsewhere = matches!(drone.status, DroneStatus::Busy | DroneStatus::Lost);
    !is_elsewhere && delivery.is_on_board() && drone.condition().is_interrupted()
}

/// The drone resumes the delivery if its battery is enough. Otherwise it must charge first, which [`crate::steps::charge::rule::with_parcels`] arranges. If
/// even a full battery at its charge point is not enough, the delivery fails.
fn resume_or_fail(drone: &Drone, delivery: &Delivery, zones: &ZonesConfig, rules: &Rules) -> Repair {
    if can_carry_on(drone, delivery.destination, zones, rules) {
        let resume = Change::Resume { delivery_id: delivery.id.clone(), destination: delivery.destination };
        return Repair::Drone(resume, "its parcel is on board");
    }
    // Wait while charging could still help. That includes a broken charger, which may be repaired.
    let is_full = drone.is_at_its_charger() && drone.battery >= FULL_PCT;
    let can_gain = !drone.stranded && zones.nearest_charge(drone.pos).is_some() && !is_full;
    if can_gain { Repair::None } else { Repair::DroneLost }
}
