//! Finds the rough location of an invalid (*broken*) feature. Whether it rejects the file is decided once the area is known.

use domain::city::Outline;
use domain::geo::Point;

use super::json::{Node, Object, normalise};
use super::reader::Reader;
use super::roles::{self, StatedRole};
use super::{geojson, geometry, geozone, times};
use crate::error::{Error, Reason};
use crate::parsed::{Broken, Role, Surface};
use crate::report::NoteKind;
use crate::shape::box_around;
use crate::{CORNERS_MAX, FEATURES_MAX};

/// How deeply a geometry is searched: nested collections of multipolygons.
const DEPTH_MAX: usize = 16;

/// Added on each side, so that the box around a line has a surface.
const MARGIN_M: f64 = 50.0;

/// Keeps a zone with this `error` for later.
///
/// # Errors
/// That error, if the feature is a charger, or may be anywhere and is not known to be a zone.
pub(super) fn defer(
    reader: &mut Reader,
    feature: &Object<'_>,
    properties: &Object<'_>,
    error: Error,
) -> Result<(), Error> {
    // These limits count for all files together.
    if matches!(*error.reason, Reason::Limit { max: FEATURES_MAX | CORNERS_MAX, .. }) {
        return Err(error);
    }
    if !feature.has("geometry") && !feature.has("properties") && !geozone::is_ed269(feature) {
        return Err(error);
    }
    let scan = GeometryScan::of(feature, properties);
    let is_geozone = geozone::is_ed269(feature) || geozone::is_ed318(properties);
    let role = match (reader.document().declared, roles::stated(properties)) {
        (Some(role), _) => Some(role),
        _ if is_geozone => Some(Role::Zone),
        (None, Ok(StatedRole::Role(role))) => Some(role),
        (None, Err(_)) => return Err(error),
        _ if scan.radius_m.is_some() || reader.document().role == Some(Role::Zone) => Some(Role::Zone),
        _ => scan.has_center.then_some(Role::Charger),
    };
    let is_zone = role == Some(Role::Zone);
    if !is_zone && scan.points.is_empty() && !scan.has_unreadable {
        reader.parsed.notes.add(NoteKind::NoGeometry, &error.place);
        if role.is_none() {
            add_stray(reader, feature, properties, error);
        }
        return Ok(());
    }
    if !is_zone && (scan.extent().is_none() || role == Some(Role::Charger)) {
        return Err(error);
    }
    let broken = located(reader, &scan, properties, role, error);
    reader.parsed.broken.push(broken);
    Ok(())
}

/// Keeps a feature that has this `error` if it turns out to be among zones, or is named like one.
pub(super) fn add_stray(reader: &mut Reader, feature: &Object<'_>, properties: &Object<'_>, error: Error) {
    let is_zone = error.place.name.as_deref().is_some_and(roles::is_no_fly) || roles::says_no_fly(properties);
    let broken = located(reader, &GeometryScan::of(feature, properties), properties, Some(Role::Zone), error);
    let list = if is_zone { &mut reader.parsed.broken } else { &mut reader.parsed.strays };
    list.push(broken);
}

fn located(reader: &Reader, scan: &GeometryScan, properties: &Object<'_>, role: Option<Role>, error: Error) -> Broken {
    let mut extent = Surface {
        place: error.place.clone(),
        document: reader.parsed.documents.len() - 1,
        role,
        outlines: scan.extent().into_iter().collect(),
        labels: geozone::labels(properties),
        is_open: geozone::is_open(properties),
        ..Surface::default()
    };
    times::read_last_end(&mut extent, properties);
    let is_flat = !scan.has_unreadable && !scan.has_center && !geometry::has_three_places(&scan.points);
    Broken::new(extent, properties.text("identifier"), error, is_flat)
}

/// The positions and the radius that can be recovered from an invalid geometry of any format.
#[derive(Default)]
struct GeometryScan {
    points: Vec<Point>,
    radius_m: Option<f64>,
    has_center: bool,
    has_unreadable: bool,
    /// A whole part of it has no readable position.
    is_incomplete: bool,
}

impl GeometryScan {
    fn of(feature: &Object<'_>, properties: &Object<'_>) -> Self {
        let mut scan = Self::default();
        match feature.get("geometry") {
            Some(geometry) => scan.search(&geometry, 1.0, 0),
            None if feature.has("coordinates") => scan.search_object(feature, 1.0, 0),
            None => {}
        }
        scan.add_radius(properties, 1.0);
        scan
    }

    fn search(&mut self, node: &Node<'_>, unit_m: f64, depth: usize) {
        if depth > DEPTH_MAX || self.points.len() > CORNERS_MAX {
            (self.has_unreadable, self.is_incomplete) = (true, true);
        } else if let Ok(entries) = node.parts() {
            let entries: Vec<_> = entries.collect();
            let number = |index: usize| entries.get(index)?.number("degrees").ok();
            match number(1).zip(number(0)).map(|(lat, lon)| Point::new(lat, lon)) {
                Some(point) if point.is_on_globe() => self.points.push(point),
                _ => entries.iter().for_each(|entry| self.search(entry, unit_m, depth + 1)),
            }
        } else if let Ok(object) = node.object() {
            self.search_object(&object, unit_m, depth);
        } else {
            self.has_unreadable = true;
        }
    }

    fn search_object(&mut self, object: &Object<'_>, unit_m: f64, depth: usize) {
        let unit = object.text("uomDimensions").and_then(|unit| geometry::unit_m(&normalise(&unit)));
        let unit_m = unit_m.max(unit.unwrap_or(1.0));
        let kind = normalise(&object.text("type").unwrap_or_default());
        self.has_center |= matches!(kind.as_str(), "point" | "multipoint" | "circle");
        let extent = object.get("extent").and_then(|extent| extent.object().ok());
        self.add_radius(extent.as_ref().unwrap_or(object), unit_m);
        let before = self.points.len();
        match object.any(&["center", "coordinates", "geometries", "horizontalProjection"]) {
            Some(inner) => self.search(&inner, unit_m, depth + 1),
            None => self.has_unreadable = true,
        }
        self.is_incomplete |= self.has_unreadable && self.points.len() == before;
    }

    fn add_radius(&mut self, object: &Object<'_>, unit_m: f64) {
        if let Some((radius, own_unit_m)) = geojson::radius(object) {
            let unit_m = unit_m.max(own_unit_m);
            let as_written = || (radius.number("a radius").unwrap_or(0.0).abs() * unit_m).max(Broken::UNKNOWN_RADIUS_M);
            let radius_m = geometry::radius_m(&radius, unit_m).unwrap_or_else(|_| as_written());
            self.radius_m = Some(radius_m.max(self.radius_m.unwrap_or(0.0)));
        }
    }

    /// `None` if the feature may be anywhere.
    fn extent(&self) -> Option<Outline> {
        // A line with a radius is a corridor.
        let radius_m = self.radius_m.unwrap_or(if self.has_center { Broken::UNKNOWN_RADIUS_M } else { 0.0 });
        let km = (radius_m * geometry::ELLIPSOID_ALLOWANCE + MARGIN_M) / 1_000.0;
        (!self.points.is_empty() && !self.is_incomplete).then(|| box_around(&self.points, km))
    }
}
