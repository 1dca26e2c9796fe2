//! `POST /events`: receives external events, including webhooks from the distributor.

use api_common::chain::Chain;
use error::Error;
use http::HeaderMap;
use service::http::{Accepted, ApiError, Json, Warnings};
use uuid::Uuid;
use workflow_api::events::{EventReceipt, NewEvent, ReceiptStatus};

use super::app::{AppState, Owner};
use crate::engine::events;
use crate::model::external_event::ExternalEvent;
use crate::model::keys::optional_key;
use crate::store;

/// The header with the id of a webhook message.
const WEBHOOK_ID: &str = "webhook-id";

pub(super) async fn receive(
    app: AppState,
    Owner(owner): Owner,
    warnings: Warnings,
    headers: HeaderMap,
    Json(body): Json<NewEvent>,
) -> Result<Accepted<EventReceipt>, ApiError> {
    app.need_room()?;
    let cause = Chain::from_headers(&headers)?;
    let event = read_event(body, &headers, &cause, &warnings)?;
    let id = event.id.clone();
    let differs = app.write(move |engine, tx, now| {
        if events::publish(tx, &engine.vault, &owner, &event, now)? {
            events::trigger(tx, &engine.vault, &owner, &event, &cause, None, now)?;
            return Ok(false);
        }
        let earlier = store::events::find(tx, &engine.vault, &owner, &event.name, &event.id)?;
        Ok(earlier.is_some_and(|earlier| earlier.key != event.key || earlier.data != event.data))
    });
    if differs.await? {
        warnings.add(format!(
            "this event is ignored as a duplicate: an earlier one with the same name has the id {id:?}, but another key or other data; give each event its own id"
        ));
    }
    let status = ReceiptStatus::Accepted;
    Ok(Accepted(EventReceipt { id, status }))
}

fn read_event(body: NewEvent, headers: &HeaderMap, cause: &Chain, warnings: &Warnings) -> error::Result<ExternalEvent> {
    if body.event.is_some() && body.r#type.is_some() && body.event != body.r#type {
        warnings.add("type is ignored, because event names the event");
    }
    if body.r#type.is_none() && body.timestamp.is_some() {
        warnings.add("timestamp is ignored: an event counts from its arrival");
    }
    for (field, value) in [("timestamp_ms", body.timestamp_ms), ("sequence", body.sequence)] {
        if body.r#type.is_none() && value.is_some() {
            warnings.add(format!("{field} is ignored: an event counts from its arrival"));
        }
    }
    let name = body.event.or(body.r#type);
    let name = name.ok_or_else(|| Error::invalid("event", "missing; expected the name of the event"))?;
    let key = match body.key.unwrap_or_else(|| body.data["id"].clone()) {
        expr::Json::Null => String::new(),
        expr::Json::String(key) => key,
        expr::Json::Number(key) => key.to_string(),
        other => return Err(Error::invalid("key", format!("{other}; expected a text"))),
    };
    let header = |name: &str| Some(headers.get(name)?.to_str().ok()?.into());
    // A step sends its request again after a crash or a restore. That must not become a second event.
    let step_key = || cause.origin().and_then(|_| header("idempotency-key"));
    let id = body.id.or_else(|| header(WEBHOOK_ID)).or_else(step_key);
    let (id, data) = (id.unwrap_or_else(|| Uuid::now_v7().to_string().into()), body.data);
    let data_subject = optional_key("data_subject", &body.data_subject)?;
    let event = ExternalEvent { id, name, key, data, data_subject };
    event.check()?;
    Ok(event)
}
