//! One node's feed as all watchers of this kvfront share it: the last changes, in memory.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use register::Standing;
use register::message::{AcceptedChange, ChangesReply};
use service::Shutdown;
use tokio::sync::watch;
use tokio::time::Instant;

use super::position::Cursor;
use crate::front::Front;
use crate::transport::changes::{ChangesClient, FeedRange};

/// Most changes kept per node.
const MAX_CHANGES: usize = 16_384;
/// Most bytes of states kept per node.
const MAX_BYTES: usize = 16 << 20;
/// How long a change is kept. Watchers take it within milliseconds, and one that comes later asks the node, which keeps more.
const KEPT_FOR: Duration = Duration::from_secs(5);
/// Most changes asked for at once.
pub(super) const RANGE_LIMIT: u32 = 1_024;
/// An answer with fewer bytes of states was not ended early for its size.
const WHOLE_MAX_BYTES: usize = 1 << 20;
/// How long a node waits for a change before it answers with none. It is short, so that watchers soon learn that nothing was committed.
const POLL_WAIT: Duration = Duration::from_millis(300);
/// The first pause after a failure; it doubles. A node gets a new ring document moments later, and the joint phase is short.
const FIRST_PAUSE: Duration = Duration::from_millis(10);
/// The longest pause after a node did not answer, or answered that it does not vote.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_millis(200);
/// Pause after an empty answer that came too soon: the node is stopping.
const PAUSE_AFTER_NOTHING: Duration = Duration::from_millis(50);

/// What a tail has after a watcher's cursor.
#[derive(Debug)]
pub(super) enum TailRead {
    /// Changes, maybe none, and the cursor behind them.
    Changes {
        changes: Vec<Arc<AcceptedChange>>,
        cursor: Cursor,
        /// Without `more`: everything the node committed before this time is told, here or before.
        as_of: Option<Instant>,
        /// There are more.
        more: bool,
    },
    /// Not kept here: the node itself has to be asked.
    NotKept,
    /// The node has another incarnation, so its commit numbers cannot be compared with the cursor.
    OtherIncarnation(Cursor),
    /// The node has not been heard of yet.
    Unknown,
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Tail {
    log: Mutex<Option<Log>>,
}

#[derive(Debug)]
struct Log {
    incarnation: u64,
    /// Every change after this commit, up to `commit`, is in `changes`.
    after: u64,
    commit: u64,
    /// Everything the node committed before this time is told.
    as_of: Option<Instant>,
    changes: VecDeque<Kept>,
    bytes: usize,
}

#[derive(Debug)]
struct Kept {
    change: Arc<AcceptedChange>,
    since: Instant,
}

impl Log {
    /// Drops the oldest changes while there are too many, or they are too old.
    fn trim(&mut self, now: Instant) {
        while let Some(Kept { change, since }) = self.changes.front()
            && (self.changes.len() > MAX_CHANGES || self.bytes > MAX_BYTES || now - *since > KEPT_FOR)
        {
            self.bytes -= change.state.size_bytes();
            self.after = change.commit;
            self.changes.pop_front();
        }
    }
}

impl Tail {
    /// What comes after `cursor`, at most `max` changes.
    pub(super) fn after(&self, cursor: Option<Cursor>, max: usize) -> TailRead {
        let log = self.lock();
        let Some(log) = log.as_ref() else {
            return TailRead::Unknown;
        };
        let end = Cursor {
            incarnation: log.incarnation,
            commit: log.commit,
        };
        let Some(cursor) = cursor.filter(|cursor| cursor.incarnation == log.incarnation) else {
            return TailRead::OtherIncarnation(end);
        };
        if cursor.commit < log.after || cursor.commit > log.commit {
            return TailRead::NotKept;
        }
        let first = log.changes.partition_point(|kept| kept.change.commit <= cursor.commit);
        let wanted = log.changes.range(first..).take(max);
        let changes: Vec<_> = wanted.map(|kept| Arc::clone(&kept.change)).collect();
        let more = first + changes.len() < log.changes.len();
        let commit = match changes.last() {
            Some(last) if more => last.commit,
            _ => log.commit,
        };
        TailRead::Changes {
            changes,
            cursor: Cursor { commit, ..end },
            as_of: log.as_of,
            more,
        }
    }

    /// The end of what is known.
    pub(super) fn end(&self) -> Option<Cursor> {
        self.lock().as_ref().map(|log| Cursor {
            incarnation: log.incarnation,
            commit: log.commit,
        })
    }

    /// Follows the node's feed until the stop, and then forgets it.
    pub(super) async fn run(&self, front: &Front, node: usize, moved: &watch::Sender<()>, stop: &Shutdown) {
        let mut client = ChangesClient::default();
        let work = async {
            let mut next_pause = FIRST_PAUSE;
            loop {
                let asked = Instant::now();
                let range = self.next_range(front, node);
                let pause = match client.ask(&front.transport, node, range).await {
                    Ok(reply) if reply.standing != Standing::Voting => PAUSE_AFTER_FAILURE,
                    Ok(reply) => {
                        let came_early = reply.changes.is_empty() && !reply.lost && asked.elapsed() < range.wait / 2;
                        self.append(reply, asked);
                        moved.send_replace(());
                        if came_early {
                            PAUSE_AFTER_NOTHING
                        } else {
                            Duration::ZERO
                        }
                    }
                    Err(reason) => {
                        tracing::debug!(node, reason, "no changes from a node");
                        let pause = next_pause;
                        next_pause = (pause * 2).min(PAUSE_AFTER_FAILURE);
                        pause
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
        *self.lock() = None;
    }

    fn next_range(&self, front: &Front, node: usize) -> FeedRange {
        let status = front.transport.status(node).0;
        // If the node's position is unknown, ask with an impossible commit number. The node then answers with its position.
        let Cursor { incarnation, commit } = self.end().unwrap_or(Cursor {
            incarnation: status.incarnation.unwrap_or_default(),
            commit: status.commit.unwrap_or(u64::MAX),
        });
        FeedRange {
            incarnation,
            after_commit: commit,
            limit: RANGE_LIMIT,
            wait: if self.lock().is_some() {
                POLL_WAIT
            } else {
                Duration::ZERO
            },
        }
    }

    fn append(&self, reply: ChangesReply, asked: Instant) {
        let mut slot = self.lock();
        let fresh = Log {
            incarnation: reply.incarnation,
            after: reply.commit,
            commit: reply.commit,
            as_of: is_whole(&reply).then_some(asked),
            changes: VecDeque::new(),
            bytes: 0,
        };
        let log = match slot.as_mut() {
            Some(log) if !reply.lost => log,
            // Changes in the first answer are from before this tail began. A watcher that needs them asks the node.
            _ => return *slot = Some(fresh),
        };
        if is_whole(&reply) {
            log.as_of = Some(asked);
        }
        log.commit = reply.commit;
        let now = Instant::now();
        for change in reply.changes {
            log.bytes += change.state.size_bytes();
            log.changes.push_back(Kept {
                change: Arc::new(change),
                since: now,
            });
        }
        log.trim(now);
    }

    fn lock(&self) -> MutexGuard<'_, Option<Log>> {
        // The log is consistent after every change.
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether an answer certainly contains all changes. Nodes cut an answer off at the requested limit, or after a few mebibytes.
pub(super) fn is_whole(reply: &ChangesReply) -> bool {
    let bytes: usize = reply.changes.iter().map(|change| change.state.size_bytes()).sum();
    reply.changes.len() < usize::try_from(RANGE_LIMIT).unwrap_or_default() && bytes < WHOLE_MAX_BYTES
}
