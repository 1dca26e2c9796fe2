//! Cluster discovery: from the nodes' identity reports, a coordinator determines which cluster it serves, and whether each configured
//! address leads to the right node. A node is *used* once a cluster relies on it.

use std::sync::Arc;

use super::{Assignment, ClusterId, Identity, IdentityReport};
use crate::hash::stable_hash;
use crate::mutants::IdentityMutant;
use crate::reconfiguration::Document;

/// The result of an identity query to one address.
#[derive(Debug, Clone, Copy)]
pub enum Reached<'a> {
    /// No usable response.
    Nobody,
    /// A node.
    Node(&'a IdentityReport),
}

/// The reason why an address cannot be used. Messages show the text after the node's configured name and URL.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Mismatch {
    /// Another node of this cluster.
    #[error("this URL leads to the node {0}; check the URLs in BACKENDS")]
    OtherNode(Arc<str>),
    /// A node of this cluster whose name the ring does not have.
    #[error(
        "this URL leads to the node {0}, which is not in this ring; check BACKENDS, or rename the nodes of an unchanged ring with \
         ADOPT_RING=1"
    )]
    UnlistedName(Arc<str>),
    /// It has no name, but another node has the one that it is addressed by.
    #[error("another node has this name; check the URLs in BACKENDS")]
    NameTaken,
    /// The address of that name leads to the same node.
    #[error("this URL leads to the same node as that of {0}; BACKENDS must name each node once")]
    Doubled(Arc<str>),
    /// A node of another cluster.
    #[error(
        "the node at this URL belongs to another cluster ({}); check the URLs in BACKENDS",
        .0.as_ref().map_or_else(|| "it has no id yet".to_owned(), |identity| format!("it is {identity}"))
    )]
    OtherCluster(Option<Identity>),
    /// It has no name yet, and was set up with other settings.
    #[error("the node belongs to another ring; check BACKENDS and RF, and change them only with `dronedispatch ring`")]
    OtherRing,
    /// It was removed from a ring.
    #[error("the node was removed from a ring; update BACKENDS, or delete the node's files to use it in a new cluster")]
    Removed,
    /// It is empty, or was upgraded a moment ago.
    #[error("the node has not received its name yet")]
    Unnamed,
    /// It is unknown which cluster the addresses mean.
    #[error("the cluster is being set up: waiting for a majority of distinct nodes that belong to one cluster")]
    Undecided,
    /// All nodes have responded, and no cluster has a majority of them.
    #[error(
        "the nodes belong to different clusters ({0}); check the URLs in BACKENDS, or give all nodes of a copy the same --id"
    )]
    Split(String),
    /// `ADOPT_RING` would put keys on nodes that do not have them.
    #[error(
        "ADOPT_RING moves no keys, so this ring would lose some; go back to the former BACKENDS, and use `dronedispatch ring`"
    )]
    AdoptionLosesKeys,
    /// Most nodes are empty, and the others are in use.
    #[error(
        "most nodes are empty, but {0} belongs to a cluster; for a new cluster check its URL in BACKENDS, and after lost disks save \
         its keys with `dronedispatch backup --from-nodes`"
    )]
    MostAreEmpty(Arc<str>),
}

/// The coordinator's decision about an address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// Nothing new is known.
    Silent,
    /// Use it, with requests for this identity.
    Use(Identity),
    /// Use it once it has accepted this.
    Assign(Assignment),
    /// Send it nothing.
    Reject(Mismatch),
}

/// The result of [`identify`].
#[derive(Debug)]
pub struct Survey {
    /// By address.
    pub verdicts: Vec<Verdict>,
    /// The used nodes of the coordinator's cluster: the next call's `known`.
    pub known: Vec<IdentityReport>,
}

/// Evaluates the responses from the addresses of [`Document::members`]. `known` is empty at a coordinator's start. From then on it keeps
/// the coordinator with one cluster, whatever happens to the addresses.
#[must_use]
pub fn identify(ring: &Document, reached: &[Reached<'_>], known: &[IdentityReport]) -> Survey {
    let names = ring.members().into_iter().map(|member| &member.name);
    let found = names.clone().zip(reached).filter_map(|(name, reached)| match reached {
        Reached::Node(report) => Some((name, *report)),
        Reached::Nobody => None,
    });
    let addresses = Addresses {
        ring,
        found: found.collect(),
        silent: reached.iter().filter(|one| matches!(one, Reached::Nobody)).count(),
    };
    let members = match known {
        [] => addresses.elect(),
        _ => Ok(addresses.relatives_of(known)),
    };
    let cluster = members.map(|members| Cluster::new(&addresses, members, known));
    let verdict = |(name, reached): (&Arc<str>, &Reached<'_>)| match (reached, &cluster) {
        (Reached::Nobody, _) => Verdict::Silent,
        (Reached::Node(report), Ok(cluster)) => cluster.verdict(name, report),
        (Reached::Node(report), Err(_)) if report.has_left() => Verdict::Reject(Mismatch::Removed),
        (Reached::Node(report), Err(why)) => {
            Verdict::Reject(addresses.doubled(name, report).unwrap_or_else(|| why.clone()))
        }
    };
    Survey {
        verdicts: names.zip(reached).map(verdict).collect(),
        known: cluster.iter().flat_map(|own| own.members.iter().copied()).cloned().collect(),
    }
}

/// The responses of one survey.
struct Addresses<'a> {
    ring: &'a Document,
    /// Each address's name in the ring, and the report that came from it.
    found: Vec<(&'a Arc<str>, &'a IdentityReport)>,
    silent: usize,
}

impl<'a> Addresses<'a> {
    /// Each node once, however many addresses lead to it.
    fn nodes(&self) -> impl Iterator<Item = &'a IdentityReport> {
        let is_first = |index: usize, report| !self.found[..index].iter().any(|(_, other)| other.is_same_node(report));
        let reports = self.found.iter().enumerate();
        reports.filter_map(move |(index, (_, report))| is_first(index, report).then_some(*report))
    }

    /// Rule: a node that two addresses lead to gets no name. Otherwise it could get the name of the wrong address, and keep it.
    fn doubled(&self, name: &str, report: &IdentityReport) -> Option<Mismatch> {
        let mut others = self.found.iter().filter(|(other, _)| ***other != *name);
        let (other, _) =
            others.find(|(_, other)| other.is_same_node(report) && !IdentityMutant::DoubledNodeNamed.is_active())?;
        Some(Mismatch::Doubled(Arc::clone(other)))
    }

    /// The used nodes that are related to `roots`, also through each other. Unused ones link nothing, because they may change clusters.
    fn relatives_of(&self, roots: &[IdentityReport]) -> Vec<&'a IdentityReport> {
        let mut rest: Vec<_> = self.nodes().filter(|report| !report.status.is_unused()).collect();
        let mut relatives: Vec<&IdentityReport> = Vec::new();
        while let Some(index) = rest.iter().position(|report| {
            let mut linked = roots.iter().chain(relatives.iter().copied());
            linked.any(|other| other.is_related_to(report))
        }) {
            relatives.push(rest.remove(index));
        }
        relatives
    }

    /// The used nodes of the cluster that outnumbers all other used nodes plus the silent ones. Empty at a cluster's first start.
    fn elect(&self) -> Result<Vec<&'a IdentityReport>, Mismatch> {
        let (unused, used): (Vec<_>, Vec<_>) = self.nodes().partition(|report| report.status.is_unused());
        let is_suspect =
            |(name, report): &(&Arc<str>, &IdentityReport)| report.has_left() || self.doubled(name, report).is_some();
        if used.is_empty() && unused.len() > self.silent && !self.found.iter().any(is_suspect) {
            return Ok(Vec::new());
        }
        for (name, report) in self.found.iter().filter(|(_, report)| !report.status.is_unused()) {
            let members = self.relatives_of(std::slice::from_ref(report));
            let is_joining = |report: &IdentityReport| members.iter().any(|member| member.is_related_to(report));
            let joining = unused.iter().filter(|report| is_joining(report)).count();
            let (size, empty) = (members.len() + joining, unused.len() - joining);
            if !outnumbers(size, used.len() - members.len() + self.silent) {
                continue;
            }
            // So many lost disks cannot be refilled, unless each key has only one copy. More likely, the URL is wrong.
            if empty > size && self.ring.ring.list_len() > 1 && report.status.epoch.is_some() {
                return Err(Mismatch::MostAreEmpty(Arc::clone(name)));
            }
            return Ok(members);
        }
        if self.silent > 0 || used.is_empty() {
            return Err(Mismatch::Undecided);
        }
        let id = |report: &&IdentityReport| report.cluster().map_or_else(|| "no id".to_owned(), |id| id.to_string());
        Err(Mismatch::Split(used.iter().map(id).collect::<Vec<_>>().join(", ")))
    }

    /// As random as the incarnations, and the same for coordinators that see the same nodes.
    fn new_id(&self) -> ClusterId {
        let sum = self.nodes().map(|report| report.status.incarnation).fold(0, u64::wrapping_add);
        ClusterId::Founded(stable_hash(&sum.to_le_bytes()))
    }
}

/// The coordinator's cluster.
struct Cluster<'a> {
    addresses: &'a Addresses<'a>,
    /// Its used nodes that responded, or else those that did last.
    members: Vec<&'a IdentityReport>,
    id: ClusterId,
}

impl<'a> Cluster<'a> {
    /// Concurrent first coordinators that see different nodes may choose two ids. That is safe, because the nodes are related all the
    /// same. They converge on the id of a majority, or else on the lowest.
    fn new(addresses: &'a Addresses<'a>, mut members: Vec<&'a IdentityReport>, known: &'a [IdentityReport]) -> Self {
        if members.is_empty() {
            members.extend(known);
        }
        let ids = members.iter().filter_map(|report| report.cluster());
        let nodes = addresses.found.len() + addresses.silent;
        let has_majority = |id: &ClusterId| 2 * ids.clone().filter(|other| other == id).count() > nodes;
        let id = ids.clone().find(has_majority).or_else(|| ids.clone().min());
        let id = id.or_else(|| known.iter().find_map(IdentityReport::cluster));
        Self { id: id.unwrap_or_else(|| addresses.new_id()), addresses, members }
    }

    fn verdict(&self, name: &Arc<str>, report: &IdentityReport) -> Verdict {
        if self.would_lose_keys() {
            return Verdict::Reject(Mismatch::AdoptionLosesKeys);
        }
        let identity = Identity { cluster: self.id, name: Some(Arc::clone(name)) };
        if report.identity.as_ref() == Some(&identity) {
            return Verdict::Use(identity);
        }
        let mismatch =
            if report.status.is_unused() { self.check_unused(name, report) } else { self.check_used(name, report) };
        match mismatch {
            Err(mismatch) => Verdict::Reject(mismatch),
            Ok(()) => Verdict::Assign(Assignment {
                identity,
                replaces: report.identity.clone(),
                incarnation: report.status.incarnation,
                was_unused: report.status.is_unused(),
            }),
        }
    }

    /// Whether nodes with data are about to adopt a ring with new names, in which a quorum may have no copy of a key.
    fn would_lose_keys(&self) -> bool {
        let (layout, members) = (&self.addresses.ring.ring, || self.members.iter());
        let is_adopting = members().all(|report| report.status.epoch.is_none())
            && members().any(|report| report.status.commit > 0 && report.status.generation > 0);
        let knows = |report: &IdentityReport, name: &Arc<str>| {
            report.name() == Some(name) || report.status.peers.iter().any(|peer| peer.name == *name)
        };
        let has_new_names = || layout.nodes.iter().any(|node| !members().any(|report| knows(report, &node.name)));
        let empty = || self.addresses.nodes().filter(|report| report.status.is_unused()).count();
        is_adopting && has_new_names() && (layout.list_len() < layout.nodes.len() || empty() > 1)
    }

    /// A used node has the name that it stores, or else the one under which the others remember it.
    fn check_used(&self, name: &Arc<str>, report: &IdentityReport) -> Result<(), Mismatch> {
        let ring = self.addresses.ring;
        if !self.has(report) {
            return Err(Mismatch::OtherCluster(report.identity.clone()));
        }
        let is_remembered = self.remembered_names(report).any(|own| own == name);
        // `ADOPT_RING` has made it forget its ring.
        let is_adopting = report.status.epoch.is_none();
        let has_our_ring = is_adopting || ring.number > 1 || report.status.epoch == Some(ring.epoch);
        match report.name() {
            Some(own) if own == name => Ok(()),
            Some(own) if ring.has_member(own) => Err(Mismatch::OtherNode(Arc::clone(own))),
            Some(_) if is_adopting => self.check_name_is_free(name, report),
            // Its stored name is out of date, because a release without identities has renamed it in the ring.
            Some(_) if is_remembered && has_our_ring => Ok(()),
            Some(own) => Err(Mismatch::UnlistedName(Arc::clone(own))),
            None if may_take_name_unchecked(is_remembered) => Ok(()),
            None if !has_our_ring => Err(Mismatch::OtherRing),
            None => self.check_name_is_free(name, report),
        }
    }

    /// An unused node has nothing to lose, so it takes any name that no other node has.
    fn check_unused(&self, name: &Arc<str>, report: &IdentityReport) -> Result<(), Mismatch> {
        let ring = self.addresses.ring;
        if self.remembered_names(report).any(|own| own == name) {
            return Ok(());
        }
        // A removed node returns only through a ring change, which records its name. Otherwise a wrong URL would make it pass for a
        // member whose disk was lost.
        if report.has_left() {
            return Err(Mismatch::Removed);
        }
        // The name may have left the ring since.
        let mut documents = self.members.iter().filter_map(|member| member.document.as_ref());
        if documents.any(|document| document.number > ring.number) {
            return Err(Mismatch::Unnamed);
        }
        let is_named_by_us = self.members.is_empty() || report.cluster() == Some(self.id);
        match report.name() {
            Some(own) if is_named_by_us && own != name && ring.has_member(own) => {
                Err(Mismatch::OtherNode(Arc::clone(own)))
            }
            _ => self.check_name_is_free(name, report),
        }
    }

    fn check_name_is_free(&self, name: &Arc<str>, report: &IdentityReport) -> Result<(), Mismatch> {
        let is_other = |own: &&Arc<str>| *own != name && self.addresses.ring.has_member(own);
        if let Some(own) = self.remembered_names(report).find(is_other) {
            return Err(Mismatch::OtherNode(Arc::clone(own)));
        }
        let has_name = |other: &IdentityReport| match other.name() {
            Some(own) => own == name,
            None => self.remembered_names(other).any(|own| own == name),
        };
        let mut others = self.addresses.nodes().filter(|other| !other.is_same_node(report));
        let is_taken = others.any(|other| !other.status.is_unused() && self.has(other) && has_name(other));
        // No node is among its own peers.
        if is_taken || report.status.peers.iter().any(|peer| peer.name == *name) {
            return Err(Mismatch::NameTaken);
        }
        self.addresses.doubled(name, report).map_or(Ok(()), Err)
    }

    fn has(&self, report: &IdentityReport) -> bool {
        self.members.iter().any(|member| member.is_related_to(report))
    }

    fn remembered_names(&self, report: &IdentityReport) -> impl Iterator<Item = &Arc<str>> {
        let incarnation = report.status.incarnation;
        let peers = self.members.iter().flat_map(|member| &member.status.peers);
        let peers = peers.chain(&self.addresses.ring.peers);
        peers.filter(move |peer| peer.incarnation == incarnation).map(|peer| &peer.name)
    }
}

/// Rule: a starting coordinator serves a cluster only if its nodes outnumber all that may belong to another one, silent nodes included.
/// Otherwise one wrong address could decide which cluster it serves.
fn outnumbers(members: usize, possible_others: usize) -> bool {
    members > possible_others || IdentityMutant::MinorityElected.is_active()
}

/// Rule: a node with data from a release without identities gets the name of its address at once only if its peers know it by that name.
/// Otherwise a wrong address would give it another node's name.
fn may_take_name_unchecked(is_remembered: bool) -> bool {
    is_remembered || IdentityMutant::NamedByAddress.is_active()
}
