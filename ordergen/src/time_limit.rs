//! Ends a run with `--duration` within 30 s after it, even if no order gets a response.

use std::time::Duration;

use tokio::time::Instant;

/// How long after the duration orders are given up. The wait for the city counts against it. The rest is for `--verify`.
const OVERTIME: Duration = Duration::from_secs(24);

/// The deadlines of a run. Without a duration there are none.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TimeLimit {
    /// Orders that still wait for their turn are skipped. This is half way, so that the last ones can get their responses.
    pub(crate) sending: Option<Instant>,
    /// Orders without a final response are given up.
    pub(crate) responses: Option<Instant>,
}

impl TimeLimit {
    /// For a program that has `begun` at one time, and sends its first order at `start`.
    pub(crate) fn new(begun: Instant, start: Instant, duration: Option<Duration>) -> Self {
        let after = |overtime| begun.checked_add(duration?.checked_add(overtime)?);
        Self { sending: after((start - begun + OVERTIME) / 2), responses: after(OVERTIME) }
    }
}

/// Waits until `deadline`, or for ever.
pub(crate) async fn until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}
