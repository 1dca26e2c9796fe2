//! Recurring times: a cron pattern in a time zone. Reports and workflows are scheduled with it.
//!
//! When clocks go forward, a fixed time in the gap moves to the end of the gap; when they go back, it occurs only the first time. An
//! interval, such as `*/15 * * * *`, follows real time instead.

use clock::Timestamp;
use croner::Cron;
use croner::parser::{CronParser, FixedTimeRule};
use jiff::ZonedDateTime;
use jiff::tz::TimeZone;

/// The fields of a pattern without seconds and years.
const USUAL_FIELDS: usize = 5;
/// The name of each field but the year, and how many values it has.
const FIELDS: [(&str, u16); 6] =
    [("second", 60), ("minute", 60), ("hour", 24), ("day", 31), ("month", 12), ("weekday", 7)];

/// A text is no cron pattern. The message has the text and what is expected.
#[derive(Debug, thiserror::Error)]
#[error("{0:?}: {1}; expected minute, hour, day, month and weekday, such as 0 7 * * *")]
pub struct InvalidPattern(String, String);

/// A text names no time zone. The message has the text and what is expected.
#[derive(Debug, thiserror::Error)]
#[error("{0:?}: {1}; expected a name such as Europe/Rome")]
pub struct InvalidZone(String, String);

/// Finds a time zone by its name in the IANA database, such as `Europe/Rome`.
///
/// # Errors
/// There is no such zone.
pub fn time_zone(name: &str) -> Result<TimeZone, InvalidZone> {
    TimeZone::get(name).map_err(|error| InvalidZone(name.to_owned(), error.to_string()))
}

/// A pattern such as `0 7 * * *`, and its time zone.
#[derive(Debug, Clone)]
pub struct Schedule {
    cron: Cron,
    zone: TimeZone,
    pattern: String,
}

impl Schedule {
    /// Reads a pattern, whose times are in UTC until [`Self::in_zone`] sets another zone.
    ///
    /// # Errors
    /// It is no pattern.
    pub fn new(pattern: &str) -> Result<Self, InvalidPattern> {
        Self::read(pattern, pattern)
    }

    /// Like [`Self::new`], for a pattern that was accepted and stored. Such a pattern can have text between a weekday and a final `L`, as
    /// in `5#2L`, and then means the month's last such weekday.
    ///
    /// # Errors
    /// It is no pattern.
    pub fn stored(pattern: &str) -> Result<Self, InvalidPattern> {
        let mut fields: Vec<String> = pattern.split_whitespace().map(str::to_uppercase).collect();
        let weekday_field = USUAL_FIELDS - usize::from(fields.len() <= USUAL_FIELDS);
        if let Some(weekdays) = fields.get_mut(weekday_field) {
            let plain = |entry: &str| match entry.split_once(['#', 'L']) {
                Some((weekday, _)) if entry.ends_with('L') => format!("{weekday}#L"),
                _ => entry.to_owned(),
            };
            *weekdays = weekdays.split(',').map(plain).collect::<Vec<_>>().join(",");
        }
        Self::read(pattern, &fields.join(" "))
    }

    fn read(pattern: &str, meaning: &str) -> Result<Self, InvalidPattern> {
        // When clocks change, a list or range such as `30 2,14 * * *` counts as fixed times, as in Vixie cron.
        let cron = CronParser::builder().fixed_time_rule(FixedTimeRule::NoWildcard).build().parse(meaning);
        Ok(Self {
            cron: cron.map_err(|error| InvalidPattern(pattern.to_owned(), error.to_string()))?,
            zone: TimeZone::UTC,
            pattern: pattern.to_owned(),
        })
    }

    /// The same pattern on the clocks of `zone`.
    #[must_use]
    pub fn in_zone(self, zone: TimeZone) -> Self {
        Self { zone, ..self }
    }

    /// The pattern as it was written.
    #[must_use]
    pub fn pattern(&self) -> &str {
        &self.pattern
    }

    /// Each part of the pattern that likely means something other than intended. The texts continue a sentence about the pattern.
    #[must_use]
    pub fn doubts(&self) -> Vec<String> {
        let (fields, mut doubts) = (self.pattern.split_whitespace(), Vec::new());
        // Schedulers disagree on whether a sixth field means seconds or years.
        let count = fields.clone().count();
        let has_seconds = count > USUAL_FIELDS;
        if has_seconds {
            doubts.push(format!("has {count} fields, so the first means seconds, not minutes"));
        }
        for (field, (name, values)) in fields.zip(&FIELDS[usize::from(!has_seconds)..]) {
            let mut steps = field.split(',').filter_map(|part| part.split_once('/')?.1.parse::<u16>().ok());
            if let Some(step) = steps.find(|step| step > values) {
                doubts.push(format!(
                    "has the step {step} in the {name} field, which has only {values} values, so only the first one matches"
                ));
            }
        }
        let days = &self.cron.pattern;
        if !(days.is_dom_wildcard() || days.is_dow_wildcard() || days.matches_dom_and_dow()) {
            let advice = "to require both, put + before the weekday, as in 0 7 1-7 * +MON";
            doubts.push(format!("has both a day and a weekday, so it matches whenever either does; {advice}"));
        }
        doubts
    }

    /// The first time after this one. None if there is none.
    #[must_use]
    pub fn next(&self, after: Timestamp) -> Option<Timestamp> {
        let next = self.cron.find_next_occurrence(&self.local_second(after)?, false);
        next.ok().as_ref().map(instant)
    }

    /// The times after this one, earliest first.
    pub fn after(&self, after: Timestamp) -> impl Iterator<Item = Timestamp> {
        std::iter::successors(self.next(after), |at| self.next(*at))
    }

    /// The times up to and including this one, latest first.
    pub fn until(&self, until: Timestamp) -> impl Iterator<Item = Timestamp> {
        let previous = |at: Timestamp, is_included: bool| {
            let found = self.cron.find_previous_occurrence(&self.local_second(at)?, is_included);
            found.ok().as_ref().map(instant)
        };
        std::iter::successors(previous(until, true), move |at| previous(*at, false))
    }

    fn local_second(&self, at: Timestamp) -> Option<ZonedDateTime> {
        let second = jiff::Timestamp::from_second(at.as_millis().div_euclid(1_000)).ok()?;
        Some(second.to_zoned_datetime(self.zone.clone()))
    }
}

fn instant(local: &ZonedDateTime) -> Timestamp {
    Timestamp::from_millis(local.timestamp().as_millisecond())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> Timestamp {
        Timestamp::from_millis(text.parse::<jiff::Timestamp>().unwrap().as_millisecond())
    }

    #[test]
    fn clocks_that_change_are_followed_in_both_directions() {
        // In Rome, 02:00 to 03:00 is missing on 29 March 2026, and occurs twice on 25 October.
        for (pattern, day, expected) in [
            ("0 7 * * *", "03-29", &["05:00"][..]),
            ("0 7 * * *", "10-25", &["06:00"]),
            ("30 2 * * *", "03-29", &["01:00"]),
            ("30 2 * * *", "10-25", &["00:30"]),
            ("30 2,14 * * *", "03-29", &["01:00", "12:30"]),
            ("30 2,14 * * *", "10-25", &["00:30", "13:30"]),
            ("*/30 2 * * *", "03-29", &[]),
            ("*/30 2 * * *", "10-25", &["00:00", "00:30", "01:00", "01:30"]),
        ] {
            let rome = time_zone("Europe/Rome").unwrap();
            let schedule = Schedule::new(pattern).unwrap().in_zone(rome);
            let utc = |time: &str| at(&format!("2026-{day}T{time}:00Z"));
            let expected: Vec<_> = expected.iter().copied().map(utc).collect();
            let (start, end) = (Timestamp::from_millis(utc("00:00").as_millis() - 1), utc("20:00"));
            let forward: Vec<_> = schedule.after(start).take_while(|at| *at <= end).collect();
            let mut backward: Vec<_> = schedule.until(end).take_while(|at| *at > start).collect();
            backward.reverse();
            assert_eq!((&forward, &backward), (&expected, &expected), "{pattern} {day}");
        }
    }

    #[test]
    fn a_stored_pattern_keeps_its_meaning() {
        let times = |schedule: Schedule| schedule.after(Timestamp::EPOCH).take(9).collect::<Vec<_>>();
        for (stored, meant) in [
            ("0 7 * * 5#2L", "0 7 * * 5L"),
            ("0 7 * jul frill", "0 7 * 7 5L"),
            ("0 0 7 * JUL 1#1,3-5#2l", "0 7 * 7 1#1,3-5#L"),
            ("0 0 7 L * +5#9L *", "0 7 L * +5L"),
        ] {
            assert!(Schedule::new(stored).is_err(), "{stored}");
            assert_eq!(Schedule::stored(stored).unwrap().pattern(), stored);
            assert_eq!(times(Schedule::stored(stored).unwrap()), times(Schedule::new(meant).unwrap()), "{stored}");
        }
        for usual in ["@daily", " 0 7 L JUL * ", "0 7 * * 5#2", "0 7 * * 5L", "0 0 7 L JUL ?"] {
            assert_eq!(times(Schedule::stored(usual).unwrap()), times(Schedule::new(usual).unwrap()), "{usual}");
        }
    }

    #[test]
    fn mistakes_are_found() {
        let read = Schedule::new;
        assert!(read("7 o'clock").unwrap_err().to_string().contains("expected minute"));
        assert!(time_zone("Rome").unwrap_err().to_string().contains("expected a name"));
        assert_eq!(read("0 0 30 2 *").unwrap().next(Timestamp::EPOCH), None, "30 February");
        for (pattern, expected) in [
            ("*/90 * * * *", "step 90 in the minute field"),
            ("0 5,*/36 * * *", "step 36 in the hour field"),
            ("0 0 0 */45 * *", "step 45 in the day field"),
            ("0 7 * * * *", "the first means seconds"),
            ("0 7 1-7 * MON", "both a day and a weekday"),
            ("0 0 7 */2 * 1-5", "both a day and a weekday"),
        ] {
            let doubts = read(pattern).unwrap().doubts().join("\n");
            assert!(doubts.contains(expected), "{doubts}");
        }
        let first_monday = read("0 7 1-7 * +MON").unwrap().next(at("2026-01-06T00:00:00Z"));
        assert_eq!(first_monday, Some(at("2026-02-02T07:00:00Z")));
        for pattern in
            ["*/15 * * * *", "*/60 */24 * * *", "@daily", "@weekly", "0 7 ? * MON", "0 7 1 * *", "0 7 1-7 * +MON"]
        {
            assert!(read(pattern).unwrap().doubts().is_empty(), "{pattern}");
        }
    }
}
