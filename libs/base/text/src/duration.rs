//! Durations as users write them.

use jiff::{Span, SpanRelativeTo, Unit};

/// Longest text of a duration, in bytes.
pub const TEXT_MAX: usize = 128;

/// Why a text is not a duration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NoDuration {
    /// It counts months or years.
    #[error("months and years have no fixed length; expected days, such as 30d")]
    Calendar,
    /// It has none of the known forms.
    #[error("expected seconds, or a duration such as 90s, 1h30m, 7d or PT5M")]
    Malformed,
}

/// Reads `90`, `250ms`, `1.5d`, `1h30m`, `1h 30m`, `2 weeks` or ISO 8601's `P1DT2H`, as milliseconds. A day has 24 hours. The result
/// may be negative or infinite, so the caller checks the range.
///
/// # Errors
/// [`NoDuration`]
pub fn duration_ms(text: &str) -> Result<f64, NoDuration> {
    if text.len() > TEXT_MAX {
        return Err(NoDuration::Malformed);
    }
    // jiff reads neither a bare number nor a fraction of a day.
    if let Some(ms) = with_one_unit(text) {
        return Ok(ms);
    }
    let span: Span = text.trim().parse().map_err(|_| NoDuration::Malformed)?;
    if span.get_years() != 0 || span.get_months() != 0 {
        return Err(NoDuration::Calendar);
    }
    let total = span.total((Unit::Millisecond, SpanRelativeTo::days_are_24_hours()));
    total.map_err(|_| NoDuration::Malformed)
}

/// Reads `500ms`, `300s`, `5m`, `24h`, `30d` or a number of seconds, as milliseconds.
fn with_one_unit(text: &str) -> Option<f64> {
    let text = text.trim();
    let digits = text.trim_end_matches(|letter: char| letter.is_ascii_alphabetic());
    let unit_ms = match &text[digits.len()..] {
        "ms" => 1.0,
        "" | "s" => 1e3,
        "m" | "min" => 60e3,
        "h" => 3_600e3,
        "d" => 86_400e3,
        _ => return None,
    };
    Some(digits.trim().parse::<f64>().ok()? * unit_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_long_and_iso_forms_are_read() {
        for (seconds, texts) in [
            (5_400.0, &["5400", "90min", "1.5h", "1h30m", " 1h 30m ", "1 hour, 30 minutes", "PT1H30M"][..]),
            (93_600.0, &["P1DT2H", "1d2h", "26h"]),
            (129_600.0, &["1.5d"]),
            (1_209_600.0, &["2w", "P2W"]),
            (1.25, &["1s250ms", "PT1.25S"]),
            (-300.0, &["-5m", "-PT5M", "-4m60s"]),
        ] {
            for text in texts {
                assert_eq!(duration_ms(text), Ok(seconds * 1e3), "{text}");
            }
        }
        for text in ["P1M", "P1Y", "P1M2DT3H", "2 months", "1y"] {
            assert_eq!(duration_ms(text), Err(NoDuration::Calendar), "{text}");
        }
        for text in ["", "soon", "P", "PT", "5M", "1h30", "30m1h", "1h-30m", "1:30", "inf", "NaN"] {
            assert_eq!(duration_ms(text), Err(NoDuration::Malformed), "{text}");
        }
    }
}
