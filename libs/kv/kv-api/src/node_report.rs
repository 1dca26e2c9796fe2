//! A kvstore's description of itself.
//!
//! A postcard message cannot gain a field, because older releases would reject it. So new facts about a node belong here. A field is never
//! removed, and keeps its type and meaning. Its default must be right for a node that does not send it.

use serde::{Deserialize, Serialize};

use crate::disk::DiskStatus;

/// The header of a page of hints with the number of all hints on the node. Older nodes do not send it.
pub const HINTS_HEADER: &str = "kv-hints";

/// See the [module](self).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeReport {
    /// `CLUSTER/NAME`, once a kvfront has assigned that.
    pub identity: Option<String>,
    /// A random number for each start.
    pub process: Option<u64>,
    /// In Unix milliseconds. Messages have only its hybrid clock.
    pub wall_clock_ms: Option<u64>,
    /// The commit number that it found at its start.
    pub start_commit: Option<u64>,
    /// `None` if its file system reports no size.
    pub disk: Option<DiskStatus>,
    /// How many records it stores.
    pub records: u64,
    /// With this many, it rejects new keys.
    pub max_records: Option<u64>,
    /// Background workers would find nothing on it; see [`AllClear`](crate::AllClear).
    pub is_all_clear: bool,
}

impl NodeReport {
    /// The response header that carries it as JSON.
    pub const HEADER: &'static str = "kv-report";
}
