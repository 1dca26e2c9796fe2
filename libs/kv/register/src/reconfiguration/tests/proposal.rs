//! The beginning of a change, and each obstacle to it.

use super::{all_well, ballot, begun, blank, first, layout, seen, voting};
use crate::membership::{NodeStatus, Peer, Standing};
use crate::reconfiguration::{Document, Layout, Obstacle};

/// Begins a change from `abc` to `abcde`, in which these nodes respond differently.
fn begin_with(changed: &[(char, Option<NodeStatus>)]) -> Result<Document, Obstacle> {
    let mut nodes = all_well(&first());
    for (name, status) in changed {
        let node = nodes.iter_mut().find(|node| node.name.starts_with(*name)).unwrap();
        node.status.clone_from(status);
    }
    first().begin_change(layout("abcde"), &nodes, 0)
}

fn peer(name: char, status: &NodeStatus) -> Peer {
    Peer::of(name.to_string().into(), status)
}

#[test]
fn the_document_knows_the_nodes_of_both_rings() {
    let copying = begun(&first(), "dcb");
    assert_eq!(copying.next_ring(), Some(&layout("bcd")), "sorted by name");
    let mut peers = ['a', 'b', 'c'].map(|name| peer(name, &voting(name))).to_vec();
    peers.push(peer('d', &blank('d')));
    assert_eq!((copying.peers, copying.began_unix_ms), (peers, 1_000));
}

#[test]
fn a_silent_node_is_known_from_the_memory_of_the_others() {
    let (silent, gone) = (peer('c', &voting('c')), peer('x', &voting('x')));
    let witness = NodeStatus { peers: vec![silent.clone(), gone.clone()], ..voting('a') };
    let copying = begin_with(&[('a', Some(witness)), ('c', None)]).unwrap();
    assert!(copying.peers.contains(&silent) && !copying.peers.contains(&gone));
}

#[test]
fn one_change_at_a_time() {
    let copying = begun(&first(), "abcd");
    for document in [copying.join().unwrap(), copying] {
        let second = document.begin_change(layout("abce"), &all_well(&document), 0);
        assert_eq!(second, Err(Obstacle::ChangeUnderWay));
    }
}

#[test]
fn the_same_ring_in_another_order_is_no_change_but_another_rf_is_one() {
    let begin = |next| first().begin_change(next, &all_well(&first()), 0);
    assert_eq!(begin(layout("cab")), Err(Obstacle::NothingToChange));
    assert!(begin(Layout { rf: 3, ..layout("abc") }).is_ok());
}

#[test]
fn the_copies_have_to_fit_the_nodes() {
    for (names, rf) in [("abc", 0), ("abc", 4), ("a", 2), ("", 1)] {
        let next = Layout { rf, ..layout(names) };
        let nodes = names.len();
        let begun = first().begin_change(next, &all_well(&first()), 0);
        assert_eq!(begun, Err(Obstacle::TooFewNodes { rf, nodes }));
    }
}

#[test]
fn a_newcomer_has_to_respond() {
    assert_eq!(begin_with(&[('e', None)]), Err(Obstacle::NewcomerSilent("e".into())));
    let only_members = ['a', 'b', 'c'].map(|name| seen(name, voting(name)));
    let unasked = first().begin_change(layout("abcd"), &only_members, 0);
    assert_eq!(unasked, Err(Obstacle::NewcomerSilent("d".into())));
}

#[test]
fn a_newcomer_must_never_have_voted() {
    let filling = Standing::Filling { above: ballot(1) };
    for standing in [Standing::Voting, Standing::Returned, filling, Standing::Blank] {
        let used = NodeStatus { standing, ..voting('d') };
        let begun = begin_with(&[('d', Some(used))]);
        assert_eq!(begun, Err(Obstacle::NewcomerInUse("d".into())), "{standing:?}");
    }
}

#[test]
fn two_names_for_one_node_are_noticed() {
    let same = |a: &str, b: &str| Err(Obstacle::SameNode(a.into(), b.into()));
    assert_eq!(begin_with(&[('d', Some(voting('b')))]), same("b", "d"));
    assert_eq!(begin_with(&[('e', Some(blank('d')))]), same("d", "e"));
}

#[test]
fn no_more_nodes_may_be_away_than_the_others_can_refill() {
    let obstacle = begin_with(&[('a', None), ('c', Some(blank('c')))]).unwrap_err();
    let names = vec!["a".into(), "c".into()];
    assert_eq!(obstacle, Obstacle::TooManyAway { names, allowed: 1 });
    assert_eq!(obstacle.to_string(), "2 of the ring's nodes do not vote (a, c); a change tolerates at most 1");
}

#[test]
fn the_next_ring_must_be_able_to_refill_the_absent_nodes_that_stay() {
    let three_copies = |names| Layout { rf: 3, ..layout(names) };
    let document = Document::first(three_copies("abcdef"), first().epoch);
    let present = ['a', 'b', 'c', 'd'].map(|name| seen(name, voting(name)));
    let begin = |next| document.begin_change(next, &present, 0);
    let names = vec!["e".into(), "f".into()];
    assert_eq!(begin(layout("abcdef")), Err(Obstacle::TooManyAway { names, allowed: 1 }));
    assert!(begin(layout("abcde")).is_ok(), "f leaves");
    assert!(begin(three_copies("bcdef")).is_ok(), "two may be missing");
}
