//! The workflow service over HTTP, with services in this process that fail in every way.

#![allow(clippy::unwrap_used, reason = "a panic here is the report")]

mod chains;
mod customers;
mod documents;
mod events;
mod many;
mod program;
mod requests;
mod responses;
mod settings;
mod shop;
mod stories;
mod undo;
