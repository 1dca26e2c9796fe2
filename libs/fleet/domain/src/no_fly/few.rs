//! Routes around a few simple zones that are apart from one another. They touch the zones' edges, and are exactly the shortest.

use std::sync::OnceLock;

use super::geometry::{POLYGON_MAX, Polygon, Xy, apart_km};
use super::limits::APART_KM;
use super::visibility::{self, Graph, Map};
use super::zone::{NoFlyZone, without_repeats};
use crate::geo::{Plane, Point};
use crate::way::Way;

/// Maximum number of zones, and of corners in all. The routes between all corners take cubic time.
const ZONES_MAX: usize = 32;
const CORNERS_MAX: usize = 256;

/// The zones on their map.
#[derive(Debug)]
pub(super) struct FewZones {
    pub(super) map: Map,
    /// Computed when something is in the way for the first time.
    graph: OnceLock<Graph>,
}

impl FewZones {
    /// `None` unless the zones are few, simple polygons without holes, and [`APART_KM`] apart. Zones with a name come from a city's files, against
    /// which others audit flights, so routes must keep off their edges.
    pub(super) fn new(zones: &[NoFlyZone]) -> Option<Self> {
        if zones.len() > ZONES_MAX || zones.iter().any(|zone| !zone.holes.is_empty() || zone.name.is_some()) {
            return None;
        }
        let rings: Vec<Vec<Point>> = zones.iter().map(|zone| without_repeats(&zone.vertices)).collect();
        if rings.iter().any(|ring| ring.len() > POLYGON_MAX) || rings.iter().map(Vec::len).sum::<usize>() > CORNERS_MAX
        {
            return None;
        }
        let (low, high) = (rings.iter().flatten())
            .fold((90.0, -90.0), |(low, high): (f64, f64), at| (low.min(at.lat), high.max(at.lat)));
        let plane = Plane::around(Point::new(f64::midpoint(low, high), rings.first()?.first()?.lon));
        let mut polygons: Vec<Polygon> = Vec::with_capacity(rings.len());
        for ring in &rings {
            let polygon = Polygon::new(&plane, ring);
            if !is_simple(&polygon.corners) || polygons.iter().any(|other| meet(&polygon, other)) {
                return None;
            }
            polygons.push(polygon);
        }
        Some(Self { map: Map { plane, polygons }, graph: OnceLock::new() })
    }

    pub(super) fn zone_of(&self, point: Point) -> Option<usize> {
        self.map.zone_of(Xy::of(&self.map.plane, point))
    }

    pub(super) fn nearest_outside(&self, point: Point) -> Point {
        let at = Xy::of(&self.map.plane, point);
        self.map.zone_of(at).map_or(point, |zone| self.gate(zone, at))
    }

    pub(super) fn way(&self, from: Point, to: Point) -> Way {
        let (leave, enter) = self.gates(from, to);
        let (begin, end) = (leave.unwrap_or(from), enter.unwrap_or(to));
        let mut bends: Vec<Point> = leave.into_iter().collect();
        if let Some(route) = self.route(begin, end) {
            bends.extend(self.graph().bends(route));
        }
        bends.extend(enter);
        Way::through(from, bends, to)
    }

    pub(super) fn way_km(&self, from: Point, to: Point) -> f64 {
        let (leave, enter) = self.gates(from, to);
        let (begin, end) = (leave.unwrap_or(from), enter.unwrap_or(to));
        let between_km = (self.route(begin, end)).map_or_else(|| begin.distance_km(end), |route| route.km);
        let leave_km = leave.map_or(0.0, |gate| from.distance_km(gate));
        let enter_km = enter.map_or(0.0, |gate| gate.distance_km(to));
        leave_km + between_km + enter_km
    }

    /// Where a route from `from` to `to` leaves the zone that `from` is in, and enters the one that `to` is in.
    fn gates(&self, from: Point, to: Point) -> (Option<Point>, Option<Point>) {
        let plane = &self.map.plane;
        let (a, b) = (Xy::of(plane, from), Xy::of(plane, to));
        let (zone_a, zone_b) = (self.map.zone_of(a), self.map.zone_of(b));
        // Both are outside, or in the same zone. Leaving that zone would only be a detour.
        if zone_a == zone_b {
            return (None, None);
        }
        (zone_a.map(|zone| self.gate(zone, a)), zone_b.map(|zone| self.gate(zone, b)))
    }

    /// The place on the edge of a zone that is nearest to `at`.
    fn gate(&self, zone: usize, at: Xy) -> Point {
        self.map.polygons[zone].nearest_edge(at).point(&self.map.plane)
    }

    /// The route around the zones. The two ends must both be outside all zones, or in the same zone. `None` means that the drone flies straight.
    fn route(&self, from: Point, to: Point) -> Option<visibility::Route> {
        let plane = &self.map.plane;
        let (a, b) = (Xy::of(plane, from), Xy::of(plane, to));
        if !self.map.blocks(a, b) || self.map.zone_of(a).is_some() {
            return None;
        }
        self.graph().route(&self.map, from, to)
    }

    pub(super) fn graph(&self) -> &Graph {
        self.graph.get_or_init(|| Graph::new(&self.map))
    }
}

fn meet(one: &Polygon, other: &Polygon) -> bool {
    let is_near = |edge| other.edges().any(|other_edge| apart_km(edge, other_edge) < APART_KM);
    one.edges().any(is_near) || one.contains(other.corners[0]) || other.contains(one.corners[0])
}

/// Whether the edges of a ring are [`APART_KM`] long, and keep that distance except where they share a corner.
fn is_simple(corners: &[Xy]) -> bool {
    let count = corners.len();
    let edge = |index: usize| (corners[index], corners[(index + 1) % count]);
    let meets = |one: usize, other: usize| {
        let (a, b) = (edge(one), edge(other));
        // Adjacent edges share a corner, so only their other ends are checked for distance.
        if other + 1 == one || (one + 1) % count == other {
            let (first, second) = if other + 1 == one { (b, a) } else { (a, b) };
            apart_km((first.0, first.0), second) < APART_KM || apart_km((second.1, second.1), first) < APART_KM
        } else {
            apart_km(a, b) < APART_KM
        }
    };
    (0..count).all(|one| (edge(one).1 - edge(one).0).length() >= APART_KM && !(0..one).any(|other| meets(one, other)))
}
