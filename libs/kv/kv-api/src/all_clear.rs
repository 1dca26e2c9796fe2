//! A kvstore's report that kvfront's background workers would find nothing on it.

use serde::{Deserialize, Serialize};

use crate::disk::DiskStatus;

/// Reports that a node has enough disk space, and no damage, hints, stale partitions or proposal of a ring document. It follows the
/// postcard reply of `POST /internal/node` as JSON, with the statistics that change even then.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct AllClear {
    /// `None` if its file system reports no size.
    pub disk: Option<DiskStatus>,
    /// How many records it stores.
    pub records: u64,
}

impl AllClear {
    /// The query string that requests it. Older releases ignore it, so they are never all clear.
    pub const QUERY: &str = "all_clear";

    /// The report of a node with these statistics.
    #[must_use]
    pub fn new(disk: Option<DiskStatus>, records: u64) -> Self {
        Self { disk, records }
    }
}
