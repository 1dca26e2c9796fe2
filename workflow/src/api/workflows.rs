//! `/workflows`: starts, lists and shows workflows.

use std::collections::BTreeMap;
use std::sync::Arc;

use api_common::TenantId;
use api_common::chain::Chain;
use api_common::checks::take_key;
use clock::Timestamp;
use db::Transaction;
use error::{Error, Result};
use http::{HeaderMap, StatusCode};
use service::auth::Principal;
use service::http::{ApiError, Json, Path, Query, Warnings};
use uuid::Uuid;
use workflow_api::attempts::RetryProgress;
use workflow_api::checks::{DryRunQuery, StartOutcome};
use workflow_api::document::field_names;
use workflow_api::workflows::{
    Details, LIMIT_DEFAULT, LIMIT_MAX, ListQuery, NamedStart, Progress, Started, StatusResponse, StepProgress,
    WorkflowList,
};
use workflow_api::{StatusFilter, StepId, StepStatus, WorkflowId, WorkflowStatus};
use workflow_document::Located;
use workflow_document::definition::{Definition, Kind};

use super::app::{App, AppState, JsonResult, Owner, actor, no_workflow};
use super::document_body::DocumentBody;
use super::paging::{QUOTED_MAX, page_size};
use crate::engine::attempts::Calls;
use crate::engine::{self, Engine};
use crate::model::keys::optional_key;
use crate::model::start_request::{StartRequest, Target};
use crate::model::steps::Steps;
use crate::store;
use crate::store::workflows::WorkflowRow;

/// Starts a workflow. The body is not deserialized into its type, because its hash identifies a repeated request.
pub(super) async fn start(
    app: AppState,
    principal: Principal,
    warnings: Warnings,
    headers: HeaderMap,
    Query(query): Query<DryRunQuery>,
    body: DocumentBody,
) -> Result<(StatusCode, Json<StartOutcome>), ApiError> {
    let Located { json, positions } = body.object()?;
    let (key, cause) = (idempotency_key(&headers)?, Chain::from_headers(&headers)?);
    let request = StartRequest::read(json, Some(&positions), key, cause)?;
    if let Target::Named { .. } = request.target {
        positions.warnings().iter().for_each(|remark| warnings.add(&remark.message));
    }
    if request.is_dry_run || query.dry_run == Some(true) {
        warn_of_unknown_fields(&request, &warnings);
        let (owner, now) = (TenantId::new(&principal.tenant), app.clock.timestamp());
        let run = app.read(move |engine, tx| engine::dry_run::start(engine, tx, &owner, &request, now));
        return Ok((StatusCode::OK, Json(StartOutcome::DryRun(run.await?))));
    }
    app.need_room()?;
    let (started, is_new) = start_one(&app, &principal, request, &warnings).await?;
    let status = if is_new { StatusCode::CREATED } else { StatusCode::OK };
    Ok((status, Json(StartOutcome::Started(started))))
}

fn warn_of_unknown_fields(request: &StartRequest, warnings: &Warnings) {
    for name in request.unknown_fields() {
        warnings.unknown("", name, field_names::<NamedStart>());
    }
}

/// The request's key, or a new one: a transaction that is retried after a lost commit reply must find the workflow that it created.
pub(super) fn idempotency_key(headers: &HeaderMap) -> Result<String> {
    let mut key = None;
    take_key(headers, &mut key)?;
    Ok(key.unwrap_or_else(|| Uuid::now_v7().to_string()))
}

/// The flag is false if the workflow was started earlier under the same key.
pub(super) async fn start_one(
    app: &App,
    principal: &Principal,
    mut request: StartRequest,
    warnings: &Warnings,
) -> Result<(Started, bool), ApiError> {
    warn_of_unknown_fields(&request, warnings);
    let owner = TenantId::new(&principal.tenant);
    request.actor = actor(principal);
    app.write(move |engine, tx, now| engine::start::requested(engine, tx, &owner, &request, now)).await
}

pub(super) async fn list(
    app: AppState,
    Owner(owner): Owner,
    warnings: Warnings,
    Query(mut query): Query<ListQuery>,
) -> JsonResult<WorkflowList> {
    query.after.take_if(|after| after.is_empty());
    query.definition.take_if(|definition| definition.is_empty());
    check_filters(&query)?;
    if let Some(after) = &query.after
        && Uuid::try_parse(after).is_err()
    {
        let shown: String = after.chars().take(QUOTED_MAX).collect();
        warnings
            .add(format!("after is {shown:?}, which is not a workflow id; expected the last id of the previous page"));
    }
    let limit = page_size(query.limit, LIMIT_DEFAULT, LIMIT_MAX)?;
    let status = query.status.as_deref().map(status_filter).transpose()?;
    let now = app.clock.timestamp();
    // One more than the limit shows whether there is a next page.
    let found = app.read(move |_, tx| Ok(store::lists::workflows(tx, &owner, &query, status, limit + 1, now)?));
    let mut items = found.await?;
    let next = (items.len() > limit).then(|| items[limit - 1].workflow_id.clone());
    items.truncate(limit);
    let count = items.len();
    Ok(Json(WorkflowList { count, items, next }))
}

/// Rejects invalid filters. An empty value probably comes from an unset variable in a script, so it must not list all workflows.
fn check_filters(query: &ListQuery) -> Result<()> {
    for (field, value) in [
        ("business_key", query.business_key.as_deref()),
        ("parent", query.parent.as_deref()),
        ("step", query.step.as_deref()),
    ] {
        optional_key(field, &value.map_or(expr::Json::Null, expr::Json::from))?;
    }
    if query.step.is_some() && query.parent.is_none() {
        return Err(Error::invalid("parent", "missing; expected the id of the workflow that has the step"));
    }
    Ok(())
}

fn status_filter(name: &str) -> Result<StatusFilter> {
    let found = StatusFilter::all().find(|filter| filter.name() == name);
    found.ok_or_else(|| Error::invalid("status", format!("{name:?}; expected {}", StatusFilter::names().join(", "))))
}

pub(super) async fn status(
    app: AppState,
    Owner(owner): Owner,
    Path(id): Path<WorkflowId>,
) -> JsonResult<StatusResponse> {
    app.read(move |engine, tx| {
        let (row, definition) = load(engine, tx, &owner, &id)?;
        let workflow = progress(engine, tx, &row, &definition)?;
        Ok(Json(StatusResponse { steps: steps(&definition, row.state.steps, &workflow.retries), workflow }))
    })
    .await
}

pub(super) async fn details(app: AppState, Owner(owner): Owner, Path(id): Path<WorkflowId>) -> JsonResult<Details> {
    app.read(move |engine, tx| read_details(engine, tx, &owner, &id)).await.map(Json)
}

pub(super) fn read_details(
    engine: &Engine,
    tx: &mut dyn Transaction,
    owner: &TenantId,
    id: &WorkflowId,
) -> Result<Details> {
    let (row, definition) = load(engine, tx, owner, id)?;
    let workflow = progress(engine, tx, &row, &definition)?;
    let (input, item) = engine.input_and_item(tx, &row.state)?;
    Ok(Details {
        input,
        item,
        document: engine.document(tx, &row)?,
        steps: steps(&definition, row.state.steps, &workflow.retries),
        workflow,
        warnings: definition.warnings.clone(),
        data_subject: row.state.keys.data_subject,
        log: store::workflows::log(tx, &engine.vault, id)?,
    })
}

/// Reads a workflow of `owner` without locking it.
pub(super) fn load(
    engine: &Engine,
    tx: &mut dyn Transaction,
    owner: &TenantId,
    id: &WorkflowId,
) -> Result<(WorkflowRow, Arc<Definition>)> {
    let row = store::workflows::find(tx, &engine.vault, owner, id)?.ok_or_else(|| no_workflow(id))?;
    let definition = engine.definition(tx, &row.document_hash)?;
    Ok((row, definition))
}

pub(super) fn progress(
    engine: &Engine,
    tx: &mut dyn Transaction,
    row: &WorkflowRow,
    definition: &Definition,
) -> Result<Progress> {
    let state = &row.state;
    let current = state.steps.iter().position(|step| step.status == StepStatus::Running || step.is_undoing);
    let usual_ms = match state.status {
        WorkflowStatus::Running if !state.is_item() => {
            store::statistics::mean_duration_ms(tx, &row.owner, &row.definition_id)?
        }
        _ => None,
    };
    Ok(Progress {
        workflow_id: state.id.clone(),
        status: state.status,
        definition: row.definition_id.clone(),
        business_key: state.keys.business_key.clone(),
        progress: (100 * state.ended_steps() / state.steps.len().max(1)) as f64 / 100.0,
        scheduled_at: state.scheduled_at,
        current_step: current.map(|step| definition.steps[step].id.clone()),
        started_at: state.started_at,
        completed_at: state.ended_at,
        estimated_completion: usual_ms.map(|ms| Timestamp::from_millis(state.started_at.as_millis() + ms)),
        reason: state.possible_effects.prepend_to(state.reason.as_deref()),
        retries: Calls { engine, row, definition }.retries(tx)?,
        parent: state.parent.as_deref().map(Into::into),
        output: state.output.clone(),
    })
}

pub(super) fn steps(
    definition: &Definition,
    states: Steps,
    retries: &BTreeMap<StepId, RetryProgress>,
) -> BTreeMap<StepId, StepProgress> {
    let progress = states.into_iter().zip(&definition.steps).map(|(step, defined)| StepProgress {
        status: step.status,
        started_at: step.started_at,
        completed_at: step.ended_at,
        result: step.result,
        error: step.error,
        question: step.question,
        options: match &defined.kind {
            Kind::HumanTask { options, .. } if step.status == StepStatus::Running => options.clone(),
            _ => Vec::new(),
        },
        retry: retries.get(&defined.id).cloned(),
        needs_decision: step.needs,
        child: step.children.as_ref().and_then(|tracker| tracker.child.clone()),
        items: step.children.filter(|_| matches!(defined.kind, Kind::ForEach(_))).map(|tracker| tracker.counts()),
        warnings: step.warnings,
    });
    definition.steps.iter().map(|step| step.id.clone()).zip(progress).collect()
}
