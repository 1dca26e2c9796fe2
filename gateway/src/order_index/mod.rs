//! Index keys, which find orders by their `reference` or by their `not_before`.
//!
//! - An order's index keys are written before its record, in the same batch ([`crate::orders::submit`]). So an accepted order has them.
//! - They are deleted with the record ([`crate::history`]).
//! - A key only says where to look. The record decides, so a key without one, or a collision of hashes, does no harm.
//!
//! `entry` names the keys, `search` reads them, and `upkeep` adds those that older gateways did not write and removes those that a
//! crash left behind. `progress` is what the gateways share about that.

mod entry;
mod progress;
mod search;
#[cfg(test)]
mod tests;
mod upkeep;

pub(crate) use entry::{Filter, Indexed, puts};
pub(crate) use search::Search;
pub(crate) use upkeep::Upkeep;
