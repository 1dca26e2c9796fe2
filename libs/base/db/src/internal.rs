//! Re-exports for this workspace's own crates. They are not a stable API, and may change in any release.

pub use crate::replica_identity::provide_replica_identities;
#[cfg(feature = "testing")]
pub use crate::testing::link::{Counts, Link};
#[cfg(feature = "testing")]
pub use crate::testing::publication::{PUBLISH, check_under_publication};
