//! Dates, and the times in logs. The parsers are written by hand, because the formats are fixed and every line has a time.
//! The calendar is jiff's.

use jiff::SignedDuration;
use jiff::civil::Date;

/// Milliseconds in a day.
const MS_PER_DAY: i64 = 86_400_000;
/// The day of Unix time 0.
const EPOCH: Date = Date::constant(1970, 1, 1);

/// Parses a time such as `2026-11-21T21:49:14.123456789Z`, which Docker and others put in front of lines. It may have
/// any number of decimals, and a zone such as `Z`, `+01:00` or `+0100`. Returns Unix milliseconds and the length of the
/// time in bytes.
#[must_use]
pub fn rfc3339(text: &[u8]) -> Option<(u64, usize)> {
    let day = days(number(text, 0, 4)?, number(text, 5, 2)?, number(text, 8, 2)?)?;
    if text.get(4) != Some(&b'-') || text.get(7) != Some(&b'-') || text.get(10) != Some(&b'T') {
        return None;
    }
    let mut ms = clock(text, 11)?;
    let mut end = 19;
    if text.get(end) == Some(&b'.') {
        let mut unit_ms = 100;
        end += 1;
        while let Some(digit) = text.get(end).filter(|byte| byte.is_ascii_digit()) {
            ms += i64::from(digit - b'0') * unit_ms;
            unit_ms /= 10;
            end += 1;
        }
    }
    if text.get(end) == Some(&b'Z') {
        end += 1;
    } else {
        let has_colon = text.get(end + 3) == Some(&b':');
        ms -= offset_ms(text, end, has_colon)?;
        end += 5 + usize::from(has_colon);
    }
    Some((u64::try_from(day * MS_PER_DAY + ms).ok()?, end))
}

/// Parses a text such as `21/Nov/2025:05:59:25 +0000` as Unix milliseconds. Nothing may follow.
#[must_use]
pub fn common_log(text: &[u8]) -> Option<u64> {
    const MONTHS: [&[u8]; 12] =
        [b"Jan", b"Feb", b"Mar", b"Apr", b"May", b"Jun", b"Jul", b"Aug", b"Sep", b"Oct", b"Nov", b"Dec"];
    if text.len() != 26 || text[2] != b'/' || text[6] != b'/' || text[11] != b':' || text[20] != b' ' {
        return None;
    }
    let month = (1..).zip(MONTHS).find(|(_, name)| *name == &text[3..6])?.0;
    let day = days(number(text, 7, 4)?, month, number(text, 0, 2)?)?;
    let ms = clock(text, 12)? - offset_ms(text, 21, false)?;
    u64::try_from(day * MS_PER_DAY + ms).ok()
}

/// Formats Unix milliseconds as `2026-11-21T21:49:14Z`.
#[must_use]
pub fn show(unix_ms: u64) -> String {
    let sec = unix_ms / 1_000;
    let (year, month, day) = civil(sec / 86_400);
    let (hour, minute, second) = (sec / 3_600 % 24, sec / 60 % 60, sec % 60);
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}Z")
}

/// Parses `05:59:25` at `at`, in milliseconds of the day.
fn clock(text: &[u8], at: usize) -> Option<i64> {
    if text.get(at + 2) != Some(&b':') || text.get(at + 5) != Some(&b':') {
        return None;
    }
    let (hour, minute, second) = (number(text, at, 2)?, number(text, at + 3, 2)?, number(text, at + 6, 2)?);
    // 60 is a leap second.
    (hour < 24 && minute < 60 && second <= 60).then(|| ((hour * 60 + minute) * 60 + second) * 1_000)
}

/// `+0130`, or `+01:30` with a colon, in milliseconds.
fn offset_ms(text: &[u8], at: usize, has_colon: bool) -> Option<i64> {
    let sign = match text.get(at)? {
        b'+' => 1,
        b'-' => -1,
        _ => return None,
    };
    let (hours, minutes) = (number(text, at + 1, 2)?, number(text, at + 3 + usize::from(has_colon), 2)?);
    (hours < 24 && minutes < 60).then_some(sign * (hours * 60 + minutes) * 60_000)
}

/// Parses `len` digits at `at`.
fn number(text: &[u8], at: usize, len: usize) -> Option<i64> {
    text.get(at..at + len)?
        .iter()
        .try_fold(0, |number, byte| byte.is_ascii_digit().then(|| number * 10 + i64::from(byte - b'0')))
}

/// Converts a date from 1970 on to days since 1970-01-01.
fn days(year: i64, month: i64, day: i64) -> Option<i64> {
    let date = Date::new(year.try_into().ok()?, month.try_into().ok()?, day.try_into().ok()?).ok()?;
    (date >= EPOCH).then(|| date.duration_since(EPOCH).as_hours() / 24)
}

/// Converts days since 1970-01-01 to year, month (1 to 12) and day.
#[must_use]
pub(crate) fn civil(days: u64) -> (u64, u64, u64) {
    // jiff ends with the year 9999, but the calendar repeats every 400 years.
    const DAYS_PER_400_YEARS: u64 = 146_097;
    let (cycles, days) = (days / DAYS_PER_400_YEARS, days % DAYS_PER_400_YEARS);
    let date = EPOCH.saturating_add(SignedDuration::from_hours(days.cast_signed() * 24));
    let year = cycles * 400 + u64::from(date.year().unsigned_abs());
    (year, date.month().unsigned_abs().into(), date.day().unsigned_abs().into())
}

#[cfg(test)]
mod tests {
    use super::{civil, common_log, rfc3339, show};

    #[test]
    fn known_times() {
        assert_eq!(rfc3339(b"2025-11-21T05:59:25.250Z x"), Some((1_763_704_765_250, 24)));
        assert_eq!(rfc3339(b"2025-11-21T06:59:25.123456789+01:00"), Some((1_763_704_765_123, 35)));
        assert_eq!(rfc3339(b"2025-11-21T06:59:25+0100 lb"), Some((1_763_704_765_000, 24)));
        assert_eq!(rfc3339(b"1970-01-01T00:00:00Z"), Some((0, 20)));
        assert_eq!(common_log(b"21/Nov/2025:05:59:25 +0000"), Some(1_763_704_765_000));
        assert_eq!(common_log(b"21/Nov/2025:04:29:25 -0130"), Some(1_763_704_765_000));
        assert_eq!(common_log(b"29/Feb/2000:00:00:00 +0000"), Some(11_016 * 86_400_000));
        assert_eq!(common_log(b"01/Mar/2100:00:00:00 +0000"), Some(47_541 * 86_400_000));
    }

    #[test]
    fn what_is_no_time_is_none() {
        for text in [
            "",
            "2025-11-21",
            "2025-11-21 05:59:25Z",
            "2025-13-21T05:59:25Z",
            "2025-02-29T05:59:25Z",
            "2025-04-31T05:59:25Z",
            "2025-11-21T25:59:25Z",
            "2025-11-21T05:59:25",
            "2025-11-21T05:59:25+24:00",
        ] {
            assert_eq!(rfc3339(text.as_bytes()), None, "{text}");
        }
        for text in ["", "21/Nov/2025:05:59:25", "21/Nox/2025:05:59:25 +0000", "21/Nov/2025:05:59:25 *0000"] {
            assert_eq!(common_log(text.as_bytes()), None, "{text}");
        }
    }

    #[test]
    fn what_is_shown_is_what_was_read() {
        for day in (0..60_000).step_by(13) {
            let ms = day * 86_400_000 + 12_345_000;
            let text = show(ms);
            assert_eq!(rfc3339(text.as_bytes()), Some((ms, 20)), "{text}");
        }
        assert_eq!(show(1_763_704_765_999), "2025-11-21T05:59:25Z");
    }

    #[test]
    fn dates() {
        assert_eq!(civil(0), (1970, 1, 1));
        assert_eq!(civil(11_016), (2000, 2, 29));
        assert_eq!(civil(11_017), (2000, 3, 1));
        assert_eq!(civil(19_782), (2024, 2, 29));
        assert_eq!(civil(47_540), (2100, 2, 28));
        assert_eq!(civil(47_541), (2100, 3, 1));
        assert_eq!(civil(2_932_897), (10_000, 1, 1));
    }
}
