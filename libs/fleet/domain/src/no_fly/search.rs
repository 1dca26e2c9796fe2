//! The shortest way among many obstacles: A* over the corners of only those that turn out to be in the way.
//!
//! The search begins without obstacles. A step is checked when it is the most promising one. If an obstacle blocks it, the corners of that
//! obstacle join the search. Leaving obstacles out can only shorten a way, so the first way whose steps are all free is the shortest.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

use super::corner::{Corner, Place};
use super::field::Field;
use super::geometry::{EPS_KM, Xy};
use super::obstacle::{Obstacle, Shape};
use crate::geo::Point;

/// Work is counted in corners examined. Queueing a step and checking one count as this many.
const STEP_WORK: u64 = 32;
const CHECK_WORK: u64 = 64;

/// The work of one turn: the searches from both ends take turns.
const TURN_WORK: u64 = 1 << 16;

/// The search from the start gets this many times the work of that from the goal.
const FORWARD_SHARE: u64 = 4;

/// Most turns of a search: some tenths of a second.
const TURNS_MAX: u64 = 1 << 10;

/// The weight of the distance left in a search that hurries (weighted A*). Its way is at most this many times as long as the shortest.
pub(super) const HURRY: f64 = 1.5;

/// A search has used up its work.
#[derive(Debug)]
pub(super) struct Exhausted;

/// The bends of the shortest way between two places that no obstacle's core holds; `None` if there is no way.
///
/// In a maze where finding the shortest way takes too long, a longer one is accepted. If that takes too long as well, there is none.
pub(super) fn bends(field: &Field, from: Place, to: Place) -> Option<Vec<Point>> {
    let found = weighted(field, from, to, 1.0).or_else(|Exhausted| weighted(field, from, to, HURRY));
    found.ok().flatten()
}

/// A search from an enclosed place ends soon, but one towards it would try the whole map. So a long search is also run backwards.
pub(super) fn weighted(field: &Field, from: Place, to: Place, weight: f64) -> Result<Option<Vec<Point>>, Exhausted> {
    let (mut forward, mut backward) = (Search::new(field, from, to, weight), None);
    for turn in 1..=TURNS_MAX {
        match forward.run(turn * TURN_WORK) {
            Outcome::Found(last) => return Ok(Some(forward.bends_back_from(last).into_iter().rev().collect())),
            Outcome::NoWay => return Ok(None),
            Outcome::Paused => {}
        }
        let backward = backward.get_or_insert_with(|| Search::new(field, to, from, weight));
        match backward.run(turn * TURN_WORK / FORWARD_SHARE) {
            Outcome::Found(last) => return Ok(Some(backward.bends_back_from(last))),
            Outcome::NoWay => return Ok(None),
            Outcome::Paused => {}
        }
    }
    Err(Exhausted)
}

enum Outcome {
    /// The goal is reached from this stop.
    Found(usize),
    NoWay,
    Paused,
}

/// An obstacle that has joined the search.
struct Known<'a> {
    obstacle: &'a Obstacle,
    shape: &'a Shape,
    /// For each corner, whether it is a stop.
    is_reached: Vec<bool>,
}

/// A corner of a known obstacle.
#[derive(Clone, Copy)]
struct CornerId {
    known: usize,
    corner: usize,
}

/// A place to which the shortest way is known.
#[derive(Clone, Copy)]
struct Stop {
    place: Place,
    /// `None` for the start.
    corner: Option<CornerId>,
    km: f64,
    previous: usize,
}

/// A straight flight from a stop that may be blocked.
struct Step {
    /// With a weight of 1, no way with this step is shorter.
    least_km: f64,
    stop: usize,
    /// `None` for the goal.
    to: Option<CornerId>,
}

impl Ord for Step {
    /// The shortest is the greatest, which the heap returns first.
    fn cmp(&self, other: &Self) -> Ordering {
        other.least_km.total_cmp(&self.least_km)
    }
}

impl PartialOrd for Step {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Step {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Step {}

struct Search<'a> {
    field: &'a Field,
    goal: Place,
    /// How much the distance left counts; 1 finds the shortest way.
    weight: f64,
    known: Vec<Known<'a>>,
    /// The first is the start.
    stops: Vec<Stop>,
    steps: BinaryHeap<Step>,
    /// What blocked the last step; it often blocks the next.
    last_blocking: Option<&'a Obstacle>,
    work: u64,
}

impl<'a> Search<'a> {
    fn new(field: &'a Field, from: Place, goal: Place, weight: f64) -> Self {
        let mut search = Self {
            field,
            goal,
            weight,
            known: Vec::new(),
            stops: Vec::with_capacity(32),
            steps: BinaryHeap::with_capacity(32),
            last_blocking: None,
            work: 0,
        };
        search.add_stop(Stop {
            place: from,
            corner: None,
            km: 0.0,
            previous: 0,
        });
        search
    }

    /// Goes on until `work_max` is used up.
    fn run(&mut self, work_max: u64) -> Outcome {
        while self.work < work_max {
            let Some(step) = self.steps.pop() else {
                return Outcome::NoWay;
            };
            if step.to.is_some_and(|id| self.known[id.known].is_reached[id.corner]) {
                continue;
            }
            let from = self.stops[step.stop];
            let place = step.to.map_or(self.goal, |id| self.corner(id).place);
            if !self.is_surely_free(from.corner, step.to) && !self.check(from.place.at, place.at) {
                continue;
            }
            let Some(id) = step.to else {
                return Outcome::Found(step.stop);
            };
            self.known[id.known].is_reached[id.corner] = true;
            self.add_stop(Stop {
                place,
                corner: Some(id),
                km: from.km + from.place.km_to(&place),
                previous: step.stop,
            });
        }
        Outcome::Paused
    }

    /// The corners from the stop `last` back to the start.
    fn bends_back_from(&self, last: usize) -> Vec<Point> {
        let stops = std::iter::successors(Some(&self.stops[last]), |stop| Some(&self.stops[stop.previous]));
        let corners = stops.take_while(|stop| stop.corner.is_some());
        corners.map(|stop| stop.place.point).collect()
    }

    fn corner(&self, id: CornerId) -> &'a Corner {
        &self.known[id.known].shape.corners[id.corner]
    }

    /// How far an end may lie inside an outline.
    fn end_tolerance_km(&self) -> f64 {
        1.5 * self.field.margin.slack_km
    }

    /// Links within an obstacle have been checked against it, and only a crowded one has others near.
    fn is_surely_free(&self, from: Option<CornerId>, to: Option<CornerId>) -> bool {
        (from.zip(to)).is_some_and(|(from, to)| from.known == to.known && !self.known[to.known].obstacle.is_crowded)
    }

    /// Whether the flight from `a` to `b` is free. If not, an obstacle that blocks it joins the search.
    fn check(&mut self, a: Xy, b: Xy) -> bool {
        self.work += CHECK_WORK;
        if self.last_blocking.is_some_and(|last| last.core.crossed(a, b).is_some()) {
            return false;
        }
        let Some(obstacle) = self.field.blocking(a, b) else {
            return true;
        };
        self.last_blocking = Some(obstacle);
        if !self.known.iter().any(|known| std::ptr::eq(known.obstacle, obstacle)) {
            self.add_obstacle(obstacle);
        }
        false
    }

    fn add_obstacle(&mut self, obstacle: &'a Obstacle) {
        let shape = obstacle.shape(&self.field.walls.plane, [self.stops[0].place.at, self.goal.at]);
        self.known.push(Known {
            obstacle,
            shape,
            is_reached: vec![false; shape.corners.len()],
        });
        for stop in 0..self.stops.len() {
            self.queue_steps(stop, self.known.len() - 1);
        }
    }

    fn add_stop(&mut self, stop: Stop) {
        let number = self.stops.len();
        self.stops.push(stop);
        if (stop.corner).is_none_or(|id| self.corner(id).is_tangent_from(self.goal.at, self.end_tolerance_km())) {
            self.steps.push(Step {
                least_km: stop.km + stop.place.km_to(&self.goal),
                stop: number,
                to: None,
            });
        }
        for known in 0..self.known.len() {
            self.queue_steps(number, known);
        }
    }

    /// Queues the steps from a stop to those corners of an obstacle where a shortest way may bend next.
    fn queue_steps(&mut self, stop: usize, known: usize) {
        let Known { obstacle, shape, .. } = self.known[known];
        let Stop { place, corner: id, .. } = self.stops[stop];
        if let Some(id) = id.filter(|id| id.known == known) {
            for &corner in shape.links(id.corner, &obstacle.core) {
                self.queue(stop, CornerId { known, corner });
            }
            return;
        }
        let here = id.map(|id| self.corner(id));
        self.work += 4;
        if here.is_some_and(|here| !here.may_be_tangent_from(&obstacle.rect)) {
            return;
        }
        let tolerance_km = here.map_or(self.end_tolerance_km(), |_| EPS_KM);
        for (corner, there) in shape.corners.iter().enumerate() {
            self.work += 1;
            if there.is_tangent_from(place.at, tolerance_km)
                && here.is_none_or(|here| here.is_tangent_from(there.place.at, EPS_KM))
            {
                self.queue(stop, CornerId { known, corner });
            }
        }
    }

    fn queue(&mut self, stop: usize, to: CornerId) {
        if self.known[to.known].is_reached[to.corner] {
            return;
        }
        let (from, there) = (&self.stops[stop], &self.corner(to).place);
        self.work += STEP_WORK;
        self.steps.push(Step {
            least_km: from.km + from.place.km_to(there) + self.weight * there.km_to(&self.goal),
            stop,
            to: Some(to),
        });
    }
}
