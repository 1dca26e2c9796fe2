//! The causes of a [`Reply::Failed`] that its receiver acts on.
//!
//! On the wire a cause is only its reason, because the last release could not decode a new variant of [`Reply`]. So these texts must not
//! change, and only this file compares them.

use crate::paxos::message::Reply;

/// A known cause of a [`Reply::Failed`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Failure {
    /// The node cannot read its record of the key, and [abstains](crate::damage).
    Damaged,
    /// The node has lost its disk, and the refill has not restored this key yet.
    NotRefilled,
    /// The request would have violated an [invariant](crate::invariant).
    InvariantViolated,
}

impl Failure {
    /// The reason on the wire. That of a violation is followed by the invariant.
    #[must_use]
    pub const fn reason(self) -> &'static str {
        match self {
            Self::Damaged => {
                "this node's record of the key is damaged, and has not been restored from the other nodes yet"
            }
            Self::NotRefilled => {
                "this node's disk was lost, and this key has not been restored from the other nodes yet"
            }
            Self::InvariantViolated => "protocol invariant violated",
        }
    }

    /// The cause that has this reason. `None` for any other, such as a full disk.
    #[must_use]
    pub fn parse(reason: &str) -> Option<Self> {
        if reason.starts_with(Self::InvariantViolated.reason()) {
            return Some(Self::InvariantViolated);
        }
        [Self::Damaged, Self::NotRefilled].into_iter().find(|failure| failure.reason() == reason)
    }

    /// Whether the node has lost its record or its whole disk. Waiting does not help then: only the other nodes can give it the key.
    #[must_use]
    pub(crate) const fn is_loss(self) -> bool {
        matches!(self, Self::Damaged | Self::NotRefilled)
    }
}

/// Whether a node has failed a request for this reason because its disk or memory is full.
pub(crate) fn is_lack_of_room(reason: &str) -> bool {
    reason.starts_with("the node's disk is full") || reason.starts_with("the node's memory is full")
}

impl Reply {
    /// The cause, if this is a failure with a known one.
    #[must_use]
    pub fn failure(&self) -> Option<Failure> {
        match self {
            Self::Failed { reason } => Failure::parse(reason),
            _ => None,
        }
    }

    /// Whether the node cannot read its record of the key.
    #[must_use]
    pub fn is_abstention(&self) -> bool {
        self.failure() == Some(Failure::Damaged)
    }

    /// Whether this is a failure for a [lost record or disk](Failure::is_loss).
    #[must_use]
    pub fn is_loss(&self) -> bool {
        self.failure().is_some_and(Failure::is_loss)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariant::ensure;
    use crate::paxos::acceptor::Decision;
    use crate::reconfiguration::RingRules;
    use crate::{Ballot, Request, Standing};

    #[test]
    fn failures_keep_their_bytes_on_the_wire() {
        let (rules, zero) = (RingRules::default(), Ballot::ZERO);
        let check = |decision: Decision, failure, bytes: &[u8]| {
            assert_eq!(postcard::to_vec(&decision.reply).unwrap(), bytes);
            let reply: Reply = postcard::from_bytes(bytes).unwrap();
            assert_eq!(reply.failure(), Some(failure));
            assert_eq!(reply.is_abstention(), failure == Failure::Damaged);
            assert_eq!(reply.is_loss(), failure != Failure::InvariantViolated);
        };
        check(
            rules.decide_damaged(Standing::Voting, zero, zero, &Request::Read),
            Failure::Damaged,
            b"\x08\x5cthis node's record of the key is damaged, and has not been restored from the other nodes yet",
        );
        check(
            rules.decide(Standing::Filling { above: zero }, None, zero, &Request::Read),
            Failure::NotRefilled,
            b"\x08\x56this node's disk was lost, and this key has not been restored from the other nodes yet",
        );
        check(
            ensure(false, "a ballot identifies one state").unwrap_err().into(),
            Failure::InvariantViolated,
            b"\x08\x3aprotocol invariant violated: a ballot identifies one state",
        );
    }

    #[test]
    fn other_replies_have_no_known_cause() {
        let damaged = Failure::Damaged.reason();
        for reason in ["", "the disk is full", &format!("k: {damaged}"), &format!("{damaged}: k")] {
            assert_eq!(Decision::failed(reason).reply.failure(), None, "{reason}");
        }
        assert_eq!(Reply::Installed.failure(), None);
    }
}
