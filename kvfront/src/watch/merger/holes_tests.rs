//! Holes in the feeds of three nodes that collect their tombstones.

use std::sync::Arc;

use register::message::{AcceptedChange, Held};
use register::paxos::acceptor::held;
use register::reconfiguration::Zones;
use register::{Ballot, HlcTime, Key, Lineage, State};

use super::super::open_key::HOLD_MS;
use super::super::position::{Cursor, Position};
use super::super::ring_view::{NodeView, RingView};
use super::super::tests::{preference, ring};
use super::Merger;

const START: Cursor = Cursor { incarnation: 1, commit: 0, run: None };
/// The times of the position, of a delete, and of the resume, in milliseconds.
const LEFT_MS: u64 = 10_000;
const DELETED_MS: u64 = 20_000;
const NOW_MS: u64 = 60_000;

fn at(ms: u64) -> HlcTime {
    HlcTime::from_unix_ms(ms)
}

fn ballot(ms: u64) -> Ballot {
    Ballot { time: at(ms), incarnation: 1 }
}

fn resumed() -> Merger {
    let position = Position {
        cursors: (0..3).map(|node| (node, START)).collect(),
        complete_up_to: at(LEFT_MS),
        ..Position::default()
    };
    Merger::new(ring(), &position)
}

/// Node 0 has restarted, and has collected the tombstones up to this time.
fn listed(collected_ms: u64) -> Merger {
    let mut merger = resumed();
    merger.record_hole(0, START, at(NOW_MS));
    merger.record_listing(NOW_MS, 0, at(collected_ms));
    merger
}

/// Only node 1 reports it.
fn report_delete(merger: &mut Merger) {
    let version = ballot(DELETED_MS);
    let state = State { value: None, version, fence: 0, expires_at_ms: None, lineage: Lineage::default() };
    let change = AcceptedChange { commit: 1, key: Key::data("k"), accepted: version, state };
    merger.record_from_feed(0, 1, &Arc::new(change), &preference());
}

/// The version that is delivered after a resolution finds no records, and these floors.
fn resolve(merger: &mut Merger, floors_ms: [u64; 3]) -> Option<Ballot> {
    let (key, _) = merger.take_due_resolutions(NOW_MS, 1).remove(0);
    let responses: Vec<(usize, Held)> = (0..).zip(floors_ms.map(|ms| held(None, ballot(ms)))).collect();
    merger.record_resolution(NOW_MS, NOW_MS, &key, Some(&responses));
    merger.next(NOW_MS + HOLD_MS).map(|delivery| delivery.change.state.version)
}

#[test]
fn a_delete_in_one_feed_is_delivered_once_a_quorum_has_collected_it() {
    let mut merger = resumed();
    report_delete(&mut merger);
    assert_eq!(resolve(&mut merger, [LEFT_MS, DELETED_MS, LEFT_MS]), None);

    merger.record_hole(0, START, at(NOW_MS));
    merger.record_listing(NOW_MS, 0, at(DELETED_MS));
    assert_eq!(resolve(&mut merger, [DELETED_MS; 3]), Some(ballot(DELETED_MS)));
}

#[test]
fn a_delete_that_was_undecided_before_a_resume_may_be_lost_in_one_hole() {
    let mut merger = resumed();
    report_delete(&mut merger);
    assert_eq!(resolve(&mut merger, [LEFT_MS; 3]), None);
    assert!(!merger.may_miss_undecided_delete(0, at(DELETED_MS)), "its key is known");

    let merger = Merger::new(ring(), &merger.position());
    assert!(merger.may_miss_undecided_delete(0, at(DELETED_MS)));
    assert!(!merger.may_miss_undecided_delete(0, HlcTime::ZERO), "nothing was collected");
}

#[test]
fn a_listing_that_lacks_deletes_waits_for_the_other_feeds() {
    let mut merger = listed(DELETED_MS);
    for node in 0..3 {
        assert!(merger.has_open_hole(0));
        merger.read_up_to(NOW_MS, node, at(NOW_MS));
    }
    assert!(!merger.has_open_hole(0));
}

#[test]
fn a_second_node_may_fail_only_if_the_listing_lacks_no_delete() {
    for (collected_ms, is_gap) in [(LEFT_MS, false), (DELETED_MS, true)] {
        let mut merger = listed(collected_ms);
        merger.read_up_to(NOW_MS, 2, at(NOW_MS));
        assert!(!merger.has_unfillable_hole(NOW_MS, |node| node != 1), "it may return");
        assert!(!merger.has_unfillable_hole(2 * NOW_MS, |_| true), "its feed may be long");
        assert_eq!(merger.has_unfillable_hole(2 * NOW_MS, |node| node != 1), is_gap);
        merger.record_hole(1, START, at(NOW_MS));
        assert_eq!(merger.has_too_many_holes(), is_gap);
    }
}

#[test]
fn listings_alone_continue_no_position() {
    let mut merger = listed(0);
    merger.record_hole(1, START, at(NOW_MS));
    assert!(merger.has_too_many_holes());
}

#[test]
fn the_time_of_a_position_passes_no_unread_or_undelivered_change() {
    let mut merger = resumed();
    report_delete(&mut merger);
    merger.read_up_to(0, 1, at(NOW_MS));
    assert_eq!(merger.position().complete_up_to, at(LEFT_MS));
    merger.read_up_to(NOW_MS, 2, at(NOW_MS));
    assert_eq!(merger.position().complete_up_to, at(DELETED_MS));
    resolve(&mut merger, [DELETED_MS; 3]).unwrap();
    merger.read_up_to(2 * NOW_MS, 0, at(NOW_MS));
    assert_eq!(merger.position().complete_up_to, at(NOW_MS));
}

#[test]
fn the_feeds_of_one_zone_are_no_quorum() {
    for (missing, is_quorum) in [([0, 1], false), ([0, 2], true)] {
        let node = |name_hash| NodeView { name_hash, ..ring().nodes[0] };
        let ring = RingView {
            nodes: (0..6).map(node).collect(),
            zones: Arc::new(Zones::new(["x", "x", "y", "y", "z", "z"].map(Some), 3)),
            ..ring()
        };
        let position = Position { cursors: (0..6).map(|node| (node, START)).collect(), ..Position::default() };
        let mut merger = Merger::new(ring, &position);
        for node in (0..6).filter(|node| !missing.contains(node)) {
            merger.advance_cursor(node, START, Some(NOW_MS));
        }
        assert_eq!(merger.clone().absorb(&merger, LEFT_MS, at(NOW_MS)), !is_quorum);
        missing.into_iter().for_each(|node| merger.record_hole(node, START, at(NOW_MS)));
        assert_eq!(merger.has_too_many_holes(), is_quorum);
    }
}
