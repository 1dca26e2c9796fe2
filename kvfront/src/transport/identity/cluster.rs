//! The cluster that this kvfront serves, and whether the URLs in its stored ring lead there.
//!
//! A copy of a cluster's files has the URLs of the original. It looks like a cluster that has moved, unless it has its own id or the
//! original is seen running.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::join_all;
use http_client::Credentials;
use parking_lot::Mutex;
use register::Epoch;
use register::identity::{ClusterId, IdentityReport, Mismatch};
use register::message::RingReply;
use register::reconfiguration::{Adoption, Document};
use tokio::sync::Notify;

use crate::clocks::Clocks;
use crate::ring::Backend;
use crate::transport::route::Route;
use crate::transport::{Endpoint, RingCallError};

/// The longest wait for DNS before a call that is not retried.
const FIRST_LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// Why a URL of the stored ring is not used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ForeignNode {
    #[error(transparent)]
    Node(Mismatch),
    #[error(
        "the ring's stored URLs are not used, because {seed} and {stored} run on copies of the same files; name every node in \
         BACKENDS, and give a copied cluster its own id with `dronedispatch new-cluster-id`"
    )]
    Clones { seed: Backend, stored: Arc<str> },
    #[error("this URL is from the ring of the cluster that was copied; name every node of the copy in BACKENDS")]
    Original,
}

/// One per kvfront.
#[derive(Debug)]
pub struct OwnCluster {
    /// `BACKENDS`.
    seeds: Vec<Backend>,
    pub(crate) credentials: Credentials,
    pub(crate) clocks: Arc<Clocks>,
    /// See [`register::identity::Survey::known`].
    known: Mutex<Vec<IdentityReport>>,
    /// The URLs that the ring had before this kvfront served. Later ones were certainly added to this cluster.
    inherited: Mutex<BTreeSet<Arc<str>>>,
    /// Whether the inherited URLs are this cluster's, once that is proven either way.
    proof: OnceLock<Result<(), ForeignNode>>,
    /// Notified when the nodes should be identified again.
    pub(crate) recheck: Notify,
}

impl OwnCluster {
    /// The cluster of these nodes, which the settings name.
    #[must_use]
    pub fn new(seeds: Vec<Backend>, credentials: &Credentials, clocks: Arc<Clocks>) -> Arc<Self> {
        Arc::new(Self {
            seeds,
            credentials: credentials.clone(),
            clocks,
            known: Mutex::default(),
            inherited: Mutex::default(),
            proof: OnceLock::new(),
            recheck: Notify::new(),
        })
    }

    /// False without `BACKENDS`: no worker would identify the nodes then, so their URLs are trusted.
    pub(crate) fn identifies_nodes(&self) -> bool {
        !self.seeds.is_empty()
    }

    pub(crate) fn id(&self) -> Option<ClusterId> {
        self.known.lock().iter().find_map(IdentityReport::cluster)
    }

    pub(crate) fn known(&self) -> Vec<IdentityReport> {
        self.known.lock().clone()
    }

    pub(crate) fn set_known(&self, known: Vec<IdentityReport>) {
        *self.known.lock() = known;
    }

    /// Whether this node belongs to the cluster, or did.
    pub(crate) fn has(&self, report: &IdentityReport) -> bool {
        self.known.lock().iter().any(|own| own.is_related_to(report))
    }

    /// Joins this node's cluster, unless one was joined already. Returns whether the node belongs to the joined cluster.
    pub(crate) fn join(&self, report: &IdentityReport) -> bool {
        if self.known.lock().is_empty() {
            self.set_known(vec![report.clone()]);
        }
        self.has(report)
    }

    /// Records a stored document that this kvfront finds at its start.
    pub(crate) fn inherit(&self, document: &Document) {
        let listed = document.members().into_iter().chain(&document.ring.nodes).chain(&document.left);
        self.inherited.lock().extend(listed.map(|node| Arc::clone(&node.url)));
    }

    /// Makes calls to any URL, over a connection of its own.
    pub(crate) fn endpoint(&self, backend: &Backend) -> Endpoint {
        Endpoint::new(backend.clone(), self.credentials.clone(), Arc::clone(&self.clocks))
    }

    /// A ring call to any URL. A document may make a node erase its keys, so the URL is checked first.
    pub(crate) async fn probe(
        &self,
        backend: &Backend,
        epoch: Epoch,
        adoption: Option<Adoption>,
    ) -> Result<RingReply, RingCallError> {
        // The call itself waits less, but can use this result. It also reports a failure.
        drop(http_client::lookup(&backend.authority, FIRST_LOOKUP_TIMEOUT).await);
        let endpoint = self.endpoint(backend);
        if adoption.is_some() {
            let checked = self.check_url(backend, &endpoint.identify().await?).await;
            checked.map_err(|foreign| RingCallError::Refused(foreign.to_string()))?;
        }
        Ok(endpoint.ring_call(None, Route::Ring, epoch, adoption).await?.0)
    }

    /// `Ok` unless the node that has responded at this URL may be the original of this cluster's files, or a copy of them.
    pub(crate) async fn check_url(&self, backend: &Backend, report: &IdentityReport) -> Result<(), ForeignNode> {
        let is_inherited = self.inherited.lock().contains(&backend.url) && !self.is_seed(&backend.url);
        let is_separated = self.known.lock().iter().any(|own| own.is_separated_from(report));
        let is_copy = matches!(self.id(), Some(ClusterId::Copied(_)));
        if is_separated && is_inherited && is_copy {
            Err(ForeignNode::Original)
        } else if is_separated && !report.status.is_unused() {
            Err(ForeignNode::Node(Mismatch::OtherCluster(report.identity.clone())))
        } else if is_inherited {
            self.check_for_clones().await
        } else {
            Ok(())
        }
    }

    fn is_seed(&self, url: &str) -> bool {
        self.seeds.iter().any(|seed| *seed.url == *url)
    }

    /// Detects nodes that run on copies of the same files, by comparing those of `BACKENDS` with those at the inherited URLs. If most are
    /// the same nodes, a clone is only a leftover of a move.
    pub(crate) async fn check_for_clones(&self) -> Result<(), ForeignNode> {
        if let Some(proof) = self.proof.get() {
            return proof.clone();
        }
        let inherited = self.inherited.lock().clone();
        let moved: Vec<_> = self.seeds.iter().filter(|seed| !inherited.contains(&seed.url)).cloned().collect();
        let is_minority = |seeds: usize| 2 * seeds < self.seeds.len();
        if inherited.is_empty() || is_minority(moved.len()) || matches!(self.id(), Some(ClusterId::Copied(_))) {
            return Ok(());
        }
        let stored: Vec<_> = inherited.iter().map(Backend::at).collect();
        let (here, there) = (self.query_all(&moved).await, self.query_all(&stored).await);
        let same = here.iter().filter(|(_, own)| there.iter().any(|(_, other)| other.is_same_node(own)));
        if is_minority(moved.len() - same.count()) {
            return self.proof.get_or_init(|| Ok(())).clone();
        }
        for (seed, own) in here {
            let Some((copy, _)) = there.iter().find(|(_, other)| other.is_twin_of(&own)) else {
                continue;
            };
            // One node that has restarted between the two requests would look like two.
            if self.endpoint(seed).identify().await.is_ok_and(|again| again.is_same_node(&own)) {
                let clones = ForeignNode::Clones { seed: seed.clone(), stored: Arc::clone(&copy.url) };
                tracing::warn!("{clones}");
                return self.proof.get_or_init(|| Err(clones)).clone();
            }
        }
        Ok(())
    }

    async fn query_all<'a>(&self, backends: &'a [Backend]) -> Vec<(&'a Backend, IdentityReport)> {
        let query = |backend| async move { Some((backend, self.endpoint(backend).identify().await.ok()?)) };
        join_all(backends.iter().map(query)).await.into_iter().flatten().collect()
    }
}
