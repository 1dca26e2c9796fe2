//! Dates, times and periods in requests.

use std::ops::Range;
use std::time::Duration;

use clock::Timestamp;
use error::{Error, Result};

const DAY: Duration = Duration::from_hours(24);
/// The length of `2026-12-01`.
const DAY_BYTES: usize = 10;
const EXPECTED: &str = "expected a date such as 2026-12-01 or 2026-12-01T09:30:00Z";

/// What a text denotes.
#[derive(Debug, Clone, Copy)]
enum Moment {
    /// The whole day that starts then.
    Day(Timestamp),
    Instant(Timestamp),
}

/// Why a text denotes no time.
#[derive(Debug, Clone, Copy, thiserror::Error)]
enum DateError {
    #[error("{EXPECTED}")]
    Form,
    #[error("the time has no zone; expected Z or an offset such as +01:00 at its end")]
    NoZone,
    #[error(
        "a time has no zone, or an offset has lost its +, which a URL turns into a space; \
         expected a time such as 2026-12-01T09:30:00Z, or in a URL a day such as 2026-12-01%2B01:00"
    )]
    TimeOrOffset,
    #[error("there is no such day, time or offset from 1970 on; {EXPECTED}")]
    Impossible,
}

/// Reads a time with its zone, or the start of a day. A day without an offset is in UTC.
///
/// # Errors
/// [`Error::invalid`]
pub fn date(field: &str, text: &str) -> Result<Timestamp> {
    let (Moment::Day(time) | Moment::Instant(time)) = read(field, text)?;
    Ok(time)
}

/// Reads a period from two fields, each given with its name. A day as the end includes that day; a time as the end is
/// excluded, so that adjacent periods do not overlap. A missing field leaves its side open.
///
/// # Errors
/// [`Error::invalid`], also if the period ends before it starts.
pub fn period(
    (from_field, from): (&str, Option<&str>),
    (to_field, to): (&str, Option<&str>),
) -> Result<Range<Timestamp>> {
    let start = from.map_or(Ok(Timestamp::EPOCH), |from| date(from_field, from))?;
    let Some(to) = to else { return Ok(start..Timestamp::MAX) };
    let (end, is_reversed) = match read(to_field, to)? {
        Moment::Day(day) => (day + DAY, day + DAY <= start),
        Moment::Instant(end) => (end, end < start),
    };
    if is_reversed {
        let from = from.unwrap_or_default();
        let issue = format!("{to:?} is before {from_field}, {from:?}; expected the same or a later date");
        return Err(Error::invalid(to_field, issue));
    }
    Ok(start..end)
}

fn read(field: &str, text: &str) -> Result<Moment> {
    parse(&text.trim().to_ascii_uppercase()).map_err(|error| Error::invalid(field, format!("{text:?}; {error}")))
}

fn parse(text: &str) -> Result<Moment, DateError> {
    let (day, rest) = text.split_at_checked(DAY_BYTES).ok_or(DateError::Form)?;
    if !has_form(day, "0000-00-00") {
        return Err(DateError::Form);
    }
    // `2026-12-01 01:00` may be a time, or an offset whose `+` was decoded as a space.
    if [" 00:00", " 0000", " 00"].iter().any(|form| has_form(rest, form)) {
        return Err(DateError::TimeOrOffset);
    }
    let Some(time) = rest.strip_prefix(['T', ' ']) else {
        let zone = match rest.as_bytes().first() {
            None => "Z",
            Some(b'Z' | b'+' | b'-') => rest,
            Some(_) => return Err(DateError::Form),
        };
        return instant(day, "00:00", zone).map(Moment::Day);
    };
    let zone_at = time.find(['Z', '+', '-', ' ']).unwrap_or(time.len());
    let (clock, zone) = time.split_at(zone_at);
    instant(day, clock, zone).map(Moment::Instant)
}

fn instant(day: &str, clock: &str, zone: &str) -> Result<Timestamp, DateError> {
    let (whole, fraction) = clock.split_once('.').unwrap_or((clock, ""));
    let clock = if has_form(clock, "00:00") {
        format!("{clock}:00")
    } else if has_form(whole, "00:00:00") && fraction.bytes().all(|byte| byte.is_ascii_digit()) {
        clock.to_owned()
    } else {
        return Err(DateError::Form);
    };
    let text = format!("{day}T{clock}{}", offset(zone)?);
    let (ms, _) = text::time::rfc3339(text.as_bytes()).ok_or(DateError::Impossible)?;
    Ok(Timestamp::from_millis(ms.cast_signed()))
}

/// A zone as `Z`, `+01:00` or `+0100`.
fn offset(zone: &str) -> Result<String, DateError> {
    let zone = zone.trim_start();
    let (sign, digits) = match zone.strip_prefix('-') {
        Some(digits) => ('-', digits),
        // A `+` that is not percent-encoded in a query arrives as a space.
        None => ('+', zone.strip_prefix('+').unwrap_or(zone)),
    };
    match zone {
        "" => Err(DateError::NoZone),
        "Z" | "UTC" => Ok("Z".to_owned()),
        _ if has_form(digits, "00") => Ok(format!("{sign}{digits}00")),
        _ if has_form(digits, "00:00") || has_form(digits, "0000") => Ok(format!("{sign}{digits}")),
        _ => Err(DateError::Form),
    }
}

/// Whether `text` equals `form`, in which `0` stands for any digit.
fn has_form(text: &str, form: &str) -> bool {
    let fits = |(byte, wanted): (u8, u8)| byte == wanted || (wanted == b'0' && byte.is_ascii_digit());
    text.len() == form.len() && text.bytes().zip(form.bytes()).all(fits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_spellings_are_read() {
        for (text, expected) in [
            ("2026-12-01", "2026-12-01T00:00:00Z"),
            ("2026-12-01+01:00", "2026-11-30T23:00:00Z"),
            ("2026-12-01T09:30:15.250Z", "2026-12-01T09:30:15Z"),
            ("2026-12-01T09:30:15+01:00", "2026-12-01T08:30:15Z"),
            ("2026-12-01T09:30:15 01:00", "2026-12-01T08:30:15Z"),
            ("2026-12-01 09:30:15 -0530", "2026-12-01T15:00:15Z"),
            ("2026-12-01 09:30:15.5+01", "2026-12-01T08:30:15Z"),
            ("2026-12-01 09:30:15 UTC", "2026-12-01T09:30:15Z"),
            ("2026-12-01t09:30z", "2026-12-01T09:30:00Z"),
            ("2028-02-29", "2028-02-29T00:00:00Z"),
        ] {
            assert_eq!(date("at", text).unwrap().to_string(), expected, "{text}");
        }
    }

    #[test]
    fn what_is_ambiguous_or_impossible_is_rejected_with_the_reason() {
        for (text, reason) in [
            ("2026-02-29", "no such day"),
            ("2026-13-01", "no such day"),
            ("2026-12-01T25:00:00Z", "no such day"),
            ("2026-12-01T09:30:00+99:00", "no such day"),
            ("2026-12-01T09:30:00+01:75", "no such day"),
            ("2026-12-01T09:30:00", "no zone"),
            ("2026-12-01 01:00", "no zone"),
            ("2026-12-01 01:00", "%2B"),
            ("2026-12-01 0100", "%2B"),
            ("01/12/2026", "expected a date"),
            ("2026-12-0109", "expected a date"),
            ("2026-12-01T09:30:00Z!", "expected a date"),
            ("2026-12-0é", "expected a date"),
            ("", "expected a date"),
        ] {
            let error = date("at", text).unwrap_err().to_string();
            assert!(error.starts_with("at: ") && error.contains(reason), "{text}: {error}");
        }
    }

    #[test]
    fn a_period_includes_its_last_day_and_cannot_be_reversed() {
        let hours = |from, to| {
            let period = period(("from", Some(from)), ("to", Some(to)));
            period.map(|period| period.end.since(period.start).as_secs() / 3_600)
        };
        assert_eq!(hours("2026-12-01", "2026-12-01").unwrap(), 24);
        assert_eq!(hours("2026-12-01T18:00:00Z", "2026-12-01").unwrap(), 6);
        assert_eq!(hours("2026-12-01", "2026-12-01T06:00:00Z").unwrap(), 6);
        assert_eq!(hours("2026-12-01", "2026-12-01T00:00:00Z").unwrap(), 0);
        for to in ["2026-12-01", "2026-12-01T23:00:00Z"] {
            let error = hours("2026-12-02", to).unwrap_err().to_string();
            assert!(error.starts_with("to: ") && error.contains("before from"), "{error}");
        }
        assert_eq!(period(("from", None), ("to", None)).unwrap(), Timestamp::EPOCH..Timestamp::MAX);
    }
}
