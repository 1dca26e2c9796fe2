//! A parsed script. Each action displays as the line that parses to it.

use std::collections::BTreeMap;
use std::fmt;

use register::Key;

use crate::names::{Lane, MessageId, NodeId, ProposerId};
use crate::switch::Switch;
use crate::text::Text;

/// The largest value in a script. Short values keep the diagram narrow.
pub(crate) const MAX_VALUE: u32 = 999;
/// Distinguishes a lock from a key of the same name.
pub(crate) const LOCK_PREFIX: &str = "lock:";
/// The verbs of all actions, which a challenge can allow.
pub(crate) const MOVES: &[&str] = &[
    "deliver", "timeout", "deadline", "drop", "replay", "crash", "restart", "damage", "wait", "get", "put", "delete",
    "cas", "incr", "lock", "unlock", "retry", "handoff", "collect", "restore",
];

/// The names and contents of scripts in a folder.
macro_rules! embed {
    ($folder:literal: $($name:literal),*) => { &[$(($name, include_str!(concat!($folder, "/", $name, ".txt")))),*] };
}
pub(crate) use embed;

#[derive(Debug, Default)]
pub(crate) struct Script {
    pub(crate) title: Option<Text>,
    pub(crate) about: Option<Text>,
    /// Each with its line number.
    pub(crate) instructions: Vec<(usize, Instruction)>,
    pub(crate) subject: Subject,
    pub(crate) task: Task,
}

/// The runs that a script's notes describe, from its line `rule`.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Subject {
    #[default]
    Unstated,
    AllRules,
    WithAndWithout(Switch),
}

/// The lines that make a script a challenge.
#[derive(Debug, Default)]
pub(crate) struct Task {
    pub(crate) name: Option<String>,
    pub(crate) without: Option<Switch>,
    pub(crate) goals: Vec<Goal>,
    /// Verbs, each with its limit if it has one.
    pub(crate) allowed: BTreeMap<&'static str, Option<usize>>,
    /// The instructions before `start`.
    pub(crate) setup: Vec<(usize, Instruction)>,
    /// The number of the line `start`, or else of the line `challenge`.
    pub(crate) start_line: usize,
    /// The normalized lines up to and including `start`, without texts and comments.
    pub(crate) definition: Vec<(usize, String)>,
}

#[derive(Debug)]
pub(crate) enum Goal {
    Returns {
        /// Whether the request must start after the response of the goal before.
        follows: bool,
        /// As in the history, with or without its client.
        request: String,
        /// That request's key and verb.
        target: ClientRequest,
        /// The first word of the response.
        response: String,
    },
    Holds {
        node: NodeId,
        key: Key,
        value: u32,
    },
    Violation,
}

#[derive(Debug)]
pub(crate) enum Instruction {
    /// Narration for the next step.
    Note(Text),
    Action(Action),
    /// An action on the oldest message in flight between two lanes.
    OnOldest {
        from: Lane,
        to: Lane,
        action: fn(MessageId) -> Action,
    },
    /// Delivers messages until none is left.
    Run(Scope),
}

/// The participants of a `run`. An empty list stands for all.
#[derive(Debug, Default)]
pub(crate) struct Scope {
    pub(crate) proposers: Vec<ProposerId>,
    pub(crate) nodes: Vec<NodeId>,
}

impl Scope {
    pub(crate) fn has_proposer(&self, proposer: ProposerId) -> bool {
        self.proposers.is_empty() || self.proposers.contains(&proposer)
    }

    pub(crate) fn has_node(&self, node: NodeId) -> bool {
        self.nodes.is_empty() || self.nodes.contains(&node)
    }
}

/// The cause of exactly one step.
#[derive(Debug, Clone)]
pub(crate) enum Action {
    Request(ProposerId, ClientRequest),
    Retry(ProposerId),
    Deliver(MessageId),
    Drop(MessageId),
    Replay(MessageId),
    Crash(Lane),
    Restart(NodeId),
    Damage(NodeId, Key),
    Timeout(ProposerId),
    Deadline(ProposerId),
    Wait { ms: u64 },
    Repair(Job, Key),
}

#[derive(Debug, Clone)]
pub(crate) struct ClientRequest {
    pub(crate) key: Key,
    pub(crate) verb: Verb,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verb {
    Get,
    Put(u32),
    /// A put with the fence of the client's last lock.
    FencedPut(u32),
    Delete,
    Cas {
        expected: Option<u32>,
        new: u32,
    },
    Incr,
    Lock,
    Unlock,
}

/// A background repair job.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Job {
    Handoff,
    Collect,
    Restore(NodeId),
}

/// `x`, or `lock:door`.
pub(crate) fn key_name(key: &Key) -> String {
    format!("{}{}", if key.is_data() { "" } else { LOCK_PREFIX }, key.name())
}

impl fmt::Display for ClientRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = self.key.name();
        match self.verb {
            Verb::Get => write!(f, "get {key}"),
            Verb::Put(value) => write!(f, "put {key} {value}"),
            Verb::FencedPut(value) => write!(f, "put {key} {value} fenced"),
            Verb::Delete => write!(f, "delete {key}"),
            Verb::Cas { expected: None, new } => write!(f, "cas {key} none {new}"),
            Verb::Cas { expected: Some(old), new } => write!(f, "cas {key} {old} {new}"),
            Verb::Incr => write!(f, "incr {key}"),
            Verb::Lock => write!(f, "lock {key}"),
            Verb::Unlock => write!(f, "unlock {key}"),
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Request(client, request) => write!(f, "{client} {request}"),
            Self::Retry(client) => write!(f, "{client} retry"),
            Self::Deliver(message) => write!(f, "deliver {message}"),
            Self::Drop(message) => write!(f, "drop {message}"),
            Self::Replay(message) => write!(f, "replay {message}"),
            Self::Crash(lane) => write!(f, "crash {}", lane.name()),
            Self::Restart(node) => write!(f, "restart {node}"),
            Self::Damage(node, key) => write!(f, "damage {node} {}", key_name(key)),
            Self::Timeout(proposer) => write!(f, "timeout {proposer}"),
            Self::Deadline(proposer) => write!(f, "deadline {proposer}"),
            Self::Wait { ms } if ms.is_multiple_of(1_000) => write!(f, "wait {}s", ms / 1_000),
            Self::Wait { ms } => write!(f, "wait {ms}ms"),
            Self::Repair(Job::Handoff, key) => write!(f, "handoff {}", key_name(key)),
            Self::Repair(Job::Collect, key) => write!(f, "collect {}", key_name(key)),
            Self::Repair(Job::Restore(node), key) => write!(f, "restore {node} {}", key_name(key)),
        }
    }
}
