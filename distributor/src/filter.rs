//! Filters that select the events for a subscription or a rule.

use expr::Condition;
use requests::Refusal;
use requests::checks::check_texts;
use serde::{Deserialize, Serialize};

use crate::allowance::Allowance;
use crate::diagnostics::Diagnostics;
use crate::event::{Inputs, NAMES, matches};

/// The field `filters` of a subscription, and `conditions` of a rule.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Filters {
    /// Names of events, in which `*` stands for any text.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) events: Vec<String>,
    /// An expression that must be true for the event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) when: Option<String>,
}

/// [`Filters`] with the condition parsed.
#[derive(Debug, Default)]
pub(crate) struct Filter {
    events: Vec<String>,
    condition: Option<Condition>,
}

impl Filters {
    /// Validates new filters. `field` is their path in the request.
    pub(crate) fn check(&self, field: &str) -> Result<(), Refusal> {
        check_texts(&format!("{field}.events"), &self.events)?;
        let Some(when) = &self.when else { return Ok(()) };
        let refuse = |error| Refusal::invalid(format!("{field}.when"), format!("{when:?}: {error}"));
        Condition::new(when, &NAMES).map(drop).map_err(refuse)
    }

    /// Parses stored filters. A condition beyond the limits of expressions loads, and fails each time it is evaluated.
    pub(crate) fn filter(&self) -> Filter {
        Filter {
            events: self.events.clone(),
            condition: self.when.as_deref().map(Condition::stored),
        }
    }
}

impl Filter {
    /// Whether one of its patterns matches this kind of event.
    pub(crate) fn names(&self, kind: &str) -> bool {
        self.events.iter().any(|pattern| matches(pattern, kind))
    }

    /// Whether it has no event patterns.
    pub(crate) fn is_open(&self) -> bool {
        self.events.is_empty()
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
        allowance.evaluate(inputs, diagnostics, |values, units| {
            condition.evaluate_within(values, units)
        }) == Some(true)
    }

    /// Why the condition fails for every message.
    pub(crate) fn defect(&self) -> Option<String> {
        let defect = self.condition.as_ref()?.defect()?;
        Some(format!("when is not usable, so no event matches: {defect}"))
    }
}
