//! Determines the area, the grid and the name of the new city.

use domain::city::{Outline, bounds_of};
use domain::geo::Bounds;
use domain::zones::ZonesConfig;
use geo::Intersects as _;

use super::union;
use crate::error::{Error, Reason};
use crate::parsed::{Ceiling, Parsed, Role, Surface};
use crate::place::Place;
use crate::report::{NoteKind, Notes};
use crate::shape::{Shape, km2_of};

/// The new city's area, grid and name.
pub(super) struct Site {
    /// Its area and its cells. Its zones and its name are yet to be set.
    pub(super) grid: ZonesConfig,
    pub(super) name: Option<String>,
    pub(super) is_area_new: bool,
    /// Nobody has chosen the charge points of its cells, so they may be moved.
    pub(super) is_grid_new: bool,
}

/// Takes the area out of `parsed`.
pub(super) fn site(parsed: &mut Parsed, current: &ZonesConfig) -> Result<Site, Error> {
    let parts: Vec<Surface> = parsed.surfaces.extract_if(.., |surface| surface.role == Some(Role::Area)).collect();
    check_broken(parsed, &parts)?;
    let title = parts.first().and_then(|part| parsed.documents[part.document].title.clone());
    let part_name = parts.first().filter(|_| parts.len() == 1).and_then(|part| part.place.name.clone());
    let place = parts.first().map(|part| part.place.clone());
    let has_districts = parts.len() > 1;
    // An exported city, which comes with its grid, is stored unchanged.
    let is_exported = parsed.settings.grid.is_some() && parts.iter().all(|part| part.document == parts[0].document);
    let mut area: Vec<Outline> = parts.into_iter().flat_map(|part| part.outlines).collect();
    if let Some(place) = place.filter(|_| !is_exported || km2_of(&area) * 1e6 < union::PART_MIN_M2) {
        area = merged(area, has_districts, &mut parsed.notes).map_err(|reason| reason.at(&place))?;
    }
    let bounds = bounds_of(&area).or(parsed.settings.bounds.as_ref().map(|(_, bounds)| *bounds));
    let mut site = match bounds {
        Some(bounds) => with_new_area(parsed, current, bounds, area)?,
        None if parsed.settings.replace => return Err(Reason::NoArea.at(&Place::default())),
        None => with_current_area(parsed, current)?,
    };
    let is_same_city =
        !parsed.settings.replace && Shape::area_of(&site.grid).rect.intersects(&Shape::area_of(current).rect);
    if !is_same_city {
        parsed.settings.ceiling.get_or_insert(Ceiling::Unlimited);
        parsed.settings.stay_in_area.get_or_insert(false);
    }
    let current_name = current.name.clone().filter(|_| is_same_city);
    let part_name = part_name.filter(|name| !crate::parse::is_role(name));
    site.name = parsed.settings.name.take().or(title).or(part_name).or(current_name);
    Ok(site)
}

/// Rejects a broken feature that is a part of the area, or may have been meant as the area. One without a surface adds nothing to it.
fn check_broken(parsed: &mut Parsed, parts: &[Surface]) -> Result<(), Error> {
    for broken in parsed.broken.extract_if(.., |broken| broken.extent.role == Some(Role::Area)) {
        if !broken.is_flat || parts.is_empty() {
            return Err(broken.error);
        }
        parsed.notes.add(NoteKind::BrokenSkipped, broken.error);
    }
    if !parts.is_empty() || parsed.settings.bounds.is_some() {
        return Ok(());
    }
    let largest_km2 = parsed.surfaces.iter().map(|zone| km2_of(&zone.outlines)).fold(0.0, f64::max);
    let mut unlabelled = parsed.broken.iter().filter(|broken| broken.extent.role.is_none());
    let largest = unlabelled.find(|broken| {
        parsed.surfaces.is_empty() || (!broken.is_flat && km2_of(&broken.extent.outlines) > largest_km2)
    });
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
    let gaps = if has_districts { "; slivers and narrow gaps are closed" } else { "" };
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

fn with_new_area(
    parsed: &mut Parsed,
    current: &ZonesConfig,
    bounds: Bounds,
    area: Vec<Outline>,
) -> Result<Site, Error> {
    let given = parsed.settings.grid.take().filter(|grid| grid.bounds == bounds);
    if let Some((place, _)) = parsed.settings.bounds.as_ref().filter(|(_, stated)| *stated != bounds) {
        parsed.notes.add(NoteKind::FeatureIgnored, format_args!("{place}: bounds, which follow from the area"));
    }
    let is_grid_new = given.is_none();
    let grid = given.map_or_else(|| grid(parsed, current, bounds), Ok)?;
    Ok(Site { grid: ZonesConfig { area, ..grid }, name: None, is_area_new: true, is_grid_new })
}

fn with_current_area(parsed: &mut Parsed, current: &ZonesConfig) -> Result<Site, Error> {
    parsed.notes.add(NoteKind::Kept, "the area");
    let fresh = ZonesConfig { area: current.area.clone(), ..grid(parsed, current, current.bounds)? };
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

fn grid(parsed: &Parsed, current: &ZonesConfig, bounds: Bounds) -> Result<ZonesConfig, Error> {
    let (rows, cols) = (parsed.settings.rows, parsed.settings.cols);
    let grid = ZonesConfig::build(bounds, rows.unwrap_or(current.rows), cols.unwrap_or(current.cols));
    grid.map_err(|error| Reason::City(error).at(&Place::default()))
}
