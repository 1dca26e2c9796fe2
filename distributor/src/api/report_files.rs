//! `/reporting/files`

use std::sync::Arc;

use api_common::checks::take_key;
use axum::extract::{DefaultBodyLimit, State};
use axum::response::{IntoResponse, Response};
use distributor_api::DistributionId;
use distributor_api::report_file::{AcceptedFile, FILE_MAX_BYTES};
use distributor_api::submission::{Acceptance, IdempotencyKey};
use http::header::{CONTENT_DISPOSITION, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use http::{HeaderMap, StatusCode};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use service::auth::{Principal, Right};
use service::http::route::{get, post};
use service::http::{ApiError, Effect, Json, Path, Routes, Warnings};

use super::app::{App, AppState, Result};
use super::misspelt::{self, JsonWithTerms};
use super::submit::check_tenant_id;
use crate::model::messages::submission::Idempotency;
use crate::model::reports::report_file::{BINARY_TYPE, File, download_url};
use crate::model::stored::new_id;
use crate::model::tenants::caller::Caller;
use crate::model::with_terms::ReportFile;
use crate::operations;
use crate::store::deliveries;

/// Base64 adds a third. The rest is room for line breaks and the other fields.
const BODY_MAX_BYTES: usize = FILE_MAX_BYTES / 2 * 3;
/// What a file name in a header has to escape (RFC 8187).
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'.').remove(b'-').remove(b'_');

pub(super) fn routes() -> Routes<Arc<App>> {
    let key = "The same key again gets 200 and the same id; with another body, 422";
    let routes = [
        post("/reporting/files", Right::Operate, submit)
            .effect(Effect::Send)
            .doc("submitReportFile", "Submit a finished file of up to 10 MiB as a report")
            .header::<IdempotencyKey>("Idempotency-Key", key)
            .returns(202, "Stored")
            .returns(200, "It was submitted before with this key")
            .errors(&[404, 409, 422]),
        get("/reporting/files/{id}", Right::ReadOwn, download)
            .doc(
                "downloadReportFile",
                "Download a submitted file, the orders of a report as CSV, or a payload that streams withhold",
            )
            .content(200, BINARY_TYPE, "The file")
            .errors(&[404, 409]),
    ];
    Routes::new().group("reports", routes).layered(|router| router.layer(DefaultBodyLimit::max(BODY_MAX_BYTES)))
}

async fn submit(
    State(app): AppState,
    principal: Principal,
    caller: Caller,
    warnings: Warnings,
    headers: HeaderMap,
    JsonWithTerms(mut request): JsonWithTerms<ReportFile>,
) -> Result<(StatusCode, Json<AcceptedFile>)> {
    app.require_room()?;
    let is_published = request.subscription_id.is_none() && request.destinations.is_none();
    if is_published {
        misspelt::DESTINATIONS.reject(&warnings)?;
        misspelt::SUBSCRIPTION.reject(&warnings)?;
    }
    misspelt::check_metadata("", &request.terms.metadata, &warnings)?;
    check_tenant_id(&principal, request.terms.tenant_id.as_deref())?;
    let file = File::submitted(&request, &app.channels)?;
    if file.bytes.len() > FILE_MAX_BYTES {
        let size = file.bytes.len();
        let detail =
            format!("content_base64: the file has {size} bytes; at most {FILE_MAX_BYTES} (10 MiB) are allowed");
        return Err(ApiError::too_large(detail).with_field("content_base64"));
    }
    app.warn_of_targets(&warnings, &caller, request.destinations.as_deref().unwrap_or_default()).await;
    let mut idempotency = Idempotency::of_file(&mut request);
    take_key(&headers, &mut idempotency.key)?;
    // The transaction is retried if the commit's reply is lost. The key lets the retry find the first result.
    idempotency.key.get_or_insert_with(new_id);
    let stored = app.storage.write(move |cx| {
        let submitted = operations::report_files::submit(cx, &caller, &request, &file, &idempotency)?;
        Ok((deliveries::ids(cx.tx, &submitted.id)?, submitted))
    });
    let (delivery_ids, submitted) = stored.await?;
    submitted.warnings.iter().for_each(|warning| warnings.add(warning));
    if submitted.is_unrouted {
        warnings.add(if is_published {
            "the file is sent to nobody: no destination or REAL_TIME subscription wants its report_type, or a rule drops it; only a stream can show it"
        } else {
            "the file is sent to nobody: the subscription has no usable address"
        });
    }
    let status = if submitted.is_new { StatusCode::ACCEPTED } else { StatusCode::OK };
    let accepted = AcceptedFile {
        tracking_url: submitted.id.tracking_url(),
        download_url: download_url(&submitted.id),
        report_id: submitted.id,
        delivery_ids,
        status: Acceptance::Accepted,
    };
    Ok((status, Json(accepted)))
}

async fn download(State(app): AppState, caller: Caller, Path(id): Path<DistributionId>) -> Result<Response> {
    let file = app.storage.read(move |cx| operations::report_files::download(cx, &caller, &id));
    let file = file.await?;
    let disposition = format!("attachment; filename*=UTF-8''{}", utf8_percent_encode(&file.name, ESCAPED));
    // With its own type, a submitted page could run scripts in the dashboard's origin.
    let headers =
        [(CONTENT_TYPE, BINARY_TYPE), (X_CONTENT_TYPE_OPTIONS, "nosniff"), (CONTENT_DISPOSITION, &disposition)];
    Ok((headers, file.bytes).into_response())
}
