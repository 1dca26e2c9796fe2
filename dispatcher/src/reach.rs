//! Where a drone can still fly with its battery. Steps plan by these checks, and the writes repeat them on the newest record.

use domain::drone::{Drone, DroneStatus};
use domain::energy::loaded_and_home_km;
use domain::geo::Point;
use domain::zones::ZonesConfig;

use crate::chargers::reaches;
use crate::fleet::Change;
use crate::rules::Rules;

/// Whether the target of `change` is still within the range of `drone`. The drone may have flown on since the change was planned.
#[must_use]
pub(crate) fn is_within_reach(change: &Change, drone: &Drone, zones: &ZonesConfig, rules: &Rules) -> bool {
    match change {
        Change::Charge { at: Some(at) } | Change::Divert { at } | Change::SendHome { at, .. } => {
            reaches(drone, *at, zones, rules)
        }
        Change::Charge { at: None } | Change::TopUp | Change::Retire | Change::Wake | Change::Unstrand => {
            matches!(drone.status, DroneStatus::Busy | DroneStatus::Lost) || !rules.energy.strands(drone, zones)
        }
        Change::Strand => rules.energy.strands(drone, zones),
        Change::Resume { destination, .. } => can_carry_on(drone, *destination, zones, rules),
        _ => true,
    }
}

/// Whether `drone`, with a parcel for `destination` on board, has battery for the way there and on to a charge point.
#[must_use]
pub(crate) fn can_carry_on(drone: &Drone, destination: Point, zones: &ZonesConfig, rules: &Rules) -> bool {
    let km = loaded_and_home_km(drone.pos, destination, zones);
    rules.energy.feasible(drone.battery, km)
}

/// The charger of the drone's recall, or the nearest if it has none, that one is gone, or the battery is too low for it. `None` if it
/// reaches neither.
#[must_use]
pub(crate) fn home_of(drone: &Drone, zones: &ZonesConfig, rules: &Rules) -> Option<Point> {
    let exists = |chosen: &Point| zones.charge_points().any(|charge| charge == *chosen);
    let chosen = drone.recall.and_then(|recall| recall.charger).filter(exists);
    let nearest = zones.nearest_charge(drone.pos).map(|(charge, _)| charge);
    let mut candidates = chosen.into_iter().chain(nearest);
    candidates.find(|at| reaches(drone, *at, zones, rules))
}
