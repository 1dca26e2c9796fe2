//! The rules by which a refill copies a key *at rest*, instead of committing it again.
//!
//! 1. The other nodes set a *bar* at the refill's floor. It ends every proposal for which the lost disk may have voted.
//! 2. A coordinator reads the key on its other spares, and then on its other homes.
//! 3. If the homes agree, and no spare holds another state, nothing newer was chosen with the lost disk. The node gets their state at its own ballot.
//!
//! The node serves a copy only once it votes. Any key that these rules reject goes through [`Refill`](super::Refill).

#[cfg(test)]
mod tests;

use crate::membership::{NodeStatus, Standing, is_copy};
use crate::mutants::ScriptedMutant;
use crate::paxos::acceptor::Change;
use crate::paxos::ballot::Ballot;
use crate::paxos::quorum::majority;
use crate::reconfiguration::{Document, RingRules, Stage};
use crate::state::{Record, State};

/// The part that a node has in a key's list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// It keeps the key at rest.
    Home,
    /// It stands in for a home.
    Spare,
}

/// What a node holds of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Holding {
    /// No accepted state.
    Nothing,
    /// The state with this [digest](crate::state::digest_of), which covers its ballot.
    State(u64),
    /// A record that it cannot read.
    Damaged,
}

/// Whether refills copy under this document. The rules assume one list for each key, whose other nodes are a quorum.
#[must_use]
pub fn may_copy(document: &Document) -> bool {
    document.stage() == Stage::Settled && document.ring.may_be_missing() > 0
}

/// Rule: a node rejects every prepare and accept up to a refill's bar, also for keys that it holds. Otherwise a late accept would form a
/// quorum with a vote of the lost disk, after the key was copied.
#[must_use]
pub fn with_bar(mut rules: RingRules, bar: Ballot) -> RingRules {
    if !ScriptedMutant::BarIgnored.is_active() {
        rules.bar = rules.bar.max(bar);
    }
    rules
}

/// Rule: the spares are read before the homes. A handoff moves a record from a spare to the homes, so the other order can miss it in both
/// places.
#[must_use]
pub fn read_order() -> [Role; 2] {
    if ScriptedMutant::HomesReadFirst.is_active() {
        return [Role::Home, Role::Spare];
    }
    [Role::Spare, Role::Home]
}

/// Rule: the node needs nothing of a key whose holders are no quorum even with the lost disk. Such a write was never chosen, and committing
/// it would need room on nodes that may be full.
pub fn was_never_chosen(others: impl Iterator<Item = (Role, Holding)> + Clone) -> bool {
    let holders = others.clone().filter(|(_, holding)| *holding != Holding::Nothing);
    let lost_disk = usize::from(!ScriptedMutant::LostVoteNotCounted.is_active());
    holders.count() + lost_disk < majority(others.count() + 1)
}

/// Whether a key is at rest, given what each other node of its list holds.
pub fn is_at_rest(mut others: impl Iterator<Item = (Role, Holding)> + Clone) -> bool {
    let first_home = others.clone().find(|(role, _)| *role == Role::Home);
    let first_home = first_home.map_or(Holding::Nothing, |(_, holding)| holding);
    others.all(|(role, holding)| match role {
        Role::Spare => spare_adds_nothing(first_home, holding),
        Role::Home => is_readable(holding) && homes_agree(first_home, holding),
    })
}

/// Rule: a key is not at rest while a spare may hold another state than its homes. That one may have been chosen with the lost disk.
fn spare_adds_nothing(home: Holding, spare: Holding) -> bool {
    spare == Holding::Nothing || spare == home || ScriptedMutant::SparesIgnored.is_active()
}

/// Rule: a key is not at rest while its homes differ. Either state may have been chosen with the lost disk.
fn homes_agree(first: Holding, other: Holding) -> bool {
    first == other || ScriptedMutant::FirstHomeTrusted.is_active()
}

/// Rule: a damaged key is not at rest. The node would get no copy, and report the key absent.
fn is_readable(holding: Holding) -> bool {
    holding != Holding::Damaged || ScriptedMutant::DamageAtRest.is_active()
}

/// Decides a copy for the refill of this `incarnation`, given the node's intact `record` of the key. `None` if the node rejects it.
#[must_use]
pub fn decide_copy(
    node: &NodeStatus,
    record: Option<&Record>,
    incarnation: u64,
    ballot: Ballot,
    state: &State,
) -> Option<Change> {
    let Standing::Filling { above } = node.standing else {
        return None;
    };
    if !is_own_refill(node, incarnation) {
        return None;
    }
    let is_from_refill = |record: &&Record| record.accepted > above || is_copy(record.accepted, record.promised, above);
    if record
        .filter(is_from_refill)
        .is_some_and(|record| !copy_is_newer(ballot, record.accepted))
    {
        return Some(Change::Nothing);
    }
    if !has_dropped_nothing(node, above) || !is_copy(ballot, above, above) {
        return None;
    }
    Some(Change::Put(Record {
        accepted: ballot,
        state: Some(state.clone()),
        promised: above,
        ..Record::empty(above)
    }))
}

/// Rule: a copy counts only in the refill that read it. The key may have been deleted and collected before the next one.
fn is_own_refill(node: &NodeStatus, incarnation: u64) -> bool {
    node.incarnation == incarnation || ScriptedMutant::CopyOfEarlierRefill.is_active()
}

/// Rule: a node takes copies only until it drops a record, which raises its floor. A late copy would bring a collected key back.
fn has_dropped_nothing(node: &NodeStatus, above: Ballot) -> bool {
    node.floor == above || ScriptedMutant::CopyAfterDrop.is_active()
}

/// Rule: a copy replaces no newer state of this refill, which the node may have acknowledged.
fn copy_is_newer(ballot: Ballot, accepted: Ballot) -> bool {
    ballot > accepted || ScriptedMutant::CopyOverNewer.is_active()
}
