//! Reads that return an index: `query` runs one, and `blocking` waits for its result to change.

mod blocking;
mod query;

pub(crate) use self::blocking::Queries;
pub(crate) use self::query::{Query, View};
