//! The real kvfronts and kvstores on one thread and virtual time; see `docs/kv/server-simulation.md`. All of it is test code.
//!
//! - The crate `virtual-time` is the simulated operating system: clocks, network, disk times and the scheduler.
//! - `cluster.rs` starts and breaks servers, and `client.rs` sends them requests.
//! - `scenarios/` has scripted histories.
//! - `search/` draws clusters, load and faults from a seed, and checks the guarantees.
#![cfg(all(target_os = "linux", target_env = "gnu"))]

mod client;
mod cluster;
mod scenarios;
mod search;

use allocator as _;
