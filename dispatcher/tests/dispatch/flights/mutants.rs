//! Planted faults. Each sits between an aircraft and the rule, so the product needs no switch for it.

use domain::delivery::Delivery;
use domain::drone::Drone;
use domain::energy::FULL_PCT;
use domain::geo::Point;
use domain::mission::GoalAction;
use domain::zones::ZonesConfig;

use super::craft::{Craft, Pilot};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mutant {
    /// The battery is checked at the assignment, and not on the way.
    ChecksOnce,
    /// The battery is not checked while a drone holds.
    HoldsUntilEmpty,
    /// A drone that is parked in a zone is sent to an open charger.
    TakesOffInZone,
    /// A simulated drone flies on where a real one holds.
    SimulatorIgnoresHold,
}

impl Mutant {
    /// The battery that the rule sees, percent.
    pub(super) fn battery(self, craft: &Craft) -> f64 {
        match (self, craft.response.action) {
            (Self::ChecksOnce, GoalAction::PickUp | GoalAction::Deliver) if craft.is_under_way() => FULL_PCT,
            (Self::HoldsUntilEmpty, GoalAction::Hold) if !craft.is_landed => FULL_PCT,
            _ => craft.battery,
        }
    }

    /// Where `craft` flies instead of following its response.
    pub(super) fn target(
        self,
        craft: &Craft,
        drone: &Drone,
        order: Option<&Delivery>,
        zones: &ZonesConfig,
    ) -> Option<Point> {
        match (self, craft.pilot, craft.response.action) {
            (Self::TakesOffInZone, ..) if drone.at_charge && zones.no_fly.closes(craft.pos) => zones
                .nearest_charge(craft.pos)
                .filter(|(_, km)| km.is_finite())
                .map(|(at, _)| at),
            (Self::SimulatorIgnoresHold, Pilot::Simulated, GoalAction::Hold) if !craft.is_landed => order?.target(),
            _ => None,
        }
    }
}
