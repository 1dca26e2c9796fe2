//! `GET /watch` on etcd. A revision changes its cells in the order of their [`Rank`], so a watcher remembers a revision and a rank.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use etcd::Backoff;
use etcd::messages::{Header, NO_DELETES, WatchCreateRequest};
use futures_util::Stream;
use tokio::time::{sleep, timeout};

use super::EtcdEngine;
use super::group::Rank;
use crate::answers::OpError;
use crate::key_space::KeySpace;
use crate::scan::ScanRange;
use crate::watch::{HEARTBEAT_EVERY, Listener, ParsePositionError, Sink};

/// The shortest and the longest pause before a watch is opened again.
const REOPEN_PAUSES: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(2));
/// Hexadecimal digits of a rank in a position. The width is fixed, so that a truncated position is rejected.
const RANK_DIGITS: usize = 16;

/// A watch cursor: all changes of this cluster up to this place were delivered.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Position {
    cluster: u64,
    place: Place,
}

/// A place in the order of a cluster's changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    revision: i64,
    rank: Rank,
}

impl Place {
    const fn end_of(revision: i64) -> Self {
        Self {
            revision,
            rank: Rank::END,
        }
    }

    /// The first revision that may have changes after this place.
    fn next_revision(self) -> i64 {
        self.revision + i64::from(self.rank == Rank::END)
    }
}

impl From<Header> for Position {
    fn from(header: Header) -> Self {
        Self {
            cluster: header.cluster_id,
            place: Place::end_of(header.revision),
        }
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "etcd-{:x}-{}", self.cluster, self.place.revision)?;
        match self.place.rank {
            Rank::END => Ok(()),
            Rank(rank) => write!(f, "-{rank:0RANK_DIGITS$x}"),
        }
    }
}

impl FromStr for Position {
    type Err = ParsePositionError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let read = || {
            let mut parts = text.strip_prefix("etcd-")?.splitn(3, '-');
            let cluster = u64::from_str_radix(parts.next()?, 16).ok()?;
            let revision = parts.next()?.parse().ok()?;
            let rank = match parts.next() {
                Some(rank) if rank.len() == RANK_DIGITS => Rank(u64::from_str_radix(rank, 16).ok()?),
                Some(_) => return None,
                None => Rank::END,
            };
            let place = Place { revision, rank };
            Some(Self { cluster, place })
        };
        read().ok_or(ParsePositionError)
    }
}

impl EtcdEngine {
    /// The events of the keys that begin with `prefix`, after a position or from now on. `None` when too many watch already.
    pub(crate) async fn watch(
        self: &Arc<Self>,
        space: KeySpace,
        prefix: String,
        after: Option<Position>,
    ) -> Result<Option<impl Stream<Item = Bytes> + use<>>, OpError> {
        let Ok(slot) = Arc::clone(&self.watchers).try_acquire_owned() else {
            self.metrics.watch_refused();
            return Ok(None);
        };
        let now = self.position().await?;
        let (engine, (sink, events)) = (Arc::clone(self), Sink::client(Arc::clone(&self.metrics)));
        self.metrics.watch_opened();
        tokio::spawn(async move {
            let closed = sink.closed();
            let mut watcher = Watcher::new(&engine, space, prefix, after.unwrap_or(now), sink);
            tokio::select! {
                _ = watcher.run() => {}
                () = closed => {}
                () = engine.stop.stopped() => {}
            }
            engine.metrics.watch_closed();
            drop(slot);
        });
        Ok(Some(events))
    }

    /// Reports all changes of a space from now on, until the future is dropped.
    pub(crate) async fn listen(&self, space: KeySpace, listener: Arc<dyn Listener>) {
        let now = loop {
            match self.position().await {
                Ok(now) => break now,
                Err(_) => sleep(REOPEN_PAUSES.0).await,
            }
        };
        listener.started();
        Watcher::new(self, space, String::new(), now, Sink::Listener(listener))
            .run()
            .await
    }

    async fn position(&self) -> Result<Position, OpError> {
        self.patiently(|| self.store.header()).await.map(Position::from)
    }
}

struct Watcher<'a> {
    engine: &'a EtcdEngine,
    range: ScanRange,
    position: Position,
    sink: Sink,
    /// Keeps the watchers from returning all at once when etcd does.
    backoff: Backoff,
}

impl<'a> Watcher<'a> {
    fn new(engine: &'a EtcdEngine, space: KeySpace, prefix: String, position: Position, sink: Sink) -> Self {
        let range = ScanRange {
            space,
            prefix,
            after: None,
            reverse: false,
        };
        let backoff = Backoff::new(REOPEN_PAUSES.0, REOPEN_PAUSES.1);
        Self {
            engine,
            range,
            position,
            sink,
            backoff,
        }
    }

    /// Runs the watch, and reopens it after each error or gap.
    async fn run(&mut self) -> ! {
        let mut gap = None;
        loop {
            self.send_position().await;
            // This read also replaces the shared token if it has expired.
            let Ok(now) = self.engine.store.header().await.map(Position::from) else {
                sleep(self.backoff.next_pause()).await;
                continue;
            };
            if now.cluster != self.position.cluster || now.place < self.position.place {
                gap = Some("this position is from another etcd, or from before a restore");
            }
            if let Some(reason) = gap {
                self.position = now;
                self.sink.gap("forgotten", reason, &now);
                self.send().await;
            }
            gap = self
                .follow()
                .await
                .inspect_err(|error| tracing::debug!(%error, "a watch is opened again"))
                .ok();
            sleep(self.backoff.next_pause()).await;
        }
    }

    /// Delivers changes until there is a gap, and returns its reason.
    async fn follow(&mut self) -> Result<&'static str, etcd::Error> {
        let store = &self.engine.store;
        let cells = store.layout.cells(&self.range);
        // A deletion is the put of a tombstone. etcd's own deletes only remove old tombstones.
        let request = WatchCreateRequest {
            key: cells.key,
            range_end: cells.range_end,
            start_revision: self.position.place.next_revision(),
            progress_notify: true,
            filters: vec![NO_DELETES],
            fragment: true,
        };
        let mut watch = store.cluster.watch(request).await?;
        loop {
            let Ok(answer) = timeout(HEARTBEAT_EVERY, watch.next()).await else {
                self.send_position().await;
                continue;
            };
            let answer = answer?;
            if answer.compact_revision > 0 {
                return Ok("etcd was compacted, and no longer has the changes after this position");
            }
            if answer.canceled {
                return Err(etcd::Error::Lost(answer.cancel_reason));
            }
            self.backoff.reset();
            if let Some(progress) = answer.header.filter(|_| answer.events.is_empty() && !answer.created) {
                self.position.place = self.position.place.max(Place::end_of(progress.revision));
                self.send_position().await;
            }
            let mut changes = answer.events.into_iter().filter_map(|event| event.kv).peekable();
            while let Some(found) = changes.next() {
                let (revision, rank) = (found.mod_revision, Rank::of(&found.key));
                // A member that was behind when the watch began may report older changes.
                if (Place { revision, rank }) <= self.position.place {
                    continue;
                }
                let Ok((key, state)) = store.layout.read_cell(&found) else {
                    return Ok("a key was written by another program");
                };
                let has_more = changes
                    .peek()
                    .map_or(answer.fragment, |next| next.mod_revision == revision);
                let rank = if has_more { rank } else { Rank::END };
                self.position.place = Place { revision, rank };
                self.sink.change(&key, &state, false, &self.position);
                self.send().await;
            }
        }
    }

    async fn send_position(&mut self) {
        self.sink.position(&self.position);
        self.send().await;
    }

    /// Waits while the reader is slow. etcd then keeps the changes, until it is compacted.
    async fn send(&mut self) {
        // The task ends when the reader has gone.
        self.sink.send().await;
    }
}
