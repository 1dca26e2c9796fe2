//! The language of workflows. The service and `dronedispatch workflow check` read documents with it, so they agree.
//!
//! - [`read`]: JSON or YAML text, with the position of each value
//! - [`Review`], [`check`]: all errors and warnings of a document
//! - `definition`: checked documents; `parse`: reads them; `graph`: the order of their steps
//! - `inputs`: declared inputs, and the check of a start
//! - [`Level`]: what a stored document means
//! - `size`: the limits of JSON; `duration`, `headers`, `query`: those of durations, headers and queries
//! - `schema`: the JSON Schema for editors
//! - `item`: the document of an item of a `for_each`

#![allow(missing_docs, reason = "fields have the names that docs/workflows/workflows.md explains")]

pub mod definition;
pub mod duration;
mod graph;
pub mod headers;
pub mod inputs;
pub mod item;
mod level;
mod parse;
pub mod query;
mod read;
mod review;
#[cfg(test)]
mod schema_tests;
pub mod size;
mod wording;

pub use level::Level;
pub use parse::meant_field;
pub use read::{Located, Positions, decode, read, read_yaml};
pub use review::{Review, check};
