//! Lets a worker skip its polls while the cluster is [all clear](crate::transport::Transport::all_clear). The status poll runs anyway, and
//! wakes the worker as soon as its own poll would have found something.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

/// A worker that backs off still makes a pass this often, which renews its line in `/ready`.
pub(super) const MAX_POLL_PAUSE: Duration = Duration::from_secs(15);

/// See the [module](self).
pub(super) struct PollBackoff {
    all_clear: watch::Receiver<bool>,
    /// The last pass began while all was clear. The findings of any other pass may be out of date.
    was_clear: bool,
}

impl PollBackoff {
    pub(super) fn new(all_clear: watch::Receiver<bool>) -> Self {
        Self { all_clear, was_clear: false }
    }

    /// Waits for `pause`, or for up to `longest` if all has been clear since before the last pass.
    pub(super) async fn wait(&mut self, pause: Duration, longest: Duration) {
        let due = Instant::now() + pause;
        if self.was_clear {
            let _ = timeout(longest, self.all_clear.changed()).await;
        }
        sleep_until(due).await;
        self.was_clear = *self.all_clear.borrow_and_update();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn waited(poll_backoff: &mut PollBackoff) -> u64 {
        let began = Instant::now();
        poll_backoff.wait(Duration::from_secs(1), MAX_POLL_PAUSE).await;
        began.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn a_worker_backs_off_only_while_all_has_been_clear_since_its_last_pass() {
        let (all_clear, receiver) = watch::channel(true);
        let mut poll_backoff = PollBackoff::new(receiver);
        assert_eq!(waited(&mut poll_backoff).await, 1);
        assert_eq!(waited(&mut poll_backoff).await, MAX_POLL_PAUSE.as_secs());

        all_clear.send_replace(false);
        all_clear.send_replace(true);
        assert_eq!(waited(&mut poll_backoff).await, 1, "the pass may have seen trouble that is over");

        let fault = async {
            tokio::time::sleep(Duration::from_secs(3)).await;
            all_clear.send_replace(false);
        };
        assert_eq!(tokio::join!(waited(&mut poll_backoff), fault).0, 3);
        assert_eq!(waited(&mut poll_backoff).await, 1);
    }
}
