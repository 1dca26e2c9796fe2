//! Lets hinted handoff run first when a node returns.
//!
//! Collecting a tombstone would raise that node's floor above its hints, so that each had to be committed again. Anti-entropy would send it
//! the same values a second time. Only the cost depends on this order, and no guarantee.

use std::time::Duration;

use service::Heartbeat;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::report::Report;

const POLL_EVERY: Duration = Duration::from_millis(100);
/// A node that keeps failing and returning, or hints that keep coming, must not stop the other jobs for good.
const MAX_WAIT: Duration = Duration::from_secs(300);

/// Whether each hint has been tried since a node last returned. Clones share that.
#[derive(Debug, Clone, Default)]
pub(crate) struct HintsFirst {
    /// The [updates](crate::transport::Transport::updates) since the last complete handoff began.
    updates: Report<Option<watch::Receiver<()>>>,
    waiting_since: Option<Instant>,
}

impl HintsFirst {
    /// Records that the handoff has reached the end of all lists. It began when these `updates` were last seen.
    pub(super) fn complete(&self, updates: watch::Receiver<()>) {
        self.updates.update(|last| *last = Some(updates));
    }

    pub(super) fn is_pending(&self) -> bool {
        let updates = self.updates.snapshot();
        updates.is_none_or(|updates| updates.has_changed().unwrap_or(false))
    }

    /// Waits for the handoff.
    pub(super) async fn wait(&mut self, beat: &Heartbeat) {
        while self.is_pending() {
            if self.waiting_since.get_or_insert_with(Instant::now).elapsed() >= MAX_WAIT {
                return;
            }
            beat.ok();
            sleep(POLL_EVERY).await;
        }
        self.waiting_since = None;
    }
}

#[cfg(test)]
mod tests {
    use service::{Shutdown, Tasks};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_job_waits_for_a_handoff_that_began_after_the_last_update_but_not_for_ever() {
        let (beat, updates) = (Tasks::new(Shutdown::new()).check("job", MAX_WAIT), watch::Sender::new(()));
        let (handoff, began) = (HintsFirst::default(), Instant::now());
        let (mut job, too_early) = (handoff.clone(), updates.subscribe());
        updates.send_replace(());
        handoff.complete(too_early);
        job.wait(&beat).await;
        job.wait(&beat).await;
        assert_eq!(began.elapsed(), MAX_WAIT);

        handoff.complete(updates.subscribe());
        job.wait(&beat).await;
        updates.send_replace(());
        tokio::join!(job.wait(&beat), async {
            sleep(POLL_EVERY * 3 / 2).await;
            handoff.complete(updates.subscribe());
        });
        assert_eq!(began.elapsed(), MAX_WAIT + 2 * POLL_EVERY);
    }
}
