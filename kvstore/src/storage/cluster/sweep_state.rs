//! The in-memory progress of the [sweep](super::sweep), which drops the records of partitions that were taken from this node.

use std::time::Instant;

/// The sweep's progress since the files were opened.
#[derive(Debug, Default)]
pub(crate) struct Sweep {
    pub(crate) next: SweepStep,
    pub(crate) dropped: u64,
    pub(crate) began: Option<Instant>,
}

/// The next step of the sweep.
#[derive(Debug, Clone)]
pub(crate) enum SweepStep {
    /// Drop stale records after this key.
    Drop {
        after: String,
    },
    /// Compact the segments up to this one. Later ones hold copies and new records.
    Compact {
        last: u64,
    },
    End,
}

impl Default for SweepStep {
    fn default() -> Self {
        // Every key is above the empty text.
        Self::Drop { after: String::new() }
    }
}
