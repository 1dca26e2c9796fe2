//! `/reporting/stream`: events as they happen, as Server-Sent Events or over a WebSocket.

use std::time::Duration;

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use clock::Clock;
use distributor_api::stream::{StreamEvent, StreamQuery};
use distributor_api::subscription::Channel;
use error::Error;
use futures_util::{SinkExt, StreamExt};
use http::header::{CONNECTION, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_VERSION, UPGRADE};
use http::{HeaderMap, HeaderName, StatusCode};
use ring::digest;
use service::auth::Right;
use service::http::route::get;
use service::http::{ApiError, Query, Socket, Upgrade, Warnings, event_stream};
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};

use super::app::{App, AppRoute, AppState, Result};
use super::misspelt;
use super::patterns::{self, Events};
use crate::model::task::SubscriptionKey;
use crate::model::tenants::caller::Caller;
use crate::store::subscriptions;
use crate::stream::{Feed, NumberedEvent, Reader};

/// The header with which browsers continue a stream.
const LAST_EVENT_ID: &str = "last-event-id";
/// A keep-alive is sent after this long without events. Proxies close idle connections after a minute.
const KEEP_ALIVE: Duration = Duration::from_secs(15);
/// Maximum size of a message from a WebSocket client.
const INCOMING_MAX_BYTES: usize = 4 * 1024;
/// What a server adds to a WebSocket's key before it hashes it (RFC 6455, section 1.3).
const WEBSOCKET_GUID: &str = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";

pub(super) fn route() -> AppRoute {
    get("/reporting/stream", Right::ReadOwn, stream)
        .doc("stream", "Receive events as they happen, as Server-Sent Events or over a WebSocket")
        .content(200, "text/event-stream", "Each event's `data` is a `StreamEvent`")
        .component::<StreamEvent>()
        .errors(&[404, 409])
}

/// Validates a query, and returns its patterns for the names of events.
fn patterns_of(
    query: &StreamQuery,
    caller: &Caller,
    registered: &[String],
    warnings: &Warnings,
) -> Result<Vec<String>> {
    if query.report_types.is_none() {
        misspelt::REPORT_TYPES.reject(warnings)?;
    }
    if query.subscription_id.is_none() {
        misspelt::SUBSCRIPTION_ID.reject(warnings)?;
    }
    let kinds = query.report_types.iter().flat_map(|kinds| kinds.split(',')).map(str::trim);
    let kinds: Vec<String> = kinds.filter(|kind| !kind.is_empty()).map(str::to_owned).collect();
    if query.report_types.is_some() && kinds.is_empty() {
        warnings.add("report_types is empty, which means every type");
    }
    patterns::warn("report_types", &kinds, Events::Stream(caller.creator), registered, warnings);
    Ok(kinds)
}

async fn stream(
    State(app): AppState,
    caller: Caller,
    Query(query): Query<StreamQuery>,
    warnings: Warnings,
    headers: HeaderMap,
) -> Result<Response> {
    let kinds = patterns_of(&query, &caller, &app.tenants.data_type_names(&caller.tenant), &warnings)?;
    let upgrade = wanted_upgrade(&headers)?;
    let after = last_event_id(&query, &headers)?;
    let subscription = match query.subscription_id {
        Some(name) => Some(feed_of(&app, caller.clone(), name).await?),
        None => None,
    };
    let (clock, reads_everything) = (app.storage.clock.clone(), subscription.is_none());
    let feed = Feed { reader: caller, subscription, kinds };
    let reader = app.streams.subscribe(feed, after, clock.timestamp()).await?;
    if reads_everything {
        app.refresh_interest().await;
    }
    let busy = || ApiError::unavailable("too many open streams").retry_after_sec(10);
    let reader = reader.ok_or_else(busy)?;
    Ok(match upgrade {
        None => events(reader, clock),
        Some(accept) => {
            let headers = [(CONNECTION, "upgrade"), (UPGRADE, "websocket"), (SEC_WEBSOCKET_ACCEPT, accept.as_str())];
            let mut response = (StatusCode::SWITCHING_PROTOCOLS, headers).into_response();
            let upgrade = Upgrade::new(|socket, sent| send_to_socket(socket, sent, reader, clock));
            response.extensions_mut().insert(upgrade);
            response
        }
    })
}

fn last_event_id(query: &StreamQuery, headers: &HeaderMap) -> error::Result<Option<i64>> {
    // A client that reconnects repeats its URL, so the header is newer than the query.
    let header = headers.get(LAST_EVENT_ID).and_then(|id| id.to_str().ok());
    let parse = |id: &str| {
        let number = id.parse().ok().filter(|number: &i64| *number >= 0);
        number.ok_or_else(|| Error::invalid("after", format!("{id:?}; expected an event_id of this stream, a number")))
    };
    header.or(query.after.as_deref()).filter(|id| !id.is_empty()).map(parse).transpose()
}

/// The feed of the subscription that the caller knows under this name.
async fn feed_of(app: &App, caller: Caller, name: String) -> error::Result<SubscriptionKey> {
    let stored = app.storage.read(move |cx| subscriptions::get(cx.tx, cx.vault, &caller, &name)).await?;
    if !stored.spec.has_channel(Channel::DashboardNotification) {
        let message =
            "the subscription does not have the channel DASHBOARD_NOTIFICATION, so its stream would stay empty";
        return Err(Error::conflict(message));
    }
    Ok(stored.id)
}

/// The value of `Sec-WebSocket-Accept`. None if the client wants Server-Sent Events.
fn wanted_upgrade(headers: &HeaderMap) -> Result<Option<String>> {
    let has = |name: HeaderName, word: &str| {
        let values = headers.get_all(name).into_iter().filter_map(|value| value.to_str().ok());
        values.flat_map(|value| value.split(',')).any(|value| value.trim().eq_ignore_ascii_case(word))
    };
    if !has(UPGRADE, "websocket") || !has(CONNECTION, "upgrade") {
        return Ok(None);
    }
    let key = headers.get(SEC_WEBSOCKET_KEY).and_then(|key| key.to_str().ok());
    match key {
        Some(key) if has(SEC_WEBSOCKET_VERSION, "13") => {
            let text = format!("{key}{WEBSOCKET_GUID}");
            let hash = digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, text.as_bytes());
            Ok(Some(BASE64_STANDARD.encode(hash)))
        }
        _ => Err(ApiError::malformed("a WebSocket of version 13 is expected, with its Sec-WebSocket-Key")),
    }
}

/// Waits for the next event. `None`: a keep-alive is due. `Some(None)`: the stream has ended.
async fn next(reader: &mut Reader, clock: &Clock) -> Option<Option<NumberedEvent>> {
    reader.renew(clock.timestamp()).await;
    timeout(KEEP_ALIVE, reader.next(clock)).await.ok()
}

/// Server-Sent Events.
fn events(reader: Reader, clock: Clock) -> Response {
    // A client that is cut off before the first event resumes from this id.
    let first = Bytes::from(format!("id: {}\nretry: 1000\n\n", reader.at));
    let frames = futures_util::stream::unfold((reader, clock), |(mut reader, clock)| async {
        let frame = match next(&mut reader, &clock).await {
            Some(event) => {
                let event = event?;
                format!("id: {}\ndata: {}\n\n", event.number, event.message)
            }
            None => ":\n\n".to_owned(),
        };
        Some((Bytes::from(frame), (reader, clock)))
    });
    event_stream(futures_util::stream::once(async { first }).chain(frames))
}

/// Sends events over a WebSocket.
async fn send_to_socket(socket: Box<dyn Socket>, sent: Bytes, mut reader: Reader, clock: Clock) {
    let limits =
        WebSocketConfig::default().max_message_size(Some(INCOMING_MAX_BYTES)).max_frame_size(Some(INCOMING_MAX_BYTES));
    let socket = WebSocketStream::from_partially_read(socket, sent.to_vec(), Role::Server, Some(limits)).await;
    let (mut ours, mut theirs) = socket.split();
    loop {
        let message = tokio::select! {
            event = next(&mut reader, &clock) => match event {
                Some(Some(event)) => Message::text(event.message),
                Some(None) => break,
                None => Message::Ping(Bytes::new()),
            },
            // Client messages are ignored. Reading answers pings and detects a disconnect.
            incoming = theirs.next() => match incoming {
                Some(Ok(message)) if !message.is_close() => continue,
                _ => break,
            },
        };
        if ours.send(message).await.is_err() {
            return;
        }
    }
    // The client may have disconnected already.
    drop(ours.close().await);
}
