//! Filters out single positions that a drone cannot have flown to.
//!
//! A drone may really be carried elsewhere, and scripts move one by kilometres. So only a jump that would take it out of the area or out
//! of reach of all chargers is ignored, and only until further reports confirm it.

use std::fmt;

use crate::drone::Drone;
use crate::energy::EnergyModel;
use crate::geo::Point;
use crate::lenient::Lenient;
use crate::zones::ZonesConfig;

/// Maximum number of consecutive positions ignored. With only one, a retried report would confirm itself.
const IGNORED_MAX: u64 = 2;

/// A move of this length is plausible however little time has passed.
const PLAUSIBLE_KM: f64 = 10.0;

/// A light drone with a tailwind stays below this multiple of the base speed.
const SPEED_FACTOR: f64 = 2.0;

/// The filter, with the settings that it depends on.
#[derive(Debug, Clone, Copy)]
pub struct JumpFilter {
    energy: EnergyModel,
    km_per_sec: f64,
}

/// A position that is ignored.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Jump {
    to: Point,
    km: f64,
}

impl JumpFilter {
    /// The filter for a fleet whose base speed is `km_per_sec` of the clock.
    #[must_use]
    pub const fn new(energy: EnergyModel, km_per_sec: f64) -> Self {
        Self { energy, km_per_sec }
    }

    /// Checks the position `to`, reported at `now` (Unix seconds), and updates the count in `stored`. After a jump the caller keeps the
    /// stored position.
    pub fn screen(&self, stored: &mut Drone, to: Point, zones: &ZonesConfig, now: f64) -> Option<Jump> {
        // The count is in the record, because each report may reach another gateway.
        let ignored = std::mem::take(&mut stored.ignored_positions).get().copied().unwrap_or(0);
        let elapsed_sec = (now - stored.seen_at.filter(|_| stored.self_reporting)?).max(0.0);
        let km = stored.pos.distance_km(to);
        if ignored >= IGNORED_MAX || km <= PLAUSIBLE_KM + SPEED_FACTOR * self.km_per_sec * elapsed_sec {
            return None;
        }
        let reaches = |charger: Point| to.distance_km(charger) * self.energy.battery_per_km <= stored.battery;
        let is_at_charger = zones.charge_points().any(|charger| to.is_at_charge(charger));
        if is_at_charger || (zones.bounds.contains(to) && zones.charge_points().any(reaches)) {
            return None;
        }
        stored.ignored_positions = Lenient::new(ignored + 1);
        Some(Jump { to, km })
    }
}

impl fmt::Display for Jump {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Point { lat, lon }, km, reports) = (self.to, self.km, IGNORED_MAX + 1);
        write!(
            f,
            "pos is ignored: got lat {lat}, lon {lon}, {km:.0} km from the last position; expected a place that the drone \
             can have flown to, or {reports} such reports in a row"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FAR: Point = Point::new(6.0, 12.5);
    const ACROSS_TOWN: Point = Point::new(41.801, 12.599);

    /// Which of these positions are ignored, for a drone that last reported at second 0 from a charger in Rome.
    fn ignored<const N: usize>(battery: f64, now: f64, positions: [Point; N]) -> [bool; N] {
        let zones = ZonesConfig::rome(2, 2).unwrap();
        let mut drone = Drone { battery, self_reporting: true, seen_at: Some(0.0), ..Drone::new(1, &zones) };
        let filter = JumpFilter::new(EnergyModel { battery_per_km: 2.0, safety_margin_pct: 5.0 }, 0.03);
        positions.map(|to| filter.screen(&mut drone, to, &zones, now).is_some())
    }

    #[test]
    fn a_jump_counts_from_its_third_report_in_a_row() {
        assert_eq!(ignored(80.0, 1.0, [FAR, FAR, FAR]), [true, true, false]);
        assert_eq!(ignored(80.0, 1.0, [FAR, FAR, ACROSS_TOWN, FAR]), [true, true, false, true]);
    }

    #[test]
    fn a_jump_within_the_area_is_ignored_only_if_it_strands_the_drone() {
        assert_eq!(ignored(80.0, 1.0, [ACROSS_TOWN]), [false]);
        assert_eq!(ignored(5.0, 1.0, [ACROSS_TOWN]), [true]);
    }

    #[test]
    fn a_move_is_accepted_if_enough_time_has_passed() {
        assert_eq!(ignored(80.0, 86_400.0, [FAR]), [false]);
    }
}
