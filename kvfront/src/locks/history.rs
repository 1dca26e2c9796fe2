//! Deduplication for long lock waits: tracks which requests have changed a lock, from the subscription to lock changes.
//!
//! A request takes effect once because each attempt looks for its id in the lock's [`Lineage`], the ids of its changes in the last three
//! seconds. A waiter's attempt may come a minute after its arrival, and meanwhile its client may have got the lock through another kvfront.
//! But the lineages of successive states overlap. While they do, every change has been seen here, and the attempt needs the lock's lineage
//! only for the time after the last one.

use std::collections::HashMap;

use register::{HlcTime, Lineage, RequestId};
use tokio::sync::watch;

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct History {
    /// Every change after this time, up to `seen_until`, was seen.
    complete_after: HlcTime,
    seen_until: HlcTime,
    /// The requests that wait, and whether a change of theirs was seen.
    requests: HashMap<RequestId, watch::Sender<bool>>,
}

impl History {
    /// Tracks a request until [`Self::forget`]. The receiver turns true when the request has changed the lock.
    pub(super) fn track(&mut self, request: RequestId) -> watch::Receiver<bool> {
        self.requests.entry(request).or_default().subscribe()
    }

    /// Call it before dropping the receiver. Another attempt of the same request may still wait.
    pub(super) fn forget(&mut self, request: RequestId) {
        if self.requests.get(&request).is_some_and(|seen| seen.receiver_count() <= 1) {
            self.requests.remove(&request);
        }
    }

    /// Records the lineage of the lock's next state.
    pub(super) fn add(&mut self, lineage: &Lineage) {
        if lineage.since.time > self.seen_until {
            (self.complete_after, self.seen_until) = (lineage.since.time, lineage.since.time);
        }
        for (made, request) in &lineage.changes {
            self.seen_until = self.seen_until.max(made.time);
            if let Some(seen) = self.requests.get(request) {
                seen.send_replace(true);
            }
        }
    }

    /// The time up to which `request` has not taken effect, given that it had not up to `known`.
    pub(super) fn without_effect_until(&self, request: RequestId, known: HlcTime) -> HlcTime {
        let is_seen = self.requests.get(&request).is_none_or(|seen| *seen.borrow());
        if is_seen || self.complete_after > known { known } else { known.max(self.seen_until) }
    }
}

#[cfg(test)]
mod tests {
    use register::Ballot;

    use super::*;

    const WAITER: RequestId = RequestId(1);
    const HOLDER: RequestId = RequestId(2);

    fn at(sec: u64) -> HlcTime {
        HlcTime::from_unix_ms(sec * 1_000)
    }

    fn change(lineage: &mut Lineage, sec: u64, request: RequestId) {
        let ballot = Ballot { time: at(sec), incarnation: 1 };
        lineage.push(ballot, request);
    }

    #[test]
    fn overlapping_lineages_reach_further_back_than_each() {
        let (mut history, mut lineage) = (History::default(), Lineage::default());
        let seen = history.track(WAITER);
        change(&mut lineage, 5, HOLDER);
        for sec in [20, 30, 40] {
            change(&mut lineage, sec, HOLDER);
            history.add(&lineage);
        }
        assert_eq!(lineage.since.time, at(30));
        assert_eq!(history.without_effect_until(WAITER, at(10)), at(40));
        assert!(!*seen.borrow());
    }

    #[test]
    fn a_missed_change_counts_only_for_those_who_waited_before_it() {
        let (mut history, mut lineage) = (History::default(), Lineage::default());
        let _seen = history.track(WAITER);
        change(&mut lineage, 10, HOLDER);
        history.add(&lineage);
        change(&mut lineage, 20, WAITER);
        change(&mut lineage, 30, HOLDER);
        history.add(&lineage);
        assert_eq!(history.without_effect_until(WAITER, at(15)), at(15));
        assert_eq!(history.without_effect_until(WAITER, at(25)), at(30));
    }

    #[test]
    fn all_attempts_learn_that_their_request_took_effect() {
        let (mut history, mut lineage) = (History::default(), Lineage::default());
        let (first, second) = (history.track(WAITER), history.track(WAITER));
        history.forget(WAITER);
        drop(first);
        change(&mut lineage, 20, WAITER);
        history.add(&lineage);
        assert!(*second.borrow());
        assert_eq!(history.without_effect_until(WAITER, at(10)), at(10));
        history.forget(WAITER);
        assert!(history.requests.is_empty());
    }
}
