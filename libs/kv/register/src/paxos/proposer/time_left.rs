//! A deadline for one operation, such as one that has already waited in a queue.

use super::Operation;

/// Gives an operation that has not started `left_ms` instead of the usual deadline.
pub const fn set_time_left(operation: &mut Operation, left_ms: u64) {
    operation.time_left_ms = Some(left_ms);
}
