//! What becomes of drones that an operator withholds ([`domain::control`]): pure functions of their records.
//!
//! Policies, charging and fleet sizing do not see these drones, so their charging is planned here. A recalled drone flies to its charger
//! as soon as it is free. A drone that is out of service stays where it is, unless it is in the air with a critical battery.

use std::collections::HashMap;

use domain::delivery::{Delivery, Outlook};
use domain::drone::{Drone, DroneStatus};
use domain::geo::Point;
use domain::zones::ZonesConfig;

use crate::fleet::{Change, DroneChange};
use crate::limits::OUTLOOK_ORDERS_MAX;
use crate::reach::home_of;
use crate::rules::Rules;

/// The next change of a withheld drone, if it needs one.
#[must_use]
pub(crate) fn plan(drone: &Drone, zones: &ZonesConfig, rules: &Rules) -> Option<DroneChange> {
    let full_after_pct = rules.full_after_pct;
    let recall = drone.recall;
    let may_go = |at: &Point| drone.pos.is_at_charge(*at) || !drone.is_grounded(zones);
    let send_home = || home_of(drone, zones, rules).filter(may_go).map(|at| Change::SendHome { at, recall });
    let (change, why) = match drone.status {
        DroneStatus::Busy | DroneStatus::Lost => return None,
        _ if drone.keeps_parcel() => return None,
        _ if drone.recall.is_some() && drone.home().is_some() => return None,
        _ if drone.recall.is_some() => (send_home()?, "recalled"),
        DroneStatus::Idle if drone.battery <= rules.critical_battery_pct => (send_home()?, "critical battery"),
        DroneStatus::Charging if drone.is_charged(full_after_pct) => (Change::Charged { full_after_pct }, "charged"),
        DroneStatus::Retiring if drone.is_charged(full_after_pct) => {
            (Change::Retired { full_after_pct }, "charged after retiring")
        }
        _ => return None,
    };
    Some(DroneChange::new(drone, change, why))
}

/// The outlook of one order while the whole fleet is out of service.
pub(crate) fn stopped() -> Outlook {
    Outlook { waits_for: Some("the fleet is out of service".to_owned()), ..Outlook::default() }
}

/// The outlook of the first waiting orders while the whole fleet is out of service, by id. Customers read it, so it omits the operator's reason.
#[must_use]
pub(crate) fn outlooks_while_stopped(pending: &[&Delivery]) -> HashMap<String, Outlook> {
    let first = pending.iter().take(OUTLOOK_ORDERS_MAX);
    first.map(|order| (order.id.clone(), stopped())).collect()
}
