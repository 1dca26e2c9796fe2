//! Restores one key on a node whose disk was lost. Each key has its own small state machine.
//!
//! The job reads the other nodes of the key's list. If a quorum of them holds the same state, accepted above the node's new floor, then
//! that state was chosen without the node. It is installed on the node if that is a home. Otherwise the key must be settled first, which
//! the others can do alone, as they are a quorum. Any state chosen with the lost disk's vote is on at least one of them, and the new ballot
//! supersedes whatever the lost disk had promised or accepted below the floor. The node gives no promise for that ballot, but accepts it,
//! so a spare without space only has to promise.
//!
//! While a ring is copying, this covers the keys of the node's future lists too: the lost disk may have voted for them while joint.

use crate::paxos::ballot::Ballot;
use crate::paxos::message::{Reply, Request};
use crate::paxos::proposer::Event;
use crate::paxos::quorum::Lists;
use crate::repair::maintenance::{Action, Ended, Exchange, Maintenance, end};
use crate::state::State;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    New,
    Reading,
    Giving,
    Checking,
}

/// The refill of one key on one node.
///
/// Done when the node may vote as far as this key is concerned. If that is not certain yet, the job ends with [`Ended::Settle`]: the caller
/// settles the key at a ballot above the node's floor, and runs the job again.
#[derive(Debug, Clone)]
pub struct Refill {
    above: Ballot,
    lists: Lists,
    /// Rank of the node that is being filled.
    target: usize,
    phase: Phase,
    given: Ballot,
    exchange: Exchange,
}

impl Refill {
    /// A key with a list of `nodes`, the first `homes` of which are homes; the node of rank `target` is being filled above `above`.
    #[must_use]
    pub fn new(above: Ballot, homes: usize, nodes: usize, target: usize) -> Self {
        Self::in_lists(above, Lists::one(homes, nodes), target)
    }

    /// Like [`Self::new`], for the lists of a ring that is settled or copying.
    #[must_use]
    pub fn in_lists(above: Ballot, lists: Lists, target: usize) -> Self {
        Self {
            above,
            target,
            phase: Phase::New,
            given: Ballot::ZERO,
            exchange: Exchange::new(lists.nodes()),
            lists,
        }
    }

    /// The accepted ballot that a node reported; none if it failed to answer.
    fn accepted(&self, rank: usize) -> Option<Ballot> {
        match &self.exchange.answers[rank] {
            Some(Reply::Holds(held)) => Some(held.accepted),
            _ => None,
        }
    }

    fn judge(&mut self) -> Vec<Action> {
        if self.accepted(self.target).is_some_and(|accepted| accepted > self.above) {
            return end(Ended::Done(true));
        }
        let others = || (0..self.lists.voters()).filter(|rank| *rank != self.target);
        let answered = others().filter(|rank| self.accepted(*rank).is_some());
        if !self.lists.is_quorum(answered.clone()) && answered.count() < others().count() {
            return end(Ended::Done(false));
        }
        let newest = others()
            .filter_map(|rank| self.accepted(rank))
            .max()
            .unwrap_or_default();
        let exact = others().filter(|rank| self.accepted(*rank) == Some(newest));
        if newest.is_zero() {
            // The others have dropped the key since it was listed. Anything that this node may have held of it is below every node's floor.
            return end(Ended::Done(true));
        }
        if newest <= self.above || !self.lists.is_quorum(exact) {
            return end(Ended::Settle);
        }
        if !self.lists.is_any_home(self.target) {
            // At rest a spare holds nothing of the key.
            return end(Ended::Done(true));
        }
        let Some(state) = others().find_map(|rank| self.state_at(rank, newest)) else {
            return end(Ended::Done(false));
        };
        self.phase = Phase::Giving;
        self.given = newest;
        let install = Request::Install { ballot: newest, state };
        self.exchange.send([self.target], &install)
    }

    fn judge_gift(&mut self) -> Vec<Action> {
        let filled = self
            .accepted(self.target)
            .is_some_and(|accepted| accepted >= self.given);
        let ended = match &self.exchange.answers[self.target] {
            Some(_) if filled => Ended::Done(true),
            None => Ended::Done(false),
            // The node's floor has risen meanwhile, because keys that were already refilled have been dropped again. Settling commits the
            // key at a new ballot, above that floor.
            Some(_) => Ended::Settle,
        };
        end(ended)
    }

    fn state_at(&self, rank: usize, ballot: Ballot) -> Option<State> {
        match &self.exchange.answers[rank] {
            Some(Reply::Holds(held)) if held.accepted == ballot => held.state.clone(),
            _ => None,
        }
    }
}

impl Maintenance for Refill {
    fn handle(&mut self, event: Event) -> Vec<Action> {
        if !self.exchange.is_completed_by(event) {
            return Vec::new();
        }
        match self.phase {
            Phase::New => {
                self.phase = Phase::Reading;
                let (voters, target) = (self.lists.voters(), self.target);
                let asked = (0..self.lists.nodes()).filter(|rank| *rank < voters || *rank == target);
                self.exchange.send(asked, &Request::Read)
            }
            Phase::Reading => self.judge(),
            Phase::Giving => {
                // A node also replies `Installed` when it ignores a state below its floor. So read to check that it was stored.
                self.phase = Phase::Checking;
                self.exchange.send([self.target], &Request::Read)
            }
            Phase::Checking => self.judge_gift(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::Standing;
    use crate::paxos::acceptor::{Change, decide_as};
    use crate::paxos::ballot::HlcTime;
    use crate::repair::maintenance;
    use crate::state::{Lineage, Record};

    fn ballot(time: u64) -> Ballot {
        Ballot {
            time: HlcTime::from_bits(time),
            incarnation: 1,
        }
    }

    fn accept(time: u64) -> Request {
        let state = State {
            value: Some("1".into()),
            version: ballot(time),
            fence: 0,
            expires_at_ms: None,
            lineage: Lineage::default(),
        };
        Request::Accept {
            ballot: ballot(time),
            state,
            blind: false,
            reserve: None,
            hint_for: None,
        }
    }

    struct Node {
        standing: Standing,
        record: Option<Record>,
        floor: Ballot,
    }

    impl Node {
        fn ask(&mut self, request: &Request) -> Reply {
            let decision = decide_as(self.standing, self.record.as_ref(), self.floor, request);
            match decision.change {
                Change::Nothing => {}
                Change::Put(record) => self.record = Some(record),
                Change::Remove { floor } => (self.record, self.floor) = (None, floor),
            }
            decision.reply
        }
    }

    /// Two voting nodes, and node `target` being filled above ballot 10.
    fn nodes(target: usize) -> Vec<Node> {
        let node = |rank| Node {
            standing: if rank == target {
                Standing::Filling { above: ballot(10) }
            } else {
                Standing::Voting
            },
            record: None,
            floor: ballot(10),
        };
        (0..3).map(node).collect()
    }

    fn run(nodes: &mut [Node], target: usize, dead: Option<usize>) -> Ended {
        let machine = Refill::new(ballot(10), 2, 3, target);
        maintenance::run(machine, |rank, request| {
            (dead != Some(rank)).then(|| nodes[rank].ask(request))
        })
    }

    #[test]
    fn a_home_is_given_what_the_others_chose_without_it() {
        let mut nodes = nodes(0);
        assert!(matches!(nodes[0].ask(&Request::Read), Reply::Failed { .. }));
        assert!(matches!(nodes[0].ask(&accept(10)), Reply::Failed { .. }));
        for other in [1, 2] {
            nodes[other].ask(&accept(11));
        }
        assert_eq!(run(&mut nodes, 0, None), Ended::Done(true));
        let record = nodes[0].record.as_ref().unwrap();
        assert_eq!((record.accepted, record.floor), (ballot(11), ballot(10)));
        assert_eq!(
            nodes[0].ask(&accept(12)),
            Reply::Accepted { reserved: false },
            "it counts for this key now"
        );
        assert_eq!(run(&mut nodes, 0, None), Ended::Done(true), "already there");
    }

    #[test]
    fn a_filling_node_accepts_only_what_the_others_have_prepared_above_its_floor() {
        let mut nodes = nodes(0);
        let mut unprepared = accept(12);
        if let Request::Accept { blind, .. } = &mut unprepared {
            *blind = true;
        }
        for request in [unprepared, accept(10), Request::Prepare { ballot: ballot(12) }] {
            assert!(matches!(nodes[0].ask(&request), Reply::Failed { .. }), "{request:?}");
        }
        for home in [0, 1] {
            assert_eq!(nodes[home].ask(&accept(12)), Reply::Accepted { reserved: false });
        }
        assert_eq!(nodes[0].ask(&accept(11)), Reply::Refused { higher: ballot(12) });
        assert_eq!(run(&mut nodes, 0, None), Ended::Done(true), "the spare holds nothing");
    }

    #[test]
    fn what_is_not_chosen_above_the_floor_is_settled_first() {
        let mut nodes = nodes(0);
        nodes[1].floor = Ballot::ZERO;
        nodes[1].ask(&accept(9));
        assert_eq!(
            run(&mut nodes, 0, None),
            Ended::Settle,
            "chosen with the lost disk, perhaps"
        );
        nodes[1].ask(&accept(11));
        assert_eq!(run(&mut nodes, 0, None), Ended::Settle, "only one holds it");
        assert_eq!(nodes[0].record, None);
    }

    #[test]
    fn a_floor_that_was_raised_while_filling_is_passed_by_settling_once_more() {
        let mut nodes = nodes(0);
        for other in [1, 2] {
            nodes[other].ask(&accept(11));
        }
        // Another key was given, deleted, and collected.
        nodes[0].floor = ballot(12);
        assert_eq!(run(&mut nodes, 0, None), Ended::Settle);
        for other in [1, 2] {
            nodes[other].ask(&accept(13));
        }
        assert_eq!(run(&mut nodes, 0, None), Ended::Done(true));
    }

    #[test]
    fn both_others_are_needed() {
        let mut nodes = nodes(0);
        for other in [1, 2] {
            nodes[other].ask(&accept(11));
        }
        assert_eq!(run(&mut nodes, 0, Some(2)), Ended::Done(false));
        assert_eq!(
            run(&mut nodes, 0, Some(0)),
            Ended::Done(false),
            "it was given, but did it arrive?"
        );
    }

    #[test]
    fn a_spare_needs_nothing() {
        let mut nodes = nodes(2);
        for other in [0, 1] {
            nodes[other].ask(&accept(11));
        }
        assert_eq!(run(&mut nodes, 2, None), Ended::Done(true));
        assert_eq!(nodes[2].record, None);
    }

    #[test]
    fn an_old_record_of_a_disk_that_went_back_is_replaced_and_its_promise_forgotten() {
        let mut nodes = nodes(0);
        let mut old = Record::empty(Ballot::ZERO);
        (old.promised, old.accepted) = (ballot(8), ballot(7));
        nodes[0].record = Some(old);
        for other in [1, 2] {
            nodes[other].ask(&accept(11));
        }
        assert_eq!(run(&mut nodes, 0, None), Ended::Done(true));
        let record = nodes[0].record.as_ref().unwrap();
        assert_eq!((record.accepted, record.promised), (ballot(11), Ballot::ZERO));
    }
}
