//! Checks a solution against the rules, and adds up its vehicles and distance.

use super::{Instance, Solution};

/// Tolerance for rounding errors in sums of floats.
const EPSILON: f64 = 1e-6;

/// The cost of a solution.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Cost {
    /// Vehicles that leave the depot.
    pub vehicles: usize,
    /// The total length of the routes, from the depot and back to it.
    pub distance: f64,
}

/// A violated constraint. Routes are numbered from 1, tasks as in the file.
#[derive(Debug, Clone, Copy, PartialEq, thiserror::Error)]
pub enum Fault {
    /// More routes than vehicles.
    #[error("{used} vehicles are used, there are {allowed}")]
    Vehicles {
        /// Routes.
        used: usize,
        /// Vehicles.
        allowed: usize,
    },
    /// No such task.
    #[error("route {route}: there is no task {task}")]
    NoSuchTask {
        /// Route.
        route: usize,
        /// Number.
        task: usize,
    },
    /// A task twice.
    #[error("route {route}: task {task} is done a second time")]
    Twice {
        /// Route.
        route: usize,
        /// Task.
        task: usize,
    },
    /// A task on no route.
    #[error("task {task} is on no route")]
    Missing {
        /// Task.
        task: usize,
    },
    /// A delivery before its pick-up, or on another route.
    #[error(
        "route {route}: task {task} is delivered there before it is picked up there (its pick-up is task {pickup})"
    )]
    NotPickedUp {
        /// Route.
        route: usize,
        /// The delivery.
        task: usize,
        /// Its pick-up.
        pickup: usize,
    },
    /// Too much on board.
    #[error("route {route}: after task {task} {load} is on board, the capacity is {capacity}")]
    Capacity {
        /// Route.
        route: usize,
        /// Task.
        task: usize,
        /// The load on board.
        load: f64,
        /// The maximum load.
        capacity: f64,
    },
    /// Too late; task 0 is the way back to the depot.
    #[error("route {route}: task {task} is reached at {arrival:.3}, it closes at {due}")]
    Late {
        /// Route.
        route: usize,
        /// Task.
        task: usize,
        /// The arrival time.
        arrival: f64,
        /// The end of the time window.
        due: f64,
    },
}

impl Instance {
    /// Distance between two tasks.
    #[must_use]
    pub fn distance(&self, from: usize, to: usize) -> f64 {
        self.tasks[from].at.km_to(self.tasks[to].at)
    }

    /// The length of a route, with the ways from the depot and back.
    #[must_use]
    pub fn length(&self, route: &[usize]) -> f64 {
        let ends = route.first().zip(route.last());
        let to_depot = ends.map_or(0.0, |(&first, &last)| self.distance(0, first) + self.distance(last, 0));
        to_depot + route.windows(2).map(|pair| self.distance(pair[0], pair[1])).sum::<f64>()
    }

    /// The cost of `solution` and all its faults. The solution is valid if there are no faults. Vehicles leave the depot when it opens, and
    /// wait where they are early.
    #[must_use]
    pub fn check(&self, solution: &Solution) -> (Cost, Vec<Fault>) {
        let mut faults = Vec::new();
        let mut route_of: Vec<Option<usize>> = vec![None; self.tasks.len()];
        let mut cost = Cost { vehicles: 0, distance: 0.0 };
        for (route, tasks) in (1..).zip(&solution.routes) {
            let known: Vec<usize> = tasks.iter().copied().filter(|&task| task > 0 && task < self.tasks.len()).collect();
            let unknown = tasks.iter().filter(|&&task| task == 0 || task >= self.tasks.len());
            faults.extend(unknown.map(|&task| Fault::NoSuchTask { route, task }));
            if known.is_empty() {
                continue;
            }
            cost.vehicles += 1;
            cost.distance += self.length(&known);
            for &task in &known {
                let pickup = self.tasks[task].partner;
                if route_of[task].is_some() {
                    faults.push(Fault::Twice { route, task });
                } else if !self.tasks[task].is_pickup && route_of[pickup] != Some(route) {
                    faults.push(Fault::NotPickedUp { route, task, pickup });
                }
                route_of[task] = Some(route);
            }
            self.check_route(route, &known, |fault| faults.push(fault));
        }
        let missing = (1..self.tasks.len()).filter(|&task| route_of[task].is_none());
        faults.extend(missing.map(|task| Fault::Missing { task }));
        if cost.vehicles > self.vehicles {
            faults.push(Fault::Vehicles { used: cost.vehicles, allowed: self.vehicles });
        }
        (cost, faults)
    }

    /// Checks load and time along a route; `fail` gets each fault.
    fn check_route(&self, route: usize, tasks: &[usize], mut fail: impl FnMut(Fault)) {
        let (mut load, mut now, mut from) = (0.0, self.tasks[0].ready, 0);
        for &task in tasks {
            let stop = &self.tasks[task];
            load += stop.demand;
            if load > self.capacity + EPSILON {
                fail(Fault::Capacity { route, task, load, capacity: self.capacity });
            }
            let arrival = now + self.distance(from, task) / self.speed;
            if arrival > stop.due + EPSILON {
                fail(Fault::Late { route, task, arrival, due: stop.due });
            }
            now = arrival.max(stop.ready) + stop.service;
            from = task;
        }
        let arrival = now + self.distance(from, 0) / self.speed;
        if arrival > self.tasks[0].due + EPSILON {
            fail(Fault::Late { route, task: 0, arrival, due: self.tasks[0].due });
        }
    }

    /// Whether a single route respects capacity and time windows. Pairing and precedence are up to the caller.
    pub(super) fn is_feasible(&self, route: &[usize]) -> bool {
        let mut is_feasible = true;
        self.check_route(0, route, |_| is_feasible = false);
        is_feasible
    }
}
