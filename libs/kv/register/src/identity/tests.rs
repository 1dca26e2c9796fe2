//! Single cases. The simulator's `operators` test runs the rules under races.

use std::sync::Arc;

use super::*;
use crate::membership::{Epoch, Peer, Standing};
use crate::reconfiguration::{Document, Layout, Member};

const NAMES: [&str; 3] = ["a", "b", "c"];
const EPOCH: Epoch = Epoch(1);

fn empty(incarnation: u64) -> IdentityReport {
    let mut report = IdentityReport::default();
    (report.process, report.status.incarnation) = (ProcessId(incarnation), incarnation);
    report
}

/// Nodes that remember each other, with incarnations from `first` on.
fn cluster(first: u64, id: Option<ClusterId>) -> [IdentityReport; 3] {
    let peers: Vec<_> = NAMES.iter().zip(first..).map(|(name, n)| Peer::of((*name).into(), &empty(n).status)).collect();
    [0, 1, 2].map(|node| {
        let (own, mut report) = (&peers[node], empty(peers[node].incarnation));
        (report.status.generation, report.status.standing, report.status.epoch) = (1, Standing::Voting, Some(EPOCH));
        report.status.peers = peers.iter().filter(|peer| *peer != own).cloned().collect();
        report.identity = id.map(|cluster| Identity { cluster, name: Some(Arc::clone(&own.name)) });
        report
    })
}

fn ring_of<const N: usize>(names: [&str; N]) -> Document {
    let nodes = names.map(|name| Member { name: name.into(), url: name.into(), seat: name.into() });
    Document::first(Layout { nodes: nodes.into(), rf: 2 }, EPOCH)
}

fn judge_as<const N: usize>(
    names: [&str; N],
    reports: [&IdentityReport; N],
    known: &[IdentityReport],
) -> Vec<Result<(), Mismatch>> {
    let result = |verdict| match verdict {
        Verdict::Reject(mismatch) => Err(mismatch),
        _ => Ok(()),
    };
    identify(&ring_of(names), &reports.map(Reached::Node), known).verdicts.into_iter().map(result).collect()
}

fn evaluate(reports: [&IdentityReport; 3]) -> Vec<Result<(), Mismatch>> {
    judge_as(NAMES, reports, &[])
}

fn is(name: &str) -> Result<(), Mismatch> {
    Err(Mismatch::OtherNode(name.into()))
}

#[test]
fn wrong_addresses_are_named_with_and_without_stored_identities() {
    for id in [None, Some(ClusterId::Founded(1))] {
        let ([a, b, c], [_, stranger, _]) = (cluster(10, id), cluster(20, None));
        assert_eq!(evaluate([&b, &a, &c]), [is("b"), is("a"), Ok(())]);
        assert_eq!(evaluate([&b, &c, &a]), [is("b"), is("c"), is("a")]);
        assert_eq!(evaluate([&a, &a, &c]), [Ok(()), is("a"), Ok(())]);
        assert_eq!(evaluate([&a, &stranger, &c]), [Ok(()), Err(Mismatch::OtherCluster(None)), Ok(())]);
        assert_eq!(evaluate([&empty(1), &b, &c]), [Ok(()), Ok(()), Ok(())]);
        assert_eq!(evaluate([&b, &empty(1), &c]), [is("b"), Err(Mismatch::NameTaken), Ok(())]);
    }
}

#[test]
fn a_new_cluster_with_one_wrong_url_changes_nothing() {
    let [.., c] = cluster(10, None);
    assert_eq!(evaluate([&empty(1), &empty(2), &c]), vec![Err(Mismatch::MostAreEmpty("c".into())); 3]);
    let doubled = |name: &str| Err(Mismatch::Doubled(name.into()));
    assert_eq!(evaluate([&empty(1), &empty(1), &empty(2)]), [doubled("b"), doubled("a"), Err(Mismatch::Undecided)]);
}

#[test]
fn a_removed_node_takes_a_name_only_through_a_ring_change() {
    let id = ClusterId::Founded(1);
    let ([a, b, _], mut ring, mut removed) = (cluster(10, Some(id)), ring_of(NAMES), empty(1));
    ring.number = 5;
    removed.document = Some(ring.clone());
    removed.identity = Some(Identity { cluster: id, name: Some("d".into()) });
    let verdict_as_c = |ring: &Document| identify(ring, &[&a, &b, &removed].map(Reached::Node), &[]).verdicts.remove(2);
    assert_eq!(verdict_as_c(&ring), Verdict::Reject(Mismatch::Removed));
    ring.peers.push(Peer::of("c".into(), &removed.status));
    assert!(matches!(verdict_as_c(&ring), Verdict::Assign(_)));
}

#[test]
fn a_coordinator_stays_with_its_cluster() {
    let (own, [a, b, _]) = (cluster(10, None), cluster(20, None));
    let foreign = || Err(Mismatch::OtherCluster(None));
    assert_eq!(judge_as(NAMES, [&a, &b, &own[2]], &own), [foreign(), foreign(), Ok(())]);
}

#[test]
fn only_adopting_nodes_are_renamed() {
    let mut nodes = cluster(10, Some(ClusterId::Founded(1)));
    let rename = |nodes: &[IdentityReport; 3]| judge_as(["x", "y", "z"], nodes.each_ref(), &[]);
    assert_eq!(rename(&nodes), NAMES.map(|name| Err(Mismatch::UnlistedName(name.into()))));
    for node in &mut nodes {
        node.status.epoch = None;
    }
    assert_eq!(rename(&nodes), [Ok(()), Ok(()), Ok(())]);
    assert_eq!(evaluate([&nodes[1], &nodes[0], &nodes[2]]), [is("b"), is("a"), Ok(())]);
}

#[test]
fn adopting_nodes_with_data_take_no_larger_ring() {
    let [a, b, c] = cluster(10, None).map(|mut report| {
        (report.status.epoch, report.status.commit) = (None, 1);
        report
    });
    let grown = judge_as(["a", "b", "c", "d"], [&a, &b, &c, &empty(1)], &[]);
    assert_eq!(grown, vec![Err(Mismatch::AdoptionLosesKeys); 4]);
    assert_eq!(evaluate([&a, &b, &c]), [Ok(()), Ok(()), Ok(())]);
}

#[test]
fn identities_survive_their_text_form() {
    for text in ["00000000000000ff/a", "copy-00000000000000ff", "ffffffffffffffff/http://a:1"] {
        assert_eq!(text.parse::<Identity>().unwrap().to_string(), text);
    }
    for text in ["", "ff/a", "copy-/a", "staging/a"] {
        assert_eq!(text.parse::<Identity>(), Err(ParseError), "{text}");
    }
}
