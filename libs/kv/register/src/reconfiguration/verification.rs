//! Verification of the keys while both rings vote: what has to be seen before the old ring may go.
//!
//! A list that changes has passed when the verification [covers](Verification::covers) it, and each of its keys is either
//! [alike](Verification::is_alike) on a quorum or was [carried over](Verification::is_carried_by) by an operation. Keys are compared in
//! bulk: equal roots or leaves of the hash tree stand for all keys below them. All of this has to be asked under one joint document, and
//! only the answers of voting nodes count.

use std::collections::BTreeSet;

use crate::command::Answer;
use crate::membership::{NodeStatus, Standing};
use crate::mutants::Mutant;
use crate::paxos::ballot::{Ballot, HlcTime};
use crate::paxos::proposer::Outcome;
use crate::paxos::quorum::Lists;

/// The clocks and floors that the nodes have shown under one joint document.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Verification {
    heard: BTreeSet<usize>,
    clock: HlcTime,
    floor: Ballot,
}

impl Verification {
    /// Takes note of a node's status and of the clock in the same answer. `node` is the caller's number for it.
    pub fn hear(&mut self, node: usize, clock: HlcTime, status: &NodeStatus) {
        if status.standing == Standing::Voting {
            self.heard.insert(node);
            self.clock = self.clock.max(clock);
            self.floor = self.floor.max(status.floor);
        }
    }

    /// Whether a majority of both lists was heard. `nodes` are their numbers by rank.
    #[must_use]
    pub fn covers(&self, lists: &Lists, nodes: &[usize]) -> bool {
        lists.is_quorum((0..nodes.len()).filter(|rank| self.heard.contains(&nodes[*rank])))
    }

    /// Whether a majority of both lists was heard and shows the same. `shown` gives a node's root, leaf or accepted ballot (zero for
    /// nothing), or none if the node did not answer.
    #[must_use]
    pub fn is_alike<T: PartialEq>(&self, lists: &Lists, nodes: &[usize], shown: impl Fn(usize) -> Option<T>) -> bool {
        if Mutant::SettledWithoutLook.is_active() {
            return self.covers(lists, nodes);
        }
        let shown = |node: &usize| self.heard.contains(node).then(|| shown(*node)).flatten();
        let by_rank: Vec<Option<T>> = nodes.iter().map(shown).collect();
        let has_quorum =
            |one: &T| lists.is_quorum((0..nodes.len()).filter(|rank| by_rank[*rank].as_ref() == Some(one)));
        by_rank.iter().flatten().any(has_quorum)
    }

    /// Whether a linearizable get with this outcome has brought its key to both quorums. If not, the key has to be
    /// [settled](crate::paxos::proposer::Operation::settle), and any answer to that will do. A get that finds nothing writes nothing, and
    /// it may rest on floors that the verification has not heard.
    #[must_use]
    pub const fn is_carried_by(get: &Outcome) -> bool {
        matches!(
            get,
            Outcome::Answered {
                answer: Answer::Value { .. },
                ..
            }
        )
    }

    /// A ballot above every promise that a heard node gave before it took the joint document.
    pub(super) fn bar(&self) -> Ballot {
        if Mutant::PromisesLeftBehind.is_active() {
            return Ballot::ZERO;
        }
        Ballot {
            time: self.clock,
            incarnation: u64::MAX,
        }
    }

    pub(super) fn floor(&self) -> Ballot {
        if Mutant::FloorLeftBehind.is_active() {
            return Ballot::ZERO;
        }
        self.floor
    }
}
