//! Merges the polygons of an area. Published districts overlap, leave slivers between them, and cross themselves.

use domain::city::{AREA_CORNERS_MAX, Outline};
use domain::geo::{Point, lon_near};
use geo::bool_ops::FillRule;
use geo::buffer::{BufferStyle, LineJoin};
use geo::{
    Area as _, BooleanOps as _, Buffer as _, Coord, Euclidean, Length as _, LineString, LinesIter as _, MultiPolygon,
    Polygon, Simplify as _, unary_union,
};
use rstar::RTree;
use rstar::primitives::Rectangle;

use crate::error::Reason;
use crate::shape::{KM_PER_DEGREE, corner_count};

/// A part below this size is a line or a mistake.
pub(super) const PART_MIN_M2: f64 = 100.0;

/// Districts that are less far apart are joined.
const GAP_MAX_M: f64 = 10.0;

/// A hole between districts is a sliver if its mean width is below this, and its perimeter above [`SLIVER_MIN_WIDTHS`] such widths.
const SLIVER_MAX_M: f64 = 25.0;

/// A square's perimeter is 8 mean widths.
const SLIVER_MIN_WIDTHS: f64 = 16.0;

/// Corners sharper than this, in radians, are cut off while gaps are closed.
const MITER_MIN_RAD: f64 = 1.0;

/// How far a border may be moved to stay within [`AREA_CORNERS_MAX`]. The first one only removes the noise of merging.
const TOLERANCES_M: [f64; 4] = [0.02, 1.0, 4.0, 16.0];

/// Corners that are simplified together. The algorithm is recursive, and quadratic at worst.
const SIMPLIFIED_MAX: usize = 512;

/// Maximum number of pairs of edges that may cross, besides [`NEIGHBOURS`] for each edge. Each crossing takes memory.
const CROSSINGS_MAX: usize = 1_000_000;

/// An edge of a shared border touches itself, two neighbours, and their twins in the other district.
const NEIGHBOURS: usize = 8;

/// Sizes that differ by less than this share differ by rounding.
const SAME_SIZE_SHARE: f64 = 1e-5;

/// Merged corners are rounded to about a centimetre.
const STEPS_PER_DEGREE: f64 = 1e7;

/// Polygons that do not overlap.
pub(super) struct Union {
    pub(super) outlines: Vec<Outline>,
    /// How far their borders were moved to save corners.
    pub(super) simplified_m: Option<f64>,
}

/// The union of `outlines`, which must not be empty; `None` if they are their own union.
pub(super) fn of(outlines: &[Outline], closes_gaps: bool) -> Result<Option<Union>, Reason> {
    let plane = Plane(outlines[0].vertices[0]);
    let given: MultiPolygon = outlines.iter().map(|outline| plane.polygon(outline)).collect();
    check_crossings(&given)?;
    let mut merged = unary_union(&given.iter().map(untangled).collect::<Vec<_>>());
    if closes_gaps && !merged.0.is_empty() {
        merged = without_gaps(&merged);
    }
    merged.0.retain(|part| part.unsigned_area() >= PART_MIN_M2);
    let is_same = merged.rings().count() == given.rings().count()
        && (merged.unsigned_area() / given.unsigned_area() - 1.0).abs() < SAME_SIZE_SHARE;
    if is_same && corner_count(outlines) <= AREA_CORNERS_MAX {
        return Ok(None);
    }
    let mut unions = TOLERANCES_M.into_iter().map(|tolerance_m| Union {
        outlines: merged.iter().filter_map(|part| plane.outline(part, tolerance_m)).collect(),
        simplified_m: (tolerance_m > TOLERANCES_M[0]).then_some(tolerance_m),
    });
    let fitting = unions.find(|union| corner_count(&union.outlines) <= AREA_CORNERS_MAX);
    fitting.map(Some).ok_or(Reason::Limit { what: "corners of the area", max: AREA_CORNERS_MAX })
}

fn check_crossings(polygons: &MultiPolygon) -> Result<(), Reason> {
    let edges = polygons
        .lines_iter()
        .map(|edge| Rectangle::from_corners([edge.start.x, edge.start.y], [edge.end.x, edge.end.y]));
    let tree = RTree::bulk_load(edges.collect());
    let mut pairs = tree.intersection_candidates_with_other_tree(&tree);
    match pairs.nth(2 * CROSSINGS_MAX + NEIGHBOURS * tree.size()) {
        None => Ok(()),
        Some(_) => {
            Err(Reason::Limit { what: "pairs of edges of the area that cross or run side by side", max: CROSSINGS_MAX })
        }
    }
}

/// All that the outer ring winds around, without the holes.
fn untangled(polygon: &Polygon) -> MultiPolygon {
    let filled = |ring: &LineString| {
        Polygon::new(ring.clone(), Vec::new()).union_with_fill_rule(&MultiPolygon::empty(), FillRule::NonZero)
    };
    let (inside, holes) = (filled(polygon.exterior()), polygon.interiors().iter().map(filled).collect::<Vec<_>>());
    if holes.is_empty() { inside } else { inside.difference(&unary_union(&holes)) }
}

/// Growing and shrinking by the same distance restores every border except those of narrow gaps.
fn without_gaps(area: &MultiPolygon) -> MultiPolygon {
    let by = |distance_m: f64| BufferStyle::new(distance_m).line_join(LineJoin::Miter(MITER_MIN_RAD));
    let grown = without_slivers(area).buffer_with_style(by(GAP_MAX_M / 2.0));
    let closed = grown.buffer_with_style(by(-GAP_MAX_M / 2.0));
    // Shrinking may cut into sharp corners.
    without_slivers(&closed.union(area))
}

fn without_slivers(area: &MultiPolygon) -> MultiPolygon {
    let is_sliver = |hole: &LineString| {
        let (m2, perimeter_m) = (Polygon::new(hole.clone(), Vec::new()).unsigned_area(), Euclidean.length(hole));
        let width_m = 2.0 * m2 / perimeter_m;
        m2 < PART_MIN_M2 || (width_m < SLIVER_MAX_M && perimeter_m > SLIVER_MIN_WIDTHS * width_m)
    };
    let filled = area.iter().map(|part| {
        let holes = part.interiors().iter().filter(|hole| !is_sliver(hole));
        Polygon::new(part.exterior().clone(), holes.cloned().collect())
    });
    filled.collect()
}

/// Metres east and north of a place.
struct Plane(Point);

impl Plane {
    fn m_per_degree(&self) -> Coord {
        let y = KM_PER_DEGREE * 1_000.0;
        Coord { x: y * self.0.lat.clamp(-89.0, 89.0).to_radians().cos(), y }
    }

    fn polygon(&self, outline: &Outline) -> Polygon {
        let (origin, scale) = (self.0, self.m_per_degree());
        let coord = |at: &Point| Coord {
            x: (lon_near(at.lon, origin.lon) - origin.lon) * scale.x,
            y: (at.lat - origin.lat) * scale.y,
        };
        let ring = |corners: &Vec<Point>| corners.iter().map(coord).collect::<LineString>();
        Polygon::new(ring(&outline.vertices), outline.holes.iter().map(ring).collect())
    }

    fn outline(&self, polygon: &Polygon, tolerance_m: f64) -> Option<Outline> {
        let holes = polygon.interiors().iter().filter_map(|hole| self.corners(hole, tolerance_m));
        Some(Outline { vertices: self.corners(polygon.exterior(), tolerance_m)?, holes: holes.collect() })
    }

    fn corners(&self, ring: &LineString, tolerance_m: f64) -> Option<Vec<Point>> {
        let (origin, scale) = (self.0, self.m_per_degree());
        let round = |degrees: f64| (degrees * STEPS_PER_DEGREE).round() / STEPS_PER_DEGREE;
        let point = |at: Coord| {
            Point::new(round(origin.lat + at.y / scale.y), round(lon_near(origin.lon + at.x / scale.x, 0.0)))
        };
        let simplified = |piece: &[Coord]| LineString::new(piece.to_vec()).simplify(tolerance_m);
        let mut corners: Vec<Point> = ring.0.chunks(SIMPLIFIED_MAX).flat_map(simplified).map(point).collect();
        corners.dedup();
        corners.pop();
        (corners.len() >= 3).then_some(corners)
    }
}
