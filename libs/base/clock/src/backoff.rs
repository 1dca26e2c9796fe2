//! Exponential backoff: delays that double up to a limit.
//!
//! Callers add the jitter, because each has its own source of randomness, and some are seeded.

use std::time::Duration;

/// `first`, doubled so many times, but at most `max`. The factor saturates at [`u32::MAX`].
#[must_use]
pub fn delay(first: Duration, max: Duration, doublings: u32) -> Duration {
    first.saturating_mul(2_u32.saturating_pow(doublings)).min(max)
}

/// The delays of a retry loop.
#[derive(Debug, Clone)]
pub struct Backoff {
    first: Duration,
    max: Duration,
    failures: u32,
}

impl Backoff {
    /// Delays that start at `first` and never exceed `max`.
    #[must_use]
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self { first, max, failures: 0 }
    }

    /// Counts a failure, and returns the delay before the next attempt.
    pub fn next_delay(&mut self) -> Duration {
        let next = delay(self.first, self.max, self.failures);
        self.failures = self.failures.saturating_add(1);
        next
    }

    /// The number of failures since the last reset.
    #[must_use]
    pub const fn failures(&self) -> u32 {
        self.failures
    }

    /// Starts again with the first delay, after a success.
    pub fn reset(&mut self) {
        self.failures = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_the_limit_and_reset() {
        let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_millis(500));
        for _ in 0..2 {
            assert_eq!([(); 5].map(|()| backoff.next_delay().as_millis()), [100, 200, 400, 500, 500]);
            assert_eq!(backoff.failures(), 5);
            backoff.reset();
        }
    }

    #[test]
    fn a_long_outage_does_not_overflow() {
        let max = Duration::from_hours(1);
        assert_eq!(delay(Duration::from_millis(1), max, u32::MAX), max);
        assert_eq!(delay(Duration::MAX, max, 1), max);
    }
}
