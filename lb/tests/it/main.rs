//! Tests lb with gateways and clients that misbehave on purpose. Every test starts its own.

#![allow(clippy::unwrap_used, reason = "a panic here is the report")]

mod bad_gateways;
mod conformance;
mod corpus;
mod failures;
mod forwarding;
mod limits;
mod outage;
mod pages;
mod policies;
mod support;
mod wrong_peers;
