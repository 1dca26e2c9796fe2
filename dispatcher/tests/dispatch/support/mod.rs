//! The city of the tests, its default rules, and places in it.

mod clock;
mod invariants;
mod kv;
mod late_kv;
mod operator;
mod world;

use dispatcher::Config;
use dispatcher::rules::{Autoscale, Pace, Rules};
use domain::delivery::DeliveryStatus;
use domain::geo::Point;
use service::settings::try_parse_from;

pub(crate) use self::kv::CrashMode;
pub(crate) use self::late_kv::LateKv;
pub(crate) use self::world::{STEP_SEC, Step, World};

pub(crate) const NEAR_A: Point = Point::new(41.94, 12.43);
pub(crate) const NEAR_B: Point = Point::new(41.92, 12.45);
pub(crate) const NORTH_WEST: Point = Point::new(41.98, 12.37);
pub(crate) const SOUTH_EAST: Point = Point::new(41.80, 12.60);

pub(crate) fn delivered(id: &str) -> impl Fn(&World) -> bool + use<> {
    let id = id.to_owned();
    move |world| world.status(&id) == DeliveryStatus::Delivered
}

/// Goes on until the order's drone flies.
pub(crate) async fn in_flight(world: &mut World, id: &str) {
    let flies = |world: &World| world.status(id) == DeliveryStatus::InFlight;
    assert!(world.until(5.0, flies).await, "{:?}", world.delivery(id));
}

/// The rules of the tests: the documented defaults, with a fleet that is left alone unless a test says otherwise.
pub(crate) fn rules() -> Rules {
    let config: Config = try_parse_from(["dispatcher"]).expect("the defaults are valid");
    let rules = config.rules();
    Rules {
        pace: Pace { charge_pct_per_sec: 25.0, ..rules.pace },
        pools_classes: false,
        top_up_below_pct: 0.0,
        autoscale: None,
        debug_charge: false,
        ..rules
    }
}

pub(crate) const fn autoscale(base_active: usize) -> Autoscale {
    Autoscale { base_active, pool_max: 20, scale_ratio: 0.8 }
}
