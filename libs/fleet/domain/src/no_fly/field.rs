//! All zones as obstacles for the route search: *grown* (buffered) by one margin, and merged where they then overlap.
//!
//! Zones are grown in groups of neighbours, when a route first comes near. A national file therefore costs only where drones fly.

use std::sync::{Arc, OnceLock};

use super::exact::ExactZones;
use super::geometry::{EPS_KM, Xy};
use super::index::{Index, Rect, groups};
use super::obstacle::Obstacle;
use super::outline::Margin;

/// A group with more corners than this takes long enough to be grown ahead of time.
const SLOW_CORNERS: usize = 2_000;

/// Zones whose outlines may meet.
#[derive(Debug)]
struct Group {
    zones: Vec<usize>,
    grown: OnceLock<Grown>,
}

#[derive(Debug)]
struct Grown {
    obstacles: Vec<Obstacle>,
    index: Index,
}

/// The obstacles, with a spatial index.
#[derive(Debug)]
pub(super) struct ObstacleField {
    pub(super) exact: Arc<ExactZones>,
    pub(super) margin: Margin,
    groups: Vec<Group>,
    index: Index,
}

impl ObstacleField {
    pub(super) fn new(exact: Arc<ExactZones>, margin: Margin) -> Self {
        let rects: Vec<Rect> = (exact.areas.iter().map(|area| area.rect.grown(margin.reach_km()))).collect();
        let groups = groups(&rects);
        let rect = |zones: &Vec<usize>| Rect::around(zones.iter().flat_map(|zone| rects[*zone].corners()));
        let index = Index::new(groups.iter().map(rect));
        let group = |zones| Group { zones, grown: OnceLock::new() };
        Self { groups: groups.into_iter().map(group).collect(), exact, margin, index }
    }

    /// Grows the groups that take long.
    pub(super) fn prepare(&self) {
        for (number, group) in self.groups.iter().enumerate() {
            let corners = group.zones.iter().map(|zone| self.exact.areas[*zone].edges().count());
            if corners.sum::<usize>() > SLOW_CORNERS {
                self.grown(number);
            }
        }
    }

    /// An obstacle whose core the segment from `a` to `b` crosses.
    pub(super) fn blocking(&self, a: Xy, b: Xy) -> Option<&Obstacle> {
        self.index.along(a, b).find_map(|group| {
            let Grown { obstacles, index } = self.grown(group);
            let mut near = index.along(a, b).map(|obstacle| &obstacles[obstacle]);
            near.find(|obstacle| obstacle.core.crossed(a, b).is_some())
        })
    }

    /// The obstacle whose core contains `p`, or has it on its edge.
    pub(super) fn containing(&self, p: Xy) -> Option<&Obstacle> {
        let spot = Rect::at(p).grown(2.0 * EPS_KM);
        self.index.intersecting(spot).find_map(|group| {
            let Grown { obstacles, index } = self.grown(group);
            let mut near = index.intersecting(spot).map(|obstacle| &obstacles[obstacle]);
            near.find(|obstacle| obstacle.core.intersects(spot))
        })
    }

    fn grown(&self, number: usize) -> &Grown {
        let group = &self.groups[number];
        group.grown.get_or_init(|| {
            let outlines = self.margin.outlines(group.zones.iter().map(|zone| &self.exact.areas[*zone]));
            let index = Index::new(outlines.iter().map(Obstacle::rect_of));
            let obstacle = |outline| {
                let rect = Obstacle::rect_of(&outline);
                let has_neighbours = index.intersecting(rect).nth(1).is_some()
                    || self.index.intersecting(rect).any(|other| other != number);
                Obstacle::new(&self.exact.plane, outline, &self.margin, has_neighbours)
            };
            let obstacles = outlines.into_iter().map(obstacle).collect();
            Grown { obstacles, index }
        })
    }
}
