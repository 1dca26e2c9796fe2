//! The deadline of a command. Its waits for readiness, memory, its key and the links, and then its rounds, all spend the same time.

use std::time::Duration;

use register::paxos::proposer::Limits;
use tokio::time::Instant;

/// The time that a command needs on fast nodes: 100 ms for a late home, and the last 250 ms, in which no accept is sent.
pub(crate) const MIN_RUN_TIME: Duration = Duration::from_millis(350);
/// A command that has waited less than this starts however slow the nodes were. Otherwise nothing would show that they have recovered.
const NEGLIGIBLE_WAIT: Duration = Duration::from_millis(100);

/// The time by which a command ends.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Deadline {
    began: Instant,
    at: Instant,
}

impl Deadline {
    /// The deadline of a command that arrives now.
    pub(crate) fn start(limits: &Limits) -> Self {
        let began = Instant::now();
        Self { began, at: began + Duration::from_millis(limits.deadline_ms) }
    }

    pub(crate) const fn at(self) -> Instant {
        self.at
    }

    /// The time since the command arrived.
    pub(crate) fn waited(self) -> Duration {
        self.began.elapsed()
    }

    /// How much longer the command may wait for its start.
    pub(crate) fn max_wait(self) -> Duration {
        self.at.saturating_duration_since(Instant::now() + MIN_RUN_TIME)
    }

    /// Whether the command may still start, if it needs this long. One that is cut off has used up the time of those behind it, and a
    /// change then has an unknown outcome.
    pub(crate) fn has_time_for(self, work: impl FnOnce() -> Duration) -> bool {
        self.waited() < NEGLIGIBLE_WAIT || Instant::now() + work() < self.at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_change_that_has_waited_starts_only_if_it_can_finish() {
        for (waited_ms, work_ms, starts) in
            [(0, 5_000, true), (1_000, 600, true), (1_000, 700, false), (1_600, 0, true), (1_700, 0, false)]
        {
            let deadline = Deadline::start(&Limits::default());
            tokio::time::advance(Duration::from_millis(waited_ms)).await;
            assert_eq!(
                deadline.has_time_for(|| MIN_RUN_TIME + Duration::from_millis(work_ms)),
                starts,
                "{waited_ms}, {work_ms}"
            );
        }
    }
}
