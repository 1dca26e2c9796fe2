//! A polygon of any size with an index of its edges, for containment and crossing tests.

use super::geometry::{EPS_KM, Xy, nearest_on};
use super::index::{Index, Rect};

/// Edges per entry of the index. Testing a few edges is faster than one more level of the tree.
const RUN_EDGES: usize = 12;

/// Consecutive edges of a ring.
#[derive(Debug)]
pub(super) struct EdgeRun {
    corners: Vec<Xy>,
    is_hole: bool,
}

impl EdgeRun {
    pub(super) fn edges(&self) -> impl Iterator<Item = (Xy, Xy)> + '_ {
        self.corners.windows(2).map(|pair| (pair[0], pair[1]))
    }

    /// Whether the segment from `a` to `b` crosses one of the edges.
    pub(super) fn is_crossed(&self, a: Xy, b: Xy) -> bool {
        self.edges().any(|edge| crosses((a, b), edge))
    }
}

/// Whether a segment crosses an edge. One that begins or ends on the edge does not.
pub(super) fn crosses((a, b): (Xy, Xy), (c, d): (Xy, Xy)) -> bool {
    // A corner on the line counts as being to its right for both of its edges, so nothing slips through between them.
    let is_left = |corner: Xy| (b - a).cross(corner - a) > 0.0;
    if is_left(c) == is_left(d) {
        return false;
    }
    let edge = d - c;
    let (a_side, b_side) = (edge.cross(a - c), edge.cross(b - c));
    a_side * b_side < 0.0 && (a_side * a_side).min(b_side * b_side) > EPS_KM * EPS_KM * edge.dot(edge)
}

/// The places that the rings wind around, except those inside an odd number of holes.
#[derive(Debug)]
pub(super) struct Area {
    pub(super) rings: Vec<Vec<Xy>>,
    pub(super) holes: Vec<Vec<Xy>>,
    pub(super) rect: Rect,
    runs: Vec<EdgeRun>,
    index: Index,
}

impl Area {
    /// Rings and holes end with their first corner.
    pub(super) fn new(rings: Vec<Vec<Xy>>, holes: Vec<Vec<Xy>>) -> Self {
        let mut runs = Vec::new();
        for (rings, is_hole) in [(&rings, false), (&holes, true)] {
            for ring in rings {
                let corners = pieces(ring, RUN_EDGES).map(<[Xy]>::to_vec);
                runs.extend(corners.map(|corners| EdgeRun { corners, is_hole }));
            }
        }
        let rect = |run: &EdgeRun| Rect::around(run.corners.iter().copied()).grown(EPS_KM);
        Self {
            rect: Rect::around(rings.iter().chain(&holes).flatten().copied()).grown(EPS_KM),
            index: Index::new(runs.iter().map(rect)),
            rings,
            holes,
            runs,
        }
    }

    pub(super) fn edges(&self) -> impl Iterator<Item = (Xy, Xy)> + '_ {
        self.runs.iter().flat_map(EdgeRun::edges)
    }

    /// The runs that the segment from `a` to `b` may cross.
    pub(super) fn runs_along(&self, a: Xy, b: Xy) -> impl Iterator<Item = &EdgeRun> {
        self.index.along(a, b).map(|run| &self.runs[run])
    }

    /// A run that the segment from `a` to `b` crosses.
    pub(super) fn crossed(&self, a: Xy, b: Xy) -> Option<&EdgeRun> {
        self.runs_along(a, b).find(|run| run.is_crossed(a, b))
    }

    /// Whether `p` is inside, deeper than the tolerance.
    pub(super) fn contains(&self, p: Xy) -> bool {
        self.winds_around(p) && !self.is_near_edge(p, EPS_KM)
    }

    /// Whether an edge is at most `km` from `p`.
    pub(super) fn is_near_edge(&self, p: Xy, km: f64) -> bool {
        let mut edges = self.edges_near(Rect::at(p).grown(km));
        edges.any(|(a, b)| (p - nearest_on(a, b, p)).length() <= km)
    }

    /// Whether it intersects `rect`.
    pub(super) fn intersects(&self, rect: Rect) -> bool {
        self.edges_near(rect).any(|(a, b)| rect.intersects_segment(a, b)) || self.winds_around(rect.low)
    }

    fn edges_near(&self, rect: Rect) -> impl Iterator<Item = (Xy, Xy)> + '_ {
        self.index.intersecting(rect).flat_map(|run| self.runs[run].edges())
    }

    fn winds_around(&self, p: Xy) -> bool {
        if !self.rect.intersects(&Rect::at(p)) {
            return false;
        }
        let ray = Rect { low: p, high: Xy::new(self.rect.high.x, p.y) };
        let (mut winding, mut is_in_hole) = (0, false);
        for run in self.index.intersecting(ray).map(|run| &self.runs[run]) {
            for (a, b) in run.edges().filter(|(a, b)| (a.y > p.y) != (b.y > p.y)) {
                let is_upward = b.y > p.y;
                if ((b - a).cross(p - a) > 0.0) != is_upward {
                    continue;
                }
                if run.is_hole {
                    is_in_hole = !is_in_hole;
                } else {
                    winding += if is_upward { 1 } else { -1 };
                }
            }
        }
        winding != 0 && !is_in_hole
    }
}

/// Cuts a line into pieces of at most `edges` edges. Each begins with the last corner of the one before.
pub(super) fn pieces<T>(line: &[T], edges: usize) -> impl Iterator<Item = &[T]> {
    let last = line.len().saturating_sub(1);
    (0..last).step_by(edges).map(move |first| &line[first..=last.min(first + edges)])
}
