//! An obstacle: one connected outline of zones with their margin, and the corners at which routes around it bend.

use std::sync::OnceLock;

use geo::{BooleanOps, ConvexHull, LineString, Polygon};

use super::area::{Area, EdgeRun};
use super::corner::{Corner, Position};
use super::geometry::{EPS_KM, Xy, edges, nearest_on};
use super::index::Rect;
use super::limits::APART_KM;
use super::outline::{Margin, corners};
use crate::geo::Plane;

/// The convex corners of an obstacle.
#[derive(Debug)]
pub(super) struct Shape {
    pub(super) corners: Vec<Corner>,
    /// For each corner, the others that a shortest route may fly to next; computed on first use.
    links: Vec<OnceLock<Vec<usize>>>,
}

impl Shape {
    fn new<'a>(plane: &Plane, rings: impl Iterator<Item = &'a LineString>) -> Self {
        let mut found = Vec::new();
        for mut ring in rings.map(corners) {
            ring.extend(ring.get(1).copied());
            let corner = |three: &[Xy]| Corner::new(three[0], Position::on_map(plane, three[1]), three[2]);
            found.extend(ring.windows(3).filter_map(corner));
        }
        Self { links: vec![OnceLock::new(); found.len()], corners: found }
    }

    /// The corners that share a tangent with `corner` which does not cross `core`.
    pub(super) fn links(&self, corner: usize, core: &Area) -> &[usize] {
        self.links[corner].get_or_init(|| {
            let here = &self.corners[corner];
            // Neighbouring corners are mostly hidden by the same edges.
            let mut hiding: Option<&EdgeRun> = None;
            let is_linked = |other: &usize| {
                let there = &self.corners[*other];
                let (a, b) = (here.place.at, there.place.at);
                if *other == corner || !here.is_tangent_from(b, EPS_KM) || !there.is_tangent_from(a, EPS_KM) {
                    return false;
                }
                hiding = hiding.filter(|run| run.is_crossed(a, b)).or_else(|| core.crossed(a, b));
                hiding.is_none()
            };
            (0..self.corners.len()).filter(is_linked).collect()
        })
    }
}

/// The point of an outline's edge that is nearest to some place.
#[derive(Debug, Clone, Copy)]
pub(super) struct EdgePoint {
    pub(super) at: Xy,
    /// Its ring: 0 for the outer one, then the holes.
    pub(super) ring: usize,
    pub(super) km: f64,
}

/// Zones that overlap or nearly touch, grown into one.
#[derive(Debug)]
pub(super) struct Obstacle {
    outline: Polygon,
    /// The outline, shrunk by the margin's slack. No route crosses it.
    pub(super) core: Area,
    pub(super) rect: Rect,
    /// Whether another obstacle may reach into `rect`.
    pub(super) has_neighbours: bool,
    hull: Shape,
    whole: OnceLock<Shape>,
}

impl Obstacle {
    /// The rectangle around an outline, with room for rounding.
    pub(super) fn rect_of(outline: &Polygon) -> Rect {
        Rect::around(corners(outline.exterior())).grown(APART_KM)
    }

    pub(super) fn new(plane: &Plane, outline: Polygon, margin: &Margin, has_neighbours: bool) -> Self {
        Self {
            core: margin.core(&outline),
            rect: Self::rect_of(&outline),
            hull: Shape::new(plane, outline.convex_hull().rings()),
            whole: OnceLock::new(),
            outline,
            has_neighbours,
        }
    }

    /// The corners that matter for a route between `ends`. It enters a concavity only if an end or another obstacle is in there.
    pub(super) fn shape(&self, plane: &Plane, ends: [Xy; 2]) -> &Shape {
        if self.has_neighbours || ends.into_iter().any(|end| self.is_in_hull(end)) {
            self.whole.get_or_init(|| Shape::new(plane, self.outline.rings()))
        } else {
            &self.hull
        }
    }

    fn is_in_hull(&self, p: Xy) -> bool {
        let corners = self.hull.corners.iter().map(|corner| corner.place.at);
        let mut edges = corners.clone().zip(corners.cycle().skip(1));
        self.rect.intersects(&Rect::at(p)) && edges.all(|(a, b)| (b - a).cross(p - a) >= 0.0)
    }

    /// For each edge of the outline, its point nearest to `p`; the nearest first.
    pub(super) fn edge_points(&self, p: Xy) -> Vec<EdgePoint> {
        let mut points = Vec::new();
        for (ring, line) in self.outline.rings().enumerate() {
            let corners = corners(line);
            let nearest = edges(&corners[1..]).map(|(a, b)| nearest_on(a, b, p));
            points.extend(nearest.map(|at| EdgePoint { at, ring, km: (at - p).length() }));
        }
        points.sort_by(|a, b| a.km.total_cmp(&b.km));
        points
    }
}
