//! Re-exports for this workspace's own crates. They are not a stable API, and may change in any release.

pub use crate::identity::{CLUSTER_HEADER, cluster_at, cluster_headers, confirm, confirm_connection};
pub use crate::lookup::{ALL_NAMESERVERS_TIMEOUT, Fallback, leads_to, lookup_with};
pub use crate::same_cluster::same_cluster_client;
