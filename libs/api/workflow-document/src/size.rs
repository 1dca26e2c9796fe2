//! The size of JSON that a workflow keeps.

use error::{Error, Result};
use expr::Json;

/// Longest input of a workflow, and longest data of an event, a decision or a callback, in bytes.
pub const INPUT_MAX: usize = 256 * 1024;
/// Longest document, in bytes.
pub const DOCUMENT_MAX: usize = 256 * 1024;
/// How deep JSON may be nested. Inside a workflow's state, deeper JSON could be stored but not parsed again.
const DEPTH_MAX: usize = 64;
/// What one value takes in memory beside its text, roughly, in bytes.
const VALUE_BYTES: usize = 48;

/// Checks the nesting depth of JSON, and its length with every digit of its numbers.
pub fn check_size(field: &str, json: &Json, max_bytes: usize) -> Result<()> {
    if json.depth() > DEPTH_MAX {
        return Err(Error::invalid(field, format!("it is nested more than {DEPTH_MAX} deep")));
    }
    if json.to_string().len() > max_bytes {
        return Err(Error::invalid(field, format!("it has more than {max_bytes} bytes")));
    }
    Ok(())
}

/// Estimates the memory that JSON takes.
pub fn memory_bytes(json: &Json) -> usize {
    VALUE_BYTES
        + match json {
            Json::Null | Json::Bool(_) => 0,
            Json::Number(number) => number.as_str().len(),
            Json::String(text) => text.len(),
            Json::Array(items) => items.iter().map(memory_bytes).sum(),
            Json::Object(fields) => {
                let field = |(name, value): (&String, &Json)| VALUE_BYTES + name.len() + memory_bytes(value);
                fields.iter().map(field).sum()
            }
        }
}
