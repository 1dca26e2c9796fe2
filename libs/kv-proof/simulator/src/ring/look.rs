//! A driver's look at the keys while both rings vote.

use std::rc::Rc;

use register::change::Command;
use register::membership::NodeStatus;
use register::proposer::Outcome;
use register::ring::{Document, Look};
use register::{Ballot, HlcTime};

use super::drive::Step;
use super::view::{Ranked, View};
use crate::world::World;

/// How far a look has come.
#[derive(Debug, Default)]
pub(super) struct Looking {
    look: Look,
    /// The nodes that have shown their accepted ballots in this pass.
    shown: Vec<(usize, Vec<Ballot>)>,
    /// The keys that have passed, one bit each.
    passed: u32,
    /// The keys that an operation is carrying over, one bit each.
    under_way: u32,
}

impl Looking {
    pub(super) fn hear(&mut self, node: usize, clock: HlcTime, status: &NodeStatus) {
        self.look.hear(node, clock, status);
    }

    pub(super) fn show(&mut self, node: usize, ballots: Vec<Ballot>) {
        self.shown.push((node, ballots));
    }

    pub(super) fn forget_ballots(&mut self) {
        self.shown.clear();
    }

    fn ballot(&self, node: usize, key: usize) -> Option<Ballot> {
        let (_, ballots) = self.shown.iter().find(|(shower, _)| *shower == node)?;
        Some(ballots[key])
    }

    /// The document that completes the change, if every list that changes has passed.
    fn completion(&self, view: &View) -> Option<Document> {
        let has_passed = |(key, ranked, nodes): (usize, &Ranked, Vec<usize>)| {
            self.passed >> key & 1 == 1 && self.look.covers(&ranked.lists, &nodes)
        };
        if changing(view).all(has_passed) {
            view.document.complete(&self.look)
        } else {
            None
        }
    }
}

/// The keys whose lists change, each with its nodes by rank.
fn changing(view: &View) -> impl Iterator<Item = (usize, &Ranked, Vec<usize>)> {
    let keys = view.keys.iter().enumerate();
    keys.filter(|(_, ranked)| ranked.lists.is_changing())
        .map(|(key, ranked)| (key, ranked, ranked.nodes.iter().copied().map(usize::from).collect()))
}

impl World<'_> {
    /// Compares what the nodes have shown, and carries over the keys that differ. Returns the next document once all have passed.
    pub(super) fn look(&mut self, front: usize, view: &View) -> Option<Document> {
        for (key, ranked, nodes) in changing(view) {
            let looking = &mut self.fronts[front].following.driving.look;
            if (looking.passed | looking.under_way) >> key & 1 == 1 {
                continue;
            }
            let shown = |node| looking.ballot(node, key);
            if looking.look.is_alike(&ranked.lists, &nodes, shown) {
                looking.passed |= 1 << key;
            } else if !looking.shown.is_empty() {
                looking.under_way |= 1 << key;
                self.start_step(front, key, Command::Get, Step::Get);
            }
        }
        self.fronts[front].following.driving.look.completion(view)
    }

    /// An operation that was to carry a key over has ended.
    pub(super) fn carried(&mut self, front: usize, key: usize, step: &Step, outcome: &Outcome) {
        let is_answered = matches!(outcome, Outcome::Answered { .. });
        if is_answered && matches!(step, Step::Get) && !Look::is_carried_by(outcome) {
            return self.start_step(front, key, Command::Get, Step::Settle);
        }
        let view = Rc::clone(self.view_of(front));
        let looking = &mut self.fronts[front].following.driving.look;
        looking.under_way &= !(1 << key);
        looking.passed |= u32::from(is_answered) << key;
        let next = looking.completion(&view);
        self.propose(front, next);
    }
}
