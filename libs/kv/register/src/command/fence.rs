//! Fencing: a key rejects the writes of a former lock holder.
//!
//! Each acquisition of a [lock](super::lock) returns a higher number, the *fence*, which the holder sends with its writes. A key remembers
//! the highest fence that it was written with, and rejects lower ones. If A pauses with fence 33, and B takes over and writes with 34,
//! then A's late write fails. A write without a fence is not checked.

use super::context::Context;
use super::{Answer, Applied};
use crate::mutants::Mutant;

impl Context<'_> {
    /// Makes `change` unless the key has seen a higher fence.
    pub(super) fn fenced(&self, fence: Option<u64>, change: impl FnOnce() -> Applied) -> Applied {
        let seen = self.current.map_or(0, |state| state.fence);
        match fence {
            Some(fence) if is_fenced_off(fence, seen) => self.unchanged(Answer::FenceTooLow { seen }),
            _ => {
                let mut applied = change();
                if let (Some(next), Some(fence)) = (&mut applied.next, fence) {
                    next.fence = fence;
                }
                applied
            }
        }
    }
}

/// Rule: a write is rejected if its fence is lower than one that the key has seen. Otherwise a client that has lost its lock could
/// overwrite the next holder's work.
fn is_fenced_off(fence: u64, seen: u64) -> bool {
    fence < seen && !Mutant::LowFencePasses.is_active()
}
