//! Failover between several kvfronts.
//!
//! The client stays with one kvfront, because changes of a key are cheapest through the same one. It fails over if that is unreachable,
//! unresponsive (*silent*), or returns 503. A failover affects only later calls: a call in flight is neither cancelled nor retried.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout};

/// A kvfront counts as silent if a call is pending and no call to it ends for this long. The client does not leave one that is merely slow:
/// under overload all are slow, and each switch restarts the watches.
const SILENT_AFTER: Duration = Duration::from_millis(750);
/// For this long a silent kvfront counts as worse than one that returns 503.
const AVOID_FOR: Duration = Duration::from_secs(5);
/// For this long after a kvfront has served a call late, it may be silent for twice [`SILENT_AFTER`]. Otherwise, slow disks would make
/// a client with few calls switch at each write.
const SLOW_FOR: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(crate) struct Fronts {
    /// Without trailing slash.
    urls: Vec<String>,
    /// Calls that have ended, by kvfront.
    ended: Vec<AtomicUsize>,
    choice: watch::Sender<Choice>,
}

#[derive(Debug)]
struct Choice {
    current: usize,
    silent_at: Vec<Option<Instant>>,
    served_late_at: Vec<Option<Instant>>,
}

impl Fronts {
    pub(crate) fn new(urls: Vec<String>) -> Self {
        let choice = watch::Sender::new(Choice {
            current: 0,
            silent_at: vec![None; urls.len()],
            served_late_at: vec![None; urls.len()],
        });
        Self { ended: urls.iter().map(|_| AtomicUsize::new(0)).collect(), urls, choice }
    }

    pub(crate) fn current(&self) -> usize {
        self.choice.borrow().current
    }

    /// Whether a kvfront has fallen silent at or after `since`, and the current one has not.
    pub(crate) fn has_failed_over(&self, since: Instant) -> bool {
        let choice = self.choice.borrow();
        choice.silent_at[choice.current] < Some(since) && choice.silent_at.iter().any(|at| *at >= Some(since))
    }

    /// All kvfronts with their numbers, the current one first.
    pub(crate) fn in_order(&self) -> impl Iterator<Item = (usize, &str)> {
        self.urls.iter().map(String::as_str).enumerate().cycle().skip(self.current()).take(self.urls.len())
    }

    /// Waits for a call, and leaves its kvfront if that falls silent. The call's own timeout would come too late: callers may give up first.
    pub(crate) async fn waiting_for<T>(&self, front: usize, call: impl Future<Output = T>) -> T {
        if self.urls.len() == 1 {
            return call.await;
        }
        let (mut call, ended) = (std::pin::pin!(call), &self.ended[front]);
        loop {
            let before = ended.load(Ordering::Relaxed);
            let is_slow = self.choice.borrow().served_late_at[front].is_some_and(|at| at.elapsed() < SLOW_FOR);
            match timeout(if is_slow { 2 * SILENT_AFTER } else { SILENT_AFTER }, &mut call).await {
                Ok(result) => {
                    ended.fetch_add(1, Ordering::Relaxed);
                    return result;
                }
                Err(_) if ended.load(Ordering::Relaxed) == before => self.record_no_response(front),
                Err(_) => {}
            }
        }
    }

    /// Records the latency of a successful call.
    pub(crate) fn record_success(&self, front: usize, latency: Duration) {
        if latency >= SILENT_AFTER {
            self.choice.send_modify(|choice| choice.served_late_at[front] = Some(Instant::now()));
        }
    }

    /// Fails over from a kvfront that does not respond.
    pub(crate) fn record_no_response(&self, front: usize) {
        self.choice.send_modify(|choice| {
            choice.silent_at[front] = Some(Instant::now());
            self.leave(choice, front, Duration::ZERO);
        });
    }

    /// Fails over from a kvfront that responds but cannot serve.
    pub(crate) fn record_unavailable(&self, front: usize) {
        self.choice.send_modify(|choice| self.leave(choice, front, AVOID_FOR));
    }

    /// Moves on to the next kvfront that has not been silent lately. If all others have been, it moves to the one whose silence is oldest,
    /// provided that was at least `avoid_for` ago.
    fn leave(&self, choice: &mut Choice, front: usize, avoid_for: Duration) {
        let others = (1..self.urls.len()).map(|step| (front + step) % self.urls.len());
        let next = others.min_by_key(|&other| choice.silent_at[other].filter(|at| at.elapsed() < AVOID_FOR));
        // Many calls fail together, and only the first causes a failover.
        if let Some(next) = next.filter(|_| choice.current == front)
            && choice.silent_at[next].is_none_or(|at| at.elapsed() >= avoid_for)
        {
            tracing::debug!(from = self.urls[front], to = self.urls[next], "failing over to another kvfront");
            choice.current = next;
        }
    }

    /// Waits until the client has left `front`, and has found it silent after `since`.
    pub(crate) async fn left(&self, front: usize, since: Instant) {
        let is_left = |choice: &Choice| choice.current != front && choice.silent_at[front] > Some(since);
        // The sender lives as long as `self`.
        let _ = self.choice.subscribe().wait_for(is_left).await;
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    fn fronts(count: usize) -> Fronts {
        Fronts::new(vec![String::new(); count])
    }

    #[tokio::test(start_paused = true)]
    async fn a_pending_call_continues_while_later_calls_and_watches_fail_over() {
        let (fronts, since) = (fronts(2), Instant::now());
        assert!(fronts.left(0, since).now_or_never().is_none());
        let slow = async {
            tokio::time::sleep(2 * SILENT_AFTER).await;
            fronts.current()
        };
        assert_eq!(fronts.waiting_for(0, slow).await, 1);
        assert!(fronts.left(0, since).now_or_never().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn a_503_does_not_fail_back_to_a_silent_kvfront_at_once() {
        let fronts = fronts(2);
        fronts.record_no_response(0);
        fronts.record_unavailable(1);
        assert_eq!(fronts.current(), 1);
        tokio::time::advance(AVOID_FOR).await;
        fronts.record_unavailable(1);
        assert_eq!(fronts.current(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_kvfront_that_responds_to_other_calls_is_not_silent() {
        let fronts = fronts(2);
        let call = |takes| fronts.waiting_for(0, tokio::time::sleep(takes));
        let quick = async {
            for _ in 0..9 {
                call(SILENT_AFTER / 3).await;
            }
        };
        tokio::join!(call(3 * SILENT_AFTER), quick);
        assert_eq!(fronts.current(), 0);
    }

    #[test]
    fn concurrent_failures_cause_one_failover() {
        let fronts = fronts(3);
        fronts.record_unavailable(0);
        fronts.record_unavailable(1);
        fronts.record_no_response(0);
        assert_eq!(fronts.in_order().map(|(front, _)| front).collect::<Vec<_>>(), [2, 0, 1]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_kvfront_that_has_served_late_gets_more_time_for_a_while() {
        let late = SILENT_AFTER * 3 / 2;
        for (ago, takes, current) in [(Duration::ZERO, late, 0), (Duration::ZERO, 2 * late, 1), (SLOW_FOR, late, 1)] {
            let fronts = fronts(2);
            fronts.record_success(0, late);
            tokio::time::advance(ago).await;
            fronts.waiting_for(0, tokio::time::sleep(takes)).await;
            assert_eq!(fronts.current(), current, "{ago:?} later, a call of {takes:?}");
        }
    }
}
