//! Converts the ISO 8601 times at which orders were placed to seconds.

use jiff::Timestamp;
use serde_json::Value;

use crate::BadLine;
use crate::fields::TIMES;

/// How a time is written. Only differences between times count, so any form will do if the whole file uses it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Form {
    Seconds,
    WithOffset,
    Local,
}

impl Form {
    fn name(self) -> &'static str {
        match self {
            Self::Seconds => "seconds",
            Self::WithOffset => "an ISO time with Z or an offset",
            Self::Local => "an ISO time without an offset",
        }
    }
}

/// The form and the line of a file's first time, for each field of [`TIMES`].
#[derive(Debug, Default)]
pub(crate) struct Times([Option<(Form, u64)>; TIMES.len()]);

impl Times {
    /// Replaces an order's ISO time by seconds. A value that is no time stays, for the caller to reject.
    pub(crate) fn convert(&mut self, line: u64, order: &mut Value) -> Result<(), BadLine> {
        for (field, first) in TIMES.into_iter().zip(&mut self.0) {
            let Some(value) = order.get_mut(field) else { continue };
            let Some((form, sec)) = parse(value) else { continue };
            let (first_form, first_line) = *first.get_or_insert((form, line));
            if form != first_form {
                let expected = format!("{}, as in line {first_line}", first_form.name());
                return Err(BadLine::new(line, field, &value.to_string(), expected));
            }
            if form != Form::Seconds {
                *value = sec.into();
            }
        }
        Ok(())
    }
}

fn parse(value: &Value) -> Option<(Form, f64)> {
    let Some(text) = value.as_str() else {
        return Some((Form::Seconds, value.as_f64()?));
    };
    let sec = |text: &str| Some(text.parse::<Timestamp>().ok()?.as_duration().as_secs_f64());
    match sec(text) {
        Some(sec) => Some((Form::WithOffset, sec)),
        None => Some((Form::Local, sec(&format!("{text}Z"))?)),
    }
}
