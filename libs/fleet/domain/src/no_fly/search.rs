//! The shortest route among many obstacles: A* over the corners of only those that turn out to be in the way.
//!
//! The search begins without obstacles. A step is checked when it is the most promising one. If an obstacle blocks it, the corners of that obstacle
//! join the search. Leaving obstacles out can only shorten a route, so the first route whose steps are all free is the shortest.
//!
//! That does not hold for the route to a corner, which must arrive on a tangent: an obstacle that joins later may offer a shorter one. The
//! corner then becomes a node again.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

use super::corner::{Corner, Position};
use super::field::ObstacleField;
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

/// Maximum number of turns of a search: some tenths of a second.
const TURNS_MAX: u64 = 1 << 10;

/// The weight of the remaining distance in the faster fallback search (weighted A*). Its route is at most this many times as long as the shortest.
pub(super) const FALLBACK_WEIGHT: f64 = 1.5;

/// A search has used up its work budget.
#[derive(Debug)]
pub(super) struct Exhausted;

/// The bends of the shortest route between two places outside all obstacles' cores; `None` if there is no route.
///
/// In a maze where finding the shortest route takes too long, a longer one is accepted. If that takes too long as well, there is none.
pub(super) fn bends(field: &ObstacleField, from: Position, to: Position) -> Option<Vec<Point>> {
    let found = weighted(field, from, to, 1.0).or_else(|Exhausted| weighted(field, from, to, FALLBACK_WEIGHT));
    found.ok().flatten()
}

/// A search from an enclosed place ends soon, but one towards it would try the whole map. So a long search is also run backwards.
pub(super) fn weighted(
    field: &ObstacleField,
    from: Position,
    to: Position,
    weight: f64,
) -> Result<Option<Vec<Point>>, Exhausted> {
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
    /// The goal is reached from this node.
    Found(usize),
    NoWay,
    Paused,
}

/// An obstacle that has joined the search.
struct KnownObstacle<'a> {
    obstacle: &'a Obstacle,
    shape: &'a Shape,
    /// For each corner, the length of the route to its latest node; infinite if it has none.
    reached_km: Vec<f64>,
}

/// A corner of a known obstacle.
#[derive(Clone, Copy)]
struct CornerId {
    known: usize,
    corner: usize,
}

/// A place to which a free route is known.
#[derive(Clone, Copy)]
struct Node {
    place: Position,
    /// `None` for the start.
    corner: Option<CornerId>,
    km: f64,
    previous: usize,
}

/// A straight flight from a node. It may still turn out to be blocked.
struct Step {
    /// The estimated total length. With a weight of 1, no route with this step is shorter.
    min_km: f64,
    node: usize,
    /// `None` for the goal.
    to: Option<CornerId>,
}

impl Ord for Step {
    /// The shortest is the greatest, which the heap returns first.
    fn cmp(&self, other: &Self) -> Ordering {
        other.min_km.total_cmp(&self.min_km)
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
    field: &'a ObstacleField,
    goal: Position,
    /// The weight of the remaining distance; 1 finds the shortest route.
    weight: f64,
    known: Vec<KnownObstacle<'a>>,
    /// The first is the start.
    nodes: Vec<Node>,
    steps: BinaryHeap<Step>,
    /// The obstacle that blocked the last step; it often blocks the next.
    last_blocking: Option<&'a Obstacle>,
    work: u64,
}

impl<'a> Search<'a> {
    fn new(field: &'a ObstacleField, from: Position, goal: Position, weight: f64) -> Self {
        let mut search = Self {
            field,
            goal,
            weight,
            known: Vec::new(),
            nodes: Vec::with_capacity(32),
            steps: BinaryHeap::with_capacity(32),
            last_blocking: None,
            work: 0,
        };
        search.add_node(Node { place: from, corner: None, km: 0.0, previous: 0 });
        search
    }

    /// Continues until `work_max` is used up.
    fn run(&mut self, work_max: u64) -> Outcome {
        while self.work < work_max {
            let Some(step) = self.steps.pop() else {
                return Outcome::NoWay;
            };
            let from = self.nodes[step.node];
            let place = step.to.map_or(self.goal, |id| self.corner(id).place);
            let km = from.km + from.place.km_to(&place);
            if step.to.is_some_and(|id| !self.shortens(id, km)) {
                continue;
            }
            if !self.is_surely_free(from.corner, step.to) && !self.check(from.place.at, place.at) {
                continue;
            }
            let Some(id) = step.to else {
                return Outcome::Found(step.node);
            };
            self.known[id.known].reached_km[id.corner] = km;
            self.add_node(Node { place, corner: Some(id), km, previous: step.node });
        }
        Outcome::Paused
    }

    /// The corners from the node `last` back to the start.
    fn bends_back_from(&self, last: usize) -> Vec<Point> {
        let nodes = std::iter::successors(Some(&self.nodes[last]), |node| Some(&self.nodes[node.previous]));
        let corners = nodes.take_while(|node| node.corner.is_some());
        corners.map(|node| node.place.point).collect()
    }

    fn corner(&self, id: CornerId) -> &'a Corner {
        &self.known[id.known].shape.corners[id.corner]
    }

    /// Whether a route of `km` to a corner is worth a node. The fallback search ignores gains within its weight, to stay fast.
    fn shortens(&self, id: CornerId, km: f64) -> bool {
        self.weight * km + EPS_KM < self.known[id.known].reached_km[id.corner]
    }

    /// How far an end may lie inside an outline.
    fn end_tolerance_km(&self) -> f64 {
        1.5 * self.field.margin.slack_km
    }

    /// Links within an obstacle have been checked against it, so only a neighbour could block them.
    fn is_surely_free(&self, from: Option<CornerId>, to: Option<CornerId>) -> bool {
        (from.zip(to)).is_some_and(|(from, to)| from.known == to.known && !self.known[to.known].obstacle.has_neighbours)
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
        let shape = obstacle.shape(&self.field.exact.plane, [self.nodes[0].place.at, self.goal.at]);
        self.known.push(KnownObstacle { obstacle, shape, reached_km: vec![f64::INFINITY; shape.corners.len()] });
        for node in 0..self.nodes.len() {
            self.queue_steps(node, self.known.len() - 1);
        }
    }

    fn add_node(&mut self, node: Node) {
        let number = self.nodes.len();
        self.nodes.push(node);
        if (node.corner).is_none_or(|id| self.corner(id).is_tangent_from(self.goal.at, self.end_tolerance_km())) {
            self.steps.push(Step { min_km: node.km + node.place.km_to(&self.goal), node: number, to: None });
        }
        for known in 0..self.known.len() {
            self.queue_steps(number, known);
        }
    }

    /// Queues the steps from a node to those corners of an obstacle where a shortest route may bend next.
    fn queue_steps(&mut self, node: usize, known: usize) {
        let KnownObstacle { obstacle, shape, .. } = self.known[known];
        let Node { place, corner: id, .. } = self.nodes[node];
        if let Some(id) = id.filter(|id| id.known == known) {
            for &corner in shape.links(id.corner, &obstacle.core) {
                self.queue(node, CornerId { known, corner });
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
                self.queue(node, CornerId { known, corner });
            }
        }
    }

    fn queue(&mut self, node: usize, to: CornerId) {
        let (from, there) = (&self.nodes[node], &self.corner(to).place);
        let km = from.km + from.place.km_to(there);
        if !self.shortens(to, km) {
            return;
        }
        self.work += STEP_WORK;
        self.steps.push(Step { min_km: km + self.weight * there.km_to(&self.goal), node, to: Some(to) });
    }
}
