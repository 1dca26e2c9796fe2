//! For `dronedispatch` only. These items may change in any release.

pub use crate::shell::quoted;
pub use crate::watchdog::Watchdog;
