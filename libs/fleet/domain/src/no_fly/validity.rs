//! When a no-fly zone applies.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const DAY_SEC: f64 = 86_400.0;
const WEEK_SEC: f64 = 7.0 * DAY_SEC;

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

impl Period {
    /// Whether the zone applies at some moment from `begin` to `end`, Unix seconds.
    #[must_use]
    pub fn meets(&self, begin: f64, end: f64) -> bool {
        let begin = self.from.map_or(begin, |from| from.max(begin));
        let end = self.until.map_or(end, |until| until.min(end));
        begin <= end && (self.weekly.is_empty() || self.weekly.iter().any(|window| window.meets(begin, end)))
    }
}

impl WeeklyWindow {
    fn meets(&self, begin: f64, end: f64) -> bool {
        self.days.iter().any(|day| {
            // Unix time began on a Thursday.
            let days = f64::from(*day as u8) - f64::from(Weekday::Thu as u8);
            let first = days * DAY_SEC + f64::from(self.start_sec) - f64::from(self.utc_offset_sec);
            let latest = first + ((end - first) / WEEK_SEC).floor() * WEEK_SEC;
            latest + f64::from(self.duration_sec) >= begin
        })
    }
}
