//! Counts what happened, to show that a clean run has met the hard cases.

use std::collections::BTreeMap;
use std::fmt;

/// Orders that got a drone.
pub(super) const MISSIONS: &str = "missions";

/// Responses that lead through an announced zone to a charger.
pub(super) const WAYS_HOME: &str = "ways home before a closure";

/// Steps in which a simulated drone was not written because of its report interval.
pub(super) const STEPS_UNREPORTED: &str = "steps between reports";

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Tally(BTreeMap<String, u64>);

impl Tally {
    pub(super) fn count(&mut self, what: impl Into<String>) {
        *self.0.entry(what.into()).or_default() += 1;
    }

    pub(super) fn of(&self, what: &str) -> u64 {
        self.0.get(what).copied().unwrap_or(0)
    }

    pub(super) fn merge(&mut self, other: Self) {
        for (what, count) in other.0 {
            *self.0.entry(what).or_default() += count;
        }
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(what, count)| writeln!(f, "{count:>9}  {what}"))
    }
}
