//! The requests and responses of the distributor's HTTP API, shared by the server, the command line and the tests.
//!
//! `docs/distributor-openapi.json` is derived from these types, and their doc comments are its descriptions. The limits in
//! `#[schemars(…)]` only describe; the server enforces them, with the same constants.
//!
//! The server hashes submissions and stores rules and subscriptions as these types serialize them. So their fields keep their
//! order, and a field that is added to them is skipped while it has its default.

#![allow(missing_docs, reason = "a description that repeats a field's name helps no user")]

pub mod audit;
pub mod change;
pub mod destination;
pub mod distribution;
pub mod event_type;
pub mod health;
pub mod message;
pub mod metadata;
pub mod options;
pub mod ownership;
pub mod privacy;
pub mod report_file;
pub mod rule;
mod schema;
pub mod secret;
pub mod stream;
pub mod submission;
pub mod subscription;
pub mod tenant;
mod values;
pub mod waiting;

pub use self::values::{
    BatchId, Creator, DeliveryId, DestinationId, DistributionId, ENDPOINTS_MAX, LABEL_MAX, LIMIT_DEFAULT, LIMIT_MAX,
    Priority, TEXT_MAX,
};
