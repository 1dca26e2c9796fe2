//! A world as an array of numbers, and the kinds of transition.

use crate::bounds::MAX_MESSAGES;
use crate::configuration::{Configuration, MAX_COORDINATORS, MAX_PROCESSES};
use crate::error::SafetyError;
use crate::fingerprint::Fingerprint;
use crate::process::{ENDED, NOT_BEGUN, RETIRED, Timer};
use crate::topology::MAX_NODES;

/// A transition. Its numbers refer to messages, nodes and timers of the world before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transition {
    Call(u8),
    /// A background task begins, based on the record of this node if it needs one.
    Begin(u8, Option<u8>),
    Deliver(u32),
    /// A request is delivered, and a copy of it stays in flight.
    DeliverAndKeep(u32),
    /// A copy of a request is delivered, and the request itself stays in flight.
    DeliverCopy(u32),
    /// A request is delivered, and its response is lost.
    DeliverLosingResponse(u32),
    NotDelivered(u32),
    Fires(u8, Timer),
    ClockJumps(u8),
    /// A node takes the ring document of this number.
    Adopts(u8, u8),
    /// The mover inspects a node under the joint document.
    Inspects(u8),
    /// An operation goes on under the document of this number.
    Moves(u8, u8),
}

/// How much of each bound has been used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct BoundsUsed {
    pub(crate) timeouts: u8,
    pub(crate) lost_answers: u8,
    pub(crate) duplicates: u8,
    pub(crate) transport_repeats: u8,
    pub(crate) refused_connections: u8,
    /// Coordinators whose clock has jumped, one bit each.
    pub(crate) jumped: u8,
}

/// One global state. All parts are given by their numbers in the engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct World {
    pub(crate) nodes: [u32; MAX_NODES],
    pub(crate) processes: [u32; MAX_PROCESSES],
    pub(crate) coordinators: [u32; MAX_COORDINATORS],
    pub(crate) history: u32,
    pub(crate) mover: u32,
    pub(crate) spent: BoundsUsed,
    /// Messages in flight, in ascending order. Equal numbers are copies of a message.
    pub(crate) in_flight: [u32; MAX_MESSAGES],
    pub(crate) in_flight_count: usize,
}

/// Most words of a world.
pub(crate) const MAX_WORDS: usize = MAX_NODES + MAX_PROCESSES + MAX_COORDINATORS + 4 + MAX_MESSAGES;

/// The transitions from a world.
#[derive(Debug, Default)]
pub(crate) struct Successors {
    pub(crate) worlds: Vec<(Transition, World)>,
    /// Transitions that would exceed a bound.
    pub(crate) beyond: u64,
}

/// A transition that violates a rule, and the rule.
pub(crate) type WrongTransition = (Transition, SafetyError);

impl World {
    pub(crate) fn new(nodes: [u32; MAX_NODES], coordinators: &[u32], history: u32, mover: u32) -> Self {
        let mut world = Self {
            nodes,
            processes: [NOT_BEGUN; MAX_PROCESSES],
            coordinators: [RETIRED; MAX_COORDINATORS],
            history,
            mover,
            spent: BoundsUsed::default(),
            in_flight: [0; MAX_MESSAGES],
            in_flight_count: 0,
        };
        world.coordinators[..coordinators.len()].copy_from_slice(coordinators);
        world
    }

    pub(crate) fn in_flight(&self) -> &[u32] {
        &self.in_flight[..self.in_flight_count]
    }

    /// Encodes the world as words. Returns their number.
    pub(crate) fn write(&self, words: &mut [u32; MAX_WORDS]) -> usize {
        let BoundsUsed { timeouts, lost_answers, duplicates, transport_repeats, refused_connections, jumped } =
            self.spent;
        let faults = [timeouts, lost_answers, duplicates, refused_connections];
        let parts = [
            &self.nodes[..],
            &self.processes,
            &self.coordinators,
            &[
                self.history,
                u32::from_le_bytes(faults),
                u32::from_le_bytes([transport_repeats, jumped, 0, 0]),
                self.mover,
            ],
            self.in_flight(),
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
        let mut world = Self::new([0; MAX_NODES], &[], 0, 0);
        let (nodes, words) = words.split_at(MAX_NODES);
        let (processes, words) = words.split_at(MAX_PROCESSES);
        let (coordinators, words) = words.split_at(MAX_COORDINATORS);
        world.nodes.copy_from_slice(nodes);
        world.processes.copy_from_slice(processes);
        world.coordinators.copy_from_slice(coordinators);
        world.history = words[0];
        let [timeouts, lost_answers, duplicates, refused_connections] = words[1].to_le_bytes();
        let [transport_repeats, jumped, ..] = words[2].to_le_bytes();
        world.spent = BoundsUsed { transport_repeats, timeouts, lost_answers, duplicates, refused_connections, jumped };
        world.mover = words[3];
        let in_flight = &words[4..];
        world.in_flight[..in_flight.len()].copy_from_slice(in_flight);
        world.in_flight_count = in_flight.len();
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
        if self.in_flight_count >= most {
            return None;
        }
        self.in_flight[self.in_flight_count] = message;
        self.in_flight_count += 1;
        Some(self)
    }

    pub(crate) fn without_message(mut self, message: u32) -> Self {
        if let Some(at) = self.in_flight().iter().position(|other| *other == message) {
            self.in_flight_count -= 1;
            self.in_flight[at] = self.in_flight[self.in_flight_count];
        }
        self
    }

    /// True if all client operations have ended, so clients cannot observe anything more.
    pub(crate) fn is_over(&self, plan: &Configuration) -> bool {
        self.processes[..plan.operations.len()].iter().all(|process| *process == ENDED)
    }
}
