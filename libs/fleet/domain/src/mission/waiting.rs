//! The place to which an idle drone flies, to wait there for orders.
//!
//! The dispatcher writes it as `wait_at`, and removes it on arrival. The drone stays `idle`, so it can get an order at any moment.

use super::reserve::Reserve;
use crate::drone::{Drone, DroneStatus};
use crate::energy::EnergyModel;
use crate::geo::Point;
use crate::zones::ZonesConfig;

impl Drone {
    /// The waiting place that it is flying to. Only an idle drone has one.
    #[must_use]
    pub fn wait_at(&self) -> Option<Point> {
        let place = *self.wait_at.get()?;
        (self.status == DroneStatus::Idle && place.is_on_globe()).then_some(place)
    }

    /// The record with this waiting place, or without any.
    #[must_use]
    pub fn with_wait_at(&self, place: Option<Point>) -> Self {
        Self { wait_at: place.into(), ..self.clone() }
    }

    /// Whether it may fly to `place` and wait there. It must arrive with so much battery that the rule does not send it on to a charger.
    #[must_use]
    pub fn may_wait_at(&self, place: Point, zones: &ZonesConfig, energy: EnergyModel) -> bool {
        self.is_cleared_for(place, zones)
            && zones.nearest_charge(place).is_some_and(|(_, home_km)| {
                let km = zones.way_km(self.pos, place);
                km.is_finite()
                    && self.battery - km * energy.battery_per_km >= Reserve::Ample.needed_pct(home_km, energy)
            })
    }

    /// Whether operators and airspace allow that. A place keeps as far from the zones as an open charger does, so that a small error of
    /// position is no violation.
    pub(super) fn is_cleared_for(&self, place: Point, zones: &ZonesConfig) -> bool {
        self.may_get_orders()
            && zones.no_fly.zone_of(self.pos).is_none()
            && zones.serves(place)
            && !zones.no_fly.closes(place)
    }
}
