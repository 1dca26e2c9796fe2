//! When a drone is written, and for how long it has moved by then. Pure, so that the flight simulation runs it too.
//!
//! With a report interval, a drone is written when it begins a [`Course`], when that ends, and once per interval in between. Its record
//! remains the source of truth: an aborted course loses its unwritten distance and battery use together, so whatever another
//! process has decided from the record still holds.

use std::f64::consts::GOLDEN_RATIO;

use domain::drone::number_of;

use crate::motion::Course;

/// Most ticks of delay that a drone catches up in one step: those of a second, but at least three.
#[must_use]
pub(crate) fn catch_up_ticks(tick_sec: f64) -> f64 {
    (1.0 / tick_sec).max(3.0)
}

/// The reports of one drone. All times are steady seconds.
#[derive(Debug, Clone)]
pub struct Schedule {
    tick_sec: f64,
    /// `None`: every tick.
    interval_sec: Option<f64>,
    /// The drone's offset within any interval, 0 to 1. It keeps a fleet from reporting all at once after a start or an outage.
    phase: f64,
    course: Option<Course>,
    moved_sec: f64,
    due_sec: f64,
}

impl Schedule {
    /// For the drone `id`, which has been at rest until `now_sec`. Without `interval_sec` it reports in every tick.
    #[must_use]
    pub fn new(id: &str, tick_sec: f64, interval_sec: Option<f64>, now_sec: f64) -> Self {
        Self {
            tick_sec,
            interval_sec,
            // Its multiples spread evenly between two whole numbers, however many there are.
            phase: (f64::from(number_of(id).unwrap_or(0)) * GOLDEN_RATIO).fract(),
            course: None,
            moved_sec: now_sec,
            due_sec: now_sec,
        }
    }

    /// Marks the record as current at `now_sec`. The drone continues with `course`, or is at rest.
    pub fn begin(&mut self, course: Option<Course>, now_sec: f64) {
        (self.course, self.moved_sec) = (course, now_sec);
        self.due_sec = course.zip(self.interval_sec).map_or(now_sec, |(course, interval_sec)| {
            (now_sec + course.ticks * self.tick_sec).min(self.next_due_sec(now_sec, interval_sec))
        });
    }

    /// For how many ticks a drone whose record leads to `course` has to be moved; `None` while no report is due.
    #[must_use]
    pub fn ticks(&self, course: Option<Course>, now_sec: f64) -> Option<f64> {
        let elapsed = ((now_sec - self.moved_sec) / self.tick_sec).max(0.0);
        if self.interval_sec.is_some() && (course.is_none() || course != self.course) {
            return Some(elapsed.min(1.0));
        }
        let planned = (self.due_sec - self.moved_sec) / self.tick_sec;
        (now_sec >= self.due_sec).then(|| elapsed.min(planned + catch_up_ticks(self.tick_sec)))
    }

    /// Makes the next report due by `now_sec`.
    pub(crate) fn make_due(&mut self, now_sec: f64) {
        self.due_sec = self.due_sec.min(now_sec);
    }

    /// The time of the next report. For a drone at rest, the time of its last check.
    pub(crate) const fn due_sec(&self) -> f64 {
        self.due_sec
    }

    /// When something that is done `every_sec` is next due after `last_sec`.
    pub(crate) fn next_due_sec(&self, last_sec: f64, every_sec: f64) -> f64 {
        match self.interval_sec {
            Some(_) => ((last_sec / every_sec - self.phase).floor() + 1.0 + self.phase) * every_sec,
            None => last_sec + every_sec,
        }
    }
}
