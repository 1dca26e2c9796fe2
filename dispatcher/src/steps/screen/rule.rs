//! Whether the area, the no-fly zones and the range of a full battery allow an order.

use domain::delivery::{Delivery, REASON_NO_FLY_ZONE, REASON_OUT_OF_AREA, REASON_OUT_OF_RANGE};
use domain::energy::{EnergyModel, loaded_and_home_km};
use domain::zones::ZonesConfig;

/// Why no drone can fly `order` among these zones, as the `reason` of a failure.
pub(super) fn obstacle(order: &Delivery, zones: &ZonesConfig, energy: EnergyModel) -> Option<&'static str> {
    if !zones.serves(order.origin) || !zones.serves(order.destination) {
        Some(REASON_OUT_OF_AREA)
    } else if is_cut_off(order, zones) {
        Some(REASON_NO_FLY_ZONE)
    } else {
        (!energy.could_ever_fly(order.origin, order.destination, zones)).then_some(REASON_OUT_OF_RANGE)
    }
}

/// Whether an end of `order` lies in a no-fly zone, or zones cut the ends off from each other or from all charge points.
pub(super) fn is_cut_off(order: &Delivery, zones: &ZonesConfig) -> bool {
    let is_inside = |end| zones.no_fly.zone_of(end).is_some();
    is_inside(order.origin)
        || is_inside(order.destination)
        || loaded_and_home_km(order.origin, order.destination, zones).is_infinite()
}
