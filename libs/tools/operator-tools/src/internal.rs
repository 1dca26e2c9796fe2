//! Re-exports for this workspace's own crates. They are not a stable API, and may change in any release.

pub use crate::shell::quoted;
#[cfg(feature = "full")]
pub use crate::slo::many_files::main as slo_main;
pub use crate::watchdog::Watchdog;
