use super::*;
use crate::membership::{ObservedNode, Peer};
use crate::mutants::{ScriptedMutant, inject_scripted};
use crate::paxos::ballot::Ballot;
use crate::reconfiguration::{Document, Layout, Member};
use crate::voting::{counted_refill, plan};
use Standing::{Blank, Returned, Voting};

const FILLING: Standing = Standing::Filling { above: Ballot::ZERO };

/// Nodes and one coordinator.
struct Cluster {
    ring: Layout,
    /// `None` while a node is down.
    nodes: Vec<Option<NodeStatus>>,
    known: Vec<KnownCommits>,
    drawn: u64,
}

fn empty(incarnation: u64) -> NodeStatus {
    NodeStatus { incarnation, ..NodeStatus::default() }
}

impl Cluster {
    /// Also returns the nodes' files at commit 0, and their newest ones, at commit 9.
    fn new(count: u64, rf: usize) -> (Self, Vec<NodeStatus>, Vec<NodeStatus>) {
        let member = |node: u64| Member {
            name: node.to_string().into(),
            url: node.to_string().into(),
            seat: node.to_string().into(),
        };
        let mut cluster = Self {
            ring: Layout { nodes: (0..count).map(member).collect(), rf },
            nodes: (0..count).map(empty).map(Some).collect(),
            known: (0..count).map(|_| KnownCommits::default()).collect(),
            drawn: 100,
        };
        let [old, newest] = [0, 9].map(|commit| {
            cluster.nodes.iter_mut().flatten().for_each(|node| node.commit = commit);
            cluster.settle();
            cluster.nodes.iter().flatten().cloned().collect()
        });
        (cluster, old, newest)
    }

    /// Starts the first nodes on these files.
    fn start(&mut self, files: &[NodeStatus]) -> Vec<Standing> {
        for (node, files) in self.nodes.iter_mut().zip(files) {
            *node = Some(files.clone().after_restart());
        }
        self.settle()
    }

    /// Gives each node the zone at its place in `zones`.
    fn set_zones(&mut self, zones: &str) {
        for (node, zone) in self.ring.nodes.iter_mut().zip(zones.chars()) {
            node.seat = format!("{zone}/{}", node.name).into();
        }
    }

    fn document(&self) -> Document {
        Document::first(self.ring.clone(), Epoch(1))
    }

    fn seen(&self) -> Vec<ObservedNode> {
        let nodes = self.ring.nodes.iter().zip(self.nodes.clone());
        nodes.map(|(member, status)| ObservedNode { name: member.name.clone(), status }).collect()
    }

    /// Plans and sends until the plan is empty. Returns the standings of the nodes that are up.
    fn settle(&mut self) -> Vec<Standing> {
        for _ in 0..10 {
            for (node, known) in self.nodes.iter().zip(&mut self.known) {
                let (Some(node), at_send) = (node, *known) else {
                    continue;
                };
                Files::of(node, None).compare(known, &at_send);
                if node.standing == Voting && known.rolled_back().is_none() {
                    known.record(node.incarnation, node.commit);
                }
            }
            let plan = plan(&self.seen(), &self.known, &self.document(), Ballot::ZERO);
            if plan.requests.is_empty() {
                return self.nodes.iter().flatten().map(|node| node.standing).collect();
            }
            for (to, request) in plan.requests {
                self.drawn += 1;
                let amendment = plan.amendments[to].and_then(|sent| Amendment::from_query(&sent.to_query()));
                assert_eq!(amendment, plan.amendments[to]);
                let decision = decide(self.nodes[to].as_ref().unwrap(), &request, amendment, self.drawn, Epoch(1));
                self.nodes[to] = decision.status.or(self.nodes[to].take());
            }
        }
        panic!("no end: {:#?}", self.nodes);
    }
}

#[test]
fn too_many_old_nodes_wait_for_their_newest_files() {
    for (count, rf, affected) in [(2, 2, 1), (3, 2, 2), (3, 2, 3), (5, 3, 3), (9, 2, 2)] {
        let (mut cluster, old, newest) = Cluster::new(count, rf);
        assert_eq!(cluster.start(&old[..affected])[..affected], vec![Returned; affected]);
        assert_eq!(cluster.start(&newest[..affected]), vec![Voting; newest.len()]);
    }
}

#[test]
fn a_refill_starts_once_it_can_finish() {
    let (mut cluster, old, newest) = Cluster::new(3, 2);
    cluster.nodes[2] = None;
    assert_eq!(cluster.start(&old[..1]), [Returned, Voting]);
    cluster.nodes[2] = Some(newest[2].clone());
    assert_eq!(cluster.settle(), [FILLING, Voting, Voting]);
}

#[test]
fn old_files_do_not_confirm_each_other_after_their_witness_is_gone() {
    for is_witness_a_node in [false, true] {
        let (mut cluster, old, _) = Cluster::new(3, 2);
        if is_witness_a_node {
            cluster.known.fill(KnownCommits::default());
        } else {
            cluster.nodes[2] = None;
        }
        cluster.start(&old[..2]);
        cluster.nodes[2] = None;
        cluster.known.fill(KnownCommits::default());
        assert_eq!(cluster.settle(), [Returned; 2]);
    }
}

#[test]
fn resumed_snapshots_stop_voting_and_keep_their_incarnations() {
    let (mut cluster, old, newest) = Cluster::new(3, 2);
    (cluster.nodes[0], cluster.nodes[1]) = (Some(old[0].clone()), Some(old[1].clone()));
    assert_eq!(cluster.settle(), [Blank, Blank, Voting]);
    let (suspended, incarnation) = (cluster.nodes[0].as_ref().unwrap(), old[0].incarnation);
    assert_eq!(suspended.incarnation, incarnation);
    let late = NodeRequest::Admit { incarnation, commit: 0 };
    assert!(!decide(suspended, &late, None, 0, Epoch(1)).done);
    assert_eq!(cluster.start(&newest[..2]), [Voting; 3]);
}

#[test]
fn a_finding_is_withdrawn_only_for_files_that_cannot_have_caught_up() {
    // Each response has a standing, a commit number, and the one at the node's start.
    let is_withdrawn = |responses: &[(Standing, u64, u64)]| {
        let mut known = KnownCommits::default();
        known.record(1, 9);
        for &(standing, commit, start) in responses {
            let at_send = known;
            Files { incarnation: 1, commit, standing, start_commit: Some(start) }.compare(&mut known, &at_send);
        }
        known.rolled_back().is_none()
    };
    assert!(is_withdrawn(&[(Returned, 5, 5), (Voting, 12, 9)]));
    assert!(is_withdrawn(&[(Voting, 5, 0), (Blank, 12, 0), (Returned, 9, 9)]));
    assert!(!is_withdrawn(&[(Returned, 5, 5), (Voting, 12, 5)]));
    assert!(!is_withdrawn(&[(Returned, 5, 5), (Voting, 12, 5), (Returned, 12, 12)]));
    assert!(!is_withdrawn(&[(Voting, 5, 0), (Returned, 12, 12)]));
}

#[test]
fn only_copies_that_were_old_still_vote_when_the_ring_gets_more() {
    for standing in [Returned, Voting] {
        let (mut cluster, old, newest) = Cluster::new(3, 1);
        assert_eq!(cluster.start(&[empty(50)]), [FILLING, Voting, Voting]);
        cluster.nodes[0].as_mut().unwrap().standing = Voting;
        cluster.settle();
        cluster.nodes[0] = Some(NodeStatus { standing, ..newest[0].clone() });
        cluster.nodes[1] = Some(NodeStatus { standing, ..old[1].clone() });
        assert_eq!(cluster.settle(), [Voting; 3]);
        cluster.ring.rf = 2;
        assert_eq!(cluster.settle(), [Voting; 3]);
    }
}

#[test]
fn former_files_vote_only_if_the_refilling_node_never_counted() {
    for (is_one_down, former) in [(true, Voting), (false, FILLING)] {
        let (mut cluster, _, newest) = Cluster::new(5, 2);
        cluster.nodes[4].take_if(|_| is_one_down);
        assert_eq!(cluster.start(&[empty(50)])[0], FILLING);
        assert_eq!(counted_refill(&cluster.seen(), 0, &cluster.document()).is_none(), is_one_down);
        assert_eq!(cluster.start(&newest[..1])[0], former);
    }
}

#[test]
fn a_zone_that_is_cut_off_does_not_confirm_its_own_old_files() {
    for (mutant, standing) in [(Some(ScriptedMutant::OwnZoneWitnesses), Voting), (None, Returned)] {
        inject_scripted(mutant);
        let (mut cluster, old, _) = Cluster::new(6, 2);
        cluster.set_zones("xxyyzz");
        cluster.nodes[2..].fill(None);
        cluster.known.fill(KnownCommits::default());
        assert_eq!(cluster.start(&old[..2]), [standing; 2]);
    }
}

#[test]
fn a_new_incarnation_counts_only_if_a_witness_survives_two_zones() {
    for (mutant, counts) in [(Some(ScriptedMutant::WitnessesCounted), true), (None, false)] {
        inject_scripted(mutant);
        let (mut cluster, ..) = Cluster::new(9, 3);
        cluster.set_zones("vvwwxxyyz");
        let own = |standing| NodeStatus { standing, ..empty(50) };
        // Only the nodes of one other zone know it, and the ring tolerates the loss of both zones.
        let known_to = |witnesses: usize, standing| {
            let mut seen = cluster.seen();
            seen[0].status = Some(own(standing));
            for (node, status) in seen.iter_mut().filter_map(|node| node.status.as_mut()).enumerate() {
                let is_witness = (2..2 + witnesses).contains(&node);
                status.peers = Vec::from_iter(is_witness.then(|| Peer::of("0".into(), &own(standing))));
            }
            seen
        };
        for (witnesses, counts) in [(2, counts), (3, true)] {
            let counted = counted_refill(&known_to(witnesses, FILLING), 0, &cluster.document());
            let planned = plan(&known_to(witnesses, Blank), &[], &cluster.document(), Ballot::ZERO).requests;
            let is_admitted =
                planned.iter().any(|(to, request)| *to == 0 && matches!(request, NodeRequest::Admit { .. }));
            assert_eq!((counted.is_some(), is_admitted), (counts, counts), "{witnesses}");
        }
    }
}

#[test]
fn a_zone_on_old_files_is_refilled_unless_another_node_is_lost_too() {
    for (zones, expected) in [("xxyyzz", FILLING), ("xyxyzz", Returned)] {
        let (mut cluster, old, _) = Cluster::new(6, 2);
        cluster.set_zones(zones);
        assert_eq!(cluster.start(&old[..2])[..2], [expected; 2]);
    }
}

#[test]
fn a_refill_counts_beside_the_voters_of_the_other_zones() {
    // With three copies it shares lists with its zone, so it cannot finish yet.
    let (mut cluster, ..) = Cluster::new(9, 3);
    cluster.set_zones("xxxyyyzzz");
    cluster.nodes[1..3].fill(None);
    assert_eq!(cluster.start(&[empty(50)])[0], FILLING);
    assert!(counted_refill(&cluster.seen(), 0, &cluster.document()).is_some());
}
