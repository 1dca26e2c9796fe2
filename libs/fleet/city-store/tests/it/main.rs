//! Writers, followers and the sweeper on an in-memory KV.

#![expect(clippy::unwrap_used, reason = "a panic in a test's helpers is the report, as it is in the tests")]

mod following;
mod storing;
mod support;
mod sweeping;
