//! Sends a round's requests: to the key's primary replicas (*homes*) first, and with a hint to its fallback nodes (*spares*) when a home
//! does not respond.

use std::ops::Range;

use super::operation::{Basis, Context, Operation, Phase, Timer};
use super::round::Round;
use super::{Action, Consistency};
use crate::paxos::message::Request;

impl Operation {
    pub(super) fn start_round(&mut self, cx: &mut Context<'_>, phase: Phase, request: Request, spares: bool) {
        self.start_round_without(cx, phase, request, spares, &[]);
    }

    /// Starts a round in which the `holders` get no request and count as acks, because they hold the state already.
    pub(super) fn start_round_without(
        &mut self,
        cx: &mut Context<'_>,
        phase: Phase,
        request: Request,
        spares: bool,
        holders: &[usize],
    ) {
        // Spares that are called at once stand in for the home that the previous round missed.
        let missed = spares.then(|| self.missing_home(None)).flatten();
        // Each round has a new number and an empty tally. A late reply to an earlier round answers another request, and must not count
        // towards this quorum.
        self.round = Round::new(self.round.number + 1, request, self.members.lists.voters());
        self.phase = phase;
        for rank in holders {
            self.round.holds_already(*rank);
        }
        let lists = &self.members.lists;
        for rank in 0..if spares { lists.voters() } else { lists.homes() } {
            if self.round.is_unsent(rank) && !self.is_withheld(rank) {
                self.send_to(cx, rank, missed);
            }
        }
        self.set_round_timers(cx);
    }

    /// Rule: an accept without a prepare goes last to a home that is suspected or not admitted yet, and does not go there at all while the
    /// other nodes reject it. Otherwise that home's silence would leave open whether it has accepted, and another coordinator's put at a
    /// higher ballot would hide the outcome.
    ///
    /// If all recipients reject the accept, the change can simply start over.
    fn is_withheld(&self, rank: usize) -> bool {
        let (lists, suspected) = (&self.members.lists, &self.members.suspected);
        suspected[rank]
            && rank < lists.homes()
            && matches!(self.phase, Phase::Accept { basis, .. } if basis != Basis::Promises)
            && self.consistency == Consistency::Quorum
            && lists.is_quorum((0..lists.voters()).filter(|other| !suspected[*other]))
    }

    /// After a reply, a failure or a timer: sends the accept to the [remaining homes](Self::is_withheld), unless it is being rejected.
    pub(super) fn send_withheld(&mut self, cx: &mut Context<'_>) {
        if self.round.rejections() == 0 || !self.round.may_have_no_effect() {
            self.send_to_unsent(cx, 0..self.members.lists.homes());
        }
    }

    pub(super) fn set_round_timers(&mut self, cx: &mut Context<'_>) {
        if self.defers_spare_timer(cx) {
            // A write-back begins with the nodes that hold the state already.
            self.set_deferred_spare_timer(cx);
        } else {
            cx.wake(Timer::Spare.number(self.round.number), cx.coordinator.limits.spare_after_ms);
        }
        cx.wake(Timer::Phase.number(self.round.number), cx.coordinator.limits.phase_ms);
    }

    pub(super) fn send_to_spares(&mut self, cx: &mut Context<'_>) {
        self.send_to_unsent(cx, self.members.lists.homes()..self.members.lists.voters());
    }

    fn send_to_unsent(&mut self, cx: &mut Context<'_>, ranks: Range<usize>) {
        for rank in ranks {
            if self.round.is_unsent(rank) {
                self.send_to(cx, rank, None);
            }
        }
    }

    fn send_to(&mut self, cx: &mut Context<'_>, rank: usize, missed: Option<usize>) {
        let mut request = self.round.request.clone();
        if matches!(self.phase, Phase::Read) && (self.full_reads()..self.members.lists.homes()).contains(&rank) {
            request = Request::ReadDigest;
        }
        // The hint marks the record as one that the spare holds for a home, so that handoff finds it and moves it there.
        if let Request::Accept { hint_for, .. } = &mut request
            && !self.members.lists.is_any_home(rank)
        {
            let home = self.missing_home(missed).unwrap_or(0);
            *hint_for = Some(self.members.names[home].clone());
        }
        self.send(cx, rank, request);
    }

    pub(super) fn send(&mut self, cx: &mut Context<'_>, rank: usize, request: Request) {
        self.round.mark_sent(rank);
        cx.actions.push(Action::Send { round: self.round.number, rank, request });
    }

    /// This round's responses count most, then the home that the previous round `missed`, then a suspicion from before the operation.
    fn missing_home(&self, missed: Option<usize>) -> Option<usize> {
        let likely = missed.or_else(|| self.members.suspected_home());
        self.round.missing_home(self.members.lists.homes(), likely)
    }
}
