//! Recognises a file of districts: polygons that lie side by side, where zones would lie apart or overlap.

use domain::geo::{Point, lon_near};
use geo::Intersects as _;

use crate::parsed::{Role, Surface};
use crate::shape::{KM_PER_DEGREE, Shape};

/// How far from a border its two sides are sampled: beyond the usual gaps and overlaps.
const PROBE_KM: f64 = 0.04;

/// Maximum number of sampled edges per polygon.
const EDGES_MAX: usize = 24;

/// Maximum number of polygons searched for a neighbour, or for polygons inside them.
const SEARCHED_MAX: usize = 32;

struct Candidate {
    index: usize,
    shape: Shape,
    km2: f64,
    /// Points just inside and just outside its border.
    probes: Vec<(Point, Point)>,
    corner: Point,
}

/// Those of `indices`, the polygons of one file, that together form an area; none if they do not. `is_named` if the file's name says so.
pub(super) fn among(surfaces: &[Surface], indices: &[usize], is_named: bool) -> Vec<usize> {
    let mut all: Vec<_> = indices.iter().map(|index| Candidate::new(*index, &surfaces[*index])).collect();
    all.sort_by(|a, b| b.km2.total_cmp(&a.km2));
    let is_nested = |part: &Candidate| all.iter().take(SEARCHED_MAX).any(|host| part.lies_in(host));
    let is_zone = |part: &Candidate| surfaces[part.index].role == Some(Role::Zone);
    let searched = all.iter().step_by(all.len().div_ceil(SEARCHED_MAX));
    let adjoining = searched.clone().filter(|part| !is_nested(part) && all.iter().any(|other| part.adjoins(other)));
    let members: Vec<_> = if 2 * adjoining.count() > searched.len() {
        all.iter().filter(|part| (is_named && !is_zone(part)) || !is_nested(part)).collect()
    } else if is_named && !all.iter().any(|part| !is_zone(part) && is_nested(part)) {
        all.iter().filter(|part| !is_zone(part)).collect()
    } else {
        Vec::new()
    };
    members.into_iter().map(|part| part.index).collect()
}

impl Candidate {
    fn new(index: usize, surface: &Surface) -> Self {
        let shape = Shape::new(&surface.outlines);
        let rings = surface.outlines.iter().flat_map(|outline| outline.holes.iter().chain([&outline.vertices]));
        let edges = rings.flat_map(|ring| ring.iter().zip(ring.iter().cycle().skip(1)));
        let step = edges.clone().count().div_ceil(EDGES_MAX);
        let sides = edges.step_by(step).map(|(from, to)| sides(*from, *to));
        let probes = sides.flat_map(|[left, right]| [(left, right), (right, left)]);
        Self {
            index,
            probes: probes.filter(|(inner, outer)| shape.contains(*inner) && !shape.contains(*outer)).collect(),
            km2: shape.km2(),
            corner: surface.first_corner(),
            shape,
        }
    }

    fn adjoins(&self, other: &Self) -> bool {
        let holds =
            |at: &Point| other.shape.rect.intersects(&other.shape.frame.coord(*at)) && other.shape.contains(*at);
        self.probes.iter().any(|(inner, outer)| holds(outer) && !holds(inner))
    }

    /// Whether a good part of it lies in a much larger polygon, as a zone does in an area.
    fn lies_in(&self, host: &Self) -> bool {
        if host.km2 <= 2.0 * self.km2 {
            return false;
        }
        let inside = self.probes.iter().filter(|(inner, _)| host.shape.contains(*inner));
        3 * inside.count() > self.probes.len() || (self.probes.is_empty() && host.shape.contains(self.corner))
    }
}

/// The points to the left and to the right of the middle of an edge.
fn sides(from: Point, to: Point) -> [Point; 2] {
    let (north, east) = (to.lat - from.lat, lon_near(to.lon, from.lon) - from.lon);
    let shrink = from.lat.to_radians().cos();
    let (sin, cos) = north.atan2(east * shrink).sin_cos();
    [PROBE_KM, -PROBE_KM].map(|km| {
        let degrees = km / KM_PER_DEGREE;
        Point::new(from.lat + north / 2.0 + degrees * cos, from.lon + east / 2.0 - degrees * sin / shrink)
    })
}
