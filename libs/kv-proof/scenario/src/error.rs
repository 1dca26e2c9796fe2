//! The reasons why a line cannot be parsed or run. Users get them as the message of a [`LineError`](crate::LineError).

use register::Key;

use crate::names::{Lane, MessageId, NodeId, ProposerId};
use crate::script::{ClientRequest, key_name};
use crate::trace::Wait;

/// A line that cannot be parsed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SyntaxError {
    #[error("expected {expected}, found {found:?}")]
    UnexpectedWord { expected: String, found: String },
    #[error("expected {expected}, found the end of the line")]
    UnexpectedEnd { expected: String },
    #[error("expected a text after {keyword:?}")]
    MissingText { keyword: String },
    #[error("{keyword:?} needs {needs}")]
    MissingContext { keyword: String, needs: &'static str },
    #[error("expected \"challenge\" once, before all other instructions")]
    MisplacedChallenge,
    #[error("expected at most one rule to remove")]
    DuplicateRemove,
    #[error("expected only one \"allow {verb}\"")]
    DuplicateAllow { verb: &'static str },
}

/// A valid line that cannot run in the cluster's current state.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StepError {
    #[error("the scenario is too long; expected at most {max} steps")]
    TooManySteps { max: usize },
    #[error("too many requests; expected at most {max}")]
    TooManyRequests { max: usize },
    #[error("{} is one too many; expected at most {max} keys and locks", key_name(.key))]
    TooManyKeys { key: Key, max: usize },
    #[error("expected a key that a request has used, found {:?}", key_name(.key))]
    UnknownKey { key: Key },
    #[error("{0} is up; expected a node that has crashed")]
    NodeUp(NodeId),
    #[error("{0} is down; expected \"restart {0}\" first")]
    NodeDown(NodeId),
    #[error("{node} has no intact record of {}", key_name(.key))]
    NoRecord { node: NodeId, key: Key },
    #[error("{id} is still waiting, and has one request at a time: {wait}")]
    Busy { id: ProposerId, wait: Box<Wait> },
    #[error("{id} has no request in progress, {consequence}")]
    Idle { id: ProposerId, consequence: &'static str },
    #[error("{0} has nothing to retry; expected a cas or incr whose outcome is unknown")]
    NothingToRetry(ProposerId),
    #[error("\"{request}\" needs a lock that {client} has been granted")]
    NoLock { client: ProposerId, request: ClientRequest },
    #[error("no message {id} is in flight; {}", suggest(.others))]
    NotInFlight { id: MessageId, others: Vec<InFlight> },
    #[error("no message from {} to {} is in flight; {}", .from.name(), .to.name(), suggest(.others))]
    EmptyRoute { from: Lane, to: Lane, others: Vec<InFlight> },
    #[error("expected a request that a node has received, found {0}")]
    NotReplayable(MessageId),
}

/// A message in flight, with its sender and receiver.
pub(crate) type InFlight = (MessageId, (Lane, Lane));

fn suggest(messages: &[InFlight]) -> String {
    if messages.is_empty() {
        return "the network is empty".to_owned();
    }
    let describe = |(id, (from, to)): &InFlight| format!("{id} ({} to {})", from.name(), to.name());
    format!("try {}", messages.iter().map(describe).collect::<Vec<_>>().join(", "))
}
