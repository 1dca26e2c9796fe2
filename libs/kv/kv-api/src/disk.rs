//! The space on a node's disk, and what counts as growth when it is full.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The length of the longest counter, `i64::MIN`.
pub const MAX_COUNTER_BYTES: usize = 20;

/// The space on a node's disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DiskStatus {
    /// Whether the node can store more.
    pub state: DiskState,
    /// Free space on its file system, without the reserve.
    pub free_bytes: u64,
    /// The size of its file system.
    pub total_bytes: u64,
    /// What is left of the space that it has set aside for a full disk.
    pub reserve_bytes: u64,
}

/// Whether a node can store more.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub enum DiskState {
    /// There is enough space.
    Ok,
    /// It accepts all writes, but little space is left.
    Low,
    /// It rejects new keys and longer values, and serves everything else.
    Full,
}

impl DiskStatus {
    /// The free space in whole MiB.
    #[must_use]
    pub const fn free_mib(&self) -> u64 {
        self.free_bytes >> 20
    }
}

/// Whether a value of `new_bytes` is growth, in place of one of `old_bytes` or of none. A counter that gains a digit is not.
#[must_use]
pub fn is_growth(old_bytes: Option<usize>, new_bytes: usize) -> bool {
    old_bytes.is_none_or(|old_bytes| new_bytes > old_bytes.max(MAX_COUNTER_BYTES))
}
