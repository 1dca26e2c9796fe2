//! Re-exports for this workspace's own crates. They are not a stable API, and may change in any release.

pub use crate::set_back::{SET_ASIDE_PATH, SetAside, SetBack, WALL_CLOCK_HEADER};
