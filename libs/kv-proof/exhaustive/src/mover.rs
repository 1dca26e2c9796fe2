//! The mover, who writes the ring documents, and the transitions by which nodes and operations learn of them.

pub(crate) mod state;

use std::sync::Arc;

use register::Ballot;
use register::reconfiguration::Document;

use crate::engine::{Engine, Input};
use crate::error::SafetyError;
use crate::process::{ENDED, Process};
use crate::ring_change::RingStep;
use crate::transitions::{Changes, StepResult, small};
use crate::world::{Successors, Transition, World, WrongTransition};
use crate::{documents, succession};

use self::state::Mover;

impl Engine<'_> {
    /// The mover at the start.
    pub(crate) fn first_mover(&mut self) -> u32 {
        let first = self.documents.number(Arc::new(documents::first()));
        let mover = Mover { written: vec![first], ..Mover::default() };
        self.write_documents(mover, false)
    }

    /// The number of the last document that the mover has written.
    pub(crate) fn newest(&self, mover: u32) -> u8 {
        small(self.movers.get(mover).written.len())
    }

    fn document(&self, mover: &Mover, number: usize) -> &Arc<Document> {
        self.documents.get(mover.written[number - 1])
    }

    /// Writes every document that may be written by now. `has_passed` says that the key has passed the verification under the newest one.
    fn write_documents(&mut self, mut mover: Mover, mut has_passed: bool) -> u32 {
        while let Some(step) = self.plan.ring.steps.get(mover.written.len() - 1) {
            if *step == RingStep::Complete && !std::mem::take(&mut has_passed) {
                break;
            }
            let next = succession::successor(self.document(&mover, mover.written.len()), *step, &mover.verification);
            let next = next.expect("the steps were validated");
            mover.written.push(self.documents.number(Arc::new(next)));
            (mover.verification, mover.shown) = Default::default();
        }
        self.movers.number(mover)
    }

    /// Whether the mover waits for the key to pass the verification. Nothing else holds it up.
    pub(crate) fn is_verifying(&self, mover: u32) -> bool {
        usize::from(self.newest(mover)) <= self.plan.ring.steps.len()
    }

    /// Whether the verification under this document has responses from enough nodes, and they still disagree on the key.
    pub(crate) fn needs_transfer(&self, mover: u32, document: u8) -> bool {
        let placement = self.placement(document);
        let verification = &self.movers.get(mover).verification;
        self.is_verifying(mover)
            && self.newest(mover) == document
            && verification.covers(&placement.lists, &placement.nodes)
    }

    /// The mover after an operation under this document has brought the key to both quorums.
    pub(crate) fn transferred(&mut self, mover: u32, document: u8) -> u32 {
        if !self.needs_transfer(mover, document) {
            return mover;
        }
        if let Some(after) = self.after_transfer.get(&mover) {
            return *after;
        }
        let after = self.write_documents(self.movers.get(mover).clone(), true);
        self.after_transfer.insert(mover, after);
        after
    }

    /// The mover after it has inspected node `index`, whose state is `node`. Only the first inspection of a node requests its status,
    /// because a status that is older than the ballot shown gives the lowest bar and floor.
    pub(crate) fn inspect(&mut self, mover: u32, index: usize, node: u32) -> u32 {
        if let Some(after) = self.after_inspection.get(&(mover, index, node)) {
            return *after;
        }
        let (mut after, state) = (self.movers.get(mover).clone(), self.nodes.get(node));
        let accepted = state.accepted().map_or(Ballot::ZERO, |(ballot, _)| ballot);
        if after.shown[index].replace(accepted).is_none() {
            after.verification.observe(index, state.clock.unwrap_or_default(), &state.status(index));
        }
        let placement = self.placement(self.newest(mover));
        let quorums_agree =
            after.verification.quorums_agree(&placement.lists, &placement.nodes, |index| after.shown[index]);
        let after = self.write_documents(after, quorums_agree);
        self.after_inspection.insert((mover, index, node), after);
        after
    }

    /// The state of node `index` after it has adopted the document of this number.
    ///
    /// # Errors
    /// The rule that the node violates.
    pub(crate) fn adopt(&mut self, world: &World, index: usize, number: u8) -> Result<u32, SafetyError> {
        let node = world.nodes[index];
        if number == 1 {
            return Ok(node);
        }
        let document = self.movers.get(world.mover).written[usize::from(number) - 1];
        if let Some(after) = self.after_adoption.get(&(node, index, document)) {
            return Ok(*after);
        }
        let before = self.nodes.get(node);
        let after = before.adopt(index, self.documents.get(document))?;
        if let Some(violation) = before.violated_by_adoption(&after).filter(|_| self.plan.judge_nodes) {
            return Err(violation);
        }
        let after = self.node(after);
        self.after_adoption.insert((node, index, document), after);
        Ok(after)
    }

    /// The transitions of the ring: a node adopts a document, or the mover inspects a node.
    pub(crate) fn change_ring(&mut self, world: &World, next: &mut Successors) -> Result<(), WrongTransition> {
        let newest = self.newest(world.mover);
        if !self.plan.ring.lazy_nodes {
            // Older documents are sent too: a node must not adopt them.
            for (index, number) in (0..self.plan.ring.nodes()).flat_map(|node| (2..=newest).map(move |n| (node, n))) {
                let transition = Transition::Adopts(small(index), number);
                let mut after = *world;
                after.nodes[index] = self.adopt(world, index, number).map_err(|rule| (transition, rule))?;
                if after.nodes[index] != world.nodes[index] {
                    self.reach(transition, StepResult::To(after), Changes::node(index), next);
                }
            }
        }
        let mut chores = self.plan.chores.iter().zip(&world.processes[self.plan.operations.len()..]);
        let waits = self.plan.ring.looks_after_chores
            && chores.any(|(planned, process)| planned.document < newest && *process != ENDED);
        if waits || !self.is_verifying(world.mover) {
            return Ok(());
        }
        for rank in 0..self.placement(newest).nodes.len() {
            let index = self.placement(newest).nodes[rank];
            let transition = Transition::Inspects(small(index));
            let mut after = *world;
            after.nodes[index] = self.adopt(world, index, newest).map_err(|rule| (transition, rule))?;
            after.mover = self.inspect(world.mover, index, after.nodes[index]);
            if after.mover != world.mover {
                self.reach(transition, StepResult::To(after), Changes::node(index), next);
            }
        }
        Ok(())
    }

    /// The transitions by which the coordinator of a running operation learns of a newer document.
    pub(crate) fn move_operation(
        &mut self,
        world: &World,
        slot: usize,
        next: &mut Successors,
    ) -> Result<(), WrongTransition> {
        let (plan, newest) = (self.plan, self.newest(world.mover));
        let (Some(planned), Process::Running(running)) =
            (plan.operations.get(slot), self.processes.get(world.processes[slot]))
        else {
            return Ok(());
        };
        let newer = running.document + 1..=newest;
        for &number in planned.moves_to.iter().filter(|number| newer.contains(number)) {
            let transition = Transition::Moves(small(slot), number);
            let result = self.advance(world, slot, Input::Move(number), transition)?;
            self.reach(transition, result, Changes::slot(slot), next);
        }
        Ok(())
    }
}
