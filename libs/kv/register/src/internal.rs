//! Re-exports for this workspace's own crates. They are not a stable API, and may change in any release.

pub use crate::paxos::proposer::time_left::set_time_left;
pub use crate::reconfiguration::document::list_len_of;
pub use crate::reconfiguration::stored_layout::ZONES_MARK;
pub use crate::reconfiguration::zones::{Zones, has_zones, hashed_seat, split_zone, zone_of};

/// Copying keys to a node that has lost its disk.
pub mod refill {
    pub use crate::repair::refill::at_rest::{
        Holding, Role, decide_copy, is_at_rest, may_copy, read_order, was_never_chosen, with_bar,
    };
    pub use crate::repair::refill::room::{claim_room, claims_room};

    /// The messages of `POST /internal/refill`.
    pub mod messages {
        pub use crate::repair::refill::messages::{
            Cursor, Listed, Listing, PATH, Progress, Range, RefillRequest, Step,
        };
    }
}

/// Nodes that return with old files.
pub mod rollback {
    pub use crate::rollback::old_files::{Amendment, Files, START_COMMIT_HEADER, counts_in_quorums, decide};
    pub use crate::voting::{Plan, counted_refill, plan_for_ring as plan};
}
