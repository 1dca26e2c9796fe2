//! A driver's verification of the keys while both rings vote.

use std::rc::Rc;

use register::command::Command;
use register::paxos::proposer::Outcome;
use register::reconfiguration::{Document, Verification};

use super::state::{Step, changing};
use super::view::View;
use crate::world::World;

impl World<'_> {
    /// Compares what the nodes have shown, and carries over the keys that differ. Returns the next document once all have passed.
    pub(super) fn verify(&mut self, front: usize, view: &View) -> Option<Document> {
        for (key, ranked, nodes) in changing(view) {
            let verifying = &mut self.fronts[front].following.driving.verifying;
            if (verifying.passed | verifying.under_way) >> key & 1 == 1 {
                continue;
            }
            let shown = |node| verifying.ballot(node, key);
            if verifying.verification.is_alike(&ranked.lists, &nodes, shown) {
                verifying.passed |= 1 << key;
            } else if !verifying.shown.is_empty() {
                verifying.under_way |= 1 << key;
                self.start_step(front, key, Command::Get, Step::Get);
            }
        }
        self.fronts[front].following.driving.verifying.completion(view)
    }

    /// An operation that was to carry a key over has ended.
    pub(super) fn carried(&mut self, front: usize, key: usize, step: &Step, outcome: &Outcome) {
        let is_answered = matches!(outcome, Outcome::Answered { .. });
        if is_answered && matches!(step, Step::Get) && !Verification::is_carried_by(outcome) {
            return self.start_step(front, key, Command::Get, Step::Settle);
        }
        let view = Rc::clone(self.view_of(front));
        let verifying = &mut self.fronts[front].following.driving.verifying;
        verifying.under_way &= !(1 << key);
        verifying.passed |= u32::from(is_answered) << key;
        let next = verifying.completion(&view);
        self.propose(front, next);
    }
}
