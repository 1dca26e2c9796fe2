//! A coordinator's state during a ring change.

use register::membership::NodeStatus;
use register::reconfiguration::{Document, Verification};
use register::{Ballot, HlcTime};

use super::event::Report;
use super::view::{DocumentId, Ranked, View};

/// A coordinator's ring document, and the state of its polling.
#[derive(Debug)]
pub(crate) struct RingState {
    pub(crate) document: DocumentId,
    /// Number of its passes.
    pub(super) pass: u32,
    /// A pass is scheduled or in progress.
    pub(super) is_passing: bool,
    /// The nodes that it is probing because of a rejection, one bit each.
    pub(super) probing: u32,
    /// The responses of the current pass, by node.
    pub(super) reports: Vec<Option<Report>>,
    /// Its work under this document.
    pub(super) driving: DriverState,
}

impl Default for RingState {
    /// A coordinator starts with the ring of its settings.
    fn default() -> Self {
        Self {
            document: DocumentId::FIRST,
            pass: 0,
            is_passing: false,
            probing: 0,
            reports: Vec::new(),
            driving: DriverState::default(),
        }
    }
}

/// The purpose of a driver's operation.
#[derive(Debug)]
pub(crate) enum DriverStep {
    /// Proposes this as the next document.
    Propose(Box<Document>),
    /// Reads the next document.
    ReadSuccessor,
    /// Transfers a key to the next ring by a quorum read.
    Get,
    /// Transfers a key by committing its state again.
    Settle,
}

/// A coordinator's work under one document.
#[derive(Debug, Default)]
pub(crate) struct DriverState {
    pub(super) passes: u32,
    /// An operation on the next document's register is in progress.
    pub(super) is_choosing: bool,
    pub(super) verifying: Verifying,
}

/// The progress of a verification.
#[derive(Debug, Default)]
pub(super) struct Verifying {
    pub(super) verification: Verification,
    /// The accepted ballots that each node has reported in this pass; none for a damaged record.
    pub(super) reported: Vec<(usize, Vec<Option<Ballot>>)>,
    /// The keys that have passed, one bit each.
    pub(super) passed: u32,
    /// The keys that an operation is transferring, one bit each.
    pub(super) in_flight: u32,
}

impl Verifying {
    pub(super) fn observe(&mut self, node: usize, clock: HlcTime, status: &NodeStatus) {
        self.verification.observe(node, clock, status);
    }

    pub(super) fn record_ballots(&mut self, node: usize, ballots: Vec<Option<Ballot>>) {
        self.reported.push((node, ballots));
    }

    pub(super) fn forget_ballots(&mut self) {
        self.reported.clear();
    }

    pub(super) fn ballot(&self, node: usize, key: usize) -> Option<Ballot> {
        let (_, ballots) = self.reported.iter().find(|(reporter, _)| *reporter == node)?;
        ballots[key]
    }

    /// The document that completes the change, if every list that changes has passed.
    pub(super) fn completion(&self, view: &View) -> Option<Document> {
        let has_passed = |(key, ranked, nodes): (usize, &Ranked, Vec<usize>)| {
            self.passed >> key & 1 == 1 && self.verification.covers(&ranked.lists, &nodes)
        };
        if changing(view).all(has_passed) { view.document.complete(&self.verification) } else { None }
    }
}

/// The keys whose lists change, each with its nodes by rank.
pub(super) fn changing(view: &View) -> impl Iterator<Item = (usize, &Ranked, Vec<usize>)> {
    let keys = view.keys.iter().enumerate();
    keys.filter(|(_, ranked)| ranked.lists.is_changing())
        .map(|(key, ranked)| (key, ranked, ranked.nodes.iter().copied().map(usize::from).collect()))
}
