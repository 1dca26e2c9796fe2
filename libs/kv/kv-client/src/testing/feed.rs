//! `GET /watch` and `GET /locks/watch` of the fake server.

use std::convert::Infallible;
use std::fmt::Write;
use std::sync::Arc;

use axum::body::Body;
use axum::http::Uri;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use kv_api::{WatchGap, WatchQuery};
use parking_lot::Mutex;
use serde::Serialize;
use tokio::sync::watch;

use super::request::query;
use super::state::{Call, Inner};
use super::store::{Logged, Reply, invalid};

/// The feed of one watcher. An event's id is the number of changes up to it.
struct Feed {
    inner: Arc<Mutex<Inner>>,
    updates: watch::Receiver<()>,
    /// The feed's route.
    call: Call,
    prefix: String,
    /// Number of changes sent or skipped so far.
    at: usize,
    /// The store's count of disconnects when this feed began. The feed ends when the count has changed.
    disconnects: u64,
    has_sent_position: bool,
}

/// The response to either request.
pub(super) fn serve(inner: &Arc<Mutex<Inner>>, call: Call, uri: &Uri) -> Result<Response, Reply> {
    let query: WatchQuery = query(uri)?;
    let feed = {
        let held = inner.lock();
        let at = match &query.after {
            Some(id) => id.parse().map_err(|error| invalid(&error))?,
            None => held.store.logged_len(),
        };
        Feed {
            inner: Arc::clone(inner),
            updates: held.store.subscribe(),
            call,
            prefix: query.prefix,
            at,
            disconnects: held.store.disconnects(),
            has_sent_position: false,
        }
    };
    let events = futures_util::stream::unfold(feed, |mut feed| async {
        let text = feed.next().await?;
        Some((Ok::<_, Infallible>(text), feed))
    });
    Ok(([(CONTENT_TYPE, "text/event-stream")], Body::from_stream(events)).into_response())
}

impl Feed {
    /// The next events; none at the end of the feed.
    async fn next(&mut self) -> Option<String> {
        loop {
            self.updates.borrow_and_update();
            let text = self.events()?;
            if !text.is_empty() {
                return Some(text);
            }
            self.updates.changed().await.ok()?;
        }
    }

    fn events(&mut self) -> Option<String> {
        let inner = self.inner.lock();
        if inner.store.disconnects() != self.disconnects {
            return None;
        }
        let mut text = String::new();
        let len = inner.store.logged_len();
        match inner.store.logged(self.at) {
            None => {
                let reason = "made to forget by the test".to_owned();
                event(&mut text, "gap", len, &WatchGap { reason });
            }
            Some(changes) => {
                if !self.has_sent_position {
                    event(&mut text, "position", self.at, &serde_json::Map::new());
                }
                for (number, logged) in (self.at + 1..).zip(changes) {
                    match (logged, self.call) {
                        (Logged::Key(change), Call::Watch) if change.key.starts_with(&self.prefix) => {
                            event(&mut text, "change", number, change);
                        }
                        (Logged::Lock(change), Call::WatchLocks) if change.name.starts_with(&self.prefix) => {
                            event(&mut text, "change", number, change);
                        }
                        _ => {}
                    }
                }
            }
        }
        self.has_sent_position = true;
        self.at = len;
        Some(text)
    }
}

fn event(out: &mut String, kind: &str, id: usize, body: &impl Serialize) {
    let body = serde_json::to_string(body).unwrap_or_default();
    // Writing to a `String` cannot fail.
    let _ = write!(out, "id: {id}\nevent: {kind}\ndata: {body}\n\n");
}
