//! Decides whether a drone or the whole fleet is silent, without I/O or a clock.
//!
//! Silence is measured on the gateway's own monotonic clock, from the moment at which it saw a report, so drones' clocks do not matter. Time
//! in which the gateway could not see reports does not count.

use std::collections::BTreeMap;

use domain::no_fly::NoFly;
use kv_client::Version;

use super::tracked_drone::{DroneState, Forbidden, Now, TrackedDrone};

/// Most drones that are observed.
pub(super) const DRONES_MAX: usize = 10_000;
/// How late an announced report may be, seconds.
const LATE_MAX_SEC: f64 = 3.0;

/// Whether the fleet reports.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Activity {
    /// No drone has to report: the fleet is empty or parked.
    NotExpected,
    /// The gateway has not observed it for long enough.
    Unknown,
    /// A drone has reported in time, at these Unix seconds.
    Reported(f64),
    /// No drone has reported in time.
    Silent,
}

/// All drones, as one gateway has seen them.
#[derive(Debug)]
pub(super) struct Fleet {
    pub(super) drones: BTreeMap<String, TrackedDrone>,
    /// The longest time between two reports of a drone that announces none, seconds.
    silent_sec: f64,
    /// Since when the gateway has seen all reports, monotonic seconds.
    observed_sec: f64,
    /// The last report of any drone.
    last_report: Option<Now>,
}

impl Fleet {
    pub(super) fn new(silent_sec: f64, now: Now) -> Self {
        Self { drones: BTreeMap::new(), silent_sec, observed_sec: now.monotonic_sec, last_report: None }
    }

    /// Notes that reports may have been impossible or missed until `now`.
    pub(super) fn note_outage(&mut self, now: Now) {
        self.observed_sec = now.monotonic_sec;
    }

    /// For how long the gateway has seen all reports, seconds.
    pub(super) fn observed_for_sec(&self, now: Now) -> f64 {
        now.monotonic_sec - self.observed_sec
    }

    /// Adds a drone that is not known yet.
    pub(super) fn add(&mut self, id: &str, drone: TrackedDrone, now: Now) {
        if self.drones.len() < DRONES_MAX {
            self.last_report = drone.last_report_sec.map(|_| now).or(self.last_report);
            self.drones.insert(id.to_owned(), drone);
        }
    }

    /// Notes the record of a known drone, unless a newer one was noted. Returns false for an unknown drone.
    pub(super) fn update(&mut self, id: &str, version: &Version, state: impl FnOnce() -> DroneState, now: Now) -> bool {
        let Some(drone) = self.drones.get_mut(id) else {
            return false;
        };
        if !drone.knows(version) && drone.update(version, state(), now) {
            self.last_report = Some(now);
        }
        true
    }

    /// When any drone last reported, Unix seconds.
    pub(super) fn reported_at(&self) -> Option<f64> {
        let estimates = self.drones.values().filter_map(|drone| drone.reported_at);
        self.last_report.map(|at| at.unix_sec).or_else(|| estimates.max_by(f64::total_cmp))
    }

    /// Whether a drone that should report is overdue.
    pub(super) fn is_silent(&self, drone: &TrackedDrone, now: Now) -> bool {
        drone.expected_sec.is_some_and(|expected_sec| {
            let since_sec = expected_sec.max(self.observed_sec).max(drone.last_report_sec.unwrap_or(0.0));
            now.monotonic_sec - since_sec > self.silent_sec
        })
    }

    pub(super) fn activity(&self, now: Now) -> Activity {
        let expected = self.drones.values().filter_map(|drone| drone.expected_sec);
        let Some(expected_sec) = expected.min_by(f64::total_cmp) else {
            return Activity::NotExpected;
        };
        let last_report = self.last_report.filter(|at| at.monotonic_sec >= self.observed_sec);
        // After a start or an outage, the drones' programs need time to reconnect, whatever they have announced.
        let limit_sec = last_report.map_or(self.silent_sec, |_| self.limit_sec(now));
        let is_recent = |sec: f64| now.monotonic_sec - sec <= limit_sec;
        match last_report {
            Some(at) if is_recent(at.monotonic_sec) => Activity::Reported(at.unix_sec),
            _ if is_recent(expected_sec.max(self.observed_sec)) => Activity::Unknown,
            _ => Activity::Silent,
        }
    }

    /// The longest time that may pass without any report, seconds. The slowest drone decides.
    fn limit_sec(&self, now: Now) -> f64 {
        let has_recent_report =
            |drone: &TrackedDrone| drone.last_report_sec.is_some_and(|sec| now.monotonic_sec - sec <= self.silent_sec);
        let counts =
            |drone: &&TrackedDrone| has_recent_report(drone) || (drone.expected_sec.is_some() && drone.has_reported());
        let limit_sec = |drone: &TrackedDrone| drone.announced_sec.map_or(self.silent_sec, |sec| sec + LATE_MAX_SEC);
        let longest = self.drones.values().filter(counts).map(limit_sec).max_by(f64::total_cmp);
        longest.map_or(self.silent_sec, |sec| sec.min(self.silent_sec))
    }
}

/// Tests a drone's position against the zones that apply now, and against the fence.
pub(super) fn check_position(drone: &mut TrackedDrone, zones: &NoFly, now: Now) {
    let zone = drone.position().and_then(|pos| zones.applying_at(pos, now.unix_sec));
    let zone = zone.map(|zone| Forbidden::Zone(zone.name.clone()));
    let is_outside = drone.position().is_some_and(|pos| zones.is_outside_area(pos));
    drone.note_places(zone.into_iter().chain(is_outside.then_some(Forbidden::OutsideArea)), now);
}
