//! Retries of KV calls, so that the crash of one kvstore, or a stalled disk, does not fail requests.
//!
//! Use them only for operations that may be repeated even after an unknown outcome.

use std::future::Future;
use std::time::Duration;

use futures_util::future::BoxFuture;
use kv_client::KvError;
use rand::RngExt;
use service::clock::backoff;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

/// No attempt starts later than this after the request began.
pub(crate) const RETRY_FOR: Duration = Duration::from_millis(1_500);
/// The deadline of a request, whatever the KV does.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_millis(2_000);
/// The latest deadline of a request with a [`Budget::extendable`].
pub(crate) const EXTENDED_TIMEOUT: Duration = Duration::from_secs(10);
/// Mean first pause between attempts. It doubles each time. Jitter of ±50 % separates racing requests.
const FIRST_PAUSE: Duration = Duration::from_millis(20);
/// Longest pause between attempts.
const PAUSE_MAX: Duration = Duration::from_millis(200);
/// Longest pause after [`REQUEST_TIMEOUT`], when many requests may wait for a busy KV.
const EXTENDED_PAUSE_MAX: Duration = Duration::from_millis(500);
/// Attempts in progress in this process. Each needs a connection to kvfront, which doubles the memory of a waiting request.
const ATTEMPTS_MAX: usize = 512;
/// Further attempts for operators' actions, so that a stop never waits behind orders and reports.
const URGENT_ATTEMPTS_MAX: usize = 128;

static ATTEMPTS: Semaphore = Semaphore::const_new(ATTEMPTS_MAX);
static URGENT_ATTEMPTS: Semaphore = Semaphore::const_new(URGENT_ATTEMPTS_MAX);

/// Checks whether the KV is alive, even if slow. As long as it is, waiting can help.
pub(crate) type IsAlive<'a> = dyn Fn() -> BoxFuture<'a, bool> + Send + Sync + 'a;

/// The time that one request may spend on retries, shared by all its KV calls.
#[derive(Clone, Copy)]
pub(crate) struct Budget<'a> {
    start: Instant,
    /// Set only for an extendable budget.
    is_alive: Option<&'a IsAlive<'a>>,
    permits: &'a Semaphore,
}

/// The error after the last attempt.
#[derive(Debug)]
pub(crate) struct RetryError {
    /// The last attempt's error.
    pub(crate) error: KvError,
    /// Whether some attempt may have taken effect.
    pub(crate) outcome_unknown: bool,
}

impl<'a> Budget<'a> {
    /// A budget that starts now.
    pub(crate) fn start() -> Self {
        Self { start: Instant::now(), is_alive: None, permits: &ATTEMPTS }
    }

    /// A budget that starts now, for an operator's action.
    pub(crate) fn urgent() -> Self {
        Self { permits: &URGENT_ATTEMPTS, ..Self::start() }
    }

    /// A budget that starts now and lasts up to [`EXTENDED_TIMEOUT`] as long as the KV is alive. If the KV is not
    /// alive, the request fails as early as with a normal budget.
    pub(crate) fn extendable(is_alive: &'a IsAlive<'a>) -> Self {
        Self { is_alive: Some(is_alive), ..Self::start() }
    }

    /// Repeats `attempt` after transient errors, until it succeeds or the time is up.
    pub(crate) async fn run<T, F, Fut>(self, mut attempt: F) -> Result<T, RetryError>
    where
        F: FnMut() -> Fut,
        Fut: Future<Output = Result<T, KvError>>,
    {
        let mut outcome_unknown = false;
        let mut pause = FIRST_PAUSE;
        let mut until = if self.is_alive.is_some() {
            // With an extendable budget each call gets the full time again, because the call before it has just
            // succeeded.
            self.at_most(Instant::now() + REQUEST_TIMEOUT)
        } else {
            self.start + REQUEST_TIMEOUT
        };
        loop {
            let error = match self.attempt_once(until, &mut attempt).await {
                Ok(value) => return Ok(value),
                Err(error) => error,
            };
            outcome_unknown |= error.is_outcome_unknown();
            let is_transient = error.is_outage();
            let next = pause.mul_f64(rand::rng().random_range(0.5..=1.5));
            let is_time_up = Instant::now() + next + (REQUEST_TIMEOUT - RETRY_FOR) >= until;
            let later = match (is_transient, is_time_up) {
                (false, _) => None,
                (true, false) => Some(until),
                (true, true) => self.extended_deadline(next).await,
            };
            let Some(later) = later else {
                return Err(RetryError { error, outcome_unknown });
            };
            until = later;
            sleep(next).await;
            let is_early = self.start.elapsed() < REQUEST_TIMEOUT;
            pause = backoff::delay(pause, if is_early { PAUSE_MAX } else { EXTENDED_PAUSE_MAX }, 1);
        }
    }

    /// The new deadline of an extendable budget, if there is time for another attempt after this pause.
    async fn extended_deadline(&self, pause: Duration) -> Option<Instant> {
        let later = self.at_most(Instant::now() + REQUEST_TIMEOUT);
        let has_time = later > Instant::now() + pause + (REQUEST_TIMEOUT - RETRY_FOR);
        (has_time && self.is_alive?().await).then_some(later)
    }

    fn at_most(&self, until: Instant) -> Instant {
        until.min(self.start + EXTENDED_TIMEOUT)
    }

    /// Makes one attempt, if it gets a permit early enough before `until`.
    async fn attempt_once<T, Fut>(self, until: Instant, attempt: impl FnOnce() -> Fut) -> Result<T, KvError>
    where
        Fut: Future<Output = Result<T, KvError>>,
    {
        let Ok(_permit) = timeout_at(until - (REQUEST_TIMEOUT - RETRY_FOR), self.permits.acquire()).await else {
            let detail = "too many earlier calls are still waiting for the KV".to_owned();
            return Err(KvError::Unavailable { detail });
        };
        tokio::select! {
            biased;
            // Boxed, so that a request without a permit does not hold the attempt's memory.
            result = Box::pin(attempt()) => result,
            until = self.overdue(until) => {
                let detail = format!("the KV did not respond within {} ms", (until - self.start).as_millis());
                Err(KvError::Unknown { detail })
            }
        }
    }

    /// Waits for the deadline of an attempt, and returns it. An extendable budget moves it while the KV is alive: kvfront goes on with
    /// a cancelled attempt, so the next one would only queue behind it.
    async fn overdue(self, mut until: Instant) -> Instant {
        loop {
            sleep_until(until).await;
            match self.extended_deadline(Duration::ZERO).await {
                Some(later) => until = later,
                None => return until,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    fn unavailable() -> KvError {
        KvError::Unavailable { detail: "1 of 3".to_owned() }
    }

    #[tokio::test(start_paused = true)]
    async fn transient_errors_are_retried_until_the_deadline() {
        let tries = Cell::new(0);
        let result = Budget::start()
            .run(|| {
                tries.set(tries.get() + 1);
                let result = if tries.get() < 3 { Err(unavailable()) } else { Ok(tries.get()) };
                async move { result }
            })
            .await;
        assert_eq!(result.unwrap(), 3);

        let start = Instant::now();
        let failure = Budget::start().run(|| async { Err::<(), _>(unavailable()) }).await.unwrap_err();
        assert!(!failure.outcome_unknown && failure.error.is_retryable());
        assert!(start.elapsed() <= Duration::from_millis(1_500));

        let start = Instant::now();
        let failure = Budget::start().run(std::future::pending::<Result<(), KvError>>).await.unwrap_err();
        assert!(failure.outcome_unknown);
        assert!(start.elapsed() <= Duration::from_millis(2_001));
    }

    #[tokio::test(start_paused = true)]
    async fn a_permanent_error_is_not_retried() {
        let tries = Cell::new(0);
        let failure = Budget::start()
            .run(|| {
                tries.set(tries.get() + 1);
                async { Err::<(), _>(KvError::Rejected { status: 413, detail: String::new() }) }
            })
            .await
            .unwrap_err();
        assert_eq!(tries.get(), 1);
        assert!(!failure.outcome_unknown);
    }

    #[tokio::test(start_paused = true)]
    async fn an_attempt_without_a_permit_is_not_sent() {
        let (permits, until) = (Semaphore::new(1), Instant::now() + REQUEST_TIMEOUT);
        let hang = || {
            Budget { permits: &permits, ..Budget::start() }
                .attempt_once(until, std::future::pending::<Result<(), KvError>>)
        };
        let (sent, queued) = tokio::join!(hang(), hang());
        assert!(matches!(sent, Err(KvError::Unknown { .. })));
        assert!(matches!(queued, Err(KvError::Unavailable { .. })));
    }

    #[test]
    fn an_operator_s_action_does_not_share_the_permits_of_other_requests() {
        assert!(!std::ptr::eq(Budget::urgent().permits, Budget::start().permits));
    }

    /// Sends a request with an extendable budget to a KV that is alive for `alive_for` and works again after `recovers_after`.
    /// Returns the duration and the result.
    async fn run_extendable(alive_for: Duration, recovers_after: Duration) -> (Duration, Result<(), RetryError>) {
        let start = Instant::now();
        let is_alive = move || -> BoxFuture<'_, bool> { Box::pin(async move { start.elapsed() < alive_for }) };
        // Some attempts are rejected, and the others wait until the KV recovers.
        let attempt = || async move {
            if start.elapsed() < recovers_after && start.elapsed().as_millis().is_multiple_of(2) {
                return Err(unavailable());
            }
            tokio::time::sleep_until(start + recovers_after).await;
            Ok(())
        };
        let result = Budget::extendable(&is_alive).run(attempt).await;
        (start.elapsed(), result)
    }

    #[tokio::test(start_paused = true)]
    async fn the_deadline_is_extended_only_while_the_kv_is_alive() {
        let sec = Duration::from_secs;
        let ever = sec(60);
        for stall in [1, 3, 5, 8] {
            let (took, result) = run_extendable(ever, sec(stall)).await;
            assert!(result.is_ok(), "a stall of {stall} s: {result:?} after {took:?}");
        }
        // The pauses are random.
        for _ in 0..200 {
            let (took, result) = run_extendable(ever, ever).await;
            assert!(result.is_err() && took > sec(8) && took <= sec(10), "{took:?}");
        }
        // With a dead KV, the error comes as early as with a normal budget.
        let (took, result) = run_extendable(Duration::ZERO, ever).await;
        assert!(result.is_err() && took <= sec(2) + Duration::from_millis(1), "{took:?}");
        // The KV dies meanwhile.
        let (took, result) = run_extendable(sec(3), ever).await;
        assert!(result.is_err() && took <= sec(5), "{took:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn an_extendable_budget_does_not_retry_a_slow_attempt() {
        let sec = Duration::from_secs;
        for (alive_for, takes, expected) in
            [(60, 7, (true, 7)), (60, 60, (false, 10)), (3, 7, (false, 4)), (0, 7, (false, 2))]
        {
            let (start, tries) = (Instant::now(), Cell::new(0));
            let is_alive = move || -> BoxFuture<'_, bool> { Box::pin(async move { start.elapsed() < sec(alive_for) }) };
            let attempt = || async {
                tries.set(tries.get() + 1);
                sleep(sec(takes)).await;
                Ok(())
            };
            let result = Budget::extendable(&is_alive).run(attempt).await;
            assert_eq!((result.is_ok(), start.elapsed().as_secs()), expected);
            assert_eq!(tries.get(), 1);
        }
    }
}
