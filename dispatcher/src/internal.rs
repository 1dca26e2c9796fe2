//! Re-exports for this workspace's own crates. They are not a stable API, and may change in any release.

pub use crate::auto_assign::AssignmentArgs;
