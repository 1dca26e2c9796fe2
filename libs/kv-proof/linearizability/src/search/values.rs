//! Small numbers for the values of a history, so that counts per value fit into an array.

use crate::history::{Entry, Op, Value};

/// Stands for no value.
pub(super) const NO_VALUE: u32 = u32::MAX;
/// The number of the absent value. The others follow in ascending order.
pub(super) const ABSENT: u32 = 0;

/// The values (or tokens) that the operations of one key name.
#[derive(Debug, Default)]
pub(super) struct Values {
    /// Sorted. The number of a value is its index plus one.
    sorted: Vec<u32>,
}

impl Values {
    /// Numbers the values of `history`. Returns how many numbers there are.
    pub(super) fn load(&mut self, history: &[Entry]) -> usize {
        self.sorted.clear();
        for entry in history {
            let (one, other) = match entry.op {
                Op::Read(value) | Op::Write(value) | Op::Release { token: value, .. } => (value, None),
                Op::Cas { expected, new, .. } => (expected, new),
                Op::CasMissed { found, .. } => (found, None),
                Op::Incr { result, .. } => (result, entry.op.counted_from()),
                Op::AcquireMissed(_) | Op::Inspect(_) => (entry.op.holder().and_then(|holder| holder.owner), None),
                Op::End(value) | Op::Acquire { token: value, .. } | Op::Renew { token: value, .. } => {
                    (Some(value), None)
                }
            };
            self.sorted.extend(one.into_iter().chain(other));
        }
        self.sorted.sort_unstable();
        self.sorted.dedup();
        self.sorted.len() + 1
    }

    /// The number of a value in the history; [`NO_VALUE`] for any other.
    pub(super) fn number_of(&self, value: Value) -> u32 {
        let Some(value) = value else { return ABSENT };
        let position = self.sorted.binary_search(&value).map_or(usize::MAX, |position| position + 1);
        u32::try_from(position).unwrap_or(NO_VALUE)
    }
}
