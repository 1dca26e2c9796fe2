//! Measures how fast a drone gets on with its task. This shows a wrong forecast long before it is a fault.

use domain::drone::Drone;
use domain::geo::Point;

use crate::rules::Rules;

/// The shortest measurement, seconds. A shorter one would mostly show when the reports were read.
const WINDOW_SEC: f64 = 2.0;

/// A charge is measured for at least the planned time of this gain, because readings may be whole percents.
const WINDOW_PCT: f64 = 4.0;

/// What a drone has to get on with.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Task {
    Rest,
    /// To this place, or to the nearest charger. Loading and unloading there are part of it.
    Fly(Option<Point>),
    Charge,
}

/// A measurement, with the time, position and battery at its start.
#[derive(Debug)]
pub(super) struct Progress {
    task: Task,
    since: f64,
    pos: Point,
    battery_pct: f64,
    /// The real speed as a share of the planned one; 1 until it is known.
    pub(super) rate: f64,
}

impl Progress {
    pub(super) const fn new(task: Task, drone: &Drone, now: f64) -> Self {
        Self { task, since: now, pos: drone.pos, battery_pct: drone.battery, rate: 1.0 }
    }

    /// Notes a report that was read at `now`, Unix seconds.
    pub(super) fn note(&mut self, task: Task, drone: &Drone, now: f64, rules: &Rules) {
        let elapsed_sec = now - self.since;
        let planned_pct = elapsed_sec * rules.pace.charge_pct_per_sec;
        match task {
            _ if task != self.task || elapsed_sec < 0.0 => *self = Self::new(task, drone, now),
            Task::Fly(_) if elapsed_sec >= WINDOW_SEC => {
                let planned_km = rules.pace.minutes(elapsed_sec) * rules.pace.km_per_min(drone.kind);
                *self = Self { rate: self.pos.distance_km(drone.pos) / planned_km, ..Self::new(task, drone, now) };
            }
            Task::Charge if elapsed_sec >= WINDOW_SEC && planned_pct >= WINDOW_PCT => {
                self.rate = (drone.battery - self.battery_pct).max(0.0) / planned_pct;
            }
            _ => {}
        }
    }
}
