//! Tests through the public interface.

#![expect(clippy::unwrap_used, reason = "a panic in a test's helpers is the report, as it is in the tests")]

mod challenges;
mod claims;
mod language;
mod lessons;
mod waiting;
