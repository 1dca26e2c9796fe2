//! The unit in which the work of a check is counted.

use serde_json::Value;

/// Bytes of text, entries of a list, or steps of a pattern that count as one unit.
pub(super) const STEPS_PER_UNIT: u64 = 16;

/// The units of one pass over a value.
pub(super) fn size(value: &Value) -> u64 {
    let of_text = |text: &str| text.len() as u64 / STEPS_PER_UNIT;
    1 + match value {
        Value::String(text) => of_text(text),
        Value::Array(items) => items.iter().map(size).sum(),
        Value::Object(fields) => fields.iter().map(|(name, field)| of_text(name) + size(field)).sum(),
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
    }
}
