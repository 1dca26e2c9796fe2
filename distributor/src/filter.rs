//! Filters that select the events for a subscription or a rule.

use expr::{Condition, Values};
use requests::Refusal;
use requests::checks::check_texts;
use serde::{Deserialize, Serialize};

use crate::event::{NAMES, matches};

/// The field `filters` of a subscription, and `conditions` of a rule.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Filters {
    /// Names of events, in which `*` stands for any text.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) events: Vec<String>,
    /// An expression that must be true for the event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    when: Option<String>,
}

/// [`Filters`] with the condition parsed.
#[derive(Debug, Default)]
pub(crate) struct Filter {
    events: Vec<String>,
    condition: Option<Condition>,
}

impl Filters {
    /// Validates the filters and parses the condition. `field` is their path in the request.
    pub(crate) fn filter(&self, field: &str) -> Result<Filter, Refusal> {
        check_texts(&format!("{field}.events"), &self.events)?;
        let read = |when: &String| {
            let refuse = |error| Refusal::invalid(format!("{field}.when"), format!("{when:?}: {error}"));
            Condition::new(when, &NAMES).map_err(refuse)
        };
        Ok(Filter {
            events: self.events.clone(),
            condition: self.when.as_ref().map(read).transpose()?,
        })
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

    /// Whether the condition holds for the values of a message. Without one it does.
    pub(crate) fn holds(&self, values: &Values) -> bool {
        self.condition.as_ref().is_none_or(|condition| condition.holds(values))
    }
}
