//! Timers that follow measured response times instead of the fixed [`Limits`](super::Limits).
//!
//! Pacing only makes an operation wait longer before a step, as a slow network could too. So it cannot affect safety.

use super::operation::{Context, Operation, Pacing, Timer};
use crate::mutants::Mutant;

/// The factor by which the deadline of a paced [settle](Operation::settle) is longer. No client waits for it, and a large value crosses the
/// link up to seven times.
const SETTLE_DEADLINES: u64 = 10;

impl Operation {
    /// Adapts the timers to nodes that usually take `write_ms` for a write.
    ///
    /// A round then waits for its replies until the deadline, so this suits a transport that retransmits, as TCP does.
    #[must_use]
    pub fn paced(mut self, write_ms: u64) -> Self {
        // For a single reply, a spare can stand in for all homes.
        self.pacing =
            (self.consistency == super::Consistency::Quorum).then_some(Pacing { write_ms, round_began_unix_ms: None });
        self
    }

    /// The time that this operation may take, given the usual deadline.
    #[must_use]
    pub const fn deadline_ms(&self, usual_ms: u64) -> u64 {
        if let Some(left_ms) = self.time_left_ms {
            left_ms
        } else if self.settle && self.pacing.is_some() {
            usual_ms * SETTLE_DEADLINES
        } else {
            usual_ms
        }
    }

    /// If this timer would bring in the spares for a read: the ranks that it waits for. The caller should postpone the timer while their
    /// responses are arriving, because further copies of a large value would only share the link.
    #[must_use]
    pub fn reads_awaited_at(&self, timer: u32) -> Vec<usize> {
        let applies =
            self.pacing.is_some() && self.round.request.is_read() && timer == Timer::Spare.number(self.round.number);
        self.round.awaited().filter(|_| applies).collect()
    }

    /// Rule: a home is late, so that its request also goes to the spare, only after twice the time of the round's first response, and at
    /// least 100 ms. It is not late while its response to a read is arriving. Otherwise, when all nodes are slow, a third copy of every
    /// message would slow them down further.
    pub(super) fn defers_spare_timer(&mut self, cx: &Context<'_>) -> bool {
        let Some(pacing) = self.pacing.as_mut().filter(|_| !Mutant::SpareAtFixedTime.is_active()) else {
            return false;
        };
        pacing.round_began_unix_ms = Some(cx.now_unix_ms);
        true
    }

    /// The time of a write that the timers follow, or 0.
    ///
    /// Rule: a round that has left out a suspected node waits for a slow node for at most half of the time left. Otherwise it could use up
    /// its deadline on that node, although the suspected one may have lost only one connection, and would respond at once.
    ///
    /// The wait is twice this time, hence the quarter. The measurement leaves the suspected node out, so it may be that of a single slow
    /// one.
    fn pace_ms(&self, cx: &Context<'_>) -> u64 {
        let write_ms = self.pacing.as_ref().map_or(0, |pacing| pacing.write_ms);
        if self.round.unsent().any(|rank| self.members.suspected[rank]) {
            write_ms.min(self.deadline_unix_ms.saturating_sub(cx.now_unix_ms) / 4)
        } else {
            write_ms
        }
    }

    /// Sets a deferred timer for the spares, once a node has responded.
    pub(super) fn set_deferred_spare_timer(&mut self, cx: &mut Context<'_>) {
        if let Some(pacing) = &mut self.pacing
            && self.round.responded() > 0
            && let Some(began_ms) = pacing.round_began_unix_ms.take()
        {
            let elapsed_ms = cx.now_unix_ms.saturating_sub(began_ms);
            // The first reply may be a rejection, which needs no sync.
            let usual_ms = if self.round.request.is_read() { 0 } else { self.pace_ms(cx) };
            let late_ms = (2 * elapsed_ms.max(usual_ms)).max(cx.coordinator.limits.spare_after_ms);
            cx.wake(Timer::Spare.number(self.round.number), late_ms - elapsed_ms);
        }
    }

    /// Rule: a round waits for its messages until their connection times out, unless one node has failed and all others that it waits for
    /// are suspected. Otherwise the round would be repeated, and its new messages would queue behind the old ones.
    pub(super) fn may_time_out(&self) -> bool {
        let has_failure = self.round.silent().len() > self.round.waiting();
        let is_hopeless = has_failure && self.round.awaited().all(|rank| self.members.suspected[rank]);
        self.pacing.is_none() || is_hopeless || Mutant::ResentWhileUnderWay.is_active()
    }

    /// A longer deadline is for transfers. Without a quorum, an operation still ends after the usual one.
    pub(super) fn may_retry(&self, cx: &Context<'_>) -> bool {
        let usual_ms = cx.coordinator.limits.deadline_ms;
        cx.now_unix_ms <= self.deadline_unix_ms - self.deadline_ms(usual_ms).saturating_sub(usual_ms)
    }

    /// Rule: a coordinator that another one has preempted backs off for one to four rounds, as measured on the nodes. Otherwise, on slow
    /// nodes, its competitor could not finish either, and the two would preempt each other until their deadlines.
    pub(super) fn duel_round_ms(&self, cx: &Context<'_>) -> Option<u64> {
        // A refill's floor is no competitor, and neither is a write that shares this one's turn. A read or a repair of this coordinator is.
        let is_competitor = ![0, u64::MAX].contains(&self.round.higher.incarnation) && !self.concurrent;
        let write_ms = self.pace_ms(cx);
        (is_competitor && write_ms > cx.coordinator.limits.backoff_ms && !Mutant::FixedBackoff.is_active())
            .then_some(write_ms)
    }

    /// The backoff after a competitor's ballot, if rounds take longer than the fixed backoff.
    pub(super) fn paced_pause_ms(&self, cx: &mut Context<'_>) -> Option<u64> {
        let round_ms = self.duel_round_ms(cx)?;
        // At least one round, for its accept. Each takeover of a busy key costs a prepare, so a little more pays off.
        let rounds = if self.tries == 0 { 2 } else { 4 };
        // The retry needs two rounds, and may be preempted too. But without any pause, a late operation would ruin its competitor as well.
        let spare_ms = self.deadline_unix_ms.saturating_sub(cx.now_unix_ms + 2 * round_ms) / 3;
        let half_ms = (rounds * round_ms).min(spare_ms).max(round_ms) / 2;
        Some(half_ms + cx.coordinator.random.up_to(half_ms))
    }
}
