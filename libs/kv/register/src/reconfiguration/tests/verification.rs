//! The verification, while the lists 0, 1, 2 and 3, 4, 2 both vote. A node's number is not its rank.

use super::{ballot, list, voting};
use crate::command::Answer;
use crate::membership::{NodeStatus, Standing};
use crate::paxos::ballot::{Ballot, HlcTime};
use crate::paxos::proposer::Outcome;
use crate::paxos::quorum::Lists;
use crate::reconfiguration::Verification;

fn joint() -> (Lists, Vec<usize>) {
    Lists::joint(list(&[0, 1, 2]), list(&[3, 4, 2]))
}

fn observing(nodes: &[usize]) -> Verification {
    let mut verification = Verification::default();
    for node in nodes {
        verification.observe(*node, HlcTime::ZERO, &voting('a'));
    }
    verification
}

#[test]
fn a_list_is_covered_by_a_majority_of_the_old_nodes_and_one_of_the_new() {
    let (lists, nodes) = joint();
    let covers = |reported: &[usize]| observing(reported).covers(&lists, &nodes);
    assert!(covers(&[0, 1, 3, 4]) && covers(&[0, 2, 4]));
    assert!(!covers(&[0, 1, 2]) && !covers(&[2, 3, 4]) && !covers(&[0, 0, 3, 3, 7]));
}

#[test]
fn a_key_is_alike_if_both_majorities_were_observed_and_show_the_same() {
    let (lists, nodes) = joint();
    // One character per node; a dash did not respond.
    let quorums_agree = |reported: &[usize], shown: &str| {
        let shown = |node| shown.chars().nth(node).filter(|shown| *shown != '-');
        observing(reported).quorums_agree(&lists, &nodes, shown)
    };
    let all = [0, 1, 2, 3, 4];
    assert!(quorums_agree(&all, "aa0aa") && quorums_agree(&all, "aba-a") && quorums_agree(&all, "00b00"));
    assert!(!quorums_agree(&all, "aa0a0"), "only one new node has it");
    assert!(!quorums_agree(&all, "aa0bb"), "each list agrees with itself only");
    assert!(!quorums_agree(&all, "-----"), "silence is not sameness");
    assert!(!quorums_agree(&[0, 1, 2, 3], "aa0aa"), "the clock of node 4 is not known");
}

#[test]
fn bar_and_floor_are_the_highest_that_voting_nodes_have_shown() {
    let mut verification = Verification::default();
    let mut observe = |node, clock, floor, standing| {
        let status = NodeStatus { floor: ballot(floor), standing, ..voting('a') };
        verification.observe(node, HlcTime::from_bits(clock), &status);
    };
    observe(0, 50, 10, Standing::Voting);
    observe(2, 40, 30, Standing::Voting);
    for standing in [Standing::Blank, Standing::Returned, Standing::Filling { above: ballot(1) }] {
        observe(3, 99, 99, standing);
    }
    let (lists, nodes) = joint();
    assert!(!verification.covers(&lists, &nodes));
    assert_eq!(verification.floor(), ballot(30));
    let of_any_coordinator = Ballot { incarnation: u64::MAX, ..ballot(50) };
    assert!((of_any_coordinator..ballot(51)).contains(&verification.bar()));
}

#[test]
fn only_a_get_that_found_a_value_has_carried_its_key() {
    let answered = |answer| Outcome::Answered { answer, copies: 4 };
    let value = Answer::Value { value: "1".into(), version: ballot(1) };
    assert!(Verification::is_carried_by(&answered(value)));
    assert!(!Verification::is_carried_by(&answered(Answer::Absent)));
    assert!(!Verification::is_carried_by(&Outcome::Unknown { reason: String::new() }));
}
