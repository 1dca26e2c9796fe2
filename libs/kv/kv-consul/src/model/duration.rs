//! Durations in Go's notation, such as `1m30s` or `0.5s`.

use std::time::Duration;

use crate::error::{Error, Result};

pub(crate) fn parse(field: &str, text: &str) -> Result<Duration> {
    sum(text).ok_or_else(|| Error::invalid(field, text, "a duration such as 500ms, 15s or 1m30s"))
}

fn sum(text: &str) -> Option<Duration> {
    let is_numeric = |c: char| c.is_ascii_digit() || c == '.';
    let (mut rest, mut total) = (text.strip_prefix('+').unwrap_or(text), Duration::ZERO);
    if rest == "0" {
        return Some(total);
    }
    loop {
        let (number, tail) = rest.split_at(rest.find(|c| !is_numeric(c))?);
        let (unit, tail) = tail.split_at(tail.find(is_numeric).unwrap_or(tail.len()));
        let unit_sec = match unit {
            "ns" => 1e-9,
            "us" | "µs" | "μs" => 1e-6,
            "ms" => 1e-3,
            "s" => 1.0,
            "m" => 60.0,
            "h" => 3_600.0,
            _ => return None,
        };
        total = total.checked_add(Duration::try_from_secs_f64(number.parse::<f64>().ok()? * unit_sec).ok()?)?;
        if tail.is_empty() {
            // Go counts nanoseconds in 63 bits.
            return i64::try_from(total.as_nanos()).is_ok().then_some(total);
        }
        rest = tail;
    }
}

/// Whole milliseconds, rounded up.
pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}
