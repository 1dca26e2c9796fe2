//! Simplifies, grows (buffers) and merges zones, with the `geo` crate.
//!
//! Simplifying moves a ring by at most a tolerance. A band that is wider than this is then added on both sides of the simplified ring, so the
//! result contains the whole zone, whatever its shape.

use std::f64::consts::FRAC_PI_4;

use geo::bool_ops::FillRule;
use geo::buffer::{BufferStyle, LineCap, LineJoin};
use geo::orient::Direction;
use geo::{
    BooleanOps, Buffer, Coord, LineString, MultiLineString, MultiPolygon, Orient, Polygon, Simplify, unary_union,
};

use super::area::{Area, pieces};
use super::geometry::Xy;

/// Edges that are simplified together. The algorithm is recursive, and quadratic at worst.
const SIMPLIFIED_EDGES_MAX: usize = 512;

/// Corners sharper than this, in radians, are cut off. Their tips then reach less than twice the margin.
const MITER_MIN_RAD: f64 = 1.4;

/// The part of the slack by which a finished outline is simplified, to remove the tiny edges that growing leaves.
const TIDY_SHARE: f64 = 0.1;

/// How far an outline lies from its zones, km.
#[derive(Debug, Clone, Copy)]
pub(super) struct Margin {
    /// The least distance of the core's edge from the zones.
    pub(super) clearance_km: f64,
    /// How far simplifying may move a ring.
    pub(super) tolerance_km: f64,
    /// The distance from the core to the outline. Routes bend on the outline and are blocked by the core, so neither rounding nor a drone that
    /// drifts by less than this changes a route.
    pub(super) slack_km: f64,
}

impl Margin {
    fn width_km(&self) -> f64 {
        self.clearance_km + self.tolerance_km + self.slack_km * (1.0 + 2.0 * TIDY_SHARE)
    }

    /// No part of an outline is farther than this from its zones.
    pub(super) fn reach_km(&self) -> f64 {
        self.tolerance_km + 2.0 * self.width_km()
    }

    /// The outlines of `areas`: polygons that do not overlap, each with the zones to the left of its rings.
    pub(super) fn outlines<'a>(&self, areas: impl Iterator<Item = &'a Area>) -> Vec<Polygon> {
        let parts: Vec<MultiPolygon> = areas.flat_map(|area| self.grow(area)).collect();
        let tidy = |ring: &LineString| {
            let tidied = simplified(&ring.0, self.slack_km * TIDY_SHARE);
            // A hole that is too small to keep three corners is filled.
            (tidied.0.len() > 3).then_some(tidied)
        };
        let outline = |merged: Polygon| {
            let holes = merged.interiors().iter().filter_map(tidy).collect();
            Some(Polygon::new(tidy(merged.exterior())?, holes).orient(Direction::Default))
        };
        unary_union(&parts).into_iter().filter_map(outline).collect()
    }

    /// What remains of `outline` without the slack.
    pub(super) fn core(&self, outline: &Polygon) -> Area {
        let style = BufferStyle::new(-self.slack_km).line_join(LineJoin::Round(FRAC_PI_4));
        let core = outline.buffer_with_style(style).orient(Direction::Default);
        // Holes run the other way round, so the rings alone say what is inside.
        Area::new(core.rings().map(corners).collect(), Vec::new())
    }

    /// The inside of the simplified zone, and the band along its rings.
    fn grow(&self, area: &Area) -> [MultiPolygon; 2] {
        let simplify = |rings: &[Vec<Xy>]| -> Vec<LineString> {
            let coords = |ring: &Vec<Xy>| ring.iter().map(|p| Coord { x: p.x, y: p.y }).collect::<Vec<_>>();
            let rings = rings.iter().map(|ring| simplified(&coords(ring), self.tolerance_km));
            rings.collect()
        };
        let (rings, holes) = (simplify(&area.rings), simplify(&area.holes));
        let lines: MultiLineString = rings.iter().chain(&holes).flat_map(without_reversals).collect();
        let style = BufferStyle::new(self.width_km()).line_join(LineJoin::Miter(MITER_MIN_RAD));
        let band = lines.buffer_with_style(style.line_cap(LineCap::Square));
        let mut inside = polygons(rings).union_with_fill_rule(&MultiPolygon::empty(), FillRule::NonZero);
        if !holes.is_empty() {
            inside = inside.difference(&polygons(holes));
        }
        [inside, band]
    }
}

/// The corners of a ring, with the first one repeated at the end.
pub(super) fn corners(ring: &LineString) -> Vec<Xy> {
    ring.coords().map(|at| Xy::new(at.x, at.y)).collect()
}

fn polygons(rings: Vec<LineString>) -> MultiPolygon {
    rings.into_iter().map(|ring| Polygon::new(ring, Vec::new())).collect()
}

fn simplified(ring: &[Coord], tolerance_km: f64) -> LineString {
    let piece = |piece: &[Coord]| LineString::new(piece.to_vec()).simplify(tolerance_km);
    let mut coords: Vec<Coord> = pieces(ring, SIMPLIFIED_EDGES_MAX).flat_map(piece).collect();
    coords.dedup();
    LineString::new(coords)
}

/// Cuts a line where it turns back on itself. A band ends flush at such a turn, but has a cap where a line ends.
fn without_reversals(line: &LineString) -> Vec<LineString> {
    let corners = corners(line);
    let is_reversal = |index: &usize| {
        let (before, after) = (corners[*index] - corners[index - 1], corners[index + 1] - corners[*index]);
        before.dot(after) < -0.9 * before.length() * after.length()
    };
    let last = corners.len().saturating_sub(1);
    let mut first = 0;
    let piece = |end: usize| LineString::new(line.0[std::mem::replace(&mut first, end)..=end].to_vec());
    (1..last).filter(is_reversal).chain([last]).map(piece).collect()
}
