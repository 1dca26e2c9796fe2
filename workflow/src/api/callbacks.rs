//! `/workflows/callbacks`: services report the result of a call that they accepted earlier.

use std::sync::Arc;

use axum::extract::State;
use requests::Refusal;
use serde::Deserialize;
use serde_json::json;
use service::http::{Json, Path, Warnings};

use super::{Answer, App};
use crate::core::event::{Answer as Outcome, Event, Job, Purpose};
use crate::core::size::check_size;
use crate::starts::INPUT_MAX;

/// The result of a call.
#[derive(Debug, Deserialize)]
pub(super) struct Body {
    status: CallStatus,
    #[serde(default)]
    result: expr::Json,
    error: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
enum CallStatus {
    Completed,
    Failed,
}

/// Receives a callback. The secret token in the URL authenticates the service.
pub(super) async fn receive(
    State(app): State<Arc<App>>,
    Path((call, token)): Path<(String, String)>,
    warnings: Warnings,
    Json(body): Json<Body>,
) -> Answer {
    let unknown = || Refusal::NotFound("no such call".to_owned());
    if !app.callbacks.is_valid(&call, &token) {
        return Err(unknown().into());
    }
    // WORKFLOW.STEP.RUN
    let mut parts = call.split('.').map(str::to_owned);
    let (Some(id), Some(step), Some(run)) = (parts.next(), parts.next(), parts.next()) else {
        return Err(unknown().into());
    };
    let run = run.parse().map_err(|_| unknown())?;
    let answer = match body.status {
        CallStatus::Completed => {
            check_size("result", &body.result, INPUT_MAX)?;
            if body.error.is_some() {
                warnings.add(r#"error is ignored, because status is "completed""#);
            }
            Outcome::Done(body.result)
        }
        CallStatus::Failed => {
            if !body.result.is_null() {
                warnings.add(r#"result is ignored, because status is "failed""#);
            }
            Outcome::Refused(
                body.error
                    .unwrap_or_else(|| "the service says that it failed".to_owned()),
            )
        }
    };
    let (engine, now) = (Arc::clone(&app.engine), app.clock.now());
    let changed = app
        .store
        .write(move |tx| {
            let workflow = engine.open(tx, &id)?;
            let step = workflow.definition.step(&step).ok_or_else(unknown)?;
            let purpose = Purpose::Work;
            workflow.happen(tx, [Event::CalledBack(Job { step, run, purpose }, answer.clone())], now)
        })
        .await?;
    app.metrics.note(&changed.state, now);
    Ok(Json(json!({ "status": "accepted" })))
}
