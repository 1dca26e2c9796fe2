//! A token bucket that limits the keys per second of background work, so that clients keep most of the nodes' capacity.

use std::time::Duration;

use parking_lot::Mutex;
use service::Heartbeat;
use tokio::time::{Instant, sleep_until};

/// Unused tokens accumulate for at most this long.
const BURST: Duration = Duration::from_millis(50);
/// The heartbeat interval of a worker that waits for a token, so that it does not seem stuck.
const BEAT_EVERY: Duration = Duration::from_secs(1);

/// A fixed rate of tokens, shared by several workers.
#[derive(Debug)]
pub(crate) struct Throttle {
    every: Duration,
    next: Mutex<Instant>,
}

impl Throttle {
    pub(crate) fn new(per_second: u32) -> Self {
        Self { every: Duration::from_secs(1) / per_second.max(1), next: Mutex::new(Instant::now()) }
    }

    /// Waits for a token, and reports the caller as healthy meanwhile. A cancelled wait still uses up its token.
    pub(super) async fn acquire(&self, beat: &Heartbeat) {
        self.acquire_many(1, 1, beat).await;
    }

    /// Like [`Self::acquire`], for `keys` at once, of which `keys_per_token` cost one token.
    pub(crate) async fn acquire_many(&self, keys: u32, keys_per_token: u32, beat: &Heartbeat) {
        let at = self.reserve(Instant::now(), self.every * keys / keys_per_token);
        loop {
            beat.ok();
            let now = Instant::now();
            if at <= now {
                return;
            }
            sleep_until(at.min(now + BEAT_EVERY)).await;
        }
    }

    /// The number of tokens issued in `span`.
    pub(crate) fn tokens_in(&self, span: Duration) -> usize {
        usize::try_from(span.as_nanos() / self.every.as_nanos().max(1)).unwrap_or(usize::MAX)
    }

    /// The time that it takes to issue this many tokens.
    pub(crate) fn time_for(&self, tokens: u64) -> Duration {
        self.every.saturating_mul(u32::try_from(tokens).unwrap_or(u32::MAX))
    }

    /// Reserves the next free span of time, and returns its beginning.
    fn reserve(&self, now: Instant, span: Duration) -> Instant {
        let mut next = self.next.lock();
        let at = (*next).max(now.checked_sub(BURST).unwrap_or(now));
        *next = at + span;
        at
    }
}

#[cfg(test)]
mod tests {
    use service::{Shutdown, Tasks};
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_throttled_worker_renews_its_heartbeat() {
        let tasks = Tasks::new(Shutdown::new());
        let beat = tasks.check("repair", 2 * BEAT_EVERY);
        let throttle = Throttle::new(1);
        // Others have taken the next minute.
        for _ in 0..60 {
            throttle.reserve(Instant::now(), throttle.every);
        }
        let mut waiting = std::pin::pin!(throttle.acquire(&beat));
        for _ in 0..50 {
            tokio::select! {
                () = &mut waiting => panic!("it was not its turn"),
                () = sleep(BEAT_EVERY) => {}
            }
            assert!(tasks.readiness().is_ready());
        }
        waiting.await;
    }

    #[test]
    fn the_rate_is_limited() {
        let throttle = Throttle::new(100);
        let start = Instant::now() + Duration::from_secs(10);
        let last = (0..205).map(|_| throttle.reserve(start, throttle.every)).last().unwrap();
        let took = last - start;
        assert!(
            took >= Duration::from_millis(1_900) && took <= Duration::from_millis(2_100),
            "{took:?}: an idle time is not saved up"
        );
    }
}
