//! A kvstore's description of itself.
//!
//! A postcard message cannot gain a field, because the last release would reject it during an upgrade. So new facts about a node belong
//! here. A new field needs a `#[serde(default)]` that is right for a node of the last release.

use serde::{Deserialize, Serialize};

use crate::disk::DiskStatus;

/// The header of a page of hints with the number of all hints on the node.
pub const HINTS_HEADER: &str = "kv-hints";

/// See the [module](self).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeReport {
    /// `CLUSTER/NAME`, once a kvfront has assigned that.
    pub identity: Option<String>,
    /// A random number for each start.
    pub process: u64,
    /// In Unix milliseconds. Messages have only its hybrid clock.
    pub wall_clock_ms: u64,
    /// The commit number that it found at its start.
    pub start_commit: u64,
    /// `None` if its file system reports no size.
    pub disk: Option<DiskStatus>,
    /// How many records it stores.
    pub records: u64,
    /// With this many, it rejects new keys.
    pub max_records: u64,
    /// Background workers would find nothing on it: it has room, and no damage, hints, stale partitions or proposal of a ring document.
    pub is_all_clear: bool,
}

impl NodeReport {
    /// The response header that carries it as JSON.
    pub const HEADER: &'static str = "kv-report";
}
