//! The transitions from a world: calls, chores, timers and clocks. Those of messages and of the ring have modules of their own.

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
        for place in 0..self.plan.operations.len() + self.plan.chores.len() {
            match world.processes[place] {
                ENDED => {}
                NOT_BEGUN if place < self.plan.operations.len() => self.call_operation(world, place, next)?,
                NOT_BEGUN => self.begin_chore(world, place, next)?,
                _ => {
                    self.fire_timers(world, place, next)?;
                    self.move_operation(world, place, next)?;
                }
            }
        }
        for (at, message) in world.flying().iter().enumerate() {
            if at > 0 && world.flying()[at - 1] == *message {
                continue;
            }
            if self.messages.thing(*message).is_request() {
                self.deliver_request(world, *message, next)?;
            } else {
                let transition = Transition::Deliver(*message);
                let place = self.messages.thing(*message).from;
                let rest = world.without_message(*message);
                let result = self.go_on(&rest, place, Input::Reply(*message), transition)?;
                self.reach(transition, result, Changes::place(place), next);
            }
        }
        self.change_ring(world, next)?;
        self.jump_clocks(world, next)
    }

    /// Calls an operation. Earlier operations that have to end first, and still run, reach their deadline just before the call. This is no
    /// restriction: a deadline sends no message and tells no client that anything happened, so it can be moved to just before the first
    /// event that needs it.
    fn call_operation(&mut self, world: &World, place: usize, next: &mut Successors) -> Result<(), WrongTransition> {
        if self.plan.operations[place].document > self.newest(world.mover) {
            return Ok(());
        }
        let transition = Transition::Call(small(place));
        let mut before = *world;
        let mut changes = 1 << place;
        for earlier in self.plan.operations[place].after.clone() {
            match before.processes[earlier] {
                NOT_BEGUN => return Ok(()),
                ENDED => {}
                _ => {
                    changes |= 1 << earlier;
                    let deadline = Input::Timer(Timer::Deadline);
                    match self.go_on(&before, earlier, deadline, transition)? {
                        StepResult::To(after) => before = after,
                        StepResult::NoChange | StepResult::Beyond => return Ok(()),
                    }
                }
            }
        }
        before.history = self.call(before.history, place);
        let result = self.go_on(&before, place, Input::Call, transition)?;
        self.reach(
            transition,
            result,
            Changes {
                places: changes,
                node: None,
            },
            next,
        );
        Ok(())
    }

    /// The final operation, if it waits for all others and they have ended, and its document is written. It is called at once: no answer
    /// shows that it was called later, and its messages may still arrive at any time.
    fn last_operation(&self, world: &World) -> Option<usize> {
        let place = self.plan.operations.len() - 1;
        let (last, others) = (&self.plan.operations[place], &world.processes[..place]);
        let waits_for_all = (0..place).all(|other| last.after.contains(&other));
        let turn = world.processes[place] == NOT_BEGUN && others.iter().all(|process| *process == ENDED);
        let is_written = last.document <= self.newest(world.mover);
        (last.verb == Verb::Get && waits_for_all && turn && is_written).then_some(place)
    }

    fn begin_chore(&mut self, world: &World, place: usize, next: &mut Successors) -> Result<(), WrongTransition> {
        let planned = self.plan.chores[place - self.plan.operations.len()];
        if planned.document > self.newest(world.mover) {
            return Ok(());
        }
        let ranks = match planned.chore {
            Chore::HandOver => SPARE..SPARE + 1,
            Chore::Collect => 0..NODES,
            Chore::Carry if !self.has_to_carry(world.mover, planned.document) => return Ok(()),
            Chore::Copy | Chore::Carry => {
                let begins = Transition::Begin(small(place), None);
                let result = self.go_on(world, place, Input::Begin(None), begins)?;
                self.reach(begins, result, Changes::place(place), next);
                return Ok(());
            }
        };
        for rank in ranks {
            let node = self.placement(planned.document).settled[rank];
            let begins = Transition::Begin(small(place), Some(small(node)));
            // The record is found in a page, which is asked for under the chore's document.
            let mut listed = *world;
            listed.nodes[node] = self
                .told(world, node, planned.document)
                .map_err(|rule| (begins, rule))?;
            if self.nodes.thing(listed.nodes[node]).document() == planned.document {
                let result = self.go_on(&listed, place, Input::Begin(Some(listed.nodes[node])), begins)?;
                let changes = Changes {
                    node: (listed.nodes[node] != world.nodes[node]).then_some(node),
                    ..Changes::place(place)
                };
                self.reach(begins, result, changes, next);
            }
        }
        Ok(())
    }

    fn fire_timers(&mut self, world: &World, place: usize, next: &mut Successors) -> Result<(), WrongTransition> {
        for timer in Timer::ALL {
            let Process::Running(running) = self.processes.thing(world.processes[place]) else {
                return Ok(());
            };
            if running.has_armed(timer) && (timer != Timer::Deadline || self.ends_alone(place)) {
                let fires = Transition::Fires(small(place), timer);
                let mut late = *world;
                let counted = matches!(timer, Timer::Spare | Timer::Phase);
                if counted && !spend(&mut late.spent.timeouts, self.plan.bounds.timeouts) {
                    continue;
                }
                let result = self.go_on(&late, place, Input::Timer(timer), fires)?;
                self.reach(fires, result, Changes::place(place), next);
            }
        }
        Ok(())
    }

    /// Whether the operation may reach its deadline independently of a following call. Then the client may learn that a change was not
    /// made. This does not apply to reads and to the settling of a key: there, no client can tell a deadline from a missing answer.
    fn ends_alone(&self, place: usize) -> bool {
        let followed = self.plan.operations.iter().any(|other| other.after.contains(&place));
        let planned = self.plan.operations.get(place);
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
    pub(crate) fn go_on(
        &mut self,
        world: &World,
        place: usize,
        input: Input,
        transition: Transition,
    ) -> Result<StepResult, WrongTransition> {
        let at = self.coordinator_of(place);
        let cause = StepInput {
            place,
            process: world.processes[place],
            coordinator: world.coordinators[at],
            jumped: world.jumped(at),
            input,
        };
        let number = self.step(cause);
        let step = self.taken(number);
        if let Some(broken) = &step.broken {
            return Err((transition, broken.clone()));
        }
        // Even if a refused connection changes nothing else, the message is gone from the world.
        if step.nothing && !matches!(input, Input::NotDelivered(_)) {
            return Ok(StepResult::NoChange);
        }
        if step.beyond {
            return Ok(StepResult::Beyond);
        }
        let mut after = *world;
        after.processes[place] = step.process;
        after.coordinators[at] = step.coordinator;
        for message in &step.sent {
            match after.with_message(*message, self.plan.bounds.messages) {
                Some(more) => after = more,
                None => return Ok(StepResult::Beyond),
            }
        }
        let has_answer = step.answer.is_some();
        if let Some(document) = step.carried_under {
            after.mover = self.carried(world.mover, document);
        }
        if has_answer {
            after.history = self.with_answer(world.history, place, number);
            if let Some(wrong) = self.wrong_with(after.history) {
                return Err((transition, wrong.clone()));
            }
        }
        if after.processes[place] == ENDED {
            self.retire_coordinators(&mut after);
        }
        Ok(StepResult::To(after))
    }

    /// Replaces coordinators without remaining work by [`RETIRED`], so that worlds which differ only in them count as one.
    fn retire_coordinators(&self, world: &mut World) {
        let places = self.plan.operations.len() + self.plan.chores.len();
        for coordinator in 0..self.plan.clocks_ahead_ms.len() {
            let needed = |place: usize| self.coordinator_of(place) == coordinator && world.processes[place] != ENDED;
            if !(0..places).any(needed) {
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
    pub(crate) places: u8,
    pub(crate) node: Option<usize>,
}

impl Changes {
    pub(crate) fn place(place: usize) -> Self {
        Self {
            places: 1 << place,
            node: None,
        }
    }

    pub(crate) fn node(node: usize) -> Self {
        Self {
            places: 0,
            node: Some(node),
        }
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
