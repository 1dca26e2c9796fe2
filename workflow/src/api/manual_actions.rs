//! Manual actions on a workflow: cancel it, retry it, skip a step, decide a task.

use api_common::TenantId;
use api_common::chain::Chain;
use api_common::checks::is_short;
use axum::body::Bytes;
use error::{Error, Result};
use http::HeaderMap;
use service::auth::{Principal, Right};
use service::http::{ApiError, BodyFormat, Json, Path, Warnings, body_text};
use workflow_api::document::Role;
use workflow_api::workflows::{Cancellation, Changed, Decision, REASON_MAX};
use workflow_api::{StepId, WorkflowId, WorkflowStatus};
use workflow_document::definition::{Definition, Kind};
use workflow_document::size::{INPUT_MAX, check_size};

use super::app::{App, AppState, JsonResult, actor, no_workflow};
use crate::engine::transition::Transition;
use crate::engine::{chains, timeline};
use crate::model::event::Event;
use crate::store;

pub(super) async fn cancel(
    app: AppState,
    principal: Principal,
    Path(id): Path<WorkflowId>,
    warnings: Warnings,
    headers: HeaderMap,
    body: Bytes,
) -> JsonResult<Changed> {
    let body = if body.is_empty() {
        Cancellation::default()
    } else {
        let text = body_text(BodyFormat::of(&headers), &body, 0)?;
        let text = str::from_utf8(&text).map_err(|error| Error::invalid("body", error.to_string()))?;
        let parsed = warnings.from_str("", text);
        warnings.check_json(text.as_bytes())?;
        parsed.map_err(|error| Error::invalid("body", error.to_string()))?
    };
    cancel_one(&app, &principal, &warnings, id, checked_reason(body.reason)?).await.map(Json)
}

pub(super) fn checked_reason(given: Option<String>) -> Result<String> {
    let reason = given.unwrap_or_else(|| WorkflowStatus::Cancelled.to_string());
    if !is_short(&reason, REASON_MAX) {
        return Err(Error::invalid("reason", format!("it has more than {REASON_MAX} characters")));
    }
    Ok(reason)
}

pub(super) async fn cancel_one(
    app: &App,
    principal: &Principal,
    warnings: &Warnings,
    id: WorkflowId,
    reason: String,
) -> Result<Changed, ApiError> {
    change(app, principal, warnings, id, None, move |_| Ok(Event::Cancelled(reason.clone()))).await
}

pub(super) async fn retry(
    app: AppState,
    principal: Principal,
    warnings: Warnings,
    Path(id): Path<WorkflowId>,
    headers: HeaderMap,
) -> JsonResult<Changed> {
    let cause = Some(Chain::from_headers(&headers)?);
    change(&app, &principal, &warnings, id, cause, |_| Ok(Event::Retried(None))).await.map(Json)
}

pub(super) async fn retry_step(
    app: AppState,
    principal: Principal,
    warnings: Warnings,
    Path((id, step)): Path<(WorkflowId, StepId)>,
    headers: HeaderMap,
) -> JsonResult<Changed> {
    let cause = Some(Chain::from_headers(&headers)?);
    let event = move |definition: &Definition| Ok(Event::Retried(Some(step_index(definition, &step)?)));
    change(&app, &principal, &warnings, id, cause, event).await.map(Json)
}

pub(super) async fn skip_step(
    app: AppState,
    principal: Principal,
    warnings: Warnings,
    Path((id, step)): Path<(WorkflowId, StepId)>,
) -> JsonResult<Changed> {
    let event = move |definition: &Definition| step_index(definition, &step).map(Event::Skipped);
    change(&app, &principal, &warnings, id, None, event).await.map(Json)
}

pub(super) async fn decide(
    app: AppState,
    principal: Principal,
    warnings: Warnings,
    Path((id, step)): Path<(WorkflowId, StepId)>,
    Json(body): Json<Decision>,
) -> JsonResult<Changed> {
    let (owner, is_customer) = (TenantId::new(&principal.tenant), principal.is_customer());
    let found = app.read({
        let id = id.clone();
        move |engine, tx| {
            let hash = store::workflows::document_hash(tx, &owner, &id)?.ok_or_else(|| no_workflow(&id))?;
            let definition = engine.definition(tx, &hash)?;
            let found =
                step_index(&definition, &step).map(|step| (step, right_to_decide(&definition.steps[step].kind)));
            // Only staff start workflows. A customer learns nothing about them but the tasks that are meant for customers.
            if is_customer && !matches!(found, Ok((_, Right::ChangeOwn))) {
                return Err(no_workflow(&id));
            }
            found
        }
    });
    let (step, right) = found.await?;
    principal.need(right)?;
    check_size("data", &body.data, INPUT_MAX)?;
    let (option, by, data) = (body.decision, principal.name.clone(), body.data);
    let event = Event::Decided { step, option, by, data };
    change(&app, &principal, &warnings, id, None, move |_| Ok(event.clone())).await.map(Json)
}

pub(super) fn right_to_decide(kind: &Kind) -> Right {
    match kind {
        Kind::HumanTask { role: Role::Customer, .. } => Right::ChangeOwn,
        Kind::HumanTask { role: Role::Admin, .. } => Right::Admin,
        _ => Right::Operate,
    }
}

pub(super) fn step_index(definition: &Definition, id: &StepId) -> Result<usize> {
    definition.step(id).ok_or_else(|| Error::not_found(format!("no step {id:?}")))
}

/// Applies an event to a workflow of the sender's tenant. With a `cause`, the workflow first becomes the next link of that chain.
async fn change(
    app: &App,
    principal: &Principal,
    warnings: &Warnings,
    id: WorkflowId,
    cause: Option<Chain>,
    event: impl Fn(&Definition) -> Result<Event> + Send + 'static,
) -> Result<Changed, ApiError> {
    let (owner, actor) = (TenantId::new(&principal.tenant), actor(principal));
    let workflow_id = id.clone();
    let applied = app.write(move |engine, tx, now| {
        let workflow = timeline::lock(engine, tx, &id, now)?.filter(|workflow| workflow.row.owner == owner);
        let mut workflow = workflow.ok_or_else(|| no_workflow(&id))?;
        workflow.actor.clone_from(&actor);
        if let Some(cause) = &cause {
            chains::relink(tx, &mut workflow.row, cause, now)?;
        }
        let event = event(&workflow.definition)?;
        workflow.apply_events(tx, [event], now)
    });
    let Transition { status, warning, .. } = applied.await?;
    // A customer learns nothing about other steps.
    if let Some(warning) = warning.filter(|_| !principal.is_customer()) {
        warnings.add(format!("workflow {workflow_id}: {warning}"));
    }
    Ok(Changed { workflow_id, status })
}
