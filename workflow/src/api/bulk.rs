//! Requests about many workflows: `/workflows/bulk` and the cleanup.

use std::time::Duration;

use api_common::chain::Chain;
use error::Error;
use futures_util::{StreamExt, stream};
use http::HeaderMap;
use service::auth::Principal;
use service::http::{ApiError, Json, Warnings};
use workflow_api::WorkflowStatus;
use workflow_api::bulk::{
    AGE_MAX_DAYS, BULK_MAX, BulkResults, BulkSelection, BulkStart, Cleanup, CleanupResult, ItemResult,
};

use super::app::{AppState, JsonResult, Owner};
use super::deletion::delete_descendants;
use super::document_body::reject_restrictions;
use super::manual_actions::{cancel_one, checked_reason};
use super::workflows::{idempotency_key, load, progress, start_one};
use crate::model::start_request::StartRequest;
use crate::store::deletion::Cause;
use crate::store::retention::Selection;

/// Items of one request that are handled concurrently, so that they share disk syncs.
const CONCURRENCY: usize = 64;

fn check_count(field: &str, count: usize) -> error::Result<()> {
    if (1..=BULK_MAX).contains(&count) {
        return Ok(());
    }
    Err(Error::invalid(field, format!("{count}; expected 1 to {BULK_MAX}")))
}

/// Handles each item, given with its index. The results have the order of the items.
async fn each<T, F>(items: Vec<T>, handle: impl Fn(usize, T) -> F) -> JsonResult<BulkResults>
where
    F: Future<Output = Result<ItemResult, ApiError>>,
{
    let results = stream::iter(items.into_iter().enumerate().map(|(number, item)| handle(number, item)));
    let results =
        results.buffered(CONCURRENCY).map(|result| result.unwrap_or_else(|error| ItemResult::Error(error.coded().1)));
    let results = results.collect().await;
    Ok(Json(BulkResults { results }))
}

/// With an idempotency key, a repeated request starts only the workflows that are missing.
pub(super) async fn start(
    app: AppState,
    principal: Principal,
    headers: HeaderMap,
    Json(body): Json<BulkStart>,
) -> JsonResult<BulkResults> {
    app.need_room()?;
    check_count("workflows", body.workflows.len())?;
    if let Some(number) = body.workflows.iter().position(|item| item["dry_run"].as_bool() == Some(true)) {
        let issue = "only POST /workflows has dry runs, so nothing was started";
        return Err(Error::invalid(format!("workflows[{number}].dry_run"), issue).into());
    }
    let (key, cause) = (idempotency_key(&headers)?, Chain::from_headers(&headers)?);
    each(body.workflows, async |number, workflow| {
        reject_restrictions(&workflow)?;
        let request = StartRequest::new(workflow, format!("{key}.{number}"), cause.clone())?;
        let about_item = Warnings::default();
        let (mut started, _) = start_one(&app, &principal, request, &about_item).await?;
        started.warnings.extend(about_item.texts());
        Ok(ItemResult::Started(started))
    })
    .await
}

pub(super) async fn status(
    app: AppState,
    Owner(owner): Owner,
    warnings: Warnings,
    Json(body): Json<BulkSelection>,
) -> JsonResult<BulkResults> {
    check_count("workflow_ids", body.workflow_ids.len())?;
    if body.reason.is_some() {
        warnings.add("reason is ignored; only bulk/cancel takes one");
    }
    each(body.workflow_ids, |_, id| {
        let owner = owner.clone();
        app.read(move |engine, tx| {
            let (row, definition) = load(engine, tx, &owner, &id)?;
            progress(engine, tx, &row, &definition).map(ItemResult::Status)
        })
    })
    .await
}

pub(super) async fn cancel(
    app: AppState,
    principal: Principal,
    warnings: Warnings,
    Json(body): Json<BulkSelection>,
) -> JsonResult<BulkResults> {
    check_count("workflow_ids", body.workflow_ids.len())?;
    let reason = checked_reason(body.reason)?;
    each(body.workflow_ids, async |_, id| {
        cancel_one(&app, &principal, &warnings, id, reason.clone()).await.map(ItemResult::Cancelled)
    })
    .await
}

/// Deletes workflows that ended long ago.
pub(super) async fn clean_up(
    app: AppState,
    Owner(owner): Owner,
    Json(body): Json<Cleanup>,
) -> JsonResult<CleanupResult> {
    let days = body.older_than_days;
    if !(0.0..=f64::from(AGE_MAX_DAYS)).contains(&days) {
        return Err(Error::invalid("older_than_days", format!("{days}; expected 0 to {AGE_MAX_DAYS}")).into());
    }
    let statuses = body.status_filter.unwrap_or_else(|| WorkflowStatus::ENDED.to_vec());
    if let Some(open) = statuses.iter().find(|status| !status.has_ended()) {
        let issue = format!("{:?}; expected completed, failed or cancelled", open.name());
        return Err(Error::invalid("status_filter", issue).into());
    }
    let before = app.clock.timestamp() - Duration::from_hours(24).mul_f64(days);
    let selection = Selection { owner, statuses, before };
    let counted = selection.clone();
    let matched = app.read(move |_, tx| Ok(counted.count(tx)?)).await?;
    let (mut deleted, mut has_more) = (0, !body.dry_run);
    while has_more {
        let selection = selection.clone();
        let batch = app.write(move |_, tx, _| Ok(selection.delete_batch(tx)?)).await?;
        delete_descendants(&app, Cause::Age).await?;
        deleted += batch;
        has_more = batch > 0;
    }
    Ok(Json(CleanupResult { matched, deleted }))
}
