//! The area, the grid and the name of the city.

use domain::city::{AREA_CORNERS_MAX, Outline, bounds_of};
use domain::geo::Bounds;
use domain::zones::ZonesConfig;
use geo::Intersects as _;

use crate::error::{Error, Reason};
use crate::found::{Found, Role, Surface};
use crate::place::Place;
use crate::report::NoteKind;
use crate::shape::{Shape, km2_of};

/// An area below 100 m² is a line or a mistake.
const AREA_MIN_KM2: f64 = 1e-4;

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
    check(&parts)?;
    let title = parts
        .first()
        .and_then(|part| found.documents[part.document].title.clone());
    let part_name = parts
        .first()
        .filter(|_| parts.len() == 1)
        .and_then(|part| part.place.name.clone());
    let area: Vec<Outline> = parts.into_iter().flat_map(|part| part.outlines).collect();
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
    let current_name = current.name.clone().filter(|_| is_same_city);
    let part_name = part_name.filter(|name| !crate::parse::is_role(name));
    site.name = found.settings.name.take().or(title).or(part_name).or(current_name);
    Ok(site)
}

fn check(parts: &[Surface]) -> Result<(), Error> {
    let mut corners = 0;
    for part in parts {
        let rings = part
            .outlines
            .iter()
            .flat_map(|outline| outline.holes.iter().chain([&outline.vertices]));
        corners += rings.map(Vec::len).sum::<usize>();
        let reason = if corners > AREA_CORNERS_MAX {
            Reason::Limit {
                what: "corners of the area",
                max: AREA_CORNERS_MAX,
            }
        } else if km2_of(&part.outlines) < AREA_MIN_KM2 {
            Reason::Value {
                field: "geometry".to_owned(),
                got: "without a surface".to_owned(),
                expected: "an area of at least 100 m² whose edges do not cross",
            }
        } else {
            continue;
        };
        return Err(reason.at(&part.place));
    }
    Ok(())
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
