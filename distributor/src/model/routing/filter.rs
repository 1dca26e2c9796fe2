//! Filters that select the events for a subscription or a rule.

use api_common::checks::check_texts;
use distributor_api::rule::Filters;
use error::{Error, Result};
use expr::Condition;

use super::allowance::Allowance;
use super::diagnostics::Diagnostics;
use crate::model::events::event::{Inputs, NAMES, matches};

/// [`Filters`] with the condition parsed.
#[derive(Debug, Default)]
pub(crate) struct Filter {
    events: Vec<String>,
    pub(crate) condition: Option<Condition>,
}

impl Filter {
    /// Validates the filters of a request. `field` is their path in it.
    pub(crate) fn check(field: &str, filters: &Filters) -> Result<()> {
        check_texts(&format!("{field}.events"), &filters.events)?;
        let Some(when) = &filters.when else { return Ok(()) };
        let invalid = |error| Error::invalid(format!("{field}.when"), format!("{when:?}: {error}"));
        Condition::new(when, &NAMES).map(drop).map_err(invalid)
    }

    /// Parses stored filters. A condition beyond the limits of expressions loads, and fails each time it is evaluated.
    pub(crate) fn new(filters: &Filters) -> Self {
        Self { events: filters.events.clone(), condition: filters.when.as_deref().map(Condition::stored) }
    }

    /// Whether one of its patterns matches this kind of event.
    pub(crate) fn names(&self, kind: &str) -> bool {
        self.events.iter().any(|pattern| matches(pattern, kind))
    }

    /// Like [`names`](Self::names), but without patterns it allows every kind.
    pub(crate) fn allows(&self, kind: &str) -> bool {
        self.events.is_empty() || self.names(kind)
    }

    pub(crate) fn has_condition(&self) -> bool {
        self.condition.is_some()
    }

    /// Whether the condition holds for a message. Without a condition it does; if the condition fails, it does not.
    pub(crate) fn holds(&self, inputs: &Inputs, diagnostics: &mut Diagnostics) -> bool {
        let Some(condition) = &self.condition else { return true };
        let evaluated = condition.evaluate(inputs.values(diagnostics));
        diagnostics.value_of("when", evaluated, "an event did not match") == Some(true)
    }

    /// Like [`holds`](Self::holds), for use inside a write transaction.
    pub(crate) fn holds_within(&self, allowance: &Allowance, inputs: &Inputs, diagnostics: &mut Diagnostics) -> bool {
        let Some(condition) = &self.condition else { return true };
        allowance.evaluate(inputs, diagnostics, |values, units| condition.evaluate_within(values, units)) == Some(true)
    }

    /// Why the condition fails for every message.
    pub(crate) fn defect(&self) -> Option<String> {
        let defect = self.condition.as_ref()?.defect()?;
        Some(format!("the condition `when` is not usable, so no event matches: {defect}"))
    }
}
