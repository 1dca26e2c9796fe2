//! A destination's `filter`: a condition on the events that it subscribes to.

use error::{Error, Result};
use expr::Condition;

use crate::model::events::event::{Inputs, NAMES};
use crate::model::routing::allowance::Allowance;
use crate::model::routing::diagnostics::Diagnostics;

/// A stored filter, parsed for one transaction.
#[derive(Debug)]
pub(crate) struct DestinationFilter {
    pub(crate) condition: Condition,
    allowance: Allowance,
}

impl DestinationFilter {
    /// Validates the filter of a request.
    pub(crate) fn check(filter: &str) -> Result<()> {
        let invalid = |error| Error::invalid("filter", format!("{filter:?}: {error}"));
        Condition::new(filter, &NAMES).map(drop).map_err(invalid)
    }

    pub(crate) fn new(filter: &str) -> Self {
        Self { condition: Condition::stored(filter), allowance: Allowance::of_filter() }
    }

    /// Whether the destination gets an event. It does not if the condition fails.
    pub(crate) fn holds(&self, inputs: &Inputs, diagnostics: &mut Diagnostics) -> bool {
        let evaluate = |values: &_, units| self.condition.evaluate_within(values, units);
        self.allowance.evaluate(inputs, diagnostics, evaluate) == Some(true)
    }
}
