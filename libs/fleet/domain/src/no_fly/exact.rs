//! The zones exactly as given, without a margin, on one flat map: tests for points inside them and lines that cross them.

use super::area::{Area, EdgeRun, crosses};
use super::check::bounds_of;
use super::error::NoFlyError;
use super::geometry::{EPS_KM, Xy};
use super::index::{Index, Rect};
use super::limits::{CROSSINGS_MAX, SPAN_MAX_DEG};
use super::zone::{NoFlyZone, without_repeats};
use crate::geo::{AT_CHARGE_DEG, Bounds, Plane, Point};

/// The map is true to scale at this latitude at most, because at a pole it has no width.
const SCALE_LAT_MAX: f64 = 85.0;

/// Maximum number of runs of edges compared with an edge to count crossings: a fraction of a second.
const COMPARISONS_MAX: usize = 10_000_000;

/// A flight this short between two zones has not left them, km: rounded coordinates leave such slivers between touching zones.
const SLIVER_KM: f64 = 0.003;

/// The zones, in their order.
#[derive(Debug)]
pub(super) struct ExactZones {
    pub(super) plane: Plane,
    pub(super) areas: Vec<Area>,
    bounds: Bounds,
    index: Index,
}

impl ExactZones {
    pub(super) fn new(zones: &[NoFlyZone]) -> Self {
        let bounds = bounds_of(zones.iter().flat_map(|zone| &zone.vertices));
        // True to scale where degrees of longitude are shortest, so that a margin on the map is nowhere less on the ground.
        let lat = bounds.lat_max.max(-bounds.lat_min).min(SCALE_LAT_MAX);
        let plane = Plane::around(Point::new(lat, bounds.center().lon));
        let closed = |ring: &Vec<Point>| -> Vec<Xy> {
            let corners = without_repeats(ring).into_iter().chain(ring.first().copied());
            corners.map(|at| Xy::of(&plane, at)).collect()
        };
        let area = |zone: &NoFlyZone| Area::new(vec![closed(&zone.vertices)], zone.holes.iter().map(closed).collect());
        let areas: Vec<Area> = zones.iter().map(area).collect();
        Self { index: Index::new(areas.iter().map(|area| area.rect)), plane, areas, bounds }
    }

    /// Checks that the zones fit on the map, and can be merged in reasonable time.
    pub(super) fn check(&self) -> Result<(), NoFlyError> {
        let span_deg = self.bounds.lon_max - self.bounds.lon_min;
        if span_deg > SPAN_MAX_DEG {
            return Err(NoFlyError::Span(span_deg));
        }
        // A crossing is found from both of its edges.
        let (mut found, mut comparisons) = (0, 0);
        for (zone, area) in self.areas.iter().enumerate() {
            for (a, b) in area.edges() {
                for other in self.index.along(a, b) {
                    comparisons += 1;
                    for run in self.areas[other].runs_along(a, b) {
                        comparisons += 1;
                        found += run.edges().filter(|edge| crosses((a, b), *edge)).count();
                    }
                }
                if found > 2 * CROSSINGS_MAX || comparisons > COMPARISONS_MAX {
                    return Err(NoFlyError::Tangled { zone });
                }
            }
        }
        Ok(())
    }

    /// The zones that `point` is inside of, in any order.
    pub(super) fn zones_at(&self, point: Point) -> impl Iterator<Item = usize> + '_ {
        let p = Xy::of(&self.plane, point);
        (self.index.intersecting(Rect::at(p))).filter(move |zone| self.areas[*zone].contains(p))
    }

    pub(super) fn is_inside(&self, point: Point) -> bool {
        self.zones_at(point).next().is_some()
    }

    pub(super) fn is_on_edge(&self, p: Xy) -> bool {
        (self.index.intersecting(Rect::at(p))).any(|zone| self.areas[zone].is_near_edge(p, EPS_KM))
    }

    /// The zones that reach into the square of [`AT_CHARGE_DEG`] around `charge`, in any order. Touching it does not count.
    pub(super) fn zones_near_charge(&self, charge: Point) -> impl Iterator<Item = usize> + '_ {
        let corner = |deg: f64| Xy::of(&self.plane, Point::new(charge.lat + deg, charge.lon + deg));
        let middle = corner(0.0);
        let half = corner(AT_CHARGE_DEG) - middle;
        let square = Rect { low: middle - half, high: middle + half };
        let square = square.grown(-2.0 * EPS_KM);
        (self.index.intersecting(square)).filter(move |zone| self.areas[*zone].intersects(square))
    }

    /// Whether the straight line from `a` to `b` keeps out of all zones.
    pub(super) fn is_free(&self, a: Xy, b: Xy) -> bool {
        // A segment from edge to edge, or within a zone, crosses nothing.
        let middle = (a + b) * 0.5;
        let mut areas = self.index.along(a, b).map(|zone| &self.areas[zone]);
        !areas.any(|area| area.crossed(a, b).is_some() || area.contains(middle))
    }

    /// Whether the straight line from `a`, in a zone, to `b` leaves the zones and then enters one.
    pub(super) fn is_entered_again(&self, a: Xy, b: Xy) -> bool {
        !self.free_stretches(a, b, &self.stretch_starts(a, b)).is_empty()
    }

    /// The zones that the straight line from `a` to `b` enters, and that `a` is not in.
    pub(super) fn zones_entered(&self, a: Xy, b: Xy) -> impl Iterator<Item = usize> + '_ {
        self.index.along(a, b).filter(move |zone| {
            let area = &self.areas[*zone];
            area.crossed(a, b).is_some() && !area.contains(a)
        })
    }

    /// One place from each stretch of the straight line that lies outside all zones, in the order of flight.
    pub(super) fn free_places(&self, from: Point, to: Point) -> Vec<Point> {
        let (a, b) = (Xy::of(&self.plane, from), Xy::of(&self.plane, to));
        let mut shares = self.stretch_starts(a, b);
        shares.push(1.0);
        self.free_stretches(a, b, &shares)
    }

    /// Edges cut the segment from `a` to `b` into stretches. Returns the fractions of it at which they begin, ascending.
    fn stretch_starts(&self, a: Xy, b: Xy) -> Vec<f64> {
        let along = b - a;
        let runs = self.index.along(a, b).flat_map(|zone| self.areas[zone].runs_along(a, b));
        let crossed = runs.flat_map(EdgeRun::edges).filter(|edge| crosses((a, b), *edge));
        let mut shares = vec![0.0];
        shares.extend(crossed.map(|(c, d)| (c - a).cross(d - c) / along.cross(d - c)));
        shares.sort_by(f64::total_cmp);
        shares
    }

    /// The middle of each stretch between two `shares` of the segment from `a` to `b` that lies outside all zones.
    fn free_stretches(&self, a: Xy, b: Xy, shares: &[f64]) -> Vec<Point> {
        let along = b - a;
        let middles = (shares.windows(2))
            .filter(|stretch| (stretch[1] - stretch[0]) * along.length() > SLIVER_KM)
            .map(|stretch| a + along * stretch[0].midpoint(stretch[1]))
            .filter(|middle| !self.is_on_edge(*middle))
            .map(|middle| middle.point(&self.plane));
        middles.filter(|middle| !self.is_inside(*middle)).collect()
    }

    /// Whether the straight line passes behind the globe, where the map is cut and has no zones.
    pub(super) fn is_off_map(&self, from: Point, to: Point) -> bool {
        (self.bounds.lon_of(from) - self.bounds.lon_of(to)).abs() > 180.0
    }
}
