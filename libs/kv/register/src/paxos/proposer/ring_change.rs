//! The proposer during a reconfiguration: switching to a newer ring document, and forwarding writes to a key's future replicas.

use super::evidence::UnresolvedFloors;
use super::operation::{Context, FIRE_AND_FORGET, Next, Operation, Phase, Purpose, UnresolvedChange};
use super::round::Round;
use super::{Action, Coordinator, Members};
use crate::mutants::Mutant;
use crate::paxos::message::Request;

impl Operation {
    /// Continues under a newer ring document, where the key has these `members`. All requests from now on are sent under that document, and
    /// all ranks refer to `members`. The deadline stays.
    ///
    /// The current round is abandoned, because replies under two documents form no quorum. If a node may have accepted the change, the
    /// operation first learns its outcome. So the caller should first report the rejections that it has, as undelivered failures.
    pub fn move_to(&mut self, coordinator: &mut Coordinator, now_unix_ms: u64, members: Members) -> Vec<Action> {
        let Some(next) = self.step_after_round() else {
            return Vec::new();
        };
        let mut cx = Context { coordinator, now_unix_ms, actions: Vec::new() };
        self.seen = self.seen.max(self.round.higher);
        // The floors are kept by rank, and a rank may now mean another node. An old entry could confirm an empty reply that was seen only
        // once.
        self.unresolved = UnresolvedFloors::new();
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

    /// The step that follows when the current round is abandoned. `None` if the operation has ended.
    fn step_after_round(&self) -> Option<Next> {
        Some(match &self.phase {
            Phase::Ended => return None,
            Phase::Paused(next) => next.clone(),
            Phase::Read | Phase::Revalidate { .. } | Phase::WriteBack { .. } => Next::Begin,
            Phase::Prepare { .. } => Next::Prepare,
            Phase::Learn { lost, .. } => Next::Learn(lost.clone()),
            Phase::Accept { ballot, purpose, basis } => match purpose {
                Purpose::Change { .. } if may_restart_on_new_ring(&self.round) => Next::Begin,
                Purpose::Change { answer } => Next::Learn(UnresolvedChange::new(*ballot, *basis, answer.clone())),
                Purpose::Confirm { .. } => Next::Prepare,
                Purpose::Adopt { lost } | Purpose::Abort { lost } => Next::Learn(lost.clone()),
            },
        })
    }

    /// Rule: in the joint phase, every accept follows its own prepare, also for puts, reserved ballots and a read's write-back. Otherwise
    /// the new list, which lacks the old list's promises and has no bar yet, could accept a ballot that the old list rejects. That change
    /// would count as chosen in the new ring, below a half-done one that may still surface.
    pub(super) fn must_prepare(&self) -> bool {
        self.members.lists.is_joint() && !Mutant::UnpreparedWhileJoint.is_active()
    }

    /// Sends the state that this round has chosen to the future homes that lack it. Otherwise copying would never catch up with the writes.
    pub(super) fn copy_to_future_homes(&self, cx: &mut Context<'_>) {
        let lists = &self.members.lists;
        let Request::Accept { ballot, state, .. } = &self.round.request else {
            return;
        };
        // While joint, the future homes got the accept itself.
        for &rank in lists.future_homes().iter().filter(|rank| **rank >= lists.homes()) {
            let is_down = self.members.suspected.get(rank) == Some(&true);
            // Nobody waits for this copy. If it is lost, verification finds the difference before the new list decides alone.
            if !is_down && !self.round.acked().any(|acked| acked == rank) {
                cx.actions.push(Action::Send {
                    round: FIRE_AND_FORGET,
                    rank,
                    request: Request::Copy { ballot: *ballot, state: state.clone() },
                });
            }
        }
    }
}

/// Rule: a change starts over on a new ring only if its accept certainly had no effect. In any other case, the coordinator first learns its
/// outcome. Otherwise the change could take effect once on each ring.
fn may_restart_on_new_ring(accept: &Round) -> bool {
    accept.had_no_effect() || Mutant::MovedWithoutLearning.is_active()
}
