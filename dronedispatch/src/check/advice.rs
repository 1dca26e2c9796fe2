//! Typical mistakes: how each shows in a history, what to do about it, and its lesson.

use super::operation::{Call, Operation, Outcome};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mistake {
    Interface,
    NotShared,
    InventedValue,
    NeedsAllNodes,
    NoTimeout,
    Stuck,
    Exit,
    StaleRead,
    NoWriteBack,
    Order,
    Overwrite,
    IgnoredRejection,
    Comparison,
    Race,
    HiddenSwap,
    Retry,
}

impl Mistake {
    /// The name of a lesson of `dronedispatch steps`, and the advice.
    pub(super) fn lesson_and_advice(self) -> (&'static str, &'static str) {
        match self {
            Self::Interface => (
                "put-and-get",
                "Without faults, every operation must succeed. Compare the response with the interface in the assignment, and \
                 look for an error in the program's output.",
            ),
            Self::NotShared => (
                "put-and-get",
                "A get must return the value of the latest put to its key, whichever copy has served that put. Keep values and \
                 their versions on the nodes, because the copies share nothing else.",
            ),
            Self::InventedValue => (
                "put-and-get",
                "No client has written this value to this key. Return exactly the JSON value that the client has sent. A node's GET \
                 wraps what you have stored in {\"_ts\": …, \"data\": …}.",
            ),
            Self::NeedsAllNodes => (
                "spare",
                "Any two of the three nodes must be enough, even if one of them has missed earlier requests. Catch the error of each \
                 request to a node, and go on with the other nodes. Nothing that a failed request leaves behind may block the key.",
            ),
            Self::NoTimeout => (
                "spare",
                "A node may never reply. Ask all nodes at once and go on with the first two replies, or give each request to a node \
                 a timeout of about a second.",
            ),
            Self::Stuck => (
                "lost-quorum",
                "Operations may fail during faults, but must succeed again afterwards. Look for an error that is not caught, and \
                 for a lock, a thread or a connection that a failed operation keeps.",
            ),
            Self::Exit => (
                "spare",
                "The program must keep running. A node that is down closes the connection without a reply, and a client may hang \
                 up. Catch these errors, also of requests that you no longer wait for.",
            ),
            Self::StaleRead => (
                "quorum",
                "A write had succeeded before this operation began, yet it found an older value. Let two nodes confirm each write, \
                 and let each read take the newest of two replies. For that, store a version with the value, higher than any on two \
                 nodes. Without two replies, return an error, and not 404.",
            ),
            Self::NoWriteBack => (
                "write-back",
                "One operation has found a new value, and a later one an older value: the new one was on only one node. Before you \
                 return a value, make sure that two nodes have it, with its version unchanged. If that fails, return an error.",
            ),
            Self::Order => (
                "last-write-wins",
                "The nodes do not agree on the order of two writes. No two writes may have the same version, even if one copy sends \
                 the second after the first has failed. So give each write a random number, and compare that if the versions are equal.",
            ),
            Self::Overwrite => (
                "last-write-wins",
                "A delayed request has replaced a newer value on a node. A node must keep the higher version, whichever arrives \
                 last. So write with the node's CAS, and only over a lower version; a GET followed by a PUT is not atomic. Retry a \
                 rejected CAS with its `current`. If you do all that, look for two writes with the same version.",
            ),
            Self::IgnoredRejection => (
                "quorum",
                "A write has succeeded although two nodes did not store it. A node's CAS that returns \"ok\": false has changed \
                 nothing. Compare with its `current` and try again, until the node has your version or a higher one.",
            ),
            Self::Comparison => (
                "racing-cas",
                "A CAS must swap exactly if `old` equals the value that a get would return, and otherwise return that value as \
                 `current`. Null stands for an absent key. If you cannot tell, return an error, and not \"ok\": false.",
            ),
            Self::Race => (
                "racing-cas",
                "Another write came between the comparison and the write of a CAS. Two nodes must promise to reject older rivals \
                 before you compare, and puts must respect those promises too. Keep the promise in the key's data, and check and \
                 change it with the node's CAS. A lock is not enough, because it does not stop a request that is on its way.",
            ),
            Self::HiddenSwap => (
                "lost-response",
                "A CAS has returned \"ok\": false, yet its new value was read. Once that value may have reached a node, a retry that \
                 finds another value proves nothing. Return an error then, which means unknown.",
            ),
            Self::Retry => (
                "lost-response",
                "A write has taken effect twice: its value came back after a later write. Once it may have reached a node, retry it \
                 only with the same version, or return an error, which means unknown.",
            ),
        }
    }

    /// The likely cause of the impossible response of `wrong`. `target` is the schedule's.
    pub(super) fn behind(wrong: &Operation, history: &[Operation], target: Option<Self>) -> Self {
        let is_hidden_swap = |cas: &Operation| {
            let new = cas.call.new_value();
            let has_seen = |other: &Operation| match other.call {
                Call::Cas { old, .. } if other.outcome == Outcome::Written => old == new,
                _ => other.found() == Some(new),
            };
            new.is_some() && cas.found().is_some() && history.iter().any(has_seen)
        };
        let found = match (wrong.found(), target) {
            _ if history.iter().any(is_hidden_swap) && target != Some(Self::Comparison) => return Self::HiddenSwap,
            (None, Some(Self::Comparison)) => return Self::Comparison,
            (None, _) => return Self::Race,
            // Null is also what a program reports as `current` when it has turned an error into a mismatch.
            (Some(found), _) if matches!(wrong.call, Call::Cas { old, .. } if found == old || found.is_none()) => {
                return Self::Comparison;
            }
            (Some(found), _) => found,
        };
        let writer =
            |value: Option<u32>| value.and_then(|_| history.iter().find(|other| other.call.new_value() == value));
        let is_newer = |other: &Operation| writer(found).is_none_or(|old| old.is_known() && old.ended < other.began);
        let mut earlier = history.iter().filter(|other| other.ended < wrong.began);
        if found.is_some() && writer(found).is_none() {
            Self::InventedValue
        } else if earlier.clone().any(|other| other.outcome == Outcome::Written && is_newer(other)) {
            target.unwrap_or(Self::StaleRead)
        } else if earlier.any(|other| other.found().and_then(writer).is_some_and(is_newer)) {
            Self::NoWriteBack
        } else {
            target.unwrap_or(Self::Order)
        }
    }
}
