//! Event streams for live readers. Events are kept for a day.
//!
//! An event gets its number after it was committed, and one writer at a time gives numbers. So a reader that has seen a
//! number has missed none before it, in whatever order the transactions ended.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use clock::{Clock, Timestamp};
use db::{Database, DbError};
use error::Result;
use expr::Json;
use service::{Heartbeat, Shutdown};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, watch};

use crate::model::events::event::matches;
use crate::model::events::generation::family_of;
use crate::model::messages::gate::{Candidate, Exit};
use crate::model::messages::webhook;
use crate::model::reports::report::SOURCE_SERVICE;
use crate::model::secrets::vault::Vault;
use crate::model::task::SubscriptionKey;
use crate::model::tenants::caller::Caller;
use crate::store::streams;
use crate::tenant_cache::TenantCache;

/// Events are kept for this long, and collected for this long after the last reader has gone.
pub(crate) const RETENTION: Duration = Duration::from_hours(24);
/// How often a reader extends the collection period.
const RENEW_INTERVAL: Duration = Duration::from_hours(1);
/// Most readers at the same time.
const READERS_MAX: usize = 100;
/// How often new events are looked for while somebody reads.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The type of the first event after a gap. Every reader gets it.
const GAP: &str = "stream_gap";

/// An event with its number.
#[derive(Debug)]
pub(crate) struct NumberedEvent {
    pub(crate) number: i64,
    /// A [`StreamEvent`](distributor_api::stream::StreamEvent) in one line.
    pub(crate) message: String,
    expires_at: Option<Timestamp>,
}

impl NumberedEvent {
    /// Joins the stored JSON. Serializing a struct would parse each payload again for each reader.
    fn new(number: i64, at: Timestamp, sequence: Option<u32>, kind: &str, routing: &str, payload: &str) -> Self {
        let kind = Json::from(kind);
        // JSON strings cannot contain raw line breaks, so this changes only whitespace.
        let payload = payload.replace(['\n', '\r'], " ");
        let position = webhook::position_fields(at, sequence);
        let message = format!(
            r#"{{"event_id":"{number}","timestamp":"{at}"{position},"data_type":{kind},"report_data":{payload},"routing":{routing},"metadata":{{"source_service":"{SOURCE_SERVICE}"}}}}"#
        );
        Self { number, message, expires_at: None }
    }

    /// Says that the events up to this number are missing.
    fn gap(position: i64, now: Timestamp) -> Self {
        let payload = r#"{"reason":"events after the last one you have seen are no longer kept"}"#;
        Self::new(position, now, None, GAP, "{}", payload)
    }
}

/// What a client reads.
#[derive(Debug)]
pub(crate) struct Feed {
    pub(crate) reader: Caller,
    /// None for all events of the reader's tenant.
    pub(crate) subscription: Option<SubscriptionKey>,
    /// Names of events, in which `*` stands for any text. Without any, all are read.
    pub(crate) kinds: Vec<String>,
}

impl Feed {
    fn wants(&self, kind: &str) -> bool {
        let mut matching = self.kinds.iter().filter(|pattern| matches(pattern, kind));
        match family_of(kind).filter(|_| self.subscription.is_none()) {
            // Nothing records when a client was written, so it gets the types of a later release only by naming their family.
            Some(family) => matching.any(|pattern| pattern.starts_with(family.prefix)),
            None => kind == GAP || self.kinds.is_empty() || matching.next().is_some(),
        }
    }
}

/// All streams of this process.
#[derive(Debug)]
pub(crate) struct Streams {
    db: Database,
    vault: Arc<Vault>,
    tenants: Arc<TenantCache>,
    /// The newest number.
    newest: watch::Sender<i64>,
    permits: Arc<Semaphore>,
    /// Notified when a reader comes.
    subscribed: Notify,
    shutdown: Shutdown,
}

impl Streams {
    pub(crate) fn new(db: Database, vault: Arc<Vault>, tenants: Arc<TenantCache>, shutdown: Shutdown) -> Arc<Self> {
        Arc::new(Self {
            db,
            vault,
            tenants,
            newest: watch::Sender::new(0),
            permits: Arc::new(Semaphore::new(READERS_MAX)),
            subscribed: Notify::new(),
            shutdown,
        })
    }

    /// Numbers new events while somebody reads, until the stop.
    pub(crate) async fn run(self: Arc<Self>, beat: Heartbeat, shutdown: Shutdown) {
        beat.ok();
        loop {
            if self.newest.receiver_count() == 0 {
                tokio::select! {
                    () = self.subscribed.notified() => {}
                    () = shutdown.stopped() => return,
                }
            }
            match self.number().await {
                Ok(()) => beat.ok(),
                Err(error) => beat.failed(error),
            }
            if !shutdown.sleep(POLL_INTERVAL).await {
                return;
            }
        }
    }

    async fn number(&self) -> Result<(), DbError> {
        let (mut newest, mut has_more) = (None, self.db.read(streams::has_unnumbered).await?);
        while has_more {
            let (number, is_full) = self.db.write(streams::number).await?;
            (newest, has_more) = (Some(number), is_full);
        }
        let newest = match newest {
            Some(newest) => newest,
            // Another distributor may have numbered some.
            None => self.db.read(streams::head).await?,
        };
        self.newest.send_if_modified(|known| std::mem::replace(known, newest) != newest);
        Ok(())
    }

    /// Keeps the feed of all events open, so that its reader can resume later.
    async fn keep_open(&self, feed: &Feed, now: Timestamp) -> Result<(), DbError> {
        if feed.subscription.is_some() {
            return Ok(());
        }
        let (owner, until) = (feed.reader.tenant.clone(), now + RETENTION + RENEW_INTERVAL);
        self.db.write(move |tx| streams::keep_open(tx, &owner, until, now)).await
    }

    /// Begins to read a feed after this number, or from now on. None if there are too many readers.
    pub(crate) async fn subscribe(
        self: &Arc<Self>,
        feed: Feed,
        after: Option<i64>,
        now: Timestamp,
    ) -> Result<Option<Reader>> {
        let Ok(permit) = Arc::clone(&self.permits).try_acquire_owned() else {
            return Ok(None);
        };
        self.keep_open(&feed, now).await?;
        let newest = self.newest.subscribe();
        self.subscribed.notify_one();
        self.number().await?;
        let head = *newest.borrow();
        let (owner, subscription) = (feed.reader.tenant.clone(), feed.subscription.clone());
        let oldest = self.db.read(move |tx| streams::oldest(tx, &owner, subscription.as_ref()));
        let oldest = oldest.await?.unwrap_or(head + 1);
        let mut waiting = VecDeque::new();
        let at = match after {
            None => head,
            // 0 is before all events.
            Some(after) if after == 0 || (oldest - 1..=head).contains(&after) => after,
            Some(_) => {
                waiting.push_back(NumberedEvent::gap(oldest - 1, now));
                oldest - 1
            }
        };
        Ok(Some(Reader {
            streams: Arc::clone(self),
            feed: Arc::new(feed),
            at,
            newest,
            waiting,
            kept_open_at: now,
            _permit: permit,
        }))
    }
}

/// A client's cursor in a feed.
#[derive(Debug)]
pub(crate) struct Reader {
    streams: Arc<Streams>,
    feed: Arc<Feed>,
    /// The last number that was looked at.
    pub(crate) at: i64,
    newest: watch::Receiver<i64>,
    waiting: VecDeque<NumberedEvent>,
    kept_open_at: Timestamp,
    _permit: OwnedSemaphorePermit,
}

impl Reader {
    /// The next event. None on shutdown, a database error or the suspension of its tenant; the client then reconnects.
    pub(crate) async fn next(&mut self, clock: &Clock) -> Option<NumberedEvent> {
        loop {
            // The other terms were applied when the event was stored. It can expire later, also while its reader is slow.
            while let Some(event) = self.waiting.pop_front() {
                let candidate = Candidate { expires_at: event.expires_at, ..Candidate::default() };
                let exit = self.feed.subscription.as_ref().map_or(Exit::GeneralStream, |_| Exit::SubscriptionStream);
                if candidate.admit(exit, clock.timestamp()).is_ok() {
                    return Some(event);
                }
            }
            self.newest.borrow_and_update();
            let has_read = self.read_page().await;
            if !has_read
                .inspect_err(|error| tracing::warn!(%error, "closing a stream, because its events cannot be read"))
                .ok()?
            {
                tokio::select! {
                    changed = self.newest.changed() => changed.ok()?,
                    () = self.streams.shutdown.stopped() => return None,
                }
            }
        }
    }

    /// Moves the cursor over the next page. False at the end of the feed.
    async fn read_page(&mut self) -> Result<bool> {
        let (feed, after) = (Arc::clone(&self.feed), self.at);
        let page = self.streams.db.read(move |tx| streams::page(tx, &feed.reader, feed.subscription.as_ref(), after));
        let page = page.await?;
        self.streams.tenants.settings(&self.feed.reader.tenant).require_active()?;
        for row in page {
            self.at = row.position;
            if self.feed.wants(&row.data_type) {
                let payload = self.streams.vault.open_payload(row.payload)?;
                let event = NumberedEvent::new(
                    row.position,
                    row.happened_at,
                    row.sequence,
                    &row.data_type,
                    &row.routing,
                    &payload,
                );
                self.waiting.push_back(NumberedEvent { expires_at: row.expires_at, ..event });
            }
        }
        Ok(self.at != after)
    }

    /// Keeps the feed open. Call it periodically.
    pub(crate) async fn renew(&mut self, now: Timestamp) {
        if now.since(self.kept_open_at) > RENEW_INTERVAL && self.streams.keep_open(&self.feed, now).await.is_ok() {
            self.kept_open_at = now;
        }
    }
}

#[cfg(test)]
mod tests {
    use distributor_api::stream::StreamEvent;

    use super::*;

    #[test]
    fn a_message_is_what_the_documented_type_writes() {
        let message = NumberedEvent::gap(7, Timestamp::EPOCH).message;
        let event: StreamEvent = serde_json::from_str(&message).unwrap();
        assert_eq!(serde_json::to_string(&event).unwrap(), message);
    }
}
