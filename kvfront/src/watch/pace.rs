//! How often a node's feed is polled. A poll returns with the first change, so its timeout delays no change.
//!
//! - On a quiet feed, polls wait long, unless a watcher has to learn that nothing was committed.
//! - On a busy feed, polls are spaced out, so that each carries many changes.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// A poll's timeout while a watcher waits for the feeds to advance, or the cluster is not all clear.
const SHORT_WAIT: Duration = Duration::from_millis(300);
/// A poll's timeout otherwise.
const LONG_WAIT: Duration = Duration::from_secs(3);
/// Polls stay short for this long after a watcher needed that. Abandoning a long one costs a connection.
const SHORT_POLLS_FOR: Duration = Duration::from_secs(2);
/// A feed is busy while its changes are closer than this on average: 200 a second.
const BUSY_GAP: Duration = Duration::from_millis(5);
/// Changes beyond that rate that do not make it busy yet.
const BURST_CHANGES: u32 = 50;
/// The shortest interval between two polls of a busy feed.
const BUSY_POLL_EVERY: Duration = Duration::from_millis(10);

/// See the [module](self).
pub(super) struct Pace {
    all_clear: watch::Receiver<bool>,
    /// When a watcher last waited for the feeds to advance.
    short_polls_requested_at: watch::Receiver<Instant>,
    /// Has one owner, and one more for each listener. Listeners hand over locks, so nothing is delayed while there is one.
    listeners: Weak<()>,
    /// A leaky bucket: when the changes so far would have ended if they were [`BUSY_GAP`] apart.
    drained_at: Instant,
}

impl Pace {
    pub(super) fn new(
        all_clear: watch::Receiver<bool>,
        short_polls_requested_at: watch::Receiver<Instant>,
        listeners: &Arc<()>,
    ) -> Self {
        Self { all_clear, short_polls_requested_at, listeners: Arc::downgrade(listeners), drained_at: Instant::now() }
    }

    /// The timeout of the next poll.
    pub(super) fn next_wait(&mut self) -> Duration {
        let needs_short_polls = self.short_polls_requested_at.borrow_and_update().elapsed() < SHORT_POLLS_FOR;
        if *self.all_clear.borrow_and_update() && !needs_short_polls { LONG_WAIT } else { SHORT_WAIT }
    }

    /// Ends when a poll must be abandoned: a short one is needed now, and would have ended already.
    pub(super) async fn interrupted(&mut self, requested_at: Instant, wait: Duration) {
        if wait <= SHORT_WAIT {
            return std::future::pending().await;
        }
        tokio::select! {
            _ = self.all_clear.changed() => {}
            _ = self.short_polls_requested_at.changed() => {}
        }
        sleep_until(requested_at + SHORT_WAIT).await;
    }

    /// The pause after a poll that has reached the end of the feed.
    pub(super) fn pause_after(&mut self, requested_at: Instant, changes: usize) -> Duration {
        let (now, burst) = (Instant::now(), BUSY_GAP * BURST_CHANGES);
        let added = BUSY_GAP * u32::try_from(changes).unwrap_or(u32::MAX);
        self.drained_at = (self.drained_at.max(now) + added).min(now + burst * 2);
        // The writer of a single change may be waiting for its event, and then a pause would gather nothing.
        if changes > 1 && self.drained_at > now + burst && self.listeners.strong_count() == 1 {
            BUSY_POLL_EVERY.saturating_sub(now - requested_at)
        } else {
            Duration::ZERO
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{advance, timeout};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_unhealthy_cluster_or_a_waiting_watcher_ends_a_long_poll() {
        let (all_clear, short_polls_requested_at) = (watch::Sender::new(true), watch::Sender::new(Instant::now()));
        let mut pace = Pace::new(all_clear.subscribe(), short_polls_requested_at.subscribe(), &Arc::default());
        for is_unhealthy in [false, true] {
            advance(SHORT_POLLS_FOR).await;
            assert_eq!(pace.next_wait(), LONG_WAIT);
            assert!(timeout(LONG_WAIT, pace.interrupted(Instant::now(), LONG_WAIT)).await.is_err());

            let began = Instant::now();
            if is_unhealthy {
                all_clear.send_replace(false);
            } else {
                short_polls_requested_at.send_replace(began);
            }
            pace.interrupted(began, LONG_WAIT).await;
            assert_eq!((began.elapsed(), pace.next_wait()), (SHORT_WAIT, SHORT_WAIT));

            short_polls_requested_at.send_replace(Instant::now());
            assert!(timeout(LONG_WAIT, pace.interrupted(began, SHORT_WAIT)).await.is_err());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_busy_feed_without_listeners_is_paced() {
        let owner = Arc::default();
        let mut pace = Pace::new(watch::channel(true).1, watch::channel(Instant::now()).1, &owner);
        for (changes, every_ms, has_listener, expected) in [
            (2, 5, false, BUSY_POLL_EVERY),
            (2, 5, true, Duration::ZERO),
            (1, 1, false, Duration::ZERO),
            (1_000, 10, false, BUSY_POLL_EVERY),
            (2, 15, false, Duration::ZERO),
        ] {
            let _listener = has_listener.then(|| Arc::clone(&owner));
            for _ in 0..100 {
                pace.pause_after(Instant::now(), changes);
                advance(Duration::from_millis(every_ms)).await;
            }
            assert_eq!(pace.pause_after(Instant::now(), changes), expected, "{changes} every {every_ms} ms");
        }
    }
}
