//! A node's adoption or rejection of a document.

use super::{ballot, begun, blank, change, first, voting};
use crate::membership::{Epoch, NodeStatus, Standing};
use crate::partition::{PARTITIONS, partition_of};
use crate::reconfiguration::{Adopted, Adoption, AdoptionError, Document, adopt};
use crate::scan::Partitions;
use crate::state::Key;

/// The incarnation that a node gets when it leaves.
const FRESH: u64 = 1_234;

/// The key whose partition every member of a settled ring keeps. No member keeps another one.
fn kept() -> Key {
    Key::data("kept")
}

fn adoption(document: &Document, name: char) -> Adoption {
    let mut keeps = Partitions::default();
    if document.ring.member(&name.to_string()).is_some() {
        keeps.insert(partition_of(&kept()));
    }
    Adoption { document: document.clone(), name: name.to_string().into(), keeps }
}

/// Sends a node its first document.
fn send_first(status: &NodeStatus, document: &Document, name: char) -> Result<Option<Adopted>, AdoptionError> {
    adopt(status, None, &adoption(document, name), FRESH)
}

fn send(node: &Adopted, document: &Document, name: char) -> Result<Option<Adopted>, AdoptionError> {
    adopt(&node.status, Some(&node.place), &adoption(document, name), FRESH)
}

/// The voting node of this name, after it has taken these documents.
fn after(name: char, documents: &[&Document]) -> Adopted {
    let node = send_first(&voting(name), documents[0], name).unwrap().unwrap();
    let take = |node: Adopted, document: &&Document| send(&node, document, name).unwrap().unwrap();
    documents[1..].iter().fold(node, take)
}

fn peers(node: &Adopted) -> String {
    node.status.peers.iter().map(|peer| &*peer.name).collect()
}

fn stale(node: &Adopted) -> usize {
    node.place.stale.count() as usize
}

#[test]
fn during_a_change_a_node_learns_of_the_others_and_drops_nothing() {
    let [copying, joint, _] = change(&first(), "bcd");
    let node = after('a', &[&copying, &joint]);
    let expected = NodeStatus { epoch: Some(joint.epoch), peers: node.status.peers.clone(), ..voting('a') };
    assert_eq!((&node.status, &node.place.document), (&expected, &joint));
    assert_eq!((&*peers(&node), stale(&node)), ("bcd", 0));
    assert!(node.place.is_member());
}

#[test]
fn a_node_never_goes_back() {
    let [copying, joint, _] = change(&first(), "bcd");
    let node = after('b', &[&joint]);
    assert_eq!(send(&node, &joint, 'b'), Ok(None));
    assert_eq!(send(&node, &copying, 'b'), Ok(None));
}

#[test]
fn a_new_ring_raises_the_floor_and_takes_away_partitions_and_peers() {
    let [_, joint, settled] = change(&first(), "bcd");
    let node = after('b', &[&joint, &settled]);
    assert_eq!((node.status.floor, node.status.standing), (ballot(30), Standing::Voting));
    assert_eq!((&*peers(&node), stale(&node)), ("cd", PARTITIONS - 1));
    assert!(node.place.is_stale(&Key::data("other")));
    assert!(!node.place.is_stale(&kept()) && !node.place.is_stale(&settled.successor_key()));

    let high = NodeStatus { floor: ballot(40), ..voting('b') };
    assert_eq!(send_first(&high, &settled, 'b').unwrap().unwrap().status.floor, ballot(40));
}

#[test]
fn partitions_become_stale_once_per_settled_ring_and_stay_so_until_they_are_swept() {
    let [_, joint, settled] = change(&first(), "bcd");
    let next = begun(&settled, "bcde");
    assert_eq!(stale(&after('b', &[&joint, &next])), PARTITIONS - 1, "it skipped the settled one");
    let mut node = after('b', &[&settled, &next]);
    assert_eq!(stale(&node), PARTITIONS - 1);
    node.place.stale = Partitions::default();
    let node = send(&node, &next.join().unwrap(), 'b').unwrap().unwrap();
    assert_eq!(stale(&node), 0, "what was copied since is kept");
}

#[test]
fn a_node_that_leaves_becomes_a_new_one_once_and_may_join_again() {
    let [_, joint, settled] = change(&first(), "bcd");
    let left = after('a', &[&joint, &settled]);
    let status = &left.status;
    assert_eq!((status.standing, status.generation, status.incarnation), (Standing::Blank, 0, FRESH));
    assert_eq!((&*peers(&left), stale(&left), left.place.is_member()), ("", PARTITIONS, false));

    let without_it = adoption(&begun(&settled, "bcde"), 'a');
    let still_out = adopt(status, Some(&left.place), &without_it, FRESH + 1).unwrap().unwrap();
    assert_eq!(still_out.status.incarnation, FRESH);

    let back = send(&left, &begun(&settled, "bcdf"), 'f').unwrap().unwrap();
    assert_eq!((&*back.place.name, back.place.is_member()), ("f", true));
    assert_eq!(stale(&back), PARTITIONS, "its old records still count as nothing");
}

#[test]
fn the_newcomer_of_an_abandoned_change_drops_its_copies_even_if_it_missed_the_end() {
    let copying = begun(&first(), "abcd");
    let abandoned = copying.abandon().unwrap();
    let told = after('d', &[&copying, &abandoned]);
    assert_eq!((told.status.standing, stale(&told)), (Standing::Blank, PARTITIONS));
    assert_eq!(stale(&after('d', &[&copying, &begun(&abandoned, "abcd")])), PARTITIONS);
}

#[test]
fn only_a_node_that_missed_a_whole_ring_has_to_be_refilled() {
    let [_, joint, second] = change(&first(), "bcd");
    let [_, next_joint, third] = change(&second, "bce");
    let abandoned = next_joint.abandon().unwrap();
    let standing = |documents: &[&Document]| after('b', documents).status.standing;
    assert_eq!(standing(&[&second]), Standing::Voting);
    assert_eq!(standing(&[&abandoned]), Standing::Voting);
    assert_eq!(standing(&[&second, &third]), Standing::Voting);
    assert_eq!(standing(&[&third]), Standing::Blank);
    let sleeper = after('b', &[&joint, &third]).status;
    assert_eq!((sleeper.standing, sleeper.generation), (Standing::Blank, 1), "blank, and not new");
}

#[test]
fn a_member_whose_disk_is_new_takes_the_document_and_stays_blank() {
    let [.., settled] = change(&first(), "bcd");
    for epoch in [None, Some(settled.epoch)] {
        let wiped = NodeStatus { epoch, ..blank('x') };
        let node = send_first(&wiped, &settled, 'b').unwrap().unwrap();
        assert_eq!((node.status.standing, &*peers(&node)), (Standing::Blank, "cd"));
    }
}

#[test]
fn a_node_of_another_cluster_rejects_the_document() {
    let ([own, ..], [.., foreign]) = (change(&first(), "abcd"), change(&first(), "abce"));
    assert_eq!(send(&after('a', &[&own]), &foreign, 'a'), Err(AdoptionError::OtherCluster));
    let other_settings = NodeStatus { epoch: Some(Epoch(8)), ..voting('a') };
    assert_eq!(send_first(&other_settings, &own, 'a'), Err(AdoptionError::OtherCluster));
}

#[test]
fn a_node_that_has_left_joins_another_cluster_only_if_that_has_met_it() {
    let [_, joint, settled] = change(&first(), "bcd");
    let mut left = after('a', &[&joint, &settled]);
    let other = begun(&first(), "abce");
    assert_eq!(send(&left, &other, 'e'), Err(AdoptionError::OtherCluster));
    left.status.incarnation = blank('e').incarnation;
    let joined = send(&left, &other, 'e').unwrap().unwrap();
    assert_eq!(joined.place.document, other, "though its number is lower");
}

#[test]
fn a_node_that_is_taken_for_another_one_says_so() {
    let [copying, joint, _] = change(&first(), "bcd");
    let error = Err(AdoptionError::OtherName { own: "b".into(), addressed: "a".into() });
    assert_eq!(send_first(&voting('b'), &copying, 'a'), error, "by its incarnation");
    let node = after('b', &[&joint]);
    assert_eq!(send(&node, &copying, 'a'), error, "by its stored name, even for an old document");
}

#[test]
fn only_the_node_that_left_is_emptied() {
    let [.., settled] = change(&first(), "bcd");
    assert_eq!(send_first(&voting('x'), &settled, 'a'), Err(AdoptionError::Stranger));
    assert_eq!(stale(&after('a', &[&settled])), PARTITIONS);
}

#[test]
fn the_first_document_and_a_short_set_of_partitions_are_malformed() {
    assert_eq!(send_first(&voting('a'), &first(), 'a'), Err(AdoptionError::Malformed));
    let short = Adoption { keeps: serde_json::from_str("[255]").unwrap(), ..adoption(&begun(&first(), "abcd"), 'a') };
    assert_eq!(adopt(&voting('a'), None, &short, FRESH), Err(AdoptionError::Malformed));
}
