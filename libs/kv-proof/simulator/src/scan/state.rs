//! The messages of scans, and what a coordinator keeps of them.

use std::collections::BTreeMap;
use std::rc::Rc;

use register::command::Answer;
use register::revalidation::{Merged, Validation};
use register::{Ballot, State};

use crate::ring::{DocumentId, View};
use crate::slab::Id;

/// A record in a page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Replica {
    Readable(Ballot, Option<State>),
    Damaged,
}

impl Replica {
    pub(super) fn state(&self) -> Option<&State> {
        match self {
            Self::Readable(_, state) => state.as_ref(),
            Self::Damaged => None,
        }
    }
}

#[derive(Debug, Clone)]
pub(super) struct Page {
    pub(super) records: BTreeMap<usize, Replica>,
    pub(super) end: bool,
    pub(super) validation: Validation,
}

/// The progress of an [`Exchange`].
#[derive(Debug, Clone, Copy)]
pub(crate) enum Step {
    /// The request reaches the node.
    Request,
    /// The node has read a page.
    Read,
    /// The response reaches the coordinator.
    Response,
}

/// The request for one page, and then its response.
#[derive(Debug)]
pub(crate) struct Exchange {
    pub(crate) front: u8,
    pub(crate) node: u8,
    pub(super) call: Id,
    pub(super) key: usize,
    pub(super) document: DocumentId,
    /// The cached page, until the node replaces it.
    pub(super) page: Option<Page>,
}

/// Pages by node, and the response that they gave.
#[derive(Debug, Clone, Default)]
pub(super) struct Round {
    pub(super) pages: BTreeMap<u8, Page>,
    pub(super) merged: Option<Merged<Answer>>,
}

/// A scan in progress.
#[derive(Debug)]
pub(crate) struct Scan {
    pub(super) key: usize,
    pub(super) view: Rc<View>,
    /// The response that was cached when it began.
    pub(super) merged: Option<Merged<Answer>>,
    pub(super) round: Round,
}

/// The scans of one coordinator.
#[derive(Debug, Default)]
pub(crate) struct Scans {
    /// By call, those that wait for pages.
    pub(crate) waiting: BTreeMap<Id, Scan>,
    /// By call, those that wait for a get.
    pub(super) unresolved: BTreeMap<Id, Scan>,
    /// The last round for each key.
    pub(super) cache: BTreeMap<usize, Round>,
}
