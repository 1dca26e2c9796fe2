//! Shortest routes around a few zones, on the visibility graph of their corners.
//!
//! A shortest route among polygons is straight except at convex corners, where it touches the polygon without running into it. The corners that see
//! each other along such tangents form the *reduced visibility graph*, and every shortest route is a path in it: T. Lozano-Pérez and M. A. Wesley,
//! *An algorithm for planning collision-free paths among polyhedral obstacles*, Communications of the ACM 22 (1979), 560–570; M. de Berg et al.,
//! *Computational Geometry*, chapter "Visibility Graphs"; J.-C. Latombe, *Robot Motion Planning* (1991), section 4.1.
//!
//! Zones do not move, so all routes between corners are computed once, by R. W. Floyd's algorithm (Communications of the ACM 5 (1962), 345). Each
//! query then only has to find out which corners its two ends see. Lengths are great-circle km, so they never fall below the straight distance.

use super::corner::{Corner, Position};
use super::geometry::{EPS_KM, Polygon, Xy};
use crate::geo::{Plane, Point};

/// The zones on the map.
#[derive(Debug)]
pub(super) struct Map {
    pub(super) plane: Plane,
    pub(super) polygons: Vec<Polygon>,
}

impl Map {
    /// The zone that `p` is in.
    pub(super) fn zone_of(&self, p: Xy) -> Option<usize> {
        self.polygons.iter().position(|polygon| polygon.contains(p))
    }

    /// Whether a zone blocks the straight line from `a` to `b`.
    pub(super) fn blocks(&self, a: Xy, b: Xy) -> bool {
        self.polygons.iter().any(|polygon| polygon.blocks(a, b))
    }
}

/// The corners, and the shortest routes between them.
#[derive(Debug)]
pub(super) struct Graph {
    corners: Vec<Corner>,
    /// From each corner to each: the length, km; infinite when none is known.
    km: Vec<f64>,
    /// From each corner to each: the corner to fly to first.
    first: Vec<usize>,
}

/// A corner, and how far it is from an end of a route, km.
#[derive(Debug, Clone, Copy)]
struct CornerDistance {
    corner: usize,
    km: f64,
}

/// The routes that begin with one corner.
#[derive(Debug)]
struct RouteStart {
    start: CornerDistance,
    /// Whether it is known that the route to the corner is free.
    is_visible: bool,
    /// A lower bound on their lengths.
    min_km: f64,
    /// The last corner of the shortest one, where it has been looked for.
    last: Option<usize>,
}

/// A shortest route: from its start to the corner `first`, from there to the corner `last`, and from there to its end.
#[derive(Debug, Clone, Copy)]
pub(super) struct Route {
    first: usize,
    last: usize,
    pub(super) km: f64,
}

impl Graph {
    /// The graph of the zones on `map`.
    pub(super) fn new(map: &Map) -> Self {
        let mut corners = Vec::new();
        for polygon in &map.polygons {
            for (index, (at, point)) in polygon.corners.iter().zip(&polygon.points).enumerate() {
                let (before, after) = polygon.around(index);
                corners.extend(Corner::new(before, Position::new(*at, *point), after));
            }
        }
        let count = corners.len();
        let mut graph = Self {
            corners,
            km: vec![f64::INFINITY; count * count],
            first: (0..count * count).map(|pair| pair % count).collect(),
        };
        for a in 0..count {
            graph.km[a * count + a] = 0.0;
            for b in 0..a {
                let (one, other) = (&graph.corners[a], &graph.corners[b]);
                let (here, there) = (one.place, other.place);
                if one.is_tangent_from(there.at, EPS_KM)
                    && other.is_tangent_from(here.at, EPS_KM)
                    && !map.blocks(here.at, there.at)
                {
                    let km = here.point.distance_km(there.point);
                    graph.km[a * count + b] = km;
                    graph.km[b * count + a] = km;
                }
            }
        }
        graph.compute_shortest_paths();
        graph
    }

    /// Floyd's algorithm: the shortest route between each pair of corners.
    fn compute_shortest_paths(&mut self) {
        let count = self.corners.len();
        for via in 0..count {
            for from in 0..count {
                let begin_km = self.km[from * count + via];
                if begin_km.is_infinite() {
                    continue;
                }
                for to in 0..count {
                    let km = begin_km + self.km[via * count + to];
                    if km < self.km[from * count + to] {
                        self.km[from * count + to] = km;
                        self.first[from * count + to] = self.first[from * count + via];
                    }
                }
            }
        }
    }

    /// The shortest route between two places outside the zones whose straight line is blocked. `None` only if an end sees no corner, which cannot be
    /// among polygons that are apart.
    ///
    /// The slow part is to find out whether an end sees a corner. So the search first assumes that both ends see all corners, and checks only the two
    /// corners at the ends of the shortest route. If one is not seen, it is dropped and the next shortest route is tried. For a first corner whose
    /// routes have not been compared yet, the straight line from it to the end serves as lower bound.
    pub(super) fn route(&self, map: &Map, from: Point, to: Point) -> Option<Route> {
        let (from, to) = (Position::of(&map.plane, from), Position::of(&map.plane, to));
        let (starts, mut ends) = (self.tangent_corners(&from), self.tangent_corners(&to));
        let mut starts_left: Vec<RouteStart> = starts
            .into_iter()
            .map(|start| RouteStart {
                start,
                is_visible: false,
                min_km: start.km + self.corners[start.corner].place.km_to(&to),
                last: None,
            })
            .collect();
        let is_visible = |place: &Position, corner: usize| !map.blocks(place.at, self.corners[corner].place.at);
        loop {
            let found = starts_left.iter().enumerate();
            let (index, _) = found.min_by(|one, other| one.1.min_km.total_cmp(&other.1.min_km))?;
            let best = &mut starts_left[index];
            let Some(last) = best.last else {
                match self.onward(best.start, &ends) {
                    Some((last, km)) => (best.last, best.min_km) = (Some(last), km),
                    None => drop(starts_left.swap_remove(index)),
                }
                continue;
            };
            if !best.is_visible && !is_visible(&from, best.start.corner) {
                starts_left.swap_remove(index);
                continue;
            }
            best.is_visible = true;
            if is_visible(&to, last) {
                let first = best.start.corner;
                let km = from.point.distance_km(self.corners[first].place.point)
                    + self.km[first * self.corners.len() + last]
                    + self.corners[last].place.point.distance_km(to.point);
                return Some(Route { first, last, km });
            }
            // Drop this last corner. The lengths computed with it remain valid lower bounds.
            ends.retain(|end| end.corner != last);
            for other in starts_left.iter_mut().filter(|other| other.last == Some(last)) {
                other.last = None;
            }
        }
    }

    /// Finds the shortest route via the corner `start` and one of `ends`. Returns that end corner and the length.
    fn onward(&self, start: CornerDistance, ends: &[CornerDistance]) -> Option<(usize, f64)> {
        let onward_km = &self.km[start.corner * self.corners.len()..][..self.corners.len()];
        let mut best = None;
        let mut min_km = f64::INFINITY;
        for end in ends {
            let km = start.km + onward_km[end.corner] + end.km;
            if km < min_km {
                (best, min_km) = (Some(end.corner), km);
            }
        }
        Some((best?, min_km))
    }

    /// The places where a route bends.
    pub(super) fn bends(&self, route: Route) -> impl Iterator<Item = Point> + '_ {
        let count = self.corners.len();
        let next = move |at: &usize| (*at != route.last).then(|| self.first[*at * count + route.last]);
        std::iter::successors(Some(route.first), next).map(|corner| self.corners[corner].place.point)
    }

    /// The corners at which a shortest route from or to `place` may bend first, if it sees them.
    fn tangent_corners(&self, place: &Position) -> Vec<CornerDistance> {
        let corners = self.corners.iter().enumerate();
        corners
            .filter(|(_, corner)| corner.is_tangent_from(place.at, EPS_KM))
            .map(|(index, corner)| CornerDistance { corner: index, km: corner.place.km_to(place) })
            .collect()
    }
}

/// The same without optimisations, for the tests to compare with.
#[cfg(test)]
impl Graph {
    /// The length of the shortest route of all those over two corners that the ends see, km.
    pub(super) fn naive_km(&self, map: &Map, from: Point, to: Point) -> f64 {
        let visible = |point: Point| {
            let p = Xy::of(&map.plane, point);
            let is_visible =
                move |corner: &Corner| !map.polygons.iter().any(|polygon| polygon.blocks_naive(p, corner.place.at));
            let corners = self.corners.iter().enumerate().filter(move |(_, corner)| is_visible(corner));
            corners.map(move |(index, corner)| (index, point.distance_km(corner.place.point)))
        };
        let ends: Vec<(usize, f64)> = visible(to).collect();
        let mut min_km = f64::INFINITY;
        for (first, begin_km) in visible(from) {
            for (last, end_km) in &ends {
                min_km = min_km.min(begin_km + self.km[first * self.corners.len() + last] + end_km);
            }
        }
        min_km
    }
}
