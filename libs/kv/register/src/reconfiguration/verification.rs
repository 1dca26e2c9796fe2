//! Verification during joint consensus: the proof that the new ring has every chosen state, so that the old ring may go.
//!
//! A changing preference list passes when the verification [covers](Verification::covers) it, and for each key either both [quorums
//! agree](Verification::quorums_agree) or an operation has [carried it over](Verification::is_carried_by). Keys are compared in bulk: equal
//! Merkle roots or leaves stand for all keys below them. All requests must be sent under one joint document, and only the responses of
//! voting nodes count.

use std::collections::BTreeSet;

use crate::command::Answer;
use crate::membership::{NodeStatus, Standing};
use crate::mutants::Mutant;
use crate::paxos::ballot::{Ballot, HlcTime};
use crate::paxos::proposer::Outcome;
use crate::paxos::quorum::Lists;

/// The clocks and floors that the nodes have reported under one joint document.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Verification {
    reported: BTreeSet<usize>,
    clock: HlcTime,
    floor: Ballot,
}

impl Verification {
    /// Records a node's status, and the clock of the same response. `node` is the caller's number for it.
    pub fn observe(&mut self, node: usize, clock: HlcTime, status: &NodeStatus) {
        if status.standing == Standing::Voting {
            self.reported.insert(node);
            self.clock = self.clock.max(clock);
            self.floor = self.floor.max(status.floor);
        }
    }

    /// Whether a majority of both lists has responded. `nodes` are their numbers by rank.
    #[must_use]
    pub fn covers(&self, lists: &Lists, nodes: &[usize]) -> bool {
        lists.is_quorum((0..nodes.len()).filter(|rank| self.reported.contains(&nodes[*rank])))
    }

    /// Whether a majority of both lists reports the same data. `shown` returns a node's root, leaf or accepted ballot (zero for
    /// nothing), or `None` if the node did not respond.
    #[must_use]
    pub fn quorums_agree<T: PartialEq>(
        &self,
        lists: &Lists,
        nodes: &[usize],
        shown: impl Fn(usize) -> Option<T>,
    ) -> bool {
        if !must_compare_keys() {
            return self.covers(lists, nodes);
        }
        let shown = |node: &usize| self.reported.contains(node).then(|| shown(*node)).flatten();
        let by_rank: Vec<Option<T>> = nodes.iter().map(shown).collect();
        let has_quorum =
            |one: &T| lists.is_quorum((0..nodes.len()).filter(|rank| by_rank[*rank].as_ref() == Some(one)));
        by_rank.iter().flatten().any(has_quorum)
    }

    /// Whether a linearizable get with this outcome has brought its key to both quorums. If not, the key has to be
    /// [settled](crate::paxos::proposer::Operation::settle), and any response to that will do. A get that finds nothing writes nothing, and
    /// it may depend on floors that the verification has not seen.
    #[must_use]
    pub const fn is_carried_by(get: &Outcome) -> bool {
        matches!(get, Outcome::Answered { answer: Answer::Value { .. }, .. })
    }

    /// Rule: the new ring's nodes raise their bar to the highest clock that verification saw, and so reject all ballots up to it.
    /// Otherwise, as promises are not copied, a CAS could succeed at a ballot below that of a half-done one, which surfaces later.
    pub(super) fn bar(&self) -> Ballot {
        if Mutant::PromisesLeftBehind.is_active() {
            return Ballot::ZERO;
        }
        Ballot { time: self.clock, incarnation: u64::MAX }
    }

    /// Rule: the new ring inherits the highest floor of the old one. Otherwise a change that was deleted and collected would look as if it
    /// had never been made, and be repeated.
    pub(super) fn floor(&self) -> Ballot {
        if Mutant::FloorLeftBehind.is_active() {
            return Ballot::ZERO;
        }
        self.floor
    }
}

/// Rule: the new ring replaces the old one only after verification has compared the keys of every list that changes. Otherwise the new list
/// could lack a chosen value that copying has missed.
fn must_compare_keys() -> bool {
    !Mutant::SettledWithoutLook.is_active()
}
