//! `now()`, and arithmetic with times. A time is an RFC 3339 text, so it passes through JSON unchanged.

use jiff::SignedDuration;
use minijinja::Value;
use text::duration::{NoDuration, TEXT_MAX, duration_ms};

use super::budget::CALL;
use super::compare::{EPOCH, parse_time};
use super::value::{parse_number, rounded};
use super::warnings::show;
use super::{Arguments, Evaluator, invalid};
use crate::language::Operator;
use crate::{NOW, NoValue};

/// Parsing and printing a time or a duration.
const CONVERSION: usize = 4 * CALL;

impl Evaluator<'_> {
    pub(super) fn now(&mut self) -> Result<Value, NoValue> {
        self.budget.spend(CONVERSION)?;
        let unix_ms = self.item(self.names, &NOW.into())?.as_i64();
        let now = unix_ms.map(SignedDuration::from_millis);
        now.and_then(text_of).ok_or_else(|| invalid("now() is not available in this place"))
    }

    /// A time plus or minus a duration, or the seconds between two times. `None` for any other operation.
    pub(super) fn operate_on_time(
        &mut self,
        operator: Operator,
        left: &Value,
        right: &Value,
    ) -> Result<Option<Value>, NoValue> {
        if !matches!(operator, Operator::Add | Operator::Subtract) {
            return Ok(None);
        }
        let (time, other) = match (operator, parse_time(left), parse_time(right)) {
            (Operator::Subtract, Some(left), Some(right)) => {
                self.budget.spend(CONVERSION)?;
                return Ok(Some(seconds_of(left - right)));
            }
            (_, Some(time), _) => (time, right),
            (Operator::Add, None, Some(time)) => (time, left),
            _ => return Ok(None),
        };
        self.budget.spend(CONVERSION)?;
        if operator == Operator::Add && self.is_joined(other) {
            return Ok(None);
        }
        let duration = duration_of(other)?;
        let moved = match operator {
            Operator::Add => time.checked_add(duration),
            _ => time.checked_sub(duration),
        };
        // RFC 3339 has no negative years.
        let moved = moved.and_then(text_of).filter(|text| parse_time(text).is_some());
        moved.map(Some).ok_or_else(|| invalid("the time is out of range"))
    }

    /// Whether `+` joins this value to a time, as it joins any two texts.
    fn is_joined(&mut self, value: &Value) -> bool {
        let Some(text) = value.as_str() else { return false };
        let is_number = text.len() <= TEXT_MAX && parse_number(text).is_some();
        let is_joined = is_number || duration_ms(text) == Err(NoDuration::Malformed);
        if is_joined && text.starts_with(|first: char| first.is_ascii_digit() || first == 'P') {
            let text = show(value);
            self.warn(|| format!("{text} is not a duration such as '1h30m', so it is joined to the time as text"));
        }
        is_joined
    }

    /// `value|seconds`: the length of a duration, or the Unix time of a time.
    pub(super) fn seconds(&mut self, value: &Value, arguments: &Arguments) -> Result<Value, NoValue> {
        arguments.expect_none("seconds")?;
        self.budget.spend(CONVERSION)?;
        match parse_time(value) {
            Some(time) => Ok(seconds_of(time)),
            None => duration_of(value).map(seconds_of),
        }
    }
}

/// The duration in a text, or in a number of seconds. It is rounded to milliseconds, like all times here.
fn duration_of(value: &Value) -> Result<SignedDuration, NoValue> {
    let ms = match value.as_str() {
        Some(text) => duration_ms(text),
        None if rounded(value).is_number() => {
            let seconds = f64::try_from(rounded(value));
            seconds.map(|seconds| seconds * 1e3).map_err(|_| NoDuration::Malformed)
        }
        None => Err(NoDuration::Malformed),
    };
    let ms = ms.map_err(|issue| invalid(&format!("{}: {issue}", show(value))))?;
    // Whole numbers are exact in a float, unlike their thousandths.
    let thousandfold = SignedDuration::try_from_secs_f64(ms.round());
    thousandfold
        .map(|duration| duration / 1_000)
        .map_err(|_| invalid(&format!("{}: the duration is out of range", show(value))))
}

fn seconds_of(duration: SignedDuration) -> Value {
    match duration.subsec_nanos() {
        0 => duration.as_secs().into(),
        _ => (duration.as_nanos() as f64 / 1e9).into(),
    }
}

/// `None` after the year 9999.
fn text_of(unix_time: SignedDuration) -> Option<Value> {
    Some(format!("{}Z", EPOCH.checked_add(unix_time).ok()?).into())
}
