//! `/distribution/workflow-progress`

use std::sync::Arc;

use axum::extract::State;
use error::Error;
use service::auth::Right;
use service::http::route::post;
use service::http::{Effect, Json};
use workflow_api::progress::{BATCH_MAX, ProgressBatch, ProgressReceipt};

use super::app::{AppRoute, AppState, Result};
use crate::model::messages::submission::{check_person, in_item};
use crate::model::tenants::caller::Caller;
use crate::operations::progress;

pub(super) fn route() -> AppRoute {
    post("/distribution/workflow-progress", Right::Operate, publish)
        .effect(Effect::Send)
        .doc("publishWorkflowProgress", "Publish starts and steps of workflows")
        .description("The workflow service calls it. Sending the same body again changes nothing.")
}

async fn publish(
    State(app): AppState,
    caller: Caller,
    Json(batch): Json<ProgressBatch>,
) -> Result<Json<ProgressReceipt>> {
    check(&batch)?;
    let request = Arc::new((caller, batch));
    let read = Arc::clone(&request);
    let is_wanted = app.storage.read(move |cx| progress::is_wanted(cx, &read.0, &read.1));
    let has_subscribers = is_wanted.await?;
    if has_subscribers {
        app.require_room()?;
        let published = app.storage.write(move |cx| progress::publish(cx, &request.0, &request.1));
        published.await?;
    }
    Ok(Json(ProgressReceipt { has_subscribers }))
}

fn check(batch: &ProgressBatch) -> error::Result<()> {
    let count = batch.events.len();
    if count > BATCH_MAX {
        return Err(Error::invalid("events", format!("{count} events; expected at most {BATCH_MAX}")));
    }
    for (index, event) in batch.events.iter().enumerate() {
        if let Some(person) = &event.data_subject {
            check_person("data_subject", person).map_err(in_item("events", index))?;
        }
    }
    Ok(())
}
