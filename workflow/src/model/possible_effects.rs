//! The steps whose effect may remain: they, or steps of their children, got a 5xx or no response and never succeeded, so nothing
//! undoes them.

use serde::{Deserialize, Serialize};
use workflow_api::StepId;

/// Most steps that the warning names. One more is kept, to show that there are others.
const NAMED_MAX: usize = 5;

/// The list survives a retry of the workflow, because a call under a new idempotency key does not show what the old one did.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct PossibleEffects(Vec<StepId>);

impl PossibleEffects {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn add(&mut self, step: &StepId) {
        if self.0.len() <= NAMED_MAX && !self.0.contains(step) {
            self.0.push(step.clone());
        }
    }

    pub(crate) fn warning(&self) -> Option<String> {
        let names: Vec<_> = self.0.iter().take(NAMED_MAX).map(|id| format!("step {id:?}")).collect();
        let others = if self.0.len() > NAMED_MAX { " and others" } else { "" };
        (!self.is_empty()).then(|| format!("the effect of {}{others} may remain", names.join(", ")))
    }

    /// A reason as it is shown. The warning comes first, because tables cut off long reasons.
    pub(crate) fn prepend_to(&self, reason: Option<&str>) -> Option<String> {
        let parts = self.warning().into_iter().chain(reason.map(str::to_owned));
        parts.reduce(|warning, reason| format!("{warning}; {reason}"))
    }
}
