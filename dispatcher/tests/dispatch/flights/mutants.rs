//! Planted faults. Each sits between an aircraft and the rule, so the product needs no switch for it.

use domain::delivery::Delivery;
use domain::drone::Drone;
use domain::energy::FULL_PCT;
use domain::geo::Point;
use domain::mission::{Decision, GoalAction, Rule};
use domain::no_fly::NoFly;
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
    /// The rule does not see that a drone is stopped.
    IgnoresStop,
    /// The dispatcher does not see that a zone will end.
    IgnoresEnds,
    /// No notice counts as long enough for the flight home.
    IgnoresNotice,
    /// Loading drops the zones outside the area.
    ForgetsOuterZones,
    /// Every reported position counts.
    BelievesGlitch,
    /// No fault stays in a drone's record.
    IgnoresFaults,
    /// The dispatcher forgets earlier reports before they can show a fault.
    ForgetsReports,
}

impl Mutant {
    /// What the rule decides for a real drone.
    pub(super) fn decide(
        self,
        rule: Rule,
        drone: &Drone,
        order: Option<&Delivery>,
        zones: &ZonesConfig,
        now: f64,
    ) -> Decision {
        match self {
            Self::IgnoresStop => rule.decide(&Drone { out_of_service: None, ..drone.clone() }, order, zones, now),
            Self::IgnoresNotice => rule.cruising(1e-9).decide(drone, order, zones, now),
            _ => rule.decide(drone, order, zones, now),
        }
    }

    /// The city that the dispatcher reads instead of `city`.
    pub(super) fn city(self, city: &ZonesConfig) -> Option<ZonesConfig> {
        let mut zones = (self == Self::IgnoresEnds).then(|| city.no_fly.zones().to_vec())?;
        for period in zones.iter_mut().flat_map(|zone| &mut zone.valid) {
            period.until = None;
        }
        Some(city.clone().with_airspace(NoFly::new(zones).unwrap()))
    }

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
            (Self::TakesOffInZone, ..) if drone.at_charge && zones.no_fly.closes(craft.pos) => {
                zones.nearest_charge(craft.pos).filter(|(_, km)| km.is_finite()).map(|(at, _)| at)
            }
            (Self::SimulatorIgnoresHold, Pilot::Simulated, GoalAction::Hold) if !craft.is_landed => order?.target(),
            _ => None,
        }
    }
}
