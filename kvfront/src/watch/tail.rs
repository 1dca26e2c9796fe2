//! The tail of one node's change feed: its latest changes, long-polled once and cached for all watchers of this kvfront.
//!
//! They are indexed by watched prefix, so a watcher is neither woken by the changes of other keys nor has to read past them.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use kv_api::FeedRun;
use parking_lot::Mutex;
use register::message::AcceptedChange;
use register::{HlcTime, Key, Standing};
use service::Shutdown;
use service::clock::backoff::Backoff;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::PrefixMap;
use super::pace::Pace;
use super::position::Cursor;
use crate::coordinator::Coordinator;
use crate::transport::changes::{ChangesClient, FeedRange, Polled, SentAt};

/// Most changes kept per node.
const MAX_CHANGES: usize = 16_384;
/// Most bytes of states kept per node, however much memory there is.
pub(super) const MAX_BYTES: usize = 16 << 20;
/// How long a change is kept. Watchers read it within milliseconds, and one that comes later queries the node, which keeps more.
pub(super) const KEPT_FOR: Duration = Duration::from_secs(5);
/// Most changes that a watcher takes at once. It holds them for as long as its clients do not read.
const MAX_BATCH: usize = 256;
/// The first pause after a failure; it doubles. A node gets a new ring document moments later, and the joint phase is short.
const FIRST_PAUSE: Duration = Duration::from_millis(10);
/// The longest pause after a node did not respond, or reported that it does not vote.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_millis(200);
/// Pause after an empty response that came too soon: the node is stopping.
const PAUSE_AFTER_NOTHING: Duration = Duration::from_millis(50);

/// A feed that has failed for this long on a node that responds otherwise is logged. The failure of a whole node is logged sooner.
const WARN_AFTER: Duration = Duration::from_secs(3);

/// The next changes of a prefix in one node's feed, maybe none.
#[derive(Debug)]
pub(super) struct Batch {
    pub(super) changes: Vec<Arc<AcceptedChange>>,
    /// The cursor after them.
    pub(super) cursor: Cursor,
    /// This and the earlier batches contain all that the node committed before this time.
    pub(super) as_of: Option<SentAt>,
    pub(super) has_more: bool,
}

impl Batch {
    /// The first matches among `changes`, which are complete up to `end` and `as_of`.
    pub(super) fn of<'a>(
        changes: impl Iterator<Item = &'a Arc<AcceptedChange>>,
        prefix: &Key,
        end: Cursor,
        as_of: Option<SentAt>,
    ) -> Self {
        let mut matches = changes.filter(|change| change.key.as_text().starts_with(prefix.as_text()));
        let changes: Vec<_> = matches.by_ref().take(MAX_BATCH).cloned().collect();
        let has_more = matches.next().is_some();
        let commit = changes.last().filter(|_| has_more).map_or(end.commit, |last| last.commit);
        Self { changes, cursor: Cursor { commit, ..end }, as_of: as_of.filter(|_| !has_more), has_more }
    }
}

/// The result of reading a tail after a watcher's cursor.
#[derive(Debug)]
pub(super) enum TailRead {
    Changes(Batch),
    /// Not cached: the changes must be fetched from the node.
    NotKept,
    /// The node has another incarnation, so its commit numbers cannot be compared with the cursor.
    OtherIncarnation(Cursor),
    /// The node has not responded yet.
    Unknown,
}

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Tail {
    max_bytes: usize,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    log: Option<Log>,
    watched: PrefixMap<Watched>,
}

/// The part of the log that concerns one prefix.
#[derive(Debug, Default)]
struct Watched {
    /// Every change of the prefix after this commit is in `changes`. For a quiet prefix, that reaches further back than the log.
    after: u64,
    changes: VecDeque<Arc<AcceptedChange>>,
    subscribers: Vec<Arc<Notify>>,
}

impl Watched {
    fn wake(&self) {
        for subscriber in &self.subscribers {
            subscriber.notify_one();
        }
    }

    fn drop_up_to(&mut self, commit: u64) {
        self.after = self.after.max(commit);
        self.changes.drain(..self.changes.partition_point(|change| change.commit <= commit));
        if self.changes.is_empty() {
            self.changes.shrink_to_fit();
        }
    }
}

#[derive(Debug)]
struct Log {
    incarnation: u64,
    run: Option<FeedRun>,
    /// The id of the run before, if the log has continued across a restart.
    former_run: Option<u32>,
    /// Every change after this commit, up to `commit`, is in `changes`.
    after: u64,
    commit: u64,
    /// Everything the node committed before this time has been received.
    as_of: Option<SentAt>,
    changes: VecDeque<CachedChange>,
    bytes: usize,
}

#[derive(Debug)]
struct CachedChange {
    change: Arc<AcceptedChange>,
    since: Instant,
}

impl Log {
    fn end(&self) -> Cursor {
        Cursor { incarnation: self.incarnation, commit: self.commit, run: self.run.map(|run| run.id) }
    }

    /// Whether a cursor's commit number may denote another change than it does in this log. Only the node can then continue it.
    fn may_diverge_from(&self, cursor: Cursor) -> bool {
        cursor
            .run
            .zip(self.run)
            .is_some_and(|(id, run)| id != run.id && (cursor.run != self.former_run || cursor.commit > run.began_after))
    }

    /// Drops the oldest changes while there are too many, or they are too old.
    fn trim(&mut self, now: Instant, max_bytes: usize, watched: &mut PrefixMap<Watched>) {
        while let Some(CachedChange { change, since }) = self.changes.front()
            && (self.changes.len() > MAX_CHANGES || self.bytes > max_bytes || now - *since > KEPT_FOR)
        {
            self.bytes -= change.state.size_bytes();
            self.after = change.commit;
            watched.for_each_match(change.key.as_text(), |_, watched| watched.drop_up_to(change.commit));
            self.changes.pop_front();
        }
    }
}

impl Tail {
    pub(super) fn new(max_bytes: usize) -> Self {
        Self { max_bytes, state: Mutex::default() }
    }

    /// Notifies `wake` of each change of a prefix, and when the log restarts.
    pub(super) fn subscribe(&self, prefix: &Key, wake: &Arc<Notify>) {
        let State { log, watched } = &mut *self.state.lock();
        let watched = watched.get_or_insert_with(prefix.as_text(), || Watched {
            after: log.as_ref().map_or(0, |log| log.commit),
            ..Watched::default()
        });
        watched.subscribers.push(Arc::clone(wake));
    }

    /// Undoes one [`Self::subscribe`].
    pub(super) fn unsubscribe(&self, prefix: &Key, wake: &Arc<Notify>) {
        let watched = &mut self.state.lock().watched;
        if let Some(Watched { subscribers, .. }) = watched.get_mut(prefix.as_text())
            && let Some(index) = subscribers.iter().position(|other| Arc::ptr_eq(other, wake))
        {
            subscribers.swap_remove(index);
            if subscribers.is_empty() {
                watched.remove(prefix.as_text());
            }
        }
    }

    pub(super) fn wake_all(&self) {
        for (_, watched) in self.state.lock().watched.iter_mut() {
            watched.wake();
        }
    }

    /// The changes of a prefix after `cursor`.
    pub(super) fn after(&self, prefix: &Key, cursor: Option<Cursor>) -> TailRead {
        let State { log: Some(log), watched } = &mut *self.state.lock() else {
            return TailRead::Unknown;
        };
        let end = log.end();
        let Some(cursor) = cursor.filter(|cursor| cursor.incarnation == log.incarnation) else {
            return TailRead::OtherIncarnation(end);
        };
        if log.may_diverge_from(cursor) {
            return TailRead::NotKept;
        }
        if let Some(Watched { after, changes, .. }) = watched.get_mut(prefix.as_text())
            && (*after..=log.commit).contains(&cursor.commit)
        {
            let first = changes.partition_point(|change| change.commit <= cursor.commit);
            return TailRead::Changes(Batch::of(changes.range(first..), prefix, end, log.as_of));
        }
        if !(log.after..=log.commit).contains(&cursor.commit) {
            return TailRead::NotKept;
        }
        let first = log.changes.partition_point(|kept| kept.change.commit <= cursor.commit);
        let changes = log.changes.range(first..).map(|kept| &kept.change);
        TailRead::Changes(Batch::of(changes, prefix, end, log.as_of))
    }

    /// The cursor after the last received commit.
    pub(super) fn end(&self) -> Option<Cursor> {
        self.state.lock().log.as_ref().map(Log::end)
    }

    /// Everything that the node committed before this time has been received.
    pub(super) fn as_of(&self) -> Option<HlcTime> {
        Some(self.state.lock().log.as_ref()?.as_of?.clock)
    }

    /// Follows the node's feed from `start`, or from now on, until shutdown. Then it forgets the feed.
    pub(super) async fn run(
        &self,
        coordinator: &Coordinator,
        node: usize,
        start: Option<Cursor>,
        mut pace: Pace,
        moved: &watch::Sender<()>,
        stop: &Shutdown,
    ) {
        let mut client = ChangesClient::default();
        let work = async {
            let mut backoff = Backoff::new(FIRST_PAUSE, PAUSE_AFTER_FAILURE);
            let (mut was_interrupted, mut failure) = (false, LastingFailure::default());
            loop {
                let requested_at = Instant::now();
                let is_overdue = std::mem::take(&mut was_interrupted) || self.end().is_none();
                let wait = if is_overdue { Duration::ZERO } else { pace.next_wait() };
                let range = self.next_range(coordinator, node, start, wait);
                let polled = tokio::select! {
                    biased;
                    polled = client.poll(&coordinator.transport, node, range) => polled,
                    () = pace.interrupted(requested_at, wait) => {
                        was_interrupted = true;
                        continue;
                    }
                };
                let is_unexplained = polled.is_err() && coordinator.transport.view(node).responds();
                if failure.is_due(is_unexplained)
                    && let Err(error) = &polled
                {
                    let node = &coordinator.ring.backends()[node];
                    tracing::warn!(%node, %error, "the node responds, but its change feed fails; watches may be late");
                }
                let pause = match polled {
                    Ok(polled) if polled.reply.standing != Standing::Voting => PAUSE_AFTER_FAILURE,
                    Ok(polled) => {
                        let reply = &polled.reply;
                        let returned_early =
                            reply.changes.is_empty() && !reply.lost && requested_at.elapsed() < wait / 2;
                        let (changes, is_at_end) = (reply.changes.len(), polled.as_of.is_some());
                        self.append(polled, start);
                        moved.send_replace(());
                        if returned_early {
                            PAUSE_AFTER_NOTHING
                        } else if is_at_end {
                            pace.pause_after(requested_at, changes)
                        } else {
                            Duration::ZERO
                        }
                    }
                    Err(error) => {
                        tracing::debug!(node, reason = error.to_string(), "cannot fetch changes from a node");
                        backoff.next_delay()
                    }
                };
                if !pause.is_zero() {
                    tokio::time::sleep(pause).await;
                }
            }
        };
        tokio::select! {
            () = stop.stopped() => {}
            () = work => {}
        }
        self.state.lock().log = None;
    }

    fn next_range(&self, coordinator: &Coordinator, node: usize, start: Option<Cursor>, wait: Duration) -> FeedRange {
        let status = coordinator.transport.status(node).0;
        // If the node's position is unknown, send an impossible commit number. The node then responds with its position.
        let Cursor { incarnation, commit, run } = self.end().or(start).unwrap_or(Cursor {
            incarnation: status.incarnation.unwrap_or_default(),
            commit: status.commit.unwrap_or(u64::MAX),
            run: None,
        });
        FeedRange { incarnation, after_commit: commit, run, wait }
    }

    fn append(&self, Polled { reply, run, as_of, .. }: Polled, start: Option<Cursor>) {
        let State { log, watched } = &mut *self.state.lock();
        log.take_if(|_| reply.lost);
        let log = log.get_or_insert_with(|| {
            // Without a start, the first response's changes are from before this tail began. A watcher that needs them queries the node.
            let after = start.filter(|_| !reply.lost).map_or(reply.commit, |start| start.commit);
            for (_, watched) in watched.iter_mut() {
                (watched.after, watched.changes) = (after, VecDeque::new());
                watched.wake();
            }
            Log {
                incarnation: reply.incarnation,
                run,
                former_run: None,
                after,
                commit: after,
                as_of: None,
                changes: VecDeque::new(),
                bytes: 0,
            }
        });
        if log.run != run {
            log.former_run = std::mem::replace(&mut log.run, run).map(|former| former.id);
        }
        log.as_of = as_of.or(log.as_of);
        let now = Instant::now();
        for change in reply.changes.into_iter().filter(|change| change.commit > log.commit) {
            let change = Arc::new(change);
            watched.for_each_match(change.key.as_text(), |_, watched| {
                // Once for each response.
                if watched.changes.back().is_none_or(|last| last.commit <= log.commit) {
                    watched.wake();
                }
                watched.changes.push_back(Arc::clone(&change));
            });
            log.bytes += change.state.size_bytes();
            log.changes.push_back(CachedChange { change, since: now });
        }
        log.commit = reply.commit;
        log.trim(now, self.max_bytes, watched);
    }
}

/// Picks one moment to log a run of failures.
#[derive(Debug, Default)]
enum LastingFailure {
    #[default]
    None,
    Since(Instant),
    Logged,
}

impl LastingFailure {
    fn is_due(&mut self, has_failed: bool) -> bool {
        match self {
            _ if !has_failed => *self = Self::None,
            Self::None => *self = Self::Since(Instant::now()),
            Self::Since(began) if began.elapsed() >= WARN_AFTER => {
                *self = Self::Logged;
                return true;
            }
            Self::Since(_) | Self::Logged => {}
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use register::message::ChangesReply;
    use register::{Ballot, Lineage};

    use super::*;

    fn cursor(commit: u64) -> Cursor {
        Cursor { incarnation: 1, commit, run: None }
    }

    fn append(tail: &Tail, keys: &[&str], lost: bool) {
        let after = tail.end().map_or(0, |end| end.commit);
        let change = |(key, commit): (&&str, u64)| AcceptedChange {
            commit,
            key: Key::data(key),
            accepted: Ballot::ZERO,
            state: register::State {
                value: None,
                version: Ballot::ZERO,
                fence: 0,
                expires_at_ms: None,
                lineage: Lineage::default(),
            },
        };
        let reply = ChangesReply {
            clock: HlcTime::ZERO,
            incarnation: 1,
            standing: Standing::Voting,
            commit: after + keys.len() as u64,
            lost,
            changes: keys.iter().zip(after + 1..).map(change).collect(),
        };
        let polled = Polled { reply, run: None, is_restored: false, as_of: None };
        tail.append(polled, Some(cursor(0)));
    }

    /// The commits of a prefix, if the tail has all.
    fn commits(tail: &Tail, prefix: &str, after: u64) -> Option<Vec<u64>> {
        match tail.after(&Key::data(prefix), Some(cursor(after))) {
            TailRead::Changes(batch) => Some(batch.changes.iter().map(|change| change.commit).collect()),
            _ => None,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn each_lasting_failure_is_logged_once() {
        let (mut failure, mut due) = (LastingFailure::default(), Vec::new());
        for has_failed in [true, false, true, true, true, false, true, true] {
            due.push(u8::from(failure.is_due(has_failed)));
            tokio::time::advance(WARN_AFTER).await;
        }
        assert_eq!(due, [0, 0, 0, 1, 0, 0, 0, 1]);
    }

    #[tokio::test(start_paused = true)]
    async fn other_keys_neither_wake_a_subscriber_nor_outdate_its_cursor() {
        let (tail, wake) = (Tail::new(MAX_BYTES), Arc::new(Notify::new()));
        let is_woken = || wake.notified().now_or_never().is_some();
        append(&tail, &["a1", "b"], false);
        tail.subscribe(&Key::data("a"), &wake);
        assert_eq!(commits(&tail, "a", 0), Some(vec![1]));

        append(&tail, &["b", "b"], false);
        assert!(!is_woken());
        tokio::time::advance(KEPT_FOR * 2).await;
        append(&tail, &["a2", "b"], false);
        assert!(is_woken());
        assert_eq!(commits(&tail, "a", 2), Some(vec![5]));
        assert_eq!(commits(&tail, "b", 2), None);

        tokio::time::advance(KEPT_FOR * 2).await;
        append(&tail, &[], false);
        assert_eq!((commits(&tail, "a", 4), commits(&tail, "a", 5)), (None, Some(vec![])));

        append(&tail, &["b"], true);
        assert!(is_woken(), "a hole concerns everybody");
        assert_eq!(commits(&tail, "a", 6), None);
        tail.unsubscribe(&Key::data("a"), &wake);
        assert!(tail.state.lock().watched.is_empty());
    }
}
