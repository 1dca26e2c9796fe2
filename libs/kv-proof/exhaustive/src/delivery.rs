//! The delivery of messages: to nodes, and to the processes that wait for responses. Also drops messages that no longer matter.

use crate::engine::{Engine, Input};
use crate::error::SafetyError;
use crate::message::{Body, NO_SENDER};
use crate::process::Process;
use crate::topology::MAX_NODES;
use crate::transitions::{Changes, StepResult, spend};
use crate::world::{Successors, Transition, World, WrongTransition};

impl Engine<'_> {
    /// Delivers a request to its node, or reports to the sender that the node is down.
    pub(crate) fn deliver_request(
        &mut self,
        world: &World,
        number: u32,
        next: &mut Successors,
    ) -> Result<(), WrongTransition> {
        let (from, node) = {
            let message = self.messages.get(number);
            (message.from, message.node)
        };
        let deliver = Transition::Deliver(number);
        let receiver = self.receiver(world, number).map_err(|rule| (deliver, rule))?;
        let decided = self.decide(receiver, number);
        if decided.is_violation && self.plan.judge_nodes {
            return Err((deliver, self.rule_violated(receiver, number)));
        }
        let changed = decided.node != world.nodes[node];
        let contradicted = |other| other != node && self.contradict(decided.node, world.nodes[other]);
        if changed && self.plan.judge_nodes && (0..MAX_NODES).any(contradicted) {
            return Err((deliver, SafetyError::NodesDisagree));
        }
        let mut after = *world;
        after.nodes[node] = decided.node;
        let delivered = after.without_message(number);
        self.respond(&delivered, deliver, node, decided.response, changed, next)?;
        if from == NO_SENDER {
            return Ok(());
        }
        if changed {
            self.repeat(&after, number, decided.response, next)?;
        }
        let mut refused = world.without_message(number);
        if self.handles_failures(world.processes[from])
            && spend(&mut refused.spent.refused_connections, self.plan.bounds.refused_connections)
        {
            let transition = Transition::NotDelivered(number);
            let result = self.advance(&refused, from, Input::NotDelivered(number), transition)?;
            self.reach(transition, result, Changes::slot(from), next);
        }
        Ok(())
    }

    /// The state of the node that decides this request. A node that is behind first adopts the sender's document.
    ///
    /// # Errors
    /// The rule that the node violates by adopting it.
    pub(crate) fn receiver(&mut self, world: &World, request: u32) -> Result<u32, SafetyError> {
        let message = self.messages.get(request);
        self.adopt(world, message.node, message.document)
    }

    /// Delivers a request twice: the copy arrives after the original, or before it. In `after` the node has changed and the request is
    /// still in flight.
    fn repeat(
        &mut self,
        after: &World,
        number: u32,
        response: Option<u32>,
        next: &mut Successors,
    ) -> Result<(), WrongTransition> {
        let (node, duplicate) = {
            let message = self.messages.get(number);
            (message.node, message.duplicate())
        };
        let bounds = self.plan.bounds;
        let mut kept = *after;
        if spend(&mut kept.spent.duplicates, bounds.duplicates) {
            let duplicate = self.messages.number(duplicate);
            match kept.without_message(number).with_message(duplicate, bounds.messages) {
                Some(kept) => self.respond(&kept, Transition::DeliverAndKeep(number), node, response, true, next)?,
                None => next.beyond += 1,
            }
        }
        let mut before = *after;
        if spend(&mut before.spent.transport_repeats, bounds.transport_repeats) {
            self.reach(Transition::DeliverCopy(number), StepResult::To(before), Changes::node(node), next);
        }
        Ok(())
    }

    /// Sends a node's response, or delivers it at once if responses are prompt.
    fn respond(
        &mut self,
        world: &World,
        transition: Transition,
        node: usize,
        response: Option<u32>,
        changed: bool,
        next: &mut Successors,
    ) -> Result<(), WrongTransition> {
        let changes = Changes { slots: 0, node: changed.then_some(node) };
        let awaited = |response: &u32| self.messages.get(*response).from;
        let slot = response.as_ref().map(awaited);
        let awaited =
            response.filter(|response| slot.is_some_and(|slot| self.awaits(world.processes[slot], *response)));
        let (Some(response), Some(slot)) = (awaited, slot) else {
            self.reach(transition, StepResult::To(*world), changes, next);
            return Ok(());
        };
        if !self.plan.prompt_answers {
            let result = match world.with_message(response, self.plan.bounds.messages) {
                Some(world) => StepResult::To(world),
                None => StepResult::Beyond,
            };
            self.reach(transition, result, changes, next);
            return Ok(());
        }
        let result = self.advance(world, slot, Input::Reply(response), transition)?;
        let with_receiver = Changes { slots: 1 << slot, ..changes };
        self.reach(transition, result, with_receiver, next);
        // If the request changed nothing, losing its response is the same as losing the request.
        if changed {
            let Transition::Deliver(number) = transition else {
                return Ok(());
            };
            let mut lost = *world;
            if spend(&mut lost.spent.lost_answers, self.plan.bounds.lost_answers) {
                self.reach(Transition::DeliverLosingResponse(number), StepResult::To(lost), changes, next);
            }
        }
        Ok(())
    }

    fn handles_failures(&self, process: u32) -> bool {
        matches!(self.processes.get(process), Process::Running(running) if running.handles_failures())
    }

    /// Adds a reached world to the successors. `changes` names the processes or the node that differ from before.
    pub(crate) fn reach(
        &mut self,
        transition: Transition,
        result: StepResult,
        changes: Changes,
        next: &mut Successors,
    ) {
        match result {
            StepResult::NoChange => {}
            StepResult::Beyond => next.beyond += 1,
            StepResult::To(mut world) => {
                self.drop_idle_messages(&mut world, changes);
                world.in_flight[..world.in_flight_count].sort_unstable();
                next.worlds.push((transition, world));
            }
        }
    }

    /// Whether the request can never change the key on a node in this state.
    fn is_no_op(&mut self, node: u32, request: u32) -> bool {
        let message = self.messages.get(request);
        if message.document > self.nodes.get(node).document() {
            return matches!(&message.body, Body::Request(request) if request.is_read());
        }
        self.decide(node, request).is_no_op
    }

    /// Drops messages that can no longer change anything. These are responses that no process awaits, and requests whose response no
    /// process awaits if their node will always reject them or respond to them without a change.
    fn drop_idle_messages(&mut self, world: &mut World, changes: Changes) {
        let mut at = 0;
        while at < world.in_flight_count {
            let number = world.in_flight[at];
            let message = self.messages.get(number);
            let (from, to, is_request) = (message.from, message.node, message.is_request());
            let by_process = from != NO_SENDER && changes.slots & 1 << from != 0;
            let by_node = is_request && (changes.node == Some(to) || from == NO_SENDER);
            let idle = (by_process || by_node) && {
                let awaited = from != NO_SENDER && self.awaits(world.processes[from], number);
                !awaited && (!is_request || self.is_no_op(world.nodes[to], number))
            };
            if idle {
                world.in_flight_count -= 1;
                world.in_flight[at] = world.in_flight[world.in_flight_count];
            } else {
                at += 1;
            }
        }
    }
}
