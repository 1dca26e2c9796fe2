//! The commit log: changes that are durable but not in the heap yet.
//!
//! A commit should need only one sync. So it writes its changes one after the other into the next pages of table `log`. The heap gets them
//! later: many commits at once, in key order, and a record that was changed ten times is written once. (This is a redo log; Gray & Reuter,
//! Transaction Processing, 1992, chapter 11. SQLite's own log underneath makes each transaction atomic.)
//!
//! - **A slot** is a row of `log` that just fills a page. A commit takes as many slots as it needs and never shares one, so no page is
//!   written twice for two commits. SQLite overwrites a row of the same size in place. Every slot begins with its *position*, a number that
//!   keeps growing; position modulo [`SLOTS`] is its row.
//! - **A generation** is the part of the log that is being written while the previous generation is being applied to the heap. A generation
//!   ends when it has filled half of the slots. By then the previous one must be applied completely, because its slots are used next. Every
//!   commit applies a share of it ([`Pace`]), so that no commit takes long.
//! - **The node's row** says where the valid part of the log begins: at `log_start` begins the generation that is being applied, at
//!   `log_fresh` the one that is being written. Both move with the first commit of a generation.
//! - **After a restart** [`replay`] reads the log from `log_start` to its end and writes the last record of each key into the heap. Some of
//!   them may be there already. That does no harm: what the heap has is the same or older.

mod entry;
pub(crate) mod replay;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use register::Key;
use rusqlite::Connection;

use crate::storage::database::node_row::NodeRow;
use crate::storage::database::rows::{self, KeyChange, KeyRow, Stored};
use crate::storage::error::EncodeError;

/// Rows of the log: 4 MiB. A generation then holds some thousand small records, and frequently changed ones occur in it several times.
/// Tests use few slots, so that they often begin a new generation.
const SLOTS: u64 = if cfg!(test) { 16 } else { 1_024 };
/// Slots of a generation.
const GENERATION_SLOTS: u64 = SLOTS / 2;
/// Bytes of a slot: the largest row that SQLite stores on a single page of 4,096 bytes, without an overflow page.
const SLOT_BYTES: usize = 4_048;
/// Bytes of a position.
const POSITION_BYTES: usize = 8;
/// Bytes of an entry that fit into a slot.
const PAYLOAD_BYTES: usize = SLOT_BYTES - POSITION_BYTES;
/// Slots of the largest entry: 128 KiB. A larger commit goes into the heap directly.
const MAX_ENTRY_SLOTS: u64 = if cfg!(test) { 4 } else { 32 };
/// Bytes of the largest entry.
#[expect(clippy::cast_possible_truncation, reason = "a small constant")]
const MAX_ENTRY_BYTES: usize = MAX_ENTRY_SLOTS as usize * PAYLOAD_BYTES;
/// Records of a generation that are applied together, as late as possible. They share pages of table `keys`, which a lightly loaded node
/// would otherwise write once for each record.
const LAST_SHARE: usize = if cfg!(test) { 2 } else { 256 };

/// The part of the previous generation that a commit has to apply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Pace {
    /// Records to apply before the commit. If `begins` is set, these are all that remain.
    pub(crate) apply: usize,
    /// The commit is the first of a new generation.
    pub(crate) begins: bool,
}

/// The end of the log, and the buffer for the next entry.
#[derive(Debug)]
pub(crate) struct CommitLog {
    /// Position of the next slot.
    next: u64,
    buffer: Vec<u8>,
}

impl CommitLog {
    /// A log whose next slot has this position.
    pub(crate) fn new(next: u64) -> Self {
        Self { next, buffer: Vec::new() }
    }

    /// Position of the next slot.
    pub(crate) fn next(&self) -> u64 {
        self.next
    }

    /// Encodes a commit into the buffer. Returns the number of slots it needs, or none if it has to go into the heap: it is too large,
    /// or has a placeholder.
    pub(crate) fn encode(&mut self, node: &NodeRow, changes: &[(Key, KeyChange)]) -> Result<Option<u64>, EncodeError> {
        let values = changes.iter().filter_map(|(_, slot)| slot.now.as_ref()?.record.state.as_ref()?.value.as_ref());
        let has_placeholder = changes.iter().any(|(_, slot)| slot.now.as_deref().is_some_and(Stored::is_placeholder));
        if has_placeholder || values.map(|value| value.len()).sum::<usize>() > MAX_ENTRY_BYTES {
            return Ok(None);
        }
        self.buffer = entry::encode(std::mem::take(&mut self.buffer), self.next, node, changes)?;
        let slots = slots_of(self.buffer.len());
        Ok((slots <= MAX_ENTRY_SLOTS).then_some(slots))
    }

    /// The work that must precede a commit of `slots` slots. `fresh` is the position where the current generation began; `left` is the
    /// number of records of the previous generation that are still to be applied.
    pub(crate) fn pace(&self, fresh: u64, left: usize, slots: u64) -> Pace {
        let room = GENERATION_SLOTS.saturating_sub(self.next - fresh);
        if slots > room {
            return Pace { apply: left, begins: true };
        }
        // Its share, chosen so that only the last share is left when the generation is full.
        let share = (left.saturating_sub(LAST_SHARE) as u64).saturating_mul(slots).div_ceil(room);
        Pace { apply: usize::try_from(share).unwrap_or(left).min(left), begins: false }
    }

    /// Writes the encoded entry. Returns the position after it; pass that to [`Self::written`] once the transaction is committed.
    pub(crate) fn write(&mut self, connection: &Connection) -> rusqlite::Result<u64> {
        let mut position = self.next;
        let mut slot = [0; SLOT_BYTES];
        for chunk in self.buffer.chunks(PAYLOAD_BYTES) {
            slot[..POSITION_BYTES].copy_from_slice(&position.to_le_bytes());
            slot[POSITION_BYTES..][..chunk.len()].copy_from_slice(chunk);
            // The rest of the slot keeps its old bytes. The entry's length says how many are valid.
            let sql = if position < SLOTS {
                "INSERT INTO log (bytes, slot) VALUES (?1, ?2)"
            } else {
                "UPDATE log SET bytes = ?1 WHERE slot = ?2"
            };
            let row = (position % SLOTS).cast_signed();
            let written = connection.prepare_cached(sql)?.execute((&slot[..], row))?;
            if written != 1 {
                return Err(rusqlite::Error::StatementChangedRows(written));
            }
            position += 1;
        }
        Ok(position)
    }

    /// The log now ends at this position.
    pub(crate) fn written(&mut self, end: u64) {
        self.next = end;
    }
}

fn slots_of(bytes: usize) -> u64 {
    bytes.div_ceil(PAYLOAD_BYTES) as u64
}

/// A record that the heap does not have yet.
#[derive(Debug, Clone)]
pub(crate) struct UnappliedRecord {
    /// The record to write; none if it was dropped.
    pub(crate) stored: Option<Arc<Stored>>,
    /// The key's current row in table `keys`.
    pub(crate) row: KeyRow,
    generation: u64,
}

impl UnappliedRecord {
    /// The state of a key after a change. `before` is its unapplied record, if it had one; `was` is the row in table `keys` of the record
    /// before the change.
    pub(crate) fn over(before: Option<&Self>, stored: Option<Arc<Stored>>, was: KeyRow) -> Self {
        Self { stored, row: before.map_or(was, |before| before.row), generation: 0 }
    }

    /// Its entry in [`Unapplied::expiring`], if its value expires.
    fn expiry(&self, key: &Key) -> Option<(u64, Arc<str>)> {
        let at_ms = rows::ends_at_ms(&self.stored.as_ref()?.record)?;
        Some((at_ms, key.as_text().into()))
    }
}

/// The last record of each key in the log. These and the heap together are the node's state.
#[derive(Debug, Clone)]
pub(crate) struct Unapplied {
    records: BTreeMap<Key, UnappliedRecord>,
    expiring: BTreeSet<(u64, Arc<str>)>,
    /// The node's row at the last commit.
    pub(crate) node: NodeRow,
    /// The number of the current generation.
    generation: u64,
    /// Records of the previous generation that are still to be applied.
    left: usize,
    /// The key where the next share of them begins; none of them is below it.
    resume: Option<Key>,
}

impl Unapplied {
    /// No records: the heap has everything.
    pub(crate) fn none(node: NodeRow) -> Self {
        Self { records: BTreeMap::new(), expiring: BTreeSet::new(), node, generation: 1, left: 0, resume: None }
    }

    /// The records, in key order.
    pub(crate) fn records(&self) -> &BTreeMap<Key, UnappliedRecord> {
        &self.records
    }

    /// The expiry and key text of the records whose values expire.
    pub(crate) fn expiring(&self) -> &BTreeSet<(u64, Arc<str>)> {
        &self.expiring
    }

    /// The records from this key text on, in key order.
    pub(crate) fn from<'a>(
        &'a self,
        low: Bound<&str>,
    ) -> impl Iterator<Item = (&'a Key, &'a UnappliedRecord)> + use<'a> {
        // The text need not be a valid key; a prefix, for example, still has its place in the order.
        let text = match low {
            Bound::Included(text) | Bound::Excluded(text) => text,
            Bound::Unbounded => "",
        };
        let excluded = matches!(low, Bound::Excluded(_)).then(|| text.to_owned());
        self.records
            .range::<str, _>((Bound::Included(text), Bound::Unbounded))
            .filter(move |(key, _)| excluded.as_deref() != Some(key.as_text()))
    }

    /// The number of records of the previous generation that are still to be applied.
    pub(crate) fn left(&self) -> usize {
        self.left
    }

    /// The next `count` of those records in key order. Records that the commit replaces are left out; `replaced` is sorted by key.
    pub(crate) fn share(&self, count: usize, replaced: &[(Key, KeyChange)]) -> Vec<(Key, UnappliedRecord)> {
        if count == 0 {
            return Vec::new();
        }
        let from =
            self.resume.as_ref().map_or(self.records.range::<Key, _>(..), |key| self.records.range::<Key, _>(key..));
        from.filter(|(key, pending)| pending.generation < self.generation && !is_among(replaced, key))
            .take(count)
            .map(|(key, pending)| (key.clone(), pending.clone()))
            .collect()
    }

    /// All records except those that the commit replaces.
    pub(crate) fn all(&self, replaced: &[(Key, KeyChange)]) -> Vec<(Key, UnappliedRecord)> {
        let records = self.records.iter().filter(|(key, _)| !is_among(replaced, key));
        records.map(|(key, pending)| (key.clone(), pending.clone())).collect()
    }

    /// Updates the records after a commit that logged `changes` and applied `share`. If the commit begins a generation, `share` was all
    /// that remained of the previous one.
    pub(crate) fn committed(
        &mut self,
        node: NodeRow,
        begins: bool,
        share: &[(Key, UnappliedRecord)],
        changes: impl Iterator<Item = (Key, Option<Arc<Stored>>, KeyRow)>,
    ) {
        self.node = node;
        for (key, _) in share {
            if let Some(expiry) = self.records.remove(key).and_then(|applied| applied.expiry(key)) {
                self.expiring.remove(&expiry);
            }
        }
        self.left -= share.len();
        if let Some((key, _)) = share.last() {
            self.resume = Some(key.clone());
        }
        for (key, stored, was) in changes {
            let entry = self.records.entry(key);
            let before = match &entry {
                Entry::Occupied(occupied) => Some(occupied.get()),
                Entry::Vacant(_) => None,
            };
            self.left -= usize::from(before.is_some_and(|before| before.generation < self.generation));
            let mut pending = UnappliedRecord::over(before, stored, was);
            pending.generation = self.generation + u64::from(begins);
            if let Some(expiry) = before.and_then(|before| before.expiry(entry.key())) {
                self.expiring.remove(&expiry);
            }
            self.expiring.extend(pending.expiry(entry.key()));
            entry.insert_entry(pending);
        }
        if begins {
            debug_assert_eq!(self.left, 0, "the generation before is done");
            self.generation += 1;
            self.left = self.records.values().filter(|pending| pending.generation < self.generation).count();
            self.resume = None;
        }
    }
}

fn is_among(changes: &[(Key, KeyChange)], key: &Key) -> bool {
    changes.binary_search_by(|(changed, _)| changed.cmp(key)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_records_are_applied_in_one_commit_and_many_are_spread() {
        let shares = |mut left: usize| -> Vec<usize> {
            let commit = |next| {
                let share = CommitLog::new(next).pace(0, left, 1).apply;
                left -= share;
                share
            };
            (1..=GENERATION_SLOTS).map(commit).collect()
        };
        assert_eq!(shares(LAST_SHARE), [0, 0, 0, 0, 0, 0, 0, LAST_SHARE]);
        assert_eq!(shares(35 + LAST_SHARE), [5, 5, 5, 5, 5, 5, 5, LAST_SHARE]);
    }
}
