//! Recurring times: a cron pattern in a time zone.

use croner::Cron;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use requests::Refusal;

/// A pattern such as `0 7 * * *`, and its time zone.
#[derive(Debug, Clone)]
pub(super) struct Schedule {
    cron: Cron,
    zone: TimeZone,
}

impl Schedule {
    /// Reads a pattern. The names of zones are those of the IANA database, such as `Europe/Rome`.
    pub(super) fn new(pattern: &str, zone: &str) -> Result<Self, Refusal> {
        let refuse = |field: &str, given: &str, error: &dyn std::fmt::Display, expected: &str| {
            Refusal::invalid(
                format!("delivery_preferences.{field}"),
                format!("{given:?}: {error}; expected {expected}"),
            )
        };
        let cron = pattern.parse().map_err(|error| {
            refuse(
                "schedule",
                pattern,
                &error,
                "minute, hour, day, month and weekday, such as 0 7 * * *",
            )
        })?;
        let zone =
            TimeZone::get(zone).map_err(|error| refuse("timezone", zone, &error, "a name such as Europe/Rome"))?;
        Ok(Self { cron, zone })
    }

    /// The first time after this one, both in Unix milliseconds. None if there is none.
    pub(super) fn next(&self, after_ms: i64) -> Option<i64> {
        let after = Timestamp::from_millisecond(after_ms)
            .ok()?
            .to_zoned_datetime(self.zone.clone());
        let next = self.cron.find_next_occurrence(&after, false).ok()?;
        Some(next.timestamp().as_millisecond())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clocks_that_change_are_followed() {
        let ms = |text: &str| text.parse::<Timestamp>().unwrap().as_millisecond();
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
        assert_eq!(Schedule::new("0 0 30 2 *", "UTC").unwrap().next(0), None, "30 February");
    }
}
