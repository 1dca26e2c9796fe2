//! `/workflows/callbacks`: services report the result of a call that they accepted earlier.

use error::Error;
use service::http::{Json, Path, Warnings};
use workflow_api::WorkflowId;
use workflow_api::events::{Callback, CallbackReceipt, CallbackStatus, ReceiptStatus};
use workflow_document::size::{INPUT_MAX, check_size};

use super::app::{AppState, JsonResult, no_workflow};
use crate::engine::timeline;
use crate::model::event::{CallResult, Event, JobKey, Purpose};
use crate::store::workflows;

/// Receives a callback. The secret token in the URL authenticates the service.
pub(super) async fn receive(
    app: AppState,
    Path((call, token)): Path<(String, String)>,
    warnings: Warnings,
    Json(body): Json<Callback>,
) -> JsonResult<CallbackReceipt> {
    let unknown = || Error::not_found("the callback URL matches no call");
    let parts = split_call(&call).filter(|_| app.tokens.is_valid(&call, &token));
    let (prefix, step, run) = parts.ok_or_else(unknown)?;
    let result = match body.status {
        CallbackStatus::Completed => {
            check_size("result", &body.result, INPUT_MAX)?;
            if body.error.is_some() {
                warnings.add(r#"error is ignored, because status is "completed""#);
            }
            CallResult::Done(body.result)
        }
        CallbackStatus::Failed => {
            if !body.result.is_null() {
                warnings.add(r#"result is ignored, because status is "failed""#);
            }
            CallResult::Rejected(body.error.unwrap_or_else(|| "the service says that it failed".to_owned()))
        }
    };
    app.write(move |engine, tx, now| {
        let id = workflows::find_by_callback(tx, &prefix)?.unwrap_or_else(|| WorkflowId::new(&prefix));
        let workflow = timeline::lock(engine, tx, &id, now)?.ok_or_else(|| no_workflow(&id))?;
        let (step, purpose) = (workflow.definition.step(&step).ok_or_else(unknown)?, Purpose::Call);
        workflow.apply_events(tx, [Event::CalledBack(JobKey { step, run, purpose }, result.clone())], now)
    })
    .await?;
    let status = ReceiptStatus::Accepted;
    Ok(Json(CallbackReceipt { status }))
}

/// Reads the public id of a call: `PREFIX.STEP.RUN`.
fn split_call(call: &str) -> Option<(String, String, u32)> {
    let mut parts = call.split('.');
    Some((parts.next()?.into(), parts.next()?.to_owned(), parts.next()?.parse().ok()?))
}
