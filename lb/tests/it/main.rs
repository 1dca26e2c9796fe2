//! Tests lb with gateways and clients that misbehave on purpose. Every test starts its own.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod bad_gateways;
mod conformance;
mod corpus;
mod failures;
mod forwarding;
mod limits;
mod origins;
mod outage;
mod policies;
mod stops;
mod support;
mod wrong_peers;
