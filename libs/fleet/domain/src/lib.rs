//! Drones, deliveries, zones and energy: pure types and functions, without I/O, async, clock or randomness.
//!
//! Each rule of the product is defined here once: the JSON shapes of the records in the KV, the allowed changes of a record, distances and energy,
//! what a valid order is, and the names of keys, queues and messages. Times are Unix seconds (`f64`); the caller passes them in as `now`.
//!
//! A *transition* is a function from a record to the next record. It does not change its input, so the caller can write the result with a compare-and-swap from
//! the state it looked at. A repeated or late event ends in a typed error.
//!
//! The doc comments of types that derive `JsonSchema` are the descriptions in `docs/openapi.json`.

pub mod alert;
pub mod chargers;
pub mod city;
mod class;
pub mod condition;
pub mod control;
pub mod delivery;
pub mod drone;
pub mod energy;
pub mod events;
pub mod faults;
pub mod fleet_kind;
pub mod geo;
pub mod jump;
pub mod keys;
pub mod lenient;
pub mod mission;
pub mod no_fly;
pub mod order;
pub mod parcel;
pub mod presence;
pub mod priority;
pub mod reach;
pub mod removed;
pub mod telemetry;
pub mod way;
pub mod zones;
