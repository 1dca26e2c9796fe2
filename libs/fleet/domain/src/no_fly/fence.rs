//! A geofence: the area that routes keep inside. For routing, its surroundings are one more zone, with the area as its holes.

use std::sync::{Arc, OnceLock};

use geo::bool_ops::FillRule;
use geo::buffer::{BufferStyle, LineJoin};
use geo::{BooleanOps, Buffer, LineString, MultiPolygon, Polygon, unary_union};

use super::check::bounds_of;
use super::error::NoFlyError;
use super::exact::ExactZones;
use super::lengths::LengthCache;
use super::router::Router;
use super::zone::NoFlyZone;
use crate::geo::{Bounds, Plane, Point, lon_near};
use crate::way::Way;

/// Gaps between parts of the area up to this width count as inside, km. Published districts rarely fit together exactly.
const SEAM_MAX_KM: f64 = 0.010;

/// Corners sharper than this, in radians, are cut off while seams are closed.
const MITER_MIN_RAD: f64 = 0.5;

/// How far the surroundings reach beyond the area's bounds, degrees.
const SURROUNDINGS_DEG: f64 = 0.1;

/// The area, which all sets of zones of one city share.
#[derive(Debug)]
pub(super) struct Fence {
    /// They may touch and overlap.
    parts: Vec<NoFlyZone>,
    /// A rectangle whose edge lies well within the surroundings.
    vicinity: Bounds,
    /// Computed on first use, because a city is checked only after it has been read.
    surroundings: OnceLock<Surroundings>,
}

#[derive(Debug)]
struct Surroundings {
    zone: NoFlyZone,
    exact: ExactZones,
}

impl Fence {
    /// The fence around `parts`, or around `bounds` if there are none.
    pub(super) fn new(mut parts: Vec<NoFlyZone>, bounds: Bounds) -> Self {
        if parts.is_empty() {
            parts.push(rectangle(bounds));
        }
        let bounds = bounds_of(parts.iter().flat_map(|part| &part.vertices));
        Self { parts, vicinity: grown(bounds, SURROUNDINGS_DEG / 2.0), surroundings: OnceLock::new() }
    }

    /// Checks that the parts fit on one map, and can be merged in reasonable time.
    pub(super) fn check(&self) -> Result<(), NoFlyError> {
        ExactZones::new(&self.parts).check()
    }

    /// Whether `point` is inside, or on the edge.
    pub(super) fn contains(&self, point: Point) -> bool {
        self.vicinity.contains(point) && !self.surroundings().exact.is_inside(point)
    }

    fn surroundings(&self) -> &Surroundings {
        self.surroundings.get_or_init(|| {
            let zone = NoFlyZone {
                holes: merged_rings(&self.parts, &Plane::around(self.vicinity.center())),
                ..rectangle(grown(self.vicinity, SURROUNDINGS_DEG / 2.0))
            };
            let exact = ExactZones::new(std::slice::from_ref(&zone));
            Surroundings { zone, exact }
        })
    }

    /// The place of the vicinity that is nearest to `point`.
    fn clamp(&self, point: Point) -> Point {
        let near = &self.vicinity;
        let lon = near.lon_of(point).clamp(near.lon_min, near.lon_max);
        Point::new(point.lat.clamp(near.lat_min, near.lat_max), lon_near(lon, 0.0))
    }
}

impl PartialEq for Fence {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other) || self.parts == other.parts
    }
}

/// [`Router::way`] or [`Router::way_with_clearance`].
pub(super) type Routing = fn(&Router, Point, Point) -> Way;

/// Routes inside a fence and around one set of zones.
pub(super) struct FencedRouter {
    pub(super) fence: Arc<Fence>,
    pub(super) lengths: LengthCache,
    inside: OnceLock<Router>,
}

impl FencedRouter {
    pub(super) fn new(fence: Arc<Fence>) -> Self {
        Self { fence, lengths: LengthCache::default(), inside: OnceLock::new() }
    }

    /// The router around the surroundings and `zones`, which must be the same in every call.
    pub(super) fn inside(&self, zones: &[NoFlyZone]) -> &Router {
        let surroundings = || std::slice::from_ref(&self.fence.surroundings().zone);
        self.inside.get_or_init(|| Router::new(&[zones, surroundings()].concat()))
    }

    /// The route between two places. `unfenced` routes around `zones` alone, and is `None` without any.
    ///
    /// Zones come before the fence: a drone leaves a zone by the nearest edge even if that is outside, and returns around the zones.
    pub(super) fn way(
        &self,
        zones: &[NoFlyZone],
        unfenced: Option<&Router>,
        routing: Routing,
        (from, to): (Point, Point),
    ) -> Way {
        let fence = &self.fence;
        let exit = unfenced.map_or(from, |router| router.nearest_outside(from));
        // The free space beyond the surroundings exists only for the router.
        let is_usable = |way: &Way| way.exists() && way.bends().iter().all(|bend| fence.vicinity.contains(*bend));
        let inside_from = |start| Some(routing(self.inside(zones), start, to)).filter(is_usable);
        // Once a drone is in the area it keeps inside, so it would be stopped over a part that is cut off from its goal.
        let is_dead_end = |back: &Way| {
            let mut places = back.pieces().flat_map(|(a, b)| self.inside(zones).exact.free_places(a, b));
            let first_inside = places.find(|place| fence.contains(*place));
            first_inside.is_some_and(|place| inside_from(place).is_none())
        };
        let returning = |bends: &[Point]| {
            let entry = bends.first().copied().unwrap_or(to);
            let back = unfenced.map_or_else(|| Way::straight(from, entry), |router| routing(router, from, entry));
            (back.exists() && !is_dead_end(&back)).then(|| Way::through(from, [back.bends(), bends].concat(), to))
        };
        let way = if !fence.contains(to) {
            None
        } else if fence.contains(exit) {
            inside_from(from)
        } else {
            let start = fence.clamp(exit);
            let by_nearest_border = inside_from(start).and_then(|onward| returning(onward.bends()));
            // A part that is cut off may lie in front of the one that connects to the goal.
            by_nearest_border.or_else(|| {
                let entries = self.inside(zones).hole_edges(start).into_iter();
                let ways = entries.filter_map(|entry| returning(&[&[entry], inside_from(entry)?.bends()].concat()));
                ways.min_by(|a, b| a.km().total_cmp(&b.km()))
            })
        };
        way.unwrap_or_else(|| Way::none(from, exit))
    }
}

/// The rings of the union of `parts`, without the seams between them.
fn merged_rings(parts: &[NoFlyZone], plane: &Plane) -> Vec<Vec<Point>> {
    let filled = |ring: &Vec<Point>| {
        let line: LineString = ring.iter().map(|at| plane.km(*at)).collect();
        Polygon::new(line, Vec::new()).union_with_fill_rule(&MultiPolygon::empty(), FillRule::NonZero)
    };
    let surface = |part: &NoFlyZone| {
        let holes: Vec<MultiPolygon> = part.holes.iter().map(filled).collect();
        filled(&part.vertices).difference(&unary_union(&holes))
    };
    let mut merged = unary_union(&parts.iter().map(surface).collect::<Vec<_>>());
    if parts.len() > 1 {
        let by = |km: f64| BufferStyle::new(km).line_join(LineJoin::Miter(MITER_MIN_RAD));
        let widened = merged.buffer_with_style(by(SEAM_MAX_KM / 2.0));
        merged = merged.union(&widened.buffer_with_style(by(-SEAM_MAX_KM / 2.0)));
    }
    let points = |ring: &LineString| ring.coords().map(|at| plane.point(at.x_y())).collect();
    merged.rings().map(points).collect()
}

fn grown(bounds: Bounds, deg: f64) -> Bounds {
    Bounds {
        lat_min: bounds.lat_min - deg,
        lat_max: bounds.lat_max + deg,
        lon_min: bounds.lon_min - deg,
        lon_max: bounds.lon_max + deg,
    }
}

fn rectangle(bounds: Bounds) -> NoFlyZone {
    let (south, north, west, east) = (bounds.lat_min, bounds.lat_max, bounds.lon_min, bounds.lon_max);
    let corners = [(south, west), (south, east), (north, east), (north, west)];
    NoFlyZone::new(corners.map(|(lat, lon)| Point::new(lat, lon_near(lon, 0.0))).into())
}
