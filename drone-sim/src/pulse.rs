//! A heartbeat for the whole process, so that gateways notice a stopped simulator within seconds even if no drone moves.
//!
//! Each standing drone reports only every [`HEARTBEAT_SEC`](domain::drone::HEARTBEAT_SEC). When the whole process has written nothing for
//! [`PULSE_SEC`], one drone reports early, and every report announces that in `next_report_at`. This costs at most one write per pulse,
//! however large the fleet is.

use domain::drone::Drone;

use crate::clock::Now;

/// The longest time without any report, seconds.
const PULSE_SEC: f64 = 2.0;

/// When the next report is due.
#[derive(Debug)]
pub(crate) struct Pulse {
    tick_sec: f64,
    /// When a record was last written, steady seconds.
    written_sec: Option<f64>,
}

impl Pulse {
    pub(crate) fn new(tick_sec: f64) -> Self {
        Self { tick_sec, written_sec: None }
    }

    /// The drone that reports early, if that is due: an active one if there is any, because parked drones may be silent.
    pub(crate) fn choose<'a>(&self, drones: impl Iterator<Item = &'a Drone>, now: Now) -> Option<&'a Drone> {
        if self.written_sec.is_some_and(|sec| now.steady_sec - sec < PULSE_SEC) {
            return None;
        }
        let seen_at = |drone: &Drone| drone.seen_at.unwrap_or(0.0);
        drones.filter(|drone| drone.is_simulated(now.unix_sec)).min_by(|a, b| {
            let active_first = b.status.is_active().cmp(&a.status.is_active());
            active_first.then(seen_at(a).total_cmp(&seen_at(b)))
        })
    }

    /// The latest time of the report that follows one at `now`, Unix seconds.
    pub(crate) fn next_report_at(&self, now: Now) -> f64 {
        now.unix_sec + PULSE_SEC + self.tick_sec
    }

    pub(crate) fn record_write(&mut self, now: Now) {
        self.written_sec = Some(now.steady_sec);
    }
}
