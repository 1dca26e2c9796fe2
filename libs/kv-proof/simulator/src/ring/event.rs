//! The messages and events of a ring change. Traces print them with `Debug`, so their names are part of the output.

use std::fmt;

use register::membership::NodeStatus;
use register::{Ballot, HlcTime};

use super::view::DocumentId;
use crate::ids::Address;

/// A message with the ring document that it was sent under.
pub(crate) struct Under<T> {
    pub(crate) document: DocumentId,
    pub(crate) what: T,
}

impl<T: fmt::Debug> fmt::Debug for Under<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.what.fmt(f)?;
        if self.document == DocumentId::FIRST {
            return Ok(());
        }
        write!(f, " under {:?}", self.document)
    }
}

/// The type of a coordinator's ring request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RingQuery {
    /// Requests the node's ring document: a `RingRequest` without an adoption.
    Probe,
    /// Makes the node adopt the sender's ring document.
    Adopt,
    /// Requests the node's accepted ballots. This models the Merkle tree and the scans of its leaves.
    Ballots,
}

/// A ring request in flight.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Asked {
    pub(crate) question: RingQuery,
    pub(crate) front: u8,
    pub(crate) start: u32,
    /// The coordinator's pass that it belongs to.
    pub(crate) pass: u32,
    pub(crate) under: DocumentId,
    pub(crate) clock: HlcTime,
}

/// A node's ring state: a `RingReply`.
#[derive(Debug)]
pub(crate) struct Report {
    pub(crate) document: DocumentId,
    pub(crate) has_records: bool,
    pub(crate) has_proposal: bool,
    pub(crate) status: NodeStatus,
}

/// A node's response to a ring request.
#[derive(Debug)]
pub(crate) struct Told {
    pub(crate) node: u8,
    pub(crate) asked: Asked,
    pub(crate) clock: HlcTime,
    pub(crate) report: Report,
    /// For [`RingQuery::Ballots`]: the accepted ballot of each key.
    pub(crate) ballots: Vec<Option<Ballot>>,
}

/// An event at a node.
#[derive(Debug)]
pub(crate) enum AtNode {
    /// A ring request arrives.
    Ask(Box<Asked>),
    /// It drops the records of its stale partitions.
    Sweep,
}

/// An event at a coordinator.
#[derive(Debug)]
pub(crate) enum AtFront {
    /// It polls the ring state of all nodes.
    Pass,
    /// It evaluates their responses.
    Decide,
    /// A response arrives.
    Told(Box<Told>),
    /// A node has rejected a message that was sent under another document than its own.
    Rejected { node: u8 },
    /// An operation notices that its coordinator has a newer document.
    Move { to: Address },
}
