//! The transitions from a world: calls, background tasks, timers and clocks. Those of messages and of the ring have modules of their own.

use crate::bounds::ANY;
use crate::configuration::Chore;
use crate::engine::{Engine, Input, StepInput};
use crate::process::{ENDED, NOT_BEGUN, Process, RETIRED, Timer};
use crate::topology::{NODES, SPARE};
use crate::verb::Verb;
use crate::world::{Successors, Transition, World, WrongTransition};

impl Engine<'_> {
    /// Finds all transitions from this world.
    ///
    /// # Errors
    /// A transition that violates a rule.
    pub(crate) fn next(&mut self, world: &World, next: &mut Successors) -> Result<(), WrongTransition> {
        next.worlds.clear();
        if world.is_over(self.plan) {
            return Ok(());
        }
        if let Some(last) = self.last_operation(world) {
            return self.call_operation(world, last, next);
        }
        for slot in 0..self.plan.operations.len() + self.plan.chores.len() {
            match world.processes[slot] {
                ENDED => {}
                NOT_BEGUN if slot < self.plan.operations.len() => self.call_operation(world, slot, next)?,
                NOT_BEGUN => self.begin_task(world, slot, next)?,
                _ => {
                    self.fire_timers(world, slot, next)?;
                    self.move_operation(world, slot, next)?;
                }
            }
        }
        for (at, message) in world.in_flight().iter().enumerate() {
            if at > 0 && world.in_flight()[at - 1] == *message {
                continue;
            }
            if self.messages.get(*message).is_request() {
                self.deliver_request(world, *message, next)?;
            } else {
                let transition = Transition::Deliver(*message);
                let slot = self.messages.get(*message).from;
                let rest = world.without_message(*message);
                let result = self.advance(&rest, slot, Input::Reply(*message), transition)?;
                self.reach(transition, result, Changes::slot(slot), next);
            }
        }
        self.change_ring(world, next)?;
        self.jump_clocks(world, next)
    }

    /// Calls an operation. Earlier operations that have to end first, and still run, reach their deadline just before the call. This is no
    /// restriction: a deadline sends no message and tells no client that anything happened, so it can be moved to just before the first
    /// event that needs it.
    fn call_operation(&mut self, world: &World, slot: usize, next: &mut Successors) -> Result<(), WrongTransition> {
        if self.plan.operations[slot].document > self.newest(world.mover) {
            return Ok(());
        }
        let transition = Transition::Call(small(slot));
        let mut before = *world;
        let mut changes = 1 << slot;
        for earlier in self.plan.operations[slot].after.clone() {
            match before.processes[earlier] {
                NOT_BEGUN => return Ok(()),
                ENDED => {}
                _ => {
                    changes |= 1 << earlier;
                    let deadline = Input::Timer(Timer::Deadline);
                    match self.advance(&before, earlier, deadline, transition)? {
                        StepResult::To(after) => before = after,
                        StepResult::NoChange | StepResult::Beyond => return Ok(()),
                    }
                }
            }
        }
        before.history = self.call(before.history, slot);
        let result = self.advance(&before, slot, Input::Call, transition)?;
        self.reach(transition, result, Changes { slots: changes, node: None }, next);
        Ok(())
    }

    /// The final operation, if it waits for all others and they have ended, and its document is written. It is called at once: no response
    /// shows that it was called later, and its messages may still arrive at any time.
    fn last_operation(&self, world: &World) -> Option<usize> {
        let slot = self.plan.operations.len() - 1;
        let (last, others) = (&self.plan.operations[slot], &world.processes[..slot]);
        let waits_for_all = (0..slot).all(|other| last.after.contains(&other));
        let turn = world.processes[slot] == NOT_BEGUN && others.iter().all(|process| *process == ENDED);
        let is_written = last.document <= self.newest(world.mover);
        (last.verb == Verb::Get && waits_for_all && turn && is_written).then_some(slot)
    }

    fn begin_task(&mut self, world: &World, slot: usize, next: &mut Successors) -> Result<(), WrongTransition> {
        let planned = self.plan.chores[slot - self.plan.operations.len()];
        if planned.document > self.newest(world.mover) {
            return Ok(());
        }
        let ranks = match planned.chore {
            Chore::HandOver => SPARE..SPARE + 1,
            Chore::Collect => 0..NODES,
            Chore::Carry if !self.needs_transfer(world.mover, planned.document) => return Ok(()),
            Chore::Copy | Chore::Carry => {
                let begins = Transition::Begin(small(slot), None);
                let result = self.advance(world, slot, Input::Begin(None), begins)?;
                self.reach(begins, result, Changes::slot(slot), next);
                return Ok(());
            }
        };
        for rank in ranks {
            let node = self.placement(planned.document).settled[rank];
            let begins = Transition::Begin(small(slot), Some(small(node)));
            // The record is found in a page, which is asked for under the background task's document.
            let mut listed = *world;
            listed.nodes[node] = self.adopt(world, node, planned.document).map_err(|rule| (begins, rule))?;
            if self.nodes.get(listed.nodes[node]).document() == planned.document {
                let result = self.advance(&listed, slot, Input::Begin(Some(listed.nodes[node])), begins)?;
                let changes =
                    Changes { node: (listed.nodes[node] != world.nodes[node]).then_some(node), ..Changes::slot(slot) };
                self.reach(begins, result, changes, next);
            }
        }
        Ok(())
    }

    fn fire_timers(&mut self, world: &World, slot: usize, next: &mut Successors) -> Result<(), WrongTransition> {
        for timer in Timer::ALL {
            let Process::Running(running) = self.processes.get(world.processes[slot]) else {
                return Ok(());
            };
            if running.has_armed(timer) && (timer != Timer::Deadline || self.ends_alone(slot)) {
                let fires = Transition::Fires(small(slot), timer);
                let mut late = *world;
                let counted = matches!(timer, Timer::Spare | Timer::Phase);
                if counted && !spend(&mut late.spent.timeouts, self.plan.bounds.timeouts) {
                    continue;
                }
                let result = self.advance(&late, slot, Input::Timer(timer), fires)?;
                self.reach(fires, result, Changes::slot(slot), next);
            }
        }
        Ok(())
    }

    /// Whether the operation may reach its deadline independently of a following call. Then the client may learn that a change was not
    /// made. This does not apply to reads and to the settling of a key: there, no client can tell a deadline from a missing response.
    fn ends_alone(&self, slot: usize) -> bool {
        let followed = self.plan.operations.iter().any(|other| other.after.contains(&slot));
        let planned = self.plan.operations.get(slot);
        !followed && planned.is_some_and(|planned| planned.verb != Verb::Get)
    }

    fn jump_clocks(&mut self, world: &World, next: &mut Successors) -> Result<(), WrongTransition> {
        if world.spent.jumped.count_ones() >= u32::from(self.plan.bounds.clock_jumps) {
            return Ok(());
        }
        for coordinator in 0..self.plan.clocks_ahead_ms.len() {
            if !world.jumped(coordinator) && world.coordinators[coordinator] != RETIRED {
                let mut jumped = *world;
                jumped.spent.jumped |= 1 << coordinator;
                jumped.history = self.may_end(world.history);
                let transition = Transition::ClockJumps(small(coordinator));
                self.reach(transition, StepResult::To(jumped), Changes::default(), next);
            }
        }
        Ok(())
    }

    /// A process takes a step.
    pub(crate) fn advance(
        &mut self,
        world: &World,
        slot: usize,
        input: Input,
        transition: Transition,
    ) -> Result<StepResult, WrongTransition> {
        let at = self.coordinator_of(slot);
        let cause = StepInput {
            slot,
            process: world.processes[slot],
            coordinator: world.coordinators[at],
            jumped: world.jumped(at),
            input,
        };
        let number = self.step(cause);
        let step = self.taken(number);
        if let Some(violation) = &step.violation {
            return Err((transition, violation.clone()));
        }
        // Even if a refused connection changes nothing else, the message is gone from the world.
        if step.nothing && !matches!(input, Input::NotDelivered(_)) {
            return Ok(StepResult::NoChange);
        }
        if step.beyond {
            return Ok(StepResult::Beyond);
        }
        let mut after = *world;
        after.processes[slot] = step.process;
        after.coordinators[at] = step.coordinator;
        for message in &step.sent {
            match after.with_message(*message, self.plan.bounds.messages) {
                Some(more) => after = more,
                None => return Ok(StepResult::Beyond),
            }
        }
        let has_response = step.response.is_some();
        if let Some(document) = step.transferred_under {
            after.mover = self.transferred(world.mover, document);
        }
        if has_response {
            after.history = self.with_response(world.history, slot, number);
            if let Some(wrong) = self.history_violation(after.history) {
                return Err((transition, wrong.clone()));
            }
        }
        if after.processes[slot] == ENDED {
            self.retire_coordinators(&mut after);
        }
        Ok(StepResult::To(after))
    }

    /// Replaces coordinators without remaining work by [`RETIRED`], so that worlds which differ only in them count as one.
    fn retire_coordinators(&self, world: &mut World) {
        let slots = self.plan.operations.len() + self.plan.chores.len();
        for coordinator in 0..self.plan.clocks_ahead_ms.len() {
            let needed = |slot: usize| self.coordinator_of(slot) == coordinator && world.processes[slot] != ENDED;
            if !(0..slots).any(needed) {
                world.coordinators[coordinator] = RETIRED;
            }
        }
    }
}

/// The result of a transition.
#[derive(Debug, Clone, Copy)]
pub(crate) enum StepResult {
    To(World),
    /// Nothing changed.
    NoChange,
    /// It exceeds a bound.
    Beyond,
}

/// What a transition has changed. Messages to or from these parts may have become idle.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Changes {
    /// Processes, one bit each.
    pub(crate) slots: u8,
    pub(crate) node: Option<usize>,
}

impl Changes {
    pub(crate) fn slot(slot: usize) -> Self {
        Self { slots: 1 << slot, node: None }
    }

    pub(crate) fn node(node: usize) -> Self {
        Self { slots: 0, node: Some(node) }
    }
}

/// Uses one unit of a bound, if one is left. Without a bound nothing is counted, because worlds that differ only in the count would count
/// as different.
pub(crate) fn spend(spent: &mut u8, bound: u8) -> bool {
    if bound == ANY {
        return true;
    }
    let left = *spent < bound;
    *spent += u8::from(left);
    left
}

pub(crate) fn small(number: usize) -> u8 {
    // Places, nodes, coordinators and documents are few.
    u8::try_from(number).unwrap_or(u8::MAX)
}
