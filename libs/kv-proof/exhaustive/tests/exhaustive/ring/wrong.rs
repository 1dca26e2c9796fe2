//! Wrong ways to change a ring. `--nocapture` shows how each goes wrong.

use std::time::Instant;

use exhaustive::{Chore, Configuration, FIRST_LIST, Mistake, NODES, RingChange, RingStep, Verb, explore, explore_with};
use register::mutants::Mutant;

use super::{COPYING, JOINT, NEW, NEW_HOMES, OLD, RENEWED, SHIFTED, bounds};
use crate::plans::{HELD, HINTED, sequential};

const MOST_STATES: u64 = 1_500_000;

/// With the mistake, clients must see a history that is not linearizable. Without it, the whole configuration must be right.
#[expect(clippy::print_stdout, reason = "the test harness captures it")]
fn finds(mistake: impl Into<Mistake>, plan: &Configuration) {
    let (mistake, begun) = (mistake.into(), Instant::now());
    let mut seen = plan.clone();
    seen.judge_nodes = false;
    let wrong = explore_with(&seen, Some(mistake), MOST_STATES);
    let found =
        wrong.wrong.unwrap_or_else(|| panic!("{mistake:?} is not found among {} states of {plan}", wrong.states));
    assert!(found.wrong.contains("not linearizable"), "{found}");
    let right = explore(plan, None, MOST_STATES);
    if let Some(wrong) = right.wrong {
        panic!("{plan}\n{wrong}");
    }
    println!(
        "{found}\n| {mistake:?} | {plan} | {} | {} | {} | {:.1} |",
        found.steps.len(),
        wrong.states,
        right.states,
        begun.elapsed().as_secs_f64()
    );
    assert!(right.complete, "{plan}: more than {MOST_STATES} states");
}

/// A whole change, at the start of which the key is copied.
fn copied(list: [usize; NODES]) -> RingChange {
    RingChange::to(list).starting_under(COPYING).lazily()
}

/// A swap by a fast clock reaches only the spare. It surfaces after another swap of the same value in the new ring.
#[test]
fn promises_that_are_left_behind() {
    let mut plan = sequential(&[Verb::Cas(Some(1), 10), Verb::Cas(Some(1), 11), Verb::Get], bounds(2, 2));
    plan.clocks_ahead_ms[0] = 50;
    let plan = plan.starting(HELD).changing(copied(NEW_HOMES), &[COPYING, NEW, NEW]);
    finds(Mutant::PromisesLeftBehind, &plan);
}

#[test]
fn an_operation_that_keeps_its_old_list() {
    let plan = sequential(&[Verb::Get], bounds(2, 1)).starting(HELD);
    let plan = plan.changing(copied(RENEWED), &[COPYING]).moving(0, &[NEW]);
    finds(Mistake::OperationCrossesRings, &plan);
}

/// The deleted value comes back from the future home.
#[test]
fn a_tombstone_collected_while_copying() {
    let ring = RingChange::of(&[RingStep::Begin(RENEWED), RingStep::Join]);
    let plan = sequential(&[Verb::Delete, Verb::Get], bounds(4, 0))
        .starting(HELD)
        .changing(ring.starting_under(COPYING).lazily(), &[COPYING, JOINT])
        .with_under(Chore::Collect, COPYING);
    finds(Mutant::CollectedWhileCopying, &plan);
}

#[test]
fn a_change_completed_without_verification() {
    let plan = sequential(&[Verb::Put(10), Verb::Get], bounds(2, 1)).starting(HELD);
    finds(Mutant::SettledWithoutLook, &plan.changing(copied(RENEWED), &[COPYING, NEW]));
}

/// The old spare is a new home. It forgets after the verification has counted on it.
#[test]
fn a_spare_that_forgets_while_joint() {
    let plan = sequential(&[Verb::Get], bounds(4, 1))
        .starting(HINTED)
        .changing(RingChange::to(SHIFTED).lazily(), &[NEW])
        .with_under(Chore::HandOver, JOINT);
    finds(Mutant::ForgottenWhileJoint, &plan);
}

#[test]
fn messages_of_old_documents_that_are_accepted() {
    let plan = sequential(&[Verb::Put(10), Verb::Get], bounds(2, 1)).starting(HELD);
    finds(Mistake::OldMessagesTaken, &plan.changing(copied(RENEWED), &[COPYING, NEW]));
}

#[test]
fn an_old_quorum_that_is_enough_while_joint() {
    let plan = sequential(&[Verb::Put(10), Verb::Get], bounds(2, 0)).starting(HELD);
    let plan = plan.changing(copied(RENEWED), &[JOINT, NEW]);
    finds(Mutant::OldQuorumWhileJoint, &plan.cutting_off(0, &[0]));
}

/// A put is read, deleted and collected while it waits for a response. The new ring has no trace of it, so it is made again.
#[test]
fn floors_that_are_left_behind() {
    let mut plan = sequential(&[Verb::Put(10), Verb::Get, Verb::Delete, Verb::Get], bounds(1, 0));
    (plan.operations[1].after, plan.operations[2].after) = (vec![], vec![1]);
    (plan.operations[2].coordinator, plan.operations[3].coordinator) = (1, 1);
    let mut ring = RingChange::to(NEW_HOMES).lazily();
    ring.looks_after_chores = true;
    let plan = plan.changing(ring, &[OLD, OLD, OLD, NEW]).with(Chore::Collect);
    let plan = plan.moving(0, &[NEW]).with_rounds(0, 4).with_rounds(1, 2);
    finds(Mutant::FloorLeftBehind, &plan);
}

/// A late copy of the old value reaches the old spare after that has forgotten the new one.
#[test]
fn a_spare_that_forgets_while_copying() {
    let ring = RingChange::of(&[RingStep::Begin(SHIFTED)]).lazily();
    let mut plan = sequential(&[Verb::Put(10), Verb::Get], bounds(1, 2))
        .starting(HELD)
        .changing(ring, &[COPYING, COPYING])
        .with_under(Chore::Copy, COPYING)
        .with_under(Chore::HandOver, COPYING);
    plan.drop_refused = false;
    finds(Mutant::ForgottenWhileCopying, &plan);
}

/// The key has left node 0. It is deleted and collected, and then the partition returns.
fn there_and_back(asleep: Option<usize>) -> Configuration {
    let mut ring = RingChange::to(SHIFTED).then_to(FIRST_LIST).starting_under(NEW).lazily();
    (ring.asleep, ring.looks_after_chores) = (asleep, true);
    let mut plan = sequential(&[Verb::Delete, Verb::Get], bounds(1, 0));
    // Otherwise the bar would cost the get a round.
    plan.clocks_ahead_ms[1] = 50;
    plan.starting(HELD).changing(ring, &[NEW, NEW + 3]).with_rounds(1, 4).with_under(Chore::Collect, NEW)
}

#[test]
fn partitions_that_are_kept() {
    finds(Mutant::OldPartitionsKept, &there_and_back(None));
}

#[test]
fn a_node_that_votes_after_it_missed_a_ring() {
    finds(Mutant::SleeperVotes, &there_and_back(Some(0)));
}

#[test]
fn an_operation_that_moves_without_learning() {
    let plan = Configuration::concurrent(&[Verb::Put(10), Verb::Cas(Some(10), 11)], bounds(2, 0)).then(Verb::Get, 2);
    let ring = RingChange::of(&[RingStep::Begin(SHIFTED)]).lazily();
    let plan = plan.promptly().changing(ring, &[OLD, OLD, COPYING]).moving(0, &[COPYING]);
    finds(Mutant::MovedWithoutLearning, &plan.with_rounds(0, 3));
}

/// A swap by a fast clock reaches only the spare. After the verification, a put below it reaches only the new homes, and is read there.
#[test]
fn an_accept_without_a_prepare_while_joint() {
    let verbs = [Verb::Cas(Some(1), 10), Verb::Put(11), Verb::Get, Verb::Cas(Some(10), 12)];
    let mut plan = sequential(&verbs, bounds(2, 0)).starting(HELD);
    plan.clocks_ahead_ms = vec![50, 0, 0, 100];
    let plan = plan.changing(copied(NEW_HOMES), &[COPYING, JOINT, NEW, NEW]);
    let plan = plan.cutting_off(0, &[1]).cutting_off(3, &[4]).with_rounds(2, 1);
    finds(Mutant::UnpreparedWhileJoint, &plan);
}
