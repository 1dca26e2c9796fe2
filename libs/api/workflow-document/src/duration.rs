//! The durations in documents, and those that expressions compute.

use std::time::Duration;

use expr::Json;
use text::duration::{NoDuration, duration_ms};

use crate::wording::shortened;

/// Longest time that a document may ask for.
const TIME_MAX_MS: f64 = 366.0 * 86_400_000.0;

/// Reads a duration or a number of seconds. It is `None` if it is negative.
///
/// # Errors
/// The value and what was expected, if it is no duration or is too long.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the range is checked")]
pub fn signed(json: &Json) -> Result<Option<Duration>, String> {
    let ms = match json {
        Json::String(text) => duration_ms(text),
        number => number.as_f64().map(|sec| sec * 1e3).ok_or(NoDuration::Malformed),
    };
    match ms {
        Ok(ms) if ms <= TIME_MAX_MS => Ok((ms >= 0.0).then(|| Duration::from_millis(ms as u64))),
        Err(issue @ NoDuration::Calendar) => Err(format!("{}; {issue}", shortened(&json.to_string()))),
        _ => Err(unexpected(json)),
    }
}

/// Like [`signed`], for a duration of at least a millisecond.
pub(crate) fn positive(json: &Json) -> Result<Duration, String> {
    let duration = signed(json)?.filter(|duration| !duration.is_zero());
    duration.ok_or_else(|| unexpected(json))
}

fn unexpected(json: &Json) -> String {
    let given = shortened(&json.to_string());
    format!("{given}; expected a time of at most 366 days, such as 300s, 1h30m, 30d or PT5M")
}
