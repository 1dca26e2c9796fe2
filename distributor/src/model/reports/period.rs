//! The `report_period` of a report on demand.

use std::ops::Range;

use clock::Timestamp;
use error::{Error, Result};
use jiff::civil::Date;
use jiff::tz::TimeZone;

/// Reads `2026-12` or `2026-12-01`: a month or a day by the clocks of `zone`.
pub(crate) fn month_or_day(text: &str, zone: &TimeZone) -> Result<Range<Timestamp>> {
    parse(text, zone).ok_or_else(|| {
        let issue = format!("{text:?}; expected a month or a day, such as 2026-12 or 2026-12-01");
        Error::invalid("report_period", issue)
    })
}

fn parse(text: &str, zone: &TimeZone) -> Option<Range<Timestamp>> {
    let (first, last) = match text.len() {
        7 => {
            let first: Date = format!("{text}-01").parse().ok()?;
            (first, first.last_of_month())
        }
        10 => {
            let day: Date = text.parse().ok()?;
            (day, day)
        }
        _ => return None,
    };
    let start = |day: Date| {
        let midnight = day.to_zoned_datetime(zone.clone()).ok()?;
        Some(Timestamp::from_millis(midnight.timestamp().as_millisecond()))
    };
    Some(start(first)?..start(last.tomorrow().ok()?)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn periods() {
        let days = |text: &str| {
            month_or_day(text, &TimeZone::UTC).map(|period| period.end.since(period.start).as_secs() / 86_400).ok()
        };
        assert_eq!(["2026-12", "2026-02", "2026-12-31"].map(days), [Some(31), Some(28), Some(1)]);
        assert_eq!(["2026-13", "2026", "2026-02-30", "December"].map(days), [None; 4]);
    }

    #[test]
    fn a_day_follows_the_clocks_of_its_zone() {
        let day = month_or_day("2026-10-25", &TimeZone::get("Europe/Rome").unwrap()).unwrap();
        assert_eq!([day.start, day.end].map(|at| at.to_string()), ["2026-10-24T22:00:00Z", "2026-10-25T23:00:00Z"]);
    }
}
