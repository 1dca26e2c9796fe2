//! `/workflows/{id}/steps/{step}`: one step with its request and attempts.

use error::Error;
use service::http::{Json, Path};
use workflow_api::attempts::StepDetails;
use workflow_api::{StepId, WorkflowId};

use super::app::{AppState, JsonResult, Owner};
use super::workflows::{load, steps};
use crate::engine::attempts::Calls;

pub(super) async fn details(
    app: AppState,
    Owner(owner): Owner,
    Path((id, step)): Path<(WorkflowId, StepId)>,
) -> JsonResult<StepDetails> {
    app.read(move |engine, tx| {
        let (row, definition) = load(engine, tx, &owner, &id)?;
        let no_step = || Error::not_found(format!("no step {step:?}"));
        let number = definition.step(&step).ok_or_else(no_step)?;
        let calls = Calls { engine, row: &row, definition: &definition };
        let (attempts, retries) = (calls.attempts(tx, number)?, calls.retries(tx)?);
        let request = calls.open_request(tx, number)?;
        Ok(Json(StepDetails {
            step: steps(&definition, row.state.steps, &retries).remove(&step).ok_or_else(no_step)?,
            request: request.or_else(|| attempts.last().map(|last| last.request.clone())),
            attempts,
        }))
    })
    .await
}
