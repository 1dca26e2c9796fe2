//! Times and periods as people in a time zone read them.

use std::time::Duration;

use clock::Timestamp;
use jiff::ZonedDateTime;
use jiff::tz::TimeZone;

use super::report::Period;

/// Shorter periods are named with their seconds.
const SHORT_PERIOD: Duration = Duration::from_mins(5);

pub(crate) fn local(at: Timestamp, zone: &TimeZone) -> ZonedDateTime {
    let at = jiff::Timestamp::from_millisecond(at.as_millis()).unwrap_or(jiff::Timestamp::MAX);
    at.to_zoned_datetime(zone.clone())
}

/// RFC 3339. The offset tells apart the hour that occurs twice in autumn.
pub(crate) fn with_offset(at: Timestamp, zone: &TimeZone) -> String {
    local(at, zone).strftime("%Y-%m-%dT%H:%M:%S%:z").to_string()
}

/// The name of a period.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct PeriodName {
    /// Such as `2026-12`, `2026-12-01` or `2026-12-01 07:00 to 2026-12-02 07:00`.
    pub(crate) text: String,
    /// The same for a file name.
    pub(crate) slug: String,
}

impl PeriodName {
    pub(crate) fn new(period: Period, zone: &TimeZone) -> Self {
        // A scheduled period ends a few seconds before the schedule's time, by which people know it.
        let (unit_ms, time) =
            if period.to.since(period.from) < SHORT_PERIOD { (1_000, "%H:%M:%S") } else { (60_000, "%H:%M") };
        let rounded = |at: Timestamp| at.as_millis().saturating_add(unit_ms / 2) / unit_ms * unit_ms;
        let [from, to] = [period.from, period.to].map(|at| local(Timestamp::from_millis(rounded(at)), zone));
        if let Some(name) = Self::of_whole_days(&from, &to) {
            return name;
        }
        let offset = if from.offset() == to.offset() { "" } else { " %:z" };
        let (shown, plain) = (format!("%Y-%m-%d {time}{offset}"), format!("%Y-%m-%dT{}", time.replace(':', "")));
        Self {
            text: format!("{} to {}", from.strftime(&shown), to.strftime(&shown)),
            slug: format!("{}_{}", from.strftime(&plain), to.strftime(&plain)),
        }
    }

    fn of_whole_days(from: &ZonedDateTime, to: &ZonedDateTime) -> Option<Self> {
        // Where the clocks change at midnight, a day may begin at 01:00.
        let begins_day = |at: &ZonedDateTime| at.start_of_day().is_ok_and(|start| start == *at);
        if from >= to || !begins_day(from) || !begins_day(to) {
            return None;
        }
        let (first, last) = (from.date(), to.date().yesterday().ok()?);
        let text = if first == last {
            first.to_string()
        } else if first.day() == 1 && last == first.last_of_month() {
            first.strftime("%Y-%m").to_string()
        } else {
            format!("{first} to {last}")
        };
        Some(Self { slug: text.replace(" to ", "_"), text })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn periods_are_named_by_the_clocks_of_their_zone() {
        let at = |text: &str| Timestamp::from_millis(text.parse::<jiff::Timestamp>().unwrap().as_millisecond());
        let rome = "Europe/Rome";
        for (zone, from, to, expected) in [
            (rome, "2026-10-24T22:00:00Z", "2026-10-25T23:00:00Z", "2026-10-25"),
            (rome, "2026-03-28T22:59:55Z", "2026-03-29T21:59:56Z", "2026-03-29"),
            (rome, "2026-02-28T23:00:00Z", "2026-03-31T22:00:00Z", "2026-03"),
            ("America/Santiago", "2026-09-06T04:00:00Z", "2026-09-07T03:00:00Z", "2026-09-06"),
            ("UTC", "2026-12-07T00:00:00Z", "2026-12-14T00:00:00Z", "2026-12-07 to 2026-12-13"),
            (rome, "2026-12-01T05:59:55Z", "2026-12-02T05:59:55Z", "2026-12-01 07:00 to 2026-12-02 07:00"),
            (
                rome,
                "2026-10-25T00:00:00Z",
                "2026-10-25T01:00:00Z",
                "2026-10-25 02:00 +02:00 to 2026-10-25 02:00 +01:00",
            ),
            ("UTC", "2026-12-01T00:00:00Z", "2026-12-01T00:00:09Z", "2026-12-01 00:00:00 to 2026-12-01 00:00:09"),
        ] {
            let (from, to) = (at(from), at(to));
            let name = PeriodName::new(Period { from, to }, &TimeZone::get(zone).unwrap());
            assert_eq!(name.text, expected);
            assert!(!name.slug.contains([' ', ':', '+']), "{}", name.slug);
        }
    }
}
