//! Whether the listed nodes are different nodes of one cluster, and how much of it they are.

use std::collections::BTreeSet;
use std::fmt;

use anyhow::{bail, ensure};
use register::damage::DamageStatus;
use register::identity::Identity;
use register::membership::NodeStatus;
use register::reconfiguration::{Document, Zones};
use register::{Epoch, Standing};

use super::node_url::NodeUrl;

/// What a node says about itself.
#[derive(Debug, Clone)]
pub(super) struct Survivor {
    pub(super) url: NodeUrl,
    /// `None` if the cluster stopped before the node learned it.
    pub(super) identity: Option<Identity>,
    pub(super) status: NodeStatus,
    /// `None` until the first ring change.
    pub(super) document: Option<Document>,
    pub(super) records: u64,
    pub(super) damage: DamageStatus,
}

/// What two nodes show about their clusters.
#[derive(Debug, PartialEq, Eq)]
enum Clusters {
    Same,
    Different,
    Unknown,
}

impl Survivor {
    /// Salvaged files may have keys that their node has lost since, so they may be listed beside it.
    fn is_same_node(&self, other: &Self) -> bool {
        self.status.incarnation == other.status.incarnation
            || self.has_same_name(other) && !self.damage.salvaged && !other.damage.salvaged
    }

    fn has_same_name(&self, other: &Self) -> bool {
        self.identity.as_ref().is_some_and(|own| own.name.is_some()) && self.identity == other.identity
    }

    /// Uses the strongest evidence that both nodes have. `IdentityReport::is_related_to` accepts any evidence, which could mix two clusters that once
    /// shared a node into one backup.
    fn clusters(&self, other: &Self) -> Clusters {
        let is_same = if let (Some(own), Some(other)) = (&self.identity, &other.identity) {
            own.cluster == other.cluster
        } else if let (Some(own), Some(other)) = (&self.document, &other.document) {
            own.cluster == other.cluster
        } else if self.origin().zip(other.origin()).is_some_and(|(own, other)| own != other) {
            false
        } else if self.incarnations().is_disjoint(&other.incarnations()) {
            // Clusters with the same node names have the same origin.
            return Clusters::Unknown;
        } else {
            !self.contradicts(other)
        };
        if is_same { Clusters::Same } else { Clusters::Different }
    }

    /// Whether they remember different nodes under one name and generation. A wrong URL makes two clusters share a node, but not
    /// the rest. A node that both know is no evidence, because swapped URLs can leave it remembered under two names.
    fn contradicts(&self, other: &Self) -> bool {
        let only_known_to = |node: &Self, other: &Self| -> BTreeSet<_> {
            let known = other.incarnations();
            let peers = node.status.peers.iter().filter(|peer| !known.contains(&peer.incarnation));
            peers.map(|peer| (peer.name.clone(), peer.generation)).collect()
        };
        !only_known_to(self, other).is_disjoint(&only_known_to(other, self))
    }

    fn origin(&self) -> Option<Epoch> {
        let stored = self.document.as_ref().map(|document| document.origin);
        stored.or(self.status.epoch)
    }

    /// Its own and those that it remembers. A filling node has a new one that nobody knows, but it still remembers the others.
    fn incarnations(&self) -> BTreeSet<u64> {
        let listed = self.document.iter().flat_map(|document| &document.peers);
        let peers = self.status.peers.iter().chain(listed);
        peers.map(|peer| peer.incarnation).chain([self.status.incarnation]).collect()
    }

    /// A filling node is blank after a restart.
    fn is_filling(&self) -> bool {
        matches!(self.status.standing, Standing::Filling { .. } | Standing::Blank)
    }

    fn document_number(&self) -> u64 {
        self.document.as_ref().map_or(1, |document| document.number)
    }

    /// Whether a change was completed without it. It may then hold keys that have since moved and been deleted.
    fn has_missed(&self, newest: &Document) -> bool {
        self.document_number() < newest.formed_at
    }

    /// Whether it is known to be no node of this ring.
    fn is_outside(&self, newest: &Document) -> bool {
        let listed = newest.peers.iter().find(|peer| peer.incarnation == self.status.incarnation);
        let name = self.identity.as_ref().and_then(|identity| identity.name.as_deref());
        name.or(listed.map(|peer| &*peer.name)).is_some_and(|name| !newest.has_member(name))
    }
}

impl fmt::Display for Survivor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (", self.url)?;
        if let Some(Identity { cluster, name: Some(name) }) = &self.identity {
            write!(f, "node {name} of cluster {cluster}, ")?;
        }
        write!(f, "{} records)", self.records)
    }
}

/// Fails unless they are different nodes of one cluster.
pub(super) fn check(nodes: &[Survivor]) -> anyhow::Result<()> {
    for (index, node) in nodes.iter().enumerate() {
        for earlier in &nodes[..index] {
            ensure!(
                earlier.clusters(node) != Clusters::Different,
                "--from-nodes: {earlier} and {node} belong to different clusters; list the nodes of one"
            );
            ensure!(
                !earlier.is_same_node(node),
                "--from-nodes: {earlier} and {node} are the same node, or copies of it; list each node once"
            );
        }
    }
    ensure!(
        !nodes.is_empty(),
        "--from-nodes: all these nodes are empty; expected kvstores that run on the surviving files"
    );
    // A salvaged node may have lost all evidence of its cluster. `warnings` reports that.
    let mut intact = nodes.iter().filter(|node| !node.damage.salvaged);
    let Some(first) = intact.next() else {
        return Ok(());
    };
    let (mut linked, mut rest) = (vec![first], Vec::from_iter(intact));
    while let Some(node) = linked.pop() {
        linked.extend(rest.extract_if(.., |other| node.clusters(other) == Clusters::Same));
    }
    if let Some(stranger) = rest.first() {
        bail!(
            "--from-nodes: {first} and {stranger} know no node in common, so they seem to belong to different clusters; \
             list the nodes of one"
        );
    }
    Ok(())
}

fn newest_document(nodes: &[Survivor]) -> Option<&Document> {
    let documents = nodes.iter().filter_map(|node| node.document.as_ref());
    documents.max_by_key(|document| document.number)
}

/// How many nodes of the ring these are, and how many it has, as far as they know.
pub(super) fn coverage(nodes: &[Survivor]) -> (usize, usize) {
    let is_first =
        |(index, node): &(usize, &Survivor)| !nodes[..*index].iter().any(|earlier| earlier.has_same_name(node));
    let distinct = nodes.iter().enumerate().filter(is_first);
    if let Some(newest) = newest_document(nodes) {
        let members = distinct.filter(|(_, node)| !node.is_outside(newest));
        return (members.count(), newest.members().len());
    }
    let peers = nodes.iter().map(|node| &node.status.peers).filter(|peers| !peers.is_empty());
    let names: BTreeSet<_> = peers.clone().flatten().map(|peer| &peer.name).collect();
    // A node is remembered only by the others.
    let (read, size) = (distinct.count(), names.len() + usize::from(peers.count() == 1));
    (read, size.max(read))
}

/// Whether the ring has zones, and the nodes that are missing or filling can be all homes of no key.
fn has_copy_of_every_key(nodes: &[Survivor], newest: &Document) -> bool {
    let is_intact = |name: &str| {
        let is_it = |node: &&Survivor| node.identity.as_ref().and_then(|own| own.name.as_deref()) == Some(name);
        nodes.iter().filter(is_it).any(|node| !node.is_filling())
    };
    let ring = &newest.ring;
    let zones = Zones::of_ring(ring, ring.nodes.iter().map(|node| &*node.name));
    ring.has_zones() && zones.weight(|node| !is_intact(&ring.nodes[node].name)) < ring.rf
}

/// What makes a loss more likely with these nodes.
pub(super) fn warnings(nodes: &[Survivor]) -> Vec<String> {
    let (newest, (read, size)) = (newest_document(nodes), coverage(nodes));
    let mut warnings = Vec::new();
    if read < size {
        let unread = size - read;
        let lost = unread + nodes.iter().filter(|node| node.is_filling()).count();
        let effect = match newest.map(|document| document.ring.rf) {
            Some(rf) if newest.is_some_and(|document| has_copy_of_every_key(nodes, document)) => {
                format!("with RF={rf} and the ring's availability zones, every key that was fully replicated is saved")
            }
            Some(rf) if rf > lost => format!("with RF={rf}, every key that was fully replicated is saved"),
            Some(rf) => format!("with RF={rf}, a share of all keys may be missing"),
            // Nodes do not store the RF of the first ring.
            None => format!("unless RF was above {lost}, a share of all keys may be missing"),
        };
        warnings.push(format!("the backup lacks {unread} of {size} nodes; {effect}"));
    }
    for node in nodes {
        if node.damage.salvaged {
            warnings.push(format!(
                "{} was salvaged from a damaged database; its keys may be missing, stale or undeleted, and it cannot name them",
                node.url
            ));
            if nodes.iter().any(|other| node.clusters(other) == Clusters::Unknown) {
                warnings.push(format!(
                    "{} cannot prove its cluster; make sure that its files belong to this one",
                    node.url
                ));
            }
            continue;
        }
        if node.is_filling() {
            warnings.push(format!(
                "{} was filling or waiting to be filled; if its disk was replaced, it has only a part of its keys",
                node.url
            ));
        }
        if newest.is_some_and(|newest| node.has_missed(newest)) {
            warnings.push(format!(
                "{} has missed a ring change, and may bring back keys that were deleted since; leave it out to avoid that",
                node.url
            ));
        }
    }
    warnings
}

#[cfg(test)]
mod tests {
    use register::membership::Peer;
    use register::reconfiguration::{Layout, Member};

    use super::*;

    /// The last digit of an incarnation is its name.
    fn node(incarnation: u64, peers: &[u64], identity: &str) -> Survivor {
        let peer = |&incarnation: &u64| Peer {
            name: (incarnation % 10).to_string().into(),
            generation: 1,
            incarnation,
            commit: 0,
        };
        Survivor {
            url: format!("http://node{incarnation}").parse().unwrap(),
            identity: format!("000000000000000{identity}").parse().ok(),
            status: NodeStatus {
                incarnation,
                standing: Standing::Voting,
                epoch: Some(Epoch(1)),
                peers: peers.iter().map(peer).collect(),
                ..NodeStatus::default()
            },
            document: None,
            records: 1,
            damage: DamageStatus::default(),
        }
    }

    /// The node after a change to the nodes a, b and c.
    fn changed(mut node: Survivor, cluster: u64) -> Survivor {
        let member = |name: &str| Member { name: name.into(), url: name.into(), seat: name.into() };
        let nodes = ["a", "b", "c"].map(member).into();
        node.status.epoch = Some(Epoch(4));
        node.document = Some(Document {
            number: 4,
            formed_at: 4,
            cluster: Some(Epoch(cluster)),
            ..Document::first(Layout { nodes, rf: 2 }, Epoch(1))
        });
        node
    }

    #[test]
    fn an_id_a_document_or_a_common_node_shows_one_cluster() {
        for nodes in [
            vec![node(1, &[], "1/http://a:1"), node(2, &[], "1/http://b:1")],
            vec![changed(node(1, &[], ""), 7), changed(node(2, &[], ""), 7)],
            vec![changed(node(1, &[2], "1/a"), 7), node(2, &[1], "")],
            // Both are filling, under new incarnations.
            vec![node(11, &[2, 3], ""), node(12, &[1, 3], "")],
            vec![node(1, &[], ""), node(2, &[], ""), node(3, &[1, 2], "")],
        ] {
            check(&nodes).unwrap();
        }
    }

    #[test]
    fn a_backup_without_one_zone_is_complete() {
        let warning = |names: &str| {
            let member = |seat: &str| Member { name: seat[2..].into(), url: seat[2..].into(), seat: seat.into() };
            let nodes = ["x/a", "y/b", "z/c", "x/d", "y/e", "z/f"].map(member).into();
            let document = Some(Document::first(Layout { nodes, rf: 2 }, Epoch(1)));
            let survivor =
                |name: char| Survivor { document: document.clone(), ..node(name.into(), &[], &format!("1/{name}")) };
            warnings(&Vec::from_iter(names.chars().map(survivor))).remove(0)
        };
        assert!(warning("bcef").ends_with("every key that was fully replicated is saved"));
        assert!(warning("cdef").ends_with("a share of all keys may be missing"));
    }

    #[test]
    fn other_clusters_and_doubles_are_rejected() {
        let mut other_ring = node(2, &[1], "");
        other_ring.status.epoch = Some(Epoch(2));
        let first = changed(node(1, &[2, 3], "1/a"), 7);
        for (second, problem) in [
            (changed(node(2, &[1], "2/b"), 7), "different clusters"),
            (changed(node(2, &[1], ""), 8), "different clusters"),
            (other_ring, "different clusters"),
            // The first node was once given its URL.
            (node(3, &[21, 22], ""), "different clusters"),
            (node(4, &[5, 6], ""), "no node in common"),
            (node(1, &[2, 3], ""), "the same node"),
            (node(11, &[2, 3], "1/a"), "the same node"),
        ] {
            let error = check(&[first.clone(), second]).unwrap_err().to_string();
            assert!(error.contains(problem), "{error}");
        }
    }

    #[test]
    fn salvaged_files_are_accepted_unless_they_are_known_to_be_foreign() {
        let with_salvaged = |identity| {
            let mut salvaged = node(9, &[], identity);
            (salvaged.damage.salvaged, salvaged.status.epoch) = (true, None);
            [salvaged, node(1, &[2, 3], "1/a")]
        };
        for (identity, read, is_unproven) in [("1/a", 1, false), ("1/b", 2, false), ("", 2, true)] {
            let nodes = with_salvaged(identity);
            check(&nodes).unwrap();
            assert_eq!(coverage(&nodes), (read, 3));
            let said = warnings(&nodes).join("\n");
            assert!(said.contains("node9 was salvaged"), "{said}");
            assert_eq!(said.contains("cannot prove"), is_unproven, "{said}");
        }
        assert!(check(&with_salvaged("2/b")).is_err());
    }

    #[test]
    fn a_removed_node_does_not_count_and_is_named() {
        assert_eq!(coverage(&[node(1, &[2, 3], "")]), (1, 3));
        assert_eq!(coverage(&[node(1, &[2, 3], ""), node(2, &[1, 3], "")]), (2, 3));
        let said = warnings(&[changed(node(1, &[], "1/a"), 7), node(4, &[], "1/d")]).join("\n");
        assert!(said.contains("lacks 2 of 3 nodes; with RF=2, a share"), "{said}");
        assert!(said.contains("node4 has missed a ring change"), "{said}");
    }
}
