//! The configuration of an exploration: the operations, the possible faults, and the bounds.

use std::fmt;

use crate::bounds::{ANY, Bounds, MAX_MESSAGES};
use crate::ring_change::RingChange;
use crate::succession;
use crate::verb::Verb;

/// Most coordinators in a configuration.
pub(crate) const MAX_COORDINATORS: usize = 4;
/// Most operations and background tasks together in a configuration.
pub(crate) const MAX_PROCESSES: usize = 6;
/// The value that exists at the start of [`Start::Holding`].
pub const FIRST_VALUE: u32 = 1;
/// How far [`Bounds::clock_jumps`] moves a clock, in milliseconds: beyond the end of a value put for [`TTL_MS`](crate::TTL_MS), but within
/// the clock skew that coordinators accept.
pub(crate) const JUMP_MS: u64 = 200;

/// An operation of a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Planned {
    /// The action.
    pub verb: Verb,
    /// The coordinator that runs it.
    pub coordinator: usize,
    /// The operations that must end before this one is called, by a response or by their deadline. They are given as indices into
    /// [`Configuration::operations`], all lower than this one's. Once they have ended, the operation may be called at any moment.
    pub after: Vec<usize>,
    /// The number of the ring document under which it is called. That may be any time after the document was written.
    pub document: u8,
    /// The newer documents that its coordinator may learn of, at any moment. The operation then goes on under that one.
    pub moves_to: Vec<u8>,
    /// Its own bound in place of [`Bounds::rounds`].
    pub rounds: Option<u8>,
    /// Nodes that it cannot reach, and that its coordinator suspects. So it contacts the spares at once if a home is among them.
    pub cut_off_from: Vec<usize>,
}

impl Planned {
    const fn new(verb: Verb, coordinator: usize, after: Vec<usize>) -> Self {
        Self { verb, coordinator, after, document: 1, moves_to: Vec::new(), rounds: None, cut_off_from: Vec::new() }
    }
}

/// Background work that runs beside the operations. It begins once, at any moment at which there is work for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Chore {
    /// The record of the spare is handed over to a home.
    HandOver,
    /// A tombstone is garbage-collected.
    Collect,
    /// The key is copied to its future homes.
    Copy,
    /// The verification has found that the key differs, and an operation brings it to both quorums.
    Carry,
}

/// A background task, which lies wholly under one ring document.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PlannedChore {
    /// The action.
    pub chore: Chore,
    /// The number of the document.
    pub document: u8,
}

/// The nodes' initial state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    /// Nothing, and nothing was ever written.
    Empty,
    /// [`FIRST_VALUE`] (or a tombstone), which was written to two nodes while the third did not respond.
    Holding {
        /// Whether it is a tombstone instead of the value.
        tombstone: bool,
        /// The rank of the node that did not respond. The request to it was lost.
        without: usize,
    },
}

/// A small cluster and everything that may happen in it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Configuration {
    /// The nodes' initial state.
    pub start: Start,
    /// The clients' operations.
    pub operations: Vec<Planned>,
    /// The background work.
    pub chores: Vec<PlannedChore>,
    /// How the ring changes.
    pub ring: RingChange,
    /// How far the clock of each coordinator is ahead of the first one's, in milliseconds. There is one entry per coordinator; the last
    /// coordinator does the background tasks.
    pub clocks_ahead_ms: Vec<u64>,
    /// Whether coordinators reserve their next ballot.
    pub reserve: bool,
    /// The bounds of the exploration.
    pub bounds: Bounds,
    /// Whether the nodes are checked too, and not only the responses to clients: ballots and floors must never fall, and a ballot must have
    /// only one state. Switch it off to see what a wrong protocol looks like to its clients.
    pub judge_nodes: bool,
    /// Whether to drop requests that their node rejects and whose response no process awaits. A correct acceptor never accepts later what
    /// it has rejected, so nothing is missed. A wrong protocol whose acceptor forgets what it rejected needs these requests.
    pub drop_refused: bool,
    /// Whether responses arrive at once or never. The [crate documentation](crate) explains why this misses no wrong history.
    pub prompt_answers: bool,
}

impl Configuration {
    /// Concurrent operations, each at its own coordinator, on an empty key.
    #[must_use]
    pub fn concurrent(verbs: &[Verb], bounds: Bounds) -> Self {
        let planned = |(coordinator, verb): (usize, &Verb)| Planned::new(*verb, coordinator, Vec::new());
        Self {
            start: Start::Empty,
            operations: verbs.iter().enumerate().map(planned).collect(),
            chores: Vec::new(),
            ring: RingChange::default(),
            clocks_ahead_ms: vec![0; verbs.len()],
            reserve: false,
            bounds,
            judge_nodes: true,
            drop_refused: true,
            prompt_answers: false,
        }
    }

    /// Adds an operation that is called when all others have ended.
    #[must_use]
    pub fn then(mut self, verb: Verb, coordinator: usize) -> Self {
        let after = (0..self.operations.len()).collect();
        self.operations.push(Planned::new(verb, coordinator, after));
        self.clocks_ahead_ms.resize(self.clocks_ahead_ms.len().max(coordinator + 1), 0);
        self
    }

    /// Changes what the nodes hold at the start.
    #[must_use]
    pub fn starting(mut self, start: Start) -> Self {
        self.start = start;
        self
    }

    /// Adds a background task, done by a coordinator that runs no client's operation.
    #[must_use]
    pub fn with(self, chore: Chore) -> Self {
        self.with_under(chore, 1)
    }

    /// Like [`Self::with`], under the ring document of this number.
    #[must_use]
    pub fn with_under(mut self, chore: Chore, document: u8) -> Self {
        self.chores.push(PlannedChore { chore, document });
        let coordinators = self.operations.iter().map(|planned| planned.coordinator + 1);
        let own = coordinators.max().unwrap_or(0) + 1;
        self.clocks_ahead_ms.resize(own, 0);
        self
    }

    /// Makes the ring change. `documents` has the [document](Planned::document) of each operation.
    ///
    /// # Panics
    /// If there is not one document per operation.
    #[must_use]
    pub fn changing(mut self, ring: RingChange, documents: &[u8]) -> Self {
        assert_eq!(documents.len(), self.operations.len(), "one document per operation");
        for (planned, document) in self.operations.iter_mut().zip(documents) {
            planned.document = *document;
        }
        self.ring = ring;
        self
    }

    /// Lets the operation at index `place` [move](Planned::moves_to) to these documents.
    #[must_use]
    pub fn moving(mut self, place: usize, documents: &[u8]) -> Self {
        self.operations[place].moves_to = documents.to_vec();
        self
    }

    /// Gives the operation at index `place` its own [bound of rounds](Planned::rounds).
    #[must_use]
    pub fn with_rounds(mut self, place: usize, rounds: u8) -> Self {
        self.operations[place].rounds = Some(rounds);
        self
    }

    /// [Cuts](Planned::cut_off_from) the operation at index `place` off from these nodes.
    #[must_use]
    pub fn cutting_off(mut self, place: usize, nodes: &[usize]) -> Self {
        self.operations[place].cut_off_from = nodes.to_vec();
        self
    }

    /// The nodes that the process in this slot cannot reach.
    pub(crate) fn unreachable_for(&self, slot: usize) -> &[usize] {
        self.operations.get(slot).map_or(&[], |planned| &planned.cut_off_from)
    }

    /// How many rounds the process in this slot may begin.
    pub(crate) fn rounds_of(&self, slot: usize) -> u8 {
        let own = self.operations.get(slot).and_then(|planned| planned.rounds);
        own.unwrap_or(self.bounds.rounds)
    }

    /// The background task in this slot. The slots of the background tasks follow those of the operations.
    pub(crate) fn chore(&self, slot: usize) -> Option<PlannedChore> {
        self.chores.get(slot.checked_sub(self.operations.len())?).copied()
    }

    /// Makes coordinators reserve ballots.
    #[must_use]
    pub fn reserving(mut self) -> Self {
        self.reserve = true;
        self
    }

    /// Checks only the responses to clients. Keeps rejected requests in flight, because a faulty acceptor may forget its rejection.
    #[must_use]
    pub fn as_clients_see(mut self) -> Self {
        self.judge_nodes = false;
        self.drop_refused = false;
        self
    }

    /// Makes responses arrive at once or never.
    #[must_use]
    pub fn promptly(mut self) -> Self {
        self.prompt_answers = true;
        self
    }

    /// Checks that the parts of the configuration fit together.
    ///
    /// # Errors
    /// The first inconsistency.
    pub fn validate(&self) -> Result<(), String> {
        let (operations, coordinators) = (self.operations.len(), self.clocks_ahead_ms.len());
        if operations + self.chores.len() > MAX_PROCESSES || coordinators > MAX_COORDINATORS {
            return Err(format!("at most {MAX_PROCESSES} operations and chores and {MAX_COORDINATORS} coordinators"));
        }
        if self.bounds.messages > MAX_MESSAGES {
            return Err(format!("at most {MAX_MESSAGES} messages"));
        }
        for (slot, planned) in self.operations.iter().enumerate() {
            if planned.coordinator >= coordinators || planned.after.iter().any(|before| *before >= slot) {
                return Err(format!("operation {slot} is at no coordinator, or after a later operation"));
            }
        }
        self.ring.validate().map_err(|error| error.to_string())?;
        succession::placements(&self.ring.steps).map_err(|error| error.to_string())?;
        let of_operations =
            self.operations.iter().flat_map(|planned| planned.moves_to.iter().chain([&planned.document]));
        let mut used = of_operations.chain(self.chores.iter().map(|planned| &planned.document));
        match used.find(|number| !self.ring.has_document(**number)) {
            Some(number) => Err(format!("the ring has no document {number}")),
            None => Ok(()),
        }
    }
}

/// For example `{put 10 ∥ get}; get from {0,2} with hand-over`.
impl fmt::Display for Configuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let changes = !self.ring.steps.is_empty();
        if changes {
            write!(f, "{}: ", self.ring)?;
        }
        match self.start {
            Start::Empty => {}
            Start::Holding { tombstone, without } => {
                let what = if tombstone { "∅" } else { "1" };
                write!(f, "[{what} without n{without}] ")?;
            }
        }
        for (slot, planned) in self.operations.iter().enumerate() {
            if slot > 0 {
                let joint = if planned.after.is_empty() { " ∥ " } else { "; " };
                f.write_str(joint)?;
            }
            write!(f, "{}", planned.verb)?;
            if planned.coordinator != slot {
                write!(f, "@{}", planned.coordinator + 1)?;
            }
            if changes {
                write!(f, " under {}", planned.document)?;
            }
            for document in &planned.moves_to {
                write!(f, "/{document}")?;
            }
            for node in &planned.cut_off_from {
                write!(f, " without n{node}")?;
            }
            if let Some(rounds) = planned.rounds {
                write!(f, " in {rounds} rounds")?;
            }
        }
        for planned in &self.chores {
            f.write_str(match planned.chore {
                Chore::HandOver => " + hand-over",
                Chore::Collect => " + collection",
                Chore::Copy => " + copy",
                Chore::Carry => " + carrying",
            })?;
            if changes {
                write!(f, " under {}", planned.document)?;
            }
        }
        if self.reserve {
            f.write_str(", reserving")?;
        }
        let bounds = &self.bounds;
        write!(f, ", {} rounds", bounds.rounds)?;
        for (count, what) in [
            (bounds.timeouts, "timeouts"),
            (bounds.lost_answers, "answers lost"),
            (bounds.duplicates, "repeated"),
            (bounds.transport_repeats, "repeated by the transport"),
            (bounds.refused_connections, "refused"),
            (bounds.clock_jumps, "clock jumps"),
        ] {
            if count > 0 && count != ANY {
                write!(f, ", {count} {what}")?;
            }
        }
        if self.prompt_answers {
            f.write_str(", prompt answers")?;
        }
        Ok(())
    }
}
