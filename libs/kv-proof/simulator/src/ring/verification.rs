//! A driver's verification of the keys while both rings vote.

use std::rc::Rc;

use register::command::Command;
use register::paxos::proposer::Outcome;
use register::reconfiguration::{Document, Verification};

use super::state::{DriverStep, changing};
use super::view::View;
use crate::world::World;

impl World<'_> {
    /// Compares the reported ballots, and transfers the keys that differ. Returns the next document once all keys have passed.
    pub(super) fn verify(&mut self, front: usize, view: &View) -> Option<Document> {
        for (key, ranked, nodes) in changing(view) {
            let verifying = &mut self.fronts[front].following.driving.verifying;
            if (verifying.passed | verifying.in_flight) >> key & 1 == 1 {
                continue;
            }
            let reported = |node| verifying.ballot(node, key);
            if verifying.verification.quorums_agree(&ranked.lists, &nodes, reported) {
                verifying.passed |= 1 << key;
            } else if !verifying.reported.is_empty() {
                verifying.in_flight |= 1 << key;
                self.start_step(front, key, Command::Get, DriverStep::Get);
            }
        }
        self.fronts[front].following.driving.verifying.completion(view)
    }

    /// Handles the outcome of an operation that transfers a key to the next ring.
    pub(super) fn transfer_ended(&mut self, front: usize, key: usize, step: &DriverStep, outcome: &Outcome) {
        let succeeded = matches!(outcome, Outcome::Answered { .. });
        if succeeded && matches!(step, DriverStep::Get) && !Verification::is_carried_by(outcome) {
            return self.start_step(front, key, Command::Get, DriverStep::Settle);
        }
        let view = Rc::clone(self.view_of(front));
        let verifying = &mut self.fronts[front].following.driving.verifying;
        verifying.in_flight &= !(1 << key);
        verifying.passed |= u32::from(succeeded) << key;
        let next = verifying.completion(&view);
        self.propose(front, next);
    }
}
