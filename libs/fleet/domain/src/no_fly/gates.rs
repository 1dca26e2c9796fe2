//! Routes whose ends may lie within an obstacle: in a zone, or in the margin beside it.
//!
//! Such an end is joined to a *gate*, a near point of the outline, and the search runs between the gates. From the margin the gate must be in sight,
//! so that the route keeps out of the real zones.

use std::collections::HashMap;

use super::corner::Position;
use super::field::ObstacleField;
use super::geometry::{EPS_KM, Xy};
use super::limits::APART_KM;
use super::obstacle::EdgePoint;
use super::search;
use crate::geo::Point;
use crate::way::Way;

/// Maximum number of holes tried as the way out of an obstacle, beside its outer edge.
const HOLES_MAX: usize = 3;

/// Maximum number of points of one hole that [`hole_edges`] returns.
const HOLE_EDGES_MAX: usize = 4;

/// Maximum number of points of an outline tried for one in sight.
const SIGHT_TRIES_MAX: usize = 256;

/// An exit that enters no further zone is preferred to the nearest if it is at most this much farther, km.
const EXIT_DETOUR_MAX_KM: f64 = 0.5;

/// A corner this near to the start has been reached, km. It allows for positions that are rounded to seven decimals.
const REACHED_KM: f64 = 0.000_02;

/// The shortest route from `from` to `to` around the obstacles; `None` if there is none.
pub(super) fn way(field: &ObstacleField, from: Point, to: Point) -> Option<Way> {
    let exact = &field.exact;
    let (start, goal) = (Position::of(&exact.plane, from), Position::of(&exact.plane, to));
    let mut exits = gates(field, start, || exact.is_inside(from));
    if exits.is_empty() && exact.is_on_edge(start.at) {
        // On the seam of two zones a drone counts as inside.
        exits = gates(field, start, || true);
    }
    let entries = gates(field, goal, || exact.is_inside(to));
    let mut pairs = exits.iter().flat_map(|exit| entries.iter().map(move |entry| (*exit, *entry)));
    pairs.find_map(|(exit, entry)| {
        // A drone that has passed the gate must not turn back to it.
        let is_past = entry.is_some_and(|gate| (start.at - goal.at).length() <= (gate.at - goal.at).length() + EPS_KM);
        if is_past && (exact.is_inside(to) || exact.is_free(start.at, goal.at)) {
            return Some(Way::straight(from, to));
        }
        let between = search::bends(field, exit.unwrap_or(start), entry.unwrap_or(goal))?;
        // A drone that steers only to its first waypoint would otherwise stay at that corner.
        let between = (between.into_iter()).skip_while(|corner| from.distance_km(*corner) < REACHED_KM);
        let point = |gate: Option<Position>| gate.map(|gate| gate.point);
        let mut bends: Vec<Point> = point(exit).into_iter().chain(between).chain(point(entry)).collect();
        bends.dedup();
        Some(Way::through(from, bends, to))
    })
}

/// The first gate of `point`, or itself if it is in no zone.
pub(super) fn nearest_outside(field: &ObstacleField, point: Point) -> Point {
    if !field.exact.is_inside(point) {
        return point;
    }
    let gates = gates(field, Position::of(&field.exact.plane, point), || true);
    gates.into_iter().flatten().next().map_or(point, |gate| gate.point)
}

/// The nearest points of the edges of the nearest holes in the obstacle that holds `point`, whatever lies between.
pub(super) fn hole_edges(field: &ObstacleField, point: Point) -> Vec<Point> {
    let plane = &field.exact.plane;
    let at = Position::of(plane, point).at;
    let mut counts: HashMap<usize, usize> = HashMap::new();
    let is_wanted = |edge: &EdgePoint| {
        let count = counts.entry(edge.ring).or_default();
        *count += 1;
        edge.ring != 0 && *count <= HOLE_EDGES_MAX
    };
    let edges = field.containing(at).into_iter().flat_map(|obstacle| obstacle.edge_points(at));
    let wanted = edges.filter(is_wanted).take(HOLES_MAX * HOLE_EDGES_MAX);
    wanted.map(|edge| edge.at.point(plane)).collect()
}

/// The gates of `end`: first the near ones that are reached without entering a further zone, and otherwise the nearest first.
///
/// Each ring has at most one, because each borders on another part of the free space. An end
/// outside the obstacles needs no gate, and gets one `None`. The list is empty for an end deep in a gap that the margin has closed.
fn gates(field: &ObstacleField, end: Position, may_cross_zones: impl FnOnce() -> bool) -> Vec<Option<Position>> {
    let Some(obstacle) = field.containing(end.at) else {
        return vec![None];
    };
    let may_cross_zones = may_cross_zones();
    let mut found: Vec<EdgePoint> = Vec::new();
    let (exact, points) = (&field.exact, obstacle.edge_points(end.at));
    let mut add = |tries: usize, is_usable: &dyn Fn(Xy) -> bool| {
        for point in points.iter().take(tries) {
            let is_wanted =
                (point.ring == 0 || found.len() < HOLES_MAX) && found.iter().all(|gate| gate.ring != point.ring);
            if is_wanted && is_usable(point.at) {
                found.push(*point);
            }
        }
    };
    if may_cross_zones {
        let near = points.partition_point(|point| point.km <= points[0].km + EXIT_DETOUR_MAX_KM);
        add(near.min(SIGHT_TRIES_MAX), &|at| {
            exact.zones_entered(end.at, at).next().is_none() && !exact.is_entered_again(end.at, at)
        });
        add(usize::MAX, &|_| true);
    } else {
        add(SIGHT_TRIES_MAX, &|at| exact.is_free(end.at, at));
    }
    let place = |gate: EdgePoint| Some(Position::on_map(&field.exact.plane, gate.at));
    // A drone that has got out of the zones, if only into a hole or the margin, must not enter them again. The tightest margin has no
    // other to fall back on, so it keeps its nearest gate.
    let is_tightest = field.margin.clearance_km < APART_KM;
    let is_direct = |(rank, gate): &(usize, EdgePoint)| {
        !may_cross_zones || (is_tightest && *rank == 0) || !field.exact.is_entered_again(end.at, gate.at)
    };
    found.into_iter().enumerate().filter(is_direct).map(|(_, gate)| place(gate)).collect()
}
