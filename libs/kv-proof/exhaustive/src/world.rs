//! A world as an array of numbers, and the transitions from it.

use crate::configuration::{
    ANY, Chore, Configuration, MAX_COORDINATORS, MAX_MESSAGES, MAX_PROCESSES, NODES, SPARE, Verb,
};
use crate::engine::{ENDED, Engine, Input, NOT_BEGUN, RETIRED, StepInput};
use crate::fingerprint::Fingerprint;
use crate::process::{Process, Timer};

/// A transition. Its numbers refer to messages, nodes and timers of the world before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transition {
    Call(u8),
    /// A chore begins, based on the record of the node with this rank.
    Begin(u8, u8),
    Deliver(u32),
    /// A request is delivered, and a copy of it stays in flight.
    DeliverAndKeep(u32),
    /// A copy of a request is delivered, and the request itself stays in flight.
    DeliverCopy(u32),
    /// A request is delivered, and its answer is lost.
    DeliverLosingAnswer(u32),
    NotDelivered(u32),
    Fires(u8, Timer),
    ClockJumps(u8),
}

/// How much of each bound has been used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct BoundsUsed {
    timeouts: u8,
    pub(crate) lost_answers: u8,
    pub(crate) duplicates: u8,
    pub(crate) transport_repeats: u8,
    pub(crate) refused_connections: u8,
    /// Coordinators whose clock has jumped, one bit each.
    jumped: u8,
}

/// One global state. All parts are given by their numbers in the engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct World {
    pub(crate) nodes: [u32; NODES],
    pub(crate) processes: [u32; MAX_PROCESSES],
    pub(crate) coordinators: [u32; MAX_COORDINATORS],
    pub(crate) history: u32,
    pub(crate) spent: BoundsUsed,
    /// Messages in flight, in ascending order. Equal numbers are copies of a message.
    pub(crate) flying: [u32; MAX_MESSAGES],
    pub(crate) flying_count: usize,
}

/// Most words of a world.
pub(crate) const MAX_WORDS: usize = NODES + MAX_PROCESSES + MAX_COORDINATORS + 3 + MAX_MESSAGES;

/// The transitions from a world.
#[derive(Debug, Default)]
pub(crate) struct Successors {
    pub(crate) worlds: Vec<(Transition, World)>,
    /// Transitions that would exceed a bound.
    pub(crate) beyond: u64,
}

/// A transition that violates a rule, and the rule.
pub(crate) type WrongTransition = (Transition, String);

impl World {
    pub(crate) fn new(nodes: [u32; NODES], coordinators: &[u32], history: u32) -> Self {
        let mut world = Self {
            nodes,
            processes: [NOT_BEGUN; MAX_PROCESSES],
            coordinators: [RETIRED; MAX_COORDINATORS],
            history,
            spent: BoundsUsed::default(),
            flying: [0; MAX_MESSAGES],
            flying_count: 0,
        };
        world.coordinators[..coordinators.len()].copy_from_slice(coordinators);
        world
    }

    pub(crate) fn flying(&self) -> &[u32] {
        &self.flying[..self.flying_count]
    }

    /// Encodes the world as words. Returns their number.
    pub(crate) fn write(&self, words: &mut [u32; MAX_WORDS]) -> usize {
        let BoundsUsed {
            timeouts,
            lost_answers,
            duplicates,
            transport_repeats,
            refused_connections,
            jumped,
        } = self.spent;
        let faults = [timeouts, lost_answers, duplicates, refused_connections];
        let parts = [
            &self.nodes[..],
            &self.processes,
            &self.coordinators,
            &[
                self.history,
                u32::from_le_bytes(faults),
                u32::from_le_bytes([transport_repeats, jumped, 0, 0]),
            ],
            self.flying(),
        ];
        let mut at = 0;
        for part in parts {
            words[at..at + part.len()].copy_from_slice(part);
            at += part.len();
        }
        at
    }

    /// Decodes a world from its words.
    pub(crate) fn read(words: &[u32]) -> Self {
        let mut world = Self::new([0; NODES], &[], 0);
        let (nodes, words) = words.split_at(NODES);
        let (processes, words) = words.split_at(MAX_PROCESSES);
        let (coordinators, words) = words.split_at(MAX_COORDINATORS);
        world.nodes.copy_from_slice(nodes);
        world.processes.copy_from_slice(processes);
        world.coordinators.copy_from_slice(coordinators);
        world.history = words[0];
        let [timeouts, lost_answers, duplicates, refused_connections] = words[1].to_le_bytes();
        let [transport_repeats, jumped, ..] = words[2].to_le_bytes();
        world.spent = BoundsUsed {
            transport_repeats,
            timeouts,
            lost_answers,
            duplicates,
            refused_connections,
            jumped,
        };
        let flying = &words[3..];
        world.flying[..flying.len()].copy_from_slice(flying);
        world.flying_count = flying.len();
        world
    }

    pub(crate) fn fingerprint(&self) -> Fingerprint {
        let mut words = [0; MAX_WORDS];
        let length = self.write(&mut words);
        Fingerprint::of_words(&words[..length])
    }

    pub(crate) fn jumped(&self, coordinator: usize) -> bool {
        self.spent.jumped & 1 << coordinator != 0
    }

    /// Adds a message; none if there is no room.
    pub(crate) fn with_message(mut self, message: u32, most: usize) -> Option<Self> {
        if self.flying_count >= most {
            return None;
        }
        self.flying[self.flying_count] = message;
        self.flying_count += 1;
        Some(self)
    }

    pub(crate) fn without_message(mut self, message: u32) -> Self {
        if let Some(at) = self.flying().iter().position(|other| *other == message) {
            self.flying_count -= 1;
            self.flying[at] = self.flying[self.flying_count];
        }
        self
    }

    /// True if all client operations have ended, so clients cannot observe anything more.
    fn is_over(&self, plan: &Configuration) -> bool {
        self.processes[..plan.operations.len()]
            .iter()
            .all(|process| *process == ENDED)
    }
}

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
                _ => self.fire_timers(world, place, next)?,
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
        self.jump_clocks(world, next)
    }

    /// Calls an operation. Earlier operations that have to end first, and still run, reach their deadline just before the call. This is no
    /// restriction: a deadline sends no message and tells no client that anything happened, so it can be moved to just before the first
    /// event that needs it.
    fn call_operation(&mut self, world: &World, place: usize, next: &mut Successors) -> Result<(), WrongTransition> {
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
                rank: None,
            },
            next,
        );
        Ok(())
    }

    /// The final operation, if it waits for all others and they have ended. It is called at once: no answer shows that it was called later,
    /// and its messages may still arrive at any time.
    fn last_operation(&self, world: &World) -> Option<usize> {
        let place = self.plan.operations.len() - 1;
        let (last, others) = (&self.plan.operations[place], &world.processes[..place]);
        let waits_for_all = (0..place).all(|other| last.after.contains(&other));
        let turn = world.processes[place] == NOT_BEGUN && others.iter().all(|process| *process == ENDED);
        (last.verb == Verb::Get && waits_for_all && turn).then_some(place)
    }

    fn begin_chore(&mut self, world: &World, place: usize, next: &mut Successors) -> Result<(), WrongTransition> {
        let ranks = match self.plan.chores[place - self.plan.operations.len()] {
            Chore::HandOver => SPARE..SPARE + 1,
            Chore::Collect => 0..NODES,
        };
        for rank in ranks {
            let begins = Transition::Begin(small(place), small(rank));
            let result = self.go_on(world, place, Input::Begin(world.nodes[rank]), begins)?;
            self.reach(begins, result, Changes::place(place), next);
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
        if step.answer.is_some() {
            after.history = self.with_answer(world.history, place, number);
            if let Some(wrong) = self.wrong_with(after.history) {
                return Err((transition, wrong.to_owned()));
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
    pub(crate) rank: Option<usize>,
}

impl Changes {
    pub(crate) fn place(place: usize) -> Self {
        Self {
            places: 1 << place,
            rank: None,
        }
    }

    pub(crate) fn rank(rank: usize) -> Self {
        Self {
            places: 0,
            rank: Some(rank),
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

fn small(number: usize) -> u8 {
    // Places, ranks and coordinators are below ten.
    u8::try_from(number).unwrap_or(u8::MAX)
}
