//! `/messages/…`

use api_common::checks::period;
use axum::extract::State;
use distributor_api::DeliveryId;
use distributor_api::message::{Message, MessageDetails, MessageList, MessageQuery};
use service::auth::Right;
use service::http::route::{get, post};
use service::http::{Effect, Json, Path, Query};

use super::app::{AppRoute, AppState, Result};
use crate::model::lists::{Kind, Position, Selection, listed_part};
use crate::model::messages::message::{parse_cursor, statuses};
use crate::model::page::Page;
use crate::model::tenants::caller::Caller;
use crate::{operations, store};

pub(super) fn routes() -> [AppRoute; 4] {
    [
        get("/messages", Right::ReadOwn, list).doc("listMessages", "List messages, newest first"),
        get("/messages/{webhook_id}", Right::ReadOwn, open)
            .doc("getMessage", "Get a message with its payload and attempts")
            .errors(&[404]),
        post("/messages/{webhook_id}/resend", Right::ChangeOwn, resend)
            .effect(Effect::Send)
            .doc("resendMessage", "Send a message that has ended again, with the same `webhook-id`")
            .errors(&[404, 409]),
        post("/messages/{webhook_id}/cancel", Right::ChangeOwn, cancel)
            .doc("cancelMessage", "Cancel a message that waits, for its receiver alone")
            .errors(&[404, 409]),
    ]
}

async fn list(State(app): AppState, caller: Caller, Query(query): Query<MessageQuery>) -> Result<Json<MessageList>> {
    let limit = Page::new(query.limit, None)?.rows();
    let times = listed_part(&period(("from_date", query.from_date.as_deref()), ("to_date", query.to_date.as_deref()))?);
    let mut between = Position::at(times.start)..Position::at(times.end);
    if let Some(before) = &query.before {
        between.end = between.end.min(parse_cursor(before)?);
    }
    let selection = Selection {
        statuses: query.status.as_deref().map(statuses).transpose()?.unwrap_or_default(),
        destination_id: query.destination_id,
        data_type: query.kind,
        ..Selection::new(&caller, Kind::Message)
    };
    let reference = query.reference;
    let listed = app.storage.read(move |cx| {
        let reference = reference.as_deref();
        Ok(store::messages::list(cx.tx, &selection, &between, reference, limit, cx.now)?)
    });
    Ok(Json(listed.await?))
}

async fn open(State(app): AppState, caller: Caller, Path(id): Path<DeliveryId>) -> Result<Json<MessageDetails>> {
    let details = app.storage.read(move |cx| operations::messages::open(cx, &caller, &id));
    Ok(Json(details.await?))
}

async fn resend(State(app): AppState, caller: Caller, Path(id): Path<DeliveryId>) -> Result<Json<Message>> {
    let channels = app.channels.clone();
    let message = app.storage.write(move |cx| operations::messages::resend(cx, &caller, &channels, &id));
    message.await.map(Json)
}

async fn cancel(State(app): AppState, caller: Caller, Path(id): Path<DeliveryId>) -> Result<Json<Message>> {
    let message = app.storage.write(move |cx| operations::messages::cancel(cx, &caller, &id));
    message.await.map(Json)
}
