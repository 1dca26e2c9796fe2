//! Predicts the size of the value that an operation will find.
//!
//! Assuming the largest value every time would allow only a few operations at once. So a table of fixed size remembers the last size of
//! recent keys. A wrong entry affects only memory, never a result.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU16, AtomicUsize};

use access::AUTH_PREFIX;
use register::command::{Answer, Command};
use register::hash::stable_hash;

use crate::model::command::KeyCommand;

/// Entries of the table. A key replaces any other in its slot.
const SLOTS: usize = 1 << 18;
/// These bits of an entry hold the size as a power of two, and the others a part of the key's hash.
const POWER_MASK: u16 = 0x1f;
/// A recent unexpected size decays by 1/`DECAY` with each operation that finds no larger one.
const DECAY: usize = 16;

/// The prediction for one operation.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Estimate {
    pub(super) bytes: usize,
    /// The key's slot and tag, unless the key is always small.
    entry: Option<(usize, u16)>,
    remembered_bytes: Option<usize>,
    written_bytes: Option<usize>,
}

pub(super) struct Sizes {
    table: Box<[AtomicU16]>,
    pub(super) max_value_bytes: usize,
    /// The largest recent size of keys that were not in the table.
    unknown_bytes: AtomicUsize,
    /// The largest recent size of keys that had grown through another kvfront. Others have then probably grown too.
    grown_bytes: AtomicUsize,
}

impl std::fmt::Debug for Sizes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Sizes").finish_non_exhaustive()
    }
}

impl Sizes {
    pub(super) fn new(max_value_bytes: usize) -> Self {
        Self {
            table: (0..SLOTS).map(|_| AtomicU16::new(0)).collect(),
            max_value_bytes,
            unknown_bytes: AtomicUsize::new(max_value_bytes),
            grown_bytes: AtomicUsize::new(0),
        }
    }

    #[expect(clippy::cast_possible_truncation, reason = "parts of a hash")]
    pub(super) fn estimate(&self, KeyCommand { key, command, .. }: &KeyCommand) -> Estimate {
        if !key.is_data() || key.name().starts_with(AUTH_PREFIX) || kv_api::reserved::is_stop_key(key.name()) {
            return Estimate::default();
        }
        let hash = stable_hash(key.as_text().as_bytes());
        // No tag is 0, which marks an empty slot.
        let (slot, tag) = (hash as usize % SLOTS, ((hash >> 48) as u16 & !POWER_MASK).max(POWER_MASK + 1));
        let entry = self.table[slot].load(Relaxed);
        let remembered_bytes = (entry & !POWER_MASK == tag).then(|| 1_usize << (entry & POWER_MASK));
        Estimate {
            bytes: match remembered_bytes {
                Some(bytes) => bytes.max(self.grown_bytes.load(Relaxed)),
                None if command.is_read() => self.max_value_bytes,
                // Most such writes create their key, and they are fast only if many share a disk sync.
                None => self.unknown_bytes.load(Relaxed),
            },
            entry: Some((slot, tag)),
            remembered_bytes,
            written_bytes: match command {
                Command::Put { value: new, .. }
                | Command::Cas { new, .. }
                | Command::WriteIf { new: Some(new), .. } => Some(new.len()),
                _ => None,
            },
        }
    }

    pub(super) fn learn(&self, estimate: Estimate, answer: &Answer) {
        let Some((slot, tag)) = estimate.entry else { return };
        let (bytes, is_found) = match (answer, estimate.written_bytes) {
            (
                Answer::Value { value, .. }
                | Answer::NotSwapped { current: Some(value), .. }
                | Answer::NotAnInteger { current: value },
                _,
            ) => (value.len(), true),
            (Answer::Written { .. } | Answer::Swapped { .. }, Some(bytes)) => (bytes, false),
            (Answer::Absent | Answer::Incremented { .. }, _) => (0, false),
            _ => return,
        };
        let power = u16::try_from(bytes.next_power_of_two().ilog2()).unwrap_or(POWER_MASK);
        self.table[slot].store(tag | power, Relaxed);
        let (recent, unexpected) = match estimate.remembered_bytes {
            None => (&self.unknown_bytes, bytes),
            Some(remembered) if is_found && bytes > remembered => (&self.grown_bytes, bytes),
            Some(_) => (&self.grown_bytes, 0),
        };
        // It is written only if it changes, because all threads read it.
        let _ = recent
            .try_update(Relaxed, Relaxed, |old| Some(unexpected.max(old - old / DECAY)).filter(|new| *new != old));
    }
}

#[cfg(test)]
mod tests {
    use register::{Ballot, Key};

    use super::*;

    #[test]
    fn a_value_that_grew_elsewhere_raises_all_estimates_for_a_while() {
        let sizes = Sizes::new(1 << 20);
        let read = |name: &str, bytes: usize| {
            let estimate = sizes.estimate(&KeyCommand::get(Key::data(name)));
            let (value, version) = ("1".repeat(bytes).into(), Ballot::ZERO);
            sizes.learn(estimate, &Answer::Value { value, version });
            estimate.bytes
        };
        assert_eq!([read("a", 100), read("b", 100)], [1 << 20; 2]);
        assert_eq!([read("a", 400_000), read("b", 100)], [128, 400_000]);
        assert!((0..200).any(|_| read("b", 100) == 128));
        assert_eq!(read("a", 1), 512 << 10);
    }
}
