//! The judge's own geometry, which shares no code with the router. Zones must be convex and counter-clockwise.

use domain::geo::Point;
use domain::no_fly::NoFlyZone;

/// A route may touch an edge, so a zone begins this far behind it: about a centimetre.
const EDGE_DEG: f64 = 1e-7;

/// Zones that are closer than about 4 m may be merged, so a drone between them has not left yet.
const GAP_DEG: f64 = 5e-5;

/// Whether the route begins in, or passes through, a zone that applies.
pub(super) fn meets_closed(zones: &[NoFlyZone], from: Point, waypoints: &[Point], now: f64) -> bool {
    let mut pieces = std::iter::once(&from).chain(waypoints).zip(waypoints);
    pieces.any(|(from, to)| zones.iter().any(|zone| applies(zone, now, 0.0) && clip(zone, *from, *to).is_some()))
}

/// Whether the route enters a zone that applies within `lead_sec`, or ends in one. It may begin with the way out of zones.
pub(super) fn enters(zones: &[NoFlyZone], mut from: Point, waypoints: &[Point], now: f64, lead_sec: f64) -> bool {
    let (mut inside, mut length) = (Vec::new(), 0.0);
    for to in waypoints {
        let piece = (to.lat - from.lat).hypot(to.lon - from.lon);
        let in_force = zones.iter().filter(|zone| applies(zone, now, lead_sec));
        for (begin, end) in in_force.filter_map(|zone| clip(zone, from, *to)) {
            inside.push((length + begin * piece, length + end * piece));
        }
        (from, length) = (*to, length + piece);
    }
    inside.sort_by(|a, b| a.0.total_cmp(&b.0));
    let mut exit = 0.0_f64;
    for (begin, end) in inside {
        if begin > exit + GAP_DEG {
            return true;
        }
        exit = exit.max(end);
    }
    length > 0.0 && exit >= length
}

pub(super) fn applies(zone: &NoFlyZone, now: f64, lead_sec: f64) -> bool {
    zone.valid.is_empty()
        || zone.valid.iter().any(|period| {
            period.from.is_none_or(|from| from <= now + lead_sec) && period.until.is_none_or(|until| now <= until)
        })
}

/// The part of the line that lies in `zone`, as shares of its length (Cyrus–Beck clipping).
fn clip(zone: &NoFlyZone, from: Point, to: Point) -> Option<(f64, f64)> {
    let (mut begin, mut end) = (0.0_f64, 1.0_f64);
    let mut a = zone.vertices.last()?;
    for b in &zone.vertices {
        let (east, north) = (b.lon - a.lon, b.lat - a.lat);
        let depth = |at: Point| (east * (at.lat - a.lat) - north * (at.lon - a.lon)) / east.hypot(north) - EDGE_DEG;
        let (first, last) = (depth(from), depth(to));
        match (first > 0.0, last > 0.0) {
            (false, false) => return None,
            (false, true) => begin = begin.max(first / (first - last)),
            (true, false) => end = end.min(first / (first - last)),
            (true, true) => {}
        }
        a = b;
    }
    (begin < end).then_some((begin, end))
}

#[test]
fn a_route_may_only_pass_or_leave_a_zone() {
    let at = |(lat, lon): (i32, i32)| Point::new(lat.into(), lon.into());
    let zones = [NoFlyZone::new([(0, 0), (0, 4), (4, 4), (4, 0)].map(at).into())];
    for (route, is_wrong) in [
        ([(0, -1), (0, 4), (5, 4)], false),
        ([(2, 2), (2, 5), (9, 9)], false),
        ([(2, -1), (2, 5), (9, 9)], true),
        ([(2, 2), (2, 5), (3, -1)], true),
        ([(1, 1), (2, 2), (3, 3)], true),
    ] {
        let route = route.map(at);
        assert_eq!(enters(&zones, route[0], &route[1..], 0.0, 0.0), is_wrong, "{route:?}");
    }
}
