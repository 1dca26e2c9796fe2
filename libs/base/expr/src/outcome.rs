//! Results, warnings and errors.

use std::fmt;

use text::shorten;

/// Most characters of a user's text that a message quotes.
const QUOTED_MAX: usize = 40;

/// The result of an evaluation, and what its author should know about it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub struct Evaluated<T> {
    /// The value, or why there is none.
    pub result: Result<T, NoValue>,
    /// Distinct, and at most five.
    pub warnings: Vec<Warning>,
    /// What it took, in units of about one byte that is read or allocated. Callers that evaluate many expressions limit the sum.
    pub work: usize,
}

/// Something that has a result, but probably not the intended one. It is one line, and may quote the beginning of a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning(pub(crate) String);

impl fmt::Display for Warning {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

/// An invalid expression. The message says what is wrong.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct NoExpression(pub(crate) String);

/// Why an expression could not be evaluated.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct NoValue(pub(crate) String);

impl From<&NoExpression> for NoValue {
    fn from(defect: &NoExpression) -> Self {
        Self(defect.0.clone())
    }
}

/// The beginning of a user's text, in quotes and on one line.
pub(crate) fn quote(text: &str) -> String {
    format!("{:?}", shorten::to_chars(text, QUOTED_MAX))
}
