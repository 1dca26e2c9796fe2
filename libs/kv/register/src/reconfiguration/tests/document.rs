//! Transitions between documents, and their stored form.

use std::collections::HashSet;

use super::{ORIGIN, all_well, ballot, begun, change, first, layout, verification_at};
use crate::command::{Command, Expect};
use crate::membership::{Epoch, Peer};
use crate::paxos::ballot::{Ballot, HlcTime};
use crate::paxos::quorum::Lists;
use crate::reconfiguration::{Document, Layout, Phase, RingRules, Stage, Verification};

fn bar(clock: u64) -> Ballot {
    Ballot { time: HlcTime::from_bits(clock), incarnation: u64::MAX }
}

#[test]
fn a_change_takes_three_documents_and_only_the_last_has_the_new_ring() {
    let [copying, joint, settled] = change(&first(), "bcd");
    assert_eq!([copying.number, joint.number, settled.number], [2, 3, 4]);
    assert_eq!(copying.phase, Phase::Copying(layout("bcd")));
    assert_eq!(joint.phase, Phase::Joint(layout("bcd")));
    for document in [&copying, &joint] {
        assert_eq!((&document.ring, document.next_ring()), (&layout("abc"), Some(&layout("bcd"))));
        assert_eq!((document.settled_at, document.bar), (1, Ballot::ZERO));
        assert!(document.has_member("a") && document.has_member("d") && !document.has_member("e"));
    }
    assert_eq!((&settled.ring, settled.next_ring()), (&layout("bcd"), None));
    assert_eq!((settled.settled_at, settled.formed_from, settled.formed_at), (4, 1, 4));
    assert_eq!(settled.left, layout("a").nodes);
    let rules = RingRules { stage: Stage::Settled, bar: bar(50), floor: ballot(30) };
    assert_eq!(settled.rules(), rules);
    assert_eq!(first().rules(), RingRules::default());
    assert!(!first().is_abandoned() && !settled.is_abandoned());
}

#[test]
fn each_step_needs_its_phase() {
    let steps = |document: &Document| {
        let next =
            [document.join(), document.copy_again(), document.complete(&Verification::default()), document.abandon()];
        next.map(|next| next.map(|next| next.stage()))
    };
    let [copying, joint, settled] = change(&first(), "bcd");
    let end = Some(Stage::Settled);
    assert_eq!(steps(&copying), [Some(Stage::Joint), None, None, end]);
    assert_eq!(steps(&joint), [None, Some(Stage::Copying), end, end]);
    assert_eq!(steps(&settled), [None; 4]);
}

#[test]
fn an_abandoned_change_leaves_the_ring_and_its_history_as_they_were() {
    let [.., before] = change(&first(), "bcd");
    let [copying, joint, _] = change(&before, "bce");
    for from in [copying, joint] {
        let after = from.abandon().unwrap();
        assert!(after.is_abandoned());
        assert_eq!((&after.ring, after.rules()), (&before.ring, before.rules()));
        assert_eq!((after.settled_at, after.formed_from, after.formed_at), (from.number + 1, 1, 4));
        assert_eq!(after.left, layout("e").nodes);

        let [again, _, settled] = change(&after, "bcf");
        assert!(!again.is_abandoned() && again.left.is_empty());
        assert_eq!(settled.formed_from, after.number);
    }
}

#[test]
fn bar_and_floor_never_fall() {
    let [.., settled] = change(&first(), "bcd");
    let joint = begun(&settled, "bce").join().unwrap();
    let after = |clock, floor| {
        let next = joint.complete(&verification_at(clock, floor)).unwrap();
        (next.bar, next.floor)
    };
    assert_eq!(after(40, 20), (bar(50), ballot(30)));
    assert_eq!(after(60, 35), (bar(60), ballot(35)));
}

#[test]
fn every_document_has_its_own_epoch_and_all_name_their_cluster() {
    let [copying, joint, settled] = change(&first(), "bcd");
    let (again, abandoned) = (joint.copy_again().unwrap(), joint.abandon().unwrap());
    let later = [&copying, &joint, &settled, &again, &abandoned];
    let epochs: HashSet<Epoch> = later.iter().map(|document| document.epoch).chain([ORIGIN]).collect();
    assert_eq!(epochs.len(), 6);
    for document in later {
        assert_eq!((document.origin, document.cluster), (ORIGIN, Some(copying.epoch)));
    }
}

#[test]
fn only_a_later_document_of_the_same_cluster_follows() {
    let [copying, joint, settled] = change(&first(), "bcd");
    let [.., foreign] = change(&first(), "bce");
    assert!(copying.is_followed_by(&settled) && first().is_followed_by(&foreign));
    assert!(!joint.is_followed_by(&joint) && !joint.is_followed_by(&copying) && !joint.is_followed_by(&foreign));
}

#[test]
fn a_node_of_both_rings_is_listed_once_with_its_new_url() {
    let mut next = layout("dcb");
    next.nodes[1].url = "http://moved".into();
    let copying = first().begin_change(next, &all_well(&first()), 0).unwrap();
    let urls: Vec<&str> = copying.members().iter().map(|node| &*node.url).collect();
    assert_eq!(urls, ["http://a", "http://b", "http://moved", "http://d"]);
}

#[test]
fn the_settled_ring_alone_chooses_the_successor_once() {
    let [copying, joint, _] = change(&first(), "abcde");
    assert_eq!(joint.own_lists(), Lists::one(3, 3));
    assert_eq!(copying.successor_key().as_text(), "r3");
    assert_eq!(copying.driver_key().as_text(), "r2.driver");
    let Command::Cas { expect: Expect::Version(None), new, fence: None } = joint.proposal() else {
        panic!("{:?}", joint.proposal());
    };
    assert_eq!(Document::from_json(&new).unwrap(), joint);
}

#[test]
fn lists_are_as_long_as_the_copies_and_the_nodes_allow() {
    for (names, rf, expected) in
        [("abc", 1, (1, 0)), ("ab", 2, (2, 0)), ("abcd", 2, (3, 1)), ("abcd", 3, (4, 1)), ("abcdef", 3, (5, 2))]
    {
        let ring = Layout { rf, ..layout(names) };
        assert_eq!((ring.list_len(), ring.may_be_missing()), expected, "{names}, rf {rf}");
    }
}

/// Nodes have this on their disks. It must stay readable.
const STORED: &str = concat!(
    r#"{"number":6,"epoch":18446744073709551615,"origin":7,"cluster":9,"#,
    r#""ring":{"nodes":[{"name":"a","url":"http://a","seat":"a"}],"rf":2},"#,
    r#""phase":{"joint":{"nodes":[{"name":"b","url":"http://b","seat":"b"}],"rf":2}},"#,
    r#""settled_at":4,"formed_from":1,"formed_at":4,"#,
    r#""bar":{"time":50,"incarnation":18446744073709551615},"floor":{"time":30,"incarnation":1},"#,
    r#""peers":[{"name":"a","generation":2,"incarnation":97,"commit":5}],"#,
    r#""left":[{"name":"c","url":"http://c","seat":"c"}],"began_unix_ms":1000}"#,
);

#[test]
fn the_stored_form_does_not_change() {
    let document = Document {
        number: 6,
        epoch: Epoch(u64::MAX),
        origin: ORIGIN,
        cluster: Some(Epoch(9)),
        ring: layout("a"),
        phase: Phase::Joint(layout("b")),
        settled_at: 4,
        formed_from: 1,
        formed_at: 4,
        bar: bar(50),
        floor: ballot(30),
        peers: vec![Peer { name: "a".into(), generation: 2, incarnation: 97, commit: 5 }],
        left: layout("c").nodes,
        began_unix_ms: 1_000,
    };
    assert_eq!(Document::from_json(STORED).unwrap(), document);
    assert_eq!(document.to_json(), STORED);
    assert!(document.abandon().unwrap().to_json().contains(r#""phase":"settled""#));
    assert!(document.copy_again().unwrap().to_json().contains(r#""phase":{"copying":{"#));
    assert!(Document::from_json(&STORED.replace("joint", "frozen")).is_err());
}
