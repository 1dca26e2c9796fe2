//! Run-time checks of the protocol's invariants. A violation means a bug or corrupt memory.
//!
//! A panic would take all keys down, so a violation fails only its request. An acceptor stores nothing, and replies with a failure. A
//! proposer sends nothing more, and reports an unknown outcome if a node may have accepted its change.

use crate::failure::Failure;
use crate::mutants;

/// The start of the failure reason of a request that violated an invariant.
pub const VIOLATED: &str = Failure::InvariantViolated.reason();

/// An invariant does not hold.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("{VIOLATED}: {invariant}")]
pub(crate) struct Violation {
    invariant: &'static str,
}

/// Fails unless the invariant holds, or a mutant has turned the checks off.
#[inline]
pub(crate) fn ensure(holds: bool, invariant: &'static str) -> Result<(), Violation> {
    if holds || !mutants::report_violation(invariant) {
        return Ok(());
    }
    Err(Violation { invariant })
}
