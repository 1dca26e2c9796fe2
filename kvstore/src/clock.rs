//! The node's hybrid logical clock, over a wall clock that is passed in.

use std::sync::Arc;

use kv_http::SetBack;
use parking_lot::Mutex;
use register::paxos::ballot::{Clock, SkewError};
use register::{Ballot, HlcTime};
use service::clock::WallClock;

/// A node's clock. Clones share it.
#[derive(Clone)]
pub(crate) struct NodeClock {
    wall: WallClock,
    max_skew_ms: u64,
    clock: Arc<Mutex<Clock>>,
}

impl std::fmt::Debug for NodeClock {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NodeClock").field("clock", &*self.clock.lock()).finish_non_exhaustive()
    }
}

impl NodeClock {
    /// A clock that stamps `incarnation` into its ballots and resumes above what was stored before.
    #[must_use]
    pub(crate) fn new(incarnation: u64, max_skew_ms: u64, resume_above: HlcTime, wall: WallClock) -> Self {
        Self { wall, max_skew_ms, clock: Arc::new(Mutex::new(Clock::new(incarnation, max_skew_ms, resume_above))) }
    }

    /// Unix milliseconds of the wall clock.
    #[must_use]
    pub(crate) fn now_unix_ms(&self) -> u64 {
        (self.wall)()
    }

    /// A reading to put into a response. It is not below the wall clock, nor below any ballot the node has accepted, promised or drawn.
    /// Several responses may carry the same reading.
    ///
    /// The wall clock's part of the reading is not stored, neither in memory nor on disk. So a wrong wall clock leaves no trace once it is
    /// corrected. The node itself orders nothing by these readings.
    #[must_use]
    pub(crate) fn read(&self) -> HlcTime {
        let now = HlcTime::from_unix_ms(self.now_unix_ms());
        now.max(self.last())
    }

    /// The incarnation stamped into ballots.
    #[cfg(test)]
    pub(crate) fn incarnation(&self) -> u64 {
        self.clock.lock().incarnation()
    }

    /// Stamps another incarnation into ballots from here on. The readings continue.
    pub(crate) fn set_incarnation(&self, incarnation: u64) {
        let mut clock = self.clock.lock();
        *clock = Clock::new(incarnation, self.max_skew_ms, clock.last());
    }

    /// How far ahead of the wall clock another clock may be, in milliseconds.
    #[must_use]
    pub(crate) fn max_skew_ms(&self) -> u64 {
        self.max_skew_ms
    }

    /// The highest reading drawn or merged so far.
    #[must_use]
    pub(crate) fn last(&self) -> HlcTime {
        self.clock.lock().last()
    }

    /// The lead over the wall clock, if coordinators reject this node for it.
    pub(crate) fn set_back(&self) -> Option<SetBack> {
        SetBack::detect(self.last().unix_ms(), self.now_unix_ms(), self.max_skew_ms)
    }

    /// Forgets all readings. Only for a node with a new incarnation and no records.
    pub(crate) fn reset(&self) {
        let mut clock = self.clock.lock();
        *clock = Clock::new(clock.incarnation(), self.max_skew_ms, HlcTime::ZERO);
    }

    /// Merges a sender's clock.
    ///
    /// # Errors
    /// When it is further ahead of the wall clock than the skew bound. Nothing is merged then.
    pub(crate) fn observe(&self, other: HlcTime) -> Result<(), SkewError> {
        let now_unix_ms = self.now_unix_ms();
        self.clock.lock().observe(other, now_unix_ms)
    }

    /// A ballot above everything seen.
    #[must_use]
    pub(crate) fn ballot(&self) -> Ballot {
        let now_unix_ms = self.now_unix_ms();
        self.clock.lock().ballot(now_unix_ms)
    }

    /// A ballot that is also above `other`.
    ///
    /// # Errors
    /// When `other` is further ahead of the wall clock than the skew bound.
    pub(crate) fn ballot_above(&self, other: Ballot) -> Result<Ballot, SkewError> {
        let now_unix_ms = self.now_unix_ms();
        self.clock.lock().ballot_above(other, now_unix_ms)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    const MAX_SKEW_MS: u64 = 500;
    const HOUR_MS: u64 = 3_600_000;
    const NOW_MS: u64 = 1_800_000_000_000;

    /// A clock that resumes above `resume_above`, with its wall clock.
    fn bench(resume_above: HlcTime) -> (NodeClock, Arc<AtomicU64>) {
        let now_ms = Arc::new(AtomicU64::new(NOW_MS));
        let wall: WallClock = Arc::new({
            let now_ms = Arc::clone(&now_ms);
            move || now_ms.load(Ordering::Relaxed)
        });
        (NodeClock::new(7, MAX_SKEW_MS, resume_above, wall), now_ms)
    }

    #[test]
    fn a_wall_clock_that_was_ahead_is_forgotten_once_it_is_corrected() {
        let (clock, now_ms) = bench(HlcTime::ZERO);
        let coordinator = HlcTime::from_unix_ms(NOW_MS + 400);
        clock.observe(coordinator).unwrap();
        now_ms.store(NOW_MS + HOUR_MS, Ordering::Relaxed);
        assert_eq!(clock.read(), HlcTime::from_unix_ms(NOW_MS + HOUR_MS));
        assert_eq!(clock.last(), coordinator, "which is what goes to the disk");
        now_ms.store(NOW_MS, Ordering::Relaxed);
        assert_eq!(clock.read(), coordinator);
        now_ms.store(NOW_MS + 401, Ordering::Relaxed);
        assert_eq!(clock.read(), HlcTime::from_unix_ms(NOW_MS + 401));
    }

    #[test]
    fn the_reported_time_is_never_below_an_accepted_one() {
        let stored = HlcTime::from_unix_ms(NOW_MS + 300);
        let (clock, now_ms) = bench(stored);
        assert_eq!(clock.read(), stored);
        let merged = stored.next();
        clock.observe(merged).unwrap();
        clock.observe(HlcTime::from_unix_ms(NOW_MS)).unwrap();
        assert_eq!(clock.read(), merged);
        now_ms.store(NOW_MS - HOUR_MS, Ordering::Relaxed);
        assert_eq!(clock.read(), merged, "whatever the wall clock does");
        clock.set_incarnation(8);
        assert_eq!(clock.read(), merged);
    }

    #[test]
    fn ballots_of_its_own_are_never_drawn_twice() {
        let (clock, now_ms) = bench(HlcTime::ZERO);
        now_ms.store(NOW_MS + HOUR_MS, Ordering::Relaxed);
        let first = clock.ballot();
        assert_eq!(first.time, HlcTime::from_unix_ms(NOW_MS + HOUR_MS));
        now_ms.store(NOW_MS, Ordering::Relaxed);
        assert_eq!(clock.read(), first.time, "a stored change may carry it");
        assert!(clock.ballot() > first);
    }
}
