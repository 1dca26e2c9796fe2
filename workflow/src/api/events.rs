//! `POST /events`: receives external events, including webhooks from the distributor.

use std::sync::Arc;

use axum::extract::State;
use http::{HeaderMap, StatusCode};
use requests::Refusal;
use requests::chain::Chain;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use service::auth::Principal;
use service::http::{ApiError, Json, Warnings};
use uuid::Uuid;

use super::App;
use crate::external_events::ExternalEvent;
use crate::triggers;

/// The header with the id of a webhook message.
const WEBHOOK_ID: &str = "webhook-id";

/// The body. A webhook has a `type`, and its `data.id` is the key.
#[derive(Debug, Deserialize)]
pub(super) struct Body {
    id: Option<String>,
    event: Option<String>,
    #[serde(rename = "type")]
    kind: Option<String>,
    key: Option<expr::Json>,
    #[serde(default)]
    data: expr::Json,
    /// Every webhook has one. An event counts from its arrival.
    timestamp: Option<IgnoredAny>,
}

pub(super) async fn receive(
    State(app): State<Arc<App>>,
    principal: Principal,
    warnings: Warnings,
    headers: HeaderMap,
    Json(body): Json<Body>,
) -> Result<(StatusCode, Json<Value>), ApiError> {
    app.need_room()?;
    let webhook_id = headers
        .get(WEBHOOK_ID)
        .and_then(|id| id.to_str().ok())
        .map(str::to_owned);
    let cause = Chain::from_headers(&headers)?;
    if body.event.is_some() && body.kind.is_some() && body.event != body.kind {
        warnings.add("type is ignored, because event names the event");
    }
    if body.kind.is_none() && body.timestamp.is_some() {
        warnings.add("timestamp is ignored: an event counts from its arrival");
    }
    let name = body.event.or(body.kind);
    let name = name.ok_or_else(|| Refusal::invalid("event", "missing; expected the name of the event"))?;
    let key = match body.key.unwrap_or_else(|| body.data["id"].clone()) {
        expr::Json::Null => String::new(),
        expr::Json::String(key) => key,
        expr::Json::Number(key) => key.to_string(),
        other => return Err(Refusal::invalid("key", format!("{other}; expected a text")).into()),
    };
    let event = ExternalEvent {
        id: body.id.or(webhook_id).unwrap_or_else(|| Uuid::now_v7().to_string()),
        name,
        key,
        data: body.data,
    };
    event.check()?;
    let now = app.clock.now();
    let id = event.id.clone();
    let is_conflicting = app
        .store
        .write(move |tx| {
            if event.happen(tx, &principal.tenant, now)? {
                triggers::enqueue(tx, &principal.tenant, &event, &cause, false, now)?;
                return Ok(false);
            }
            Ok(event.differs_from_stored(tx, &principal.tenant)?)
        })
        .await?;
    if is_conflicting {
        warnings.add(format!(
            "this event is ignored as a duplicate: an earlier one with the same name has the id {id:?}, but another key or other data; give each event its own id"
        ));
    }
    Ok((StatusCode::ACCEPTED, Json(json!({ "id": id, "status": "accepted" }))))
}
