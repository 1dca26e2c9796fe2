//! The checks of zones that need no geometry. Sizes come first, so that too large an input is rejected at once.

use super::error::NoFlyError;
use super::limits::{CORNERS_MAX, NAME_MAX_CHARS, NO_FLY_MAX, PERIODS_MAX};
use super::zone::NoFlyZone;
use crate::geo::{Bounds, Point, lon_near};

pub(super) fn zones(zones: &[NoFlyZone]) -> Result<(), NoFlyError> {
    if zones.len() > NO_FLY_MAX {
        return Err(NoFlyError::Count(zones.len()));
    }
    let corners = zones.iter().map(NoFlyZone::corner_count).sum();
    if corners > CORNERS_MAX {
        return Err(NoFlyError::Corners(corners));
    }
    let periods = zones.iter().flat_map(|zone| &zone.valid);
    let periods = periods.map(|period| 1 + period.weekly.len()).sum();
    if periods > PERIODS_MAX {
        return Err(NoFlyError::Periods(periods));
    }
    zones.iter().enumerate().try_for_each(|(index, zone)| {
        rings(index, zone)?;
        name_and_times(index, zone)
    })
}

fn rings(zone: usize, NoFlyZone { vertices, holes, .. }: &NoFlyZone) -> Result<(), NoFlyError> {
    let len = vertices.len();
    if len < 3 {
        return Err(NoFlyError::Vertices { zone, len });
    }
    if let Some(vertex) = vertices.iter().position(|at| !at.is_on_globe()) {
        let at = vertices[vertex];
        return Err(NoFlyError::Place { zone, vertex, at });
    }
    if !has_three_places(vertices) {
        return Err(NoFlyError::Repeated { zone });
    }
    let bounds = bounds_of(vertices);
    let is_hole = |hole: &[Point]| {
        has_three_places(hole) && hole.iter().all(|at| at.is_on_globe()) && hole.iter().any(|at| bounds.contains(*at))
    };
    match holes.iter().position(|hole| !is_hole(hole)) {
        Some(hole) => Err(NoFlyError::Hole { zone, hole }),
        None => Ok(()),
    }
}

fn has_three_places(ring: &[Point]) -> bool {
    let mut others = ring.iter().filter(|at| Some(*at) != ring.first());
    others.next().is_some_and(|second| others.any(|at| at != second))
}

fn name_and_times(zone: usize, NoFlyZone { name, valid, .. }: &NoFlyZone) -> Result<(), NoFlyError> {
    let chars = name.as_deref().map_or(0, |name| name.chars().count());
    if chars > NAME_MAX_CHARS {
        return Err(NoFlyError::Name { zone, chars });
    }
    let mut periods = valid.iter().enumerate();
    periods.try_for_each(|(period, times)| times.check().map_err(|error| NoFlyError::Period { zone, period, error }))
}

/// The rectangle around `places`, also across longitude 180°.
pub(super) fn bounds_of<'a>(places: impl IntoIterator<Item = &'a Point>) -> Bounds {
    let mut first_lon = None;
    let nothing = Bounds {
        lat_min: f64::INFINITY,
        lat_max: f64::NEG_INFINITY,
        lon_min: f64::INFINITY,
        lon_max: f64::NEG_INFINITY,
    };
    places.into_iter().fold(nothing, |bounds, at| {
        let lon = lon_near(at.lon, *first_lon.get_or_insert(at.lon));
        Bounds {
            lat_min: bounds.lat_min.min(at.lat),
            lat_max: bounds.lat_max.max(at.lat),
            lon_min: bounds.lon_min.min(lon),
            lon_max: bounds.lon_max.max(lon),
        }
    })
}
