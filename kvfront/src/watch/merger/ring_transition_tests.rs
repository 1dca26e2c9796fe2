//! The ring of nodes 0, 1 and 2 becomes that of 2, 3 and 4. A node's name hash is its number in the joint phase.

use std::ops::Range;
use std::sync::Arc;

use register::command::{Command, blind_state};
use register::message::{AcceptedChange, Held};
use register::paxos::quorum::List;
use register::reconfiguration::Stage;
use register::{Ballot, HlcTime, Key, Lists, RequestId};

use super::super::open_key::HOLD_MS;
use super::super::position::{Cursor, Position};
use super::super::ring_view::{NodeView, RingView};
use super::{Merger, RESOLVE_AFTER_MS};
use crate::ring::Preference;

const START: Cursor = Cursor { incarnation: 1, commit: 0, run: None };
const BAR: u64 = 100;

fn ballot(time: u64) -> Ballot {
    Ballot { time: HlcTime::from_unix_ms(time), incarnation: 1 }
}

fn view(number: u64, stage: Stage, nodes: Range<u64>, members: Range<u64>) -> RingView {
    let node = |name_hash| NodeView { name_hash, is_member: members.contains(&name_hash), at_change: Some(START) };
    let is_new = stage == Stage::Settled;
    RingView {
        zones: Arc::new(register::reconfiguration::Zones::new(nodes.clone().map(|_| None), 3)),
        nodes: nodes.map(node).collect(),
        quorum: 2,
        number,
        stage,
        formed_from: u64::from(is_new),
        formed_at: if is_new { number } else { 1 },
        bar: if is_new { ballot(BAR) } else { Ballot::ZERO },
    }
}

fn preference((lists, nodes): (Lists, Vec<usize>)) -> Arc<Preference> {
    let names = Vec::new();
    Arc::new(Preference { nodes, names, lists })
}

fn joint_list() -> Arc<Preference> {
    let list = |nodes| List { nodes, homes: 2 };
    preference(Lists::joint(list(&[0, 1, 2]), list(&[2, 3, 4])))
}

/// Nodes 2, 3 and 4 are now numbered from 0.
fn new_list() -> Arc<Preference> {
    preference((Lists::one(2, 3), vec![0, 1, 2]))
}

fn put(time: u64) -> Arc<AcceptedChange> {
    let command = Command::Put { value: "1".into(), ttl_ms: None, fence: None };
    Arc::new(AcceptedChange {
        commit: time,
        key: Key::data("k"),
        accepted: ballot(time),
        state: blind_state(&command, ballot(time), RequestId(time)).unwrap(),
    })
}

/// Under the joint document, having read these nodes to their end.
fn joint(read: &[usize]) -> Merger {
    let position = Position { cursors: (0..3).map(|name| (name, START)).collect(), ..Position::default() };
    let mut merger = Merger::new(view(3, Stage::Joint, 0..5, 0..3), &position);
    read.iter().for_each(|&node| merger.advance_cursor(node, START, Some(0)));
    merger
}

fn complete(merger: &mut Merger) {
    merger.move_to(0, view(4, Stage::Settled, 2..5, 2..5), |_| new_list());
}

/// Times of the versions, and whether they are conflated.
fn deliveries(merger: &mut Merger, now_ms: u64) -> Vec<(u64, bool)> {
    let all = std::iter::from_fn(|| merger.next(now_ms));
    all.map(|delivery| (delivery.change.commit, delivery.conflated)).collect()
}

#[test]
fn while_joint_one_list_proves_nothing() {
    let mut merger = joint(&[]);
    for node in [0, 1, 3] {
        merger.record_from_feed(0, node, &put(10), &joint_list());
    }
    assert_eq!(deliveries(&mut merger, 0), []);
    merger.record_from_feed(0, 4, &put(10), &joint_list());
    assert_eq!(deliveries(&mut merger, 0), [(10, false)]);
}

#[test]
fn a_version_that_only_a_leaving_node_reported_is_resolved_in_the_new_ring() {
    let mut merger = joint(&[0, 1]);
    merger.record_from_feed(0, 0, &put(10), &joint_list());
    complete(&mut merger);
    assert!(!merger.is_cut_off(|_| false));
    assert_eq!(deliveries(&mut merger, 0), []);
    let resumed = Merger::new(view(4, Stage::Settled, 2..5, 2..5), &merger.position());
    assert!(resumed.is_cut_off(|_| true), "nobody can show that version again");

    let (key, _) = merger.take_due_resolutions(RESOLVE_AFTER_MS, 1).remove(0);
    let held =
        Held { accepted: ballot(10), state: Some(put(10).state.clone()), promised: ballot(10), floor: Ballot::ZERO };
    merger.record_resolution(RESOLVE_AFTER_MS, RESOLVE_AFTER_MS, &key, Some(&[(1, held.clone()), (2, held)]));
    assert_eq!(deliveries(&mut merger, RESOLVE_AFTER_MS + HOLD_MS), [(10, true)]);
    assert_eq!(merger.position().ring.unwrap().number, 4);
}

#[test]
fn a_collected_delete_is_delivered_although_it_was_first_resolved_while_joint() {
    let mut delete = AcceptedChange::clone(&put(10));
    delete.state.value = None;
    let delete = Arc::new(delete);
    let mut merger = joint(&[0, 1]);
    for node in [0, 1] {
        merger.record_from_feed(0, node, &delete, &joint_list());
    }
    let resolve = |merger: &mut Merger, now_ms, floors: &[Ballot]| {
        let (key, _) = merger.take_due_resolutions(now_ms, 1).pop().expect("the key is due");
        let nothing = |&floor| Held { accepted: Ballot::ZERO, state: None, promised: floor, floor };
        let responses: Vec<(usize, Held)> = floors.iter().map(nothing).enumerate().collect();
        merger.record_resolution(now_ms, now_ms, &key, Some(&responses));
    };
    let (collected, none) = (ballot(10), Ballot::ZERO);
    resolve(&mut merger, RESOLVE_AFTER_MS, &[collected, collected, collected, none, none]);
    assert_eq!(deliveries(&mut merger, RESOLVE_AFTER_MS), []);

    complete(&mut merger);
    resolve(&mut merger, 2 * RESOLVE_AFTER_MS, &[collected; 3]);
    assert_eq!(deliveries(&mut merger, 2 * RESOLVE_AFTER_MS + HOLD_MS), [(10, true)]);
}

#[test]
fn nothing_follows_for_certain_until_the_old_feeds_are_read() {
    for has_unread_change in [false, true] {
        let mut merger = joint(&[0]);
        complete(&mut merger);
        for node in [1, 2] {
            merger.record_from_feed(0, node, &put(BAR + 1), &new_list());
        }
        assert_eq!(deliveries(&mut merger, 0), []);
        if has_unread_change {
            merger.record_from_feed(0, 0, &put(10), &new_list());
        }
        merger.advance_cursor(0, START, Some(0));
        assert_eq!(deliveries(&mut merger, 0), [(BAR + 1, has_unread_change)]);
    }
}

#[test]
fn new_feeds_do_not_prove_a_version_of_the_old_ring() {
    let mut merger = joint(&[0, 1]);
    complete(&mut merger);
    for node in [0, 1] {
        merger.record_from_feed(0, node, &put(10), &new_list());
    }
    assert_eq!(deliveries(&mut merger, HOLD_MS), []);
}

#[test]
fn continuity_is_lost_when_too_few_old_feeds_can_be_read() {
    let mut unread = joint(&[]);
    complete(&mut unread);
    assert!(unread.is_cut_off(|_| true));
    let mut merger = joint(&[0]);
    complete(&mut merger);
    assert!(!merger.is_cut_off(|_| true) && merger.is_cut_off(|node| node != 0));
    merger.record_hole(0, START, HlcTime::ZERO);
    assert!(merger.is_cut_off(|_| true));
}
