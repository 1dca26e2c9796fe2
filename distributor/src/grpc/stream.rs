//! `StreamReports`: turns the Server-Sent Events of `/reporting/stream` into messages.
//!
//! That route limits the number of streams, and ends them on shutdown and when their key is revoked.

use std::sync::Arc;
use std::time::Duration;

use axum::body::BodyDataStream;
use distributor_api::stream::StreamEvent;
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use http::Method;
use text::event_stream::Event;
use tokio::sync::{Notify, mpsc};
use tonic::{Response, Status};
use url::form_urlencoded;

use super::proto::{DistributionMetadata, ReportMessage, StreamRequest};
use super::rest::{Rest, metadata_of, unconvertible};

/// The response's metadata with the id from which a client resumes that is cut off before its first event.
const LAST_EVENT_ID: &str = "last-event-id";
/// Messages that wait for a slow client. The others wait in the database.
const BUFFERED_MAX: usize = 4;
/// A client that reads nothing for this long loses its stream, so that others can use its place.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

type Messages = BoxStream<'static, Result<ReportMessage, Status>>;

/// Opens a stream. While it is open, it notifies `activity` at least with every keep-alive of the route.
pub(super) async fn open(
    rest: &Rest,
    request: StreamRequest,
    activity: Arc<Notify>,
) -> Result<Response<Messages>, Status> {
    let response = rest.send(Method::GET, &path_of(&request), None).await?;
    let mut metadata = metadata_of(&response);
    let mut frames = response.into_body().into_data_stream();
    let first = frames.next().await.and_then(Result::ok).ok_or_else(ended)?;
    if let Some(id) = event_of(&first).id.and_then(|id| id.parse().ok()) {
        metadata.insert(LAST_EVENT_ID, id);
    }
    // A task of its own, because a response is not polled while its client does not read.
    let (sender, mut receiver) = mpsc::channel(BUFFERED_MAX);
    tokio::spawn(async move {
        tokio::select! {
            () = forward(frames, &sender, &activity) => {}
            () = sender.closed() => {}
        }
    });
    let messages = stream::poll_fn(move |cx| receiver.poll_recv(cx)).chain(stream::once(async { Err(ended()) }));
    let mut response = Response::new(messages.boxed());
    *response.metadata_mut() = metadata;
    Ok(response)
}

fn path_of(request: &StreamRequest) -> String {
    let parameters = [
        ("subscription_id", &request.subscription_id),
        ("report_types", &request.report_types.join(",")),
        ("after", &request.after),
    ];
    let given = parameters.into_iter().filter(|(_, value)| !value.is_empty());
    let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(given).finish();
    format!("/reporting/stream?{query}")
}

/// A stream never ends with OK, which would tell the client that it has seen everything.
fn ended() -> Status {
    Status::unavailable("the stream has ended; call again with the last event_id as `after` to resume")
}

/// Forwards events until the route ends the stream or the client stops reading.
async fn forward(mut frames: BodyDataStream, sender: &mpsc::Sender<Result<ReportMessage, Status>>, activity: &Notify) {
    // The route writes each event as one frame, and no network lies in between that could split it.
    while let Some(Ok(frame)) = frames.next().await {
        activity.notify_one();
        if let Some(data) = event_of(&frame).data
            && sender.send_timeout(message_of(data), WRITE_TIMEOUT).await.is_err()
        {
            return;
        }
    }
}

fn event_of(frame: &[u8]) -> Event<'_> {
    Event::parse(str::from_utf8(frame).unwrap_or_default())
}

fn message_of(data: &str) -> Result<ReportMessage, Status> {
    let event: StreamEvent = serde_json::from_str(data).map_err(unconvertible)?;
    Ok(ReportMessage {
        event_id: event.event_id,
        timestamp: Some(event.timestamp.into()),
        sequence: event.sequence,
        data_type: event.data_type,
        report_data: event.report_data.get().to_owned(),
        routing: Some(serde_json::from_str(event.routing.get()).map_err(unconvertible)?),
        metadata: Some(DistributionMetadata { source_service: event.metadata.source_service }),
    })
}
