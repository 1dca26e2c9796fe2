//! A worker's place in a node's list of records in commit order. A record that must wait is listed again only once its blocker is gone, so
//! a backlog causes no work while it waits. A record that changes moves to the end of the list.

use std::collections::BTreeMap;

use kv_api::NodeDamage;
use register::message::PageReply;

use crate::transport::Transport;

/// The condition that a record waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Blocker {
    NextPass,
    /// This node must respond and vote.
    Node(usize),
    /// This node must take new keys again.
    Room(usize),
    /// That has a worker of its own.
    NextDocument,
}

impl Blocker {
    /// The first of these nodes that is down or does not vote.
    pub(super) fn among(transport: &Transport, nodes: &[usize]) -> Option<Self> {
        nodes.iter().copied().find(|node| !transport.view(*node).may_take_copy()).map(Self::Node)
    }
}

/// The records that wait for one blocker.
#[derive(Debug, Clone, Copy)]
struct Waiting {
    first_commit: u64,
    last_commit: u64,
    /// A record that has changed meanwhile counts again.
    count: usize,
}

/// See the [module](self).
#[derive(Debug, Clone, Default)]
pub(super) struct Backlog {
    after_commit: u64,
    has_reached_end: bool,
    waiting: BTreeMap<Blocker, Waiting>,
    /// The node's incarnation, commit number and damage at the start of the last pass.
    files: (Option<u64>, Option<u64>, Option<NodeDamage>),
}

impl Backlog {
    /// Goes back to the first record that need not wait any more.
    pub(super) fn begin_pass(&mut self, transport: &Transport, node: usize) {
        let (status, damage) = (transport.status(node).0, transport.state(node).damage());
        let (incarnation, commit, known_damage) = &self.files;
        // Other files use the commit numbers again, and a list leaves out the records that are unreadable for the moment.
        if status.incarnation != *incarnation || status.commit < *commit || damage != *known_damage {
            *self = Self::default();
        }
        self.files = (status.incarnation, status.commit, damage);
        let has_reached_end = std::mem::take(&mut self.has_reached_end);
        let is_gone = |blocker: &Blocker, _: &mut Waiting| match *blocker {
            // Records that keep failing must not starve those behind them.
            Blocker::NextPass => has_reached_end,
            Blocker::Node(node) => transport.view(node).may_take_copy(),
            Blocker::Room(node) => !transport.view(node).is_full(),
            Blocker::NextDocument => false,
        };
        for (_, waiting) in self.waiting.extract_if(.., is_gone) {
            self.after_commit = self.after_commit.min(waiting.first_commit.saturating_sub(1));
        }
    }

    /// The start of the next page.
    pub(super) fn after_commit(&self) -> u64 {
        self.after_commit
    }

    /// Moves past a page. Returns whether it is the last.
    pub(super) fn pass_page(&mut self, page: &PageReply) -> bool {
        self.after_commit = page.records.last().map_or(self.after_commit, |record| record.commit);
        self.has_reached_end = page.end;
        page.end
    }

    /// Leaves the record with this commit number for later.
    pub(super) fn postpone(&mut self, commit: u64, blocker: Blocker) {
        let waiting =
            self.waiting.entry(blocker).or_insert(Waiting { first_commit: commit, last_commit: commit, count: 1 });
        waiting.count += usize::from(commit > waiting.last_commit);
        (waiting.first_commit, waiting.last_commit) =
            (waiting.first_commit.min(commit), waiting.last_commit.max(commit));
    }

    /// The number of records that wait for such a blocker.
    pub(super) fn count(&self, includes: impl Fn(Blocker) -> bool) -> usize {
        self.waiting.iter().filter(|(blocker, _)| includes(**blocker)).map(|(_, waiting)| waiting.count).sum()
    }
}
