//! Orders this adapter's writes. Those to one key take turns, or all but one compare-and-swap of each round would fail.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::error::{Error, Result};
use crate::model::record::Key;

/// The longest time for which a snapshot pauses writes.
const MAX_PAUSE: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct WriteQueues {
    /// Each queue with the number of its tickets.
    queues: Mutex<HashMap<Key, (Arc<Queue>, usize)>>,
    pauses: Mutex<Vec<Pause>>,
}

#[derive(Default)]
struct Queue {
    issued: AtomicU64,
    turn: tokio::sync::Mutex<Turn>,
}

/// The state that a write passes on to the next.
#[derive(Default)]
pub(super) struct Turn {
    /// Tickets below this number were waiting throughout a successful unconditional put.
    pub(super) overwritten_below: u64,
}

#[derive(Clone)]
struct Pause {
    prefix: Key,
    until: Instant,
    ended: CancellationToken,
}

/// A write's membership of its key's queue.
pub(super) struct Ticket<'a> {
    pub(super) number: u64,
    all: &'a WriteQueues,
    key: &'a Key,
    queue: Arc<Queue>,
}

impl WriteQueues {
    pub(super) fn join<'a>(&'a self, key: &'a Key) -> Ticket<'a> {
        let mut queues = self.queues.lock();
        let (queue, tickets) = queues.entry(key.clone()).or_default();
        *tickets += 1;
        Ticket { number: queue.issued.fetch_add(1, SeqCst), all: self, key, queue: Arc::clone(queue) }
    }

    /// Delays new writes under a prefix until the guard is dropped, or for [`MAX_PAUSE`].
    pub(super) fn pause(&self, prefix: &Key) -> DropGuard {
        let ended = CancellationToken::new();
        let mut pauses = self.pauses.lock();
        pauses.retain(|pause| !pause.ended.is_cancelled());
        pauses.push(Pause { prefix: prefix.clone(), until: Instant::now() + MAX_PAUSE, ended: ended.clone() });
        ended.drop_guard()
    }
}

impl Ticket<'_> {
    pub(super) async fn turn(&self, deadline: Instant) -> Result<tokio::sync::MutexGuard<'_, Turn>> {
        // A write waits for one pause only, so that a series of snapshots cannot starve it.
        let applies = |pause: &&Pause| self.key.name().starts_with(pause.prefix.name()) && !pause.ended.is_cancelled();
        let pause = self.all.pauses.lock().iter().rfind(applies).cloned();
        if let Some(pause) = pause {
            let _ = timeout_at(pause.until, pause.ended.cancelled()).await;
        }
        timeout_at(deadline, self.queue.turn.lock()).await.map_err(|_| Error::contended())
    }

    /// The number of tickets that its queue has issued.
    pub(super) fn issued(&self) -> u64 {
        self.queue.issued.load(SeqCst)
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        let mut queues = self.all.queues.lock();
        match queues.get_mut(self.key) {
            Some((_, tickets @ 2..)) => *tickets -= 1,
            _ => drop(queues.remove(self.key)),
        }
    }
}
