//! Whether a drone is on the ground.
//!
//! A real drone can report that as `landed`. For others, `parked_at` remembers it, so that a new task or the removal of a charger does not
//! make them count as flying. That is a position and not a flag, because writers that do not know the field preserve it when they move
//! the drone.

use serde::Deserialize;
use serde_json::{Value, json};

use super::trouble::Action;
use crate::drone::{Drone, DroneStatus};
use crate::geo::Point;
use crate::zones::ZonesConfig;

const LANDED_FIELD: &str = "landed";
const PARKED_AT_FIELD: &str = "parked_at";

/// A battery that gains this much from one report to the next was swapped, so the drone has landed. Percent.
const SWAP_GAIN_PCT: f64 = 10.0;

impl Drone {
    /// Whether it is on the ground; `None` if it does not report that.
    #[must_use]
    pub fn landed(&self) -> Option<bool> {
        self.extra.get(LANDED_FIELD)?.as_bool()
    }

    /// The record with this value of `landed`.
    #[must_use]
    pub fn with_landed(&self, landed: Option<bool>) -> Self {
        self.with_field(LANDED_FIELD, landed.map(Value::from))
    }

    /// Updates `parked_at` after a step or report that followed `before`: a drone on the ground remains there until it moves. The
    /// field is left out where `at_charge` or `landed` says enough.
    pub fn note_parking(&mut self, before: &Self, zones: &ZonesConfig) {
        let place = if self.at_charge || self.landed().is_some() {
            None
        } else if self.self_reporting {
            let has_lost_charger = before.at_charge && !zones.charge_points().any(|at| before.pos.is_at_charge(at));
            let has_new_battery = before.self_reporting && self.battery >= before.battery + SWAP_GAIN_PCT;
            (has_lost_charger || has_new_battery)
                .then_some(before.pos)
                .or_else(|| before.parked_at())
        } else {
            before.is_on_ground(zones).then_some(before.pos)
        };
        match place.filter(|place| self.has_stayed_at(*place)) {
            Some(place) => self.extra.insert(PARKED_AT_FIELD.to_owned(), json!(place)),
            None => self.extra.remove(PARKED_AT_FIELD),
        };
    }

    /// Whether a stop holds it on the ground. Only a recall that came after the stop lifts that.
    #[must_use]
    pub fn is_grounded(&self, zones: &ZonesConfig) -> bool {
        (self.out_of_service.as_ref()).is_some_and(|stop| stop.overrides(self.recall)) && self.is_on_ground(zones)
    }

    /// Whether it is known to be on the ground. A real drone that does not say so may be hovering anywhere but at a charger.
    #[must_use]
    pub fn is_on_ground(&self, zones: &ZonesConfig) -> bool {
        let has_stayed = self.parked_at().is_some_and(|at| self.has_stayed_at(at));
        let is_parked = has_stayed || self.status == DroneStatus::Inactive;
        match self.landed() {
            Some(landed) => landed,
            None if self.at_charge => true,
            // It may have taken off all the same. After a stop and in a zone, a take-off is the greater risk.
            None if has_stayed && self.out_of_service.is_some() => true,
            None if self.self_reporting => is_parked && zones.no_fly.zone_of(self.pos).is_some(),
            None => is_parked || self.has_nowhere_to_fly(),
        }
    }

    /// A real drone's position jitters, so it has the tolerance of a charger.
    fn has_stayed_at(&self, place: Point) -> bool {
        self.pos == place || (self.self_reporting && self.pos.is_at_charge(place))
    }

    fn parked_at(&self) -> Option<Point> {
        Point::deserialize(self.extra.get(PARKED_AT_FIELD)?).ok()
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
