//! Exponential backoff with jitter.

use std::time::Duration;

/// Pauses that double up to a limit. Each is drawn from the upper half of its range, so that clients that failed together retry apart.
#[derive(Debug, Clone)]
pub struct Backoff(clock::backoff::Backoff);

impl Backoff {
    /// The first pause is at most `first`, and none is longer than `longest`.
    #[must_use]
    pub fn new(first: Duration, longest: Duration) -> Self {
        Self(clock::backoff::Backoff::new(first, longest))
    }

    /// The pause after one more failure.
    pub fn next_pause(&mut self) -> Duration {
        self.0.next_delay().mul_f64(rand::random_range(0.5..1.0))
    }

    /// Starts again with the first pause.
    pub fn reset(&mut self) {
        self.0.reset();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_limit_and_differ() {
        let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_millis(500));
        let pauses = [100, 200, 400, 500, 500, 500].map(|most_ms| {
            let pause = backoff.next_pause();
            assert!((most_ms / 2..=most_ms).contains(&pause.as_millis()), "{pause:?}");
            pause
        });
        assert!(pauses[3] != pauses[4] || pauses[4] != pauses[5]);
        backoff.reset();
        assert!(backoff.next_pause() <= Duration::from_millis(100));
    }
}
