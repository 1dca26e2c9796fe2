//! Index keys, which find orders by their `reference` or by their `not_before`.
//!
//! - An order's index keys are written before its record, in the same batch ([`crate::orders::submit`]). So an accepted order has them.
//! - They are deleted with the record ([`crate::removal`]).
//! - A key only says where to look. The record decides, so a key without one, or a collision of hashes, does no harm.
//!
//! `entry` names the keys, `search` reads them, and `maintenance` adds those that are missing and removes those that a
//! crash left behind. `progress` records in the KV how far that work is.

mod entry;
mod maintenance;
mod progress;
mod search;
#[cfg(test)]
mod tests;

pub(crate) use entry::{Filter, Indexed, puts};
pub(crate) use maintenance::IndexMaintainer;
pub(crate) use search::Search;
