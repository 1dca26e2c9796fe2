//! What the judge expects around zones that are announced or temporary.

use domain::delivery::{Delivery, DeliveryStatus, REASON_NO_FLY_ZONE, REASON_OUT_OF_RANGE};
use domain::mission::GoalAction;
use domain::no_fly::{CLEARANCE_DETOUR_MAX_KM, LEAD_SEC, NoFly, NoFlyZone};
use domain::zones::ZonesConfig;

use dispatcher::limits::PICKUP_ATTEMPTS_MAX;

use super::airspace;
use super::bounds::GAP_MAX_MIN;
use super::craft::Craft;
use crate::support::World;

/// A drone does not need an announced zone if its battery covers twice the flight to an open charger, the margin and this. Percent.
const PLENTY_PCT: f64 = 5.0;

fn flight_sec(craft: &Craft, km: f64, world: &World) -> f64 {
    world.rules.pace.clock_sec(km / world.rules.pace.km_per_min(craft.kind))
}

/// Whether the route of `craft` is a flight to a charger that needs announced zones, and ends before they apply.
pub(super) fn is_timely_way_home(craft: &Craft, world: &World, in_force: &ZonesConfig) -> bool {
    let (waypoints, zones) = (&craft.response.waypoints, world.zones.no_fly.zones());
    let pieces = std::iter::once(&craft.pos).chain(waypoints).zip(waypoints);
    let km: f64 = pieces.map(|(from, to)| from.distance_km(*to)).sum();
    let lead_sec = flight_sec(craft, (km - CLEARANCE_DETOUR_MAX_KM).max(0.0), world);
    let (_, open_km) = in_force.nearest_charge(craft.pos).unwrap();
    craft.response.action == GoalAction::Charge
        && craft.battery < world.rules.energy.needed_pct(2.0 * open_km) + PLENTY_PCT
        && !airspace::enters(zones, craft.pos, waypoints, world.now(), lead_sec)
}

/// Whether the battery of `craft` and the notice of some zone allow the flight to a charger, and one more report.
pub(super) fn notice_suffices(craft: &Craft, world: &World) -> bool {
    let (zones, now, rules) = (world.zones.no_fly.zones(), world.now(), &world.rules);
    let notices = zones.iter().filter_map(|zone| Some(zone.valid.first()?.from? - now));
    notices.filter(|sec| *sec > 0.0 && *sec <= LEAD_SEC).any(|notice_sec| {
        let sooner = zones.iter().filter(|zone| airspace::applies(zone, now, notice_sec - 1e-3));
        let km =
            with_zones(world, sooner.cloned().collect()).nearest_charge(craft.pos).unwrap().1 + CLEARANCE_DETOUR_MAX_KM;
        flight_sec(craft, km, world) + rules.pace.clock_sec(GAP_MAX_MIN) < notice_sec
            && km * rules.energy.battery_per_km * (1.0 + craft.extra_drain) < craft.battery
    })
}

/// Whether `order` has failed before its pickup only because of zones.
pub(super) fn has_failed_for_zones(order: &Delivery, world: &World) -> bool {
    let attempts = order.history.iter().filter(|entry| entry.status == DeliveryStatus::Assigned);
    matches!(order.reason.as_deref(), Some(REASON_NO_FLY_ZONE | REASON_OUT_OF_RANGE))
        && order.picked_up_at.is_none()
        && attempts.count() < PICKUP_ATTEMPTS_MAX
        && (world.rules.energy).could_ever_fly(order.origin, order.destination, &with_zones(world, Vec::new()))
}

fn with_zones(world: &World, zones: Vec<NoFlyZone>) -> ZonesConfig {
    world.zones.clone().with_airspace(NoFly::new(zones).unwrap())
}
