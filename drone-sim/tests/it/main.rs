//! The fleet as dispatchers and orders see it.

#![expect(clippy::unwrap_used, reason = "the helpers of a test may panic as the test itself may")]

mod energy;
mod fleet;
mod real_data;
mod rights;
mod shards;
