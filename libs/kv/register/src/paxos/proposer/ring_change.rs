//! What an operation does about a ring that changes.

use super::evidence::Doubt;
use super::operation::{Context, LostChange, Next, Operation, Phase, Purpose, UNWATCHED};
use super::round::Round;
use super::{Action, Coordinator, Members};
use crate::mutants::Mutant;
use crate::paxos::message::Request;

impl Operation {
    /// Goes on under a newer ring document, where the key has these `members`. All requests from now on are sent under that document, and
    /// all ranks refer to `members`. The deadline stays.
    ///
    /// The round under way is given up, because answers under two documents make no quorum. If a node may have taken the change, the
    /// operation first learns what became of it. So the caller should hand in the rejections that it already has, as failures that were
    /// not delivered.
    pub fn move_to(&mut self, coordinator: &mut Coordinator, now_unix_ms: u64, members: Members) -> Vec<Action> {
        let Some(next) = self.after_the_round() else {
            return Vec::new();
        };
        let mut cx = Context {
            coordinator,
            now_unix_ms,
            actions: Vec::new(),
        };
        self.seen = self.seen.max(self.round.higher);
        self.doubt = Doubt::new();
        self.spares_at_once = members.suspected_home().is_some();
        self.round = Round::new(self.round.number, Request::Read, members.lists.voters());
        self.members = members;
        self.phase = Phase::Paused(next.clone());
        let has_started = self.deadline_unix_ms != u64::MAX;
        if now_unix_ms > self.deadline_unix_ms {
            self.give_up(&mut cx, "the deadline has passed");
        } else if has_started {
            self.begin(&mut cx, next);
        }
        cx.actions
    }

    /// What follows when the round under way is given up. None for an operation that has ended.
    fn after_the_round(&self) -> Option<Next> {
        Some(match &self.phase {
            Phase::Ended => return None,
            Phase::Paused(next) => next.clone(),
            Phase::Read | Phase::Revalidate { .. } | Phase::WriteBack { .. } => Next::Begin,
            Phase::Prepare { .. } => Next::Change,
            Phase::Learn { lost, .. } => Next::Learn(lost.clone()),
            Phase::Accept { ballot, purpose, basis } => match purpose {
                Purpose::Change { .. } if self.round.as_if_never_sent() || Mutant::MovedWithoutLearning.is_active() => {
                    Next::Begin
                }
                Purpose::Change { answer } => Next::Learn(LostChange::new(*ballot, *basis, answer.clone())),
                Purpose::Confirm { .. } => Next::Change,
                Purpose::Adopt { lost } | Purpose::Abort { lost } => Next::Learn(lost.clone()),
            },
        })
    }

    /// Whether each accept has to follow a prepare of its own: no blind write, no reserved ballot, no write-back. That is so while joint.
    ///
    /// The new nodes know nothing of the old list's promises, and the bar is not in force yet. So a majority of them could take a ballot
    /// that the old list refuses, and it would count as chosen in the new ring, below a change that may still surface.
    pub(super) fn must_prepare(&self) -> bool {
        self.members.lists.is_joint() && !Mutant::UnpreparedWhileJoint.is_active()
    }

    /// Sends the state that this round has chosen to the future homes that lack it. Otherwise copying would never catch up with the writes.
    pub(super) fn send_along(&self, cx: &mut Context<'_>) {
        let lists = &self.members.lists;
        let Request::Accept { ballot, state, .. } = &self.round.request else {
            return;
        };
        // While joint, the future homes were asked like the others.
        for &rank in lists.future_homes().iter().filter(|rank| **rank >= lists.homes()) {
            let is_away = self.members.suspected.get(rank) == Some(&true);
            if !is_away && !self.round.acked().any(|acked| acked == rank) {
                cx.actions.push(Action::Send {
                    round: UNWATCHED,
                    rank,
                    request: Request::Copy {
                        ballot: *ballot,
                        state: state.clone(),
                    },
                });
            }
        }
    }
}
