//! Runs the Paxos acceptor on one batch of requests, in memory, on top of the committed state. The writer then commits the changes.

use std::collections::HashMap;
use std::sync::Arc;

use register::command::{self, Answer, Command};
use register::failure::Failure;
use register::message::{Reply, Request};
use register::paxos::acceptor::{self, Decision};
use register::repair::refill::at_rest::{decide_copy, with_bar};
use register::{Ballot, Key, Record, RequestId, Standing};

use super::job::Origin;
use crate::storage::cluster::placement::{Placement, STALE};
use crate::storage::database::node_row::NodeRow;
use crate::storage::database::rows::{self, KeyChange, KeyRow, Stored};
use crate::storage::error::StoreError;
use crate::storage::read::view::{Damaged, View};
use crate::storage::space::{Budget, RecordBudget};

use crate::clock::NodeClock;

/// Maximum ballots that a local change may draw. A rejection names the conflicting ballot, and the next one is drawn above it. Only the
/// writer changes records, so the second try cannot fail for a new reason; the third is a safety margin.
const MAX_LOCAL_TRIES: usize = 3;

/// The changes made by a batch.
pub(crate) struct Changes {
    /// Records after the batch, sorted by key.
    pub(crate) key_changes: Vec<(Key, KeyChange)>,
    /// The accepted states for the feed, in order. A state that the same batch replaced is included, because it may have been chosen.
    /// Copies from other replicas are not updates, so they are left out, as are the ring's own keys.
    pub(crate) accepted: Vec<(Key, Arc<Stored>)>,
}

/// Decides the requests of one batch, on top of the committed state.
pub(crate) struct Batch<'a> {
    /// The node's row as this batch will commit it.
    node: NodeRow,
    keys: HashMap<Key, KeyChange>,
    accepted: Vec<(Key, Arc<Stored>)>,
    view: &'a View,
    placement: &'a Placement,
    budget: Option<Budget>,
    record_budget: RecordBudget,
}

impl<'a> Batch<'a> {
    /// A batch with room for this many `requests`.
    pub(crate) fn new(
        node: NodeRow,
        view: &'a View,
        placement: &'a Placement,
        budget: Option<Budget>,
        record_budget: RecordBudget,
        requests: usize,
    ) -> Self {
        Self {
            node,
            keys: HashMap::with_capacity(requests),
            accepted: Vec::with_capacity(requests),
            view,
            placement,
            budget,
            record_budget,
        }
    }

    /// See [`RecordBudget::overdraft`].
    pub(crate) const fn overdraft(&self) -> u64 {
        self.record_budget.overdraft()
    }

    /// The node's row and the records to commit.
    pub(crate) fn into_changes(self) -> (NodeRow, Changes) {
        let mut key_changes = Vec::with_capacity(self.keys.len());
        key_changes.extend(self.keys.into_iter().filter(|(_, change)| change.changed));
        key_changes.sort_unstable_by(|(a, _), (b, _)| a.cmp(b));
        let accepted = self.accepted;
        (self.node, Changes { key_changes, accepted })
    }

    pub(crate) fn decide(&mut self, from: Origin, key: &Key, request: &Request) -> Reply {
        if self.placement.is_stale(key.as_text()) {
            return Placement::stale_reply();
        }
        let change = change_of(&mut self.keys, self.view, key);
        let (record, floor) = (change.now.as_ref().map(|stored| &stored.record), self.node.floor);
        let standing = if from == Origin::Local { Standing::Voting } else { self.node.standing };
        let rules = with_bar(self.placement.rules(), self.node.bar);
        let decision = match (change.damage(), from) {
            (Some(above), _) => rules.decide_damaged(standing, above, floor, request),
            (None, Origin::Refill { incarnation, .. }) => copy(&self.node, record, incarnation, request),
            (None, _) => rules.decide(standing, record, floor, request),
        };
        // The other nodes may still form a quorum, so no client would see this bug.
        if let Reply::Failed { reason } = &decision.reply
            && Failure::parse(reason) == Some(Failure::InvariantViolated)
        {
            tracing::error!(?key, reason, "the acceptor failed a request and stored nothing");
        }
        match decision.change {
            acceptor::Change::Nothing => {}
            // A client of the node's own API chooses its timestamp, and may use it again with the right fence.
            _ if matches!((from, &decision.reply), (Origin::Local, Reply::Fenced { .. })) => {}
            acceptor::Change::Put(new) => {
                let disk = self.budget.as_mut().map_or(Ok(()), |budget| budget.spend(key, request, record, &new));
                if let Err(full) = disk.and_then(|()| self.record_budget.spend(key, request, record, &new)) {
                    return Reply::Failed { reason: full.to_string() };
                }
                self.node.commit += 1;
                let before = accepted(change.now.as_deref());
                let stored = Arc::new(Stored::new(new, self.node.commit));
                change.is_copy = matches!(request, Request::Copy { .. });
                if stored.record.accepted != before && !change.is_copy && !key.is_ring() {
                    self.accepted.push((key.clone(), Arc::clone(&stored)));
                }
                change.now = Some(stored);
                change.changed = true;
            }
            acceptor::Change::Remove { floor } => {
                self.node.commit += 1;
                self.node.floor = self.node.floor.max(floor);
                change.now = None;
                change.changed = true;
            }
        }
        decision.reply
    }

    /// A change with a ballot of the node's own: prepare and accept in one step.
    pub(crate) fn change(
        &mut self,
        clock: &NodeClock,
        key: &Key,
        command: &Command,
        request: RequestId,
    ) -> Result<Answer, StoreError> {
        if self.placement.is_stale(key.as_text()) {
            let reason = STALE.to_owned();
            return Err(StoreError::Failed { reason });
        }
        let mut ballot = clock.ballot();
        for _ in 0..MAX_LOCAL_TRIES {
            let change = change_of(&mut self.keys, self.view, key);
            if change.damage().is_some() {
                let reason = Failure::Damaged.reason().to_owned();
                return Err(StoreError::Failed { reason });
            }
            let state = change.now.as_ref().and_then(|stored| stored.record.state.as_ref());
            let applied = command::apply(command, state, ballot, request);
            let Some(state) = applied.next else {
                return Ok(applied.answer);
            };
            let accept = Request::Accept { ballot, state, blind: false, reserve: None, hint_for: None };
            match self.decide(Origin::Local, key, &accept) {
                Reply::Accepted { .. } => return Ok(applied.answer),
                Reply::Refused { higher } => ballot = clock.ballot_above(higher)?,
                Reply::Fenced { fence } => return Ok(Answer::FenceTooLow { seen: fence }),
                Reply::Corrupt { ballot } => return Err(StoreError::Corrupt { ballot }),
                Reply::Failed { reason } => return Err(StoreError::Failed { reason }),
                other => {
                    let reason = format!("the acceptor replied to an accept with {other:?}");
                    return Err(StoreError::Failed { reason });
                }
            }
        }
        Err(StoreError::Failed { reason: "no ballot was high enough".to_owned() })
    }
}

/// Decides a copy of the refill with this incarnation.
fn copy(node: &NodeRow, record: Option<&Record>, incarnation: u64, request: &Request) -> Decision {
    if let Request::Copy { ballot, state } = request
        && let Some(change) = decide_copy(&node.status(&[]), record, incarnation, *ballot, state)
    {
        return Decision { reply: Reply::Installed, change };
    }
    let reason = Failure::NotRefilled.reason().to_owned();
    Decision { reply: Reply::Failed { reason }, change: acceptor::Change::Nothing }
}

/// The record of a key: from this batch, from recent commits, or from the heap.
fn change_of<'a>(keys: &'a mut HashMap<Key, KeyChange>, view: &View, key: &Key) -> &'a mut KeyChange {
    keys.entry(key.clone()).or_insert_with(|| load_change(view, key))
}

/// The committed record of a key, ready to be changed.
pub(crate) fn load_change(view: &View, key: &Key) -> KeyChange {
    match view.read(key) {
        Ok(now) => KeyChange {
            was: KeyRow::of(now.as_deref()),
            was_hint: is_hint(now.as_deref()),
            was_accepted: accepted(now.as_deref()),
            was_damaged: None,
            now,
            changed: false,
            is_copy: false,
        },
        Err(Damaged { above }) => KeyChange::damaged(above),
    }
}

pub(crate) fn is_hint(stored: Option<&Stored>) -> bool {
    stored.is_some_and(rows::is_hint)
}

fn accepted(stored: Option<&Stored>) -> Ballot {
    stored.map_or(Ballot::ZERO, |stored| stored.record.accepted)
}
