//! Reads orders from files in many common forms.
//!
//! [`read`] accepts JSON lines, a JSON array, a response of `GET /deliveries`, and CSV from any spreadsheet: columns separated by commas,
//! semicolons, tabs or bars, quoted cells, decimal commas, empty rows, a title above the header. Whatever the names of the fields in the
//! file, each order is returned as JSON with the names of the API: `origin.lat`, `weight`. The caller checks the values.
//!
//! Nothing is guessed and nothing is lost silently. A number or a name with two possible meanings is rejected, with its line and the way to
//! correct it. [`Notes`] lists everything that was not read.
//!
//! - `names`: the names that people use for fields. `fields`: the fields that a file has. `json`, `table`, `numbers`,
//!   `times`, `day_numbers`: the formats.

mod day_numbers;
mod fields;
mod json;
mod names;
mod numbers;
mod table;
mod times;

use std::collections::BTreeSet;
use std::fs::File;
use std::{fmt, io};

use serde_json::Value;
use text::TextError;

use crate::fields::Fields;
use crate::times::{NumericColumns, Times};

/// The latest accepted time, in Unix seconds or in seconds from the file's own start. A larger number is not in
/// seconds, but for example in milliseconds.
pub const SEC_MAX: f64 = 1e11;

/// The accepted forms of the time at which an order is placed, for error messages.
pub const EXPECTED_TIME: &str = "seconds, at most 1e11 (not milliseconds), or an ISO time such as 2030-05-17T14:30:00Z";

/// Largest file, in bytes, both as stored and unpacked.
pub const FILE_MAX_BYTES: usize = 512 << 20;

/// Maximum number of unread names and lines shown.
const SHOWN_MAX: usize = 12;

/// An error in the file, and its place.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}, {field}: {found}; expected {expected}")]
pub struct BadLine {
    /// From 1.
    pub line: u64,
    /// The field or column.
    pub field: String,
    /// The value found.
    pub found: String,
    /// The expected value.
    pub expected: String,
}

impl BadLine {
    /// Creates an error. The found text is shortened.
    pub fn new(line: u64, field: impl Into<String>, found: &str, expected: impl Into<String>) -> Self {
        Self { line, field: field.into(), found: found.chars().take(60).collect(), expected: expected.into() }
    }
}

/// Content of the file that was not read. The text is empty if there is none.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Notes {
    /// Columns or fields that no order needs.
    pub fields: BTreeSet<String>,
    /// Lines above the header.
    pub above: Vec<u64>,
}

impl fmt::Display for Notes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |f: &mut fmt::Formatter<'_>, what: &str, names: &[String]| {
            let more = names.len().saturating_sub(SHOWN_MAX);
            write!(f, "{what}{}", names[..names.len() - more].join(", "))?;
            if more > 0 { write!(f, " and {more} more") } else { Ok(()) }
        };
        let fields: Vec<String> = self.fields.iter().map(|name| format!("{name:?}")).collect();
        if !fields.is_empty() {
            list(f, "not used: ", &fields)?;
        }
        let above: Vec<String> = self.above.iter().map(ToString::to_string).collect();
        if !above.is_empty() {
            let between = if fields.is_empty() { "" } else { "; " };
            list(f, &format!("{between}above the header: line "), &above)?;
        }
        Ok(())
    }
}

/// Loads a file or a pipe for [`read`], unpacked and without a byte-order mark.
///
/// # Errors
/// If it is unreadable, not text, or larger than [`FILE_MAX_BYTES`]. The stored size is checked before reading. A pipe or gzip data
/// is read up to the limit.
pub fn load(file: &File) -> io::Result<Vec<u8>> {
    let bytes = file.metadata()?.len();
    if bytes > FILE_MAX_BYTES as u64 {
        let max_mib = FILE_MAX_BYTES >> 20;
        let message = format!("{bytes} bytes; expected at most {FILE_MAX_BYTES} ({max_mib} MiB): split the file");
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, message));
    }
    text::read_all(file, FILE_MAX_BYTES)
}

/// Reads orders and passes each to `each`, with its line. `wanted` are the fields that the caller uses, such as
/// `origin.lat`. Only these are returned.
///
/// # Errors
/// If the text is not a list of orders, and the errors of `each`.
pub fn read(
    bytes: &[u8],
    wanted: &[&'static str],
    mut each: impl FnMut(u64, &Value) -> Result<(), BadLine>,
) -> Result<Notes, BadLine> {
    // Text in a legacy code page loses only its non-ASCII letters here. Numbers are the same in all code pages. Where letters matter,
    // `check_key_encoding` checks them.
    let letters = String::from_utf8_lossy(bytes);
    let is_utf8 = matches!(letters, std::borrow::Cow::Borrowed(_));
    // Lines are counted as in editors.
    let text = text::with_line_feeds(&letters);
    let mut times = detect_time_units(&text, wanted)?;
    let mut checked = |line: u64, mut order: Value| {
        if !is_utf8 {
            check_key_encoding(line, &order)?;
        }
        times.convert(line, &mut order)?;
        each(line, &order)
    };
    parse(&text, &mut Fields::new(wanted), &mut checked)
}

fn parse(
    text: &str,
    fields: &mut Fields<'_>,
    each: &mut impl FnMut(u64, Value) -> Result<(), BadLine>,
) -> Result<Notes, BadLine> {
    if json::is_json(text) { json::read(text, fields, each) } else { table::read(text, fields, each) }
}

/// A first pass that looks for day numbers. In most files it stops at the first order.
fn detect_time_units(text: &str, wanted: &[&'static str]) -> Result<Times, BadLine> {
    let mut fields = Fields::new(wanted);
    let mut columns = NumericColumns::default();
    let pass = parse(text, &mut fields, &mut |line, order| {
        let may_have_other_unit = columns.add(line, &order);
        may_have_other_unit.then_some(()).ok_or_else(|| BadLine::new(line, "time", "another form", "a day number"))
    });
    match pass {
        Ok(_) => columns.into_times(&fields),
        // There are no day numbers, or the second pass reports the same error.
        Err(_) => Ok(Times::default()),
    }
}

/// Rejects a key whose letters could not all be decoded, because it could then equal the key of another order.
fn check_key_encoding(line: u64, order: &Value) -> Result<(), BadLine> {
    match order.get("idempotency_key").and_then(Value::as_str) {
        Some(key) if key.contains('\u{FFFD}') => {
            let error = TextError::NotUtf8 { line, found: key.to_owned() };
            Err(BadLine::new(line, "idempotency_key", key, format!("text in UTF-8 ({error})")))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests;
