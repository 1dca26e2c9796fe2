//! A measurement of the file system, and the thresholds that follow from it.

use kv_api::DiskState;

/// Space is low when growth has less than one part in this many of the file system left, and less than [`LOW_MAX_BYTES`].
const LOW_PARTS: u64 = 5;
const LOW_MAX_BYTES: u64 = 2 << 30;

/// One measurement, in bytes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Usage {
    pub(super) total: u64,
    pub(super) free: u64,
    /// The size that the reserve has.
    pub(super) reserved: u64,
    /// The size that it should have.
    pub(super) target: u64,
}

impl Usage {
    /// Bytes that the node can still write.
    pub(super) fn room(&self) -> u64 {
        self.free.saturating_add(self.reserved)
    }

    /// The room at which growth stops.
    pub(super) fn full_at(&self) -> u64 {
        self.target + self.target / 2
    }

    /// The room that is kept for restarts, for dropping records, and for evacuating a segment.
    pub(super) fn min_room(&self) -> u64 {
        self.target / 8
    }

    pub(super) fn state(&self, was_full: bool) -> DiskState {
        let for_growth = self.room().saturating_sub(self.full_at());
        // Without this margin the state would change with every few writes.
        let margin = if was_full { self.target / 8 } else { 0 };
        if for_growth <= margin {
            DiskState::Full
        } else if for_growth < (self.total / LOW_PARTS).min(LOW_MAX_BYTES) {
            DiskState::Low
        } else {
            DiskState::Ok
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_low_before_it_is_full_and_recovers_with_a_margin() {
        for (total_mib, free_mib, was_full, state) in [
            (1_000, 216, false, DiskState::Ok),
            (1_000, 215, false, DiskState::Low),
            (1_000, 17, false, DiskState::Low),
            (1_000, 16, false, DiskState::Full),
            (1_000, 20, true, DiskState::Full),
            (1_000, 21, true, DiskState::Low),
            (1_000_000, 3_000, false, DiskState::Ok),
        ] {
            let usage = Usage { total: total_mib << 20, free: free_mib << 20, reserved: 32 << 20, target: 32 << 20 };
            assert_eq!(usage.state(was_full), state, "{free_mib} of {total_mib} MiB");
        }
    }
}
