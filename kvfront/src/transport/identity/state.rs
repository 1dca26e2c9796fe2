//! The results of one node's identity checks.

use std::sync::Arc;

use http::HeaderValue;

/// Whether the node at one URL may receive requests.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum IdentityState {
    /// The identity request is in flight. Other requests wait.
    #[default]
    Pending,
    /// The identity request failed, for this reason. The node only gets probes.
    Unreached(Arc<str>),
    /// It must not be used, for this reason.
    Denied(Arc<str>),
    /// Requests name this identity. So the grant stays safe even if another node takes the URL.
    Granted(HeaderValue),
    /// No worker [identifies nodes](super::cluster::OwnCluster::identifies_nodes), so requests name no identity.
    Trusted,
}

/// Confirms that this incarnation is the member, although the ring document gives the URL `instead_of`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Confirmed {
    pub(crate) incarnation: u64,
    pub(crate) instead_of: Arc<str>,
}
