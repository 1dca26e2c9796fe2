//! `/distribution/submit` and `/distribution/bulk-submit`

use api_common::TenantId;
use api_common::checks::take_key;
use axum::extract::State;
use db::Transaction;
use distributor_api::submission::{Acceptance, AcceptedBatch, AcceptedSubmission, Batch, IdempotencyKey, Submission};
use error::Error;
use http::{HeaderMap, StatusCode};
use service::auth::{Principal, Right};
use service::http::route::post;
use service::http::{Json, Warnings};

use super::app::{App, AppRoute, AppState, Result};
use super::{misspelt, patterns, warnings};
use crate::model::messages::submission::{self, Idempotency};
use crate::model::stored::new_id;
use crate::model::tenants::caller::Caller;
use crate::operations;
use crate::store::{batches, distributions};

/// Why a submission has no destination. Streams are not counted as destinations.
const UNROUTED: &str =
    "no destination or subscription wants the data_type, or a rule drops it; at most a stream shows it";

pub(super) fn routes() -> [AppRoute; 2] {
    let routes = [
        post("/distribution/submit", Right::Operate, submit).doc("submitDistribution", "Submit a distribution"),
        post("/distribution/bulk-submit", Right::Operate, submit_batch)
            .doc("submitBatch", "Submit several distributions: all are accepted, or none"),
    ];
    routes.map(|route| {
        let key = "The same as `options.idempotency_key`. The same key again gets 200 and the same id; with another body, 422";
        route
            .header::<IdempotencyKey>("Idempotency-Key", key)
            .returns(202, "Stored")
            .returns(200, "It was submitted before with this key")
            .errors(&[422])
    })
}

async fn submit(
    State(app): AppState,
    principal: Principal,
    caller: Caller,
    warnings: Warnings,
    headers: HeaderMap,
    Json(mut submission): Json<Submission>,
) -> Result<(StatusCode, Json<AcceptedSubmission>)> {
    app.require_room()?;
    take_key(&headers, &mut submission.options.idempotency_key)?;
    if submission.is_published() {
        misspelt::DESTINATIONS.reject(&warnings)?;
    }
    submission::check(&submission, &app.channels)?;
    warnings::of_submission("", &submission, &warnings);
    check_tenant_id(&principal, &submission)?;
    app.warn_of_targets(&warnings, &caller, submission.targets()).await;
    let mut idempotency = Idempotency::of_submission(&mut submission);
    let submissions = std::slice::from_ref(&submission);
    patterns::warn_of_near_types(submissions, &app.tenants.data_type_names(&caller.tenant), &warnings);
    if let Err(invalid) = app
        .validation
        .check(&caller.tenant, submissions, |_| "payload".to_owned())
        .await
    {
        unless_repeated(&app, invalid, &caller, &idempotency, |tx, owner, key| {
            Ok(distributions::find_by_key(tx, owner, key)?.is_some())
        })
        .await?;
    }
    // The transaction is retried if the commit's reply is lost. The key lets the retry find the first result.
    idempotency.key.get_or_insert_with(new_id);
    let callback_registered = submission.options.callback_url.is_some();
    let submitted = app
        .storage
        .write(move |cx| operations::submit::submit(cx, &caller, &submission, &idempotency));
    let submitted = submitted.await?;
    if submitted.deliveries == 0 {
        warnings.add(format!("the submission is sent to nobody: {UNROUTED}"));
    }
    let accepted = AcceptedSubmission {
        tracking_url: submitted.id.tracking_url(),
        distribution_id: submitted.id,
        status: Acceptance::Accepted,
        estimated_completion: (),
        destinations_count: submitted.deliveries,
        callback_registered,
    };
    Ok((status_code(submitted.is_new), Json(accepted)))
}

async fn submit_batch(
    State(app): AppState,
    principal: Principal,
    caller: Caller,
    warnings: Warnings,
    headers: HeaderMap,
    Json(mut batch): Json<Batch>,
) -> Result<(StatusCode, Json<AcceptedBatch>)> {
    app.require_room()?;
    take_key(&headers, &mut batch.options.idempotency_key)?;
    if batch.distributions.iter().any(Submission::is_published) {
        misspelt::DESTINATIONS.reject(&warnings)?;
    }
    submission::check_batch(&mut batch, &app.channels)?;
    for (index, submission) in batch.distributions.iter().enumerate() {
        warnings::of_submission(&format!("distributions[{index}]."), submission, &warnings);
        check_tenant_id(&principal, submission)?;
    }
    let targets: Vec<_> = batch
        .distributions
        .iter()
        .flat_map(Submission::targets)
        .cloned()
        .collect();
    app.warn_of_targets(&warnings, &caller, &targets).await;
    let (id, idempotency) = (new_id(), Idempotency::of_batch(&mut batch));
    patterns::warn_of_near_types(
        &batch.distributions,
        &app.tenants.data_type_names(&caller.tenant),
        &warnings,
    );
    let field = |index| format!("distributions[{index}].payload");
    if let Err(invalid) = app.validation.check(&caller.tenant, &batch.distributions, field).await {
        unless_repeated(&app, invalid, &caller, &idempotency, |tx, owner, key| {
            Ok(batches::find(tx, owner, &new_id(), Some(key))?.is_some())
        })
        .await?;
    }
    let submitted = app
        .storage
        .write(move |cx| operations::submit::submit_batch(cx, &caller, &id, &batch, &idempotency));
    let submitted = submitted.await?;
    let (unrouted, count) = (submitted.unrouted, submitted.distributions.len());
    if unrouted > 0 {
        warnings.add(format!(
            "distributions: {unrouted} of {count} are sent to nobody: {UNROUTED}"
        ));
    }
    let accepted = AcceptedBatch {
        tracking_url: format!("/api/v1/distribution/batch/{}/status", submitted.id),
        batch_id: submitted.id,
        status: Acceptance::Accepted,
        total_distributions: count,
        accepted_distributions: count,
        distribution_ids: submitted.distributions,
    };
    Ok((status_code(submitted.is_new), Json(accepted)))
}

/// Fails with `invalid` unless the request's key `is_used`. What was accepted before its schema changed must not look rejected.
async fn unless_repeated(
    app: &App,
    invalid: Error,
    caller: &Caller,
    idempotency: &Idempotency,
    is_used: fn(&mut dyn Transaction, &TenantId, &str) -> error::Result<bool>,
) -> error::Result<()> {
    let Some(key) = idempotency.key.clone() else {
        return Err(invalid);
    };
    let owner = caller.tenant.clone();
    let is_repeated = app.storage.read(move |cx| is_used(cx.tx, &owner, &key)).await?;
    if is_repeated { Ok(()) } else { Err(invalid) }
}

/// In an open installation `tenant_id` is only a label. Otherwise it must be the sender's.
fn check_tenant_id(principal: &Principal, submission: &Submission) -> error::Result<()> {
    match &submission.tenant_id {
        Some(named) if !principal.is_open() && *named != principal.tenant => {
            let message = format!(
                "tenant_id: got {named:?}; expected the key's tenant, {:?}",
                principal.tenant
            );
            Err(Error::forbidden("tenant_id", message))
        }
        _ => Ok(()),
    }
}

fn status_code(is_new: bool) -> StatusCode {
    if is_new { StatusCode::ACCEPTED } else { StatusCode::OK }
}
