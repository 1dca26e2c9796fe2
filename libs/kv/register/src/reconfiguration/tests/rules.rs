//! The acceptor rules that a document adds, and the handling of copies.

use super::{Node, accept, ballot, copy, prepare, state};
use crate::membership::Standing;
use crate::paxos::ballot::Ballot;
use crate::paxos::message::{Reply, Request};
use crate::reconfiguration::{RingRules, Stage};
use crate::state::State;

const ACCEPTED: Reply = Reply::Accepted { reserved: false };

fn rejected(time: u64) -> Reply {
    Reply::Refused { higher: ballot(time) }
}

fn install(time: u64) -> Request {
    Request::Install { ballot: ballot(time), state: state(time) }
}

/// Brings the node under a new ring with bar 50 and floor 30.
fn settle(node: &mut Node) {
    node.rules = RingRules { stage: Stage::Settled, bar: ballot(50), floor: ballot(30) };
    node.floor = node.floor.max(ballot(30));
}

#[test]
fn no_prepare_and_no_accept_passes_at_or_below_the_bar() {
    for holds in [false, true] {
        let mut node = Node::new(Stage::Joint);
        if holds {
            node.serve(&accept(10));
        }
        settle(&mut node);
        let before = node.clone();
        for request in [prepare(5), prepare(40), prepare(50), accept(5), accept(40), accept(50)] {
            assert_eq!(node.serve(&request), rejected(50), "{request:?}");
        }
        assert_eq!(node, before);
        assert_eq!(node.clone().serve(&accept(51)), ACCEPTED);
        assert_eq!(node.held(&prepare(60)).promised, ballot(60));
        assert_eq!(node.serve(&prepare(40)), rejected(60), "the higher of both is told");
    }
}

#[test]
fn a_repeated_accept_and_a_chosen_state_pass_the_bar() {
    let mut node = Node::new(Stage::Joint);
    node.serve(&accept(10));
    settle(&mut node);
    assert_eq!(node.serve(&accept(10)), ACCEPTED);
    assert_eq!((node.serve(&install(40)), node.accepted()), (Reply::Installed, 40));
}

#[test]
fn a_promise_made_while_joint_reports_the_floor_of_the_document_afterwards() {
    let mut node = Node::new(Stage::Joint);
    assert_eq!(node.held(&prepare(40)).floor, Ballot::ZERO);
    settle(&mut node);
    for request in [Request::Read, Request::ReadDigest, prepare(60)] {
        assert_eq!(node.held(&request).floor, ballot(30), "{request:?}");
    }
    node.serve(&accept(60));
    assert_eq!(node.held(&Request::Read).floor, Ballot::ZERO, "a state speaks for itself");
}

#[test]
fn records_are_dropped_only_while_the_ring_is_settled() {
    let ballot = ballot(10);
    let delete = Request::Accept {
        ballot,
        state: State { value: None, ..state(10) },
        blind: true,
        reserve: None,
        hint_for: None,
    };
    let cases = [
        (Some(&delete), Request::Forget { ballot }),
        (Some(&delete), Request::Collect { ballot }),
        (None, Request::Retire { ballot }),
    ];
    for (write, request) in cases {
        for stage in [Stage::Settled, Stage::Copying, Stage::Joint] {
            let mut node = Node::new(stage);
            if let Some(write) = write {
                node.serve(write);
            }
            let before = node.clone();
            let reply = node.serve(&request);
            if stage == Stage::Settled {
                assert_eq!((node.record, node.floor), (None, ballot), "{request:?}");
            } else {
                assert!(matches!(reply, Reply::Failed { .. }), "{request:?} while {stage:?}");
                assert_eq!(node, before);
            }
        }
    }
}

#[test]
fn copies_are_taken_only_while_the_ring_changes() {
    for (stage, accepted) in [(Stage::Settled, 0), (Stage::Copying, 10), (Stage::Joint, 10)] {
        let mut node = Node::new(stage);
        let has_failed = matches!(node.serve(&copy(10)), Reply::Failed { .. });
        assert_eq!((node.accepted(), has_failed), (accepted, accepted == 0), "{stage:?}");
    }
}

#[test]
fn a_copy_passes_the_floor_and_keeps_the_promise_that_it_stands_for() {
    let mut node = Node::new(Stage::Settled);
    node.serve(&accept(5));
    node.serve(&prepare(20));
    node.serve(&Request::Forget { ballot: ballot(5) });
    node.rules.stage = Stage::Copying;
    assert_eq!((node.serve(&install(10)), node.accepted()), (Reply::Installed, 0));
    assert_eq!((node.serve(&copy(10)), node.accepted()), (Reply::Installed, 10));
    assert_eq!(node.serve(&accept(15)), rejected(20));
    assert_eq!(node.serve(&prepare(20)), rejected(20));
}

#[test]
fn a_copy_passes_a_promise_and_the_bar_and_leaves_both_standing() {
    let mut node = Node::new(Stage::Joint);
    settle(&mut node);
    node.rules.stage = Stage::Copying;
    node.serve(&prepare(60));
    assert_eq!((node.serve(&copy(10)), node.accepted()), (Reply::Installed, 10));
    assert_eq!(node.serve(&accept(55)), rejected(60));
}

#[test]
fn a_copy_replaces_only_what_is_older_and_is_no_hint() {
    let mut node = Node::new(Stage::Copying);
    node.serve(&accept(10));
    node.record.as_mut().unwrap().hint_for = Some("a".into());
    let before = node.clone();
    assert_eq!([node.serve(&copy(9)), node.serve(&copy(10))], [Reply::Installed, Reply::Installed]);
    let other_state = Request::Copy { ballot: ballot(10), state: state(11) };
    assert_eq!(node.serve(&other_state), Reply::Corrupt { ballot: ballot(10) });
    assert_eq!(node, before);
    node.serve(&copy(11));
    let record = node.record.unwrap();
    assert_eq!((record.state, record.hint_for), (Some(state(11)), None));
}

#[test]
fn a_node_that_does_not_vote_takes_only_a_copy_from_after_its_refill_began() {
    let filling = Standing::Filling { above: ballot(10) };
    for (standing, time, accepted) in
        [(Standing::Blank, 11, 0), (Standing::Returned, 11, 0), (filling, 10, 0), (filling, 11, 11)]
    {
        let mut node = Node::new(Stage::Copying);
        node.standing = standing;
        node.rules.bar = ballot(5);
        assert!(matches!(node.serve(&prepare(1)), Reply::Failed { .. }), "not a refusal");
        node.serve(&copy(time));
        assert_eq!(node.accepted(), accepted, "{standing:?}, copy at {time}");
    }
}
