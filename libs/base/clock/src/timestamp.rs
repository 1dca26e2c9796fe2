//! A point in time.

use std::borrow::Cow;
use std::fmt;
use std::ops::{Add, Sub};
use std::time::Duration;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::{self, Unexpected, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A point in time, in Unix milliseconds. Arithmetic saturates.
///
/// `Display` and human-readable formats such as JSON write RFC 3339 in whole seconds: `2026-11-21T21:49:14Z`. Other formats,
/// such as database rows, get the milliseconds. JSON that has to keep them uses [`crate::millis`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timestamp(i64);

impl Timestamp {
    /// 1970-01-01T00:00:00Z
    pub const EPOCH: Self = Self(0);
    /// Later than every other time.
    pub const MAX: Self = Self(i64::MAX);

    /// From Unix milliseconds.
    #[must_use]
    pub const fn from_millis(unix_ms: i64) -> Self {
        Self(unix_ms)
    }

    /// Unix milliseconds.
    #[must_use]
    pub const fn as_millis(self) -> i64 {
        self.0
    }

    /// The time from `earlier` to this one; zero if `earlier` is later.
    #[must_use]
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0).max(0).cast_unsigned())
    }
}

fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

impl Add<Duration> for Timestamp {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0.saturating_add(millis(duration)))
    }
}

impl Sub<Duration> for Timestamp {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self(self.0.saturating_sub(millis(duration)))
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&text::time::show(self.0.max(0).cast_unsigned()))
    }
}

impl Serialize for Timestamp {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() { serializer.collect_str(self) } else { serializer.serialize_i64(self.0) }
    }
}

impl<'de> Deserialize<'de> for Timestamp {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // Behind `#[serde(flatten)]` every format claims to be human-readable, so numbers are accepted there too.
        if deserializer.is_human_readable() {
            deserializer.deserialize_any(TimestampVisitor)
        } else {
            deserializer.deserialize_i64(TimestampVisitor)
        }
    }
}

struct TimestampVisitor;

impl Visitor<'_> for TimestampVisitor {
    type Value = Timestamp;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a time such as 2026-12-01T09:30:00Z, or Unix milliseconds")
    }

    fn visit_i64<E: de::Error>(self, unix_ms: i64) -> Result<Timestamp, E> {
        Ok(Timestamp(unix_ms))
    }

    fn visit_u64<E: de::Error>(self, unix_ms: u64) -> Result<Timestamp, E> {
        Ok(Timestamp(unix_ms.try_into().unwrap_or(i64::MAX)))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Timestamp, E> {
        match text::time::rfc3339(text.as_bytes()) {
            Some((unix_ms, len)) if len == text.len() => self.visit_u64(unix_ms),
            _ => Err(E::invalid_value(Unexpected::Str(text), &self)),
        }
    }
}

/// A plain string: `format: date-time` would change the types in generated clients.
impl JsonSchema for Timestamp {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Timestamp".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        String::json_schema(generator)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT: Timestamp = Timestamp(1_763_704_765_250);

    #[test]
    fn json_has_text_and_binary_formats_have_milliseconds() {
        assert_eq!(serde_json::to_string(&AT).unwrap(), r#""2025-11-21T05:59:25Z""#);
        let read = serde_json::from_str::<Timestamp>;
        assert_eq!(read(r#""2025-11-21T06:59:25.250+01:00""#).unwrap(), AT);
        assert_eq!(read("1763704765250").unwrap(), AT);
        assert!(read(r#""2025-11-21T05:59:25Z ""#).is_err());
        let bytes = postcard::to_vec(&AT).unwrap();
        assert_eq!(postcard::from_bytes(&bytes), Ok(AT.0));
        assert_eq!(postcard::from_bytes(&bytes), Ok(AT));
    }

    #[test]
    fn arithmetic_saturates() {
        assert_eq!(AT + Duration::MAX, Timestamp::MAX);
        assert_eq!((AT - Duration::MAX).to_string(), "1970-01-01T00:00:00Z");
        let earlier = AT - Duration::from_secs(2);
        assert_eq!((AT.since(earlier).as_secs(), earlier.since(AT)), (2, Duration::ZERO));
    }
}
