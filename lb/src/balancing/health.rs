//! The health of one gateway, in atomics, because every request reads it.
//!
//! A gateway is skipped if it refuses connections or does not answer. It can also be skipped for failing answers or
//! failed checks; `backends` makes that decision and limits how many gateways it affects. A gateway that comes back
//! gets its share gradually.

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use service::clock::backoff;

use crate::limits::{CHECKED_SILENT_MAX, EJECT_MAX, EJECT_MIN, RETURN_SHARE_MIN, SILENT_MAX};

/// A special value of `skipped_until_ms`: the gateway is left out until its health checks succeed.
const UNHEALTHY: u64 = u64::MAX;

/// Whether a gateway is skipped.
#[derive(Debug)]
pub(crate) struct Health {
    born: Instant,
    /// When the skip ends, in milliseconds since `born`. 0 = not skipped. May also be [`UNHEALTHY`].
    skipped_until_ms: AtomicU64,
    /// Since when the gateway has owed an answer, in milliseconds since `born`. 0 = it owes none.
    silent_since_ms: AtomicU64,
    /// When it last passed a health check, in milliseconds since `born`.
    passed_ms: AtomicU64,
    failures: AtomicU32,
    /// Errors in a row.
    errors: AtomicU32,
    /// It is skipped for its errors, so accepting a connection does not end the skip.
    judged: AtomicBool,
    /// When it came back, in milliseconds since `born`. 0 = it has its full share.
    returned_ms: AtomicU64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    Healthy,
    /// The skip is over, or the gateway was just found silent: one request may try it.
    Due,
    Skipped,
}

impl Health {
    pub(crate) fn new(born: Instant) -> Self {
        Self {
            born,
            skipped_until_ms: AtomicU64::new(0),
            silent_since_ms: AtomicU64::new(0),
            passed_ms: AtomicU64::new(0),
            failures: AtomicU32::new(0),
            errors: AtomicU32::new(0),
            judged: AtomicBool::new(false),
            returned_ms: AtomicU64::new(0),
        }
    }

    pub(crate) fn state(&self, now: Instant) -> State {
        match self.skipped_until_ms.load(Ordering::Relaxed) {
            0 if !self.is_silent(now) => State::Healthy,
            until if until <= self.ms(now) => State::Due,
            _ => State::Skipped,
        }
    }

    /// Claims the single trial request of a gateway that is due. Other requests skip the gateway until that trial must
    /// be over.
    pub(crate) fn claim(&self, now: Instant) -> bool {
        let until = self.skipped_until_ms.load(Ordering::Relaxed);
        let next = self.ms(now + EJECT_MAX);
        self.state(now) == State::Due
            && self
                .skipped_until_ms
                .compare_exchange(until, next, Ordering::Relaxed, Ordering::Relaxed)
                .is_ok()
    }

    /// Notes a failure. Returns true if it starts or extends a skip. If many requests fail together, only the first
    /// counts.
    pub(crate) fn failed(&self, now: Instant, probe: bool) -> bool {
        let before = self.skipped_until_ms.load(Ordering::Relaxed);
        if before == UNHEALTHY || (!probe && self.state(now) == State::Skipped) {
            return false;
        }
        let failures = self.failures.fetch_add(1, Ordering::Relaxed);
        let pause = backoff::delay(EJECT_MIN, EJECT_MAX, failures);
        let until = self.ms(now + pause).max(1);
        // The swap fails if another request has just set the same time or a later one.
        let _ = self
            .skipped_until_ms
            .compare_exchange(before, until, Ordering::Relaxed, Ordering::Relaxed);
        true
    }

    pub(crate) fn asked(&self, now: Instant) {
        // Only the first request after an answer sets the time. Usually it is already set.
        if self.silent_since_ms.load(Ordering::Relaxed) == 0 {
            self.silent_since_ms.store(self.ms(now).max(1), Ordering::Relaxed);
        }
    }

    pub(crate) fn is_silent(&self, now: Instant) -> bool {
        let since = self.silent_since_ms.load(Ordering::Relaxed);
        let age = |ms| Duration::from_millis(self.ms(now).saturating_sub(ms));
        since != 0
            && age(since) > SILENT_MAX
            && (age(self.passed_ms.load(Ordering::Relaxed)) > SILENT_MAX || age(since) > CHECKED_SILENT_MAX)
    }

    /// Notes a good health check, which shows that it is not frozen.
    pub(crate) fn passed_check(&self, now: Instant) {
        self.passed_ms.store(self.ms(now), Ordering::Relaxed);
    }

    /// Notes that it accepted a connection. This does not end a silence: the kernel accepts connections for a frozen
    /// process too.
    pub(crate) fn connected(&self, now: Instant) {
        if !self.is_silent(now) && !self.judged.load(Ordering::Relaxed) {
            self.well(now);
        }
    }

    /// Notes an answer that is not an error.
    pub(crate) fn succeeded(&self, now: Instant) {
        self.silent_since_ms.store(0, Ordering::Relaxed);
        if self.errors.load(Ordering::Relaxed) != 0 {
            self.errors.store(0, Ordering::Relaxed);
        }
        self.well(now);
    }

    /// Notes an answer with an error. Returns the number of errors in a row.
    pub(crate) fn answered_badly(&self, now: Instant) -> u32 {
        self.responded(now);
        self.erred()
    }

    /// Notes an answer that shows only that the gateway is alive.
    pub(crate) fn responded(&self, now: Instant) {
        self.silent_since_ms.store(0, Ordering::Relaxed);
        self.connected(now);
    }

    /// Notes a failed request. Returns the number of errors in a row.
    pub(crate) fn erred(&self) -> u32 {
        self.errors.fetch_add(1, Ordering::Relaxed).saturating_add(1)
    }

    /// Whether its latest result was not an error.
    pub(crate) fn is_clean(&self) -> bool {
        self.errors.load(Ordering::Relaxed) == 0
    }

    /// Skips the gateway for its errors until a trial request succeeds.
    pub(crate) fn eject(&self, now: Instant) {
        self.judged.store(true, Ordering::Relaxed);
        self.failed(now, false);
    }

    /// The share of its turns that a returning gateway takes. `None` if it takes all of them.
    pub(crate) fn share(&self, now: Instant, slow_start: Duration) -> Option<f32> {
        let since = self.returned_ms.load(Ordering::Relaxed);
        if since == 0 {
            return None;
        }
        let passed = Duration::from_millis(self.ms(now).saturating_sub(since));
        if passed >= slow_start {
            self.returned_ms.store(0, Ordering::Relaxed);
            return None;
        }
        Some((passed.as_secs_f32() / slow_start.as_secs_f32()).max(RETURN_SHARE_MIN))
    }

    /// Leaves the gateway out after failed checks. Returns true if it was not left out before.
    pub(crate) fn mark_unhealthy(&self) -> bool {
        self.skipped_until_ms.swap(UNHEALTHY, Ordering::Relaxed) != UNHEALTHY
    }

    pub(crate) fn is_put_out(&self) -> bool {
        self.skipped_until_ms.load(Ordering::Relaxed) == UNHEALTHY
    }

    /// Whether it is skipped for its answers or its health checks.
    pub(crate) fn is_left_out(&self) -> bool {
        self.is_put_out() || self.judged.load(Ordering::Relaxed)
    }

    /// Ends the state set by [`Self::mark_unhealthy`]. Returns true if it was set.
    pub(crate) fn mark_healthy(&self, now: Instant) -> bool {
        let was_out = self.is_put_out() && self.end_skip(UNHEALTHY, now);
        if was_out {
            self.errors.store(0, Ordering::Relaxed);
            self.silent_since_ms.store(0, Ordering::Relaxed);
        }
        was_out
    }

    fn well(&self, now: Instant) {
        let until = self.skipped_until_ms.load(Ordering::Relaxed);
        // A late answer to an earlier request must not bring back a gateway that the health checks have left out.
        if until != 0 && until != UNHEALTHY {
            self.end_skip(until, now);
        }
    }

    fn end_skip(&self, until: u64, now: Instant) -> bool {
        let ended = self
            .skipped_until_ms
            .compare_exchange(until, 0, Ordering::Relaxed, Ordering::Relaxed)
            .is_ok();
        if ended {
            self.failures.store(0, Ordering::Relaxed);
            self.judged.store(false, Ordering::Relaxed);
            self.returned_ms.store(self.ms(now).max(1), Ordering::Relaxed);
        }
        ended
    }

    fn ms(&self, at: Instant) -> u64 {
        u64::try_from(at.saturating_duration_since(self.born).as_millis()).unwrap_or(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skipping_never_lasts_longer_than_the_most() {
        let health = Health::new(Instant::now());
        let mut now = health.born;
        for _ in 0..100 {
            assert!(health.failed(now, true));
            now += EJECT_MAX;
            assert_eq!(health.state(now), State::Due);
        }
    }

    #[test]
    fn one_that_comes_back_gets_its_share_little_by_little() {
        let (health, slow_start) = (Health::new(Instant::now()), Duration::from_secs(10));
        let mut now = health.born + Duration::from_secs(1);
        assert_eq!(health.share(now, slow_start), None, "a new one has all of it");
        health.failed(now, false);
        now += EJECT_MIN;
        health.succeeded(now);
        assert_eq!(health.share(now, slow_start), Some(RETURN_SHARE_MIN));
        now += slow_start / 2;
        assert!(
            health
                .share(now, slow_start)
                .is_some_and(|share| (share - 0.5).abs() < 0.01)
        );
        health.succeeded(now);
        now += slow_start / 2;
        assert_eq!(
            health.share(now, slow_start),
            None,
            "further answers do not begin it anew"
        );
        health.failed(now, false);
        health.succeeded(now);
        assert_eq!(health.share(now, Duration::ZERO), None, "unless that is turned off");
    }

    #[test]
    fn one_skipped_for_its_errors_comes_back_by_an_answer_only() {
        let health = Health::new(Instant::now());
        let now = health.born + Duration::from_secs(1);
        assert_eq!((health.answered_badly(now), health.erred()), (1, 2));
        assert!(!health.is_clean());
        health.eject(now);
        health.connected(now);
        assert_eq!(health.answered_badly(now), 3);
        assert_eq!(health.state(now), State::Skipped);
        let later = now + EJECT_MIN;
        assert!(health.claim(later), "one request tries it");
        assert_eq!(health.answered_badly(later), 4);
        assert_eq!(
            health.state(later + EJECT_MIN),
            State::Skipped,
            "and it is given longer"
        );
        health.succeeded(later + EJECT_MAX);
        assert_eq!(health.state(later + EJECT_MAX), State::Healthy);
        assert!(health.is_clean());
    }

    #[test]
    fn one_put_out_by_the_checks_comes_back_by_them_only() {
        let health = Health::new(Instant::now());
        let now = health.born + Duration::from_secs(1);
        assert!(health.mark_unhealthy() && !health.mark_unhealthy());
        health.succeeded(now);
        health.connected(now);
        assert!(!health.failed(now, true), "it is skipped already");
        let later = now + EJECT_MAX * 100;
        assert_eq!(health.state(later), State::Skipped);
        assert!(!health.claim(later));
        assert!(health.mark_healthy(later) && !health.mark_healthy(later));
        assert_eq!(health.state(later), State::Healthy);
        assert!(health.share(later, Duration::from_secs(10)).is_some());
    }

    #[test]
    fn one_that_passes_its_checks_is_slow_and_not_frozen() {
        let born = Instant::now();
        let at = |sec| born + Duration::from_secs(sec);
        for (passed, now, is_silent) in [
            (1, 5, true),
            (4, 5, false),
            (4, 8, true),
            (10, 11, false),
            (12, 13, true),
        ] {
            let health = Health::new(born);
            health.asked(at(1));
            health.passed_check(at(passed));
            assert_eq!(
                health.is_silent(at(now)),
                is_silent,
                "passed at {passed} s, now {now} s"
            );
        }
    }
}
