//! Key placement: key → partition → preference list of distinct nodes, homes (the regular replicas) first. A *ring document* is one version
//! of the cluster's configuration. It has the *settled* ring and, during a change, the *next* one.
//!
//! The same layout gives the same lists in every kvfront and every release, whatever the order of `BACKENDS`. Otherwise two coordinators
//! would write one key to different homes. Every list names each node at most once.
//!
//! - `backend`: a node's name and address. `consistent_hashing`: the lists of one layout.
//! - `newest`: the newest document that this kvfront knows. `overrides`: the URLs that `BACKENDS` gives instead of the document's.
//!   `seeds`: which cluster the nodes of `BACKENDS` belong to.

mod backend;
mod consistent_hashing;
mod hashring_adapter;
mod newest;
mod overrides;
pub(crate) mod seeds;
#[cfg(test)]
mod tests;

use std::fmt::Write as _;
use std::sync::Arc;

use register::partition::partition_of;
use register::paxos::quorum::List;
use register::reconfiguration::{Adoption, Document, Layout, Member, Stage, ZONES_MARK, Zones};
use register::scan::Partitions;
use register::{Epoch, Key, Lists};

pub use register::hash::stable_hash;
pub use register::partition::PARTITIONS;

pub(crate) use self::backend::NODES_MAX;
pub use self::backend::{Backend, RingError};
pub(crate) use self::backend::{NAME_MAX_CHARS, is_name};
use self::consistent_hashing::Circle;
pub(crate) use self::consistent_hashing::VNODES_PER_NODE;
pub use self::newest::EmbeddedSettings;
pub use self::newest::NewestRing;

// The stored `rf` of a ring with zones must differ from that of any ring without them.
const _: () = assert!(NODES_MAX <= ZONES_MARK && kv_api::MAX_RING_NODES <= ZONES_MARK);

/// A kvfront is of use while more than this share of the keys has a quorum.
pub(crate) const MOST_KEYS: f64 = 0.5;

/// The preference list of a partition. While the ring changes, it has the nodes of both lists.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Preference {
    /// Node numbers (indices into [`Ring::backends`]): homes, then spares, then nodes that do not vote yet. An index into this list is a
    /// *rank*.
    pub nodes: Vec<usize>,
    /// The nodes' names in the same order.
    pub names: Vec<Arc<str>>,
    /// The role of each rank, and the sets of ranks that form a quorum.
    pub lists: Lists,
}

impl Preference {
    fn new((lists, nodes): (Lists, Vec<usize>), backends: &[Backend]) -> Arc<Self> {
        let names = nodes.iter().map(|&node| Arc::clone(&backends[node].name)).collect();
        Arc::new(Self { nodes, names, lists })
    }

    /// How many of the nodes are homes.
    #[must_use]
    pub(crate) fn homes(&self) -> usize {
        self.lists.homes()
    }

    /// The nodes that vote: homes and spares.
    #[must_use]
    pub(crate) fn voters(&self) -> &[usize] {
        &self.nodes[..self.lists.voters()]
    }

    /// The size of the smallest quorum: for RF = 2, two of three. While two lists vote, only [`Self::is_quorum`] tells whether so many
    /// nodes are one.
    #[must_use]
    pub fn quorum(&self) -> usize {
        self.lists.fewest_for_quorum()
    }

    /// Whether the nodes for which `counts` holds include a majority of each list that votes.
    #[must_use]
    pub(crate) fn is_quorum(&self, counts: impl Fn(usize) -> bool) -> bool {
        let ranks = 0..self.lists.voters();
        self.lists.is_quorum(ranks.filter(|&rank| counts(self.nodes[rank])))
    }

    /// The rank of a node in this list.
    #[must_use]
    pub(crate) fn rank_of(&self, node: usize) -> Option<usize> {
        self.nodes.iter().position(|&n| n == node)
    }
}

/// A majority of `members`.
#[must_use]
pub(crate) fn quorum_of(members: usize) -> usize {
    members / 2 + 1
}

/// The table partition → preference list of one document.
#[derive(Debug)]
pub struct Ring {
    document: Document,
    backends: Vec<Backend>,
    settled: Circle,
    next: Option<Circle>,
    zones: Zones,
    table: Vec<Arc<Preference>>,
    /// The list of the ring's own keys: internal registers, such as the one in which the next document is chosen.
    own: Arc<Preference>,
}

impl Ring {
    /// The ring of document 1. `backends` as [`Backend::parse_list`] gives them.
    ///
    /// # Errors
    /// There are no nodes, or `rf` does not fit them.
    pub fn new(mut backends: Vec<Backend>, rf: usize) -> Result<Self, RingError> {
        backends.sort();
        let member = |backend: &Backend| Member {
            name: Arc::clone(&backend.name),
            url: Arc::clone(&backend.url),
            seat: Arc::clone(&backend.name),
        };
        let nodes = backends.iter().map(member).collect();
        Self::of(Document::first(Layout { nodes, rf }, epoch_of(&backends, rf)), &[])
    }

    /// The ring of a document. A node that is named in `overrides` is reached at the URL given there.
    ///
    /// # Errors
    /// A ring of the document has no nodes, or an `rf` that does not fit them.
    pub fn of(document: Document, overrides: &[Backend]) -> Result<Self, RingError> {
        for layout in [&document.ring].into_iter().chain(document.next_ring()) {
            match (layout.nodes.len(), layout.rf) {
                (0, _) => return Err(RingError::NoBackends),
                (nodes, rf) if rf == 0 || rf > nodes => return Err(RingError::BadRf { rf, nodes }),
                _ => {}
            }
        }
        let backend = |member: &Member| {
            let own = overrides.iter().find(|backend| backend.name == member.name);
            own.cloned().unwrap_or_else(|| Backend::of(member))
        };
        let backends: Vec<Backend> = document.members().into_iter().map(backend).collect();
        let settled = Circle::of(&document.ring, &backends);
        let next = document.next_ring().map(|next| Circle::of(next, &backends));
        let settled_nodes = (0..backends.len()).filter(|&node| settled.has(node)).collect();
        Ok(Self {
            table: table_of(&settled, next.as_ref(), document.stage(), &backends),
            own: Preference::new((document.own_lists(), settled_nodes), &backends),
            zones: Zones::of_document(&document, backends.iter().map(|backend| &*backend.name)),
            document,
            backends,
            settled,
            next,
        })
    }

    /// The document that this ring was built from.
    #[must_use]
    pub fn document(&self) -> &Document {
        &self.document
    }

    /// The document's phase.
    #[must_use]
    pub fn stage(&self) -> Stage {
        self.document.stage()
    }

    /// The preference list of a key. The ring's own keys live on all nodes of the settled ring.
    #[must_use]
    pub fn preference(&self, key: &Key) -> &Arc<Preference> {
        if key.is_ring() { &self.own } else { &self.table[partition_of(key)] }
    }

    /// The preference list of a partition; `None` for a number that is not below [`PARTITIONS`].
    #[must_use]
    pub(crate) fn preference_of_partition(&self, partition: usize) -> Option<&Arc<Preference>> {
        self.table.get(partition)
    }

    /// The list of a partition in the settled ring alone. `partition` is below [`PARTITIONS`].
    #[must_use]
    pub(crate) fn settled_list(&self, partition: usize) -> List<'_, usize> {
        self.settled.list(partition)
    }

    /// The list of a partition in the next ring; `None` unless a change is in progress.
    #[must_use]
    pub(crate) fn next_list(&self, partition: usize) -> Option<List<'_, usize>> {
        self.next.as_ref().map(|next| next.list(partition))
    }

    /// The nodes of both rings, sorted by name. A node's number is its index here, and is valid only under this document.
    #[must_use]
    pub fn backends(&self) -> &[Backend] {
        &self.backends
    }

    /// The number of the node of this name.
    #[must_use]
    pub(crate) fn node_named(&self, name: &str) -> Option<usize> {
        self.backends.binary_search_by(|backend| (*backend.name).cmp(name)).ok()
    }

    /// Whether the settled ring has this node.
    #[must_use]
    pub(crate) fn is_in_settled(&self, node: usize) -> bool {
        self.settled.has(node)
    }

    /// Whether a change is in progress whose ring has this node.
    #[must_use]
    pub(crate) fn is_in_next(&self, node: usize) -> bool {
        self.next.as_ref().is_some_and(|next| next.has(node))
    }

    /// Whether this node counts for quorums. A newcomer does not while the ring is copying.
    #[must_use]
    pub(crate) fn is_voter(&self, node: usize) -> bool {
        self.voting().any(|circle| circle.has(node))
    }

    /// Whether the nodes for which `is_available` holds are a quorum of every list, wherever the lists' nodes are.
    #[must_use]
    pub(crate) fn has_quorums(&self, is_available: impl Fn(usize) -> bool) -> bool {
        self.voting().all(|circle| circle.has_quorums(&is_available))
    }

    /// Which nodes the settled ring can do without.
    pub(crate) const fn zones(&self) -> &Zones {
        &self.zones
    }

    /// The nodes that a refill of this node reads from.
    pub(crate) fn refill_sources(&self, node: usize) -> impl Iterator<Item = usize> {
        (0..self.backends.len()).filter(move |&other| self.zones.is_refill_source(node, other))
    }

    /// The share of the partitions whose lists have a quorum among these nodes, from 0 to 1.
    #[expect(clippy::cast_precision_loss, reason = "there are few partitions")]
    pub(crate) fn quorum_share(&self, is_available: impl Fn(usize) -> bool) -> f64 {
        if self.has_quorums(&is_available) {
            return 1.0;
        }
        let available: Vec<bool> = (0..self.backends.len()).map(is_available).collect();
        let served = self.table.chunk_by(Arc::ptr_eq).filter(|run| run[0].is_quorum(|node| available[node]));
        served.map(<[_]>::len).sum::<usize>() as f64 / PARTITIONS as f64
    }

    /// Whether most keys have a quorum among these nodes.
    pub(crate) fn has_most_quorums(&self, is_available: impl Fn(usize) -> bool) -> bool {
        self.quorum_share(is_available) > MOST_KEYS
    }

    fn voting(&self) -> impl Iterator<Item = &Circle> {
        let next = self.next.as_ref().filter(|_| self.stage() == Stage::Joint);
        [&self.settled].into_iter().chain(next)
    }

    /// The document as it is sent to the node of this name, member or not. `None` for document 1, which is never sent.
    #[must_use]
    pub fn adoption_for(&self, name: &str) -> Option<Adoption> {
        if self.document.number == 1 {
            return None;
        }
        let mut keeps = Partitions::default();
        if let Some(node) = self.node_named(name) {
            let kept = (0..PARTITIONS).filter(|&partition| self.settled.list(partition).nodes.contains(&node));
            kept.for_each(|partition| keeps.insert(partition));
        }
        Some(Adoption { document: self.document.clone(), name: name.into(), keeps })
    }

    /// Identifies the document. That of document 1 changes with the node names, the RF and the partitioning, but not with the URLs.
    #[must_use]
    pub fn epoch(&self) -> Epoch {
        self.document.epoch
    }

    /// The replication factor of the settled ring.
    #[must_use]
    pub fn rf(&self) -> usize {
        self.document.ring.rf
    }

    /// Nodes of a preference list of the settled ring: 2·RF − 1, or all there are.
    #[must_use]
    pub(crate) fn list_len(&self) -> usize {
        self.document.ring.list_len()
    }

    /// A majority of a preference list of the settled ring.
    #[must_use]
    pub(crate) fn quorum(&self) -> usize {
        quorum_of(self.list_len())
    }

    /// For each node, the partitions in whose lists it is the first available voter. Every partition has such a node as long as
    /// [`Self::has_quorums`] holds.
    #[must_use]
    pub(crate) fn first_of(&self, is_available: impl Fn(usize) -> bool) -> Vec<Partitions> {
        let mut first_partitions = vec![Partitions::default(); self.backends.len()];
        for (partition, list) in self.table.iter().enumerate() {
            if let Some(&first) = list.voters().iter().find(|&&node| is_available(node)) {
                first_partitions[first].insert(partition);
            }
        }
        first_partitions
    }

    /// For each node, the number of partitions that it is a home of in the settled ring.
    #[must_use]
    pub(crate) fn home_partitions(&self) -> Vec<usize> {
        self.settled.home_partitions(self.backends.len())
    }

    /// Like [`Self::home_partitions`], in the next ring; `None` unless a change is in progress.
    #[must_use]
    pub(crate) fn next_home_partitions(&self) -> Option<Vec<usize>> {
        self.next.as_ref().map(|next| next.home_partitions(self.backends.len()))
    }
}

fn table_of(settled: &Circle, next: Option<&Circle>, stage: Stage, backends: &[Backend]) -> Vec<Arc<Preference>> {
    let lists_of = |partition| (settled.list(partition), next.map(|next| next.list(partition)));
    let mut table: Vec<Arc<Preference>> = Vec::with_capacity(PARTITIONS);
    for partition in 0..PARTITIONS {
        table.push(match (table.last(), lists_of(partition)) {
            (Some(last), lists) if lists == lists_of(partition - 1) => Arc::clone(last),
            (_, (old, None)) => Preference::new((Lists::one(old.homes, old.nodes.len()), old.nodes.to_vec()), backends),
            (_, (old, Some(new))) if stage == Stage::Joint => Preference::new(Lists::joint(old, new), backends),
            (_, (old, Some(new))) => Preference::new(Lists::copying(old, new), backends),
        });
    }
    table
}

/// Coordinators and nodes of all versions must agree on the epoch, so neither this text nor its hash may change.
fn epoch_of(backends: &[Backend], rf: usize) -> Epoch {
    let mut text = format!("rf={rf} partitions={PARTITIONS} vnodes={VNODES_PER_NODE}");
    for backend in backends {
        // Writing to a `String` cannot fail. No name contains a newline.
        let _ = write!(text, "\n{}", backend.name);
    }
    Epoch(stable_hash(text.as_bytes()))
}
