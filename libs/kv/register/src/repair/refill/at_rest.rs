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

/// Rule: before a refill copies keys, the other nodes raise their bar to the refill's floor: they reject every prepare and accept up to it,
/// also for keys that they hold. Otherwise a late accept could form a quorum with a vote of the lost disk, after the key was copied.
#[must_use]
pub fn with_bar(mut rules: RingRules, bar: Ballot) -> RingRules {
    if !ScriptedMutant::BarIgnored.is_active() {
        rules.bar = rules.bar.max(bar);
    }
    rules
}

/// Rule: a refill lists the spares before the homes. Otherwise a handoff between the two listings, which moves a write from a spare to the
/// homes, would hide that write from both.
#[must_use]
pub fn read_order() -> [Role; 2] {
    if ScriptedMutant::HomesReadFirst.is_active() {
        return [Role::Home, Role::Spare];
    }
    [Role::Spare, Role::Home]
}

/// Rule: a refill skips a key only if the nodes that hold it are no quorum even together with the lost disk. Otherwise it could lose a
/// write that the lost disk acknowledged.
///
/// Such a write was never chosen, and committing it would need room on nodes that may be full.
pub fn was_never_chosen(others: impl Iterator<Item = (Role, Holding)> + Clone) -> bool {
    // A damaged record counts as a holder, and so does the lost disk, because either may have held the write.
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

/// Rule: a key is not at rest while a spare may hold another state than the homes. Otherwise the refill could lose a write that the spare
/// and the lost disk acknowledged.
fn spare_adds_nothing(home: Holding, spare: Holding) -> bool {
    spare == Holding::Nothing || spare == home || ScriptedMutant::SparesIgnored.is_active()
}

/// Rule: a key is not at rest while its other homes differ. Otherwise the refill could copy the older state, and lose a write that the lost
/// disk acknowledged.
fn homes_agree(first: Holding, other: Holding) -> bool {
    first == other || ScriptedMutant::FirstHomeTrusted.is_active()
}

/// Rule: a key is not at rest while a home's record of it is damaged. Otherwise the refilled node would get no copy, and report the key
/// absent.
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
    // Only a record that was stored during this refill can outrank the copy. One from the old files may have a higher ballot and yet be an
    // unfinished write, and the node drops it when it votes, which would leave it without the key.
    let is_from_refill = |record: &&Record| record.accepted > above || is_copy(record.accepted, record.promised, above);
    if record.filter(is_from_refill).is_some_and(|record| !copy_is_newer(ballot, record.accepted)) {
        return Some(Change::Nothing);
    }
    // A state from above the floor would count for quorums at once, although nothing here shows that it is chosen. Such a key is rejected,
    // and takes the slower path of `Refill`.
    if !has_dropped_nothing(node, above) || !is_copy(ballot, above, above) {
        return None;
    }
    // The copy keeps its ballot, so it equals the other homes' records and needs no new commit. Its promise is the floor, which stands in
    // for whatever the lost disk had promised, and marks the record as a copy.
    Some(Change::Put(Record { accepted: ballot, state: Some(state.clone()), promised: above, ..Record::empty(above) }))
}

/// Rule: a copy names the refill that read it, and a node takes it only during that refill. Otherwise a late copy could bring back a key
/// that was deleted and collected before the node's next refill.
fn is_own_refill(node: &NodeStatus, incarnation: u64) -> bool {
    node.incarnation == incarnation || ScriptedMutant::CopyOfEarlierRefill.is_active()
}

/// Rule: a node that is being refilled takes copies only until it drops a record, which raises its floor. Otherwise a late copy could bring
/// back a key whose tombstone the node has collected.
fn has_dropped_nothing(node: &NodeStatus, above: Ballot) -> bool {
    node.floor == above || ScriptedMutant::CopyAfterDrop.is_active()
}

/// Rule: a copy replaces no newer state that the node has stored during this refill. Otherwise a late copy would undo a write or a delete
/// that the node has acknowledged.
fn copy_is_newer(ballot: Ballot, accepted: Ballot) -> bool {
    ballot > accepted || ScriptedMutant::CopyOverNewer.is_active()
}
