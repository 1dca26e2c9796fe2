//! Recurring times: a cron pattern in a time zone.

use croner::Cron;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use requests::Refusal;
use requests::checks::show_time;

/// The fields of a pattern without seconds and years.
const USUAL_FIELDS: usize = 5;

/// A pattern such as `0 7 * * *`, and its time zone.
#[derive(Debug, Clone)]
pub(super) struct Schedule {
    cron: Cron,
    zone: TimeZone,
    fields: usize,
}

/// Finds a time zone by its name in the IANA database, such as `Europe/Rome`.
pub(super) fn time_zone(name: &str) -> Result<TimeZone, Refusal> {
    TimeZone::get(name).map_err(|error| {
        let issue = format!("{name:?}: {error}; expected a name such as Europe/Rome");
        Refusal::invalid("delivery_preferences.timezone", issue)
    })
}

impl Schedule {
    /// Reads a pattern and the name of its zone.
    pub(super) fn new(pattern: &str, zone: &str) -> Result<Self, Refusal> {
        let cron = pattern.parse().map_err(|error| {
            let issue =
                format!("{pattern:?}: {error}; expected minute, hour, day, month and weekday, such as 0 7 * * *");
            Refusal::invalid("delivery_preferences.schedule", issue)
        })?;
        Ok(Self {
            cron,
            zone: time_zone(zone)?,
            fields: pattern.split_whitespace().count(),
        })
    }

    /// A warning if the pattern has more than five fields. Schedulers disagree on whether a sixth means seconds or years.
    pub(super) fn warning(&self, now: i64) -> Option<String> {
        (self.fields > USUAL_FIELDS).then(|| {
            let times = std::iter::successors(self.next(now), |at| self.next(*at));
            let times: Vec<String> = times.take(3).map(show_time).collect();
            format!(
                "delivery_preferences.schedule has {} fields, so the first means seconds, not minutes; the next reports are at {}",
                self.fields,
                times.join(", ")
            )
        })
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
