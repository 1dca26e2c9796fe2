//! All zones as obstacles with one margin.
//!
//! Zones are grown in groups of neighbours, when a way first comes near. A national file therefore costs only where drones fly.

use std::sync::{Arc, OnceLock};

use super::geometry::{EPS_KM, Xy};
use super::index::{Index, Rect, groups};
use super::obstacle::Obstacle;
use super::outline::Margin;
use super::walls::Walls;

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

/// The obstacles, found by place.
#[derive(Debug)]
pub(super) struct Field {
    pub(super) walls: Arc<Walls>,
    pub(super) margin: Margin,
    groups: Vec<Group>,
    index: Index,
}

impl Field {
    pub(super) fn new(walls: Arc<Walls>, margin: Margin) -> Self {
        let rects: Vec<Rect> = (walls.areas.iter().map(|area| area.rect.grown(margin.reach_km()))).collect();
        let groups = groups(&rects);
        let rect = |zones: &Vec<usize>| Rect::around(zones.iter().flat_map(|zone| rects[*zone].corners()));
        let index = Index::new(groups.iter().map(rect));
        let group = |zones| Group {
            zones,
            grown: OnceLock::new(),
        };
        Self {
            groups: groups.into_iter().map(group).collect(),
            walls,
            margin,
            index,
        }
    }

    /// Grows the groups that take long.
    pub(super) fn prepare(&self) {
        for (number, group) in self.groups.iter().enumerate() {
            let corners = group.zones.iter().map(|zone| self.walls.areas[*zone].edges().count());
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

    /// The obstacle whose core holds `p`, or has it on its edge.
    pub(super) fn holding(&self, p: Xy) -> Option<&Obstacle> {
        let spot = Rect::at(p).grown(2.0 * EPS_KM);
        self.index.meeting(spot).find_map(|group| {
            let Grown { obstacles, index } = self.grown(group);
            let mut near = index.meeting(spot).map(|obstacle| &obstacles[obstacle]);
            near.find(|obstacle| obstacle.core.meets(spot))
        })
    }

    fn grown(&self, number: usize) -> &Grown {
        let group = &self.groups[number];
        group.grown.get_or_init(|| {
            let outlines = self
                .margin
                .outlines(group.zones.iter().map(|zone| &self.walls.areas[*zone]));
            let index = Index::new(outlines.iter().map(Obstacle::rect_of));
            let obstacle = |outline| {
                let rect = Obstacle::rect_of(&outline);
                let is_crowded =
                    index.meeting(rect).nth(1).is_some() || self.index.meeting(rect).any(|other| other != number);
                Obstacle::new(&self.walls.plane, outline, &self.margin, is_crowded)
            };
            let obstacles = outlines.into_iter().map(obstacle).collect();
            Grown { obstacles, index }
        })
    }
}
