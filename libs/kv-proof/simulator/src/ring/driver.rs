//! The driver of a ring change, modelled on kvfront. It proposes any step that the protocol allows, even a useless one: it enters the joint
//! phase before the keys are copied, and returns to copying for no reason.

use std::rc::Rc;

use register::command::{Answer, Command};
use register::paxos::proposer::{Consistency, Operation, Outcome, Retry};
use register::reconfiguration::{CopyKey, Document, Stage};
use register::{Request, RequestId, Standing};

use super::changes::Changes;
use super::state::DriverStep;
use super::view::{NodeSet, Ranked, View};
use crate::coordinator::state::Owner;
use crate::ids::small_key;
use crate::task::Task;
use crate::world::{World, WorldError};

/// A coordinator goes back to copying when the joint phase has lasted so many of its passes.
const JOINT_PASSES_MAX: u32 = 12;
/// Share of the passes in which a coordinator reads the next document's register when a node holds a proposal.
const READS_PROPOSAL_PER_MILLE: u32 = 300;
/// Share of the copies that are made from scan pages, without reading the key again.
const FROM_PAGES_PER_MILLE: u32 = 400;
/// In worlds with coordinator crashes: the probability of a crash between learning that a document is chosen and announcing it.
const CRASH_BEFORE_ANNOUNCE_PER_MILLE: u32 = 100;

impl World<'_> {
    /// Acts on the responses of a pass.
    pub(super) fn drive(&mut self, front: usize) {
        let Some(changes) = &self.kind.changes else { return };
        let view = Rc::clone(self.view_of(front));
        let following = &mut self.fronts[front].following;
        following.driving.passes += 1;
        let mut reports = following.reports.iter().flatten();
        let is_proposed = reports.any(|report| report.has_proposal && report.document == view.id());
        let is_settled = view.document.stage() == Stage::Settled;
        if is_proposed && (self.faults_stopped && is_settled || self.rng.per_mille(READS_PROPOSAL_PER_MILLE)) {
            return self.choose_successor(front, Command::Get, DriverStep::ReadSuccessor);
        }
        let next = match view.document.stage() {
            Stage::Settled => self.requested_change(front, &view, changes),
            _ if self.chance(changes.abandon_per_mille) => view.document.abandon(),
            Stage::Copying => self.copy(front, &view, changes),
            Stage::Joint => {
                let is_overdue = self.fronts[front].following.driving.passes > JOINT_PASSES_MAX;
                if is_overdue || self.chance(changes.abandon_per_mille) {
                    view.document.copy_again()
                } else {
                    self.verify(front, &view)
                }
            }
        };
        self.propose(front, next);
    }

    /// Copies some keys. Returns the joint document when it is time for it.
    fn copy(&mut self, front: usize, view: &View, changes: &Changes) -> Option<Document> {
        for (key, ranked) in view.keys.iter().enumerate() {
            if ranked.lists.is_changing() && self.chance(changes.copy_per_mille) {
                let task = self.copy_from_pages(view, key);
                let task = task.unwrap_or_else(|| Task::Copy(CopyKey::new(ranked.lists.clone())));
                self.begin_soon(front, small_key(key), task);
            }
        }
        let reports = &self.fronts[front].following.reports;
        let votes = |node: usize| {
            let report = reports[node].as_ref();
            report.is_some_and(|report| report.document == view.id() && report.status.standing == Standing::Voting)
        };
        // No node is refilled while joint, so a next list that needs one for its quorum has to wait for it here.
        // Nor is a damaged record restored while joint, if the next list needs it. kvfront leaves time for that after a failed joint phase.
        let counts =
            |node: usize, key| votes(node) && !(self.faults_stopped && self.nodes[node].disk.damage(key).is_some());
        let has_quorum = |(key, ranked): (usize, &Ranked)| {
            let ranks = (0..ranked.nodes.len()).filter(|rank| counts(usize::from(ranked.nodes[*rank]), key));
            // Beside a damaged record, the old list may need a node that is being refilled.
            let is_damaged =
                |node: &u8| self.faults_stopped && self.nodes[usize::from(*node)].disk.damage(key).is_some();
            ranked.lists.is_future_quorum(ranks.clone())
                && (!ranked.nodes.iter().any(is_damaged) || ranked.lists.is_quorum(ranks))
        };
        let is_ready =
            NodeSet(view.members.0 & !view.settled.0).iter().all(votes) && view.keys.iter().enumerate().all(has_quorum);
        if is_ready && (self.faults_stopped || self.rng.per_mille(changes.join_per_mille)) {
            view.document.join()
        } else {
            None
        }
    }

    /// Sometimes sends a state on which the scans of all old homes agree directly to a node of the next preference list. That may be a
    /// spare, which stands in for an unreachable future home.
    fn copy_from_pages(&mut self, view: &View, key: usize) -> Option<Task> {
        let ranked = &view.keys[key];
        let rank = self.rng.index(ranked.nodes.len());
        if !self.rng.per_mille(FROM_PAGES_PER_MILLE) || rank < ranked.lists.homes() {
            return None;
        }
        let shown = |node: &u8| {
            let node = usize::from(*node);
            let responds = self.nodes[node].votes() && self.accepts_document(node, view.id());
            let record = self.nodes[node].disk.record(key).filter(|_| responds)?;
            Some((record.accepted, record.state.as_ref()?))
        };
        let homes = &ranked.nodes[..ranked.lists.homes()];
        let (ballot, state) = shown(&homes[0]).filter(|first| homes.iter().all(|home| shown(home) == Some(*first)))?;
        let state = state.clone();
        let copy = Request::Copy { ballot, state };
        Some(Task::Give { rank, copy })
    }

    pub(super) fn propose(&mut self, front: usize, next: Option<Document>) {
        if let Some(next) = next {
            self.choose_successor(front, next.proposal(), DriverStep::Propose(Box::new(next)));
        }
    }

    fn choose_successor(&mut self, front: usize, command: Command, step: DriverStep) {
        if !std::mem::replace(&mut self.fronts[front].following.driving.is_choosing, true) {
            self.start_step(front, self.successor_slot(), command, step);
        }
    }

    pub(super) fn start_step(&mut self, front: usize, key: usize, command: Command, step: DriverStep) {
        let (name, members) = (self.key_name(front, key), self.members(front, key));
        let request = RequestId(u64::from(self.new_number()));
        let operation = match step {
            DriverStep::Settle => Operation::settle(name, request, members),
            _ => {
                let retry = Retry::Never(request);
                Operation::new(name, command, retry, Consistency::Quorum, members, self.plan.read_repair)
            }
        };
        self.start_operation(front, small_key(key), operation, Owner::Driver(step));
    }

    /// Handles the outcome of a driver's operation, which ran entirely under the coordinator's current document.
    pub(crate) fn step_ended(&mut self, front: usize, key: usize, step: DriverStep, outcome: &Outcome) {
        if matches!(step, DriverStep::Get | DriverStep::Settle) {
            return self.transfer_ended(front, key, &step, outcome);
        }
        self.fronts[front].following.driving.is_choosing = false;
        let Outcome::Answered { answer, .. } = outcome else {
            return;
        };
        let chosen = match (answer, step) {
            (Answer::Swapped { .. }, DriverStep::Propose(own)) => Ok(*own),
            (Answer::Absent, DriverStep::ReadSuccessor) => return,
            (Answer::Value { value, .. }, _) => Document::from_json(value).map_err(|error| error.to_string()),
            (Answer::NotSwapped { current: Some(value), .. }, _) => {
                Document::from_json(value).map_err(|error| error.to_string())
            }
            (other, _) => Err(format!("{other:?}")),
        };
        let id = match chosen {
            Ok(document) => self.record_chosen(document),
            Err(what) => {
                return self.fail(WorldError::Inconsistent(format!("the next document is no document: {what}")));
            }
        };
        if self.plan.nemeses.has('r')
            && self.faults < self.limits.faults
            && self.chance(CRASH_BEFORE_ANNOUNCE_PER_MILLE)
        {
            self.faults += 1;
            self.trace_line(format_args!("f{front} dies"));
            self.restart_coordinator(front);
        } else {
            self.announce(front, id);
        }
    }
}
