//! `/distribution/…`

use std::sync::Arc;

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::{HeaderMap, StatusCode};
use requests::Refusal;
use requests::checks::take_key;
use serde_json::json;
use service::auth::Principal;
use service::http::{ApiError, Json, Path, Query, Warnings, detached};
use uuid::Uuid;

use super::{Answer, App, limiting};
use crate::audit::{self, AuditQuery};
use crate::batch::Batch;
use crate::batch_progress;
use crate::caller::Caller;
use crate::distribution;
use crate::privacy::{self, Export, Person};
use crate::rules::{self, Rule, RuleList};
use crate::stats::{self, Period};
use crate::status::{self, Filter};
use crate::submission::{Receipt, Submission};
use crate::unassigned::{self, Unassigned};

/// Why a submission has no destination. Streams are not counted as destinations.
const UNROUTED: &str =
    "no destination or subscription wants the data_type, or a rule drops it; at most a stream shows it";

pub(super) async fn submit(
    State(app): State<Arc<App>>,
    principal: Principal,
    caller: Caller,
    warnings: Warnings,
    headers: HeaderMap,
    Json(mut submission): Json<Submission>,
) -> Result<Response, ApiError> {
    app.need_room()?;
    take_key(&headers, &mut submission.options.idempotency_key)?;
    // The transaction is retried if the commit's answer is lost. The key lets the retry find the first result.
    let key = &mut submission.options.idempotency_key;
    key.get_or_insert_with(|| Uuid::now_v7().to_string());
    if submission.is_published() {
        limiting::DESTINATIONS.reject_misspelt(&warnings)?;
    }
    submission.check(&app.channels)?;
    submission.warn("", &warnings);
    check_tenant_id(&principal, &submission)?;
    let (vault, now) = (Arc::clone(&app.vault), app.clock.now());
    let hash = submission.hash();
    let accepted = app
        .store
        .write(move |tx| submission.submit(&hash, tx, &vault, &caller, now))
        .await?;
    if accepted.destinations == 0 {
        warnings.add(format!("the submission is sent to nobody: {UNROUTED}"));
    }
    Ok(answer(&accepted))
}

/// In an open installation `tenant_id` is only a label. Otherwise it must be the sender's.
fn check_tenant_id(principal: &Principal, submission: &Submission) -> Result<(), ApiError> {
    match &submission.tenant_id {
        Some(named) if !principal.is_open() && *named != principal.tenant => {
            let detail = format!(
                "tenant_id: got {named:?}; expected the key's tenant, {:?}",
                principal.tenant
            );
            Err(ApiError::new(StatusCode::FORBIDDEN, detail).with("field", "tenant_id"))
        }
        _ => Ok(()),
    }
}

fn accepted_status(is_new: bool) -> StatusCode {
    if is_new { StatusCode::ACCEPTED } else { StatusCode::OK }
}

fn answer(accepted: &Receipt) -> Response {
    let body = json!({
        "distribution_id": accepted.id,
        "status": "accepted",
        "estimated_completion": null,
        "destinations_count": accepted.destinations,
        "tracking_url": format!("/api/v1/distribution/{}/status", accepted.id),
        "callback_registered": accepted.callback_registered,
    });
    (accepted_status(accepted.is_new), Json(body)).into_response()
}

pub(super) async fn submit_batch(
    State(app): State<Arc<App>>,
    principal: Principal,
    caller: Caller,
    warnings: Warnings,
    headers: HeaderMap,
    Json(mut batch): Json<Batch>,
) -> Result<Response, ApiError> {
    app.need_room()?;
    take_key(&headers, &mut batch.options.idempotency_key)?;
    if batch.distributions.iter().any(Submission::is_published) {
        limiting::DESTINATIONS.reject_misspelt(&warnings)?;
    }
    batch.check(&app.channels)?;
    for (index, submission) in batch.distributions.iter().enumerate() {
        submission.warn(&format!("distributions[{index}]."), &warnings);
        check_tenant_id(&principal, submission)?;
    }
    let (vault, now) = (Arc::clone(&app.vault), app.clock.now());
    let (id, hash) = (Uuid::now_v7().to_string(), batch.hash());
    let accepted = app
        .store
        .write(move |tx| batch.submit(&id, &hash, tx, &vault, &caller, now))
        .await?;
    if accepted.unrouted > 0 {
        let (unrouted, all) = (accepted.unrouted, accepted.distributions.len());
        warnings.add(format!(
            "distributions: {unrouted} of {all} are sent to nobody: {UNROUTED}"
        ));
    }
    let body = json!({
        "batch_id": accepted.id,
        "total_distributions": accepted.distributions.len(),
        "accepted_distributions": accepted.distributions.len(),
        "distribution_ids": accepted.distributions,
        "status": "accepted",
        "tracking_url": format!("/api/v1/distribution/batch/{}/status", accepted.id),
    });
    Ok((accepted_status(accepted.is_new), Json(body)).into_response())
}

pub(super) async fn batch_status(State(app): State<Arc<App>>, caller: Caller, Path(id): Path<String>) -> Answer {
    app.store
        .read(move |tx| {
            caller.need_batch(tx, &id)?;
            batch_progress::status(tx, &caller.tenant, &id)
        })
        .await
        .map(Json)
}

pub(super) async fn status(State(app): State<Arc<App>>, caller: Caller, Path(id): Path<String>) -> Answer {
    app.store
        .read(move |tx| {
            caller.need_distribution(tx, &id)?;
            status::of(tx, &caller.tenant, &id)
        })
        .await
        .map(Json)
}

pub(super) async fn attempts(State(app): State<Arc<App>>, caller: Caller, Path(id): Path<String>) -> Answer {
    app.store
        .read(move |tx| status::attempts(tx, &caller, &id))
        .await
        .map(Json)
}

pub(super) async fn list(State(app): State<Arc<App>>, caller: Caller, Query(filter): Query<Filter>) -> Answer {
    app.store
        .read(move |tx| status::list(tx, &caller, &filter))
        .await
        .map(Json)
}

pub(super) async fn audit(State(app): State<Arc<App>>, caller: Caller, Query(filter): Query<AuditQuery>) -> Answer {
    app.store
        .read(move |tx| audit::list(tx, &caller, &filter))
        .await
        .map(Json)
}

pub(super) async fn cancel(State(app): State<Arc<App>>, caller: Caller, Path(id): Path<String>) -> Answer {
    let (vault, now) = (Arc::clone(&app.vault), app.clock.now());
    let cancelled = app
        .store
        .write(move |tx| distribution::cancel(tx, &vault, &caller.tenant, &id, now))
        .await?;
    Ok(Json(json!({ "cancelled": cancelled })))
}

pub(super) async fn replay(State(app): State<Arc<App>>, caller: Caller, Path(id): Path<String>) -> Answer {
    let (vault, now) = (Arc::clone(&app.vault), app.clock.now());
    let replayed = app
        .store
        .write(move |tx| distribution::replay(tx, &vault, &caller.tenant, &id, now))
        .await?;
    Ok(Json(json!({ "replayed": replayed })))
}

/// Adds a rule.
pub(super) async fn add_rule(
    State(app): State<Arc<App>>,
    caller: Caller,
    warnings: Warnings,
    Json(rule): Json<Rule>,
) -> Result<(StatusCode, Json<Rule>), ApiError> {
    Ok((
        StatusCode::CREATED,
        store_rule(app, caller, &warnings, rule, true).await?,
    ))
}

/// Changes the rule with this name.
pub(super) async fn change_rule(
    State(app): State<Arc<App>>,
    caller: Caller,
    warnings: Warnings,
    Json(rule): Json<Rule>,
) -> Result<Json<Rule>, ApiError> {
    store_rule(app, caller, &warnings, rule, false).await
}

async fn store_rule(
    app: Arc<App>,
    caller: Caller,
    warnings: &Warnings,
    rule: Rule,
    is_new: bool,
) -> Result<Json<Rule>, ApiError> {
    limiting::CONDITIONS.reject_misspelt(warnings)?;
    limiting::ENABLED.reject_misspelt(warnings)?;
    let (now, stored) = (app.clock.now(), rule.clone());
    detached(async move {
        app.store
            .write(move |tx| stored.store(is_new, tx, &caller, now))
            .await?;
        app.look_for_subscribers().await;
        Ok(())
    })
    .await?;
    rule.warn(warnings);
    Ok(Json(rule))
}

pub(super) async fn list_rules(State(app): State<Arc<App>>, caller: Caller) -> Result<Json<RuleList>, ApiError> {
    app.store.read(move |tx| Ok(rules::all(tx, &caller)?)).await.map(Json)
}

pub(super) async fn stats(State(app): State<Arc<App>>, caller: Caller, Query(period): Query<Period>) -> Answer {
    let now = app.clock.now();
    app.store
        .read(move |tx| stats::of(tx, &caller, period, now))
        .await
        .map(Json)
}

pub(super) async fn without_creator(State(app): State<Arc<App>>, caller: Caller) -> Result<Json<Unassigned>, ApiError> {
    app.store
        .read(move |tx| Ok(unassigned::list(tx, &caller.tenant)?))
        .await
        .map(Json)
}

/// Exports the data stored about a person.
pub(super) async fn export(
    State(app): State<Arc<App>>,
    caller: Caller,
    Json(person): Json<Person>,
) -> Result<Json<Export>, ApiError> {
    app.store
        .read(move |tx| privacy::export(tx, &caller.tenant, &person))
        .await
        .map(Json)
}

/// Deletes what is stored about a person.
pub(super) async fn erase(
    State(app): State<Arc<App>>,
    caller: Caller,
    warnings: Warnings,
    Json(person): Json<Person>,
) -> Answer {
    if person.after.is_some() {
        warnings.add("after has no effect; everything about the person is erased");
    }
    let now = app.clock.now();
    let erased = detached(async move {
        let mut erased = 0;
        loop {
            let (vault, owner, person) = (Arc::clone(&app.vault), caller.tenant.clone(), person.clone());
            let batch = app
                .store
                .write(move |tx| privacy::erase(tx, &vault, &owner, &person, now))
                .await;
            let some = batch.map_err(|error| {
                if erased > 0 {
                    partly_erased(erased, &error)
                } else {
                    error
                }
            })?;
            erased += some;
            if some < privacy::BATCH {
                break;
            }
        }
        let scrubbed = app.store.db.scrub().await;
        scrubbed.map_err(|error| partly_erased(erased, &Refusal::from(error).into()))?;
        Ok(erased)
    })
    .await?;
    Ok(Json(json!({ "erased": erased })))
}

/// The error of an `erase` that failed after some of its transactions were committed.
fn partly_erased(erased: usize, cause: &ApiError) -> ApiError {
    let detail = format!(
        "{erased} distributions were erased, but data may remain; repeat the request. The cause: {}",
        cause.detail
    );
    ApiError::outcome_unknown(detail).retry_after_sec(1)
}
