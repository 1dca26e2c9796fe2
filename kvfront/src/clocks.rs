//! The hybrid logical clock, which issues ballots, and the cache of recently chosen states. All operations of this kvfront share both.
//!
//! They live in `register`'s [`Coordinator`], behind a mutex that is held for one state-machine step, never across an `await`.
//!
//! The hybrid clock never goes back, nor do those of the nodes that merge it. So it follows the wall clock only once the nodes have
//! [confirmed](crate::background) that, after the start and after each [jump](jumps). Until then no operation starts, and messages carry
//! the time from before the jump.

mod jumps;

use std::time::{Duration, Instant};

use kv_api::check_codes::{CLOCK_SET_BACK, OWN_CLOCK_DIFFERS, OWN_CLOCK_SET_BACK};
use kv_http::SetBack;
use parking_lot::{Mutex, MutexGuard};
use register::HlcTime;
use register::paxos::ballot::SkewError;
use register::paxos::proposer::{Action, Coordinator, Event, Limits, Members, Operation};
use service::clock::WallClock;
use tokio::sync::watch;
use tokio::time::timeout;

use self::jumps::{JumpDetector, Reading, WallClockStatus};

/// The longest wait for the nodes' verdict on a jump. It takes one round trip.
const VERDICT_TIMEOUT: Duration = Duration::from_secs(1);

/// The hybrid logical clock and the proposer's cache, behind one lock.
pub struct Clocks {
    state: Mutex<State>,
    max_skew_ms: u64,
    wall: WallClock,
    /// The zero of the monotonic clock.
    created: Instant,
    /// True from the detection of a jump until the nodes' first verdict on it.
    awaits_verdict: watch::Sender<bool>,
}

struct State {
    coordinator: Coordinator,
    /// `None` if the wall clock is always trusted.
    jumps: Option<JumpDetector>,
    /// The last reading of the wall clock, in Unix milliseconds, and the verdict on it.
    wall_ms: u64,
    status: WallClockStatus,
    /// The highest reading of a node while starting. It may come from the same wrong clock, so it is merged only afterwards.
    unmerged: HlcTime,
}

impl State {
    /// The time that the hybrid clock may follow, in Unix milliseconds.
    fn trusted_ms(&self) -> u64 {
        match self.status {
            WallClockStatus::Starting => 0,
            WallClockStatus::Confirmed => self.wall_ms,
            WallClockStatus::Jumped { projected_ms } => projected_ms.min(self.wall_ms),
        }
    }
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
        let state =
            State { coordinator, jumps: None, wall_ms: 0, status: WallClockStatus::Confirmed, unmerged: HlcTime::ZERO };
        Self {
            state: Mutex::new(state),
            max_skew_ms,
            wall,
            created: Instant::now(),
            awaits_verdict: watch::Sender::new(false),
        }
    }

    /// From now on, the wall clock is followed only after [`Self::confirm`].
    pub(crate) fn require_confirmation(&self) {
        self.state.lock().jumps = Some(JumpDetector::new(self.max_skew_ms));
    }

    /// How far apart the clocks of two machines may be, in milliseconds.
    #[must_use]
    pub(crate) fn max_skew_ms(&self) -> u64 {
        self.max_skew_ms
    }

    /// Unix milliseconds by the wall clock, without a forward jump that is not confirmed.
    #[must_use]
    pub(crate) fn now_unix_ms(&self) -> u64 {
        let state = self.current();
        match state.status {
            WallClockStatus::Starting => state.wall_ms,
            WallClockStatus::Confirmed | WallClockStatus::Jumped { .. } => state.trusted_ms(),
        }
    }

    /// Unix milliseconds by the wall clock as it is, to compare it with other machines' clocks.
    pub(crate) fn wall_unix_ms(&self) -> u64 {
        (self.wall)()
    }

    /// A new reading of the hybrid clock, for an envelope (a batch of messages to a node).
    #[must_use]
    pub(crate) fn tick(&self) -> HlcTime {
        let mut state = self.current();
        let now = state.trusted_ms();
        // Envelopes are frequent enough to free a few states at a time, and far rarer than steps.
        state.coordinator.drop_stale(now);
        state.coordinator.clock.tick(now)
    }

    /// Merges a node's reading.
    ///
    /// # Errors
    /// The reading is too far ahead of this machine's clock; it was not merged.
    pub(crate) fn observe(&self, other: HlcTime) -> Result<(), SkewError> {
        let mut state = self.current();
        if state.status == WallClockStatus::Starting {
            state.coordinator.clock.clone().observe(other, state.wall_ms)?;
            state.unmerged = state.unmerged.max(other);
            return Ok(());
        }
        let now = state.trusted_ms();
        state.coordinator.clock.observe(other, now)
    }

    /// The random id of this process, which is part of its ballots and messages.
    #[must_use]
    pub(crate) fn incarnation(&self) -> u64 {
        self.state.lock().coordinator.clock.incarnation()
    }

    /// How far the hybrid clock is ahead of the wall clock, in milliseconds, if that exceeds the allowed skew. This means that the wall
    /// clock was ahead and has been set back.
    ///
    /// The hybrid clock does not go back with it, because three things rely on rising ballots. A change at a higher ballot supersedes a
    /// lost one. A retry finds what came after its first ballot. A node's floor is set above all ballots seen. Only a restart of this
    /// kvfront resets the hybrid clock.
    #[must_use]
    pub(crate) fn ahead_of_wall_ms(&self) -> Option<u64> {
        let last = self.state.lock().coordinator.clock.last();
        let ahead_ms = last.unix_ms().saturating_sub(self.now_unix_ms());
        (ahead_ms > self.max_skew_ms).then_some(ahead_ms)
    }

    /// The time for [`Self::step`], in Unix milliseconds.
    pub(crate) fn trusted_ms(&self) -> u64 {
        self.current().trusted_ms()
    }

    /// One step of an operation. `now_ms` must have been read after the event occurred.
    pub(crate) fn step(&self, operation: &mut Operation, now_ms: u64, event: Event) -> Vec<Action> {
        operation.handle(&mut self.state.lock().coordinator, now_ms, event)
    }

    /// Moves an operation to a newer ring document.
    pub(crate) fn move_to(&self, operation: &mut Operation, members: Members) -> Vec<Action> {
        let mut state = self.current();
        let now = state.trusted_ms();
        operation.move_to(&mut state.coordinator, now, members)
    }

    /// Whether the nodes have confirmed the wall clock, and it has not jumped since.
    pub(crate) fn is_confirmed(&self) -> bool {
        self.current().status == WallClockStatus::Confirmed
    }

    /// The jump of this machine's clock for which requests fail, if there is one.
    pub(crate) fn error(&self) -> Option<ClockError> {
        let set_back = self.ahead_of_wall_ms().map(|ahead_ms| ClockError::SetBack { ahead_ms });
        let state = self.current();
        match state.status {
            WallClockStatus::Jumped { projected_ms } => {
                Some(ClockError::Jumped { by_ms: state.wall_ms.wrapping_sub(projected_ms).cast_signed() })
            }
            WallClockStatus::Starting | WallClockStatus::Confirmed => set_back,
        }
    }

    pub(crate) fn reading(&self) -> Reading {
        Reading { wall_ms: self.wall_unix_ms(), monotonic_ms: millis(self.created.elapsed()) }
    }

    /// Records that a majority of the nodes has agreed with the wall clock since `requested_at`.
    pub(crate) fn confirm(&self, requested_at: Reading) {
        if let Some(jumps) = &mut self.state.lock().jumps {
            jumps.confirm(requested_at, self.reading());
        }
        let unmerged = std::mem::take(&mut self.state.lock().unmerged);
        // A reading that fails now was from before a correction.
        let _ = self.observe(unmerged);
    }

    /// Records that no majority agrees, so that requests fail without a wait.
    pub(crate) fn refute(&self) {
        self.awaits_verdict.send_replace(false);
    }

    /// Waits until a jump has been detected on which there is no verdict.
    pub(crate) async fn until_jump(&self) {
        drop(self.awaits_verdict.subscribe().wait_for(|awaits| *awaits).await);
    }

    /// After a jump, waits for the nodes' verdict. So the end of a sleep costs a round trip, and fails nothing.
    pub(crate) async fn until_verdict(&self) {
        if !self.is_confirmed() {
            let mut awaits_verdict = self.awaits_verdict.subscribe();
            // Boxed: it is rare, and the future of every message would be larger for it.
            drop(Box::pin(timeout(VERDICT_TIMEOUT, awaits_verdict.wait_for(|awaits| !awaits))).await);
        }
    }

    /// The state, with a new reading of the wall clock. That is taken under the lock, so that readings are in order.
    fn current(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        let now = self.reading();
        let status = state.jumps.as_ref().map_or(WallClockStatus::Confirmed, |jumps| jumps.check(now));
        let is_jump = |status| matches!(status, WallClockStatus::Jumped { .. });
        if is_jump(status) != is_jump(state.status) {
            self.awaits_verdict.send_replace(is_jump(status));
        }
        (state.wall_ms, state.status) = (now.wall_ms, status);
        state
    }
}

/// A duration in milliseconds, the unit of `register`.
pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// The reason why a node does not confirm this machine's time.
#[derive(Debug, Clone, Copy, thiserror::Error)]
pub(crate) enum ClockFault {
    /// Negative if the node is behind.
    #[error("clock skew: the node's clock differs from this kvfront's by {ahead_ms:+} ms (MAX_CLOCK_SKEW_MS)")]
    Differs { ahead_ms: i64 },
    #[error("clock skew: {0}")]
    SetBack(SetBack),
}

/// A fault of the clocks for which requests fail.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ClockError {
    /// It was ahead and has been corrected. The nodes keep rejecting this kvfront until it restarts.
    #[error(
        "this machine's clock was set back, and versions issued earlier are {ahead_ms} ms ahead of it; restart this kvfront"
    )]
    SetBack { ahead_ms: u64 },
    #[error(
        "clock skew: this machine's clock has jumped by {by_ms} ms, and no majority of the nodes confirms its time"
    )]
    Jumped { by_ms: i64 },
    #[error("clock skew: the clocks of this kvfront and the nodes are too far apart (MAX_CLOCK_SKEW_MS)")]
    Skewed,
    /// Ballots from the future may have been chosen, so no node may forget them.
    #[error(
        "clock skew on too many nodes: {0}; nothing is lost: wait until then, or set the clock forward again by that much and let NTP \
         slew it back; see \"A clock was ahead\" in docs/operations/operations.md"
    )]
    NodesSetBack(SetBack),
    #[error("clock skew: this machine's clock is about {off_ms} ms off those of etcd (MAX_CLOCK_SKEW_MS)")]
    DiffersFromEtcd { off_ms: u64 },
}

impl ClockError {
    /// Its code in `/ready`.
    pub(crate) const fn code(&self) -> &'static str {
        match self {
            Self::SetBack { .. } => OWN_CLOCK_SET_BACK,
            Self::NodesSetBack(_) => CLOCK_SET_BACK,
            Self::Jumped { .. } | Self::Skewed | Self::DiffersFromEtcd { .. } => OWN_CLOCK_DIFFERS,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    const MAX_SKEW_MS: u64 = 500;
    const HOUR_MS: u64 = 3_600_000;
    const NOW_MS: u64 = 1_800_000_000_000;

    fn bench() -> (Clocks, Arc<AtomicU64>) {
        let now_ms = Arc::new(AtomicU64::new(NOW_MS));
        let wall: WallClock = Arc::new({
            let now_ms = Arc::clone(&now_ms);
            move || now_ms.load(Ordering::Relaxed)
        });
        (Clocks::new(MAX_SKEW_MS, Limits::default(), wall), now_ms)
    }

    #[test]
    fn a_wrong_time_at_the_start_leaves_no_trace() {
        let (clocks, now_ms) = bench();
        clocks.require_confirmation();
        now_ms.store(NOW_MS + HOUR_MS, Ordering::Relaxed);
        clocks.observe(HlcTime::from_unix_ms(NOW_MS + HOUR_MS)).unwrap();
        assert_eq!(clocks.tick().unix_ms(), 0);
        now_ms.store(NOW_MS, Ordering::Relaxed);
        clocks.confirm(clocks.reading());
        assert_eq!(clocks.tick().unix_ms(), NOW_MS);
    }

    #[test]
    fn a_jump_is_followed_only_once_it_is_confirmed() {
        let (clocks, now_ms) = bench();
        clocks.require_confirmation();
        clocks.confirm(clocks.reading());
        let later = HlcTime::from_unix_ms(NOW_MS + HOUR_MS);
        now_ms.store(later.unix_ms(), Ordering::Relaxed);
        assert!(!clocks.is_confirmed());
        assert!(clocks.observe(later).is_err(), "the node on the same machine");
        assert!(clocks.tick().unix_ms() < NOW_MS + HOUR_MS / 2);
        clocks.confirm(clocks.reading());
        assert_eq!(clocks.tick(), later);
    }

    #[test]
    fn a_wall_clock_that_was_set_back_is_noticed_and_not_followed() {
        let (clocks, now_ms) = bench();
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
