//! How much of a node's disk and memory is in use.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::disk::DiskStatus;
use crate::node_report::NodeReport;

/// A node's budget of records. Its index keeps an entry for each one in memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MemoryStatus {
    /// The records that it holds, including deleted keys until they are collected.
    pub records: u64,
    /// With this many, it rejects new keys.
    pub max_records: u64,
}

impl MemoryStatus {
    /// Whether two thirds of the budget are spent. From then on, reads may fill the node while another one is down.
    #[must_use]
    pub const fn needs_warning(self) -> bool {
        self.records >= self.max_records - self.max_records / 3
    }

    /// Whether four fifths of the budget are spent. Coordinators then poll the node more often.
    #[must_use]
    pub const fn is_low(self) -> bool {
        self.records >= self.max_records - self.max_records / 5
    }

    /// Whether the node rejects new keys.
    #[must_use]
    pub const fn is_full(self) -> bool {
        self.records >= self.max_records
    }
}

/// The part of a [`NodeReport`] that says whether the node has room.
#[derive(Debug, Clone, Copy, Default)]
pub struct Capacity {
    /// `None` if the file system reports no size.
    pub disk: Option<DiskStatus>,
    /// Only while it [needs a warning](MemoryStatus::needs_warning).
    pub memory: Option<MemoryStatus>,
}

impl From<&NodeReport> for Capacity {
    fn from(report: &NodeReport) -> Self {
        let memory = MemoryStatus { records: report.records, max_records: report.max_records };
        Self { disk: report.disk, memory: memory.needs_warning().then_some(memory) }
    }
}
