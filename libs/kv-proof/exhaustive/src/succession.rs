//! The ring documents that the steps of a ring change lead to.

use register::membership::ObservedNode;
use register::reconfiguration::{Document, Verification};

use crate::documents::{Placement, first, layout, name};
use crate::node::Node;
use crate::ring_change::{RingChangeError, RingStep};
use crate::topology::MAX_NODES;

/// The document after this step. None if the step does not fit the phase, or changes nothing.
pub(crate) fn successor(document: &Document, step: RingStep, verification: &Verification) -> Option<Document> {
    match step {
        RingStep::Begin(list) => {
            let seen = |node| ObservedNode { name: name(node), status: Some(Node::default().status(node)) };
            let seen: Vec<ObservedNode> = (0..MAX_NODES).map(seen).collect();
            document.begin_change(layout(list), &seen, 0).ok()
        }
        RingStep::Join => document.join(),
        RingStep::CopyAgain => document.copy_again(),
        RingStep::Complete => document.complete(verification),
        RingStep::Abandon => document.abandon(),
    }
}

/// The placement under each document, from document 1 on. It does not depend on what a verification finds.
///
/// # Errors
/// A step does not fit the document before it.
pub(crate) fn placements(steps: &[RingStep]) -> Result<Vec<Placement>, RingChangeError> {
    let mut document = first();
    let mut placements = vec![Placement::under(&document)];
    for step in steps {
        let next = successor(&document, *step, &Verification::default());
        document = next.ok_or(RingChangeError::InvalidStep { step: *step, document: document.number })?;
        placements.push(Placement::under(&document));
    }
    Ok(placements)
}
