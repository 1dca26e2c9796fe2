//! Checks of single values.

mod dates;

use error::{Error, Result};
use http::HeaderMap;
use serde::Serialize;
use serde_json::Value;

pub use self::dates::{date, period};

/// Longest name, in characters.
pub const NAME_MAX: usize = 100;
/// Most items of a list of short texts.
pub const ITEMS_MAX: usize = 50;
/// Longest idempotency key, in characters.
pub const KEY_MAX: usize = 255;
/// How deep JSON may be nested.
const DEPTH_MAX: usize = 64;
/// The header with an idempotency key.
const IDEMPOTENCY_KEY: &str = "idempotency-key";

/// Whether this has at most `max` characters.
#[must_use]
pub fn is_short(text: &str, max: usize) -> bool {
    text.chars().nth(max).is_none()
}

/// Whether this is one line of 1 to `max` characters.
#[must_use]
pub fn is_line(text: &str, max: usize) -> bool {
    !text.is_empty() && is_short(text, max) && !text.contains(char::is_control)
}

/// Checks the size and nesting depth of JSON. Deeper JSON could be stored, but not parsed again.
///
/// # Errors
/// [`Error::invalid`]
pub fn check_json(field: &str, json: &Value, max_bytes: usize) -> Result<()> {
    if depth(json) > DEPTH_MAX {
        return Err(Error::invalid(field, format!("it is nested more than {DEPTH_MAX} deep")));
    }
    if json.to_string().len() > max_bytes {
        return Err(Error::invalid(field, format!("it has more than {max_bytes} bytes")));
    }
    Ok(())
}

fn depth(json: &Value) -> usize {
    let deepest = match json {
        Value::Array(items) => items.iter().map(depth).max(),
        Value::Object(fields) => fields.values().map(depth).max(),
        _ => return 0,
    };
    1 + deepest.unwrap_or(0)
}

/// Checks a list of short texts.
///
/// # Errors
/// [`Error::invalid`]
pub fn check_texts(field: &str, texts: &[String]) -> Result<()> {
    let fits = |text: &String| is_line(text, NAME_MAX);
    if texts.len() > ITEMS_MAX || !texts.iter().all(fits) {
        let issue = format!("expected at most {ITEMS_MAX} texts of 1 to {NAME_MAX} characters");
        return Err(Error::invalid(field, issue));
    }
    Ok(())
}

/// Checks a name that is used in URLs and addresses.
///
/// # Errors
/// [`Error::invalid`]
pub fn check_name(field: &str, name: &str) -> Result<()> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-');
    if name.is_empty() || name.len() > NAME_MAX || !name.bytes().all(is_plain) {
        let issue = format!("{name:?}; expected 1 to {NAME_MAX} letters, digits, _ and -");
        return Err(Error::invalid(field, issue));
    }
    Ok(())
}

/// Checks an idempotency key.
///
/// # Errors
/// [`Error::invalid`]
pub(crate) fn check_key(key: Option<&str>) -> Result<()> {
    if key.is_some_and(|key| !is_line(key, KEY_MAX)) {
        let issue = format!("expected 1 to {KEY_MAX} characters in one line");
        return Err(Error::invalid("options.idempotency_key", issue));
    }
    Ok(())
}

/// Takes the idempotency key from the headers, if it is there.
///
/// # Errors
/// [`Error::invalid`]
pub fn take_key(headers: &HeaderMap, option: &mut Option<String>) -> Result<()> {
    check_key(option.as_deref())?;
    if let Some(key) = headers.get(IDEMPOTENCY_KEY) {
        let key = key.to_str().ok().filter(|key| key.bytes().all(|byte| byte.is_ascii_graphic()));
        let key = key.ok_or_else(|| Error::invalid("Idempotency-Key", "expected ASCII characters without spaces"))?;
        *option = Some(key.to_owned());
    }
    check_key(option.as_deref())
}

/// The SHA-256 of a request, as hexadecimal digits.
#[must_use]
pub fn hash_of(request: &impl Serialize) -> String {
    let json = serde_json::to_vec(request).unwrap_or_default();
    let hash = ring::digest::digest(&ring::digest::SHA256, &json);
    base16ct::lower::encode_string(hash.as_ref())
}
