//! The parent's values that the items of a `for_each` can read. They are copied once, when the step starts.

use clock::Timestamp;
use expr::{Json, Values};
use serde::{Deserialize, Serialize};
use workflow_api::{StepId, WorkflowId};
use workflow_document::size::memory_bytes;

use crate::model::step_state::StepState;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Scope {
    pub(crate) list: Vec<Json>,
    pub(crate) input: Json,
    #[serde(default, skip_serializing_if = "Option::is_none", with = "clock::millis::option")]
    pub(super) scheduled_at: Option<Timestamp>,
    /// The steps that had ended.
    pub(super) steps: Vec<(StepId, StepState)>,
}

impl Scope {
    /// The values that all items share. `workflow.id` is the parent's, so a step reads the same with and without `for_each`.
    pub(crate) fn values(&self, parent: &WorkflowId) -> Values {
        let steps = self.steps.iter().map(|(id, step)| (id.as_str(), step.values()));
        Values::object([
            ("input", Values::from_json(&self.input)),
            ("steps", Values::object(steps)),
            ("workflow", workflow_values(parent, self.scheduled_at)),
        ])
    }

    /// The values of one item, given the [shared ones](Self::values).
    pub(crate) fn outer(&self, shared: &Values, index: usize) -> OuterScope {
        let item = Values::from_json(&self.list[index]);
        OuterScope(Some(shared.with_values("item", item).with("index", &index)))
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.data().map(memory_bytes).sum()
    }

    pub(super) fn stored_bytes(&self) -> usize {
        self.data().map(|json| json.to_string().len()).sum()
    }

    fn data(&self) -> impl Iterator<Item = &Json> {
        let results = self.steps.iter().map(|(_, step)| &step.result);
        self.list.iter().chain(results).chain([&self.input])
    }
}

/// The value of `workflow` in expressions.
pub(crate) fn workflow_values(id: &WorkflowId, scheduled_at: Option<Timestamp>) -> Values {
    let scheduled_at = scheduled_at.map(|at| ("scheduled_at", Values::new(&at.to_string())));
    Values::object([("id", Values::new(id))].into_iter().chain(scheduled_at))
}

/// The values that an item gets from its parent. The engine attaches them when it loads one; they are no part of its stored state.
#[derive(Debug, Clone, Default)]
pub(crate) struct OuterScope(Option<Values>);

impl OuterScope {
    /// All values of an item whose own steps are `steps`. `None` for a workflow that is no item.
    pub(crate) fn with_steps(&self, steps: &Values) -> Option<Values> {
        let outer = self.0.as_ref()?;
        Some(outer.with_values("steps", outer.field("steps").merged(steps)))
    }
}

impl PartialEq for OuterScope {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}
