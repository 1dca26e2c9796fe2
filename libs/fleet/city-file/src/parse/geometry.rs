//! Parses positions, rings, circles and the geometries of GeoJSON.

use std::f64::consts::PI;

use domain::city::{Outline, bounds_of};
use domain::geo::{Point, lon_near};
use geo::{Bearing as _, Destination as _, Haversine};

use super::heights::{self, FOOT_M};
use super::json::{Node, Object, normalise};
use crate::CORNERS_MAX;
use crate::error::Reason;
use crate::parsed::Surface;
use crate::report::NoteKind;
use crate::shape::box_around;

/// How far the rectangle around a ring without a surface reaches beyond it.
const SLIVER_M: f64 = 2.0;

/// How much is kept of a polygon that covers the globe except for a country: this far around that country.
const ABROAD_KM: f64 = 500.0;

/// Units of a radius, and their length in metres.
const UNITS: [(&str, f64); 5] = [("", 1.0), ("m", 1.0), ("km", 1_000.0), ("ft", FOOT_M), ("nm", 1_852.0)];

/// Below this a radius was probably meant in kilometres, and above it in another unit than metres.
const RADIUS_M: std::ops::RangeInclusive<f64> = 5.0..=500_000.0;

/// A circle above this radius gets 64 corners instead of 32, so that it grows by fewer metres.
const LARGE_RADIUS_M: f64 = 2_000.0;

/// Distances on the ellipsoid are up to 0.56% shorter than on the sphere.
pub(super) const ELLIPSOID_ALLOWANCE: f64 = 1.006;

/// How deeply collections of geometries may be nested.
const COLLECTIONS_MAX: usize = 4;

const TYPES: &str = "Polygon, MultiPolygon, Point, MultiPoint, LineString, MultiLineString or GeometryCollection";

/// Counts the corners of all files.
#[derive(Debug, Default)]
pub(super) struct CornerBudget(usize);

impl CornerBudget {
    pub(super) fn take(&mut self, corners: usize) -> Result<(), Reason> {
        self.0 += corners;
        if self.0 <= CORNERS_MAX {
            return Ok(());
        }
        Err(Reason::Limit { what: "corners", max: CORNERS_MAX })
    }
}

/// The content of a geometry.
#[derive(Debug, Default)]
pub(super) struct Shapes {
    pub(super) polygons: Vec<Outline>,
    /// Circles, as polygons around them.
    pub(super) circles: Vec<Outline>,
    /// Lines that end where they begin.
    pub(super) loops: Vec<Outline>,
    pub(super) points: Vec<Point>,
    pub(super) has_open_lines: bool,
    /// It has a third coordinate or a `layer`.
    pub(super) has_heights: bool,
    /// A circle has its heights in feet.
    pub(super) has_circle_in_feet: bool,
    /// The lower limit of the shapes that are added next.
    pub(super) floor_m: Option<f64>,
    /// The lower limits of `polygons` and of `circles`.
    floors_m: [Vec<Option<f64>>; 2],
    /// Thin polygons around rings without a surface.
    slivers: Vec<Outline>,
    /// The error for the first such ring.
    pub(super) flat_ring: Option<Reason>,
    is_repaired: bool,
}

impl Shapes {
    /// The shapes of a feature, or of a bare geometry.
    pub(super) fn of(feature: &Object<'_>, properties: &Object<'_>, budget: &mut CornerBudget) -> Result<Self, Reason> {
        // Exports of geozones as GeoJSON keep the volume among the properties.
        let volume = properties.get("geometry").and_then(|volume| volume.object().ok());
        let volume = Some(volume.as_ref().unwrap_or(properties)).filter(|volume| heights::has_lower_limit(volume));
        let mut shapes =
            Self { has_heights: volume.is_some(), floor_m: volume.and_then(heights::floor_m), ..Self::default() };
        match feature.get("geometry") {
            Some(geometry) => shapes.add(&geometry.object()?, budget, 0)?,
            None if feature.text("type").is_some_and(|kind| normalise(&kind) == "feature") => {}
            None => shapes.add(feature, budget, 0)?,
        }
        Ok(shapes)
    }

    /// Its polygons, circles and loops, with their remarks for the report.
    pub(super) fn into_surface(self) -> Surface {
        let remarks = [
            (self.has_heights, NoteKind::HeightsIgnored),
            (self.has_circle_in_feet, NoteKind::RadiusInMetres),
            (self.is_repaired, NoteKind::Repaired),
        ];
        Surface {
            outlines: [self.polygons, self.circles, self.loops].into_iter().flatten().collect(),
            floors_m: self.floors_m.concat(),
            slivers: self.slivers,
            remarks: remarks.into_iter().filter_map(|(is, kind)| is.then_some(kind)).collect(),
            ..Surface::default()
        }
    }

    /// Adds a geometry of GeoJSON, or a horizontal projection of ED-269.
    pub(super) fn add(&mut self, geometry: &Object<'_>, budget: &mut CornerBudget, depth: usize) -> Result<(), Reason> {
        check_crs(geometry)?;
        let outer_floor_m = self.floor_m;
        if let Some(layer) = geometry.get("layer") {
            self.has_heights = true;
            self.floor_m = layer.object().ok().as_ref().and_then(heights::floor_m);
        }
        self.add_by_type(geometry, budget, depth)?;
        self.floors_m[0].resize(self.polygons.len(), self.floor_m);
        self.floors_m[1].resize(self.circles.len(), self.floor_m);
        self.floor_m = outer_floor_m;
        Ok(())
    }

    fn add_by_type(&mut self, geometry: &Object<'_>, budget: &mut CornerBudget, depth: usize) -> Result<(), Reason> {
        let kind = geometry.required("type", TYPES)?;
        let coordinates = || geometry.required("coordinates", "a list");
        match normalise(&kind.text().unwrap_or_default()).as_str() {
            "point" | "circle" => self.add_point(geometry, budget),
            "polygon" => self.add_polygon(&coordinates()?, budget),
            "multipolygon" => coordinates()?.parts()?.try_for_each(|part| self.add_polygon(&part, budget)),
            "linestring" => self.add_line(&coordinates()?, budget),
            "multilinestring" => coordinates()?.parts()?.try_for_each(|part| self.add_line(&part, budget)),
            "multipoint" => {
                let points = self.positions(&coordinates()?, budget)?;
                self.points.extend(points);
                Ok(())
            }
            "geometrycollection" if depth < COLLECTIONS_MAX => {
                let mut parts = geometry.required("geometries", "a list")?.parts()?;
                parts.try_for_each(|part| self.add(&part.object()?, budget, depth + 1))
            }
            "geometrycollection" => Err(kind.invalid("collections nested at most 4 deep")),
            _ => Err(kind.invalid(TYPES)),
        }
    }

    /// Adds a point, or a circle if it has a radius.
    fn add_point(&mut self, geometry: &Object<'_>, budget: &mut CornerBudget) -> Result<(), Reason> {
        let position = geometry.any(&["coordinates", "center"]);
        let center = self.position(&position.ok_or_else(|| geometry.missing("coordinates", POSITION))?)?;
        let extent = geometry.get("extent").map(|extent| extent.object()).transpose()?;
        let is_circle = geometry.text("type").is_some_and(|kind| normalise(&kind) == "circle");
        if extent.is_none() && !is_circle && !geometry.has("radius") {
            self.points.push(center);
            return budget.take(1);
        }
        let radius = extent.as_ref().unwrap_or(geometry).required("radius", RADIUS)?;
        let unit = geometry.get("layer").and_then(|layer| layer.object().ok()?.text("uom"));
        self.has_circle_in_feet |= unit.is_some_and(|unit| normalise(&unit) == "ft");
        self.circles.push(circle(center, radius_m(&radius, 1.0)?, budget)?);
        Ok(())
    }

    fn add_polygon(&mut self, rings: &Node<'_>, budget: &mut CornerBudget) -> Result<(), Reason> {
        let mut read = Vec::new();
        for node in rings.parts()? {
            let corners = self.positions(&node, budget)?;
            if has_three_places(&corners) {
                read.push(ring(corners, &node)?);
                continue;
            }
            self.is_repaired = true;
            if read.is_empty() {
                self.slivers.extend(sliver(&corners));
                self.flat_ring.get_or_insert_with(|| node.invalid(RING));
            }
        }
        let mut read = read.into_iter();
        if let Some(vertices) = read.next() {
            self.add_rings(vertices, read.collect());
        }
        Ok(())
    }

    fn add_rings(&mut self, vertices: Vec<Point>, holes: Vec<Vec<Point>>) {
        let has_corner =
            |north: f64, east: f64| vertices.iter().any(|at| at.lat * north > 45.0 && at.lon * east > 90.0);
        if !holes.is_empty() && has_corner(1.0, 1.0) && has_corner(-1.0, -1.0) {
            // "Everywhere abroad" does not fit on one flat map.
            let abroad = box_around(&holes.concat(), ABROAD_KM);
            self.polygons.push(Outline { holes, ..abroad });
            return;
        }
        // Some publishers list the parts of a multipolygon as the rings of one polygon.
        let outer = outline(vertices);
        let bounds = bounds_of(std::slice::from_ref(&outer)).expect("a ring has corners");
        let (holes, parts): (Vec<_>, Vec<_>) =
            holes.into_iter().partition(|hole| hole.iter().any(|at| bounds.contains(*at)));
        self.is_repaired |= !parts.is_empty();
        self.polygons.push(Outline { holes, ..outer });
        self.polygons.extend(parts.into_iter().map(outline));
    }

    fn add_line(&mut self, line: &Node<'_>, budget: &mut CornerBudget) -> Result<(), Reason> {
        let points = self.positions(line, budget)?;
        let is_closed = points.first() == points.last();
        match ring(points, line) {
            Ok(vertices) if is_closed => self.loops.push(outline(vertices)),
            _ => self.has_open_lines = true,
        }
        Ok(())
    }

    fn positions(&mut self, list: &Node<'_>, budget: &mut CornerBudget) -> Result<Vec<Point>, Reason> {
        let entries = list.parts()?;
        budget.take(entries.size_hint().0)?;
        entries.map(|entry| self.position(&entry)).collect()
    }

    fn position(&mut self, node: &Node<'_>) -> Result<Point, Reason> {
        match node.parse::<Vec<Option<f64>>>(POSITION)?[..] {
            [Some(lon), Some(lat), ref more @ ..] if more.len() <= 2 => {
                self.has_heights |= !more.is_empty();
                on_globe(Point::new(lat, lon), node)
            }
            _ => Err(node.invalid(POSITION)),
        }
    }
}

const RING: &str = "a ring of at least 3 different corners";
const POSITION: &str = "a position [longitude, latitude] of two numbers";
const RADIUS: &str = "a radius of 5 m to 500 km, such as 300 (metres) or \"1.5 km\"";
const DEGREES: &str = "degrees in WGS 84 (EPSG:4326), not a projection such as LV95 or UTM: convert the file with \
    `ogr2ogr -t_srs EPSG:4326 city.geojson FILE`";

pub(super) fn on_globe(point: Point, node: &Node<'_>) -> Result<Point, Reason> {
    if point.is_on_globe() {
        Ok(point)
    } else if Point::new(point.lon, point.lat).is_on_globe() {
        Err(node.invalid("a latitude from -90 to 90; longitude and latitude seem to be exchanged"))
    } else if point.lat.abs().max(point.lon.abs()) > 1_000.0 {
        Err(node.invalid(DEGREES))
    } else {
        Err(node.invalid("a longitude from -180 to 180, and a latitude from -90 to 90"))
    }
}

/// The corners of a ring, whether it is closed or not, without repetitions.
pub(super) fn ring(mut corners: Vec<Point>, node: &Node<'_>) -> Result<Vec<Point>, Reason> {
    corners.dedup();
    if corners.first() == corners.last() {
        corners.pop();
    }
    if corners.len() < 3 {
        return Err(node.invalid(RING));
    }
    Ok(corners)
}

pub(super) fn has_three_places(corners: &[Point]) -> bool {
    let mut others = corners.iter().filter(|at| Some(*at) != corners.first());
    others.next().is_some_and(|second| others.any(|at| at != second))
}

/// A thin rectangle around a ring of one or two different corners.
fn sliver(corners: &[Point]) -> Option<Outline> {
    let first = corners.first()?;
    let second = corners.iter().find(|at| *at != first).unwrap_or(first);
    let [from, to] = [first, second].map(|at| geo::Point::new(at.lon, at.lat));
    let corners = [(to, -45.0), (to, 45.0), (from, 135.0), (from, 225.0)].map(|(end, turn)| {
        let corner = Haversine.destination(end, Haversine.bearing(from, to) + turn, SLIVER_M);
        Point::new(corner.y(), lon_near(corner.x(), 0.0))
    });
    Some(outline(corners.to_vec()))
}

/// The length of a unit in metres.
pub(super) fn unit_m(name: &str) -> Option<f64> {
    UNITS.iter().find(|(unit, _)| *unit == name).map(|(_, m)| *m)
}

fn outline(vertices: Vec<Point>) -> Outline {
    let holes = Vec::new();
    Outline { vertices, holes }
}

/// A radius in metres. Without a unit of its own, its unit is `unit_m` metres.
pub(super) fn radius_m(node: &Node<'_>, unit_m: f64) -> Result<f64, Reason> {
    let text = node.text().unwrap_or_default().to_ascii_lowercase();
    let number = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit = UNITS.iter().find(|(unit, _)| *unit == &text[number.len()..]);
    let metres = unit.zip(number.trim().parse::<f64>().ok());
    let metres = metres.map(|((unit, m), number)| number * if unit.is_empty() { unit_m } else { *m });
    metres.filter(|m| RADIUS_M.contains(m)).ok_or_else(|| node.invalid(RADIUS))
}

/// A polygon that contains the circle.
pub(super) fn circle(center: Point, radius_m: f64, budget: &mut CornerBudget) -> Result<Outline, Reason> {
    let corners: u8 = if radius_m > LARGE_RADIUS_M { 64 } else { 32 };
    budget.take(corners.into())?;
    let reach_m = radius_m * ELLIPSOID_ALLOWANCE / (PI / f64::from(corners)).cos();
    let corner = |index: u8| {
        let bearing = 360.0 * f64::from(index) / f64::from(corners);
        let corner = Haversine.destination(geo::Point::new(center.lon, center.lat), bearing, reach_m);
        Point::new(corner.y(), lon_near(corner.x(), 0.0))
    };
    Ok(outline((0..corners).map(corner).collect()))
}

/// Rejects a `crs` other than WGS 84 and the datums within about two metres of it: ETRS89, NAD83, GDA94, GDA2020 and SIRGAS 2000.
pub(super) fn check_crs(object: &Object<'_>) -> Result<(), Reason> {
    let Some(crs) = object.get("crs") else { return Ok(()) };
    let inner = || crs.object().ok()?.get("properties")?.object().ok()?.any(&["name", "code"]);
    let node = inner().unwrap_or_else(|| crs.clone());
    let name = normalise(&node.text().unwrap_or_default());
    let degrees = ["crs84", "crs84h", "wgs84", "4326", "4979", "4258", "crs83", "4269", "4283", "7844", "4674"];
    if degrees.iter().any(|code| name.ends_with(code)) { Ok(()) } else { Err(node.invalid(DEGREES)) }
}
