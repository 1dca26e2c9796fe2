//! The gateway as its clients see it, over real HTTP, with an in-memory KV and the in-process bus.

#![expect(clippy::unwrap_used, reason = "a panic in a helper fails the test")]

mod alerts;
mod cancelling;
mod city;
mod cluster;
mod control;
mod document;
mod events;
mod fleet_kind;
mod order_terms;
mod orders;
mod playback;
mod reads;
mod references;
mod reports;
mod scenarios;
mod stops;
mod work;
mod world;
