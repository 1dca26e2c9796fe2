//! For kvfront only. Not part of the stable API.

use super::Operation;

/// Gives an operation that has not started `left_ms` instead of the usual deadline.
pub const fn set_time_left(operation: &mut Operation, left_ms: u64) {
    operation.time_left_ms = Some(left_ms);
}
