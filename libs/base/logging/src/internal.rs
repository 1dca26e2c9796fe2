//! Re-exports for this workspace's own crates. They are not a stable API, and may change in any release.

pub use crate::queue::Queue;
pub use crate::stderr::{dropped_lines, flush, init_queued, print};
