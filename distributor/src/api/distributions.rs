//! `/distribution/…`: statuses, lists, and the control of single distributions.

use api_common::Pagination;
use api_common::checks::period;
use axum::extract::State;
use distributor_api::audit::{AuditLog, AuditQuery};
use distributor_api::distribution::{
    AttemptList, BatchDetails, Cancelled, DistributionDetails, DistributionList, DistributionQuery, DistributionStatus,
    DistributionTotals, HOURS_DEFAULT, HOURS_MAX, Replayed, Stats, StatsQuery,
};
use distributor_api::{BatchId, DistributionId};
use error::Error;
use service::auth::Right;
use service::http::route::{get, post};
use service::http::{Effect, Json, Path, Query, Warnings};

use super::app::{AppRoute, AppState, Result};
use crate::model::lists::{Kind, Selection};
use crate::model::messages::terms::Terms;
use crate::model::page::Page;
use crate::model::tenants::caller::Caller;
use crate::operations::control::{self, Replay};
use crate::store::{audit, batches, distributions, listings, totals};

pub(super) fn routes() -> [AppRoute; 8] {
    [
        get("/distribution/list", Right::ReadOwn, list).doc("listDistributions", "List distributions, newest first"),
        get("/distribution/audit", Right::ReadOwn, audit_log).doc("listAudit", "List the audit log, newest first"),
        get("/distribution/stats", Right::ReadOwn, stats).doc("getStats", "Get statistics by type and by destination"),
        get("/distribution/batch/{id}/status", Right::ReadOwn, batch_status)
            .doc("getBatchStatus", "Get the status of a batch")
            .errors(&[404]),
        get("/distribution/{id}/status", Right::ReadOwn, status)
            .doc("getStatus", "Get the status of a distribution")
            .errors(&[404]),
        get("/distribution/{id}/attempts", Right::ReadOwn, attempts)
            .doc("listAttempts", "List the attempts with their responses, oldest first")
            .errors(&[404]),
        post("/distribution/{id}/cancel", Right::Operate, cancel)
            .effect(Effect::Bulk)
            .doc("cancelDistribution", "Cancel the deliveries that wait")
            .errors(&[404, 409]),
        post("/distribution/{id}/replay", Right::Operate, replay)
            .effect(Effect::Bulk)
            .doc("replayDistribution", "Retry the deliveries that have failed")
            .errors(&[404, 409]),
    ]
}

async fn list(
    State(app): AppState,
    caller: Caller,
    Query(query): Query<DistributionQuery>,
) -> Result<Json<DistributionList>> {
    let page = Page::new(query.limit, query.offset)?;
    let period = period(("from_date", query.from_date.as_deref()), ("to_date", query.to_date.as_deref()))?;
    let status = query.status.as_deref().map(parse_status).transpose()?;
    let selection = Selection {
        statuses: status.map(DistributionStatus::name).into_iter().collect(),
        label: query.tenant_id,
        data_type: query.data_type,
        ..Selection::new(&caller, Kind::Distribution)
    };
    let listed = app.storage.read(move |cx| Ok(listings::list(cx.tx, &selection, &period, page)?));
    let (distributions, counts) = listed.await?;
    Ok(Json(DistributionList {
        pagination: Pagination::new(counts.total, page.limit, page.offset, distributions.len()),
        distributions,
        summary: DistributionTotals {
            total_distributions: counts.total,
            completed_distributions: counts.succeeded,
            failed_distributions: counts.failed,
            success_rate: counts.success_rate,
        },
    }))
}

fn parse_status(name: &str) -> error::Result<DistributionStatus> {
    DistributionStatus::from_name(name).ok_or_else(|| {
        let names: Vec<_> = DistributionStatus::ALL.iter().map(|status| status.name()).collect();
        Error::invalid("status", format!("{name:?}; expected {}", names.join(", ")))
    })
}

async fn audit_log(State(app): AppState, caller: Caller, Query(query): Query<AuditQuery>) -> Result<Json<AuditLog>> {
    let period = period(("from_date", query.from_date.as_deref()), ("to_date", query.to_date.as_deref()))?;
    let page = Page::new(query.limit, query.offset)?;
    let entries = app.storage.read(move |cx| Ok(audit::list(cx.tx, &caller.tenant, caller.creator, &period, page)?));
    let entries = entries.await?;
    Ok(Json(AuditLog { entries }))
}

async fn stats(State(app): AppState, caller: Caller, Query(query): Query<StatsQuery>) -> Result<Json<Stats>> {
    let asked = query.hours.unwrap_or(HOURS_DEFAULT.into());
    let hours = u32::try_from(asked).ok().filter(|hours| (1..=HOURS_MAX).contains(hours));
    let hours = hours.ok_or_else(|| Error::invalid("hours", format!("{asked}; expected 1 to {HOURS_MAX}")))?;
    let stats = app.storage.read(move |cx| Ok(totals::stats(cx.tx, &caller, hours, cx.now)?));
    Ok(Json(stats.await?))
}

async fn batch_status(State(app): AppState, caller: Caller, Path(id): Path<BatchId>) -> Result<Json<BatchDetails>> {
    let details = app.storage.read(move |cx| {
        let visible =
            batches::find(cx.tx, &caller.tenant, &id, None)?.filter(|found| caller.creator.sees(found.creator));
        let batch = visible.ok_or_else(|| Error::not_found(format!("no batch {id:?}")))?;
        Ok(listings::batch(cx.tx, &batch)?)
    });
    Ok(Json(details.await?))
}

async fn status(
    State(app): AppState,
    caller: Caller,
    Path(id): Path<DistributionId>,
) -> Result<Json<DistributionDetails>> {
    let details = app.storage.read(move |cx| {
        let distribution = distributions::get(cx.tx, &caller.tenant, caller.creator, &id)?;
        let deliveries = listings::deliveries(cx.tx, &distribution.id, cx.now)?;
        // A customer sees the status of a file that staff have sent to it, but not their notes.
        if caller.creator.is_customer() {
            return Ok(distribution.details(deliveries, Terms::default()));
        }
        let terms = distributions::terms(cx.tx, cx.vault, &distribution.id)?;
        Ok(distribution.details(deliveries, terms))
    });
    Ok(Json(details.await?))
}

async fn attempts(State(app): AppState, caller: Caller, Path(id): Path<DistributionId>) -> Result<Json<AttemptList>> {
    let attempts = app.storage.read(move |cx| {
        let id = distributions::get(cx.tx, &caller.tenant, caller.creator, &id)?.id;
        Ok(listings::attempts(cx.tx, cx.vault, &id)?)
    });
    let attempts = attempts.await?;
    Ok(Json(AttemptList { attempts }))
}

async fn cancel(State(app): AppState, caller: Caller, Path(id): Path<DistributionId>) -> Result<Json<Cancelled>> {
    let cancelled = app.storage.write(move |cx| control::cancel(cx, &caller, &id)).await?;
    Ok(Json(Cancelled { cancelled }))
}

async fn replay(
    State(app): AppState,
    caller: Caller,
    Path(id): Path<DistributionId>,
    warnings: Warnings,
) -> Result<Json<Replayed>> {
    let channels = app.channels.clone();
    let replay = app.storage.write(move |cx| control::replay_distribution(cx, &caller, &channels, &id));
    Ok(replayed(&replay.await?, &warnings))
}

pub(super) fn replayed(replay: &Replay, warnings: &Warnings) -> Json<Replayed> {
    if replay.skipped > 1 {
        warnings.add(format!("{} deliveries were not replayed", replay.skipped));
    }
    for obstacle in &replay.obstacles {
        warnings.add(format!("a delivery was not replayed: {obstacle}"));
    }
    Json(Replayed { replayed: replay.replayed })
}
