//! The limits of the API, and the rules for keys, names and times to live.

use std::borrow::Cow;
use std::time::Duration;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

/// Longest key, in bytes of UTF-8.
pub const MAX_KEY_BYTES: usize = 1_024;
/// Largest value by default, in bytes of JSON text.
pub const MAX_VALUE_BYTES: usize = 1 << 20;
/// Maximum operations in one batch.
pub const MAX_BATCH_OPS: usize = 1_024;
/// The default limit of a scan, in records.
pub const DEFAULT_SCAN_LIMIT: usize = 100;
/// Maximum records a scan returns.
pub const MAX_SCAN_LIMIT: usize = 1_000;
/// The default time to live of a lock, in seconds.
pub const DEFAULT_LOCK_TTL_SEC: f64 = 30.0;
/// Longest `wait_sec` of an acquisition, in seconds.
pub const MAX_LOCK_WAIT_SEC: f64 = 60.0;
/// Longest time to live of a value or a lock, in seconds: ten years.
pub(crate) const MAX_TTL_SEC: f64 = 315_360_000.0;
/// Longest `owner` or `token`, in bytes.
pub(crate) const MAX_OWNER_BYTES: usize = 256;

/// The error message for an absent key. Existing scripts match it.
pub const KEY_NOT_FOUND: &str = "Key not found";

/// A key, a time to live or another part of a call that cannot be used. The text names it, the value and what was expected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ApiRuleError {
    /// The key is empty.
    #[error("key: it is empty; 1 to {MAX_KEY_BYTES} bytes of UTF-8 are expected")]
    EmptyKey,
    /// The key is `.` or `..`.
    #[error(
        "key: \".\" and \"..\" cannot be keys, because URL parsers take them for directories, percent-encoded or not"
    )]
    DotKey,
    /// The key is too long.
    #[error("key: it has {0} bytes; at most {MAX_KEY_BYTES} are allowed")]
    LongKey(usize),
    /// The key is not UTF-8 after percent-decoding.
    #[error("key: it is not valid UTF-8 after percent-decoding")]
    KeyNotUtf8,
    /// A time to live that is not above zero, not finite, or too long.
    #[error("ttl_sec: {0} is out of range; a number of seconds above 0 and at most {MAX_TTL_SEC} is expected")]
    Ttl(String),
    /// A time to wait for a lock that is negative, not finite, or too long.
    #[error("wait_sec: {0} is out of range; a number of seconds from 0 to {MAX_LOCK_WAIT_SEC} is expected")]
    Wait(String),
    /// An owner or token that is too long.
    #[error("{field}: it has {bytes} bytes; at most {MAX_OWNER_BYTES} are allowed")]
    LongName {
        /// `owner` or `token`.
        field: &'static str,
        /// Its length.
        bytes: usize,
    },
}

impl ApiRuleError {
    /// True for malformed input (400); false for well-formed input that is not allowed (422).
    #[must_use]
    pub fn is_malformed(&self) -> bool {
        matches!(self, Self::KeyNotUtf8)
    }
}

/// Checks a key.
///
/// # Errors
/// [`ApiRuleError::EmptyKey`], [`ApiRuleError::DotKey`] or [`ApiRuleError::LongKey`].
pub fn check_key(key: &str) -> Result<(), ApiRuleError> {
    match key.len() {
        0 => Err(ApiRuleError::EmptyKey),
        1..=2 if matches!(key, "." | "..") => Err(ApiRuleError::DotKey),
        1..=MAX_KEY_BYTES => Ok(()),
        bytes => Err(ApiRuleError::LongKey(bytes)),
    }
}

/// Everything but the characters that are plain in a path segment.
const IN_PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// A key as a path segment: `:`, `/` and all other special characters are percent-encoded.
#[must_use]
pub fn encode_key(key: &str) -> String {
    utf8_percent_encode(key, IN_PATH).to_string()
}

/// The key of a raw (still encoded) path segment or path rest.
///
/// # Errors
/// When it is not UTF-8, empty or too long.
pub fn decode_key(raw: &str) -> Result<Cow<'_, str>, ApiRuleError> {
    let key = percent_decode_str(raw).decode_utf8().map_err(|_| ApiRuleError::KeyNotUtf8)?;
    check_key(&key).map(|()| key)
}

/// Checks a time to live in seconds and gives it in milliseconds, at least 1.
///
/// # Errors
/// [`ApiRuleError::Ttl`].
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "checked to lie between 0 and ten years")]
pub fn ttl_ms(ttl_sec: f64) -> Result<u64, ApiRuleError> {
    if ttl_sec > 0.0 && ttl_sec <= MAX_TTL_SEC {
        Ok(((ttl_sec * 1_000.0).round() as u64).max(1))
    } else {
        Err(ApiRuleError::Ttl(ttl_sec.to_string()))
    }
}

/// Checks the time that an acquisition may wait, in seconds.
///
/// # Errors
/// [`ApiRuleError::Wait`].
pub fn lock_wait(wait_sec: f64) -> Result<Duration, ApiRuleError> {
    let wait = Duration::try_from_secs_f64(wait_sec).ok();
    wait.filter(|_| (0.0..=MAX_LOCK_WAIT_SEC).contains(&wait_sec))
        .ok_or_else(|| ApiRuleError::Wait(wait_sec.to_string()))
}

/// Checks an owner or a token.
///
/// # Errors
/// [`ApiRuleError::LongName`].
pub fn check_name(field: &'static str, text: &str) -> Result<(), ApiRuleError> {
    if text.len() <= MAX_OWNER_BYTES { Ok(()) } else { Err(ApiRuleError::LongName { field, bytes: text.len() }) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_round_trip_through_percent_encoding() {
        for key in ["delivery:1", "a/b", "ü ?#%", "...", ".a", "a/../b", "x y", "%2F", "~-_."] {
            assert_eq!(decode_key(&encode_key(key)).unwrap(), key);
            assert!(!encode_key(key).contains(['/', ':', '?', '#', ' ']));
        }
        assert_eq!(decode_key("%ff"), Err(ApiRuleError::KeyNotUtf8));
        assert_eq!(decode_key(""), Err(ApiRuleError::EmptyKey));
        for dots in [".", "..", "%2E", "%2e%2E"] {
            assert_eq!(decode_key(dots), Err(ApiRuleError::DotKey));
        }
        assert!(decode_key(&"k".repeat(1_024)).is_ok());
        assert_eq!(decode_key(&"k".repeat(1_025)), Err(ApiRuleError::LongKey(1_025)));
    }

    #[test]
    fn times_to_live_are_checked() {
        assert_eq!(ttl_ms(2.0), Ok(2_000));
        assert_eq!(ttl_ms(0.000_1), Ok(1));
        for bad in [0.0, -1.0, f64::NAN, f64::INFINITY, 1e12] {
            assert!(ttl_ms(bad).is_err(), "{bad}");
        }
    }
}
