//! [`api_common::checks`] with [`Refusal`] as the error and times as Unix milliseconds.
#![expect(missing_docs, reason = "each function is documented where it is implemented")]

use api_common::checks;
pub use api_common::checks::{ITEMS_MAX, KEY_MAX, NAME_MAX, hash_of, is_line, is_short};
use clock::Timestamp;
use serde_json::Value;

use crate::Refusal;

/// Every error of a check names a field.
fn refusal<T>(checked: error::Result<T>) -> Result<T, Refusal> {
    checked.map_err(|error| Refusal::invalid(error.field().unwrap_or_default(), error.issue()))
}

pub fn check_json(field: &str, json: &Value, max_bytes: usize) -> Result<(), Refusal> {
    refusal(checks::check_json(field, json, max_bytes))
}

pub fn check_texts(field: &str, texts: &[String]) -> Result<(), Refusal> {
    refusal(checks::check_texts(field, texts))
}

pub fn check_name(field: &str, name: &str) -> Result<(), Refusal> {
    refusal(checks::check_name(field, name))
}

pub fn check_key(key: Option<&str>) -> Result<(), Refusal> {
    refusal(checks::check_key(key))
}

pub fn take_key(headers: &http::HeaderMap, option: &mut Option<String>) -> Result<(), Refusal> {
    refusal(checks::take_key(headers, option))
}

pub fn date(field: &str, text: &str) -> Result<i64, Refusal> {
    refusal(checks::date(field, text)).map(Timestamp::as_millis)
}

/// The time in a column, as JSON.
pub fn time(row: &db::Row, column: usize) -> Result<Value, db::DbError> {
    Ok(row.get::<Option<i64>>(column)?.map(show_time).into())
}

#[must_use]
pub fn show_time(unix_ms: i64) -> String {
    Timestamp::from_millis(unix_ms).to_string()
}
