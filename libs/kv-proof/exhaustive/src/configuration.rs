//! The configuration of an exploration: the operations, the possible faults, and the bounds.

use std::fmt;
use std::sync::Arc;

use register::change::{Command, Expect};

/// Nodes on the key's preference list.
pub const NODES: usize = 3;
/// Number of homes. They come first; the last node is the spare.
pub const HOMES: usize = 2;
/// The rank of the spare.
pub const SPARE: usize = 2;
/// Most coordinators in a configuration.
pub const MAX_COORDINATORS: usize = 4;
/// Most operations, hand-overs and collections together in a configuration.
pub const MAX_PROCESSES: usize = 6;
/// The value that exists at the start of [`Start::Holding`].
pub const FIRST_VALUE: u32 = 1;
/// Time to live of [`Verb::PutEnding`], in milliseconds.
pub const TTL_MS: u64 = 100;
/// How far [`Bounds::clock_jumps`] moves a clock, in milliseconds: beyond the end of a value put for [`TTL_MS`], but within the clock skew
/// that coordinators accept.
pub const JUMP_MS: u64 = 200;

/// What an operation does. The checker tells writes apart by their values, so every write of a configuration needs a value of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Verb {
    /// Read.
    Get,
    /// Unconditionally set to this value.
    Put(u32),
    /// Unconditionally set to this value, for [`TTL_MS`].
    PutEnding(u32),
    /// Unconditionally delete.
    Delete,
    /// Set to the second value if the first one is there (`None`: if the key is absent).
    Cas(Option<u32>, u32),
}

impl Verb {
    /// The command for the register.
    #[must_use]
    pub fn command(self) -> Command {
        let text = |value: u32| Arc::from(value.to_string());
        match self {
            Self::Get => Command::Get,
            Self::Put(value) | Self::PutEnding(value) => Command::Put {
                value: text(value),
                ttl_ms: matches!(self, Self::PutEnding(_)).then_some(TTL_MS),
                fence: None,
            },
            Self::Delete => Command::Delete {
                version: None,
                fence: None,
            },
            Self::Cas(expected, new) => Command::Cas {
                expect: expected.map_or(Expect::Version(None), |value| Expect::Value(value.into())),
                new: text(new),
                fence: None,
            },
        }
    }
}

impl fmt::Display for Verb {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Get => f.write_str("get"),
            Self::Put(value) => write!(f, "put {value}"),
            Self::PutEnding(value) => write!(f, "put {value} for {TTL_MS} ms"),
            Self::Delete => f.write_str("delete"),
            Self::Cas(None, new) => write!(f, "cas ∅→{new}"),
            Self::Cas(Some(expected), new) => write!(f, "cas {expected}→{new}"),
        }
    }
}

/// An operation of a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Planned {
    /// What it does.
    pub verb: Verb,
    /// The coordinator that runs it.
    pub coordinator: usize,
    /// The operations that must end before this one is called, by an answer or by their deadline. They are given as indices into
    /// [`Configuration::operations`], all lower than this one's. Once they have ended, the operation may be called at any moment.
    pub after: Vec<usize>,
}

/// Background work that runs beside the operations. It begins once, at any moment at which there is work for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Chore {
    /// The record of the spare is handed over to a home.
    HandOver,
    /// A tombstone is garbage-collected.
    Collect,
}

/// What the nodes hold at the start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    /// Nothing, and nothing was ever written.
    Empty,
    /// [`FIRST_VALUE`] (or a tombstone), which was written to two nodes while the third did not answer.
    Holding {
        /// Whether it is a tombstone instead of the value.
        tombstone: bool,
        /// The rank of the node that did not answer. The request to it was lost.
        without: usize,
    },
}

/// The bounds of an exploration. It covers all executions within them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    /// Rounds of messages that an operation may begin. An operation that would need more counts as stopped for ever.
    pub rounds: u8,
    /// Timeouts while operations wait for nodes, over all operations. After a timeout an operation asks the spare, or continues without the
    /// missing answers. Deadlines and pauses are not counted. [`ANY`] means no bound.
    pub timeouts: u8,
    /// Lost answers to requests that changed a node. This matters only with prompt answers; otherwise an answer is lost by never arriving.
    /// [`ANY`] means no bound.
    pub lost_answers: u8,
    /// Requests that reach their node a second time after they were answered.
    pub duplicates: u8,
    /// Requests that reach their node a second time *before* the delivery that is answered, as with a transport that resends requests by
    /// itself. The protocol does not tolerate that (see the [crate documentation](crate)); this bound serves to show it.
    pub transport_repeats: u8,
    /// Requests that a node does not accept because it is down. The sender learns of it.
    pub refused_connections: u8,
    /// Coordinators whose clock jumps ahead by [`JUMP_MS`], once each.
    pub clock_jumps: u8,
    /// Messages in flight that can still change something. Worlds with more are not explored.
    pub messages: usize,
}

impl Bounds {
    /// Limits the number of timeouts and lost answers.
    #[must_use]
    pub const fn faults(mut self, timeouts: u8, lost_answers: u8) -> Self {
        self.timeouts = timeouts;
        self.lost_answers = lost_answers;
        self
    }

    /// Bounds without repeated requests, refused connections and clock jumps. Messages are still reordered, delayed and lost, timers fire
    /// at any moment, and operations may end with an unknown outcome.
    #[must_use]
    pub const fn rounds(rounds: u8) -> Self {
        Self {
            rounds,
            timeouts: ANY,
            lost_answers: ANY,
            duplicates: 0,
            transport_repeats: 0,
            refused_connections: 0,
            clock_jumps: 0,
            messages: MAX_MESSAGES,
        }
    }
}

/// The value of a bound that means "unlimited".
pub const ANY: u8 = u8::MAX;

/// Most messages in flight in a world.
pub const MAX_MESSAGES: usize = 28;

/// A small cluster and everything that may happen in it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Configuration {
    /// What the nodes hold at the start.
    pub start: Start,
    /// The clients' operations.
    pub operations: Vec<Planned>,
    /// Hand-overs and collections.
    pub chores: Vec<Chore>,
    /// How far the clock of each coordinator is ahead of the first one's, in milliseconds. There is one entry per coordinator; the last
    /// coordinator does the chores.
    pub clocks_ahead_ms: Vec<u64>,
    /// Whether coordinators reserve their next ballot.
    pub reserve: bool,
    /// The bounds of the exploration.
    pub bounds: Bounds,
    /// Whether the nodes are checked too, and not only the answers to clients: ballots and floors must never fall, and a ballot must have
    /// only one state. Switch it off to see what a wrong protocol looks like to its clients.
    pub judge_nodes: bool,
    /// Whether to drop requests that their node refuses and whose answer nobody awaits. A correct acceptor never accepts later what it has
    /// refused, so nothing is missed. A wrong protocol whose acceptor forgets what it refused needs these requests.
    pub drop_refused: bool,
    /// Whether answers arrive at once or never. The [crate documentation](crate) explains why this misses no wrong history.
    pub prompt_answers: bool,
}

impl Configuration {
    /// Concurrent operations, each at its own coordinator, on an empty key.
    #[must_use]
    pub fn concurrent(verbs: &[Verb], bounds: Bounds) -> Self {
        let planned = |(coordinator, verb): (usize, &Verb)| Planned {
            verb: *verb,
            coordinator,
            after: Vec::new(),
        };
        Self {
            start: Start::Empty,
            operations: verbs.iter().enumerate().map(planned).collect(),
            chores: Vec::new(),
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
        self.operations.push(Planned {
            verb,
            coordinator,
            after,
        });
        self.clocks_ahead_ms
            .resize(self.clocks_ahead_ms.len().max(coordinator + 1), 0);
        self
    }

    /// Changes what the nodes hold at the start.
    #[must_use]
    pub fn starting(mut self, start: Start) -> Self {
        self.start = start;
        self
    }

    /// Adds a chore, done by a coordinator that runs no client's operation.
    #[must_use]
    pub fn with(mut self, chore: Chore) -> Self {
        self.chores.push(chore);
        let coordinators = self.operations.iter().map(|planned| planned.coordinator + 1);
        let own = coordinators.max().unwrap_or(0) + 1;
        self.clocks_ahead_ms.resize(own, 0);
        self
    }

    /// Makes coordinators reserve ballots.
    #[must_use]
    pub fn reserving(mut self) -> Self {
        self.reserve = true;
        self
    }

    /// Checks only the answers to clients. Keeps refused requests in flight, because a faulty acceptor may forget its refusal.
    #[must_use]
    pub fn as_clients_see(mut self) -> Self {
        self.judge_nodes = false;
        self.drop_refused = false;
        self
    }

    /// Makes answers arrive at once or never.
    #[must_use]
    pub fn promptly(mut self) -> Self {
        self.prompt_answers = true;
        self
    }

    /// Checks that the parts of the configuration fit together.
    ///
    /// # Errors
    /// What does not fit.
    pub fn validate(&self) -> Result<(), String> {
        let (operations, coordinators) = (self.operations.len(), self.clocks_ahead_ms.len());
        if operations + self.chores.len() > MAX_PROCESSES || coordinators > MAX_COORDINATORS {
            return Err(format!(
                "at most {MAX_PROCESSES} operations and chores and {MAX_COORDINATORS} coordinators"
            ));
        }
        if self.bounds.messages > MAX_MESSAGES {
            return Err(format!("at most {MAX_MESSAGES} messages"));
        }
        for (place, planned) in self.operations.iter().enumerate() {
            if planned.coordinator >= coordinators || planned.after.iter().any(|before| *before >= place) {
                return Err(format!(
                    "operation {place} is at no coordinator, or after a later operation"
                ));
            }
        }
        Ok(())
    }
}

/// For example `{put 10 ∥ get}; get from {0,2} with hand-over`.
impl fmt::Display for Configuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.start {
            Start::Empty => {}
            Start::Holding { tombstone, without } => {
                let what = if tombstone { "∅" } else { "1" };
                write!(f, "[{what} without n{without}] ")?;
            }
        }
        for (place, planned) in self.operations.iter().enumerate() {
            if place > 0 {
                let joint = if planned.after.is_empty() { " ∥ " } else { "; " };
                f.write_str(joint)?;
            }
            write!(f, "{}", planned.verb)?;
            if planned.coordinator != place {
                write!(f, "@{}", planned.coordinator + 1)?;
            }
        }
        for chore in &self.chores {
            f.write_str(match chore {
                Chore::HandOver => " + hand-over",
                Chore::Collect => " + collection",
            })?;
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
