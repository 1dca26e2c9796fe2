//! The language of workflows. The service and `dronedispatch workflow check` read documents with it, so they agree.
//!
//! - `definition`: checked documents; `parse`: reads them; `graph`: the order of their steps
//! - `size`: the limits of JSON

#![allow(missing_docs, reason = "fields have the names that docs/workflows.md explains")]

pub mod definition;
mod graph;
mod parse;
pub mod size;
