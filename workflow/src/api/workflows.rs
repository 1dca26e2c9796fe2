//! `/workflows`

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::State;
use http::{HeaderMap, StatusCode};
use requests::Refusal;
use requests::chain::Chain;
use requests::checks::{is_short, take_key};
use serde::{Deserialize, Serialize};
use service::auth::{Principal, Right};
use service::http::{ApiError, Json, Path, Query, Warnings, body_text, packed};
use uuid::Uuid;

use super::{Answer, App, reject_ignored_limits};
use crate::chains;
use crate::core::event::Event;
use crate::core::size::check_size;
use crate::engine::missing;
use crate::start_request::{NAMED_FIELDS, StartRequest};
use crate::starts::INPUT_MAX;
use crate::workflows::{self, DetailsResponse, Filter, StatusResponse};

/// Longest reason, in characters.
const REASON_MAX: usize = 1_000;
/// Most characters of a value that a warning quotes.
const QUOTED_MAX: usize = 100;

/// The response to a start.
#[derive(Debug, Serialize)]
pub(super) struct Started {
    workflow_id: String,
    status: String,
    warnings: Vec<String>,
}

/// Starts a workflow: the newest version of a definition, the named one, or the document in the body.
pub(super) async fn start(
    State(app): State<Arc<App>>,
    principal: Principal,
    warnings: Warnings,
    headers: HeaderMap,
    Json(body): Json<expr::Json>,
) -> Result<(StatusCode, Json<Started>), ApiError> {
    app.need_room()?;
    reject_ignored_limits(&warnings, &["dry_run"])?;
    let request = StartRequest::new(body, idempotency_key(&headers)?, Chain::from_headers(&headers)?)?;
    let (status, started) = begin(&app, &principal.tenant, request, &warnings).await?;
    Ok((status, Json(started)))
}

/// The request's key, or a new one: a transaction that is retried after a lost commit reply must find the workflow that it created.
pub(super) fn idempotency_key(headers: &HeaderMap) -> Result<String, Refusal> {
    let mut key = None;
    take_key(headers, &mut key)?;
    Ok(key.unwrap_or_else(|| Uuid::now_v7().to_string()))
}

pub(super) async fn begin(
    app: &App,
    owner: &str,
    request: StartRequest,
    warnings: &Warnings,
) -> Result<(StatusCode, Started), ApiError> {
    for name in request.unknown_fields() {
        warnings.unknown("", name, &NAMED_FIELDS);
    }
    let (engine, configured) = (Arc::clone(&app.engine), Arc::clone(&app.configured));
    let (owner, now) = (owner.to_owned(), app.clock.now());
    let (receipt, about_document) = app
        .store
        .write(move |tx| request.start(&engine, &configured, tx, &owner, now))
        .await?;
    let status = match &receipt.state {
        Some(state) => {
            app.metrics.note(state, now);
            StatusCode::CREATED
        }
        None => StatusCode::OK,
    };
    let started = Started {
        workflow_id: receipt.id,
        status: receipt.status,
        warnings: about_document,
    };
    Ok((status, started))
}

impl Started {
    pub(super) fn with_warnings(mut self, warnings: &Warnings) -> Self {
        self.warnings.extend(warnings.texts());
        self
    }
}

pub(super) async fn list(
    State(app): State<Arc<App>>,
    principal: Principal,
    warnings: Warnings,
    Query(filter): Query<Filter>,
) -> Answer {
    if let Some(after) = filter
        .after
        .as_deref()
        .filter(|after| !after.is_empty() && Uuid::try_parse(after).is_err())
    {
        let shown: String = after.chars().take(QUOTED_MAX).collect();
        warnings.add(format!(
            "after is {shown:?}, which is not a workflow id; expected the last id of the previous page"
        ));
    }
    let now = app.clock.now();
    let found = app
        .store
        .read(move |tx| workflows::list(tx, &principal.tenant, &filter, now));
    found.await.map(Json)
}

pub(super) async fn status(
    State(app): State<Arc<App>>,
    principal: Principal,
    Path(id): Path<String>,
) -> Result<Json<StatusResponse>, ApiError> {
    let engine = Arc::clone(&app.engine);
    let found = app
        .store
        .read(move |tx| workflows::status(&engine, tx, &principal.tenant, &id));
    found.await.map(Json)
}

pub(super) async fn details(
    State(app): State<Arc<App>>,
    principal: Principal,
    Path(id): Path<String>,
) -> Result<Json<DetailsResponse>, ApiError> {
    let engine = Arc::clone(&app.engine);
    let found = app
        .store
        .read(move |tx| workflows::details(&engine, tx, &principal.tenant, &id));
    found.await.map(Json)
}

/// The body of `POST /workflows/{id}/cancel`.
#[derive(Debug, Default, Deserialize)]
pub(super) struct Cancellation {
    reason: Option<String>,
}

pub(super) fn reason(given: Option<String>) -> Result<String, Refusal> {
    let reason = given.unwrap_or_else(|| "cancelled".to_owned());
    if !is_short(&reason, REASON_MAX) {
        return Err(Refusal::invalid(
            "reason",
            format!("it has more than {REASON_MAX} characters"),
        ));
    }
    Ok(reason)
}

pub(super) async fn cancel(
    State(app): State<Arc<App>>,
    principal: Principal,
    Path(id): Path<String>,
    warnings: Warnings,
    headers: HeaderMap,
    body: Bytes,
) -> Answer {
    // A request without a body is fine.
    let body: Cancellation = if body.is_empty() {
        Cancellation::default()
    } else {
        let text = body_text(packed(&headers), &body, 0)?;
        let text = str::from_utf8(&text).map_err(|error| Refusal::invalid("body", error.to_string()))?;
        let parsed = warnings.from_str("", text);
        parsed.map_err(|error| Refusal::invalid("body", error.to_string()))?
    };
    reject_ignored_limits(&warnings, &["dry_run"])?;
    let reason = reason(body.reason)?;
    change(&app, principal, id, None, move |_| Event::Cancelled(reason.clone())).await
}

pub(super) async fn retry(
    State(app): State<Arc<App>>,
    principal: Principal,
    Path(id): Path<String>,
    headers: HeaderMap,
) -> Answer {
    run_again(&app, principal, id, None, Chain::from_headers(&headers)?).await
}

pub(super) async fn retry_step(
    State(app): State<Arc<App>>,
    principal: Principal,
    Path((id, step)): Path<(String, String)>,
    headers: HeaderMap,
) -> Answer {
    run_again(&app, principal, id, Some(step), Chain::from_headers(&headers)?).await
}

/// Retries a workflow or one of its steps, as the next link of `cause`.
async fn run_again(app: &App, principal: Principal, id: String, step: Option<String>, cause: Chain) -> Answer {
    let (engine, now) = (Arc::clone(&app.engine), app.clock.now());
    let (answer, state) = app
        .store
        .write(move |tx| {
            let (owner, step) = (&principal.tenant, step.as_deref());
            chains::relink(&engine, tx, owner, &id, &cause, now)?;
            let event = |number| Event::Retried(step.map(|_| number));
            workflows::change(&engine, tx, owner, &id, step, event, now)
        })
        .await?;
    app.metrics.note(&state, now);
    Ok(Json(answer))
}

pub(super) async fn skip_step(
    State(app): State<Arc<App>>,
    principal: Principal,
    Path((id, step)): Path<(String, String)>,
) -> Answer {
    change(&app, principal, id, Some(step), Event::Skipped).await
}

/// The body of `POST /workflows/{id}/steps/{step}/decide`.
#[derive(Debug, Deserialize)]
pub(super) struct Decision {
    decision: String,
    #[serde(default)]
    data: expr::Json,
}

pub(super) async fn decide(
    State(app): State<Arc<App>>,
    principal: Principal,
    Path((id, step)): Path<(String, String)>,
    Json(body): Json<Decision>,
) -> Answer {
    let (engine, owner) = (Arc::clone(&app.engine), principal.tenant.clone());
    let (workflow, name) = (id.clone(), step.clone());
    let is_customer = principal.is_customer();
    let right = app.store.read(move |tx| {
        match workflows::decider(&engine, tx, &owner, &workflow, &name) {
            // The staff makes all workflows. A customer learns nothing about them but the tasks that are meant for customers.
            Ok(Right::Operate | Right::Admin) | Err(Refusal::NotFound(_)) if is_customer => Err(missing(&workflow)),
            found => found,
        }
    });
    principal.need(right.await?)?;
    check_size("data", &body.data, INPUT_MAX)?;
    let by = principal.name.clone();
    change(&app, principal, id, Some(step), move |step| Event::Decided {
        step,
        option: body.decision.clone(),
        by: by.clone(),
        data: body.data.clone(),
    })
    .await
}

/// Applies an event, which may be about a step.
pub(super) async fn change(
    app: &App,
    principal: Principal,
    id: String,
    step: Option<String>,
    event: impl Fn(usize) -> Event + Send + 'static,
) -> Answer {
    let (engine, now) = (Arc::clone(&app.engine), app.clock.now());
    let (answer, state) = app
        .store
        .write(move |tx| workflows::change(&engine, tx, &principal.tenant, &id, step.as_deref(), &event, now))
        .await?;
    app.metrics.note(&state, now);
    Ok(Json(answer))
}
