//! The FIFO queue of one lock's waiters in this kvfront. Only its head contacts the store, so a release causes one attempt per kvfront.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use register::State;
use register::command::LockHolder;
use tokio::sync::{OwnedMutexGuard, watch};
use tokio::time::{Instant, sleep_until};

use super::history::History;

/// A lock without updates for this long is read, in case the subscription hangs.
const CHECK_EVERY: Duration = Duration::from_secs(2);
/// Later expiries are capped to this, which keeps the timer in range. Each periodic check extends it.
const FARTHEST_EXPIRY: Duration = Duration::from_secs(3_600);

/// A waiter's request to the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LockRequest {
    Acquire,
    /// A read. Unlike a rejected acquisition it writes nothing, and does not delay the holder's renewal.
    Inspect,
}

/// The number of updates that the subscription has delivered for a lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct UpdateCount(u64);

#[derive(Debug, Clone, Copy)]
struct Schedule {
    updates: UpdateCount,
    /// When the lock is expected to be free.
    free_at: Instant,
    check_at: Instant,
}

impl Schedule {
    fn expect_free_in(&mut self, left_ms: u64) {
        let now = Instant::now();
        self.free_at = now + Duration::from_millis(left_ms).min(FARTHEST_EXPIRY);
        self.check_at = now + CHECK_EVERY;
    }
}

/// See the [module](self).
#[derive(Debug)]
pub(super) struct WaitQueue {
    turn: Arc<tokio::sync::Mutex<()>>,
    schedule: watch::Sender<Schedule>,
    history: Mutex<History>,
}

impl WaitQueue {
    /// An empty queue. It assumes that the lock may be free.
    pub(super) fn new() -> Self {
        let now = Instant::now();
        let schedule = Schedule { updates: UpdateCount(0), free_at: now, check_at: now };
        Self { turn: Arc::default(), schedule: watch::Sender::new(schedule), history: Mutex::default() }
    }

    /// Waits until all earlier waiters have left.
    pub(super) async fn turn(&self) -> OwnedMutexGuard<()> {
        Arc::clone(&self.turn).lock_owned().await
    }

    /// Waits until the lock may be free, or a periodic check is due.
    pub(super) async fn next_request(&self) -> LockRequest {
        let mut schedule = self.schedule.subscribe();
        loop {
            let Schedule { free_at, check_at, .. } = *schedule.borrow_and_update();
            // Checked without the timer, which would add a millisecond.
            match Instant::now() {
                now if free_at <= now => return LockRequest::Acquire,
                now if check_at <= now => return LockRequest::Inspect,
                _ => {}
            }
            tokio::select! {
                _ = schedule.changed() => {}
                () = sleep_until(free_at.min(check_at)) => {}
            }
        }
    }

    /// The current update count. Read it before a request, for [`Self::record_response`].
    pub(super) fn updates(&self) -> UpdateCount {
        self.schedule.borrow().updates
    }

    /// Records a response: the lock is held for `left_ms`, or free. An update that arrived meanwhile takes precedence: the response may be
    /// older, and if it is newer, another update will follow.
    pub(super) fn record_response(&self, before: UpdateCount, left_ms: u64) {
        self.schedule.send_if_modified(|schedule| {
            let is_current = schedule.updates == before;
            if is_current {
                schedule.expect_free_in(left_ms);
            }
            is_current
        });
    }

    /// Records the lock's next state from the subscription.
    pub(super) fn changed(&self, state: &State, now_unix_ms: u64) {
        self.history().add(&state.lineage);
        let left_ms = LockHolder::of(state).map_or(0, |holder| holder.expires_at_ms.saturating_sub(now_unix_ms));
        self.schedule.send_modify(|schedule| {
            schedule.updates.0 += 1;
            schedule.expect_free_in(left_ms);
        });
    }

    /// Schedules an immediate read, because a change may have been missed.
    pub(super) fn check_now(&self) {
        self.schedule.send_modify(|schedule| {
            schedule.updates.0 += 1;
            schedule.check_at = Instant::now();
        });
    }

    pub(super) fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock()
    }
}

#[cfg(test)]
mod tests {
    use register::command::{Command, apply};
    use register::{Ballot, RequestId};

    use super::*;

    fn released() -> State {
        let delete = Command::Delete { version: None, fence: None };
        apply(&delete, None, Ballot::ZERO, RequestId(1)).next.unwrap()
    }

    /// The next step, and how long it took on the paused clock.
    async fn timed_step(queue: &WaitQueue) -> (LockRequest, Duration) {
        let started = Instant::now();
        (queue.next_request().await, started.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn a_held_lock_is_tried_at_its_expiry_and_checked_until_then() {
        let queue = WaitQueue::new();
        assert_eq!(timed_step(&queue).await, (LockRequest::Acquire, Duration::ZERO));
        queue.record_response(queue.updates(), u64::MAX);
        assert_eq!(timed_step(&queue).await, (LockRequest::Inspect, CHECK_EVERY));
        queue.record_response(queue.updates(), 300);
        assert_eq!(timed_step(&queue).await, (LockRequest::Acquire, Duration::from_millis(300)));
    }

    #[tokio::test(start_paused = true)]
    async fn a_release_that_overtakes_the_rejection_is_not_lost() {
        let queue = WaitQueue::new();
        let before = queue.updates();
        queue.changed(&released(), 0);
        queue.record_response(before, 30_000);
        assert_eq!(timed_step(&queue).await, (LockRequest::Acquire, Duration::ZERO));
    }

    #[tokio::test(start_paused = true)]
    async fn a_rejection_from_before_the_subscription_is_checked() {
        let queue = WaitQueue::new();
        queue.record_response(queue.updates(), 30_000);
        let before = queue.updates();
        queue.check_now();
        queue.record_response(before, 30_000);
        assert_eq!(timed_step(&queue).await, (LockRequest::Inspect, Duration::ZERO));
    }
}
