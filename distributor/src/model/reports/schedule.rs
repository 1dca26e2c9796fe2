//! When reports are sent: the schedule and the time zone in a subscription's `delivery_preferences`.

use clock::Timestamp;
use error::{Error, Result};
use jiff::tz::TimeZone;
use schedule::{InvalidPattern, Schedule};

pub(crate) fn time_zone(name: &str) -> Result<TimeZone> {
    schedule::time_zone(name).map_err(|error| Error::invalid("delivery_preferences.timezone", error.to_string()))
}

/// Validates a pattern that is not stored yet.
pub(crate) fn check_pattern(pattern: &str) -> Result<()> {
    Schedule::new(pattern).map(drop).map_err(|error| invalid(&error))
}

/// Reads a subscription's pattern and the name of its zone.
pub(crate) fn parse(pattern: &str, zone: &str) -> Result<Schedule> {
    let schedule = Schedule::stored(pattern).map_err(|error| invalid(&error))?;
    Ok(schedule.in_zone(time_zone(zone)?))
}

fn invalid(error: &InvalidPattern) -> Error {
    Error::invalid("delivery_preferences.schedule", error.to_string())
}

/// A warning for each part of the pattern that likely means something other than intended.
pub(crate) fn warnings(schedule: &Schedule, now: Timestamp) -> Vec<String> {
    let with_times = |doubt: String| {
        let times: Vec<String> = schedule.after(now).take(3).map(|at| at.to_string()).collect();
        format!("delivery_preferences.schedule {doubt}; the next reports are at {}", times.join(", "))
    };
    schedule.doubts().into_iter().map(with_times).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_name_their_field_and_warnings_the_next_times() {
        for (pattern, zone, field) in [("7 o'clock", "UTC", "schedule"), ("0 7 * * *", "Rome", "timezone")] {
            let error = parse(pattern, zone).unwrap_err();
            assert_eq!(error.field(), Some(&*format!("delivery_preferences.{field}")));
        }
        let warning = warnings(&parse("*/90 * * * *", "UTC").unwrap(), Timestamp::EPOCH).concat();
        assert!(warning.contains("at 1970-01-01T01:00:00Z, 1970-01-01T02:00:00Z"), "{warning}");
    }

    #[test]
    fn a_listed_time_has_one_report_when_clocks_change() {
        let schedule = parse("0 30 2,14 * * *", "Europe/Rome").unwrap();
        // A late report or a change of the subscription asks for the next time at any moment.
        for (day, now, next) in [
            ("03-29", "00:00:00", "01:00:00"),
            ("03-29", "00:59:59", "01:00:00"),
            ("03-29", "01:00:00", "12:30:00"),
            ("10-25", "00:00:00", "00:30:00"),
            ("10-25", "00:30:00", "13:30:00"),
            ("10-25", "00:59:59", "13:30:00"),
            ("10-25", "01:10:00", "13:30:00"),
        ] {
            let [now, next] = [now, next].map(|time| {
                let at: jiff::Timestamp = format!("2026-{day}T{time}Z").parse().unwrap();
                Timestamp::from_millis(at.as_millisecond())
            });
            assert_eq!(schedule.next(now), Some(next), "{now}");
        }
    }
}
