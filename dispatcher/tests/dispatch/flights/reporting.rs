//! Simulated drones under `DRONE_REPORT_SEC`. Such a drone is where its record says, so it moves only when drone-sim's schedule reports.

use drone_sim::motion::Course;
use drone_sim::schedule::Schedule;

#[derive(Debug)]
pub(super) struct Reporting {
    schedule: Schedule,
    course: Option<Course>,
    /// Whether it has moved since it was last steered.
    has_moved: bool,
}

impl Reporting {
    pub(super) fn new(schedule: Schedule) -> Self {
        Self { schedule, course: None, has_moved: false }
    }

    pub(super) fn steer(&mut self, course: Option<Course>, now: f64) {
        self.course = course;
        if std::mem::take(&mut self.has_moved) {
            self.schedule.begin(course, now);
        }
    }

    /// For how many steps it moves now; `None` between two reports.
    pub(super) fn advance(&mut self, now: f64) -> Option<f64> {
        let ticks = self.schedule.ticks(self.course, now)?;
        self.schedule.begin(None, now);
        self.has_moved = self.course.is_some();
        Some(ticks)
    }
}
