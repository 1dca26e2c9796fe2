//! Key queues: the writes to one key take turns, so that their Paxos rounds do not preempt each other.
//! [`register::paxos::proposer::key_queue`] has the rules; this module lets tasks wait in the queues.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use register::Key;
use register::command::Answer;
use register::paxos::proposer::Operation;
use register::paxos::proposer::key_queue::{self, Change, Hold, TurnStart};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

/// How long a turn is held for a write that can still succeed: about the time that rejected clients take to send their next one.
const HOLD: Duration = Duration::from_millis(1);

/// This kvfront's queues of writes, by key.
#[derive(Debug, Default)]
pub(crate) struct KeyQueues {
    queues: Mutex<key_queue::KeyQueues<oneshot::Sender<WaitResult>>>,
}

/// The result of waiting in a key queue.
#[derive(Debug)]
pub(crate) enum WaitResult {
    /// The write may run.
    Turn(Turn),
    /// Its condition fails on the state that the preceding write left. Drop the sender after responding to the client: see [`Rejections`].
    Rejected(Answer, mpsc::Sender<Infallible>),
}

/// The rejections sent at the end of a turn. Each rejected task holds a sender until it has responded to its client.
#[derive(Debug)]
pub(crate) struct Rejections(mpsc::Receiver<Infallible>);

impl Rejections {
    /// Waits until all rejected clients have their response, for at most [`HOLD`]. Cancel-safe.
    pub(crate) async fn delivered(&mut self) {
        // Nothing is ever sent: it ends with the last sender.
        drop(timeout(HOLD, self.0.recv()).await);
    }
}

/// The right to change a key. Dropping it passes the turn to the next change.
#[derive(Debug)]
pub(crate) struct Turn {
    key_queues: Arc<KeyQueues>,
    key: Key,
    start: TurnStart,
    /// The turn has been given back and, if necessary, passed on.
    passed: bool,
    /// The turn has been given back.
    left: bool,
}

impl KeyQueues {
    /// Takes a turn at `key`, [shared](key_queue::can_share_turn) or not. `None` if the write has to wait.
    pub(crate) fn begin(self: &Arc<Self>, key: &Key, can_share: bool) -> Option<Turn> {
        let start = self.queues.lock().begin(key, can_share)?;
        Some(self.turn(key, start))
    }

    /// Takes a turn at `key` for a blind write, which later ones may join. `None` if it has to wait.
    pub(crate) fn begin_shared(self: &Arc<Self>, key: &Key) -> Option<Turn> {
        let start = self.queues.lock().begin_shared(key)?;
        Some(self.turn(key, start))
    }

    /// Waits for a turn at `key`, or for a rejection at the end of another turn. `None` when neither came in time.
    pub(crate) async fn wait(
        self: &Arc<Self>,
        key: &Key,
        can_share: bool,
        change: impl FnOnce() -> Change,
        max_wait: Duration,
    ) -> Option<WaitResult> {
        if let Some(turn) = self.begin(key, can_share) {
            return Some(WaitResult::Turn(turn));
        }
        let (sender, mut result) = oneshot::channel();
        if let Some(start) = self.queues.lock().join(key, change, || sender) {
            return Some(WaitResult::Turn(self.turn(key, start)));
        }
        match timeout(max_wait, &mut result).await {
            Ok(result) => result.ok(),
            Err(_) => {
                // A turn that came at the last moment is not lost.
                result.close();
                result.try_recv().ok()
            }
        }
    }

    fn turn(self: &Arc<Self>, key: &Key, start: TurnStart) -> Turn {
        Turn { key_queues: Arc::clone(self), key: key.clone(), start, passed: false, left: false }
    }

    fn wake_next(self: &Arc<Self>, key: &Key, ended: Option<&Operation>) {
        loop {
            let Some((next, start)) = self.queues.lock().next(key, ended) else {
                return;
            };
            if let Err(WaitResult::Turn(mut unwanted)) = next.send(WaitResult::Turn(self.turn(key, start))) {
                // This change has stopped waiting. If no other change has a turn now, the next iteration picks another.
                unwanted.passed = true;
                let _ = self.queues.lock().leave(key);
            }
        }
    }

    /// Releases a hold after [`HOLD`], or at once if there is no runtime to wait on.
    fn release_soon(self: &Arc<Self>, key: &Key, hold: Hold) {
        let (key_queues, key) = (Arc::clone(self), key.clone());
        let Ok(runtime) = Handle::try_current() else {
            key_queues.release(&key, hold);
            return;
        };
        runtime.spawn(async move {
            sleep(HOLD).await;
            key_queues.release(&key, hold);
        });
    }

    fn release(self: &Arc<Self>, key: &Key, hold: Hold) {
        let is_unclaimed = self.queues.lock().release(key, hold);
        if is_unclaimed {
            self.wake_next(key, None);
        }
    }
}

impl Turn {
    /// Whether other writes share this turn.
    pub(crate) const fn is_shared(&self) -> bool {
        self.start.is_shared()
    }

    /// Passes the turn on after `operation`, and rejects the queued writes whose conditions fail on its result.
    pub(crate) fn end(mut self, operation: &Operation) -> Option<Rejections> {
        let is_gone = oneshot::Sender::is_closed;
        let rejected = self.key_queues.queues.lock().take_rejected(&self.key, self.start, operation, is_gone);
        let rejections = (!rejected.is_empty()).then(|| {
            let (responding, rejections) = mpsc::channel(1);
            for (waiting, answer) in rejected {
                // A task that has given up waiting needs no response.
                drop(waiting.send(WaitResult::Rejected(answer, responding.clone())));
            }
            Rejections(rejections)
        });
        let is_due = self.key_queues.queues.lock().leave(&self.key);
        self.left = true;
        if is_due {
            let hold = self.key_queues.queues.lock().hold(&self.key, operation);
            match hold {
                Some(hold) => self.key_queues.release_soon(&self.key, hold),
                None => self.key_queues.wake_next(&self.key, Some(operation)),
            }
        }
        // Set last, so that `drop` still passes the turn on after a panic above.
        self.passed = true;
        rejections
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        if !self.passed && (self.left || self.key_queues.queues.lock().leave(&self.key)) {
            self.key_queues.wake_next(&self.key, None);
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_turn_waits_until_its_rejections_are_delivered_but_not_for_long() {
        for (slowest, waited) in [(HOLD / 2, HOLD / 2), (10 * HOLD, HOLD)] {
            let (responding, rejections) = mpsc::channel(1);
            for takes in [Duration::ZERO, slowest] {
                let responding = responding.clone();
                tokio::spawn(async move {
                    sleep(takes).await;
                    drop(responding);
                });
            }
            drop(responding);
            let started = Instant::now();
            Rejections(rejections).delivered().await;
            // The timer goes in steps of a millisecond.
            let took = started.elapsed();
            assert!(took >= waited && took <= HOLD + Duration::from_millis(1), "{took:?}");
        }
    }
}
