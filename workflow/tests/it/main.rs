//! The workflow service over HTTP, with services in this process that fail in every way.
//!
//! Each test has its own SQLite file, or with `TEST_POSTGRES=1` its own PostgreSQL database.

#![allow(clippy::unwrap_used, reason = "a panic here is the report")]

mod approvals;
mod attempts;
mod basics;
mod bulk;
mod chains;
mod children;
mod combinations;
mod customers;
mod deletion;
mod documents;
mod downtime;
mod encryption;
mod events;
mod lists;
mod program;
mod requests;
mod responses;
mod round_trips;
mod server_errors;
mod settings;
mod shop;
mod triggers;
mod undo;
mod validation;
