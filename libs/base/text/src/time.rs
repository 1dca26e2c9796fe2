//! The times in logs and in JSON, as Unix milliseconds.
//!
//! The arithmetic uses civil times, because jiff's `Timestamp` ends before `9999-12-31`, which people write for "never".

use std::cell::Cell;

use jiff::SignedDuration;
use jiff::civil::DateTime;
use jiff::fmt::strtime;
use jiff::fmt::temporal::Pieces;
use jiff::tz::Offset;

/// Unix time 0.
const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
/// The length of `2026-11-21T21:49:14`.
const SECONDS_END: usize = 19;
/// The length of `21/Nov/2025:05:59:25 +0000`, which is the longest text of a whole second.
const SECOND_BYTES: usize = 26;

/// The last minute that was parsed. Neighbouring lines of a large log share it, and parsing it again would double the time a line takes.
struct LastMinute(Cell<([u8; SECOND_BYTES], Option<u64>)>);

impl LastMinute {
    const fn new() -> Self {
        Self(Cell::new(([0; SECOND_BYTES], None)))
    }

    /// The Unix milliseconds of `text`, whose seconds end at `end`. `parse` gets the text of the minute's beginning.
    fn read(&self, mut text: [u8; SECOND_BYTES], end: usize, parse: impl FnOnce(&[u8]) -> Option<u64>) -> Option<u64> {
        let second = match text[end - 3..end] {
            [b':', tens @ b'0'..=b'5', ones @ b'0'..=b'9'] => (tens - b'0') * 10 + (ones - b'0'),
            // A leap second.
            [b':', b'6', b'0'] => 60,
            _ => return None,
        };
        text[end - 2..end].fill(b'0');
        if self.0.get().0 != text {
            self.0.set((text, parse(&text)));
        }
        Some(self.0.get().1? + u64::from(second) * 1_000)
    }
}

/// Parses a time such as `2026-11-21T21:49:14.123456789Z`, which Docker and others put in front of lines. It may have any number of
/// decimals, and needs a zone such as `Z`, `+01:00` or `+0100`. Returns Unix milliseconds and the length of the time in bytes.
#[must_use]
pub fn rfc3339(text: &[u8]) -> Option<(u64, usize)> {
    thread_local!(static LAST: LastMinute = const { LastMinute::new() });
    let (clock, rest) = text.split_first_chunk::<SECONDS_END>().filter(|(clock, _)| clock[10] == b'T')?;
    let (decimals, rest) = match rest {
        [b'.', rest @ ..] => rest.split_at(rest.iter().take_while(|byte| byte.is_ascii_digit()).count()),
        _ => (&[][..], rest),
    };
    let zone = match rest {
        [b'Z', ..] => &rest[.."Z".len()],
        [_, _, _, b':', ..] => rest.get(.."+01:00".len())?,
        _ => rest.get(.."+0100".len())?,
    };
    let (mut second, len) = ([0; SECOND_BYTES], SECONDS_END + zone.len());
    second[..SECONDS_END].copy_from_slice(clock);
    second[SECONDS_END..len].copy_from_slice(zone);
    let parse = |minute: &[u8]| {
        let pieces = Pieces::parse(&minute[..len]).ok()?;
        unix_ms(pieces.date().to_datetime(pieces.time()?), pieces.to_numeric_offset()?)
    };
    let whole_ms = LAST.with(|last| last.read(second, SECONDS_END, parse))?;
    let part_ms: u64 = decimals.iter().zip([100, 10, 1]).map(|(digit, unit)| u64::from(digit - b'0') * unit).sum();
    Some((whole_ms + part_ms, text.len() - rest.len() + zone.len()))
}

/// Parses a text such as `21/Nov/2025:05:59:25 +0000` as Unix milliseconds. Nothing may follow.
#[must_use]
pub fn common_log(text: &[u8]) -> Option<u64> {
    thread_local!(static LAST: LastMinute = const { LastMinute::new() });
    let parse = |minute: &[u8]| {
        let time = strtime::parse("%d/%b/%Y:%H:%M:%S %z", minute).ok()?;
        unix_ms(time.to_datetime().ok()?, time.offset()?)
    };
    LAST.with(|last| last.read(*text.as_array()?, "21/Nov/2025:05:59:25".len(), parse))
}

/// Formats Unix milliseconds as `2026-11-21T21:49:14Z`. A time after the year 9999 is shown as that year's last second.
#[must_use]
pub fn show(unix_ms: u64) -> String {
    let time = EPOCH.saturating_add(SignedDuration::from_secs((unix_ms / 1_000).cast_signed()));
    format!("{time:.0}Z")
}

fn unix_ms(local: DateTime, offset: Offset) -> Option<u64> {
    let offset = SignedDuration::from_secs(offset.seconds().into());
    // jiff takes offsets of up to 26 hours, which neither format allows.
    if offset.as_hours().abs() >= 24 {
        return None;
    }
    (local.duration_since(EPOCH) - offset).as_millis().try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::{common_log, rfc3339, show};

    #[test]
    fn known_times() {
        assert_eq!(rfc3339(b"2025-11-21T05:59:25.250Z x"), Some((1_763_704_765_250, 24)));
        assert_eq!(rfc3339(b"2025-11-21T06:59:25.123456789+01:00"), Some((1_763_704_765_123, 35)));
        assert_eq!(rfc3339(b"2025-11-21T06:59:25+0100 lb"), Some((1_763_704_765_000, 24)));
        assert_eq!(rfc3339(b"2025-11-21T06:59:25.7-0100"), Some((1_763_711_965_700, 26)), "another zone");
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
            "2025-11-21T05:59:61Z",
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
    fn the_last_day_of_the_calendar_is_a_time() {
        const LAST: &str = "9999-12-31T23:59:59Z";
        assert_eq!(rfc3339(LAST.as_bytes()), Some((253_402_300_799_000, 20)));
        assert_eq!([show(253_402_300_799_000), show(u64::MAX)], [LAST, LAST]);
    }
}
