//! The initial state of every workflow, whether a request, an event, a schedule or a parent starts it.

use uuid::Uuid;
use workflow_document::definition::Definition;

use crate::model::start_request::StartPlan;
use crate::model::state::State;

/// The state of a workflow before it starts, with a new id.
pub(super) fn new_state(plan: &StartPlan, definition: &Definition) -> State {
    let mut state = State::new(Uuid::now_v7().to_string().into(), definition, plan.input.clone());
    state.follows = plan.follows;
    state.keys = plan.keys.clone();
    state
}
