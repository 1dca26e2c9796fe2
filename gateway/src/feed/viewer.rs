//! One client of `GET /events`.

use std::collections::VecDeque;
use std::sync::Arc;

use axum::response::Response;
use bytes::Bytes;
use futures_util::StreamExt as _;
use http::HeaderMap;
use schemars::JsonSchema;
use serde::Deserialize;
use service::auth::{Principal, Right};
use service::http::route::{Route, get};
use service::http::{ApiError, Query, event_stream};
use tokio::sync::watch;

use super::{Batch, CLOSED, Feed, frame};
use crate::api::handler::only_tenant;
use crate::clock::Clock;

/// The header with which clients of event streams reconnect.
const LAST_EVENT_ID: &str = "last-event-id";
/// Seconds after which a rejected viewer may retry.
const RETRY_AFTER_SEC: u64 = 2;

/// Query of `GET /events`.
#[derive(Debug, Default, Deserialize, JsonSchema)]
struct EventsQuery {
    /// The same as the header `Last-Event-ID`, for clients that cannot send one.
    after: Option<String>,
}

/// A client's position in the ring. It counts as a viewer until it is dropped.
struct Viewer {
    feed: Arc<Feed>,
    clock: Clock,
    head: watch::Receiver<u64>,
    at: u64,
    /// Frames taken from the ring and not yet sent.
    waiting: VecDeque<Bytes>,
}

pub(crate) fn route(feed: Arc<Feed>, clock: Clock) -> Route<()> {
    let stream = move |principal: Principal, headers: HeaderMap, Query(query): Query<EventsQuery>| async move {
        let tenant = only_tenant(&principal).map(str::to_owned);
        events(feed, clock, &headers, &query, tenant)
    };
    get("/events", Right::ReadOwn, stream)
        .doc("getEvents", "Stream changes of drones, deliveries and the cluster")
        .header::<String>(
            "Last-Event-ID",
            "The id of the last event received. The stream resumes after it, or begins with a snapshot",
        )
        .content(
            200,
            "text/event-stream",
            "Server-Sent Events: `snapshot` (`at`, `drones`, `deliveries`, `cluster`), then `drones` and `deliveries` \
             (`at`, `items`) and `cluster`",
        )
        .errors(&[422])
}

/// `GET /events`: everything, or only the orders of one tenant.
///
/// # Errors
/// 503 with too many viewers, and until drones and deliveries have been read for the first time.
fn events(
    feed: Arc<Feed>,
    clock: Clock,
    headers: &HeaderMap,
    query: &EventsQuery,
    tenant: Option<String>,
) -> Result<Response, ApiError> {
    // A reconnecting client repeats its URL, so the header is newer than the query.
    let last = headers.get(LAST_EVENT_ID).and_then(|id| id.to_str().ok());
    let viewer = Viewer::new(feed, clock, last.or(query.after.as_deref()))?;
    let frames = futures_util::stream::unfold(viewer, |mut viewer| async {
        let frame = viewer.next().await?;
        Some((frame, viewer))
    });
    Ok(match tenant {
        None => event_stream(frames),
        Some(tenant) => event_stream(frames.map(move |whole| frame::of_tenant(&whole, &tenant))),
    })
}

impl Viewer {
    fn new(feed: Arc<Feed>, clock: Clock, after: Option<&str>) -> Result<Self, ApiError> {
        // Subscribed before the first frames are taken, so that none in between is missed.
        let mut head = feed.head.subscribe();
        if !feed.add_viewer() {
            let max = feed.viewers_max;
            let detail = format!("too many event streams; the limit is {max} clients");
            return Err(ApiError::unavailable(detail).retry_after_sec(RETRY_AFTER_SEC));
        }
        head.borrow_and_update();
        let Some(Batch { frames, at }) = feed.begin(after, clock()) else {
            feed.remove_viewer();
            let detail = "drones and deliveries have not been read from the KV yet";
            return Err(ApiError::unavailable(detail).retry_after_sec(RETRY_AFTER_SEC));
        };
        Ok(Self { head, at, waiting: frames.into(), feed, clock })
    }

    /// The next frame, when there is one; `None` when the gateway stops.
    async fn next(&mut self) -> Option<Bytes> {
        loop {
            if let Some(frame) = self.waiting.pop_front() {
                return Some(frame);
            }
            // The gateway may have stopped before this viewer came.
            if *self.head.borrow() == CLOSED {
                return None;
            }
            self.head.changed().await.ok()?;
            if *self.head.borrow_and_update() == CLOSED {
                return None;
            }
            let Batch { frames, at } = self.feed.next(self.at, (self.clock)());
            self.waiting.extend(frames);
            self.at = at;
        }
    }
}

impl Drop for Viewer {
    fn drop(&mut self) {
        self.feed.remove_viewer();
    }
}

impl Feed {
    /// Counts a viewer; false when there are too many.
    fn add_viewer(&self) -> bool {
        let max = i64::try_from(self.viewers_max).unwrap_or(i64::MAX);
        if self.metrics.viewers.inc() < max {
            return true;
        }
        self.metrics.viewers.dec();
        self.metrics.rejected.inc();
        false
    }

    fn remove_viewer(&self) {
        self.metrics.viewers.dec();
    }
}
