//! A violated invariant fails one operation, with an outcome that is true to what was sent.

use super::*;
use crate::invariant::VIOLATED;
use crate::mutants::{Mutant, inject, set_invariant_checks, take_violation};
use crate::paxos::proposer::operation::Basis;

fn holding_1() -> Cluster {
    let mut cluster = Cluster::new();
    cluster.run(&mut coordinator(1), put("1"), never(1));
    cluster
}

fn assert_failed_without_effect(outcome: &Outcome, invariant: &str) {
    assert!(matches!(outcome, Outcome::Unavailable { reason, .. } if reason.starts_with(VIOLATED)), "{outcome:?}");
    assert!(take_violation().unwrap().contains(invariant), "{outcome:?}");
}

#[test]
fn before_an_accept_nothing_is_stored_and_the_next_request_succeeds() {
    let (mut cluster, mut proposer) = (holding_1(), coordinator(2));
    cluster.fate = Box::new(|_, _| Fate::ImpossiblePromise);
    assert_failed_without_effect(&cluster.run(&mut proposer, cas(1.into(), "2"), never(2)), "newer than");
    assert_eq!([cluster.value(0), cluster.value(1)], [Some("1"); 2]);
    cluster.fate = Box::new(|_, _| Fate::Arrives);
    let outcome = cluster.run(&mut proposer, cas(1.into(), "2"), never(3));
    assert!(matches!(answer(outcome), Answer::Swapped { .. }));
}

#[test]
fn after_an_accept_the_outcome_is_unknown() {
    let mut cluster = holding_1();
    cluster.fate = Box::new(|rank, request| match (rank, request) {
        (0, _) => Fate::ImpossiblePromise,
        (_, Request::Accept { .. }) => Fate::Fails,
        _ => Fate::Arrives,
    });
    let outcome = cluster.run(&mut coordinator(2), put("2"), never(2));
    assert!(matches!(&outcome, Outcome::Unknown { reason } if reason.contains(VIOLATED)), "{outcome:?}");
    assert!(take_violation().is_some());
    assert_eq!([cluster.value(0), cluster.value(1)], [Some("2"), Some("1")]);
}

#[test]
fn a_state_without_a_quorum_is_neither_returned_nor_installed() {
    let mut cluster = holding_1();
    cluster.nodes[1].0 = None;
    inject(Some(Mutant::NoWriteBack));
    set_invariant_checks(true);
    assert_failed_without_effect(&cluster.run(&mut coordinator(2), Command::Get, never(2)), "quorum holds");
    assert_eq!(cluster.nodes[1].0, None);
    inject(None);
}

#[test]
fn an_accept_without_the_promises_that_it_needs_is_a_violation() {
    let list = |nodes| crate::paxos::quorum::List { nodes, homes: HOMES };
    let (lists, _) = crate::Lists::joint(list(&[0, 1, 2]), list(&[0, 2, 1]));
    let members = Members { lists, ..Cluster::members() };
    let operation = Operation::new(key(), put("1"), never(1), Consistency::Quorum, members, true);
    for (basis, invariant) in [(Basis::Nothing, "follows a prepare"), (Basis::Promises, "has promised")] {
        assert!(operation.check_proposal(Ballot::ZERO, basis).is_err());
        assert!(take_violation().unwrap().contains(invariant));
    }
}
