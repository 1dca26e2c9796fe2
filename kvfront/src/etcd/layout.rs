//! The layout of kvfront's keys in etcd, below `/NAMESPACE/`:
//!
//! | key | value | |
//! |---|---|---|
//! | `cell/dKEY`, `cell/lLOCK` | a format byte, then the register's state | the source of truth |
//! | `due/TIME/dKEY` | | when a value expires; early releases have also stored their tombstones here |
//! | `old/TIME/dKEY` | | when a tombstone may go |
//! | `reverse/…` | | the keys in reverse order: etcd sorts backwards only after reading a whole range |
//! | `collected` | | written with each removal of cells |
//! | `grouped` | | written with each group of swaps, so that etcd applies its quota |

use std::ops::Range;

use bytes::Bytes;
use etcd::messages::{KeyValue, RangeRequest};
use register::{Key, State};

use super::cells::{CellError, TOMBSTONE_KEEP_MS};
use crate::scan::ScanRange;

const FORMAT: u8 = 1;
/// Greater than every byte of UTF-8 text, mirrored or not.
const LAST: u8 = 0xFF;
/// Digits of a time, and the slash after them.
const TIME_BYTES: usize = 21;

/// The two indexes of cells by due time.
#[derive(Debug, Clone, Copy)]
pub(super) enum Schedule {
    Expiries,
    Removals,
}

#[derive(Debug)]
pub(super) struct Layout {
    cell: String,
    due: String,
    /// Has the same length as `due`, so that the entries of both are parsed alike.
    old: String,
    reverse: String,
    pub(super) collected: Bytes,
    pub(super) grouped: Bytes,
}

impl Layout {
    pub(super) fn new(namespace: &str) -> Self {
        let below = |name| format!("/{namespace}/{name}");
        Self {
            cell: below("cell/"),
            due: below("due/"),
            old: below("old/"),
            reverse: below("reverse/"),
            collected: below("collected").into(),
            grouped: below("grouped").into(),
        }
    }

    pub(super) fn cell(&self, key: &Key) -> Bytes {
        [&self.cell, key.as_text()].concat().into()
    }

    /// The cells of a scan, in ascending order.
    pub(super) fn cells(&self, ScanRange { space, prefix, after, reverse }: &ScanRange) -> RangeRequest {
        let first = self.cell(&space.key(prefix));
        let mut range = between(first.clone(), followed_by(&first, &[LAST]));
        match after.as_ref().map(|after| self.cell(&space.key(after))) {
            Some(after) if *reverse => range.range_end = range.range_end.min(after),
            Some(after) => range.key = range.key.max(followed_by(&after, &[0])),
            None => {}
        }
        range
    }

    pub(super) fn key_of_cell(&self, cell: &[u8]) -> Option<Key> {
        key_after(cell, self.cell.len())
    }

    pub(super) fn read_cell(&self, found: &KeyValue) -> Result<(Key, State), CellError> {
        let state = found.value.strip_prefix(&[FORMAT]).and_then(|bytes| postcard::from_bytes(bytes).ok());
        self.key_of_cell(&found.key).zip(state).ok_or_else(|| {
            CellError::Damaged(format!(
                "etcd's key {:?} was written by another program, or by a newer kvfront",
                String::from_utf8_lossy(&found.key)
            ))
        })
    }

    /// The index entry that schedules a cell's expiry or removal. A fenced tombstone has none, because its fence must stay.
    pub(super) fn due(&self, key: &Key, state: &State) -> Option<Bytes> {
        let (schedule, at_ms) = match state.value {
            Some(_) => (&self.due, state.expires_at_ms?),
            None if key.is_data() && state.fence > 0 => return None,
            // A lock without a cell takes its next fence from the clock, so keep the tombstone until the clock has passed the last fence.
            None => {
                let since_ms = state.version.time.unix_ms().max(state.fence);
                (&self.old, since_ms.saturating_add(TOMBSTONE_KEEP_MS))
            }
        };
        Some(format!("{schedule}{at_ms:020}/{}", key.as_text()).into())
    }

    /// Whether an entry of either schedule belongs to this state of its key.
    pub(super) fn is_due_entry(&self, entry: &[u8], key: &Key, state: &State) -> bool {
        let name = self.due.len()..;
        self.due(key, state).is_some_and(|due| due.get(name.clone()) == entry.get(name))
    }

    /// The entries of these Unix milliseconds.
    pub(super) fn due_in(&self, schedule: Schedule, times_ms: Range<u64>) -> RangeRequest {
        let schedule = match schedule {
            Schedule::Expiries => &self.due,
            Schedule::Removals => &self.old,
        };
        let start_of = |unix_ms: u64| format!("{schedule}{unix_ms:020}").into();
        between(start_of(times_ms.start), start_of(times_ms.end))
    }

    pub(super) fn key_of_due(&self, entry: &[u8]) -> Option<Key> {
        key_after(entry, self.due.len() + TIME_BYTES)
    }

    /// A key's entry in the reverse order. The last byte puts it behind the longer keys that begin with it.
    pub(super) fn reversed(&self, key: &Key) -> Bytes {
        self.reverse.bytes().chain(mirrored(key.as_text().as_bytes())).chain([LAST]).collect()
    }

    /// The range of reverse-order entries for a reverse scan. Locks have none.
    pub(super) fn all_reversed(&self, range: &ScanRange) -> RangeRequest {
        let last = self.reversed(&Key::data(&range.prefix));
        let after = range.after.as_ref().map(|after| followed_by(&self.reversed(&Key::data(after)), &[0]));
        between(last.slice(..last.len() - 1).max(after.unwrap_or_default()), followed_by(&last, &[0]))
    }

    pub(super) fn key_of_reversed(&self, entry: &[u8]) -> Option<Key> {
        key_after(&mirrored(entry.strip_suffix(&[LAST])?).collect::<Vec<_>>(), self.reverse.len())
    }
}

pub(super) fn encode(state: &State) -> Bytes {
    let mut bytes = vec![FORMAT];
    postcard::to_extend(state, &mut bytes).expect("a state has nothing that cannot be written");
    bytes.into()
}

/// The next possible key.
pub(super) fn successor(key: &[u8]) -> Bytes {
    followed_by(key, &[0])
}

fn between(key: Bytes, range_end: Bytes) -> RangeRequest {
    RangeRequest { key, range_end, ..RangeRequest::default() }
}

fn followed_by(key: &[u8], end: &[u8]) -> Bytes {
    [key, end].concat().into()
}

fn mirrored(bytes: &[u8]) -> impl Iterator<Item = u8> {
    bytes.iter().map(|byte| (LAST - 1).wrapping_sub(*byte))
}

fn key_after(bytes: &[u8], skipped: usize) -> Option<Key> {
    Key::from_text(std::str::from_utf8(bytes.get(skipped..)?).ok()?)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use register::command::{Command, blind_state};
    use register::{Ballot, RequestId};

    use super::*;
    use crate::model::key_space::KeySpace;

    const NAME: &str = "[\0ab\u{10FFFF}]{0,3}";

    proptest! {
        #[test]
        fn ranges_hold_exactly_the_keys_of_their_scan(name in NAME, prefix in NAME, after in NAME, reverse: bool) {
            let (layout, key) = (Layout::new("n"), Key::data(&name));
            let is_in = name.starts_with(&prefix) && if reverse { name < after } else { name > after };
            let range = ScanRange { space: KeySpace::Data, prefix, after: Some(after), reverse };
            let holds = |range: RangeRequest, key: Bytes| (range.key..range.range_end).contains(&key);
            prop_assert_eq!(holds(layout.cells(&range), layout.cell(&key)), is_in);
            prop_assert!(!reverse || holds(layout.all_reversed(&range), layout.reversed(&key)) == is_in);
            prop_assert_eq!(layout.key_of_reversed(&layout.reversed(&key)), Some(key));
        }
    }

    #[test]
    fn a_tombstone_is_due_under_its_entry_and_under_that_of_an_early_release() {
        let (layout, key) = (Layout::new("n"), Key::data("k"));
        let state = blind_state(&Command::Delete { version: None, fence: None }, Ballot::ZERO, RequestId(1)).unwrap();
        assert_eq!(layout.due(&key, &state).unwrap(), "/n/old/00000000000000060000/dk");
        for (entry, is_due) in [
            ("/n/old/00000000000000060000/dk", true),
            ("/n/due/00000000000000060000/dk", true),
            ("/n/old/00000000000000059999/dk", false),
        ] {
            assert_eq!(layout.key_of_due(entry.as_bytes()).as_ref(), Some(&key));
            assert_eq!(layout.is_due_entry(entry.as_bytes(), &key, &state), is_due, "{entry}");
        }
    }

    /// Users have stored these bytes. A change of `State` needs a new format.
    #[test]
    fn format_1_stays_as_it_is() {
        let put = Command::Put { value: "7".into(), ttl_ms: Some(9), fence: None };
        let state = State {
            fence: 5,
            lineage: Default::default(),
            ..blind_state(&put, Ballot::from_bytes(3_u128.to_be_bytes()), RequestId(1)).unwrap()
        };
        assert_eq!(*encode(&state), [1, 1, 1, b'7', 0, 3, 5, 1, 9, 0]);
    }
}
