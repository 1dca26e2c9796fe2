//! Re-exports for this workspace's own crates. They are not a stable API, and may change in any release.

pub use crate::auth::settings::issuer_tls;
pub use crate::file_budget::FileBudget;
pub use crate::memory::process::hard_limit_bytes;
pub use crate::memory::scale::{is_small, scaled, scaled_to};
pub use crate::tasks::expiry::watch_expiry;
pub use crate::tasks::metrics::register_health;
pub use crate::tasks::readiness::{BROKER_BLOCKED, CodedReadiness, FAILED, RESTORE_ONLY_HEADER, fail_check};
