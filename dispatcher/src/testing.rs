//! Small builders for the unit tests of this crate.

use std::collections::HashMap;
use std::sync::LazyLock;

use domain::delivery::Delivery;
use domain::drone::Drone;
use domain::geo::Point;
use domain::order::NewOrder;
use domain::zones::ZonesConfig;
use service::settings::try_parse_from;

use crate::Config;
use crate::policy::Snapshot;
use crate::rules::{Pace, Rules};

pub(crate) fn zones() -> ZonesConfig {
    ZonesConfig::rome(2, 2).unwrap()
}

/// The documented defaults, for policies that take one order after the other.
pub(crate) fn rules() -> Rules {
    // Property tests ask thousands of times, and parsing is slow.
    static DEFAULTS: LazyLock<Rules> = LazyLock::new(|| try_parse_from::<Config>(["dispatcher"]).unwrap().rules());
    let rules = DEFAULTS.clone();
    Rules {
        pace: Pace { charge_pct_per_sec: 5.0 / 0.375, ..rules.pace },
        pools_classes: false,
        swaps_max: 0,
        swap_gain_min: 0.3,
        top_up_below_pct: 0.0,
        ..rules
    }
}

/// Drone `number` of the usual fleet (1, 4, 7 light; 2, 5, 8 medium; 3, 6, 9 heavy), idle at `pos`.
pub(crate) fn drone(number: u32, pos: Point, battery: f64) -> Drone {
    let zones = zones();
    let at_charge = zones.nearest_charge(pos).is_some_and(|(charge, _)| pos.is_at_charge(charge));
    Drone::new(number, &zones).moved(pos, battery, at_charge)
}

/// A pending order of time 0 with a short way to go.
pub(crate) fn order(id: &str, origin: Point, weight: f64) -> Delivery {
    let destination = Point::new(origin.lat + 0.005, origin.lon);
    let order =
        NewOrder { reference: None, origin, destination, weight, priority: None, deadline: None, not_before: None };
    Delivery::new(id.to_owned(), &order, &zones(), 0.0)
}

/// At second 0, nobody flying.
pub(crate) fn snapshot<'a>(zones: &'a ZonesConfig, orders: &'a [Delivery], drones: &'a [Drone]) -> Snapshot<'a> {
    Snapshot {
        now: 0.0,
        zones,
        pending: orders.iter().collect(),
        drones: drones.iter().collect(),
        flights: HashMap::new(),
        swappable: Vec::new(),
    }
}
