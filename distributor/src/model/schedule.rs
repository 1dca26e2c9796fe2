//! Recurring times: a cron pattern in a time zone.

use clock::Timestamp;
use croner::Cron;
use error::{Error, Result};
use jiff::tz::TimeZone;

/// The fields of a pattern without seconds and years.
const USUAL_FIELDS: usize = 5;
/// The name of each field but the year, and how many values it has.
const FIELDS: [(&str, u16); 6] = [
    ("second", 60),
    ("minute", 60),
    ("hour", 24),
    ("day", 31),
    ("month", 12),
    ("weekday", 7),
];

/// A pattern such as `0 7 * * *`, and its time zone.
#[derive(Debug, Clone)]
pub(crate) struct Schedule {
    cron: Cron,
    zone: TimeZone,
    fields: Vec<String>,
}

/// Finds a time zone by its name in the IANA database, such as `Europe/Rome`.
pub(crate) fn time_zone(name: &str) -> Result<TimeZone> {
    TimeZone::get(name).map_err(|error| {
        let issue = format!("{name:?}: {error}; expected a name such as Europe/Rome");
        Error::invalid("delivery_preferences.timezone", issue)
    })
}

impl Schedule {
    /// Reads a pattern and the name of its zone.
    pub(crate) fn new(pattern: &str, zone: &str) -> Result<Self> {
        let cron = pattern.parse().map_err(|error| {
            let issue =
                format!("{pattern:?}: {error}; expected minute, hour, day, month and weekday, such as 0 7 * * *");
            Error::invalid("delivery_preferences.schedule", issue)
        })?;
        Ok(Self {
            cron,
            zone: time_zone(zone)?,
            fields: pattern.split_whitespace().map(str::to_owned).collect(),
        })
    }

    /// A warning for each part of the pattern that likely means something other than intended.
    pub(crate) fn warnings(&self, now: Timestamp) -> Vec<String> {
        let mut issues = Vec::new();
        // Schedulers disagree on whether a sixth field means seconds or years.
        let has_seconds = self.fields.len() > USUAL_FIELDS;
        if has_seconds {
            issues.push(format!(
                "has {} fields, so the first means seconds, not minutes",
                self.fields.len()
            ));
        }
        for (field, (name, values)) in self.fields.iter().zip(&FIELDS[usize::from(!has_seconds)..]) {
            let mut steps = field
                .split(',')
                .filter_map(|part| part.split_once('/')?.1.parse::<u16>().ok());
            if let Some(step) = steps.find(|step| step > values) {
                issues.push(format!(
                    "has the step {step} in the {name} field, which has only {values} values, so only the first one matches"
                ));
            }
        }
        let with_times = |issue: String| {
            let times = std::iter::successors(self.next(now), |at| self.next(*at));
            let times: Vec<String> = times.take(3).map(|at| at.to_string()).collect();
            format!(
                "delivery_preferences.schedule {issue}; the next reports are at {}",
                times.join(", ")
            )
        };
        issues.into_iter().map(with_times).collect()
    }

    /// The first time after this one. None if there is none.
    pub(crate) fn next(&self, after: Timestamp) -> Option<Timestamp> {
        let after = jiff::Timestamp::from_millisecond(after.as_millis()).ok()?;
        let next = self
            .cron
            .find_next_occurrence(&after.to_zoned_datetime(self.zone.clone()), false);
        Some(Timestamp::from_millis(next.ok()?.timestamp().as_millisecond()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clocks_that_change_are_followed() {
        let ms = |text: &str| Timestamp::from_millis(text.parse::<jiff::Timestamp>().unwrap().as_millisecond());
        let daily = Schedule::new("0 7 * * *", "Europe/Rome").unwrap();
        for (after, next) in [
            ("2026-10-24T04:59:59Z", "2026-10-24T05:00:00Z"),
            ("2026-10-24T05:00:00Z", "2026-10-25T06:00:00Z"),
            ("2026-03-28T12:00:00Z", "2026-03-29T05:00:00Z"),
        ] {
            assert_eq!(daily.next(ms(after)), Some(ms(next)), "after {after}");
        }
        for (pattern, zone, field) in [("7 o'clock", "UTC", "schedule"), ("0 7 * * *", "Rome", "timezone")] {
            let error = Schedule::new(pattern, zone).unwrap_err().to_string();
            assert!(error.contains(field) && error.contains("expected"), "{error}");
        }
        assert_eq!(
            Schedule::new("0 0 30 2 *", "UTC").unwrap().next(Timestamp::EPOCH),
            None,
            "30 February"
        );
    }

    #[test]
    fn a_step_beyond_its_field_is_warned_of() {
        let warnings = |pattern| {
            Schedule::new(pattern, "UTC")
                .unwrap()
                .warnings(Timestamp::EPOCH)
                .join("\n")
        };
        for (pattern, expected) in [
            ("*/90 * * * *", "step 90 in the minute field"),
            ("*/90 * * * *", "at 1970-01-01T01:00:00Z, 1970-01-01T02:00:00Z"),
            ("0 5,*/36 * * *", "step 36 in the hour field"),
            ("0 0 0 */45 * *", "step 45 in the day field"),
        ] {
            assert!(warnings(pattern).contains(expected), "{}", warnings(pattern));
        }
        for pattern in ["*/15 * * * *", "*/60 */24 * * *", "@daily"] {
            assert_eq!(warnings(pattern), "", "{pattern}");
        }
    }
}
