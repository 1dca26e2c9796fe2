//! `/workflows`

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::State;
use http::{HeaderMap, StatusCode};
use requests::Refusal;
use requests::checks::{check_json, is_short, take_key};
use serde::Deserialize;
use serde_json::{Value, json};
use service::auth::Principal;
use service::http::{ApiError, Json, Path, Query};
use uuid::Uuid;

use super::{Answer, App};
use crate::core::event::Event;
use crate::starts::{INPUT_MAX, StartRequest};
use crate::workflows::{self, DetailsResponse, Filter, StatusResponse};

/// Longest reason, in characters.
const REASON_MAX: usize = 1_000;

/// Starts a workflow: the newest version of a definition, the named one, or the document in the body.
pub(super) async fn start(
    State(app): State<Arc<App>>,
    principal: Principal,
    headers: HeaderMap,
    Json(body): Json<Value>,
) -> Result<(StatusCode, Json<Value>), ApiError> {
    app.need_room()?;
    let mut key = None;
    take_key(&headers, &mut key)?;
    // Always use a key: a transaction that is retried after a lost commit reply must find the workflow that it created.
    let key = key.unwrap_or_else(|| Uuid::now_v7().to_string());
    let (status, answer) = begin(&app, &principal.tenant, body, key).await?;
    Ok((status, Json(answer)))
}

pub(super) async fn begin(app: &App, owner: &str, body: Value, key: String) -> Result<(StatusCode, Value), ApiError> {
    let wanted = StartRequest::new(body, key)?;
    let (engine, configured) = (Arc::clone(&app.engine), Arc::clone(&app.configured));
    let (owner, now) = (owner.to_owned(), app.clock.now());
    let started = app
        .store
        .write(move |tx| wanted.start(&engine, &configured, tx, &owner, now))
        .await?;
    let status = match &started.state {
        Some(state) => {
            app.metrics.note(state, now);
            StatusCode::CREATED
        }
        None => StatusCode::OK,
    };
    let answer = json!({ "workflow_id": started.id, "status": started.status, "warnings": started.warnings });
    Ok((status, answer))
}

pub(super) async fn list(State(app): State<Arc<App>>, principal: Principal, Query(filter): Query<Filter>) -> Answer {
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
    body: Bytes,
) -> Answer {
    // A request without a body is fine.
    let body: Cancellation = if body.is_empty() {
        Cancellation::default()
    } else {
        serde_json::from_slice(&body).map_err(|error| Refusal::invalid("body", error.to_string()))?
    };
    let reason = reason(body.reason)?;
    change(&app, principal, id, None, move |_| Event::Cancelled(reason.clone())).await
}

pub(super) async fn retry(State(app): State<Arc<App>>, principal: Principal, Path(id): Path<String>) -> Answer {
    change(&app, principal, id, None, |_| Event::Retried(None)).await
}

pub(super) async fn retry_step(
    State(app): State<Arc<App>>,
    principal: Principal,
    Path((id, step)): Path<(String, String)>,
) -> Answer {
    change(&app, principal, id, Some(step), |step| Event::Retried(Some(step))).await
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
    data: Value,
}

pub(super) async fn decide(
    State(app): State<Arc<App>>,
    principal: Principal,
    Path((id, step)): Path<(String, String)>,
    Json(body): Json<Decision>,
) -> Answer {
    let (engine, owner) = (Arc::clone(&app.engine), principal.tenant.clone());
    let (workflow, name) = (id.clone(), step.clone());
    let right = app
        .store
        .read(move |tx| workflows::decider(&engine, tx, &owner, &workflow, &name));
    principal.need(right.await?)?;
    check_json("data", &body.data, INPUT_MAX)?;
    let by = principal.name.clone();
    change(&app, principal, id, Some(step), move |step| Event::Decided {
        step,
        option: body.decision.clone(),
        by: by.clone(),
        data: (&body.data).into(),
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
