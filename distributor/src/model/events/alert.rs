//! The events of an alert: one when it begins, and one when it ends.

use clock::Timestamp;
use domain::alert::Alert;
use serde::Deserialize;

use super::order::timestamp;

const ALERT_ENDED: &str = "alert_ended";
/// The types of these events.
pub(crate) const ALERT_EVENTS: [&str; 6] = [
    "alert_fleet_silent",
    "alert_drone_in_no_fly_zone",
    "alert_parcel_lost",
    "alert_drone_lost",
    "alert_drone_stranded",
    ALERT_ENDED,
];
/// Those of a later generation.
pub(crate) const FLIGHT_ALERT_EVENTS: [&str; 2] = ["alert_drone_outside_area", "alert_mission_interrupted"];
/// Those of the generation after that.
pub(crate) const ORDER_ALERT_EVENTS: [&str; 1] = ["alert_order_late"];

/// The type of the event with which `alert` begins, if it has one.
pub(crate) fn start_type(alert: &Alert) -> Option<&'static str> {
    let mut names = ALERT_EVENTS.into_iter().chain(FLIGHT_ALERT_EVENTS).chain(ORDER_ALERT_EVENTS);
    names.find(|name| name.strip_prefix("alert_") == Some(alert.kind.name()))
}

/// Which of an alert's events exist already.
#[derive(Debug, Deserialize)]
pub(crate) struct Progress {
    has_begun: bool,
    ended_at: Option<Timestamp>,
}

impl Progress {
    /// The types and times of the events that are still to be created.
    pub(crate) fn new_events(&self, alert: &Alert) -> Vec<(&'static str, Timestamp)> {
        let start = start_type(alert).zip(alert.since);
        let end = alert.ended_at.map(|at| (ALERT_ENDED, at));
        let new = [start.filter(|_| !self.has_begun), end.filter(|_| self.ended_at.is_none())];
        new.into_iter().flatten().map(|(kind, at)| (kind, timestamp(at))).collect()
    }
}
