//! The delivery of messages: to nodes, and to the processes that wait for answers. Also drops messages that no longer matter.

use crate::engine::{Engine, Input};
use crate::error::SafetyError;
use crate::message::{Body, NOBODY};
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
            let message = self.messages.thing(number);
            (message.from, message.node)
        };
        let deliver = Transition::Deliver(number);
        let receiver = self.receiver(world, number).map_err(|rule| (deliver, rule))?;
        let asked = self.ask(receiver, number);
        if asked.is_violation && self.plan.judge_nodes {
            return Err((deliver, self.rule_violated(receiver, number)));
        }
        let changed = asked.node != world.nodes[node];
        let contradicted = |other| other != node && self.contradict(asked.node, world.nodes[other]);
        if changed && self.plan.judge_nodes && (0..MAX_NODES).any(contradicted) {
            return Err((deliver, SafetyError::NodesDisagree));
        }
        let mut after = *world;
        after.nodes[node] = asked.node;
        let delivered = after.without_message(number);
        self.answer(&delivered, deliver, node, asked.answer, changed, next)?;
        if from == NOBODY {
            return Ok(());
        }
        if changed {
            self.repeat(&after, number, asked.answer, next)?;
        }
        let mut refused = world.without_message(number);
        if self.is_told_of_failures(world.processes[from])
            && spend(
                &mut refused.spent.refused_connections,
                self.plan.bounds.refused_connections,
            )
        {
            let transition = Transition::NotDelivered(number);
            let result = self.go_on(&refused, from, Input::NotDelivered(number), transition)?;
            self.reach(transition, result, Changes::place(from), next);
        }
        Ok(())
    }

    /// The form of the node that decides this request. A node that is behind is first told the sender's document.
    ///
    /// # Errors
    /// The rule that the node violates when it is told.
    pub(crate) fn receiver(&mut self, world: &World, request: u32) -> Result<u32, SafetyError> {
        let message = self.messages.thing(request);
        self.told(world, message.node, message.document)
    }

    /// Delivers a request twice: the copy arrives after the original, or before it. In `after` the node has changed and the request is
    /// still in flight.
    fn repeat(
        &mut self,
        after: &World,
        number: u32,
        answer: Option<u32>,
        next: &mut Successors,
    ) -> Result<(), WrongTransition> {
        let (node, echo) = {
            let message = self.messages.thing(number);
            (message.node, message.echo())
        };
        let bounds = self.plan.bounds;
        let mut kept = *after;
        if spend(&mut kept.spent.duplicates, bounds.duplicates) {
            let echo = self.messages.number(echo);
            match kept.without_message(number).with_message(echo, bounds.messages) {
                Some(kept) => self.answer(&kept, Transition::DeliverAndKeep(number), node, answer, true, next)?,
                None => next.beyond += 1,
            }
        }
        let mut before = *after;
        if spend(&mut before.spent.transport_repeats, bounds.transport_repeats) {
            self.reach(
                Transition::DeliverCopy(number),
                StepResult::To(before),
                Changes::node(node),
                next,
            );
        }
        Ok(())
    }

    /// Sends a node's answer, or delivers it at once if answers are prompt.
    fn answer(
        &mut self,
        world: &World,
        transition: Transition,
        node: usize,
        answer: Option<u32>,
        changed: bool,
        next: &mut Successors,
    ) -> Result<(), WrongTransition> {
        let changes = Changes {
            places: 0,
            node: changed.then_some(node),
        };
        let awaited = |answer: &u32| self.messages.thing(*answer).from;
        let place = answer.as_ref().map(awaited);
        let awaited = answer.filter(|answer| place.is_some_and(|place| self.awaits(world.processes[place], *answer)));
        let (Some(answer), Some(place)) = (awaited, place) else {
            self.reach(transition, StepResult::To(*world), changes, next);
            return Ok(());
        };
        if !self.plan.prompt_answers {
            let result = match world.with_message(answer, self.plan.bounds.messages) {
                Some(world) => StepResult::To(world),
                None => StepResult::Beyond,
            };
            self.reach(transition, result, changes, next);
            return Ok(());
        }
        let result = self.go_on(world, place, Input::Reply(answer), transition)?;
        let heard = Changes {
            places: 1 << place,
            ..changes
        };
        self.reach(transition, result, heard, next);
        // If the request changed nothing, losing its answer is the same as losing the request.
        if changed {
            let Transition::Deliver(number) = transition else {
                return Ok(());
            };
            let mut lost = *world;
            if spend(&mut lost.spent.lost_answers, self.plan.bounds.lost_answers) {
                self.reach(
                    Transition::DeliverLosingAnswer(number),
                    StepResult::To(lost),
                    changes,
                    next,
                );
            }
        }
        Ok(())
    }

    fn is_told_of_failures(&self, process: u32) -> bool {
        matches!(self.processes.thing(process), Process::Running(running) if running.is_told_of_failures())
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
                world.flying[..world.flying_count].sort_unstable();
                next.worlds.push((transition, world));
            }
        }
    }

    /// Whether the request can never change the key on a node of this form.
    fn is_inert(&mut self, node: u32, request: u32) -> bool {
        let message = self.messages.thing(request);
        if message.document > self.nodes.thing(node).document() {
            return matches!(&message.body, Body::Request(request) if request.is_read());
        }
        self.ask(node, request).inert
    }

    /// Drops messages that can no longer change anything. These are answers that nobody awaits, and requests whose answer nobody awaits if
    /// their node will always refuse them or answer them without a change.
    fn drop_idle_messages(&mut self, world: &mut World, changes: Changes) {
        let mut at = 0;
        while at < world.flying_count {
            let number = world.flying[at];
            let message = self.messages.thing(number);
            let (from, to, is_request) = (message.from, message.node, message.is_request());
            let by_place = from != NOBODY && changes.places & 1 << from != 0;
            let by_node = is_request && (changes.node == Some(to) || from == NOBODY);
            let idle = (by_place || by_node) && {
                let awaited = from != NOBODY && self.awaits(world.processes[from], number);
                !awaited && (!is_request || self.is_inert(world.nodes[to], number))
            };
            if idle {
                world.flying_count -= 1;
                world.flying[at] = world.flying[world.flying_count];
            } else {
                at += 1;
            }
        }
    }
}
