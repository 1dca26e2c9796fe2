//! Polling with a timeout. Time is tokio's, so a wait follows a paused clock. On timeout it panics, naming what was expected.

use std::time::Duration;

use tokio::time::Instant;

use crate::speed::HUNG_AFTER;

const DEFAULT_INTERVAL: Duration = Duration::from_millis(10);

/// Polls until `holds` is true, for at most [`HUNG_AFTER`].
pub async fn until(what: &str, holds: impl AsyncFnMut() -> bool) {
    Wait::up_to(HUNG_AFTER).until(what, holds).await;
}

/// Like [`until`], but blocks the thread.
pub fn until_blocking(what: &str, holds: impl FnMut() -> bool) {
    Wait::up_to(HUNG_AFTER).until_blocking(what, holds);
}

/// Polls until `find` returns a value, for at most [`HUNG_AFTER`].
pub async fn eventually<T>(what: &str, mut find: impl AsyncFnMut() -> Option<T>) -> T {
    let wait = Wait::up_to(HUNG_AFTER);
    loop {
        match find().await {
            Some(found) => return found,
            None => wait.pause(what).await,
        }
    }
}

/// A wait with its own timeout or interval.
#[derive(Debug, Clone, Copy)]
#[must_use]
pub struct Wait {
    started: Instant,
    timeout: Duration,
    interval: Duration,
}

impl Wait {
    /// Starts the timeout.
    pub fn up_to(timeout: Duration) -> Self {
        Self { started: Instant::now(), timeout, interval: DEFAULT_INTERVAL }
    }

    /// Sets the time between two polls.
    pub fn every(self, interval: Duration) -> Self {
        Self { interval, ..self }
    }

    /// Polls until `holds` is true.
    pub async fn until(self, what: &str, mut holds: impl AsyncFnMut() -> bool) {
        while !holds().await {
            self.pause(what).await;
        }
    }

    /// Like [`Self::until`], but blocks the thread.
    pub fn until_blocking(self, what: &str, mut holds: impl FnMut() -> bool) {
        // A paused clock stands still while its thread is blocked.
        let started = std::time::Instant::now();
        while !holds() {
            self.check(started.elapsed(), what);
            std::thread::sleep(self.interval);
        }
    }

    /// Polls until `attempt` succeeds. A timeout reports the last error.
    pub async fn until_ok<T>(self, what: &str, mut attempt: impl AsyncFnMut() -> Result<T, String>) -> T {
        loop {
            match attempt().await {
                Ok(value) => return value,
                Err(error) => self.pause(&format!("{what}: {error}")).await,
            }
        }
    }

    /// Checks the timeout and sleeps for one interval, in a loop that the caller writes.
    pub async fn pause(self, what: &str) {
        self.check(self.started.elapsed(), what);
        tokio::time::sleep(self.interval).await;
    }

    fn check(self, elapsed: Duration, what: &str) {
        assert!(elapsed < self.timeout, "not within {:?}: {what}", self.timeout);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    #[should_panic(expected = "not within 60s: a response: none after 60 s")]
    async fn a_timeout_follows_the_paused_clock_and_reports_the_last_error() {
        let started = Instant::now();
        let attempt = async || Err(format!("none after {} s", started.elapsed().as_secs()));
        Wait::up_to(HUNG_AFTER).until_ok::<()>("a response", attempt).await;
    }

    #[tokio::test(start_paused = true)]
    #[should_panic(expected = "not within 1ms: the end")]
    async fn a_blocking_wait_times_out_although_the_clock_is_paused() {
        Wait::up_to(Duration::from_millis(1)).until_blocking("the end", || false);
    }
}
