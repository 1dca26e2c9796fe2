//! Parses a feature of plain GeoJSON, as geojson.io, QGIS, overpass turbo and Geoman export it.

use super::geometry::{self, Shapes};
use super::heights::{self, FOOT_M};
use super::json::{Node, Object, normalise};
use super::reader::Reader;
use super::roles::{self, StatedRole};
use super::times;
use crate::error::Reason;
use crate::parsed::{POINT_AMONG_ZONES, Role, Surface};
use crate::place::Place;
use crate::report::NoteKind;
use crate::shape::Shape;

/// Properties that make a point a circle, and their unit in metres.
const RADII: [(&str, f64); 4] = [("radius", 1.0), ("radius_m", 1.0), ("radius_km", 1_000.0), ("radius_ft", FOOT_M)];

const SLOTS: [&str; 2] = ["slots", "capacity"];

#[rustfmt::skip]
const KNOWN: [&str; 28] = [
    "name", "title", "label", "identifier", "kind", "role", "type", "category", "layer", "amenity", "area", "charger", "no_fly",
    "slots", "capacity", "shape", "sub_type", "radius", "radius_m", "radius_km", "radius_ft",
    "valid_from", "valid_until", "valid_to", "@relations", "lowerLimit", "lowerVerticalReference", "uomDimensions",
];

/// Reads a feature. If it is ignored although it may be meant as a zone, this returns what would be wrong with that zone.
pub(super) fn read(
    reader: &mut Reader,
    feature: &Object<'_>,
    properties: &Object<'_>,
    place: &Place,
) -> Result<Option<Reason>, Reason> {
    let mut shapes = Shapes::of(feature, properties, &mut reader.budget)?;
    // A circle whose radius is overlooked would become a charger.
    let essential = RADII.map(|(key, _)| key);
    reader.check_members(
        properties,
        &heights::known_with(&KNOWN, properties),
        if shapes.points.is_empty() { &[] } else { &essential },
        place,
    )?;
    if let Some(role) = reader.document().declared {
        return read_as(reader, shapes, properties, roles::declared(role, properties)?, place).map(|()| None);
    }
    let stated = roles::stated(properties)?;
    if let StatedRole::Unknown(kind) = &stated {
        let detail = format_args!("\"{kind}\"; expected area, charger or no_fly");
        reader.note(NoteKind::UnknownKind, place, detail);
    }
    let role = match stated {
        StatedRole::Role(role) => Some(role),
        StatedRole::Unknown(_) | StatedRole::Nothing => None,
    };
    if role != Some(Role::Charger) {
        points_to_circles(reader, &mut shapes, properties, role)?;
    }
    check_role(&shapes, role)?;
    let mut stray = None;
    match why_ignored(&shapes, properties, &stated) {
        Some(Ignored::Annotation(what)) => reader.note(NoteKind::FeatureIgnored, place, what),
        _ if role.is_none() && reader.document().is_no_fly && !properties.has("slots") && !shapes.points.is_empty() => {
            return Err(properties.missing("radius", POINT_AMONG_ZONES));
        }
        Some(Ignored::Stray(what)) => {
            reader.note(NoteKind::FeatureIgnored, place, what);
            stray = Some(Reason::Value {
                field: "geometry".to_owned(),
                got: what.to_owned(),
                expected: "a polygon or a circle, as it seems to be a zone",
            });
        }
        None => {
            // Among zones, `"type": "depot"` is a depot that must not be overflown.
            let is_stated =
                role.is_some() && (roles::is_explicit(properties) || reader.document().role != Some(Role::Zone));
            add_chargers(reader, &shapes, properties, !is_stated && !properties.has("slots"), place)?;
        }
    }
    add_polygons(reader, shapes, properties, role, place).map(|()| stray)
}

/// Reads a feature of a file whose role is declared. What cannot have that role is reported.
fn read_as(
    reader: &mut Reader,
    mut shapes: Shapes,
    properties: &Object<'_>,
    role: Role,
    place: &Place,
) -> Result<(), Reason> {
    if role == Role::Charger {
        if shapes.points.is_empty() {
            reader.note(NoteKind::FeatureIgnored, place, "not a point, in a file of chargers");
        }
        return add_chargers(reader, &shapes, properties, false, place);
    }
    if radius(properties).is_some() || (role == Role::Zone && roles::says_no_fly(properties)) {
        points_to_circles(reader, &mut shapes, properties, Some(role))?;
    }
    if role == Role::Area && !shapes.points.is_empty() {
        reader.note(NoteKind::FeatureIgnored, place, "a point without a radius");
    } else if role == Role::Area && shapes.has_open_lines {
        reader.note(NoteKind::FeatureIgnored, place, "a line");
    } else {
        check_role(&shapes, Some(role))?;
    }
    add_polygons(reader, shapes, properties, Some(role), place)
}

fn add_chargers(
    reader: &mut Reader,
    shapes: &Shapes,
    properties: &Object<'_>,
    is_assumed: bool,
    place: &Place,
) -> Result<(), Reason> {
    let (slots, mut points) = (properties.any(&SLOTS), shapes.points.iter());
    points.try_for_each(|point| reader.add_charger(place, *point, slots.as_ref(), is_assumed))
}

/// The property that holds a radius, and its unit in metres.
pub(super) fn radius<'a>(properties: &Object<'a>) -> Option<(Node<'a>, f64)> {
    RADII.iter().find_map(|(key, unit_m)| Some((properties.get(key)?, *unit_m)))
}

/// Geoman's `shape`, or the `subType` of Azure Maps.
fn drawn_as(properties: &Object<'_>) -> String {
    let shape = properties.text("shape").or_else(|| properties.text("sub_type"));
    normalise(&shape.unwrap_or_default())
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
    let Some((radius, unit_m)) = radius(properties) else {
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
        shapes.circles.push(geometry::circle(center, radius_m, &mut reader.budget)?);
    }
    Ok(())
}

/// Checks that the geometry can be what the feature says that it is.
pub(super) fn check_role(shapes: &Shapes, role: Option<Role>) -> Result<(), Reason> {
    if role == Some(Role::Zone) && !covers_its_points(shapes) {
        let (field, got) = ("properties.radius".to_owned(), "missing".to_owned());
        return Err(Reason::Value { field, got, expected: POINT_AMONG_ZONES });
    }
    let has_surface = [&shapes.polygons, &shapes.circles, &shapes.loops].iter().any(|list| !list.is_empty());
    if let Some(reason) = shapes.flat_ring.as_ref().filter(|_| !has_surface) {
        return Err(reason.clone());
    }
    let (got, expected) = match role {
        Some(Role::Charger) if has_surface || shapes.points.is_empty() => ("not a point", "a Point for a charger"),
        Some(Role::Area | Role::Zone) if shapes.has_open_lines => ("an open line", "a polygon or a circle"),
        Some(Role::Area | Role::Zone) if !has_surface => ("empty", "a polygon or a circle"),
        _ => return Ok(()),
    };
    Err(Reason::Value { field: "geometry".to_owned(), got: got.to_owned(), expected })
}

/// A point inside its feature's polygons only labels them. Any other may be a circle that has lost its radius.
fn covers_its_points(shapes: &Shapes) -> bool {
    if shapes.points.is_empty() {
        return true;
    }
    let outlines: Vec<_> = shapes.polygons.iter().chain(&shapes.circles).chain(&shapes.loops).cloned().collect();
    let surface = (!outlines.is_empty()).then(|| Shape::new(&outlines));
    surface.is_some_and(|surface| shapes.points.iter().all(|point| surface.contains(*point)))
}

/// What the unused points or lines of a feature are.
enum Ignored {
    /// They describe something else.
    Annotation(&'static str),
    /// They may be meant as a zone.
    Stray(&'static str),
}

fn why_ignored(shapes: &Shapes, properties: &Object<'_>, stated: &StatedRole) -> Option<Ignored> {
    if shapes.points.is_empty() {
        let is_stated = matches!(stated, StatedRole::Role(_));
        let has_lines = shapes.has_open_lines || !shapes.loops.is_empty();
        let is_empty = shapes.polygons.is_empty() && shapes.circles.is_empty();
        return match (is_stated, has_lines, is_empty) {
            (false, true, _) => Some(Ignored::Stray("a line")),
            (false, false, true) => Some(Ignored::Stray("without coordinates")),
            _ => None,
        };
    }
    match stated {
        StatedRole::Role(Role::Charger) => None,
        StatedRole::Role(_) => Some(Ignored::Annotation("a point beside its polygons")),
        StatedRole::Unknown(_) => Some(Ignored::Stray("a point of an unknown kind")),
        StatedRole::Nothing if properties.has("@relations") => Some(Ignored::Annotation("a label of OpenStreetMap")),
        StatedRole::Nothing if drawn_as(properties) == "text" => Some(Ignored::Annotation("a text")),
        StatedRole::Nothing => None,
    }
}

fn add_polygons(
    reader: &mut Reader,
    mut shapes: Shapes,
    properties: &Object<'_>,
    role: Option<Role>,
    place: &Place,
) -> Result<(), Reason> {
    let named = place.name.as_deref().and_then(roles::of_polygon_name);
    let drawn = (!shapes.circles.is_empty()).then_some(Role::Zone);
    if role.is_none() {
        shapes.loops.clear();
    }
    let is_declared = reader.document().declared.is_some();
    let is_stated = is_declared || (role.is_some() && roles::is_explicit(properties));
    let is_no_fly =
        drawn.is_some() || roles::says_no_fly(properties) || place.name.as_deref().is_some_and(roles::is_no_fly);
    let mut surface = Surface {
        place: place.clone(),
        role: role.or(named).or(drawn),
        is_role_vague: !is_stated && !is_no_fly,
        labels: properties.text("identifier").into_iter().collect(),
        ..shapes.into_surface()
    };
    if surface.outlines.is_empty() {
        return Ok(());
    }
    if surface.role == Some(Role::Area) && !is_stated {
        if reader.document().is_no_fly {
            surface.role = None;
        } else {
            reader.note(NoteKind::AreaChosen, place, "its name or another property says so");
        }
    }
    // The dates of a district say since when it exists.
    if surface.role != Some(Role::Area) {
        times::read_plain(&mut surface, properties)?;
    }
    // Only a zone has times.
    if !surface.valid.is_empty() {
        surface.role.get_or_insert(Role::Zone);
    }
    reader.add_surface(surface);
    Ok(())
}
