//! Endpoints for many workflows at once: `/workflows/bulk`, statistics and cleanup.

use std::sync::Arc;

use axum::extract::State;
use futures_util::{StreamExt, stream};
use http::HeaderMap;
use requests::chain::Chain;
use requests::{Refusal, describe};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use service::auth::Principal;
use service::http::{ApiError, Json, Warnings};

use super::workflows::{Started, begin, change, idempotency_key};
use super::{Answer, App, reject_ignored_limits};
use crate::core::event::Event;
use crate::core::state::Status;
use crate::start_request::StartRequest;
use crate::workflows::StatusResponse;
use crate::{overview, sweep, workflows};

/// Most workflows of one call.
pub(crate) const MANY_MAX: usize = 1_000;
/// Workflows of one call that are handled concurrently, so that they share disk syncs.
const AT_ONCE: usize = 64;
const DAY_MS: f64 = 86_400_000.0;

/// The body of `/workflows/bulk/start`.
#[derive(Debug, Deserialize)]
pub(super) struct Starts {
    workflows: Vec<expr::Json>,
}

/// The body of `/workflows/bulk/status` and `/workflows/bulk/cancel`.
#[derive(Debug, Deserialize)]
pub(super) struct Ids {
    workflow_ids: Vec<String>,
    reason: Option<String>,
}

/// The response of a bulk route.
#[derive(Debug, Serialize)]
pub(super) struct Results<T> {
    results: Vec<ItemResult<T>>,
}

#[derive(Debug, Serialize)]
#[serde(untagged)]
enum ItemResult<T> {
    Done(T),
    Error(Value),
}

type Many<T> = Result<Json<Results<T>>, ApiError>;

fn check(field: &str, count: usize) -> Result<(), Refusal> {
    if (1..=MANY_MAX).contains(&count) {
        return Ok(());
    }
    Err(Refusal::invalid(field, format!("{count}; expected 1 to {MANY_MAX}")))
}

/// One answer for each item, in the same order.
async fn each<T, R, F>(items: Vec<T>, act: impl Fn(usize, T) -> F) -> Many<R>
where
    F: Future<Output = Result<R, ApiError>>,
{
    let answers = stream::iter(items.into_iter().enumerate().map(|(number, item)| {
        let answer = act(number, item);
        async {
            answer
                .await
                .map_or_else(|error| ItemResult::Error(describe(&error).1), ItemResult::Done)
        }
    }));
    let results = answers.buffered(AT_ONCE).collect().await;
    Ok(Json(Results { results }))
}

/// Starts many workflows. With an idempotency key, a repetition starts only those that are missing.
pub(super) async fn start(
    State(app): State<Arc<App>>,
    principal: Principal,
    warnings: Warnings,
    headers: HeaderMap,
    Json(body): Json<Starts>,
) -> Many<Started> {
    app.need_room()?;
    reject_ignored_limits(&warnings, &["dry_run"])?;
    check("workflows", body.workflows.len())?;
    let (key, cause) = (idempotency_key(&headers)?, Chain::from_headers(&headers)?);
    each(body.workflows, async |number, workflow| {
        let request = StartRequest::new(workflow, format!("{key}.{number}"), cause.clone())?;
        let about_item = Warnings::default();
        let (_, started) = begin(&app, &principal.tenant, request, &about_item).await?;
        Ok(started.with_warnings(&about_item))
    })
    .await
}

/// The status of many workflows, without their steps.
pub(super) async fn status(
    State(app): State<Arc<App>>,
    principal: Principal,
    warnings: Warnings,
    Json(body): Json<Ids>,
) -> Many<StatusResponse> {
    check("workflow_ids", body.workflow_ids.len())?;
    if body.reason.is_some() {
        warnings.add("reason is ignored; only bulk/cancel takes one");
    }
    each(body.workflow_ids, async |_, id| {
        let (engine, owner) = (Arc::clone(&app.engine), principal.tenant.clone());
        let status = app.store.read(move |tx| workflows::status(&engine, tx, &owner, &id));
        Ok(status.await?.without_steps())
    })
    .await
}

pub(super) async fn cancel(
    State(app): State<Arc<App>>,
    principal: Principal,
    warnings: Warnings,
    Json(body): Json<Ids>,
) -> Many<Value> {
    reject_ignored_limits(&warnings, &["dry_run", "status_filter"])?;
    check("workflow_ids", body.workflow_ids.len())?;
    let reason = super::workflows::reason(body.reason)?;
    each(body.workflow_ids, async |_, id| {
        let reason = reason.clone();
        let event = move |_| Event::Cancelled(reason.clone());
        change(&app, principal.clone(), id, None, event)
            .await
            .map(|Json(answer)| answer)
    })
    .await
}

pub(super) async fn slow(State(app): State<Arc<App>>, principal: Principal) -> Answer {
    let now = app.clock.now();
    let found = app
        .store
        .read(move |tx| Ok(overview::slow(tx, &principal.tenant, now)?));
    found.await.map(Json)
}

pub(super) async fn performance(State(app): State<Arc<App>>, principal: Principal) -> Answer {
    let now = app.clock.now();
    let found = app
        .store
        .read(move |tx| Ok(overview::performance(tx, &principal.tenant, now)?));
    found.await.map(Json)
}

/// The body of `/admin/workflows/cleanup`.
#[derive(Debug, Deserialize)]
pub(super) struct Cleanup {
    older_than_days: f64,
    status_filter: Option<Vec<Status>>,
    #[serde(default)]
    dry_run: bool,
}

/// Deletes workflows that ended long ago.
pub(super) async fn clean(
    State(app): State<Arc<App>>,
    principal: Principal,
    warnings: Warnings,
    Json(body): Json<Cleanup>,
) -> Answer {
    let limits = [
        "status_filter",
        "statuses",
        "dry_run",
        "filter",
        "definition",
        "workflow_definition_id",
        "workflow_ids",
    ];
    reject_ignored_limits(&warnings, &limits)?;
    if !(0.0..=36_600.0).contains(&body.older_than_days) {
        let issue = format!("{}; expected 0 to 36600", body.older_than_days);
        return Err(Refusal::invalid("older_than_days", issue).into());
    }
    let statuses = body.status_filter.unwrap_or_else(|| Status::ENDED.to_vec());
    if let Some(open) = statuses.iter().find(|status| !status.has_ended()) {
        let issue = format!("{:?}; expected completed, failed or cancelled", open.name());
        return Err(Refusal::invalid("status_filter", issue).into());
    }
    #[expect(clippy::cast_possible_truncation, reason = "the range is checked")]
    let before = app.clock.now() - (body.older_than_days * DAY_MS) as i64;
    let (owner, wanted) = (principal.tenant.clone(), statuses.clone());
    let matched = app
        .store
        .read(move |tx| Ok(sweep::count_ended(tx, &owner, &wanted, before)?))
        .await?;
    let mut deleted = 0;
    loop {
        if body.dry_run {
            break;
        }
        let (owner, wanted) = (principal.tenant.clone(), statuses.clone());
        let batch = app
            .store
            .write(move |tx| Ok(sweep::delete_ended(tx, &owner, &wanted, before)?))
            .await?;
        deleted += batch;
        if batch == 0 {
            break;
        }
    }
    Ok(Json(json!({ "matched": matched, "deleted": deleted })))
}
