//! Re-exports for this workspace's own crates. They are not a stable API, and may change in any release.

pub use crate::expiry::{expiry, public_expiry};
pub use crate::validity::{Expiry, overdue_at};
