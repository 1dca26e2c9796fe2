//! Linearizable reads and writes of one key.
//!
//! A record names at most one holder and changes only by compare-and-swap (CAS), so two sessions never hold one key. The end of a session
//! does not touch its keys. Instead, each operation reads the holder's session *after* the record. If the session is live, it was live when
//! the record was read. Otherwise the operation frees the key first.
//!
//! A session can end between that check and the CAS of its acquisition. The acquisition then succeeds, and the next operation frees the key
//! with the full lock delay. For the holder, that is the same as an end just after the response, which a second check could not exclude.
//!
//! A client's write is retried only after a conflict, never after an unknown outcome.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use service::metrics::Metrics;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::cache::{Cache, State};
use super::held::HeldKeys;
use super::write_queue::WriteQueues;
use crate::error::{Error, Result};
use crate::model::record::{Key, Record, WriteTime};
use crate::model::session::{Holder, Scope, Session, SessionId};
use crate::model::write::{Content, Outcome, Write};
use crate::model::{decode, encode};
use crate::sessions::Sessions;
use crate::store::{ReadFailures, Store, StoreError, Swap, Versioned};

/// An operation starts no further attempt after this time.
pub(super) const RETRY_TIMEOUT: Duration = Duration::from_secs(5);
/// A delete marker exists for at least this long, by any clock.
pub(super) const MARKER_LIFETIME: Duration = Duration::from_secs(30);
/// A recursive delete starts no further page after this time.
const DELETE_TREE_TIMEOUT: Duration = Duration::from_secs(60);
/// The keys or sessions that one operation works on at a time.
pub(crate) const PARALLEL_KEYS: usize = 32;
/// The values that a recursive delete works on at a time. Each delete reads its value, and many large reads would time out together.
const PARALLEL_DELETE_BYTES: usize = 1 << 20;
/// The lists that are in memory at a time.
const PARALLEL_LISTS: usize = 4;

pub(crate) struct Keys {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) sessions: Sessions,
    pub(crate) failures: Arc<ReadFailures>,
    pub(crate) held: Mutex<HeldKeys>,
    pub(crate) max_list_bytes: usize,
    pub(crate) list_slots: Semaphore,
    pub(super) queues: WriteQueues,
    pub(super) snapshot_timeouts: Counter,
    cache: Mutex<Cache>,
    max_clock_difference: Duration,
    freed: Counter,
}

impl Keys {
    pub(crate) fn new(
        store: Arc<dyn Store>,
        max_clock_difference: Duration,
        max_list_bytes: usize,
        metrics: &Metrics,
    ) -> Self {
        let counter = |name, help| metrics.register(name, help, Counter::default());
        let failures = Arc::default();
        Self {
            sessions: Sessions { store: Arc::clone(&store), indexes: Arc::default(), failures: Arc::clone(&failures) },
            failures,
            store,
            held: Mutex::default(),
            max_list_bytes,
            list_slots: Semaphore::new(PARALLEL_LISTS),
            queues: WriteQueues::default(),
            snapshot_timeouts: counter(
                "consul_snapshot_timeouts",
                "Lists that failed because their keys kept changing",
            ),
            cache: Mutex::new(Cache::new()),
            max_clock_difference,
            freed: counter("consul_freed_keys", "Keys released or deleted because their session ended"),
        }
    }

    pub(crate) async fn get(&self, key: &Key) -> Result<Record> {
        let deadline = Instant::now() + RETRY_TIMEOUT;
        let mut state = self.read(key).await?;
        while let Some(holder) = self.ended_holder(&state.record, None).await? {
            if Instant::now() > deadline {
                return Err(Error::contended());
            }
            state = self.free(key, &state, holder).await?;
        }
        Ok(state.record)
    }

    pub(crate) async fn write(&self, key: &Key, write: &Write, scope: &Scope) -> Result<Outcome> {
        let (ticket, deadline) = (self.queues.join(key), Instant::now() + RETRY_TIMEOUT);
        let _turn = ticket.turn(deadline).await?;
        self.write_in_turn(key, write, scope, deadline).await
    }

    /// [`Write::Set`] for a client that needs no index. Concurrent puts of a key share one write.
    pub(crate) async fn put(&self, key: &Key, content: Content) -> Result<()> {
        let (ticket, deadline) = (self.queues.join(key), Instant::now() + RETRY_TIMEOUT);
        let mut turn = ticket.turn(deadline).await?;
        // Another put took effect while this one waited. This one is ordered just before it, where no read could see it.
        if ticket.number < turn.overwritten_below {
            return Ok(());
        }
        let waiting = ticket.issued();
        if let Outcome::Written(_) = self.write_in_turn(key, &Write::Set(content), &Scope::All, deadline).await? {
            turn.overwritten_below = waiting;
        }
        Ok(())
    }

    async fn write_in_turn(&self, key: &Key, write: &Write, scope: &Scope, deadline: Instant) -> Result<Outcome> {
        let cached = self.cache.lock().take(key);
        let mut is_guess = cached.is_some();
        let mut state = match cached {
            Some(state) => state,
            None => self.read(key).await?,
        };
        loop {
            // Read in every attempt, so that a session cannot acquire a key that became free after its end.
            let writer = self.writer(write, scope).await?;
            state = if let Some(holder) = self.ended_holder(&state.record, writer).await? {
                self.free(key, &state, holder).await?
            } else {
                match write.apply(&state.record, writer, self.time_after(&state.record)) {
                    Outcome::Written(record) => match self.swap(key, &state, &record).await? {
                        Swap::Done(_) => return Ok(Outcome::Written(record)),
                        Swap::Conflict(found) => self.parse(key, found)?,
                    },
                    _ if is_guess => self.read(key).await?,
                    outcome => return Ok(outcome),
                }
            };
            is_guess = false;
            if Instant::now() > deadline {
                return Err(Error::contended());
            }
        }
    }

    /// Deletes the keys with a prefix one by one.
    pub(crate) async fn delete_tree(&self, prefix: &Key) -> Result<()> {
        let partial = |reason: String| {
            StoreError::Unknown(format!(
                "the delete is incomplete, and can be repeated; it stopped at the next key: {reason}"
            ))
        };
        let (deadline, mut after) = (Instant::now() + DELETE_TREE_TIMEOUT, None);
        while Instant::now() < deadline {
            after = self.delete_page(prefix, after).await.map_err(|error| partial(error.reason()))?;
            if after.is_none() {
                return Ok(());
            }
        }
        Err(partial(format!("timed out after {DELETE_TREE_TIMEOUT:?}")).into())
    }

    async fn delete_page(&self, prefix: &Key, after: Option<String>) -> Result<Option<String>> {
        let (page, mut keys) = (self.store.scan(prefix.stored(), after).await?, Vec::new());
        let largest = page.items.iter().map(|(_, found)| found.json.len()).fold(1, usize::max);
        let parallel = (PARALLEL_DELETE_BYTES / largest).clamp(1, PARALLEL_KEYS);
        for (key, found) in page.items {
            keys.extend(decode::<Record>(&key, &found.json)?.entry.map(|_| Key::from_stored(&key)));
        }
        let delete = |key| async move { self.write(&key, &Write::Delete, &Scope::All).await.map(drop) };
        stream::iter(keys).map(Ok).try_for_each_concurrent(parallel, delete).await?;
        Ok(page.next)
    }

    /// Frees the keys that this adapter has seen held by a session, which must have ended.
    pub(crate) async fn free_keys_of(&self, session: SessionId) {
        let keys = self.held.lock().keys_of(session);
        let free = |key| async move {
            match self.get(&key).await {
                Err(Error::Store(_)) => self.held.lock().check_within(session, Duration::ZERO),
                _ => self.held.lock().forget(session, &key),
            }
        };
        stream::iter(keys).for_each_concurrent(PARALLEL_KEYS, free).await;
    }

    /// The session of a write, if it has one and that is live.
    async fn writer(&self, write: &Write, scope: &Scope) -> Result<Option<Holder>> {
        let Some(id) = write.session() else { return Ok(None) };
        let checked = |session: Session| scope.check(&session).map(|()| session.holder());
        self.sessions.get(id).await?.map(checked).transpose()
    }

    /// The holder of a record, if its session has ended. `live` has just been checked.
    async fn ended_holder(&self, record: &Record, live: Option<Holder>) -> Result<Option<Holder>> {
        match record.holder().filter(|holder| Some(*holder) != live) {
            Some(holder) if self.sessions.get(holder.session).await?.is_none() => Ok(Some(holder)),
            _ => Ok(None),
        }
    }

    /// Tries to free the key of an ended session, and returns the key's current state.
    async fn free(&self, key: &Key, state: &State, holder: Holder) -> Result<State> {
        let record = state.record.freed(holder, self.time_after(&state.record));
        match self.swap(key, state, &record).await {
            Ok(Swap::Done(version)) => {
                self.freed.inc();
                Ok(State { version: Some(version), record })
            }
            Ok(Swap::Conflict(found)) => self.parse(key, found),
            // It does not matter whose attempt frees the key, or when.
            Err(Error::Store(StoreError::Unknown(_))) => self.read(key).await,
            Err(error) => Err(error),
        }
    }

    async fn read(&self, key: &Key) -> Result<State> {
        self.parse(key, self.failures.observe(self.store.get(key.stored()).await)?)
    }

    fn parse(&self, key: &Key, found: Option<Versioned>) -> Result<State> {
        let Some(found) = found else {
            return Ok(State::default());
        };
        Ok(State { version: Some(found.version), record: self.observe(key, &found)? })
    }

    /// Decodes a record, and tracks its holder. That precedes the check of the session, so the reaper handles any later end.
    pub(crate) fn observe(&self, key: &Key, found: &Versioned) -> Result<Record> {
        decode(key.stored(), &found.json).inspect(|record| self.held.lock().observe(key, record))
    }

    async fn swap(&self, key: &Key, from: &State, to: &Record) -> Result<Swap> {
        let ttl = to.entry.is_none().then(|| self.marker_ttl(to));
        let swap = self.store.swap(key.stored(), from.version, Some(encode(to).into()), ttl).await?;
        if let Swap::Done(version) = swap {
            self.held.lock().observe(key, to);
            self.cache.lock().insert(key, State { version: Some(version), record: to.clone() });
        }
        Ok(swap)
    }

    /// A marker must last until every clock has passed its index and its lock delay.
    fn marker_ttl(&self, marker: &Record) -> Duration {
        let needed_until_ms = marker.delayed_until_ms.unwrap_or(0).max(marker.modify_index / 1_000);
        Duration::from_millis(needed_until_ms.saturating_sub(self.store.now_ms()))
            + self.max_clock_difference
            + MARKER_LIFETIME
    }

    fn time_after(&self, record: &Record) -> WriteTime {
        let now_ms = self.store.now_ms();
        WriteTime { now_ms, index: self.sessions.indexes.next(now_ms, record.modify_index) }
    }
}
