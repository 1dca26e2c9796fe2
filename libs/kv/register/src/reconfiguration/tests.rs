//! Documents, adoption, the rules for nodes, the copy of one key, and the verification. This file has what their tests share.

mod adoption;
mod copy;
mod document;
mod proposal;
mod rules;
mod verification;
mod zones;

use super::{Document, Layout, Member, RingRules, Stage, Verification};
use crate::membership::{Epoch, NodeStatus, ObservedNode, Standing};
use crate::paxos::acceptor::Change;
use crate::paxos::ballot::{Ballot, HlcTime};
use crate::paxos::message::{Held, Reply, Request};
use crate::paxos::quorum::List;
use crate::state::{Lineage, Record, State};

const ORIGIN: Epoch = Epoch(7);

fn ballot(time: u64) -> Ballot {
    Ballot { time: HlcTime::from_bits(time), incarnation: 1 }
}

/// The state that belongs to the ballot of this time.
fn state(time: u64) -> State {
    State {
        value: Some(time.to_string().into()),
        version: ballot(time),
        fence: 0,
        expires_at_ms: None,
        lineage: Lineage::default(),
    }
}

fn prepare(time: u64) -> Request {
    Request::Prepare { ballot: ballot(time) }
}

fn accept(time: u64) -> Request {
    Request::Accept { ballot: ballot(time), state: state(time), blind: false, reserve: None, hint_for: None }
}

fn copy(time: u64) -> Request {
    Request::Copy { ballot: ballot(time), state: state(time) }
}

/// A list with two homes.
fn list(nodes: &[usize]) -> List<'_, usize> {
    List { nodes, homes: 2 }
}

/// A ring with two copies, whose nodes are named by these letters.
fn layout(names: &str) -> Layout {
    let member = |name: char| Member {
        name: name.to_string().into(),
        url: format!("http://{name}").into(),
        seat: name.to_string().into(),
    };
    Layout { nodes: names.chars().map(member).collect(), rf: 2 }
}

/// A node that has never voted. Its incarnation is the code of its letter.
fn blank(name: char) -> NodeStatus {
    NodeStatus { incarnation: name.into(), ..NodeStatus::default() }
}

/// A node that was admitted under document 1.
fn voting(name: char) -> NodeStatus {
    NodeStatus { generation: 1, standing: Standing::Voting, epoch: Some(ORIGIN), commit: 5, ..blank(name) }
}

fn seen(name: char, status: NodeStatus) -> ObservedNode {
    ObservedNode { name: name.to_string().into(), status: Some(status) }
}

/// The nodes `a` to `f`: those of the document's ring vote, and the others are new.
fn all_well(document: &Document) -> Vec<ObservedNode> {
    let status = |name: char| match document.ring.member(&name.to_string()) {
        Some(_) => voting(name),
        None => blank(name),
    };
    ('a'..='f').map(|name| seen(name, status(name))).collect()
}

/// Document 1, with the nodes `a`, `b` and `c`.
fn first() -> Document {
    Document::first(layout("abc"), ORIGIN)
}

fn begun(from: &Document, names: &str) -> Document {
    from.begin_change(layout(names), &all_well(from), 1_000).unwrap()
}

/// A verification that has observed this clock and this floor.
fn verification_at(clock: u64, floor: u64) -> Verification {
    let status = NodeStatus { floor: ballot(floor), ..voting('a') };
    let mut verification = Verification::default();
    verification.observe(0, HlcTime::from_bits(clock), &status);
    verification
}

/// The copying, the joint and the settled document of a change.
fn change(from: &Document, names: &str) -> [Document; 3] {
    let copying = begun(from, names);
    let joint = copying.join().unwrap();
    let settled = joint.complete(&verification_at(50, 30)).unwrap();
    [copying, joint, settled]
}

/// A node with one key.
#[derive(Debug, Clone, PartialEq)]
struct Node {
    rules: RingRules,
    standing: Standing,
    record: Option<Record>,
    floor: Ballot,
}

impl Node {
    fn new(stage: Stage) -> Self {
        Self {
            rules: RingRules { stage, ..RingRules::default() },
            standing: Standing::Voting,
            record: None,
            floor: Ballot::ZERO,
        }
    }

    fn serve(&mut self, request: &Request) -> Reply {
        let decision = self.rules.decide(self.standing, self.record.as_ref(), self.floor, request);
        assert_eq!(crate::mutants::take_violation(), None);
        match decision.change {
            Change::Nothing => {}
            Change::Put(record) => self.record = Some(record),
            Change::Remove { floor } => (self.record, self.floor) = (None, floor),
        }
        decision.reply
    }

    fn held(&mut self, request: &Request) -> Held {
        match self.serve(request) {
            Reply::Holds(held) | Reply::Promised(held) => held,
            other => panic!("{other:?}"),
        }
    }

    /// The time of the accepted ballot; 0 for none.
    fn accepted(&self) -> u64 {
        self.record.as_ref().map_or(0, |record| record.accepted.time.to_bits())
    }
}
