//! Shared by our own servers. Not a stable API.

pub use crate::auth::settings::issuer_tls;
pub use crate::file_budget::FileBudget;
pub use crate::tasks::expiry::watch_expiry;
pub use crate::tasks::metrics::register_health;
pub use crate::tasks::readiness::{BROKER_BLOCKED, CodedReadiness, FAILED, RESTORE_ONLY_HEADER, fail_check};
