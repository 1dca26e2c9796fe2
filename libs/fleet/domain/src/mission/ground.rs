//! Whether a drone is on the ground.
//!
//! A real drone can report that as `landed`. For others, `parked_at` remembers it, so that a new task or the removal of a charger does not
//! make them count as flying. That is a position and not a flag, because writers that do not know the field preserve it when they move
//! the drone.
//!
//! A stopped drone's position can also change by a bad fix, or because its crew carries it. So it counts as flying only once its battery
//! has fallen too. `parked_battery` remembers the level meanwhile.

use super::trouble::{Action, Reason};
use crate::control::marks::OutOfService;
use crate::drone::{Drone, DroneStatus};
use crate::geo::Point;
use crate::zones::ZonesConfig;

/// A battery that has lost this much shows a flight. One step of a rounded reading does not. Percent.
const FLIGHT_DRAIN_PCT: f64 = 1.5;

/// A battery that gains this much from one report to the next was swapped, so the drone has landed. Percent.
const SWAP_GAIN_PCT: f64 = 10.0;

impl Drone {
    /// Whether a stop that the record lacks could change its goal: it is on the ground, and does not rest at a charger. In a large fleet
    /// most reports come from drones that rest or fly, and those need not read the stops.
    #[must_use]
    pub fn depends_on_stops(&self, zones: &ZonesConfig) -> bool {
        let rests = zones.charge_points().any(|at| self.pos.is_at_charge(at) && !zones.no_fly.closes(at))
            && matches!(self.status, DroneStatus::Idle | DroneStatus::Inactive)
            && self.wait_at().is_none()
            && !self.keeps_parcel();
        !rests && Self { out_of_service: Some(OutOfService::default()), ..self.clone() }.is_on_ground(zones)
    }

    /// Updates `parked_at` after a step or report that followed `before`: a drone on the ground remains there until it moves. The
    /// field is left out where `at_charge` or `landed` says enough.
    pub fn note_parking(&mut self, before: &Self, zones: &ZonesConfig) {
        let is_evident = self.at_charge || self.landed().is_some();
        let was_grounded = self.self_reporting && before.self_reporting && before.is_grounded(zones);
        let place = if is_evident {
            None
        } else if before.was_told_to_land() && before.out_of_service.is_some() && self.battery > before.battery {
            // Until its crew has charged it, the goal keeps telling it to land, because a response can be lost.
            Some(self.pos)
        } else if self.self_reporting {
            let has_lost_charger = before.at_charge && !zones.charge_points().any(|at| before.pos.is_at_charge(at));
            let has_new_battery = before.self_reporting && self.battery >= before.battery + SWAP_GAIN_PCT;
            (has_lost_charger || has_new_battery || (was_grounded && before.landed().is_some()))
                .then_some(before.pos)
                .or_else(|| before.parked_at())
        } else {
            before.is_on_ground(zones).then_some(before.pos)
        };
        let has_stayed = place.is_some_and(|place| self.has_stayed_at(place));
        let level = (was_grounded && !is_evident && !has_stayed && !before.may_have_taken_off())
            .then(|| before.parked_battery().unwrap_or(before.battery).max(self.battery))
            .filter(|pct| self.has_kept_battery(*pct));
        self.parked_battery = level.into();
        self.parked_at = place.filter(|_| has_stayed || level.is_some()).into();
    }

    /// Whether an operator's stop (`out_of_service`) or an unreadable hold keeps it on the ground. A later recall lifts only the stop.
    #[must_use]
    pub fn is_grounded(&self, zones: &ZonesConfig) -> bool {
        !self.may_take_off() && self.is_on_ground(zones)
    }

    /// Whether its silence is expected: it is out of service, and is on the ground or was told to land. After a restore, a record
    /// says nothing about that until the drone has reported again.
    #[must_use]
    pub fn may_be_switched_off(&self) -> bool {
        let is_stopped = self.out_of_service.is_some() && !self.may_take_off();
        let is_parked = || self.at_charge || self.was_told_to_land() || (self.self_reporting && self.has_not_flown());
        let is_from_backup = |stop: &OutOfService| stop.restored && self.seen_at.is_none_or(|at| at < stop.since);
        is_stopped
            && (self.landed().unwrap_or_else(is_parked) || self.out_of_service.as_ref().is_some_and(is_from_backup))
    }

    /// Whether it is known to be on the ground. A real drone that does not say so may be hovering anywhere but at a charger.
    #[must_use]
    pub fn is_on_ground(&self, zones: &ZonesConfig) -> bool {
        let is_parked =
            self.status == DroneStatus::Inactive || self.parked_at().is_some_and(|at| self.has_stayed_at(at));
        match self.landed() {
            Some(landed) => landed,
            None if self.at_charge => true,
            // It may have taken off all the same. After a stop and in a zone, a take-off is the greater risk.
            None if (self.out_of_service.is_some() || self.has_unreadable_hold()) && self.has_not_flown() => true,
            None if self.self_reporting => is_parked && zones.no_fly.zone_of(self.pos).is_some(),
            None => is_parked || self.has_nowhere_to_fly(),
        }
    }

    /// Whether its position or its battery shows that it is still parked.
    fn has_not_flown(&self) -> bool {
        self.parked_at().is_some_and(|at| self.has_stayed_at(at))
            || self.parked_battery().is_some_and(|pct| self.has_kept_battery(pct))
    }

    fn was_told_to_land(&self) -> bool {
        self.self_reporting
            && (self.trouble())
                .is_some_and(|trouble| (trouble.action, trouble.reason) == (Action::Hold, Reason::LowBattery))
    }

    /// Whether its last goal may have made it take off.
    fn may_have_taken_off(&self) -> bool {
        self.status == DroneStatus::Busy
            || self.wait_at().is_some()
            || (self.is_sent_to_charge() && !self.is_at_its_charger())
    }

    fn has_kept_battery(&self, pct: f64) -> bool {
        self.battery > pct - FLIGHT_DRAIN_PCT
    }

    fn parked_battery(&self) -> Option<f64> {
        self.parked_battery.get().copied()
    }

    /// A real drone's position jitters, so it has the tolerance of a charger.
    fn has_stayed_at(&self, place: Point) -> bool {
        self.pos == place || (self.self_reporting && self.pos.is_at_charge(place))
    }

    fn parked_at(&self) -> Option<Point> {
        self.parked_at.get().copied()
    }

    fn has_nowhere_to_fly(&self) -> bool {
        self.wait_at().is_none()
            && match self.trouble().map(|trouble| trouble.action) {
                Some(Action::StayOnGround) => true,
                Some(Action::Hold) => false,
                _ => matches!(self.status, DroneStatus::Idle | DroneStatus::Lost),
            }
    }
}
