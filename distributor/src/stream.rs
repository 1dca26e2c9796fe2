//! Event streams for live readers. Events are kept for a day.
//!
//! An event gets its number after it was committed, and one writer at a time gives numbers. So a reader that has seen a
//! number has missed none before it, in whatever order the transactions ended.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use jobs::db::Row;
use jobs::{Database, DbError, Transaction};
use requests::checks::show_time;
use serde_json::json;
use service::{Heartbeat, Shutdown};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, watch};
use uuid::Uuid;

use crate::caller::Caller;
use crate::creator::Creator;
use crate::event::{Event, matches};

/// The feed of all events, for readers that name no subscription.
pub(crate) const EVERYTHING: &str = "";
/// Events are kept for this long, and collected for this long after the last reader has gone.
pub(crate) const KEPT_MS: i64 = 24 * 3_600_000;
/// How often a reader extends the collection period.
const RENEWED_EVERY_MS: i64 = KEPT_MS / 24;
/// Most readers at the same time.
const READERS_MAX: usize = 100;
/// How often new events are looked for while somebody reads.
const EVERY: Duration = Duration::from_millis(100);
/// Maximum number of events that one transaction numbers.
const NUMBERED_MAX: i64 = 1_000;
/// A reader's page ends after this many events, or once it reaches this many bytes.
const PAGE: i64 = 100;
const PAGE_BYTES: i64 = 256 * 1024;
/// The type of the first event after a gap.
const GAP: &str = "stream_gap";

/// Adds an event to [`EVERYTHING`] or to a subscription's feed. `routing` lists subscribers with their channels.
pub(crate) fn add(
    tx: &mut dyn Transaction,
    owner: &str,
    feed: &str,
    event: &Event<'_>,
    routing: &[(&str, &[String])],
    now: i64,
) -> Result<(), DbError> {
    let (subscribers, channels): (Vec<_>, Vec<_>) = routing.iter().copied().unzip();
    let routing = json!({
        "topic": event.kind,
        "routing_key": event.kind,
        "target_subscribers": subscribers,
        "delivery_channels": channels.concat(),
    });
    tx.execute(
        "INSERT INTO stream_events (id, owner, feed, data_type, happened_at, created_at, routing, payload, data_subject, creator)
         VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)",
        &[
            Uuid::now_v7().to_string().into(),
            owner.into(),
            feed.into(),
            event.kind.into(),
            event.at.into(),
            now.into(),
            routing.to_string().into(),
            event.payload.into(),
            event.data_subject.into(),
            event.creator.into(),
        ],
    )?;
    Ok(())
}

/// When the feed of all events was opened. None if nobody has read it for a day.
pub(crate) fn open_since(tx: &mut dyn Transaction, owner: &str, now: i64) -> Result<Option<i64>, DbError> {
    let open = "SELECT opened_at FROM streams WHERE owner = $1 AND open_until > $2";
    let open = tx.query(open, &[owner.into(), now.into()])?;
    open.first().map(|row| row.get(0)).transpose()
}

/// Opens the feed of all events, or extends its collection period.
fn keep_open(tx: &mut dyn Transaction, owner: &str, now: i64) -> Result<(), DbError> {
    tx.execute(
        "INSERT INTO streams (owner, opened_at, open_until, begins_after)
         VALUES ($1, $2, $3, (SELECT position FROM stream_head)) ON CONFLICT (owner) DO UPDATE SET
             opened_at = CASE WHEN streams.open_until > $2 THEN streams.opened_at ELSE excluded.opened_at END,
             begins_after = CASE WHEN streams.open_until > $2 THEN streams.begins_after ELSE excluded.begins_after END,
             open_until = excluded.open_until",
        &[owner.into(), now.into(), (now + KEPT_MS + RENEWED_EVERY_MS).into()],
    )?;
    Ok(())
}

/// Numbers some new events. Returns the newest number, and whether there may be more without one.
fn number(tx: &mut dyn Transaction) -> Result<(i64, bool), DbError> {
    // Locks the head until the commit, so that one writer at a time assigns numbers.
    let head = tx.query("UPDATE stream_head SET position = position RETURNING position", &[])?;
    let head: i64 = head.first().map_or(Ok(0), |row| row.get(0))?;
    let numbered = tx.query(
        "UPDATE stream_events SET position = new.position
         FROM (SELECT id, $1 + row_number() OVER (ORDER BY id) AS position
               FROM (SELECT id FROM stream_events WHERE position IS NULL ORDER BY id LIMIT $2) AS oldest) AS new
         WHERE stream_events.id = new.id RETURNING stream_events.position",
        &[head.into(), NUMBERED_MAX.into()],
    )?;
    // Use the highest number and not the row count, because some events may have been deleted meanwhile.
    let mut newest = head;
    for row in &numbered {
        newest = newest.max(row.get(0)?);
    }
    tx.execute("UPDATE stream_head SET position = $1", &[newest.into()])?;
    Ok((newest, !numbered.is_empty()))
}

/// Deletes some of the events that were added before this time, the oldest first. Returns how many there were.
pub(crate) fn sweep(tx: &mut dyn Transaction, before: i64, max: i64) -> Result<u64, DbError> {
    let oldest = "SELECT id FROM stream_events WHERE created_at < $1 ORDER BY created_at LIMIT $2";
    let limits = [before.into(), max.into()];
    let unread = tx.execute(
        &format!("DELETE FROM stream_events WHERE position IS NULL AND id IN ({oldest})"),
        &limits,
    )?;
    if unread > 0 {
        // Skip their numbers, so that a reader that reconnects notices the gap.
        tx.execute(
            "UPDATE stream_head SET position = position + $1",
            &[unread.cast_signed().into()],
        )?;
    }
    Ok(unread + tx.execute(&format!("DELETE FROM stream_events WHERE id IN ({oldest})"), &limits)?)
}

/// An event with its number.
#[derive(Debug)]
pub(crate) struct NumberedEvent {
    pub(crate) number: i64,
    kind: String,
    /// JSON in one line
    pub(crate) message: String,
}

impl NumberedEvent {
    fn read(row: &Row) -> Result<Self, DbError> {
        let (number, kind): (i64, String) = (row.get(0)?, row.get(1)?);
        let (routing, payload): (String, String) = (row.get(3)?, row.get(4)?);
        Ok(Self {
            message: message(number, row.get(2)?, &kind, &payload, &routing),
            number,
            kind,
        })
    }

    /// Says that events before this number are missing.
    fn gap(number: i64, now: i64) -> Self {
        let reason = r#"{"reason":"events after the last one you have seen are no longer kept"}"#;
        Self {
            number,
            kind: GAP.to_owned(),
            message: message(number, now, GAP, reason, "{}"),
        }
    }
}

fn message(number: i64, at: i64, kind: &str, payload: &str, routing: &str) -> String {
    // JSON strings cannot contain raw line breaks, so this changes only whitespace.
    let payload = payload.replace(['\n', '\r'], " ");
    let (kind, at) = (json!(kind), show_time(at));
    format!(
        r#"{{"event_id":"{number}","timestamp":"{at}","data_type":{kind},"report_data":{payload},"routing":{routing},"metadata":{{"source_service":"distributor"}}}}"#
    )
}

/// All streams of this process.
#[derive(Debug)]
pub(crate) struct Streams {
    db: Database,
    /// The newest number.
    newest: watch::Sender<i64>,
    places: Arc<Semaphore>,
    /// Notified when a reader comes.
    entered: Notify,
    shutdown: Shutdown,
}

impl Streams {
    pub(crate) fn new(db: Database, shutdown: Shutdown) -> Arc<Self> {
        Arc::new(Self {
            db,
            newest: watch::Sender::new(0),
            places: Arc::new(Semaphore::new(READERS_MAX)),
            entered: Notify::new(),
            shutdown,
        })
    }

    /// Numbers new events while somebody reads, until the stop.
    pub(crate) async fn run(self: Arc<Self>, beat: Heartbeat, shutdown: Shutdown) {
        beat.ok();
        loop {
            if self.newest.receiver_count() == 0 {
                tokio::select! {
                    () = self.entered.notified() => {}
                    () = shutdown.stopped() => return,
                }
            }
            match self.number().await {
                Ok(()) => beat.ok(),
                Err(error) => beat.failed(error),
            }
            if !shutdown.sleep(EVERY).await {
                return;
            }
        }
    }

    async fn number(&self) -> Result<(), DbError> {
        let new = "SELECT 1 FROM stream_events WHERE position IS NULL LIMIT 1";
        let mut has_more = !self.db.read(move |tx| tx.query(new, &[])).await?.is_empty();
        let mut newest = None;
        while has_more {
            let (number, is_full) = self.db.write(number).await?;
            (newest, has_more) = (Some(number), is_full);
        }
        if newest.is_none() {
            // Another distributor may have numbered some.
            let head = self
                .db
                .read(|tx| tx.query("SELECT position FROM stream_head", &[]))
                .await?;
            newest = head.first().map(|row| row.get(0)).transpose()?;
        }
        let newest = newest.unwrap_or_default();
        self.newest
            .send_if_modified(|known| std::mem::replace(known, newest) != newest);
        Ok(())
    }

    /// The lowest number from which the feed is complete. None if no events are kept.
    async fn oldest(&self, owner: &str, feed: &str) -> Result<Option<i64>, DbError> {
        let (owner, is_everything) = (owner.to_owned(), feed == EVERYTHING);
        let rows = self.db.read::<_, DbError>(move |tx| {
            let kept = tx.query("SELECT min(position) FROM stream_events", &[])?;
            let begun = tx.query("SELECT begins_after FROM streams WHERE owner = $1", &[(&owner).into()])?;
            Ok((kept, begun))
        });
        let (kept, begun) = rows.await?;
        let kept: Option<i64> = kept.first().map_or(Ok(None), |row| row.get(0))?;
        let begun: Option<i64> = begun
            .first()
            .filter(|_| is_everything)
            .map(|row| row.get(0))
            .transpose()?;
        Ok(kept.max(begun.map(|after| after + 1)))
    }

    /// Begins to read a feed after this number, or what comes from now on. `kinds` are names of events, in which `*` stands
    /// for any text; without any, all are read. None if there are too many readers.
    pub(crate) async fn enter(
        self: &Arc<Self>,
        caller: &Caller,
        feed: &str,
        kinds: Vec<String>,
        after: Option<i64>,
        now: i64,
    ) -> Result<Option<Reader>, DbError> {
        let owner = caller.tenant.as_str();
        let Ok(place) = Arc::clone(&self.places).try_acquire_owned() else {
            return Ok(None);
        };
        if feed == EVERYTHING {
            let owner = owner.to_owned();
            self.db.write(move |tx| keep_open(tx, &owner, now)).await?;
        }
        let newest = self.newest.subscribe();
        self.entered.notify_one();
        self.number().await?;
        let head = *newest.borrow();
        let oldest = self.oldest(owner, feed).await?.unwrap_or(head + 1);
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
            owner: owner.to_owned(),
            creator: caller.creator,
            feed: feed.to_owned(),
            kinds,
            at,
            newest,
            waiting,
            kept_open_at: now,
            _place: place,
        }))
    }
}

/// A client's cursor in a feed.
#[derive(Debug)]
pub(crate) struct Reader {
    streams: Arc<Streams>,
    owner: String,
    creator: Creator,
    feed: String,
    kinds: Vec<String>,
    /// The last number that was looked at.
    pub(crate) at: i64,
    newest: watch::Receiver<i64>,
    waiting: VecDeque<NumberedEvent>,
    kept_open_at: i64,
    _place: OwnedSemaphorePermit,
}

impl Reader {
    /// The next event. None on shutdown or a database error; the client then reconnects.
    pub(crate) async fn next(&mut self) -> Option<NumberedEvent> {
        loop {
            if let Some(event) = self.waiting.pop_front() {
                if event.kind == GAP || self.wants(&event.kind) {
                    return Some(event);
                }
                continue;
            }
            self.newest.borrow_and_update();
            let page = self.page().await;
            let page = page.inspect_err(|error| tracing::warn!(%error, "a stream ends")).ok()?;
            match page.last() {
                Some(last) => self.at = last.number,
                None => tokio::select! {
                    changed = self.newest.changed() => changed.ok()?,
                    () = self.streams.shutdown.stopped() => return None,
                },
            }
            self.waiting.extend(page);
        }
    }

    /// Keeps the feed of all events open, so that the client can resume later. Call it periodically.
    pub(crate) async fn stay(&mut self, now: i64) {
        if self.feed == EVERYTHING && now - self.kept_open_at > RENEWED_EVERY_MS {
            let owner = self.owner.clone();
            let kept = self.streams.db.write(move |tx| keep_open(tx, &owner, now)).await;
            if kept.is_ok() {
                self.kept_open_at = now;
            }
        }
    }

    fn wants(&self, kind: &str) -> bool {
        self.kinds.is_empty() || self.kinds.iter().any(|pattern| matches(pattern, kind))
    }

    async fn page(&self) -> Result<Vec<NumberedEvent>, DbError> {
        let (owner, feed, at) = (self.owner.clone(), self.feed.clone(), self.at);
        let visible = self.creator.visible("stream_events");
        let rows = self.streams.db.read(move |tx| {
            tx.query(
                &format!(
                    "SELECT position, data_type, happened_at, routing, payload FROM (
                     SELECT *, sum(length(payload)) OVER (ORDER BY position) - length(payload) AS bytes_before FROM (
                         SELECT * FROM stream_events WHERE owner = $1 AND feed = $2 AND position > $3 AND {visible}
                         ORDER BY position LIMIT $4) AS next) AS page
                 WHERE bytes_before < $5 ORDER BY position"
                ),
                &[
                    (&owner).into(),
                    (&feed).into(),
                    at.into(),
                    PAGE.into(),
                    PAGE_BYTES.into(),
                ],
            )
        });
        rows.await?.iter().map(NumberedEvent::read).collect()
    }
}
