//! A spatial index: an R-tree of bounding rectangles.

use rstar::{AABB, RTree, RTreeObject, SelectionFunction};

use super::geometry::Xy;

/// A rectangle on the map, edges included.
#[derive(Debug, Clone, Copy)]
pub(super) struct Rect {
    pub(super) low: Xy,
    pub(super) high: Xy,
}

impl Rect {
    pub(super) fn at(p: Xy) -> Self {
        Self { low: p, high: p }
    }

    /// The smallest one around `places`. Without any, it intersects nothing.
    pub(super) fn around(places: impl IntoIterator<Item = Xy>) -> Self {
        let far = Xy::new(f64::INFINITY, f64::INFINITY);
        let nothing = Self { low: far, high: far * -1.0 };
        places.into_iter().fold(nothing, |Self { low, high }, p| Self {
            low: Xy::new(low.x.min(p.x), low.y.min(p.y)),
            high: Xy::new(high.x.max(p.x), high.y.max(p.y)),
        })
    }

    pub(super) fn grown(self, km: f64) -> Self {
        Self { low: self.low - Xy::new(km, km), high: self.high + Xy::new(km, km) }
    }

    pub(super) fn corners(&self) -> [Xy; 4] {
        let Self { low, high } = *self;
        [low, Xy::new(high.x, low.y), high, Xy::new(low.x, high.y)]
    }

    pub(super) fn intersects(&self, other: &Self) -> bool {
        self.low.x <= other.high.x
            && other.low.x <= self.high.x
            && self.low.y <= other.high.y
            && other.low.y <= self.high.y
    }

    /// Whether the segment from `a` to `b` intersects it.
    pub(super) fn intersects_segment(&self, a: Xy, b: Xy) -> bool {
        // Separating axes: those of the rectangle, and the normal of the segment. All lengths are doubled.
        let (along, size, apart) = (b - a, self.high - self.low, a + b - self.low - self.high);
        apart.x.abs() <= size.x + along.x.abs()
            && apart.y.abs() <= size.y + along.y.abs()
            && along.cross(apart).abs() <= along.x.abs() * size.y + along.y.abs() * size.x
    }

    fn envelope(&self) -> AABB<[f64; 2]> {
        AABB::from_corners([self.low.x, self.low.y], [self.high.x, self.high.y])
    }

    fn of_envelope(envelope: &AABB<[f64; 2]>) -> Self {
        let ([west, south], [east, north]) = (envelope.lower(), envelope.upper());
        Self { low: Xy::new(west, south), high: Xy::new(east, north) }
    }
}

#[derive(Debug, Clone)]
struct Entry {
    rect: Rect,
    number: usize,
}

impl RTreeObject for Entry {
    type Envelope = AABB<[f64; 2]>;

    fn envelope(&self) -> Self::Envelope {
        self.rect.envelope()
    }
}

struct Selection<F>(F);

impl<F: Fn(&Rect) -> bool> SelectionFunction<Entry> for Selection<F> {
    fn should_unpack_parent(&self, envelope: &AABB<[f64; 2]>) -> bool {
        self.0(&Rect::of_envelope(envelope))
    }

    fn should_unpack_leaf(&self, entry: &Entry) -> bool {
        self.0(&entry.rect)
    }
}

/// Rectangles, known by their position in the list that they came from.
#[derive(Debug)]
pub(super) struct Index(RTree<Entry>);

impl Index {
    pub(super) fn new(rects: impl IntoIterator<Item = Rect>) -> Self {
        let entries = rects.into_iter().enumerate().map(|(number, rect)| Entry { rect, number });
        Self(RTree::bulk_load(entries.collect()))
    }

    /// The indices of the rectangles that intersect `rect`.
    pub(super) fn intersecting(&self, rect: Rect) -> impl Iterator<Item = usize> + '_ {
        self.select(move |other| rect.intersects(other))
    }

    /// The indices of the rectangles that intersect the segment from `a` to `b`.
    pub(super) fn along(&self, a: Xy, b: Xy) -> impl Iterator<Item = usize> + '_ {
        self.select(move |rect| rect.intersects_segment(a, b))
    }

    fn select<'a>(&'a self, is_selected: impl Fn(&Rect) -> bool + 'a) -> impl Iterator<Item = usize> + 'a {
        let entries = self.0.locate_with_selection_function(Selection(is_selected));
        entries.map(|entry| entry.number)
    }
}

/// Divides `rects` into groups that are connected by overlaps.
pub(super) fn groups(rects: &[Rect]) -> Vec<Vec<usize>> {
    let Index(mut left) = Index::new(rects.iter().copied());
    let mut take = |rect: &Rect| -> Vec<usize> {
        let taken = left.drain_in_envelope_intersecting(rect.envelope());
        taken.map(|entry| entry.number).collect()
    };
    let group = |rect: &Rect| {
        // This finds nothing if the rectangle is in a group already.
        let (mut members, mut done) = (take(rect), 0);
        while let Some(member) = members.get(done) {
            members.extend(take(&rects[*member]));
            done += 1;
        }
        members.sort_unstable();
        members
    };
    rects.iter().map(group).filter(|members| !members.is_empty()).collect()
}
