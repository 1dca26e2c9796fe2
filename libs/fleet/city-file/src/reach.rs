//! How much of a city drones can serve. Zones also cut off places that they do not cover.

use std::fmt;

use domain::energy::{EnergyModel, FULL_PCT};
use domain::geo::Point;
use domain::zones::ZonesConfig;
use serde::Serialize;

use crate::shape::Shape;

/// Maximum number of places to which a route is searched.
const ROUTED_MAX: usize = 1_000;

/// Maximum number of chargers tried for one place, the nearest first.
const TRIED_MAX: usize = 32;

/// The share of the area to which a drone can fly from an open charger, and back, on one battery. It is estimated from sample points.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct Reach {
    /// While all zones apply.
    pub reachable_percent: f64,
    /// With the zones that are in force now.
    pub reachable_now_percent: f64,
}

impl Reach {
    /// The reach in `city` at `now`, Unix seconds.
    #[must_use]
    pub fn of(city: &ZonesConfig, energy: EnergyModel, now: f64) -> Self {
        let (samples, present) = (Shape::area_of(city).samples(), city.in_force(now));
        let reachable_percent = percent(city, energy, &samples);
        let reachable_now_percent =
            if present.no_fly == city.no_fly { reachable_percent } else { percent(&present, energy, &samples) };
        Self { reachable_percent, reachable_now_percent }
    }
}

fn percent(city: &ZonesConfig, energy: EnergyModel, samples: &[Point]) -> f64 {
    let open: Vec<Point> = city.open_charge_points().collect();
    let is_in_range = |km: f64| km.is_finite() && energy.feasible(FULL_PCT, 2.0 * km);
    let is_reached = |at: Point| {
        let mut chargers: Vec<_> = open.iter().map(|charger| (charger.distance_km(at), *charger)).collect();
        chargers.sort_by(|a, b| a.0.total_cmp(&b.0));
        let mut nearest = chargers.into_iter().take(TRIED_MAX);
        nearest.any(|(km, charger)| is_in_range(km) && is_in_range(city.way_km(charger, at)))
    };
    let free: Vec<Point> = samples.iter().copied().filter(|at| city.no_fly.zone_of(*at).is_none()).collect();
    // The offset varies, or the same columns of the grid could be taken in each row.
    let groups = free.chunks(free.len().div_ceil(ROUTED_MAX).max(1)).enumerate();
    let reached = groups.filter(|(index, group)| is_reached(group[(index + index.isqrt()) % group.len()]));
    let reached: usize = reached.map(|(_, group)| group.len()).sum();
    (reached as f64 / samples.len().max(1) as f64 * 1_000.0).round() / 10.0
}

impl fmt::Display for Reach {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (always, now) = (self.reachable_percent, self.reachable_now_percent);
        write!(f, "reachable     about {always}% of the area, from a charger and back")?;
        if now > always {
            write!(f, "; {now}% with the zones in force now")?;
        }
        writeln!(f)
    }
}
