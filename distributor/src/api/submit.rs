//! `/distribution/submit` and `/distribution/bulk-submit`

use api_common::checks::take_key;
use axum::extract::State;
use distributor_api::submission::{Acceptance, AcceptedBatch, AcceptedSubmission, IdempotencyKey};
use error::Error;
use http::{HeaderMap, StatusCode};
use service::auth::{Principal, Right};
use service::http::route::post;
use service::http::{Effect, Json, Warnings};

use super::app::{AppRoute, AppState, Result};
use super::misspelt::{self, JsonWithTerms};
use super::{patterns, warnings};
use crate::model::messages::submission::{self, Idempotency};
use crate::model::stored::new_id;
use crate::model::tenants::caller::Caller;
use crate::model::with_terms::{Batch, Submission};
use crate::operations;
use crate::operations::submit::{Submitted, SubmittedBatch};

/// Why a submission has no receiver. The stream of all events does not count as one.
const UNROUTED: &str =
    "no destination or subscription wants the data_type, or a rule drops it; only a stream can show it";

pub(super) fn routes() -> [AppRoute; 2] {
    let routes = [
        post("/distribution/submit", Right::Operate, submit).doc("submitDistribution", "Submit a distribution"),
        post("/distribution/bulk-submit", Right::Operate, submit_batch)
            .doc("submitBatch", "Submit several distributions: all are accepted, or none"),
    ];
    routes.map(|route| {
        let key = "The same as `options.idempotency_key`. The same key again gets 200 and the same id; with another body, 422";
        route
            .header::<IdempotencyKey>("Idempotency-Key", key).effect(Effect::Send)
            .returns(202, "Stored")
            .returns(200, "It was submitted before with this key or `distribution_id`")
            .errors(&[404, 409, 422])
    })
}

async fn submit(
    State(app): AppState,
    principal: Principal,
    caller: Caller,
    warnings: Warnings,
    headers: HeaderMap,
    JsonWithTerms(mut submission): JsonWithTerms<Submission>,
) -> Result<(StatusCode, Json<AcceptedSubmission>)> {
    app.require_room()?;
    take_key(&headers, &mut submission.options.idempotency_key)?;
    if submission.is_published() {
        misspelt::DESTINATIONS.reject(&warnings)?;
        misspelt::SUBSCRIPTION.reject(&warnings)?;
    }
    submission::check(&submission, &app.channels)?;
    warnings::of_submission("", &submission, &warnings);
    misspelt::check_metadata("", &submission.terms.metadata, &warnings)?;
    check_tenant_id(&principal, submission.tenant_id.as_deref())?;
    app.warn_of_targets(&warnings, &caller, submission.targets()).await;
    let mut idempotency = Idempotency::of_submission(&submission);
    let submissions = std::slice::from_ref(&submission);
    patterns::warn_of_near_types(submissions, &app.tenants.data_type_names(&caller.tenant), &warnings);
    let validity = app.validation.check(&caller.tenant, submissions, |_| "payload".to_owned()).await;
    // The transaction is retried if the commit's reply is lost. The key lets the retry find the first result.
    idempotency.key.get_or_insert_with(new_id);
    let callback_registered = submission.options.callback_url.is_some() || submission.terms.callback_url.is_some();
    let submitted = if let Err(invalid) = validity {
        // What was accepted before its schema changed must not look rejected.
        let earlier = app.storage.read(move |cx| Submitted::find(cx, &caller, &idempotency, &submission.terms));
        earlier.await?.ok_or(invalid)?
    } else {
        app.storage.write(move |cx| operations::submit::submit(cx, &caller, &submission, &idempotency)).await?
    };
    submitted.warnings.iter().for_each(|warning| warnings.add(warning));
    if submitted.is_unrouted {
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
    JsonWithTerms(mut batch): JsonWithTerms<Batch>,
) -> Result<(StatusCode, Json<AcceptedBatch>)> {
    app.require_room()?;
    take_key(&headers, &mut batch.options.idempotency_key)?;
    if batch.distributions.iter().any(|item| item.is_published()) {
        misspelt::DESTINATIONS.reject(&warnings)?;
        misspelt::SUBSCRIPTION.reject(&warnings)?;
    }
    submission::check_batch(&mut batch, &app.channels)?;
    for (index, submission) in batch.distributions.iter().enumerate() {
        let prefix = format!("distributions[{index}].");
        warnings::of_submission(&prefix, submission, &warnings);
        misspelt::check_metadata(&prefix, &submission.terms.metadata, &warnings)?;
        check_tenant_id(&principal, submission.tenant_id.as_deref())?;
    }
    let targets: Vec<_> = batch.distributions.iter().flat_map(|item| item.targets()).cloned().collect();
    app.warn_of_targets(&warnings, &caller, &targets).await;
    let (id, idempotency) = (new_id(), Idempotency::of_batch(&batch));
    patterns::warn_of_near_types(&batch.distributions, &app.tenants.data_type_names(&caller.tenant), &warnings);
    let field = |index| format!("distributions[{index}].payload");
    let submitted = if let Err(invalid) = app.validation.check(&caller.tenant, &batch.distributions, field).await {
        let earlier = app.storage.read(move |cx| SubmittedBatch::find(cx, &caller, &id, &batch, &idempotency));
        earlier.await?.ok_or(invalid)?
    } else {
        app.storage.write(move |cx| operations::submit::submit_batch(cx, &caller, &id, &batch, &idempotency)).await?
    };
    submitted.warnings.iter().for_each(|warning| warnings.add(warning));
    let (unrouted, count) = (submitted.unrouted, submitted.distributions.len());
    if unrouted > 0 {
        warnings.add(format!("distributions: {unrouted} of {count} are sent to nobody: {UNROUTED}"));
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

/// In an open installation `tenant_id` is only a label. Otherwise it must be the sender's.
pub(super) fn check_tenant_id(principal: &Principal, tenant_id: Option<&str>) -> error::Result<()> {
    match tenant_id {
        Some(named) if !principal.is_open() && *named != principal.tenant => {
            let message = format!("tenant_id: got {named:?}; expected the key's tenant, {:?}", principal.tenant);
            Err(Error::forbidden("tenant_id", message))
        }
        _ => Ok(()),
    }
}

fn status_code(is_new: bool) -> StatusCode {
    if is_new { StatusCode::ACCEPTED } else { StatusCode::OK }
}
