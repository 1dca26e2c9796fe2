//! How many of the zones beyond the core region fit into a city. They never make it reject a file: the region shrinks instead.

use domain::no_fly::{CORNERS_MAX, NO_FLY_MAX, NoFly, NoFlyZone, PERIODS_MAX};
use geo::{Intersects as _, Rect};

use super::region::MARGIN_KM;
use crate::shape::{around, grown};

/// The part of each limit up to which a new set of zones is filled with distant ones. The rest is for later additions.
pub(super) const SET_PERCENT: usize = 50;

/// The same for an addition. The rest is for urgent zones in the area.
pub(super) const ADD_PERCENT: usize = 90;

/// The factor by which the distance shrinks after each attempt with too many zones.
const SHRINK_FACTOR: f64 = 0.9;

/// The widest region, from `core` to `horizon_km` around `area`, whose `candidates` fit beside the `present` zones.
pub(super) fn widest_region(
    (area, core): (Rect, Rect),
    horizon_km: f64,
    present: &[NoFlyZone],
    candidates: &[(Rect, NoFlyZone)],
    percent: usize,
) -> Rect {
    let within = |region: Rect| candidates.iter().filter(move |(rect, _)| rect.intersects(&region));
    let (required, mut km) = (within(core).count(), horizon_km);
    while km > MARGIN_KM {
        let region = around(core, grown(area, km));
        let zones = || present.iter().chain(within(region).map(|(_, zone)| zone));
        if within(region).count() == required {
            return region;
        }
        if !is_within_limits(zones(), percent) {
            km *= SHRINK_FACTOR;
        } else if NoFly::new(zones().cloned().collect()).is_ok() {
            return region;
        } else {
            // Too many crossing edges. This check is slow, so it gets few attempts.
            km /= 2.0;
        }
    }
    core
}

fn is_within_limits<'a>(zones: impl Iterator<Item = &'a NoFlyZone>, percent: usize) -> bool {
    let (mut count, mut corners, mut periods) = (0, 0, 0);
    for zone in zones {
        count += 1;
        corners += zone.vertices.len() + zone.holes.iter().map(Vec::len).sum::<usize>();
        periods += zone.valid.iter().map(|period| 1 + period.weekly.len()).sum::<usize>();
    }
    [(count, NO_FLY_MAX), (corners, CORNERS_MAX), (periods, PERIODS_MAX)]
        .into_iter()
        .all(|(used, max)| used * 100 <= max * percent)
}
