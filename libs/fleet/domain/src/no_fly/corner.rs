//! Positions, and the convex corners at which a shortest route may bend.

use super::geometry::Xy;
use super::index::Rect;
use crate::geo::{EARTH_RADIUS_KM, Plane, Point};

/// A position, both on the flat map and on the globe.
#[derive(Debug, Clone, Copy)]
pub(super) struct Position {
    pub(super) at: Xy,
    pub(super) point: Point,
    /// The position on the unit sphere, used to compute many distances cheaply.
    unit: [f64; 3],
}

impl Position {
    pub(super) fn new(at: Xy, point: Point) -> Self {
        let ((lat_sin, lat_cos), (lon_sin, lon_cos)) =
            (point.lat.to_radians().sin_cos(), point.lon.to_radians().sin_cos());
        let unit = [lat_cos * lon_cos, lat_cos * lon_sin, lat_sin];
        Self { at, point, unit }
    }

    pub(super) fn of(plane: &Plane, point: Point) -> Self {
        Self::new(Xy::of(plane, point), point)
    }

    pub(super) fn on_map(plane: &Plane, at: Xy) -> Self {
        Self::new(at, at.point(plane))
    }

    /// Equals [`Point::distance_km`] except in the last digits, at a tenth of the cost. The arc over the chord c is 2 · asin(c ÷ 2), and
    /// the first terms of its series are accurate enough up to some hundreds of km.
    pub(super) fn km_to(&self, other: &Self) -> f64 {
        let apart = |axis: usize| self.unit[axis] - other.unit[axis];
        let squared = apart(0).powi(2) + apart(1).powi(2) + apart(2).powi(2);
        if squared > SERIES_MAX {
            return self.point.distance_km(other.point);
        }
        let series = 1.0 + squared * (1.0 / 24.0 + squared * (3.0 / 640.0));
        EARTH_RADIUS_KM * squared.sqrt() * series
    }
}

/// Square of the longest chord for which the series is used: 200 km, where the terms that are left out are less than a micrometre.
const SERIES_MAX: f64 = 1e-3;

/// A convex corner of a zone.
#[derive(Debug, Clone, Copy)]
pub(super) struct Corner {
    pub(super) place: Position,
    /// From here to the corners before and after it.
    before: Xy,
    after: Xy,
}

impl Corner {
    /// The corner at `place` between its neighbours on a ring that has the zone to its left. `None` if it is not convex.
    pub(super) fn new(before: Xy, place: Position, after: Xy) -> Option<Self> {
        ((place.at - before).cross(after - place.at) > 0.0).then(|| Self {
            place,
            before: before - place.at,
            after: after - place.at,
        })
    }

    /// False if no route from inside `rect` touches the zone here.
    pub(super) fn may_be_tangent_from(&self, rect: &Rect) -> bool {
        // The places from which a route runs into the zone, or out of it, form two convex cones.
        let sides = rect.corners().map(|p| {
            let along = self.place.at - p;
            (along.cross(self.before) > 0.0, along.cross(self.after) > 0.0)
        });
        sides[0].0 == sides[0].1 || sides.iter().any(|side| *side != sides[0])
    }

    /// Whether a route from `p` to this corner touches the zone there, so that a shortest route may bend: its neighbours are on one side of it.
    pub(super) fn is_tangent_from(&self, p: Xy, tolerance_km: f64) -> bool {
        let along = self.place.at - p;
        // How far they are to the left, times the length of the route.
        let (before, after) = (along.cross(self.before), along.cross(self.after));
        if before * after >= 0.0 {
            return true;
        }
        // The neighbours are on opposite sides. The route is still a tangent if, within the tolerance, a neighbour is on the route's line or `p`
        // is on an edge's line. The second case matters when `p` is very near the corner: a tiny offset then turns the route's line so far that it
        // misses the other end of the edge.
        let (squared, tolerance) = (along.dot(along), tolerance_km * tolerance_km);
        let is_grazed = |cross: f64, neighbour: Xy| cross * cross <= tolerance * squared.max(neighbour.dot(neighbour));
        is_grazed(before, self.before) || is_grazed(after, self.after) || squared <= tolerance
    }
}
