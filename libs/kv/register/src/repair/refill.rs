//! Restores one key on a node whose disk was lost, or whose record is [damaged](crate::damage). Each key has its own small state machine.
//!
//! The node's new *floor* is a ballot above any that it can have promised. The job reads the key's other nodes. If a quorum of them holds
//! the same state above that floor, the state was chosen without the node, and is installed on it if it is a primary replica (*home*).
//! Otherwise the others, being a quorum, first *settle* the key: they commit it again at a new ballot. Any state chosen with the lost
//! disk's vote is on at least one of them, and the new ballot supersedes whatever that disk had promised or accepted. The node gives no
//! promise for that ballot, but accepts it, so a fallback node (*spare*) without space only has to promise.
//!
//! While a ring is copying, this covers the keys of the node's future lists too: the lost disk may have voted for them while joint.

pub mod at_rest;
pub mod messages;
pub mod room;

use crate::damage;
use crate::failure::Failure;
use crate::mutants::Mutant;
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
    Installing,
    Checking,
}

/// The extent of a node's loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Loss {
    /// Its disk. It votes on all keys after the refill, so it needs only those that it keeps at rest.
    Disk,
    /// One record. Only a state ends its abstention, so it gets one even as a spare, and a tombstone if the key does not exist.
    Record,
}

/// The refill of one key on one node.
///
/// Done when the node may vote as far as this key is concerned. If that is not certain yet, the job ends with [`Ended::Settle`]: the caller
/// settles the key at a ballot above the node's floor, and runs the job again.
#[derive(Debug, Clone)]
pub struct Refill {
    loss: Loss,
    above: Ballot,
    lists: Lists,
    /// Rank of the node that is being refilled.
    target: usize,
    phase: Phase,
    installed: Ballot,
    exchange: Exchange,
}

impl Refill {
    /// A key with these lists, of a ring that is settled or copying. The node of rank `target` is being filled above `above`.
    #[must_use]
    pub fn new(above: Ballot, lists: Lists, target: usize) -> Self {
        Self {
            loss: Loss::Disk,
            above,
            target,
            phase: Phase::New,
            installed: Ballot::ZERO,
            exchange: Exchange::new(lists.nodes().max(target + 1)),
            lists,
        }
    }

    /// Restores a damaged record, in any phase of the ring. A node outside the lists has the rank after their last.
    #[must_use]
    pub fn of_damaged(above: Ballot, lists: Lists, target: usize) -> Self {
        let above = damage::restore_above(above);
        Self { loss: Loss::Record, ..Self::new(above, lists, target) }
    }

    /// Whether the job has failed because damaged records leave the other nodes without a quorum, even if all silent ones return.
    #[must_use]
    pub fn is_blocked_by_damage(&self) -> bool {
        let others = (0..self.lists.voters()).filter(|rank| *rank != self.target);
        // A silent node counts as a survivor. Otherwise a mere outage would make the refill give up on a key that it can restore later.
        let has_survived = |rank: &usize| !self.exchange.failures[*rank].is_some_and(Failure::is_loss);
        others.clone().any(|rank| self.abstains(rank)) && !self.lists.is_quorum(others.filter(has_survived))
    }

    fn abstains(&self, rank: usize) -> bool {
        self.exchange.failures[rank] == Some(Failure::Damaged)
    }

    /// The accepted ballot that a node reported; none if it failed to respond.
    fn accepted(&self, rank: usize) -> Option<Ballot> {
        match &self.exchange.replies[rank] {
            Some(Reply::Holds(held)) => Some(held.accepted),
            _ => None,
        }
    }

    fn evaluate(&mut self) -> Vec<Action> {
        let is_damage = self.loss == Loss::Record;
        // A record above the floor was stored after the loss, so the node votes on this key already. A node with a damaged record fails
        // every read, so any reply from it shows that the record is restored.
        if self.accepted(self.target).is_some_and(|accepted| is_damage || accepted > self.above) {
            return end(Ended::Done(true));
        }
        let others = || (0..self.lists.voters()).filter(|rank| *rank != self.target);
        let responded = others().filter(|rank| self.accepted(*rank).is_some());
        // A state that was chosen with the lost vote may survive on just one other node, and only a quorum of the others is sure to include
        // it. In a list of two, the others are never a quorum, but every chosen state is on both nodes. So after a lost disk, the replies
        // of all others will do too.
        if !self.lists.is_quorum(responded.clone()) && (is_damage || responded.count() < others().count()) {
            return end(Ended::Done(false));
        }
        let newest = others().filter_map(|rank| self.accepted(rank)).max().unwrap_or_default();
        let exact = others().filter(|rank| self.accepted(*rank) == Some(newest));
        if newest.is_zero() && !is_damage {
            // The others have dropped the key since it was listed. Anything that this node may have held of it is below every node's floor.
            return end(Ended::Done(true));
        }
        // A state up to the floor may be below a promise that the node has forgotten, and one without a quorum may never be chosen.
        // Committing the key again gives a state with neither flaw.
        if newest <= self.above || !self.may_restore_from(exact) {
            return end(Ended::Settle);
        }
        if !self.lists.is_any_home(self.target) && !is_damage {
            // At rest a spare holds nothing of the key.
            return end(Ended::Done(true));
        }
        let Some(state) = others().find_map(|rank| self.state_at(rank, newest)) else {
            return end(Ended::Done(false));
        };
        self.phase = Phase::Installing;
        self.installed = newest;
        let install = Request::Install { ballot: newest, state };
        self.exchange.send([self.target], &install)
    }

    /// Rule: a node that has lost a record is given only a state that a quorum of the key's list holds. Otherwise a half-done put could be
    /// written past the node's promises, and erase a fence.
    fn may_restore_from(&self, holders: impl Iterator<Item = usize> + Clone) -> bool {
        self.lists.is_quorum(holders) || self.loss == Loss::Record && Mutant::RestoredWithoutQuorum.is_active()
    }

    fn evaluate_install(&mut self) -> Vec<Action> {
        // A higher ballot will do too, because a client may have written the key since the install.
        let filled = self.accepted(self.target).is_some_and(|accepted| accepted >= self.installed);
        let ended = match &self.exchange.replies[self.target] {
            Some(_) if filled => Ended::Done(true),
            None => Ended::Done(false),
            // The node's floor has risen meanwhile, because keys that were already refilled have been dropped again. Settling commits the
            // key at a new ballot, above that floor.
            Some(_) => Ended::Settle,
        };
        end(ended)
    }

    fn state_at(&self, rank: usize, ballot: Ballot) -> Option<State> {
        match &self.exchange.replies[rank] {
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
                // The spares are read too, because a write that the lost disk acknowledged may have its only other copy on one of them.
                let ranks = (0..self.exchange.replies.len()).filter(|rank| *rank < voters || *rank == target);
                self.exchange.send(ranks, &Request::Read)
            }
            Phase::Reading => self.evaluate(),
            Phase::Installing if self.loss == Loss::Record => end(match &self.exchange.replies[self.target] {
                // Its floor has risen above the state.
                _ if self.abstains(self.target) => Ended::Settle,
                reply => Ended::Done(*reply == Some(Reply::Installed)),
            }),
            // It may have no room. Committing the key again would not change that.
            Phase::Installing if self.exchange.replies[self.target] != Some(Reply::Installed) => {
                end(Ended::Done(false))
            }
            Phase::Installing => {
                // A node also replies `Installed` when it ignores a state below its floor. So read to check that it was stored.
                self.phase = Phase::Checking;
                self.exchange.send([self.target], &Request::Read)
            }
            Phase::Checking => self.evaluate_install(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::Standing;
    use crate::paxos::acceptor::{Change, decide_as};
    use crate::paxos::ballot::HlcTime;
    use crate::reconfiguration::RingRules;
    use crate::repair::maintenance;
    use crate::state::{Lineage, Record};

    fn ballot(time: u64) -> Ballot {
        Ballot { time: HlcTime::from_bits(time), incarnation: 1 }
    }

    fn accept(time: u64) -> Request {
        let state = State {
            value: Some("1".into()),
            version: ballot(time),
            fence: 0,
            expires_at_ms: None,
            lineage: Lineage::default(),
        };
        Request::Accept { ballot: ballot(time), state, blind: false, reserve: None, hint_for: None }
    }

    struct Node {
        standing: Standing,
        record: Option<Record>,
        damaged_above: Option<Ballot>,
        floor: Ballot,
    }

    impl Node {
        fn serve(&mut self, request: &Request) -> Reply {
            let decision = match self.damaged_above {
                Some(above) => RingRules::default().decide_damaged(self.standing, above, self.floor, request),
                None => decide_as(self.standing, self.record.as_ref(), self.floor, request),
            };
            assert_eq!(crate::mutants::take_violation(), None);
            match decision.change {
                Change::Nothing => {}
                Change::Put(record) => (self.record, self.damaged_above) = (Some(record), None),
                Change::Remove { floor } => (self.record, self.floor) = (None, floor),
            }
            decision.reply
        }
    }

    /// Two voting nodes, and node `target` being filled above ballot 10.
    fn nodes(target: usize) -> Vec<Node> {
        let node = |rank| Node {
            standing: if rank == target { Standing::Filling { above: ballot(10) } } else { Standing::Voting },
            record: None,
            damaged_above: None,
            floor: ballot(10),
        };
        (0..3).map(node).collect()
    }

    fn run(nodes: &mut [Node], target: usize, dead: Option<usize>) -> Ended {
        let machine = Refill::new(ballot(10), Lists::one(2, 3), target);
        maintenance::run(machine, |rank, request| (dead != Some(rank)).then(|| nodes[rank].serve(request)))
    }

    #[test]
    fn a_home_is_given_what_the_others_chose_without_it() {
        let mut nodes = nodes(0);
        assert!(matches!(nodes[0].serve(&Request::Read), Reply::Failed { .. }));
        assert!(matches!(nodes[0].serve(&accept(10)), Reply::Failed { .. }));
        for other in [1, 2] {
            nodes[other].serve(&accept(11));
        }
        assert_eq!(run(&mut nodes, 0, None), Ended::Done(true));
        let record = nodes[0].record.as_ref().unwrap();
        assert_eq!((record.accepted, record.floor), (ballot(11), ballot(10)));
        assert_eq!(nodes[0].serve(&accept(12)), Reply::Accepted { reserved: false }, "it counts for this key now");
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
            assert!(matches!(nodes[0].serve(&request), Reply::Failed { .. }), "{request:?}");
        }
        for home in [0, 1] {
            assert_eq!(nodes[home].serve(&accept(12)), Reply::Accepted { reserved: false });
        }
        assert_eq!(nodes[0].serve(&accept(11)), Reply::Refused { higher: ballot(12) });
        assert_eq!(run(&mut nodes, 0, None), Ended::Done(true), "the spare holds nothing");
    }

    #[test]
    fn what_is_not_chosen_above_the_floor_is_settled_first() {
        let mut nodes = nodes(0);
        nodes[1].floor = Ballot::ZERO;
        nodes[1].serve(&accept(9));
        assert_eq!(run(&mut nodes, 0, None), Ended::Settle, "chosen with the lost disk, perhaps");
        nodes[1].serve(&accept(11));
        assert_eq!(run(&mut nodes, 0, None), Ended::Settle, "only one holds it");
        assert_eq!(nodes[0].record, None);
    }

    #[test]
    fn a_floor_that_was_raised_while_filling_is_passed_by_settling_once_more() {
        let mut nodes = nodes(0);
        for other in [1, 2] {
            nodes[other].serve(&accept(11));
        }
        // Another key was given, deleted, and collected.
        nodes[0].floor = ballot(12);
        assert_eq!(run(&mut nodes, 0, None), Ended::Settle);
        for other in [1, 2] {
            nodes[other].serve(&accept(13));
        }
        assert_eq!(run(&mut nodes, 0, None), Ended::Done(true));
    }

    #[test]
    fn both_others_are_needed() {
        let mut nodes = nodes(0);
        for other in [1, 2] {
            nodes[other].serve(&accept(11));
        }
        assert_eq!(run(&mut nodes, 0, Some(2)), Ended::Done(false));
        assert_eq!(run(&mut nodes, 0, Some(0)), Ended::Done(false), "it was given, but did it arrive?");
    }

    /// Four voting nodes, of which `target` has lost a record up to ballot 20.
    fn damaged(target: usize) -> Vec<Node> {
        let node = |rank| Node {
            standing: Standing::Voting,
            record: None,
            damaged_above: (rank == target).then(|| ballot(20)),
            floor: Ballot::ZERO,
        };
        (0..4).map(node).collect()
    }

    fn restore(nodes: &mut [Node], lists: Lists, target: usize) -> Ended {
        let job = Refill::of_damaged(ballot(20), lists, target);
        maintenance::run(job, |rank, request| Some(nodes[rank].serve(request)))
    }

    #[test]
    fn a_damaged_home_spare_or_stranger_takes_only_what_is_chosen_above_its_promises_and_its_floor() {
        for target in [0, 2, 3] {
            let mut nodes = damaged(target);
            assert_eq!(restore(&mut nodes, Lists::one(2, 3), target), Ended::Settle, "nobody holds it");
            for (time, floor, ended) in [(20, 0, Ended::Settle), (21, 21, Ended::Settle), (22, 21, Ended::Done(true))] {
                nodes[target].floor = ballot(floor);
                for (rank, node) in nodes.iter_mut().enumerate() {
                    assert_eq!(node.serve(&accept(time)).is_abstention(), rank == target);
                }
                assert_eq!(restore(&mut nodes, Lists::one(2, 3), target), ended, "{target} at {time}");
            }
            assert_eq!(nodes[target].record.as_ref().unwrap().accepted, ballot(22));
        }
    }

    #[test]
    fn a_list_of_one_or_two_restores_nothing() {
        for len in [1, 2] {
            let mut nodes = damaged(0);
            nodes[1].serve(&accept(21));
            assert_eq!(restore(&mut nodes, Lists::one(len, len), 0), Ended::Done(false));
            assert!(nodes[0].serve(&Request::Read).is_abstention());
        }
    }

    #[test]
    fn damage_blocks_a_refill_and_silence_only_delays_it() {
        for is_silent in [false, true] {
            let mut nodes = nodes(2);
            nodes[0].damaged_above = Some(ballot(5));
            let mut job = Refill::new(ballot(10), Lists::one(2, 3), 2);
            let serve = |rank: usize, request: &Request| (rank > 0 || !is_silent).then(|| nodes[rank].serve(request));
            assert_eq!(maintenance::run(&mut job, serve), Ended::Done(false));
            assert_eq!(job.is_blocked_by_damage(), !is_silent);
        }
    }

    #[test]
    fn a_spare_needs_nothing() {
        let mut nodes = nodes(2);
        for other in [0, 1] {
            nodes[other].serve(&accept(11));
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
            nodes[other].serve(&accept(11));
        }
        assert_eq!(run(&mut nodes, 0, None), Ended::Done(true));
        let record = nodes[0].record.as_ref().unwrap();
        assert_eq!((record.accepted, record.promised), (ballot(11), Ballot::ZERO));
    }
}
