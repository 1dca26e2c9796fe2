//! The health of one gateway, in atomics, because every request reads it.
//!
//! An ejected gateway gets no requests until its backoff is over. Then one request, the probe, tests it. A gateway is
//! ejected if it refuses connections or is silent, that is, has requests but sends no response. It can also be ejected
//! for error responses or failed health checks; `backends` makes that decision and limits how many gateways it affects.
//! A recovered gateway gets its share gradually (slow start).

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use service::clock::backoff;

use crate::limits::{CHECKED_SILENT_MAX, EJECT_MAX, EJECT_MIN, SILENT_MAX, SLOW_START_SHARE_MIN};

/// A special value of `ejected_until_ms`: the gateway is ejected until its health checks succeed.
const UNHEALTHY: u64 = u64::MAX;

/// Whether a gateway is ejected.
#[derive(Debug)]
pub(crate) struct Health {
    created: Instant,
    /// When the ejection ends, in milliseconds since `created`. 0 = not ejected. May also be [`UNHEALTHY`].
    ejected_until_ms: AtomicU64,
    /// When the first request after its last response was sent, in milliseconds since `created`. 0 = there is no such
    /// request.
    silent_since_ms: AtomicU64,
    /// When it last passed a health check, in milliseconds since `created`.
    check_passed_ms: AtomicU64,
    /// Failures since it was last healthy, which determine the backoff.
    failures: AtomicU32,
    /// Errors in a row.
    errors: AtomicU32,
    /// It is ejected for its errors or as a wrong peer, so accepting a connection does not end the ejection.
    ejected_for_responses: AtomicBool,
    /// When it recovered, in milliseconds since `created`. 0 = it has its full share.
    returned_ms: AtomicU64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    Healthy,
    /// The ejection is over, or the gateway was just found silent: one request may probe it.
    ProbeDue,
    Ejected,
}

impl Health {
    pub(crate) fn new(created: Instant) -> Self {
        Self {
            created,
            ejected_until_ms: AtomicU64::new(0),
            silent_since_ms: AtomicU64::new(0),
            check_passed_ms: AtomicU64::new(0),
            failures: AtomicU32::new(0),
            errors: AtomicU32::new(0),
            ejected_for_responses: AtomicBool::new(false),
            returned_ms: AtomicU64::new(0),
        }
    }

    pub(crate) fn state(&self, now: Instant) -> State {
        match self.ejected_until_ms.load(Ordering::Relaxed) {
            0 if !self.is_silent(now) => State::Healthy,
            until if until <= self.ms(now) => State::ProbeDue,
            _ => State::Ejected,
        }
    }

    /// Claims the single probe of a gateway that is due. Other requests avoid the gateway for `EJECT_MAX`, unless the
    /// probe ends sooner.
    pub(crate) fn claim_probe(&self, now: Instant) -> bool {
        let until = self.ejected_until_ms.load(Ordering::Relaxed);
        let next = self.ms(now + EJECT_MAX);
        self.state(now) == State::ProbeDue
            && self.ejected_until_ms.compare_exchange(until, next, Ordering::Relaxed, Ordering::Relaxed).is_ok()
    }

    /// Ejects the gateway with exponential backoff. Returns true if that starts or extends an ejection. If many
    /// requests fail together, only the first counts.
    pub(crate) fn back_off(&self, now: Instant, probe: bool) -> bool {
        let before = self.ejected_until_ms.load(Ordering::Relaxed);
        if before == UNHEALTHY || (!probe && self.state(now) == State::Ejected) {
            return false;
        }
        let failures = self.failures.fetch_add(1, Ordering::Relaxed);
        let pause = backoff::delay(EJECT_MIN, EJECT_MAX, failures);
        let until = self.ms(now + pause).max(1);
        // The swap fails if another request has just set the same time or a later one.
        let _ = self.ejected_until_ms.compare_exchange(before, until, Ordering::Relaxed, Ordering::Relaxed);
        true
    }

    /// Starts the time until the gateway counts as silent, unless it is already running.
    pub(crate) fn record_request(&self, now: Instant) {
        // Only the first request after a response sets the time. Usually it is already set.
        if self.silent_since_ms.load(Ordering::Relaxed) == 0 {
            self.silent_since_ms.store(self.ms(now).max(1), Ordering::Relaxed);
        }
    }

    /// Whether a request has had no response for `SILENT_MAX`, or for `CHECKED_SILENT_MAX` while health checks pass.
    pub(crate) fn is_silent(&self, now: Instant) -> bool {
        let since = self.silent_since_ms.load(Ordering::Relaxed);
        let age = |ms| Duration::from_millis(self.ms(now).saturating_sub(ms));
        since != 0
            && age(since) > SILENT_MAX
            && (age(self.check_passed_ms.load(Ordering::Relaxed)) > SILENT_MAX || age(since) > CHECKED_SILENT_MAX)
    }

    /// Records a passed health check, which shows that it is not frozen.
    pub(crate) fn record_passed_check(&self, now: Instant) {
        self.check_passed_ms.store(self.ms(now), Ordering::Relaxed);
    }

    /// Records that it accepted a connection. This does not end a silence: the kernel accepts connections for a frozen
    /// process too.
    pub(crate) fn record_connect(&self, now: Instant) {
        if !self.is_silent(now) && !self.ejected_for_responses.load(Ordering::Relaxed) {
            self.recover(now);
        }
    }

    /// Records a response that is not an error.
    pub(crate) fn record_success(&self, now: Instant) {
        self.silent_since_ms.store(0, Ordering::Relaxed);
        if self.errors.load(Ordering::Relaxed) != 0 {
            self.errors.store(0, Ordering::Relaxed);
        }
        self.recover(now);
    }

    /// Records a response with an error. Returns the number of errors in a row.
    pub(crate) fn record_error_response(&self, now: Instant) -> u32 {
        self.record_alive(now);
        self.record_error()
    }

    /// Records a response that shows only that the gateway is alive.
    pub(crate) fn record_alive(&self, now: Instant) {
        self.silent_since_ms.store(0, Ordering::Relaxed);
        self.record_connect(now);
    }

    /// Records a failed request. Returns the number of errors in a row.
    pub(crate) fn record_error(&self) -> u32 {
        self.errors.fetch_add(1, Ordering::Relaxed).saturating_add(1)
    }

    /// Whether its latest result was not an error.
    pub(crate) fn has_no_errors(&self) -> bool {
        self.errors.load(Ordering::Relaxed) == 0
    }

    /// Ejects the gateway until a probe succeeds.
    pub(crate) fn eject(&self, now: Instant) {
        self.ejected_for_responses.store(true, Ordering::Relaxed);
        self.back_off(now, false);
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
        Some((passed.as_secs_f32() / slow_start.as_secs_f32()).max(SLOW_START_SHARE_MIN))
    }

    /// Ejects the gateway after failed checks. Returns true if it was not ejected before.
    pub(crate) fn mark_unhealthy(&self) -> bool {
        self.ejected_until_ms.swap(UNHEALTHY, Ordering::Relaxed) != UNHEALTHY
    }

    pub(crate) fn is_unhealthy(&self) -> bool {
        self.ejected_until_ms.load(Ordering::Relaxed) == UNHEALTHY
    }

    /// Whether it is ejected for its responses or its health checks. `backends` limits the number of such gateways.
    pub(crate) fn is_excluded(&self) -> bool {
        self.is_unhealthy() || self.ejected_for_responses.load(Ordering::Relaxed)
    }

    /// Ends the state set by [`Self::mark_unhealthy`]. Returns true if it was set.
    pub(crate) fn mark_healthy(&self, now: Instant) -> bool {
        let was_unhealthy = self.is_unhealthy() && self.end_ejection(UNHEALTHY, now);
        if was_unhealthy {
            self.errors.store(0, Ordering::Relaxed);
            self.silent_since_ms.store(0, Ordering::Relaxed);
        }
        was_unhealthy
    }

    /// Ends an ejection, except one for failed health checks.
    fn recover(&self, now: Instant) {
        let until = self.ejected_until_ms.load(Ordering::Relaxed);
        // A late response to an earlier request must not bring back a gateway that the health checks have ejected.
        if until != 0 && until != UNHEALTHY {
            self.end_ejection(until, now);
        }
    }

    fn end_ejection(&self, until: u64, now: Instant) -> bool {
        let ended = self.ejected_until_ms.compare_exchange(until, 0, Ordering::Relaxed, Ordering::Relaxed).is_ok();
        if ended {
            self.failures.store(0, Ordering::Relaxed);
            self.ejected_for_responses.store(false, Ordering::Relaxed);
            self.returned_ms.store(self.ms(now).max(1), Ordering::Relaxed);
        }
        ended
    }

    fn ms(&self, at: Instant) -> u64 {
        u64::try_from(at.saturating_duration_since(self.created).as_millis()).unwrap_or(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ejection_never_exceeds_the_maximum() {
        let health = Health::new(Instant::now());
        let mut now = health.created;
        for _ in 0..100 {
            assert!(health.back_off(now, true));
            now += EJECT_MAX;
            assert_eq!(health.state(now), State::ProbeDue);
        }
    }

    #[test]
    fn a_recovered_backend_ramps_up_to_its_full_share() {
        let (health, slow_start) = (Health::new(Instant::now()), Duration::from_secs(10));
        let mut now = health.created + Duration::from_secs(1);
        assert_eq!(health.share(now, slow_start), None, "a new backend has its full share");
        health.back_off(now, false);
        now += EJECT_MIN;
        health.record_success(now);
        assert_eq!(health.share(now, slow_start), Some(SLOW_START_SHARE_MIN));
        now += slow_start / 2;
        assert!(health.share(now, slow_start).is_some_and(|share| (share - 0.5).abs() < 0.01));
        health.record_success(now);
        now += slow_start / 2;
        assert_eq!(health.share(now, slow_start), None, "further responses do not restart the slow start");
        health.back_off(now, false);
        health.record_success(now);
        assert_eq!(health.share(now, Duration::ZERO), None, "unless that is turned off");
    }

    #[test]
    fn only_a_successful_response_ends_an_ejection_for_errors() {
        let health = Health::new(Instant::now());
        let now = health.created + Duration::from_secs(1);
        assert_eq!((health.record_error_response(now), health.record_error()), (1, 2));
        assert!(!health.has_no_errors());
        health.eject(now);
        health.record_connect(now);
        assert_eq!(health.record_error_response(now), 3);
        assert_eq!(health.state(now), State::Ejected);
        let later = now + EJECT_MIN;
        assert!(health.claim_probe(later), "one request probes it");
        assert_eq!(health.record_error_response(later), 4);
        assert_eq!(health.state(later + EJECT_MIN), State::Ejected, "the backoff has doubled");
        health.record_success(later + EJECT_MAX);
        assert_eq!(health.state(later + EJECT_MAX), State::Healthy);
        assert!(health.has_no_errors());
    }

    #[test]
    fn only_health_checks_restore_an_unhealthy_backend() {
        let health = Health::new(Instant::now());
        let now = health.created + Duration::from_secs(1);
        assert!(health.mark_unhealthy() && !health.mark_unhealthy());
        health.record_success(now);
        health.record_connect(now);
        assert!(!health.back_off(now, true), "it is already ejected");
        let later = now + EJECT_MAX * 100;
        assert_eq!(health.state(later), State::Ejected);
        assert!(!health.claim_probe(later));
        assert!(health.mark_healthy(later) && !health.mark_healthy(later));
        assert_eq!(health.state(later), State::Healthy);
        assert!(health.share(later, Duration::from_secs(10)).is_some());
    }

    #[test]
    fn passed_health_checks_extend_the_silence_limit() {
        let created = Instant::now();
        let at = |sec| created + Duration::from_secs(sec);
        for (passed, now, is_silent) in [(1, 5, true), (4, 5, false), (4, 8, true), (10, 11, false), (12, 13, true)] {
            let health = Health::new(created);
            health.record_request(at(1));
            health.record_passed_check(at(passed));
            assert_eq!(health.is_silent(at(now)), is_silent, "passed at {passed} s, now {now} s");
        }
    }
}
