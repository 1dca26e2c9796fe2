//! Watching keys and locks: the feeds of `GET /watch` and `GET /locks/watch`, which resume after an interruption.

use std::sync::Arc;
use std::time::Duration;

use clock::backoff::Backoff;
use http_client::Response;
use kv_api::{LockChange, RawValue, Version, WatchChange, WatchGap, encode_key};
use text::event_stream::{Event, Splitter};
use tokio::time::{Instant, sleep_until};

use crate::transport::Transport;
use crate::{Kv, KvError};

/// Average pause before a broken feed is opened again; doubles each time, with ±50 % of jitter.
const FIRST_PAUSE: Duration = Duration::from_millis(50);
/// Longest pause between attempts.
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// An event of a [`Watch`].
#[derive(Debug, Clone)]
pub enum WatchEvent<C = Change> {
    /// A key or a lock has changed.
    Change(C),
    /// The feed is alive. The first event of a watch is of this kind; all later changes are reported.
    Alive,
    /// Changes of any key may have been missed. Read again what you need; the feed continues from here.
    Gap {
        /// The reason.
        reason: String,
    },
}

/// A change of a key.
#[derive(Debug, Clone)]
pub struct Change {
    /// The key.
    pub key: String,
    /// Its new value; `None` if the key was deleted.
    pub value: Option<Box<RawValue>>,
    /// Its version. The versions of one key grow when compared as text. After an interruption the last change may be reported a second
    /// time.
    pub version: Version,
}

/// A feed of the changes of all keys, or all locks, with a common prefix.
///
/// It gives the guarantees of `GET /watch` in the KV API: no change of a key is missed without a [`WatchEvent::Gap`], and the changes of a
/// key never go backwards. After an interruption the feed continues where it stopped, at any kvfront that responds.
#[derive(Debug)]
pub struct Watch<C = Change> {
    transport: Arc<Transport>,
    route: &'static str,
    /// Parses the data of a `change` event.
    parse: Parse<C>,
    prefix: String,
    /// Id of the last event.
    after: Option<String>,
    /// The reason of a gap that is reported once the feed is open again. A read before that could miss changes.
    pending_gap: Option<String>,
    feed: Option<Feed>,
    backoff: Backoff,
    /// The feed is not opened before this time.
    not_before: Option<Instant>,
}

type Parse<C> = fn(&str) -> serde_json::Result<C>;

/// An open stream.
#[derive(Debug)]
struct Feed {
    response: Response,
    events: Splitter,
    front: usize,
    opened_at: Instant,
}

impl Kv {
    /// Watches the keys that start with `prefix`, from the first event on. It connects at the first call of [`Watch::next`].
    #[must_use]
    pub fn watch(&self, prefix: &str) -> Watch {
        self.feed("/watch", prefix, |data| {
            let change: WatchChange = serde_json::from_str(data)?;
            Ok(Change { value: (!change.deleted).then_some(change.value), key: change.key, version: change.version })
        })
    }

    /// Like [`Self::watch`], for the locks whose name starts with `prefix`. A renewal is a change too.
    #[must_use]
    pub fn watch_locks(&self, prefix: &str) -> Watch<LockChange> {
        self.feed("/locks/watch", prefix, |data| serde_json::from_str(data))
    }

    fn feed<C>(&self, route: &'static str, prefix: &str, parse: Parse<C>) -> Watch<C> {
        Watch {
            transport: Arc::clone(&self.transport),
            route,
            parse,
            prefix: prefix.to_owned(),
            after: None,
            pending_gap: None,
            feed: None,
            backoff: Backoff::new(FIRST_PAUSE, PAUSE_MAX),
            not_before: None,
        }
    }
}

impl<C> Watch<C> {
    /// Waits for the next event, however long that takes. It is cancel-safe.
    ///
    /// # Errors
    /// The reason why the feed broke or could not be opened. The watch does not end: after a pause, the next call continues where the feed
    /// stopped.
    pub async fn next(&mut self) -> Result<WatchEvent<C>, KvError> {
        let event = self.try_next().await;
        match &event {
            Ok(_) => self.backoff.reset(),
            Err(_) => self.broken(),
        }
        // The first event of a new feed is its position, so the gap replaces no change.
        event.map(|event| self.pending_gap.take().map_or(event, |reason| WatchEvent::Gap { reason }))
    }

    async fn try_next(&mut self) -> Result<WatchEvent<C>, KvError> {
        let Some(Feed { response, events, front, opened_at }) = &mut self.feed else {
            return self.open().await;
        };
        loop {
            if let Some(event) = events.take() {
                return read(&event, self.parse, &mut self.after)
                    .map_err(|error| KvError::decode(&format!("GET {}", self.route), error));
            }
            let chunk = tokio::select! {
                chunk = response.chunk() => chunk,
                () = self.transport.fronts.left(*front, *opened_at) => return Err(unavailable(self.route, "its kvfront is not responding")),
            };
            match chunk {
                Ok(Some(chunk)) => events.push(&chunk).map_err(|error| KvError::decode("watch", error))?,
                Ok(None) => return Err(unavailable(self.route, "it ended")),
                Err(error) => return Err(unavailable(self.route, &error.to_string())),
            }
        }
    }

    /// Opens the feed and returns its first event.
    async fn open(&mut self) -> Result<WatchEvent<C>, KvError> {
        if let Some(at) = self.not_before {
            sleep_until(at).await;
        }
        let mut path = format!("{}?prefix={}", self.route, encode_key(&self.prefix));
        if let Some(after) = &self.after {
            path.push_str("&after=");
            path.push_str(&encode_key(after));
        }
        match self.transport.stream(&path).await {
            Ok((front, response)) => {
                self.feed = Some(Feed {
                    response,
                    events: Splitter::new(self.transport.max_answer_bytes()),
                    front,
                    opened_at: Instant::now(),
                });
                Box::pin(self.try_next()).await
            }
            // No kvfront knows this position any more. Start at the current one and report a gap.
            Err(KvError::Rejected { detail, .. }) if self.after.is_some() => {
                self.after = None;
                self.pending_gap = Some(detail);
                Box::pin(self.open()).await
            }
            Err(error) => Err(error),
        }
    }

    fn broken(&mut self) {
        self.feed = None;
        self.not_before = Some(Instant::now() + self.backoff.next_delay().mul_f64(rand::random_range(0.5..1.5)));
    }
}

fn unavailable(route: &str, reason: &str) -> KvError {
    KvError::Unavailable { detail: format!("GET {route}: {reason}") }
}

/// Parses the event in `text` and sets `after` to its id.
fn read<C>(text: &str, parse: Parse<C>, after: &mut Option<String>) -> serde_json::Result<WatchEvent<C>> {
    let Event { id, kind, data, .. } = Event::parse(text);
    let data = data.unwrap_or_default();
    let event = match kind {
        Some("change") => WatchEvent::Change(parse(data)?),
        Some("gap") => WatchEvent::Gap { reason: serde_json::from_str::<WatchGap>(data)?.reason },
        _ => WatchEvent::Alive,
    };
    if let Some(id) = id.filter(|id| !id.is_empty()) {
        *after = Some(id.to_owned());
    }
    Ok(event)
}
