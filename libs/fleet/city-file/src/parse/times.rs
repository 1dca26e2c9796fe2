//! Parses the times at which a zone applies. A time that cannot be represented exactly is widened.

use domain::no_fly::{Period, Weekday, WeeklyWindow};
use jiff::{Timestamp, civil};

use super::json::{Node, Object, normalise};
use crate::FEATURES_MAX;
use crate::error::Reason;
use crate::parsed::Surface;
use crate::report::NoteKind;

const HOUR_SEC: i32 = 3_600;
const DAY_SEC: i32 = 24 * HOUR_SEC;

/// How far the clocks of a place may be from its solar time, including summer time.
const CLOCKS_OFF_SEC: i32 = 3 * HOUR_SEC;

/// Maximum number of periods of a zone, and of daily periods of each.
pub(super) const PERIODS_MAX: usize = 64;

const DAYS: [(&str, Weekday); 7] = [
    ("mon", Weekday::Mon),
    ("tue", Weekday::Tue),
    ("wed", Weekday::Wed),
    ("thu", Weekday::Thu),
    ("fri", Weekday::Fri),
    ("sat", Weekday::Sat),
    ("sun", Weekday::Sun),
];

const INSTANT: &str = "a time such as 2030-05-17T08:00:00+02:00";
const TIME_OF_DAY: &str = "a time of day such as 08:00:00Z or 10:00+02:00";

/// Reads the times of one zone.
struct Times {
    /// How far local time may be from UTC there.
    slack_sec: i32,
    is_widened: bool,
}

/// Reads `valid_from` and `valid_until` of a plain feature.
pub(super) fn read_plain(surface: &mut Surface, properties: &Object<'_>) -> Result<(), Reason> {
    let (from, until) = (properties.get("valid_from"), properties.any(&["valid_until", "valid_to"]));
    let mut times = Times::at(surface);
    let period = times.period(from.as_ref(), until.as_ref())?;
    times.apply(vec![period], surface);
    Ok(())
}

/// Reads `applicability` of ED-269, or `limitedApplicability` of ED-318.
pub(super) fn read_applicability(surface: &mut Surface, zone: &Object<'_>) -> Result<(), Reason> {
    let Some(list) = zone.any(&["limitedApplicability", "applicability"]) else {
        return Ok(());
    };
    let mut times = Times::at(surface);
    let entries = list.one_or_more("periods of one zone", PERIODS_MAX)?;
    let periods = entries.iter().map(|entry| times.applicability(&entry.object()?));
    let periods = periods.collect::<Result<_, _>>()?;
    times.apply(periods, surface);
    Ok(())
}

/// For a zone that cannot be read: lets it apply until the latest time that it names, if each of its periods has an end.
pub(super) fn read_last_end(surface: &mut Surface, zone: &Object<'_>) {
    let mut times = Times::at(surface);
    let mut end = |period: &Object<'_>| {
        let is_limited = |flag: Node<'_>| !flag.is_true() && flag.text().is_none_or(|word| normalise(&word) == "no");
        let until = times.instant(&period.any(&["endDateTime", "valid_until", "valid_to"])?).ok()?.1;
        let from = period.any(&["startDateTime", "valid_from"]).map(|node| times.instant(&node));
        let last = from.transpose().ok()?.map_or(until, |from| from.1.max(until));
        period.get("permanent").is_none_or(is_limited).then_some(last)
    };
    let until = match zone.any(&["limitedApplicability", "applicability"]) {
        None => end(zone),
        Some(list) => {
            let entries = list.one_or_more("periods of one zone", FEATURES_MAX).unwrap_or_default();
            let ends: Option<Vec<f64>> = entries.iter().map(|entry| end(&entry.object().ok()?)).collect();
            ends.into_iter().flatten().reduce(f64::max)
        }
    };
    times.apply(vec![Period { until, ..Period::default() }], surface);
}

/// The end of validity of an ED-318 file as a whole, Unix seconds.
pub(super) fn end_of_data_set(collection: &Object<'_>) -> Option<f64> {
    let end = collection.get("metadata")?.object().ok()?.text("validTo")?;
    Some(seconds(end.parse().ok()?))
}

fn seconds(time: Timestamp) -> f64 {
    time.as_duration().as_secs_f64()
}

impl Times {
    #[expect(clippy::cast_possible_truncation, reason = "a longitude is at most 180")]
    fn at(surface: &Surface) -> Self {
        let hours = (surface.corners().next().map_or(180.0, |corner| corner.lon.abs()) / 15.0).round() as i32;
        Self { slack_sec: (hours * HOUR_SEC + CLOCKS_OFF_SEC).min(14 * HOUR_SEC), is_widened: false }
    }

    fn apply(self, periods: Vec<Period>, surface: &mut Surface) {
        if !periods.contains(&Period::default()) {
            surface.valid = periods;
        }
        if self.is_widened {
            surface.remarks.insert(NoteKind::TimesWidened);
        }
    }

    fn applicability(&mut self, entry: &Object<'_>) -> Result<Period, Reason> {
        let (from, until) = (entry.get("startDateTime"), entry.get("endDateTime"));
        let mut period = self.period(from.as_ref(), until.as_ref())?;
        if let Some(schedule) = entry.any(&["schedule", "dailyPeriod"]) {
            let days = schedule.one_or_more("daily periods of one period", PERIODS_MAX)?;
            let windows = days.iter().map(|day| self.window(&day.object()?));
            // One entry without limits makes the others pointless.
            period.weekly = windows.collect::<Result<Option<_>, _>>()?.unwrap_or_default();
        }
        let permanent = entry.get("permanent");
        if permanent.is_some_and(|flag| flag.is_true() || flag.text().is_some_and(|word| normalise(&word) == "yes")) {
            self.is_widened |= period != Period::default();
            return Ok(Period::default());
        }
        Ok(period)
    }

    fn period(&mut self, from: Option<&Node<'_>>, until: Option<&Node<'_>>) -> Result<Period, Reason> {
        // Files say "for ever" with the last day of the year 9999, which is beyond a timestamp's range.
        let until = until.filter(|node| !node.text().is_some_and(|text| text.starts_with("9999-")));
        let period = Period {
            from: from.map(|node| self.instant(node)).transpose()?.map(|span| span.0),
            until: until.map(|node| self.instant(node)).transpose()?.map(|span| span.1),
            weekly: Vec::new(),
        };
        match (period.from, period.until, until) {
            (Some(from), Some(until), Some(node)) if until < from => Err(node.invalid("a time after the start")),
            _ => Ok(period),
        }
    }

    /// The earliest and the latest time that `node` may mean, Unix seconds.
    fn instant(&mut self, node: &Node<'_>) -> Result<(f64, f64), Reason> {
        // QGIS writes dates with slashes.
        let text = node.text().unwrap_or_default().replace('/', "-");
        if let Ok(exact) = text.parse() {
            return Ok((seconds(exact), seconds(exact)));
        }
        let local: civil::DateTime = text.parse().map_err(|_| node.invalid(INSTANT))?;
        let as_utc = local.duration_since(civil::date(1970, 1, 1).at(0, 0, 0, 0)).as_secs_f64();
        let length_sec = if text.contains(':') { 0 } else { DAY_SEC };
        self.is_widened = true;
        Ok((as_utc - f64::from(self.slack_sec), as_utc + f64::from(length_sec + self.slack_sec)))
    }

    /// A daily period; `None` if it has no limits.
    fn window(&mut self, daily: &Object<'_>) -> Result<Option<WeeklyWindow>, Reason> {
        let days = days(daily)?;
        let time = |key| daily.get(key).map(|node| time_of_day(&node)).transpose();
        let event = |key| daily.text(key).map(|word| normalise(&word));
        let events = (event("startEvent"), event("endEvent"));
        let (start, duration_sec, is_exact) = match (time("startTime")?, time("endTime")?, events) {
            (Some(start), Some(end), (None, None)) => {
                let utc = |time: &TimeOfDay| time.sec - time.offset_sec.unwrap_or(0);
                // An end at or before the start is on the next day.
                let duration_sec = (utc(&end) - utc(&start) - 1).rem_euclid(DAY_SEC) + 1;
                (start, duration_sec, start.offset_sec.and(end.offset_sec).is_some())
            }
            (None, None, (None, None)) if days.len() == DAYS.len() => return Ok(None),
            (None, None, (None, None)) => (TimeOfDay::default(), DAY_SEC, false),
            (_, _, (start, end)) => {
                let is_daylight =
                    matches!(start.as_deref(), Some("bmct" | "sr")) && matches!(end.as_deref(), Some("ss" | "eect"));
                (TimeOfDay::default(), if is_daylight { DAY_SEC } else { 2 * DAY_SEC }, false)
            }
        };
        self.is_widened |= !is_exact;
        let slack_sec = if is_exact { 0 } else { self.slack_sec };
        // A start at 24:00 becomes one second earlier.
        let start_sec = start.sec.min(DAY_SEC - 1);
        Ok(Some(WeeklyWindow {
            days,
            start_sec: start_sec.unsigned_abs(),
            duration_sec: (start.sec - start_sec + duration_sec + 2 * slack_sec).unsigned_abs(),
            // A larger offset makes the window begin earlier.
            utc_offset_sec: start.offset_sec.unwrap_or(slack_sec),
        }))
    }
}

/// The days of a daily period; all of them if it names none.
fn days(daily: &Object<'_>) -> Result<Vec<Weekday>, Reason> {
    let nodes = daily.get("day").map(|list| list.one_or_more("days", PERIODS_MAX)).transpose()?;
    let mut words = Vec::new();
    for node in nodes.unwrap_or_default() {
        let word = normalise(&node.text().unwrap_or_default());
        if word != "any" && !DAYS.iter().any(|(name, _)| *name == word) {
            return Err(node.invalid("MON, TUE, WED, THU, FRI, SAT, SUN or ANY"));
        }
        words.push(word);
    }
    let is_named = |name: &str| words.is_empty() || words.iter().any(|word| word == name || word == "any");
    Ok(DAYS.into_iter().filter_map(|(name, day)| is_named(name).then_some(day)).collect())
}

#[derive(Debug, Clone, Copy, Default)]
struct TimeOfDay {
    /// Seconds after midnight.
    sec: i32,
    offset_sec: Option<i32>,
}

fn time_of_day(node: &Node<'_>) -> Result<TimeOfDay, Reason> {
    let text = node.text().unwrap_or_default().to_ascii_uppercase();
    // Some files give a whole date.
    let text = text.rsplit('T').next().unwrap_or_default();
    let (time, offset) = text.split_at(text.find(['Z', '+', '-']).unwrap_or(text.len()));
    let is_midnight = time.strip_prefix("24:00").is_some_and(|rest| rest.trim_matches([':', '0', '.']).is_empty());
    let sec = match time.parse::<civil::Time>() {
        Ok(time) => i32::from(time.hour()) * HOUR_SEC + i32::from(time.minute()) * 60 + i32::from(time.second()),
        Err(_) if is_midnight => DAY_SEC,
        Err(_) => return Err(node.invalid(TIME_OF_DAY)),
    };
    let offset_sec = Some(offset).filter(|offset| !offset.is_empty()).map(|offset| {
        let midnight = format!("1970-01-01T00:00{offset}").parse::<Timestamp>().ok();
        let sec = midnight.and_then(|midnight| i32::try_from(-midnight.as_second()).ok());
        sec.ok_or_else(|| node.invalid(TIME_OF_DAY))
    });
    let offset_sec = offset_sec.transpose()?;
    Ok(TimeOfDay { sec, offset_sec })
}
