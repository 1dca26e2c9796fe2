//! A node: the real decisions on requests and on ring documents, and the rules that each of them must keep.

use std::sync::Arc;

use register::membership::NodeStatus;
use register::mutants::take_violation;
use register::paxos::acceptor::{Change, Decision};
use register::reconfiguration::{Document, NodeRingState, RingRules, adopt};
use register::scan::Partitions;
use register::{Ballot, HlcTime, Record, Reply, Request, Standing};

use crate::documents::{self, ORIGIN, key};
use crate::error::SafetyError;

/// The node's durable record of the key. A crash loses nothing but messages.
#[derive(Debug, Clone)]
pub(crate) struct Node {
    pub(crate) record: Option<Record>,
    pub(crate) floor: Ballot,
    /// The lowest reading that its clock can have: the newest one in a request that changed the node. None if no verification will request
    /// it, because it would distinguish equivalent worlds.
    pub(crate) clock: Option<HlcTime>,
    /// A node that has to be refilled stays blank.
    standing: Standing,
    /// None for document 1.
    document: Option<Arc<Document>>,
}

impl Default for Node {
    fn default() -> Self {
        Self { record: None, floor: Ballot::ZERO, clock: None, standing: Standing::Voting, document: None }
    }
}

/// The result of a request to a node.
#[derive(Debug)]
pub(crate) struct Decided {
    pub(crate) node: Node,
    pub(crate) reply: Reply,
    /// The request changed nothing and never will, because the ballots that prevent it only grow.
    pub(crate) is_no_op: bool,
    /// The acceptor rule that this decision violated, if any.
    pub(crate) violation: Option<SafetyError>,
}

/// The check in `register` that has just failed, if any. The failed request alone would look like a tolerated fault.
pub(crate) fn violated_invariant() -> Option<SafetyError> {
    take_violation().map(SafetyError::Invariant)
}

impl Node {
    pub(crate) fn decide(&self, request: &Request) -> Decided {
        let Decision { reply, change } = self.rules().decide(self.standing, self.record.as_ref(), self.floor, request);
        let unchanged = change == Change::Nothing;
        let mut node = self.clone();
        match change {
            Change::Nothing => {}
            Change::Put(record) => node.record = Some(record),
            Change::Remove { floor } => {
                node.record = None;
                node.floor = floor;
            }
        }
        if !unchanged {
            node.clock = self.clock.map(|clock| clock.max(request.newest()));
        }
        let is_no_op = unchanged
            && (request.is_read()
                || matches!(request, Request::Install { .. } | Request::Copy { .. })
                || matches!(reply, Reply::Refused { .. } | Reply::Failed { .. }));
        Decided { violation: violated_invariant().or_else(|| self.violated_by(&node, &reply)), node, reply, is_no_op }
    }

    /// The node after it has adopted a document. `index` is its number. It drops a stale record at once: until a real node has done so, its
    /// requests fail, which is the same as losing them.
    ///
    /// # Errors
    /// The node rejects the document.
    pub(crate) fn adopt(&self, index: usize, document: &Arc<Document>) -> Result<Self, SafetyError> {
        let ring_state = self.document.as_deref().map(|own| NodeRingState {
            document: own.clone(),
            name: documents::name(index),
            stale: Partitions::default(),
        });
        let adoption = documents::adoption(document, index);
        match adopt(&self.status(index), ring_state.as_ref(), &adoption, 0) {
            Err(error) => Err(SafetyError::DocumentRejected(Box::new(error))),
            Ok(None) => Ok(self.clone()),
            Ok(Some(adopted)) => Ok(Self {
                record: self.record.clone().filter(|_| !adopted.place.is_stale(&key())),
                floor: adopted.status.floor,
                clock: self.clock,
                standing: adopted.status.standing,
                document: Some(Arc::new(adopted.place.document)),
            }),
        }
    }

    /// The status that the node of this number reports.
    pub(crate) fn status(&self, index: usize) -> NodeStatus {
        NodeStatus {
            generation: 1,
            incarnation: index as u64 + 1,
            standing: self.standing,
            epoch: Some(self.document.as_ref().map_or(ORIGIN, |own| own.epoch)),
            floor: self.floor,
            ..NodeStatus::default()
        }
    }

    /// The number of its ring document.
    pub(crate) fn document(&self) -> u8 {
        self.document.as_deref().map_or(1, documents::number_of)
    }

    fn rules(&self) -> RingRules {
        self.document.as_ref().map(|own| own.rules()).unwrap_or_default()
    }

    /// The rule that the node violates if a document turns it into `after`.
    pub(crate) fn violated_by_adoption(&self, after: &Self) -> Option<SafetyError> {
        let (old, new) = (self.rules(), after.rules());
        [
            (after.document() < self.document(), SafetyError::OlderDocument),
            (new.bar < old.bar, decreased("the ring's bar")),
            (new.floor < old.floor, decreased("the ring's floor")),
            (after.floor < self.floor, decreased("a node's floor")),
            (after.floor < new.floor, SafetyError::FloorBelowRing),
        ]
        .into_iter()
        .find_map(|(is_violated, rule)| is_violated.then_some(rule))
    }

    /// The last accepted state and its ballot.
    pub(crate) fn accepted(&self) -> Option<(Ballot, &register::State)> {
        let record = self.record.as_ref()?;
        Some((record.accepted, record.state.as_ref()?))
    }

    /// The node promises nothing below this ballot, and accepts nothing at or below [`Self::accepted`] or the floor.
    fn bar(&self) -> Ballot {
        let of_record = |record: &Record| record.promised.max(record.accepted);
        self.record.as_ref().map_or(self.floor, of_record).max(self.rules().bar)
    }

    fn violated_by(&self, after: &Self, reply: &Reply) -> Option<SafetyError> {
        if let Reply::Corrupt { ballot } = reply {
            return Some(SafetyError::CorruptReply(*ballot));
        }
        if after.floor < self.floor {
            return Some(decreased("a node's floor"));
        }
        if after.bar() < self.bar() {
            return Some(SafetyError::PromiseLost);
        }
        let (before, now) = (self.accepted(), after.accepted());
        match (before, now) {
            (Some((before, _)), Some((now, _))) if now < before => Some(decreased("an accepted ballot")),
            (Some((before, _)), None) if after.floor < before => Some(SafetyError::DroppedWithoutFloor),
            _ => None,
        }
    }
}

const fn decreased(field: &'static str) -> SafetyError {
    SafetyError::Decreased { field }
}

#[cfg(test)]
mod tests {
    use register::reconfiguration::Verification;

    use super::*;
    use crate::ring_change::RingStep;
    use crate::succession;

    #[test]
    fn an_older_document_or_a_lower_bar_is_a_violation() {
        let copying =
            succession::successor(&documents::first(), RingStep::Begin([1, 2, 3]), &Verification::default()).unwrap();
        let joint = copying.join().unwrap();
        let settled = joint.complete(&Verification::default()).unwrap();
        let without_bar = Document { number: 5, bar: Ballot::ZERO, ..settled.clone() };
        let [joint, settled, without_bar] =
            [joint, settled, without_bar].map(|document| Node::default().adopt(1, &Arc::new(document)).unwrap());
        assert!(joint.violated_by_adoption(&settled).is_none());
        let message = |after| settled.violated_by_adoption(after).unwrap().to_string();
        assert!(message(&joint).contains("older document"));
        assert!(message(&without_bar).contains("bar fell"));
    }
}
