//! Sends a round's requests: to the key's primary replicas (*homes*) first, and with a hint to its fallback nodes (*spares*) when a home
//! does not respond.

use super::Action;
use super::operation::{Context, Operation, Phase, Timer};
use super::round::Round;
use crate::paxos::message::Request;

impl Operation {
    pub(super) fn start_round(&mut self, cx: &mut Context<'_>, phase: Phase, request: Request, spares: bool) {
        self.round = Round::new(self.round.number + 1, request, self.members.lists.voters());
        self.phase = phase;
        for rank in 0..self.members.lists.homes() {
            self.send_to(cx, rank);
        }
        if spares {
            self.send_to_spares(cx);
        }
        self.set_round_timers(cx);
    }

    pub(super) fn set_round_timers(&mut self, cx: &mut Context<'_>) {
        if self.defers_spare_timer(cx) {
            // A write-back begins with the nodes that hold the state already.
            self.set_deferred_spare_timer(cx);
        } else {
            cx.wake(
                Timer::Spare.number(self.round.number),
                cx.coordinator.limits.spare_after_ms,
            );
        }
        cx.wake(Timer::Phase.number(self.round.number), cx.coordinator.limits.phase_ms);
    }

    pub(super) fn send_to_spares(&mut self, cx: &mut Context<'_>) {
        for rank in self.members.lists.homes()..self.members.lists.voters() {
            if self.round.is_unsent(rank) {
                self.send_to(cx, rank);
            }
        }
    }

    pub(super) fn send_to(&mut self, cx: &mut Context<'_>, rank: usize) {
        let mut request = self.round.request.clone();
        if matches!(self.phase, Phase::Read) && (self.full_reads()..self.members.lists.homes()).contains(&rank) {
            request = Request::ReadDigest;
        }
        if let Request::Accept { hint_for, .. } = &mut request
            && !self.members.lists.is_any_home(rank)
        {
            let home = self.hinted_home();
            *hint_for = Some(self.members.names[home].clone());
        }
        self.send(cx, rank, request);
    }

    pub(super) fn send(&mut self, cx: &mut Context<'_>, rank: usize, request: Request) {
        self.round.mark_sent(rank);
        cx.actions.push(Action::Send {
            round: self.round.number,
            rank,
            request,
        });
    }

    /// The home that a spare stands in for: one suspected to be down, else the first that has not responded.
    fn hinted_home(&self) -> usize {
        let suspected = self.members.suspected_home();
        suspected.unwrap_or_else(|| self.round.missing_home(self.members.lists.homes()))
    }
}
