//! `/reporting/stream`: events as they happen, as Server-Sent Events or over a WebSocket.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use futures_util::{SinkExt, StreamExt};
use http::header::{CONNECTION, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_VERSION, UPGRADE};
use http::{HeaderMap, HeaderName, StatusCode};
use jobs::Clock;
use requests::Refusal;
use ring::digest;
use serde::Deserialize;
use service::http::{ApiError, Query, Socket, Upgrade, Warnings, event_stream};
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};

use super::{App, limiting};
use crate::caller::Caller;
use crate::patterns::{self, Events};
use crate::reporting;
use crate::stream::{EVERYTHING, NumberedEvent, Reader};

/// The header with which browsers continue a stream.
const LAST_EVENT_ID: &str = "last-event-id";
/// A keep-alive is sent after this long without events. Proxies close idle connections after a minute.
const SILENCE_MAX: Duration = Duration::from_secs(15);
/// Maximum size of a message from a WebSocket client.
const SAID_MAX_BYTES: usize = 4 * 1024;
/// What a server adds to a WebSocket's key before it hashes it (RFC 6455, section 1.3).
const WEBSOCKET_GUID: &str = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";

/// The query.
#[derive(Debug, Deserialize)]
pub(super) struct Selection {
    /// Without it, everything is streamed.
    subscription_id: Option<String>,
    /// Names of events, separated by commas. `*` stands for any text.
    report_types: Option<String>,
    /// The last event that the client has seen.
    after: Option<String>,
}

impl Selection {
    fn kinds(&self) -> Vec<String> {
        let kinds = self
            .report_types
            .as_deref()
            .unwrap_or_default()
            .split(',')
            .map(str::trim);
        kinds.filter(|kind| !kind.is_empty()).map(str::to_owned).collect()
    }

    fn check(&self, caller: &Caller, warnings: &Warnings) -> Result<(), ApiError> {
        if self.report_types.is_none() {
            limiting::REPORT_TYPES.reject_misspelt(warnings)?;
        }
        if self.subscription_id.is_none() {
            limiting::SUBSCRIPTION_ID.reject_misspelt(warnings)?;
        }
        let kinds = self.kinds();
        if self.report_types.is_some() && kinds.is_empty() {
            warnings.add("report_types is empty, which means every type");
        }
        patterns::warn("report_types", &kinds, Events::Stream(caller.creator), warnings);
        Ok(())
    }
}

pub(super) async fn stream(
    State(app): State<Arc<App>>,
    caller: Caller,
    Query(selection): Query<Selection>,
    warnings: Warnings,
    headers: HeaderMap,
) -> Result<Response, ApiError> {
    selection.check(&caller, &warnings)?;
    let upgrade = wanted_upgrade(&headers)?;
    let reader = enter(&app, &caller, selection, &headers).await?;
    let clock = app.clock.clone();
    Ok(match upgrade {
        None => events(reader, clock),
        Some(accept) => {
            let headers = [
                (CONNECTION, "upgrade"),
                (UPGRADE, "websocket"),
                (SEC_WEBSOCKET_ACCEPT, accept.as_str()),
            ];
            let mut response = (StatusCode::SWITCHING_PROTOCOLS, headers).into_response();
            let talk = Upgrade::new(|socket, sent| talk(socket, sent, reader, clock));
            response.extensions_mut().insert(talk);
            response
        }
    })
}

async fn enter(app: &App, caller: &Caller, selection: Selection, headers: &HeaderMap) -> Result<Reader, ApiError> {
    // A client that reconnects repeats its URL, so the header is newer than the query.
    let last = headers.get(LAST_EVENT_ID).and_then(|id| id.to_str().ok());
    let after = last.or(selection.after.as_deref()).filter(|id| !id.is_empty());
    let read = |id: &str| {
        let number = id.parse().ok().filter(|number: &i64| *number >= 0);
        number.ok_or_else(|| {
            Refusal::invalid(
                "after",
                format!("{id:?}; expected an event_id of this stream, a number"),
            )
        })
    };
    let after = after.map(read).transpose()?;
    let kinds = selection.kinds();
    let feed = match selection.subscription_id {
        None => EVERYTHING.to_owned(),
        Some(name) => {
            let (caller, vault) = (caller.clone(), Arc::clone(&app.vault));
            app.store
                .read(move |tx| reporting::named(tx, &vault, &caller, &name)?.feed())
                .await?
        }
    };
    let entered = app
        .streams
        .enter(caller, &feed, kinds, after, app.clock.now())
        .await
        .map_err(|error| ApiError::from(Refusal::from(error)))?;
    if feed == EVERYTHING {
        app.look_for_subscribers().await;
    }
    entered.ok_or_else(|| ApiError::unavailable("too many clients read streams already").retry_after_sec(10))
}

/// The value of `Sec-WebSocket-Accept`. None if the client wants Server-Sent Events.
fn wanted_upgrade(headers: &HeaderMap) -> Result<Option<String>, ApiError> {
    let has = |name: HeaderName, word: &str| {
        let values = headers
            .get_all(name)
            .into_iter()
            .filter_map(|value| value.to_str().ok());
        values
            .flat_map(|value| value.split(','))
            .any(|value| value.trim().eq_ignore_ascii_case(word))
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
        _ => Err(ApiError::malformed(
            "a WebSocket of version 13 is expected, with its Sec-WebSocket-Key",
        )),
    }
}

/// Waits for the next event. `None`: a keep-alive is due. `Some(None)`: the stream has ended.
async fn next(reader: &mut Reader, clock: &Clock) -> Option<Option<NumberedEvent>> {
    reader.stay(clock.now()).await;
    timeout(SILENCE_MAX, reader.next()).await.ok()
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
async fn talk(socket: Box<dyn Socket>, sent: Bytes, mut reader: Reader, clock: Clock) {
    let limits = WebSocketConfig::default()
        .max_message_size(Some(SAID_MAX_BYTES))
        .max_frame_size(Some(SAID_MAX_BYTES));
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
            said = theirs.next() => match said {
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
