//! Follows records in the KV while somebody subscribes, so that their changes become events.
//!
//! An outage is waited out. A record that fails for another reason is postponed, so that it does not hold up the others.

use std::pin::pin;
use std::time::{Duration, Instant};

use clock::Timestamp;
use error::{Error, ErrorKind, Result};
use futures_util::StreamExt;
use futures_util::stream::unfold;
use kv_api::RawValue;
use kv_client::{Change, Kv, WatchEvent};
use prometheus_client::metrics::gauge::Gauge;
use service::{Heartbeat, Shutdown};
use tokio::sync::watch;
use tokio::time::{sleep, timeout, timeout_at};

use crate::operations::{Context, Storage};
use crate::postponed::Postponed;

/// Records read at a time.
pub(crate) const PAGE: usize = 500;
/// After this time a transaction leaves the remaining records to the next one, so that other writes get their turn.
pub(crate) const TRANSACTION_TIME: Duration = Duration::from_secs(1);
/// Pause after an error.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// After this time a round of retries ends, so that new changes get their turn.
const RETRY_TIME: Duration = Duration::from_millis(200);
/// Catching up for longer than this shows in `/ready`.
const LAG_SHOWN_AFTER: Duration = Duration::from_secs(5);
/// How long changes are gathered for one transaction on PostgreSQL, where each transaction costs several round trips.
const GATHER_TIME: Duration = Duration::from_millis(1);
/// How often a source is told how far it has been read.
const MARK_EVERY: Duration = Duration::from_secs(20);

/// A key of the KV and its value.
pub(crate) type Record = (String, Box<RawValue>);

/// Records that cause events. All calls may be repeated, and must then create no event twice.
pub(crate) trait Source: Default {
    /// The prefix of their keys.
    const PREFIX: &'static str;

    /// Passes all records that may have changed unnoticed to `intake`.
    async fn read_all(intake: &mut Intake<'_, Self>) -> Result<()>;

    /// Creates the new events of these records, whose keys differ.
    async fn process(&mut self, follower: &Follower, records: Vec<Record>) -> Result<()>;

    /// Notes that all changes up to a time have become events. `None`: up to the last one that was processed.
    async fn mark_read(&mut self, _follower: &Follower, _until: Option<Timestamp>) -> Result<()> {
        Ok(())
    }

    /// Notes that no record needs to be kept, because nobody wants events.
    async fn release(_follower: &Follower) -> Result<()> {
        Ok(())
    }

    /// Makes sure that [`Self::read_all`] finds a postponed record, however old it gets.
    async fn remember(_follower: &Follower, _key: &str) -> Result<()> {
        Ok(())
    }
}

/// What following a [`Source`] needs.
#[derive(Clone)]
pub(crate) struct Follower {
    pub(crate) kv: Kv,
    pub(crate) storage: Storage,
    /// Whether anybody wants events.
    pub(crate) subscribed: watch::Receiver<bool>,
    /// Whether the database has room. Without it, events wait in the KV.
    pub(crate) room: watch::Receiver<bool>,
    /// The number of postponed records.
    pub(crate) postponed: Gauge,
}

impl Follower {
    /// Follows a source until the stop.
    pub(crate) async fn run<S: Source>(self, beat: Heartbeat, shutdown: Shutdown) {
        beat.ok();
        loop {
            let mut subscribed = self.subscribed.clone();
            let release = async {
                while S::release(&self).await.is_err() {
                    sleep(MARK_EVERY).await;
                }
                std::future::pending().await
            };
            tokio::select! {
                biased;
                changed = subscribed.wait_for(|subscribed| *subscribed) => if changed.is_err() { return },
                () = release => {}
                () = shutdown.stopped() => return,
            }
            tokio::select! {
                () = Intake::<S>::new(&self, &beat).follow() => {}
                () = nobody(self.subscribed.clone()) => beat.ok(),
                () = shutdown.stopped() => return,
            }
        }
    }

    /// Runs a transaction that creates events, once the database has room.
    pub(crate) async fn write(
        &self,
        work: impl FnMut(&mut Context<'_>) -> Result<usize> + Send + 'static,
    ) -> Result<usize> {
        // An error means that the service is shutting down.
        drop(self.room.clone().wait_for(|has_room| *has_room).await);
        let Storage { store, clock, .. } = &self.storage;
        let count = store.db.write(self.storage.bind(clock.timestamp(), work)).await?;
        // Wake the worker even without new deliveries, because a report may be due.
        store.wake.notify_one();
        Ok(count)
    }
}

/// A source while it is followed.
pub(crate) struct Intake<'a, S> {
    pub(crate) follower: &'a Follower,
    beat: &'a Heartbeat,
    source: S,
    postponed: Postponed,
    /// Whether the current outage has been logged.
    is_waiting: bool,
    /// When the source was last told how far it has been read. `None` while the feed is broken.
    marked: Option<(Instant, Timestamp)>,
}

impl<'a, S: Source> Intake<'a, S> {
    fn new(follower: &'a Follower, beat: &'a Heartbeat) -> Self {
        Self {
            follower,
            beat,
            source: S::default(),
            postponed: Postponed::new(follower.postponed.clone()),
            is_waiting: false,
            marked: None,
        }
    }

    /// Follows the source for ever.
    async fn follow(mut self) {
        let watch = self.follower.kv.watch(S::PREFIX);
        let mut feed = pin!(unfold(watch, |mut watch| async { Some((watch.next().await, watch)) }).boxed().peekable());
        let (mut is_complete, mut retry_at) = (false, Instant::now());
        loop {
            let waits_since = Instant::now();
            let event = loop {
                if retry_at <= Instant::now() {
                    self.retry_postponed().await;
                    retry_at = Instant::now() + RETRY_PAUSE;
                }
                if let Ok(Some(event)) = timeout_at(retry_at.into(), feed.next()).await {
                    break event;
                }
                self.mark_regularly(waits_since.elapsed() >= RETRY_PAUSE).await;
            };
            let event = match event {
                Ok(event) => event,
                Err(error) => {
                    self.marked = None;
                    self.beat.failed(error);
                    continue;
                }
            };
            // The records are read after the feed has begun, so no change is missed in between.
            if !is_complete || matches!(event, WatchEvent::Gap { .. }) {
                self.catch_up().await;
                is_complete = true;
            }
            if let WatchEvent::Change(Change { key, value: Some(value), .. }) = event {
                let (mut records, until) = (vec![(key, value)], Instant::now() + GATHER_TIME);
                while self.follower.storage.store.db.is_shared() && records.len() < PAGE {
                    let is_new = |change: &Change| records.iter().all(|(key, _)| *key != change.key);
                    let next = feed
                        .as_mut()
                        .next_if(|event| matches!(event, Ok(WatchEvent::Change(change)) if is_new(change)));
                    let Ok(Some(Ok(WatchEvent::Change(change)))) = timeout_at(until.into(), next).await else {
                        break;
                    };
                    records.extend(change.value.map(|value| (change.key, value)));
                }
                while let Err(error) = self.take(records.clone()).await {
                    self.pause_after(error).await;
                }
            }
            self.report_progress();
            self.marked.get_or_insert_with(|| (Instant::now(), self.follower.storage.clock.timestamp()));
            self.mark_regularly(false).await;
        }
    }

    async fn catch_up(&mut self) {
        let begun_at = self.follower.storage.clock.timestamp();
        while let Err(error) = self.read_all().await {
            self.pause_after(error).await;
        }
        self.mark_read(Some(begun_at)).await;
    }

    async fn read_all(&mut self) -> Result<()> {
        let (beat, begun) = (self.beat, Instant::now());
        let mut reading = pin!(S::read_all(self));
        loop {
            match timeout(LAG_SHOWN_AFTER, &mut reading).await {
                Ok(read) => return read,
                Err(_) => {
                    beat.failed(format!("catching up; new events have waited for {} s", begun.elapsed().as_secs()))
                }
            }
        }
    }

    /// A quiet feed vouches only for the time of the previous mark, because it may just have broken.
    async fn mark_regularly(&mut self, is_quiet: bool) {
        if let Some((_, previous)) = self.marked.filter(|(at, _)| at.elapsed() >= MARK_EVERY) {
            self.mark_read(is_quiet.then_some(previous)).await;
        }
    }

    async fn mark_read(&mut self, until: Option<Timestamp>) {
        self.marked = Some((Instant::now(), self.follower.storage.clock.timestamp()));
        if self.postponed.summary().is_none()
            && let Err(error) = self.source.mark_read(self.follower, until).await
        {
            tracing::warn!(prefix = S::PREFIX, %error, "cannot store the read position in the KV's records");
        }
    }

    /// Creates the events of each record, or postpones it. It fails only in an outage.
    pub(crate) async fn take(&mut self, records: Vec<Record>) -> Result<()> {
        if records.len() > 1 && self.source.process(self.follower, records.clone()).await.is_ok() {
            records.iter().for_each(|(key, _)| self.postponed.remove(key));
            return Ok(());
        }
        // Also after what looks like an outage: together they may have exceeded a timeout of the server.
        for (key, value) in records {
            self.take_one(key, value).await?;
        }
        Ok(())
    }

    /// Like [`Self::take`], for one record.
    async fn take_one(&mut self, key: String, value: Box<RawValue>) -> Result<()> {
        match self.source.process(self.follower, vec![(key.clone(), value)]).await {
            Ok(()) => self.postponed.remove(&key),
            Err(error) if error.kind() == ErrorKind::Unavailable => return Err(error),
            Err(error) => {
                if !self.postponed.contains(&key) {
                    match S::remember(self.follower, &key).await {
                        Err(outage) if outage.kind() == ErrorKind::Unavailable => return Err(outage),
                        // The key itself may be what the database rejects.
                        Err(error) => {
                            tracing::warn!(key, %error, "cannot store the key of a postponed record; it may not be retried after a restart")
                        }
                        Ok(()) => {}
                    }
                    tracing::error!(key, %error, "the events of a record cannot be stored, and are postponed");
                }
                self.postponed.add(key, error, Instant::now());
            }
        }
        Ok(())
    }

    async fn retry_postponed(&mut self) {
        let started = Instant::now();
        while let Some(key) = self.postponed.due(started).filter(|_| started.elapsed() < RETRY_TIME) {
            match self.retry(&key).await {
                Ok(()) => self.report_progress(),
                Err(error) => self.postponed.add(key, error, Instant::now()),
            }
        }
        if self.postponed.take_overflow() {
            self.catch_up().await;
            self.report_progress();
        }
    }

    async fn retry(&mut self, key: &str) -> Result<()> {
        let Some(found) = self.follower.kv.get(key).await.map_err(Error::internal)? else {
            tracing::warn!(key, "a postponed record has left the KV, and is no longer retried");
            self.postponed.remove(key);
            return Ok(());
        };
        self.take_one(key.to_owned(), found.value).await
    }

    async fn pause_after(&mut self, error: Error) {
        if !std::mem::replace(&mut self.is_waiting, true) {
            tracing::warn!(prefix = S::PREFIX, %error, "events are delayed until the database and the KV are available");
        }
        self.beat.failed(error);
        sleep(RETRY_PAUSE).await;
    }

    fn report_progress(&mut self) {
        self.is_waiting = false;
        match self.postponed.summary() {
            Some(summary) => self.beat.failed(summary),
            None => self.beat.ok(),
        }
    }
}

/// Waits until nobody wants events any more.
async fn nobody(mut subscribed: watch::Receiver<bool>) {
    // An error means that the service is shutting down.
    drop(subscribed.wait_for(|subscribed| !*subscribed).await);
}
