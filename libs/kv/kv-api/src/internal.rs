//! Re-exports for this workspace's own crates. They are not a stable API, and may change in any release.

pub use register::internal::{Zones, list_len_of, split_zone};

pub use crate::capacity::{Capacity, MemoryStatus};
pub use crate::feed_run::FeedRun;
pub use crate::node_report::{HINTS_HEADER, NodeReport};
pub use crate::zones::{NodePreview, NodesByZone, RingPreview, ZonedStatus, nodes_by_zone, zone_in};

/// How Consul's API stores its keys.
pub mod consul {
    pub use crate::consul::{KEY_PREFIX, SESSION_PREFIX, is_lock_record};
}

/// The codes of the checks in `/ready`.
pub mod check_codes {
    pub use crate::check_codes::*;
}
