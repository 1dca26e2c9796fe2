//! Whether a drone is on the ground.
//!
//! A real drone can report that as `landed`. For a simulated one, drone-sim writes `parked_at`, so that a task which arrives together
//! with a new zone does not make it count as flying. That is a position and not a flag, because writers that do not know the field
//! preserve it when they move the drone.

use serde::Deserialize;
use serde_json::{Value, json};

use super::trouble::Action;
use crate::drone::{Drone, DroneStatus};
use crate::geo::Point;
use crate::zones::ZonesConfig;

const LANDED_FIELD: &str = "landed";
const PARKED_AT_FIELD: &str = "parked_at";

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

    /// Updates `parked_at` after a simulated step from `before`: a drone on the ground remains there until it moves. At a charger,
    /// `at_charge` already says so.
    pub fn note_parking(&mut self, before: &Self, zones: &ZonesConfig) {
        if self.pos == before.pos && !self.at_charge && before.is_on_ground(zones) {
            self.extra.insert(PARKED_AT_FIELD.to_owned(), json!(self.pos));
        } else {
            self.extra.remove(PARKED_AT_FIELD);
        }
    }

    /// A real drone that does not say so may be hovering anywhere but at a charger.
    pub(crate) fn is_on_ground(&self, zones: &ZonesConfig) -> bool {
        let is_inactive = self.status == DroneStatus::Inactive;
        match self.landed() {
            Some(landed) => landed,
            None if self.at_charge => true,
            // It can become inactive between its take-off and its next report. In a zone, a take-off is the greater risk.
            None if self.self_reporting => is_inactive && zones.no_fly.zone_of(self.pos).is_some(),
            None => is_inactive || self.parked_at() == Some(self.pos) || self.has_nowhere_to_fly(),
        }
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
