//! A JSON number as text.

use std::fmt;

/// A number as it was written. Two numbers are equal if their texts are, so `1.10` differs from `1.1`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Number(Box<str>);

impl Number {
    /// `text` must be a number in JSON's syntax.
    pub(crate) fn from_valid(text: impl Into<Box<str>>) -> Self {
        Self(text.into())
    }

    /// Its text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Its value, if it is written as an integer and fits.
    #[must_use]
    pub(crate) fn as_i64(&self) -> Option<i64> {
        self.0.parse().ok()
    }

    /// Its value, if it is written as an integer and fits.
    #[must_use]
    pub(crate) fn as_u64(&self) -> Option<u64> {
        self.0.parse().ok()
    }

    /// The nearest float, unless it is beyond the range of floats.
    #[must_use]
    pub(crate) fn as_f64(&self) -> Option<f64> {
        self.0.parse().ok().filter(|float: &f64| float.is_finite())
    }

    /// The nearest number that serde_json can hold, unless it is beyond the range of floats.
    pub(crate) fn rounded(&self) -> Option<serde_json::Number> {
        self.0.parse().ok()
    }
}

impl From<&serde_json::Number> for Number {
    fn from(number: &serde_json::Number) -> Self {
        Self::from_valid(number.to_string())
    }
}

impl fmt::Display for Number {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(&self.0)
    }
}
