//! Garbage collection of tombstones. Each key has its own small state machine.
//!
//! A delete writes a *tombstone*, a state without a value, which wins over the copies on replicas that missed the delete.
//!
//! Dropping a tombstone on only some nodes would let an older copy come back, so there are two steps. First, every node must hold exactly
//! the tombstone, or permanently reject everything up to it ([`Request::Retire`]). Then each drops it and raises its *floor*, the ballot up
//! to which it rejects writes to keys without a record ([`Request::Collect`]). Every step may be lost, repeated or interrupted: a node that
//! has dropped it rejects older states, and one that has not is visited again.

use crate::mutants::Mutant;
use crate::paxos::ballot::Ballot;
use crate::paxos::message::{Reply, Request, Retired};
use crate::paxos::proposer::Event;
use crate::repair::maintenance::{Action, Ended, Exchange, Maintenance, end};
use crate::state::{Key, State};

/// `Retire` is sent twice: before and after the lagging nodes are sent the tombstone.
const MAX_CHECKS: u32 = 2;

/// Whether a state accepted at `accepted` may be collected: a tombstone whose fence need not be remembered.
///
/// A lock's fences grow with the clock (never below the milliseconds of the acquisition's ballot), and every later ballot is above the
/// tombstone's, so a lock's fence may be forgotten once the tombstone's ballot is past it. Fences of data are the clients' own numbers:
/// a tombstone that knows one is kept.
#[must_use]
pub fn may_be_collected(key: &Key, accepted: Ballot, state: &State) -> bool {
    let fence_forgettable = state.fence == 0 || !key.is_data() && state.fence < accepted.time.unix_ms();
    state.is_tombstone() && fence_forgettable
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    New,
    Retiring,
    Writing,
    Collecting,
}

/// The collection of one tombstone.
///
/// Done when every node has dropped it. The job ends with [`Ended::Settle`] when no quorum holds the tombstone (any more). Settling commits
/// it at a new ballot, and the next collection finds that one.
#[derive(Debug, Clone)]
pub struct CollectTombstone {
    ballot: Ballot,
    state: State,
    nodes: usize,
    phase: Phase,
    checks: u32,
    exchange: Exchange,
}

impl CollectTombstone {
    /// A tombstone that some node of a list of `nodes` holds. See [`may_be_collected`].
    #[must_use]
    pub fn new(ballot: Ballot, state: State, nodes: usize) -> Self {
        Self { ballot, state, nodes, phase: Phase::New, checks: 0, exchange: Exchange::new(nodes) }
    }

    fn retire(&mut self) -> Vec<Action> {
        self.checks += 1;
        self.phase = Phase::Retiring;
        self.exchange.send(0..self.nodes, &Request::Retire { ballot: self.ballot })
    }

    fn evaluate(&mut self) -> Vec<Action> {
        let ranks_with = |wanted: Retired| {
            let replies = self.exchange.replies.iter().enumerate();
            let ranks = replies.filter(move |(_, reply)| **reply == Some(Reply::Retired(wanted)));
            ranks.map(|(rank, _)| rank).collect::<Vec<_>>()
        };
        let (holds, rejects, older) =
            (ranks_with(Retired::Holds).len(), ranks_with(Retired::Refuses).len(), ranks_with(Retired::Older));
        if !all_nodes_agree(holds + rejects + older.len(), self.nodes) || !ranks_with(Retired::Newer).is_empty() {
            // A node is down, or holds something newer.
            return end(Ended::Done(false));
        }
        if !is_tombstone_chosen(holds, self.nodes) {
            return end(Ended::Settle);
        }
        if all_nodes_agree(holds + rejects, self.nodes) {
            self.phase = Phase::Collecting;
            let collect = Request::Collect { ballot: self.ballot };
            return self.exchange.send(0..self.nodes, &collect);
        }
        if self.checks >= MAX_CHECKS {
            // A node was sent the tombstone but did not store it, because its floor is above the tombstone's ballot.
            return end(Ended::Settle);
        }
        self.phase = Phase::Writing;
        let request = Request::Install { ballot: self.ballot, state: self.state.clone() };
        self.exchange.send(older, &request)
    }
}

impl Maintenance for CollectTombstone {
    fn handle(&mut self, event: Event) -> Vec<Action> {
        if !self.exchange.is_completed_by(event) {
            return Vec::new();
        }
        match self.phase {
            Phase::New | Phase::Writing => self.retire(),
            Phase::Retiring => self.evaluate(),
            Phase::Collecting => {
                let is_gone = |reply: &Option<Reply>| *reply == Some(Reply::Forgotten);
                end(Ended::Done(self.exchange.replies.iter().all(is_gone)))
            }
        }
    }
}

/// Rule: a tombstone is dropped only when every node of the key's list has agreed, not just a quorum. Otherwise a node that missed the
/// delete would bring the old value back.
fn all_nodes_agree(agreeing: usize, nodes: usize) -> bool {
    agreeing == nodes || agreeing > nodes / 2 && Mutant::CollectedEarly.is_active()
}

/// Rule: only a tombstone that a quorum holds is collected. Otherwise collection, which writes the tombstone past the nodes' promises,
/// could complete an unfinished delete unseen by a CAS that holds those promises.
fn is_tombstone_chosen(holders: usize, nodes: usize) -> bool {
    holders > nodes / 2 || Mutant::CollectedUnchosen.is_active()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::paxos::acceptor::{Change, decide};
    use crate::paxos::ballot::HlcTime;
    use crate::repair::maintenance;
    use crate::state::{Lineage, Record};

    fn ballot(time: u64) -> Ballot {
        Ballot { time: HlcTime::from_bits(time), incarnation: 1 }
    }

    fn state(time: u64, value: Option<&str>) -> State {
        State {
            value: value.map(Into::into),
            version: ballot(time),
            fence: 0,
            expires_at_ms: None,
            lineage: Lineage::default(),
        }
    }

    fn accept(time: u64, value: Option<&str>) -> Request {
        Request::Accept { ballot: ballot(time), state: state(time, value), blind: false, reserve: None, hint_for: None }
    }

    type Node = (Option<Record>, Ballot);

    fn serve(node: &mut Node, request: &Request) -> Reply {
        let decision = decide(node.0.as_ref(), node.1, request);
        assert_eq!(crate::mutants::take_violation(), None);
        match decision.change {
            Change::Nothing => {}
            Change::Put(record) => node.0 = Some(record),
            Change::Remove { floor } => *node = (None, floor),
        }
        decision.reply
    }

    /// Collects the tombstone of ballot 5; the requests that `lost` says are lost.
    fn run(nodes: &mut [Node; 3], lost: impl Fn(usize, &Request) -> bool) -> Ended {
        let machine = CollectTombstone::new(ballot(5), state(5, None), 3);
        maintenance::run(machine, |rank, request| (!lost(rank, request)).then(|| serve(&mut nodes[rank], request)))
    }

    fn deleted() -> [Node; 3] {
        let mut nodes: [Node; 3] = Default::default();
        for home in [0, 1] {
            serve(&mut nodes[home], &accept(3, Some("1")));
            serve(&mut nodes[home], &accept(5, None));
        }
        nodes
    }

    #[test]
    fn a_tombstone_leaves_all_nodes_and_nothing_older_comes_back() {
        let mut nodes = deleted();
        assert_eq!(run(&mut nodes, |_, _| false), Ended::Done(true));
        for node in &mut nodes {
            assert_eq!(*node, (None, ballot(5)));
            assert_eq!(serve(node, &accept(4, Some("2"))), Reply::Refused { higher: ballot(5) });
            serve(node, &Request::Install { ballot: ballot(5), state: state(5, Some("2")) });
            assert_eq!(node.0, None);
        }
    }

    #[test]
    fn one_that_lags_is_given_the_tombstone_first() {
        let mut nodes = deleted();
        serve(&mut nodes[2], &accept(5, None));
        nodes[1] = Default::default();
        serve(&mut nodes[1], &accept(3, Some("1")));
        assert_eq!(run(&mut nodes, |_, _| false), Ended::Done(true));
        assert_eq!(nodes[1], (None, ballot(5)));
    }

    #[test]
    fn nothing_is_dropped_while_anybody_is_away_or_ahead() {
        let mut nodes = deleted();
        assert_eq!(run(&mut nodes, |rank, _| rank == 2), Ended::Done(false));
        assert!(nodes[0].0.is_some());
        serve(&mut nodes[1], &accept(7, Some("2")));
        assert_eq!(run(&mut nodes, |_, _| false), Ended::Done(false));
        assert!(nodes[0].0.is_some());
    }

    #[test]
    fn a_promise_does_not_let_an_install_pass_the_tombstone() {
        let mut nodes = deleted();
        serve(&mut nodes[2], &Request::Prepare { ballot: ballot(9) });
        assert_eq!(run(&mut nodes, |_, _| false), Ended::Done(true));
        let late = Request::Install { ballot: ballot(3), state: state(3, Some("1")) };
        serve(&mut nodes[2], &late);
        let record = nodes[2].0.clone().unwrap();
        assert_eq!((record.accepted, record.promised, record.floor), (Ballot::ZERO, ballot(9), ballot(5)));
    }

    #[test]
    fn what_a_cut_off_collection_left_is_settled() {
        let mut nodes = deleted();
        let cut_off = |rank: usize, request: &Request| rank == 0 && matches!(request, Request::Collect { .. });
        assert_eq!(run(&mut nodes, cut_off), Ended::Done(false));
        assert!(nodes[0].0.is_some() && nodes[1].0.is_none());
        assert_eq!(run(&mut nodes, |_, _| false), Ended::Settle);
        assert!(nodes[0].0.is_some(), "a lone tombstone may never have been chosen");
    }

    #[test]
    fn mere_promises_are_dropped_alone() {
        let mut node: Node = Default::default();
        serve(&mut node, &Request::Prepare { ballot: ballot(4) });
        serve(&mut node, &Request::Collect { ballot: ballot(3) });
        assert!(node.0.is_some());
        serve(&mut node, &Request::Collect { ballot: ballot(4) });
        assert_eq!(node, (None, ballot(4)));
    }

    #[test]
    fn fences_that_must_be_remembered_keep_their_tombstone() {
        let at = |ms| Ballot { time: HlcTime::from_unix_ms(ms), incarnation: 1 };
        let (data, lock) = (Key::data("a"), Key::lock("a"));
        let fenced = |fence| State { fence, ..state(5, None) };
        assert!(may_be_collected(&data, at(100), &fenced(0)));
        assert!(!may_be_collected(&data, at(100), &fenced(1)));
        assert!(may_be_collected(&lock, at(100), &fenced(99)));
        assert!(!may_be_collected(&lock, at(100), &fenced(100)));
        assert!(!may_be_collected(&data, at(100), &state(5, Some("1"))));
    }
}
