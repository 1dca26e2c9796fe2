//! Cluster discovery: from the nodes' identity reports, a coordinator determines which cluster it serves, and whether each configured
//! address leads to the right node. A node is *used* once a cluster relies on it.

use std::sync::Arc;

use super::{Assignment, Card, ClusterId, Identity};
use crate::hash::stable_hash;
use crate::mutants::IdentityMutant;
use crate::reconfiguration::Document;

/// The result of an identity query to one address.
#[derive(Debug, Clone, Copy)]
pub enum Reached<'a> {
    /// No usable response.
    Nobody,
    /// A node of a release that does not understand the request.
    OldRelease,
    /// A node.
    Node(&'a Card),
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
    /// Use it, with requests for this identity; without one if its release knows none.
    Use(Option<Identity>),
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
    pub known: Vec<Card>,
}

/// Evaluates the responses from the addresses of [`Document::members`]. `known` is empty at a coordinator's start. From then on it keeps
/// the coordinator with one cluster, whatever happens to the addresses.
#[must_use]
pub fn identify(ring: &Document, reached: &[Reached<'_>], known: &[Card]) -> Survey {
    let names = ring.members().into_iter().map(|member| &member.name);
    let found = names.clone().zip(reached).filter_map(|(name, reached)| match reached {
        Reached::Node(card) => Some((name, *card)),
        Reached::Nobody | Reached::OldRelease => None,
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
        (Reached::OldRelease, _) => Verdict::Use(None),
        (Reached::Node(card), Ok(cluster)) => cluster.verdict(name, card),
        (Reached::Node(card), Err(_)) if card.has_left() => Verdict::Reject(Mismatch::Removed),
        (Reached::Node(card), Err(why)) => {
            Verdict::Reject(addresses.doubled(name, card).unwrap_or_else(|| why.clone()))
        }
    };
    Survey {
        verdicts: names.zip(reached).map(verdict).collect(),
        known: cluster
            .iter()
            .flat_map(|own| own.members.iter().copied())
            .cloned()
            .collect(),
    }
}

/// The responses of one survey.
struct Addresses<'a> {
    ring: &'a Document,
    /// Each address's name in the ring, and the report that came from it.
    found: Vec<(&'a Arc<str>, &'a Card)>,
    silent: usize,
}

impl<'a> Addresses<'a> {
    /// Each node once, however many addresses lead to it.
    fn nodes(&self) -> impl Iterator<Item = &'a Card> {
        let is_first = |place: usize, card| !self.found[..place].iter().any(|(_, other)| other.is_same_node(card));
        let cards = self.found.iter().enumerate();
        cards.filter_map(move |(place, (_, card))| is_first(place, card).then_some(*card))
    }

    fn doubled(&self, name: &str, card: &Card) -> Option<Mismatch> {
        let mut others = self.found.iter().filter(|(other, _)| ***other != *name);
        let (other, _) =
            others.find(|(_, other)| other.is_same_node(card) && !IdentityMutant::DoubledNodeNamed.is_active())?;
        Some(Mismatch::Doubled(Arc::clone(other)))
    }

    /// The used nodes that are related to `roots`, also through each other. Unused ones link nothing, because they may change clusters.
    fn relatives_of(&self, roots: &[Card]) -> Vec<&'a Card> {
        let mut rest: Vec<_> = self.nodes().filter(|card| !card.status.is_unused()).collect();
        let mut relatives: Vec<&Card> = Vec::new();
        while let Some(place) = rest.iter().position(|card| {
            let mut linked = roots.iter().chain(relatives.iter().copied());
            linked.any(|other| other.is_related_to(card))
        }) {
            relatives.push(rest.remove(place));
        }
        relatives
    }

    /// The used nodes of the cluster that outnumbers all other used nodes plus the silent ones. Empty at a cluster's first start.
    fn elect(&self) -> Result<Vec<&'a Card>, Mismatch> {
        let (unused, used): (Vec<_>, Vec<_>) = self.nodes().partition(|card| card.status.is_unused());
        let is_doubtful = |(name, card): &(&Arc<str>, &Card)| card.has_left() || self.doubled(name, card).is_some();
        if used.is_empty() && unused.len() > self.silent && !self.found.iter().any(is_doubtful) {
            return Ok(Vec::new());
        }
        for (name, card) in self.found.iter().filter(|(_, card)| !card.status.is_unused()) {
            let members = self.relatives_of(std::slice::from_ref(card));
            let is_joining = |card: &Card| members.iter().any(|member| member.is_related_to(card));
            let joining = unused.iter().filter(|card| is_joining(card)).count();
            let (size, empty) = (members.len() + joining, unused.len() - joining);
            if size <= used.len() - members.len() + self.silent && !IdentityMutant::MinorityElected.is_active() {
                continue;
            }
            // So many lost disks cannot be refilled, unless each key has only one copy. More likely, the URL is wrong.
            if empty > size && self.ring.ring.list_len() > 1 && card.status.epoch.is_some() {
                return Err(Mismatch::MostAreEmpty(Arc::clone(name)));
            }
            return Ok(members);
        }
        if self.silent > 0 || used.is_empty() {
            return Err(Mismatch::Undecided);
        }
        let id = |card: &&Card| card.cluster().map_or_else(|| "no id".to_owned(), |id| id.to_string());
        Err(Mismatch::Split(used.iter().map(id).collect::<Vec<_>>().join(", ")))
    }

    /// As random as the incarnations, and the same for coordinators that see the same nodes.
    fn new_id(&self) -> ClusterId {
        let sum = self
            .nodes()
            .map(|card| card.status.incarnation)
            .fold(0, u64::wrapping_add);
        ClusterId::Founded(stable_hash(&sum.to_le_bytes()))
    }
}

/// The coordinator's cluster.
struct Cluster<'a> {
    addresses: &'a Addresses<'a>,
    /// Its used nodes that responded, or else those that did last.
    members: Vec<&'a Card>,
    id: ClusterId,
}

impl<'a> Cluster<'a> {
    /// Concurrent first coordinators that see different nodes may choose two ids. That is safe, because the nodes are related all the
    /// same. They converge on the id of a majority, or else on the lowest.
    fn new(addresses: &'a Addresses<'a>, mut members: Vec<&'a Card>, known: &'a [Card]) -> Self {
        if members.is_empty() {
            members.extend(known);
        }
        let ids = members.iter().filter_map(|card| card.cluster());
        let nodes = addresses.found.len() + addresses.silent;
        let has_majority = |id: &ClusterId| 2 * ids.clone().filter(|other| other == id).count() > nodes;
        let id = ids.clone().find(has_majority).or_else(|| ids.clone().min());
        let id = id.or_else(|| known.iter().find_map(Card::cluster));
        Self {
            id: id.unwrap_or_else(|| addresses.new_id()),
            addresses,
            members,
        }
    }

    fn verdict(&self, name: &Arc<str>, card: &Card) -> Verdict {
        if self.would_lose_keys() {
            return Verdict::Reject(Mismatch::AdoptionLosesKeys);
        }
        let identity = Identity {
            cluster: self.id,
            name: Some(Arc::clone(name)),
        };
        if card.identity.as_ref() == Some(&identity) {
            return Verdict::Use(Some(identity));
        }
        let mismatch = if card.status.is_unused() {
            self.check_unused(name, card)
        } else {
            self.check_used(name, card)
        };
        match mismatch {
            Err(mismatch) => Verdict::Reject(mismatch),
            Ok(()) if card.process.is_none() => Verdict::Use(None),
            Ok(()) => Verdict::Assign(Assignment {
                identity,
                replaces: card.identity.clone(),
                incarnation: card.status.incarnation,
                was_unused: card.status.is_unused(),
            }),
        }
    }

    /// Whether nodes with data are about to adopt a ring with new names, in which a quorum may have no copy of a key.
    fn would_lose_keys(&self) -> bool {
        let (layout, members) = (&self.addresses.ring.ring, || self.members.iter());
        let is_adopting = members().all(|card| card.status.epoch.is_none())
            && members().any(|card| card.status.commit > 0 && card.status.generation > 0);
        let knows = |card: &Card, name: &Arc<str>| {
            card.name() == Some(name) || card.status.peers.iter().any(|peer| peer.name == *name)
        };
        let has_new_names = || {
            layout
                .nodes
                .iter()
                .any(|node| !members().any(|card| knows(card, &node.name)))
        };
        let empty = || self.addresses.nodes().filter(|card| card.status.is_unused()).count();
        is_adopting && has_new_names() && (layout.list_len() < layout.nodes.len() || empty() > 1)
    }

    /// A used node has the name that it stores, or else the one under which the others remember it.
    fn check_used(&self, name: &Arc<str>, card: &Card) -> Result<(), Mismatch> {
        let ring = self.addresses.ring;
        if !self.has(card) {
            return Err(Mismatch::OtherCluster(card.identity.clone()));
        }
        let is_remembered = self.remembered_names(card).any(|own| own == name);
        // `ADOPT_RING` has made it forget its ring.
        let is_adopting = card.status.epoch.is_none();
        let has_our_ring = is_adopting || ring.number > 1 || card.status.epoch == Some(ring.epoch);
        match card.name() {
            Some(own) if own == name => Ok(()),
            Some(own) if ring.has_member(own) => Err(Mismatch::OtherNode(Arc::clone(own))),
            Some(_) if is_adopting => self.check_name_is_free(name, card),
            // A coordinator of an older release has renamed it.
            Some(_) if is_remembered && has_our_ring => Ok(()),
            Some(own) => Err(Mismatch::UnlistedName(Arc::clone(own))),
            None if is_remembered || IdentityMutant::NamedByAddress.is_active() => Ok(()),
            None if !has_our_ring => Err(Mismatch::OtherRing),
            None => self.check_name_is_free(name, card),
        }
    }

    /// An unused node has nothing to lose, so it takes any name that no other node has.
    fn check_unused(&self, name: &Arc<str>, card: &Card) -> Result<(), Mismatch> {
        let ring = self.addresses.ring;
        if self.remembered_names(card).any(|own| own == name) {
            return Ok(());
        }
        if card.has_left() && (ring.number == 1 || !self.has(card)) {
            return Err(Mismatch::Removed);
        }
        // The name may have left the ring since.
        let mut documents = self.members.iter().filter_map(|member| member.document.as_ref());
        if documents.any(|document| document.number > ring.number) {
            return Err(Mismatch::Unnamed);
        }
        let is_named_by_us = !card.has_left() && (self.members.is_empty() || card.cluster() == Some(self.id));
        match card.name() {
            Some(own) if is_named_by_us && own != name && ring.has_member(own) => {
                Err(Mismatch::OtherNode(Arc::clone(own)))
            }
            _ => self.check_name_is_free(name, card),
        }
    }

    fn check_name_is_free(&self, name: &Arc<str>, card: &Card) -> Result<(), Mismatch> {
        let is_other = |own: &&Arc<str>| *own != name && self.addresses.ring.has_member(own);
        if let Some(own) = self.remembered_names(card).find(is_other) {
            return Err(Mismatch::OtherNode(Arc::clone(own)));
        }
        let bears_it = |other: &Card| match other.name() {
            Some(own) => own == name,
            None => self.remembered_names(other).any(|own| own == name),
        };
        let mut others = self.addresses.nodes().filter(|other| !other.is_same_node(card));
        let is_taken = others.any(|other| !other.status.is_unused() && self.has(other) && bears_it(other));
        // No node is among its own peers.
        if is_taken || card.status.peers.iter().any(|peer| peer.name == *name) {
            return Err(Mismatch::NameTaken);
        }
        self.addresses.doubled(name, card).map_or(Ok(()), Err)
    }

    fn has(&self, card: &Card) -> bool {
        self.members.iter().any(|member| member.is_related_to(card))
    }

    fn remembered_names(&self, card: &Card) -> impl Iterator<Item = &Arc<str>> {
        let incarnation = card.status.incarnation;
        let peers = self.members.iter().flat_map(|member| &member.status.peers);
        let peers = peers.chain(&self.addresses.ring.peers);
        peers
            .filter(move |peer| peer.incarnation == incarnation)
            .map(|peer| &peer.name)
    }
}
