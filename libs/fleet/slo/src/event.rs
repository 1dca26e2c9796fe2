//! An event of a service level objective: a request or an order that met it or missed it.

use crate::line::Tenths;

/// An event of an objective.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Event {
    /// Its time in Unix milliseconds. An event without a time counts in every window.
    pub(crate) at_ms: Option<u64>,
    /// How long it took, if that is known.
    pub(crate) took: Option<Tenths>,
    /// Whether it met the objective.
    pub(crate) good: bool,
}
