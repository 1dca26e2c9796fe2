//! The hybrid logical clock, which issues ballots, and the cache of recently chosen states. All operations of this kvfront share both.
//!
//! They live in `register`'s [`Coordinator`], behind a mutex that is held for one state-machine step, never across an `await`.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use register::HlcTime;
use register::paxos::ballot::SkewError;
use register::paxos::proposer::{Action, Coordinator, Event, Limits, Members, Operation};
use service::clock::WallClock;

/// The hybrid logical clock and the proposer's cache, behind one lock.
pub struct Clocks {
    coordinator: Mutex<Coordinator>,
    max_skew_ms: u64,
    wall: WallClock,
}

impl std::fmt::Debug for Clocks {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Clocks").finish_non_exhaustive()
    }
}

impl Clocks {
    /// Draws a random incarnation, so that the ballots of different process starts never collide.
    #[must_use]
    pub fn new(max_skew_ms: u64, limits: Limits, wall: WallClock) -> Self {
        let coordinator = Coordinator::new(rand::random(), max_skew_ms, limits, rand::random());
        Self {
            coordinator: Mutex::new(coordinator),
            max_skew_ms,
            wall,
        }
    }

    /// How far apart the clocks of two machines may be, in milliseconds.
    #[must_use]
    pub fn max_skew_ms(&self) -> u64 {
        self.max_skew_ms
    }

    /// Unix milliseconds by the wall clock.
    #[must_use]
    pub fn now_unix_ms(&self) -> u64 {
        (self.wall)()
    }

    /// A new reading of the hybrid clock, for an envelope (a batch of messages to a node).
    #[must_use]
    pub fn tick(&self) -> HlcTime {
        let now = self.now_unix_ms();
        let mut coordinator = self.lock();
        // Envelopes are frequent enough to free a few states at a time, and far rarer than steps.
        coordinator.drop_stale(now);
        coordinator.clock.tick(now)
    }

    /// Merges a node's reading.
    ///
    /// # Errors
    /// The reading is too far ahead of this machine's clock; it was not merged.
    pub fn observe(&self, other: HlcTime) -> Result<(), SkewError> {
        let now = self.now_unix_ms();
        self.lock().clock.observe(other, now)
    }

    /// The random id of this process, which is part of its ballots and messages.
    #[must_use]
    pub fn incarnation(&self) -> u64 {
        self.lock().clock.incarnation()
    }

    /// How far the hybrid clock is ahead of the wall clock, in milliseconds, if that exceeds the allowed skew. This means that the wall
    /// clock was ahead and has been set back.
    ///
    /// The hybrid clock does not go back with it, because three things rely on rising ballots. A change at a higher ballot supersedes a
    /// lost one. A retry finds what came after its first ballot. A node's floor is set above all ballots seen. Only a restart of this
    /// kvfront resets the hybrid clock.
    #[must_use]
    pub fn ahead_of_wall_ms(&self) -> Option<u64> {
        let last = self.lock().clock.last();
        let ahead_ms = last.unix_ms().saturating_sub(self.now_unix_ms());
        (ahead_ms > self.max_skew_ms).then_some(ahead_ms)
    }

    /// One step of an operation.
    pub(crate) fn step(&self, operation: &mut Operation, event: Event) -> Vec<Action> {
        let now = self.now_unix_ms();
        operation.handle(&mut self.lock(), now, event)
    }

    /// Moves an operation to a newer ring document.
    pub(crate) fn move_to(&self, operation: &mut Operation, members: Members) -> Vec<Action> {
        let now = self.now_unix_ms();
        operation.move_to(&mut self.lock(), now, members)
    }

    fn lock(&self) -> MutexGuard<'_, Coordinator> {
        // A panic inside a step could leave the remembered state of one key incomplete. Continuing is safe, because that state is only used
        // for proposals, never for responses.
        self.coordinator.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A duration in milliseconds, the unit of `register`.
pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// This machine's wall clock cannot be trusted.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ClockError {
    /// It was ahead and has been corrected. The nodes keep rejecting this kvfront until it restarts.
    #[error(
        "this machine's clock was set back, and versions issued earlier are {ahead_ms} ms ahead of it; restart this kvfront"
    )]
    SetBack { ahead_ms: u64 },
    #[error("clock skew: this machine's clock is about {off_ms} ms off those of etcd (MAX_CLOCK_SKEW_MS)")]
    DiffersFromEtcd { off_ms: u64 },
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    const MAX_SKEW_MS: u64 = 500;
    const HOUR_MS: u64 = 3_600_000;
    const NOW_MS: u64 = 1_800_000_000_000;

    #[test]
    fn a_wall_clock_that_was_set_back_is_noticed_and_not_followed() {
        let now_ms = Arc::new(AtomicU64::new(NOW_MS));
        let wall: WallClock = Arc::new({
            let now_ms = Arc::clone(&now_ms);
            move || now_ms.load(Ordering::Relaxed)
        });
        let clocks = Clocks::new(MAX_SKEW_MS, Limits::default(), wall);
        assert_eq!(clocks.ahead_of_wall_ms(), None, "before anything");
        clocks.observe(HlcTime::from_unix_ms(NOW_MS + MAX_SKEW_MS)).unwrap();
        assert_eq!(clocks.ahead_of_wall_ms(), None, "a node may be that far ahead");
        now_ms.store(NOW_MS + HOUR_MS, Ordering::Relaxed);
        let issued = clocks.tick();
        assert_eq!(clocks.ahead_of_wall_ms(), None, "it does not know of itself");
        now_ms.store(NOW_MS, Ordering::Relaxed);
        assert_eq!(clocks.ahead_of_wall_ms(), Some(HOUR_MS));
        assert!(clocks.tick() > issued, "no ballot is drawn twice");
        now_ms.store(NOW_MS + HOUR_MS - MAX_SKEW_MS, Ordering::Relaxed);
        assert_eq!(clocks.ahead_of_wall_ms(), None, "time has caught up with it");
    }
}
