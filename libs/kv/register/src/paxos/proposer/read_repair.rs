//! Read repair: a read that finds stale replicas sends them the newest state.
//!
//! A replica that was down or slow has missed writes. A quorum read compares copies anyway, so it sees which are behind. There are two
//! cases:
//!
//! | the newest state is on | repair | the client waits |
//! | --- | --- | --- |
//! | a quorum | it is installed on the stale homes, unless read repair is turned off | no |
//! | fewer nodes | it is *written back* until a quorum has it | yes |
//!
//! The first only restores redundancy. The second is needed for linearizability: without it, the next read could query other nodes and
//! return an older value. Keys that nobody reads are left to [background repair](crate::repair).

use super::Action;
use super::evidence::Evidence;
use super::operation::{Context, FIRE_AND_FORGET, Operation, Phase};
use crate::command::{Answer, Command};
use crate::mutants::Mutant;
use crate::paxos::ballot::Ballot;
use crate::paxos::message::Request;
use crate::state::State;

impl Operation {
    /// Ends a read that has found a state, and repairs the replicas that lack it.
    pub(super) fn repair_and_respond(&mut self, cx: &mut Context<'_>, evidence: Evidence, answer: Answer) {
        let is_chosen = self.is_chosen(&evidence);
        let Some(state) = evidence.state else {
            return self.begin_prepare(cx);
        };
        if !must_write_back(&self.command, is_chosen) {
            if self.read_repair {
                self.install_on_stale_homes(cx, &evidence.behind, evidence.newest, state);
            }
            return self.respond(cx, answer, evidence.holders.len());
        }
        if self.must_prepare() {
            return self.begin_prepare(cx);
        }
        self.write_back(cx, &evidence.holders, evidence.newest, state, answer);
    }

    /// A quorum holds the state, so it is chosen, and a stale home may simply be given it. Nobody waits for the replies.
    fn install_on_stale_homes(&self, cx: &mut Context<'_>, stale: &[usize], ballot: Ballot, state: State) {
        let request = Request::Install { ballot, state };
        for &rank in stale.iter().filter(|rank| **rank < self.members.lists.homes()) {
            cx.actions.push(Action::Send { round: FIRE_AND_FORGET, rank, request: request.clone() });
        }
    }

    /// Sends a state that only a minority holds to the other nodes, as an accept at its original ballot.
    fn write_back(&mut self, cx: &mut Context<'_>, holders: &[usize], ballot: Ballot, state: State, answer: Answer) {
        // This is an accept and not an install, because the state is not chosen yet, so the nodes must keep their promises. It keeps its
        // original ballot, so the write-back only completes the unfinished write and needs no prepare.
        let request = Request::Accept { ballot, state, blind: true, reserve: None, hint_for: None };
        // If a fallback node (spare) served the read in place of a primary replica (home), it gets the write-back too.
        let spares = self.spares_at_once || self.round.held().any(|(rank, _)| rank >= self.members.lists.homes());
        self.start_round_without(cx, Phase::WriteBack { answer }, request, spares, holders);
    }

    pub(super) fn on_write_back_reply(&mut self, cx: &mut Context<'_>) {
        let Phase::WriteBack { answer } = &self.phase else {
            return;
        };
        if self.members.lists.is_quorum(self.round.acked()) {
            let (answer, copies) = (answer.clone(), self.round.acked().count());
            self.copy_to_future_homes(cx);
            self.respond(cx, answer, copies);
        } else if self.round.waiting() == 0 || self.round.late && self.round.rejections() > 0 {
            // A node has promised a higher ballot, or does not respond: commit the state at a new ballot.
            self.seen = self.seen.max(self.round.higher);
            self.begin_prepare(cx);
        }
    }
}

/// Rule: a read returns a state only once a quorum holds it, and first writes it back if necessary. Otherwise a later read could reach
/// other nodes, and return an older state.
fn must_write_back(command: &Command, is_on_quorum: bool) -> bool {
    if Mutant::NoWriteBack.is_active() || Mutant::InspectionWithoutWriteBack.is_active() && *command == Command::Inspect
    {
        return false;
    }
    !is_on_quorum
}
