//! Rectangles around the area: where routes can lead, and where zones are kept.

use domain::geo::Point;
use geo::{Intersects as _, Rect};

use crate::shape::{Shape, around, grown, overlap};

/// A depot may lie this far outside the area. A charger farther away belongs to another city.
pub(super) const CHARGER_OUTSIDE_MAX_KM: f64 = 20.0;

/// Routes keep a distance from zones, and real drones drift. A zone this near to where they may fly is kept.
pub(super) const MARGIN_KM: f64 = 1.0;

/// More than the distance at which a route passes a zone.
const CLEARANCE_KM: f64 = 0.1;

/// How far the [`core`] follows a detour.
const CORE_DETOUR_KM: f64 = 20.0;

/// Half the range of a battery at the default consumption.
const DETOUR_MIN_KM: f64 = 25.0;

/// Zones are routed on one flat map, which limits their extent.
const DETOUR_MAX_KM: f64 = 250.0;

/// How far beyond the area and its chargers a drone can fly and still return.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Detour {
    km: f64,
}

impl Detour {
    pub(crate) const DEFAULT: Self = Self { km: DETOUR_MIN_KM };
    pub(super) const LONGEST: Self = Self { km: DETOUR_MAX_KM };

    pub(crate) fn of_consumption(battery_per_km: f64) -> Self {
        let km = domain::energy::FULL_PCT / battery_per_km / 2.0;
        if km > DETOUR_MIN_KM { Self { km: km.min(DETOUR_MAX_KM) } } else { Self::DEFAULT }
    }

    /// How far from the area a route can lead, whatever zones and chargers are added later.
    pub(super) fn horizon_km(self) -> f64 {
        CHARGER_OUTSIDE_MAX_KM + self.km + MARGIN_KM
    }

    /// Where routes between the places in `flown` can lead around these zones.
    pub(super) fn routes(self, flown: Rect, zones: Vec<Rect>) -> Rect {
        extend_by_zones(flown, zones, CLEARANCE_KM, self.km)
    }
}

/// The rectangle around the area and its chargers, which holds every straight flight.
pub(super) fn flown(area: &Shape, chargers: impl IntoIterator<Item = Point>) -> Rect {
    let stops = chargers.into_iter().map(|at| area.frame.coord(at));
    stops.map(|at| Rect::new(at, at)).fold(area.rect, around)
}

/// The region whose zones are never left out. Every release has kept them, so a city that records no region knows this one.
pub(super) fn core(flown: Rect, zones: Vec<Rect>) -> Rect {
    extend_by_zones(flown, zones, MARGIN_KM, CORE_DETOUR_KM)
}

/// Extends `flown` by each zone that it touches, repeatedly, up to `limit_km`.
fn extend_by_zones(flown: Rect, mut zones: Vec<Rect>, margin_km: f64, limit_km: f64) -> Rect {
    let limit = grown(flown, limit_km);
    zones.retain(|zone| zone.intersects(&limit));
    let mut reached = flown;
    loop {
        let region = grown(reached, margin_km);
        let Some(touched) = zones.extract_if(.., |zone| zone.intersects(&region)).reduce(around) else {
            return overlap(region, limit).expect("both contain `flown`");
        };
        reached = around(reached, touched);
    }
}
