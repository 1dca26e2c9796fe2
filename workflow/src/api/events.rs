//! `POST /events`: receives external events, including webhooks from the distributor.

use std::sync::Arc;

use axum::extract::State;
use http::{HeaderMap, StatusCode};
use requests::Refusal;
use serde::Deserialize;
use serde_json::{Value, json};
use service::auth::Principal;
use service::http::{ApiError, Json};
use uuid::Uuid;

use super::App;
use crate::external_events::ExternalEvent;
use crate::starts;

/// The header with the id of a webhook message.
const WEBHOOK_ID: &str = "webhook-id";

/// The body. A webhook has a `type`, and its `data.id` is the key.
#[derive(Debug, Deserialize)]
pub(super) struct Body {
    id: Option<String>,
    event: Option<String>,
    #[serde(rename = "type")]
    kind: Option<String>,
    key: Option<Value>,
    #[serde(default)]
    data: expr::Json,
}

pub(super) async fn receive(
    State(app): State<Arc<App>>,
    principal: Principal,
    headers: HeaderMap,
    Json(body): Json<Body>,
) -> Result<(StatusCode, Json<Value>), ApiError> {
    app.need_room()?;
    let webhook_id = headers
        .get(WEBHOOK_ID)
        .and_then(|id| id.to_str().ok())
        .map(str::to_owned);
    let name = body.event.or(body.kind);
    let name = name.ok_or_else(|| Refusal::invalid("event", "missing; expected the name of the event"))?;
    let key = match body.key.unwrap_or_else(|| body.data["id"].to_value()) {
        Value::Null => String::new(),
        Value::String(key) => key,
        Value::Number(key) => key.to_string(),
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
    app.store
        .write(move |tx| {
            if event.happen(tx, &principal.tenant, now)? {
                starts::trigger(tx, &principal.tenant, &event, false, now)?;
            }
            Ok(())
        })
        .await?;
    Ok((StatusCode::ACCEPTED, Json(json!({ "id": id, "status": "accepted" }))))
}
