//! The area, the grid and the name of the city.

use domain::city::{Outline, bounds_of};
use domain::geo::Bounds;
use domain::zones::ZonesConfig;
use geo::Intersects as _;

use super::union;
use crate::error::{Error, Reason};
use crate::found::{Ceiling, Found, Role, Surface};
use crate::place::Place;
use crate::report::{NoteKind, Notes};
use crate::shape::{Shape, km2_of};

/// Where the city is.
pub(super) struct Site {
    /// Its area and its cells. Its zones and its name are yet to be set.
    pub(super) grid: ZonesConfig,
    pub(super) name: Option<String>,
    pub(super) is_area_new: bool,
    /// Nobody has chosen the charge points of its cells, so they may be moved.
    pub(super) is_grid_new: bool,
}

/// Takes the area out of `found`.
pub(super) fn site(found: &mut Found, current: &ZonesConfig) -> Result<Site, Error> {
    let parts: Vec<Surface> = found
        .surfaces
        .extract_if(.., |surface| surface.role == Some(Role::Area))
        .collect();
    check_broken(found, &parts)?;
    let title = parts
        .first()
        .and_then(|part| found.documents[part.document].title.clone());
    let part_name = parts
        .first()
        .filter(|_| parts.len() == 1)
        .and_then(|part| part.place.name.clone());
    let place = parts.first().map(|part| part.place.clone());
    let has_districts = parts.len() > 1;
    // A city with its grid is stored as it was shown.
    let is_as_shown = found.settings.grid.is_some() && parts.iter().all(|part| part.document == parts[0].document);
    let mut area: Vec<Outline> = parts.into_iter().flat_map(|part| part.outlines).collect();
    if let Some(place) = place.filter(|_| !is_as_shown || km2_of(&area) * 1e6 < union::PART_MIN_M2) {
        area = merged(area, has_districts, &mut found.notes).map_err(|reason| reason.at(&place))?;
    }
    let bounds = bounds_of(&area).or(found.settings.bounds.as_ref().map(|(_, bounds)| *bounds));
    let mut site = match bounds {
        Some(bounds) => with_new_area(found, current, bounds, area)?,
        None if found.settings.replace => return Err(Reason::NoArea.at(&Place::default())),
        None => with_current_area(found, current)?,
    };
    let is_same_city = !found.settings.replace
        && Shape::area_of(&site.grid)
            .rect
            .intersects(&Shape::area_of(current).rect);
    if !is_same_city {
        found.settings.ceiling.get_or_insert(Ceiling::Unlimited);
        found.settings.stay_in_area.get_or_insert(false);
    }
    let current_name = current.name.clone().filter(|_| is_same_city);
    let part_name = part_name.filter(|name| !crate::parse::is_role(name));
    site.name = found.settings.name.take().or(title).or(part_name).or(current_name);
    Ok(site)
}

/// Rejects a broken feature that is a part of the area, or may have been meant as the area. One without a surface adds nothing to it.
fn check_broken(found: &mut Found, parts: &[Surface]) -> Result<(), Error> {
    for broken in found
        .broken
        .extract_if(.., |broken| broken.extent.role == Some(Role::Area))
    {
        if !broken.is_flat || parts.is_empty() {
            return Err(broken.error);
        }
        found.notes.add(NoteKind::BrokenSkipped, broken.error);
    }
    if !parts.is_empty() || found.settings.bounds.is_some() {
        return Ok(());
    }
    let largest_km2 = found
        .surfaces
        .iter()
        .map(|zone| km2_of(&zone.outlines))
        .fold(0.0, f64::max);
    let mut unlabelled = found.broken.iter().filter(|broken| broken.extent.role.is_none());
    let largest = unlabelled
        .find(|broken| found.surfaces.is_empty() || (!broken.is_flat && km2_of(&broken.extent.outlines) > largest_km2));
    largest.map_or(Ok(()), |broken| Err(broken.error.clone()))
}

fn merged(given: Vec<Outline>, has_districts: bool, notes: &mut Notes) -> Result<Vec<Outline>, Reason> {
    let Some(union) = union::of(&given, has_districts)? else {
        return Ok(given);
    };
    if union.outlines.is_empty() {
        return Err(Reason::Value {
            field: "geometry".to_owned(),
            got: "without a surface".to_owned(),
            expected: "an area of at least 100 m²",
        });
    }
    let (polygons, parts) = (given.len(), union.outlines.len());
    let holes: usize = union.outlines.iter().map(|part| part.holes.len()).sum();
    let gaps = if has_districts {
        "; slivers and narrow gaps are closed"
    } else {
        ""
    };
    notes.add(
        NoteKind::AreaMerged,
        format_args!("polygons: {polygons}, connected parts: {parts}, holes: {holes}{gaps}"),
    );
    if let Some(metres) = union.simplified_m {
        notes.add(
            NoteKind::AreaMerged,
            format_args!("its border has too many corners, and is simplified by up to {metres} m"),
        );
    }
    Ok(union.outlines)
}

fn with_new_area(found: &mut Found, current: &ZonesConfig, bounds: Bounds, area: Vec<Outline>) -> Result<Site, Error> {
    let given = found.settings.grid.take().filter(|grid| grid.bounds == bounds);
    if let Some((place, _)) = found.settings.bounds.as_ref().filter(|(_, stated)| *stated != bounds) {
        found.notes.add(
            NoteKind::FeatureIgnored,
            format_args!("{place}: bounds, which follow from the area"),
        );
    }
    let is_grid_new = given.is_none();
    let grid = given.map_or_else(|| grid(found, current, bounds), Ok)?;
    Ok(Site {
        grid: ZonesConfig { area, ..grid },
        name: None,
        is_area_new: true,
        is_grid_new,
    })
}

fn with_current_area(found: &mut Found, current: &ZonesConfig) -> Result<Site, Error> {
    found.notes.add(NoteKind::Kept, "the area");
    let fresh = ZonesConfig {
        area: current.area.clone(),
        ..grid(found, current, current.bounds)?
    };
    // Without an outline and without chargers, the cells' charge points are those of the settings or of a hand-written grid.
    let has_own_points = current.area.is_empty() && current.chargers.is_empty();
    let is_grid_kept = has_own_points && (fresh.rows, fresh.cols) == (current.rows, current.cols);
    Ok(Site {
        grid: if is_grid_kept { current.clone() } else { fresh },
        name: None,
        is_area_new: false,
        is_grid_new: !is_grid_kept,
    })
}

fn grid(found: &Found, current: &ZonesConfig, bounds: Bounds) -> Result<ZonesConfig, Error> {
    let (rows, cols) = (found.settings.rows, found.settings.cols);
    let grid = ZonesConfig::build(bounds, rows.unwrap_or(current.rows), cols.unwrap_or(current.cols));
    grid.map_err(|error| Reason::City(error).at(&Place::default()))
}
