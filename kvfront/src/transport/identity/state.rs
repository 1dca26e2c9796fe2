//! What has been found out about one node besides its health.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};

use http::HeaderValue;
use kv_api::DiskStatus;

/// What is known of the node at one URL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum IdentityState {
    /// It is being asked who it is. Requests wait.
    Pending,
    /// It has not said who it is, for this reason. It only gets probes.
    Unreached(Arc<str>),
    /// It must not be used, for this reason.
    Denied(Arc<str>),
    /// Requests to it name this identity, unless its release knows none. So the clearance holds even if another node takes the URL.
    Granted(Option<HeaderValue>),
}

/// The node of this incarnation has the name, though the document gives that URL.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Confirmed {
    pub(crate) incarnation: u64,
    pub(crate) instead_of: Arc<str>,
}

/// What a node last reported.
#[derive(Debug, Default)]
pub(crate) struct KnownDisk {
    pub(crate) status: Mutex<Option<DiskStatus>>,
    /// Every write reads this, so it is outside the lock.
    pub(crate) is_full: AtomicBool,
}
