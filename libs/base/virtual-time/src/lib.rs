//! A deterministic operating system for unchanged tokio programs.
//!
//! Each simulated process has its own runtime. One runs at a time, until it would block in `epoll_wait`, and takes no virtual time. The
//! scheduler then jumps to the earliest timer or packet. The test itself is one of the processes, on a machine without faults.
//!
//! It replaces functions of glibc, so the crate is empty on other systems.
#![cfg(all(target_os = "linux", target_env = "gnu"))]

pub mod child;
pub mod disk;
pub mod kernel;
mod machine;
pub mod network;
pub mod scheduler;
mod system_calls;

use std::time::Duration;

pub use child::simulate;
pub use kernel::{note, now};
pub use network::Machine;

pub const fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

pub const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Polls until `check` succeeds, and fails the run with its last error after `limit`.
pub async fn eventually<T>(what: &str, limit: Duration, mut check: impl AsyncFnMut() -> Result<T, String>) -> T {
    let began = now();
    loop {
        match check().await {
            Ok(result) => return result,
            Err(error) => assert!(now() < began + limit, "not within {limit:?}: {what}: {error}"),
        }
        tokio::time::sleep(((now() - began) / 10).clamp(ms(20), secs(1))).await;
    }
}
