//! Shared by the tests of all crates. It depends on none of them, so each can use it.

mod closed_port;
#[cfg(feature = "idle-clock")]
pub mod idle_clock;
pub mod proxy;
pub mod speed;
mod wait;

pub use closed_port::ClosedPort;
pub use wait::{Wait, eventually, until, until_blocking};
