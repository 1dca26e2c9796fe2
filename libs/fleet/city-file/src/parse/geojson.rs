//! A feature of plain GeoJSON, as geojson.io, QGIS, overpass turbo and Geoman export it.

use super::geometry::{self, FOOT_M, Shapes};
use super::json::{Object, normal};
use super::reader::Reader;
use super::roles::{self, Stated};
use super::times;
use crate::error::Reason;
use crate::found::{Role, Surface};
use crate::place::Place;
use crate::report::NoteKind;

/// Properties that make a point a circle, and their unit in metres.
const RADII: [(&str, f64); 4] = [
    ("radius", 1.0),
    ("radius_m", 1.0),
    ("radius_km", 1_000.0),
    ("radius_ft", FOOT_M),
];

const SLOTS: [&str; 2] = ["slots", "capacity"];

#[rustfmt::skip]
const KNOWN: [&str; 25] = [
    "name", "title", "label", "identifier", "kind", "role", "type", "category", "layer", "amenity", "area", "charger", "no_fly",
    "slots", "capacity", "shape", "sub_type", "radius", "radius_m", "radius_km", "radius_ft",
    "valid_from", "valid_until", "valid_to", "@relations",
];

pub(super) fn read(
    reader: &mut Reader,
    feature: &Object<'_>,
    properties: &Object<'_>,
    place: &Place,
) -> Result<(), Reason> {
    let mut shapes = Shapes::of(feature, &mut reader.budget)?;
    // A circle whose radius is overlooked would become a charger.
    let vital = RADII.map(|(key, _)| key);
    reader.check_members(
        properties,
        &KNOWN,
        if shapes.points.is_empty() { &[] } else { &vital },
        place,
    )?;
    let stated = roles::stated(properties)?;
    if let Stated::Unknown(kind) = &stated {
        let detail = format_args!("\"{kind}\"; expected area, charger or no_fly");
        reader.note(NoteKind::UnknownKind, place, detail);
    }
    let role = match stated {
        Stated::Role(role) => Some(role),
        Stated::Unknown(_) | Stated::Nothing => None,
    };
    if role != Some(Role::Charger) {
        points_to_circles(reader, &mut shapes, properties, role)?;
    }
    check_role(&shapes, role)?;
    match why_ignored(reader, &shapes, properties, &stated) {
        Some(why) => {
            reader.note(NoteKind::FeatureIgnored, place, why);
        }
        None => {
            let slots = properties.any(&SLOTS);
            let mut points = shapes.points.iter();
            points.try_for_each(|point| reader.add_charger(place, *point, slots.as_ref()))?;
        }
    }
    add_polygons(reader, shapes, properties, role, place)
}

/// Geoman's `shape`, or the `subType` of Azure Maps.
fn drawn_as(properties: &Object<'_>) -> String {
    let shape = properties.text("shape").or_else(|| properties.text("sub_type"));
    normal(&shape.unwrap_or_default())
}

pub(super) fn points_to_circles(
    reader: &mut Reader,
    shapes: &mut Shapes,
    properties: &Object<'_>,
    role: Option<Role>,
) -> Result<(), Reason> {
    let drawn_as = drawn_as(properties);
    // The radius of a circle marker is in pixels.
    if shapes.points.is_empty() || drawn_as == "circlemarker" {
        return Ok(());
    }
    let Some((radius, unit_m)) = RADII
        .iter()
        .find_map(|(key, unit_m)| Some((properties.get(key)?, *unit_m)))
    else {
        return if role.is_some() && !shapes.polygons.is_empty() || role.is_none() && drawn_as != "circle" {
            Ok(())
        } else {
            Err(properties.missing("radius", "the radius of the circle in metres, or a polygon"))
        };
    };
    if role.is_none() && properties.has("slots") {
        return Err(properties.missing("kind", "charger or no_fly, as the point has both slots and a radius"));
    }
    let radius_m = geometry::radius_m(&radius, unit_m)?;
    for center in std::mem::take(&mut shapes.points) {
        shapes
            .circles
            .push(geometry::circle(center, radius_m, &mut reader.budget)?);
    }
    Ok(())
}

/// Checks that the geometry can be what the feature says that it is.
pub(super) fn check_role(shapes: &Shapes, role: Option<Role>) -> Result<(), Reason> {
    let has_surface = [&shapes.polygons, &shapes.circles, &shapes.loops]
        .iter()
        .any(|list| !list.is_empty());
    let (got, expected) = match role {
        Some(Role::Charger) if has_surface || shapes.points.is_empty() => ("not a point", "a Point for a charger"),
        Some(Role::Area | Role::Zone) if shapes.has_open_lines => ("an open line", "a polygon or a circle"),
        Some(Role::Area | Role::Zone) if !has_surface => ("empty", "a polygon or a circle"),
        _ => return Ok(()),
    };
    Err(Reason::Value {
        field: "geometry".to_owned(),
        got: got.to_owned(),
        expected,
    })
}

/// Why the points or lines of a feature are not used, if it has any.
fn why_ignored(reader: &Reader, shapes: &Shapes, properties: &Object<'_>, stated: &Stated) -> Option<&'static str> {
    if shapes.points.is_empty() {
        let is_stated = matches!(stated, Stated::Role(_));
        let has_lines = shapes.has_open_lines || !shapes.loops.is_empty();
        let is_empty = shapes.polygons.is_empty() && shapes.circles.is_empty();
        return match (is_stated, has_lines, is_empty) {
            (false, true, _) => Some("a line"),
            (false, false, true) => Some("no geometry"),
            _ => None,
        };
    }
    match stated {
        Stated::Role(Role::Charger) => None,
        Stated::Role(_) => Some("a point beside its polygons"),
        Stated::Unknown(_) => Some("a point of an unknown kind"),
        Stated::Nothing if properties.has("@relations") => Some("a label of OpenStreetMap"),
        Stated::Nothing if drawn_as(properties) == "text" => Some("a text"),
        Stated::Nothing if reader.is_in_no_fly_file() && !properties.has("slots") => {
            Some("a point without a radius in a file of zones")
        }
        Stated::Nothing => None,
    }
}

fn add_polygons(
    reader: &mut Reader,
    shapes: Shapes,
    properties: &Object<'_>,
    role: Option<Role>,
    place: &Place,
) -> Result<(), Reason> {
    let mut outlines = shapes.polygons;
    let named = place.name.as_deref().and_then(roles::of_polygon_name);
    let drawn = (!shapes.circles.is_empty()).then_some(Role::Zone);
    outlines.extend(shapes.circles);
    outlines.extend(role.map(|_| shapes.loops).unwrap_or_default());
    if outlines.is_empty() {
        return Ok(());
    }
    let mut surface = Surface {
        place: place.clone(),
        role: role.or(named).or(drawn),
        outlines,
        labels: properties.text("identifier").into_iter().collect(),
        ..Surface::default()
    };
    if surface.role == Some(Role::Area) && (role.is_none() || !roles::is_explicit(properties)) {
        if reader.is_in_no_fly_file() {
            surface.role = None;
        } else {
            reader.note(NoteKind::AreaChosen, place, "its name or another property says so");
        }
    }
    if shapes.has_heights {
        surface.remarks.insert(NoteKind::HeightsIgnored);
    }
    times::read_plain(&mut surface, properties)?;
    // Only a zone has times.
    if !surface.valid.is_empty() {
        surface.role.get_or_insert(Role::Zone);
    }
    reader.add_surface(surface);
    Ok(())
}
