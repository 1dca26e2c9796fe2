//! When a no-fly zone applies.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const DAY_SEC: f64 = 86_400.0;
const WEEK_SEC: f64 = 7.0 * DAY_SEC;

/// The years 1 to 9999 in any time zone, which authorities use for "always". A time in milliseconds lies beyond.
const TIMES: std::ops::RangeInclusive<f64> = -62_135_683_200.0..=253_402_387_200.0;

/// A span of time in which a zone applies.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Period {
    /// Its start, Unix seconds; absent if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64")]
    pub from: Option<f64>,
    /// Its end, Unix seconds; absent if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64")]
    pub until: Option<f64>,
    /// The hours of the week in which the zone applies; absent means all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub weekly: Vec<WeeklyWindow>,
}

/// The same hours on some days of each week.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WeeklyWindow {
    /// The days on which it begins.
    pub days: Vec<Weekday>,
    /// When it begins, in seconds after midnight.
    pub start_sec: u32,
    /// How long it lasts, in seconds. It may reach into the next day.
    pub duration_sec: u32,
    /// The offset from UTC of `days` and `start_sec`, in seconds.
    #[serde(default)]
    pub utc_offset_sec: i32,
}

/// A day of the week.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the names say it all")]
pub enum Weekday {
    Mon,
    Tue,
    Wed,
    Thu,
    Fri,
    Sat,
    Sun,
}

/// Why a period cannot be used. Each text begins with the field.
#[derive(Debug, Clone, Copy, PartialEq, thiserror::Error)]
pub enum PeriodError {
    /// A time that is not finite, or not in seconds.
    #[error("{field} is {got}; expected Unix seconds between the years 1 and 9999")]
    Time {
        /// `from` or `until`.
        field: &'static str,
        /// The given value.
        got: f64,
    },
    /// It ends before it starts.
    #[error("until is {until}; expected a time that is not before its start, {from}")]
    Order {
        /// Its start.
        from: f64,
        /// Its end.
        until: f64,
    },
    /// A number of a weekly window is out of range.
    #[error("weekly[{window}].{field} is {got}; expected {least} to {most}")]
    Window {
        /// Index of the window.
        window: usize,
        /// Which number.
        field: &'static str,
        /// The given value.
        got: i64,
        /// The minimum.
        least: i64,
        /// The maximum.
        most: i64,
    },
    /// A weekly window without days, or with more than a week has.
    #[error("weekly[{window}].days has {len} entries; expected 1 to 7")]
    Days {
        /// Index of the window.
        window: usize,
        /// Its days.
        len: usize,
    },
}

impl Period {
    pub(super) fn check(&self) -> Result<(), PeriodError> {
        for (field, time) in [("from", self.from), ("until", self.until)] {
            if let Some(got) = time.filter(|time| !TIMES.contains(time)) {
                return Err(PeriodError::Time { field, got });
            }
        }
        if let Some((from, until)) = self.from.zip(self.until).filter(|(from, until)| until < from) {
            return Err(PeriodError::Order { from, until });
        }
        (self.weekly.iter().enumerate()).try_for_each(|(index, window)| window.check(index))
    }

    /// Whether the zone applies at some moment from `begin` to `end`, Unix seconds.
    #[must_use]
    pub(crate) fn meets(&self, begin: f64, end: f64) -> bool {
        self.applies_until(begin, end).is_some()
    }

    /// The end of the last stretch of time that [meets](Self::meets) this span; infinite if it has none.
    pub(super) fn applies_until(&self, begin: f64, end: f64) -> Option<f64> {
        let begin = self.from.map_or(begin, |from| from.max(begin));
        let until = self.until.unwrap_or(f64::INFINITY);
        let end = until.min(end);
        if self.weekly.is_empty() || begin > end {
            return (begin <= end).then_some(until);
        }
        let ends = self.weekly.iter().flat_map(|window| window.latest_ends(end));
        ends.filter(|at| *at >= begin).reduce(f64::max).map(|at| at.min(until))
    }
}

impl WeeklyWindow {
    fn check(&self, window: usize) -> Result<(), PeriodError> {
        let len = self.days.len();
        if !(1..=7).contains(&len) {
            return Err(PeriodError::Days { window, len });
        }
        let day = 86_400;
        for (field, got, least, most) in [
            ("start_sec", i64::from(self.start_sec), 0, day - 1),
            ("duration_sec", i64::from(self.duration_sec), 1, 7 * day),
            ("utc_offset_sec", i64::from(self.utc_offset_sec), -day, day),
        ] {
            if !(least..=most).contains(&got) {
                return Err(PeriodError::Window { window, field, got, least, most });
            }
        }
        Ok(())
    }

    /// For each of its days, the end of the last window that has begun by `end`.
    fn latest_ends(&self, end: f64) -> impl Iterator<Item = f64> {
        self.days.iter().map(move |day| {
            // Unix time began on a Thursday.
            let days = f64::from(*day as u8) - f64::from(Weekday::Thu as u8);
            let first = days * DAY_SEC + f64::from(self.start_sec) - f64::from(self.utc_offset_sec);
            let latest = first + ((end - first) / WEEK_SEC).floor() * WEEK_SEC;
            latest + f64::from(self.duration_sec)
        })
    }
}
