//! Re-exports for this workspace's own crates. They are not a stable API, and may change in any release.

pub use crate::parsers::{non_negative_sec, positive_sec, server_url};

/// Settings that have no field in a released `Config`.
pub mod added {
    pub use crate::added::{flags, read};
}
