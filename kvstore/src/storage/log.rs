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

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use register::{Ballot, HlcTime, Key, Record};
use rusqlite::types::Type;
use rusqlite::{Connection, OptionalExtension};
use serde::ser::SerializeTuple;
use serde::{Deserialize, Serialize, Serializer};

use super::heap::{Fingerprints, HeapError, Opened};
use super::node_row::NodeRow;
use super::rows::{self, KeyChange, KeyRow, Stored, unreadable};

/// Rows of the log: 4 MiB. A generation then holds some thousand small records, and frequently changed ones occur in it several times.
/// Tests use few slots, so that they often begin a new generation.
const SLOTS: u64 = if cfg!(test) { 16 } else { 1_024 };
/// Slots of a generation.
const GENERATION_SLOTS: u64 = SLOTS / 2;
/// Bytes of a slot: the largest row that SQLite stores on a single page of 4,096 bytes, without an overflow page.
const SLOT_BYTES: usize = 4_048;
/// Bytes of a position.
const POSITION_BYTES: usize = 8;
/// Bytes of the length in front of an entry.
const LENGTH_BYTES: usize = 4;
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
/// The format version of an entry, stored in its first byte. A new format gets a new number, so that no log is ever misread.
const FORM: u8 = 1;

/// What a commit has to do for the previous generation.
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
        Self {
            next,
            buffer: Vec::new(),
        }
    }

    /// Position of the next slot.
    pub(crate) fn next(&self) -> u64 {
        self.next
    }

    /// Encodes a commit into the buffer. Returns the number of slots it needs, or none if it is too large for the log.
    pub(crate) fn encode(
        &mut self,
        node: &NodeRow,
        changes: &[(Key, KeyChange)],
    ) -> Result<Option<u64>, postcard::Error> {
        let values = changes
            .iter()
            .filter_map(|(_, slot)| slot.now.as_ref()?.record.state.as_ref()?.value.as_ref());
        if values.map(|value| value.len()).sum::<usize>() > MAX_ENTRY_BYTES {
            return Ok(None);
        }
        let mut buffer = std::mem::take(&mut self.buffer);
        buffer.clear();
        buffer.extend([0; LENGTH_BYTES]);
        buffer.push(FORM);
        let entry = (Numbers::of(node), Changes(changes));
        self.buffer = postcard::to_extend(&entry, buffer)?;
        let bytes = self.buffer.len();
        let Ok(length) = u32::try_from(bytes - LENGTH_BYTES) else {
            return Ok(None);
        };
        self.buffer[..LENGTH_BYTES].copy_from_slice(&length.to_le_bytes());
        let slots = slots_of(bytes);
        Ok((slots <= MAX_ENTRY_SLOTS).then_some(slots))
    }

    /// What a commit of `slots` slots has to do first. `fresh` is the position where the current generation began; `left` is the number of
    /// records of the previous generation that are still to be applied.
    pub(crate) fn pace(&self, fresh: u64, left: usize, slots: u64) -> Pace {
        let room = GENERATION_SLOTS.saturating_sub(self.next - fresh);
        if slots > room {
            return Pace {
                apply: left,
                begins: true,
            };
        }
        // Its share, chosen so that only the last share is left when the generation is full.
        let share = (left.saturating_sub(LAST_SHARE) as u64)
            .saturating_mul(slots)
            .div_ceil(room);
        Pace {
            apply: usize::try_from(share).unwrap_or(left).min(left),
            begins: false,
        }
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

/// The numbers in the node's row that change with every commit.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Numbers {
    floor: Ballot,
    commit: u64,
    clock: HlcTime,
    records: u64,
    hints: u64,
}

impl Numbers {
    fn of(node: &NodeRow) -> Self {
        Self {
            floor: node.floor,
            commit: node.commit,
            clock: node.clock,
            records: node.records,
            hints: node.hints,
        }
    }
}

/// Serializes the records of a commit; [`Change`] is the form in which they are read.
struct Changes<'a>(&'a [(Key, KeyChange)]);

impl Serialize for Changes<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().map(|(key, slot)| ChangeRef(key, slot)))
    }
}

struct ChangeRef<'a>(&'a Key, &'a KeyChange);

impl Serialize for ChangeRef<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut change = serializer.serialize_tuple(2)?;
        change.serialize_element(self.0)?;
        let stored = self.1.now.as_deref();
        change.serialize_element(&stored.map(|stored| (stored.commit, &stored.record)))?;
        change.end()
    }
}

/// A key and its record after the commit; none if it was dropped.
type Change = (Key, Option<(u64, Record)>);

/// Applies the whole log to the heap, table `keys` and the node's row, within the open transaction. Returns false if the log was empty.
pub(crate) fn replay(
    connection: &Connection,
    opened: &mut Opened,
    fingerprints: &Fingerprints,
) -> Result<bool, HeapError> {
    let mut node = NodeRow::read(connection)?;
    let mut last: BTreeMap<Key, Option<Stored>> = BTreeMap::new();
    let mut position = node.log_start;
    while let Some(entry) = entry_at(connection, position)? {
        position += slots_of(LENGTH_BYTES + entry.len());
        let (numbers, changes) = decode(&entry)?;
        (node.commit, node.records, node.hints) = (numbers.commit, numbers.records, numbers.hints);
        node.floor = node.floor.max(numbers.floor);
        // The row may have a higher clock: a commit of the clock alone writes only there.
        node.clock = node.clock.max(numbers.clock);
        for (key, change) in changes {
            last.insert(key, change.map(|(commit, record)| Stored::new(record, commit)));
        }
    }
    if node.log_start != node.log_fresh && position <= node.log_fresh {
        let written = node.log_fresh;
        return Err(broken(&format!(
            "it ends before slot {position}, and slot {written} was written"
        ))
        .into());
    }
    if position == node.log_start {
        return Ok(false);
    }
    for (key, stored) in &last {
        let before = opened.index.get(fingerprints.of(key.as_text()));
        let before = before.map(|kept| kept.read(key)).transpose()?;
        let accepted = |stored: Option<&Stored>| stored.map_or(Ballot::ZERO, |stored| stored.record.accepted);
        opened
            .tree
            .change(key, accepted(before.as_ref()), accepted(stored.as_ref()));
        match stored {
            Some(stored) => {
                rows::put_key(connection, key, stored)?;
                opened.heap.put(key, stored)?;
            }
            None => {
                rows::delete_key(connection, key)?;
                opened.heap.remove(key);
            }
        }
    }
    opened.heap.mark(connection)?;
    tracing::info!(
        slots = position - node.log_start,
        records = last.len(),
        "the commit log was applied"
    );
    node.heap_is_complete(position);
    node.update(connection)?;
    Ok(true)
}

/// The entry that begins at this position; none if the log ends before it.
fn entry_at(connection: &Connection, position: u64) -> rusqlite::Result<Option<Vec<u8>>> {
    let Some(first) = slot_at(connection, position)? else {
        return Ok(None);
    };
    let Some((length, rest)) = first.split_first_chunk::<LENGTH_BYTES>() else {
        return Err(broken(&format!("slot {position} is too short")));
    };
    let length = u32::from_le_bytes(*length) as usize;
    let slots = slots_of(LENGTH_BYTES + length);
    if slots > MAX_ENTRY_SLOTS {
        return Err(broken(&format!("the entry at slot {position} has {length} bytes")));
    }
    let mut entry = rest.to_vec();
    for position in position + 1..position + slots {
        let Some(more) = slot_at(connection, position)? else {
            return Err(broken(&format!("slot {position} is missing")));
        };
        entry.extend(more);
    }
    entry.truncate(length);
    Ok(Some(entry))
}

/// The payload of the slot at this position; none if the row is missing or still holds an older position.
fn slot_at(connection: &Connection, position: u64) -> rusqlite::Result<Option<Vec<u8>>> {
    let mut statement = connection.prepare_cached("SELECT bytes FROM log WHERE slot = ?")?;
    let found = statement.query_row([(position % SLOTS).cast_signed()], |row| {
        let bytes = row.get_ref(0)?.as_blob()?;
        let Some((found, payload)) = bytes.split_first_chunk::<POSITION_BYTES>() else {
            return Err(broken(&format!("slot {position} is too short")));
        };
        Ok((u64::from_le_bytes(*found) == position).then(|| payload.to_vec()))
    });
    found.optional().map(Option::flatten)
}

fn decode(entry: &[u8]) -> rusqlite::Result<(Numbers, Vec<Change>)> {
    match entry.split_first() {
        Some((&FORM, entry)) => postcard::from_bytes(entry).map_err(|error| broken(&error.to_string())),
        Some((form, _)) => Err(broken(&format!(
            "an entry has form {form}, {FORM} is known; start the program that wrote it once more and stop it with SIGTERM"
        ))),
        None => Err(broken("an entry is empty")),
    }
}

fn broken(what: &str) -> rusqlite::Error {
    unreadable(0, Type::Blob, format!("the commit log: {what}"))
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
        Self {
            stored,
            row: before.map_or(was, |before| before.row),
            generation: 0,
        }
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
        Self {
            records: BTreeMap::new(),
            expiring: BTreeSet::new(),
            node,
            generation: 1,
            left: 0,
            resume: None,
        }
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
        let from = self.resume.as_ref().map_or(self.records.range::<Key, _>(..), |key| {
            self.records.range::<Key, _>(key..)
        });
        from.filter(|(key, later)| later.generation < self.generation && !is_among(replaced, key))
            .take(count)
            .map(|(key, later)| (key.clone(), later.clone()))
            .collect()
    }

    /// All records except those that the commit replaces.
    pub(crate) fn all(&self, replaced: &[(Key, KeyChange)]) -> Vec<(Key, UnappliedRecord)> {
        let records = self.records.iter().filter(|(key, _)| !is_among(replaced, key));
        records.map(|(key, later)| (key.clone(), later.clone())).collect()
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
            let before = self.records.get(&key);
            self.left -= usize::from(before.is_some_and(|before| before.generation < self.generation));
            let mut later = UnappliedRecord::over(before, stored, was);
            later.generation = self.generation + u64::from(begins);
            if let Some(expiry) = before.and_then(|before| before.expiry(&key)) {
                self.expiring.remove(&expiry);
            }
            self.expiring.extend(later.expiry(&key));
            self.records.insert(key, later);
        }
        if begins {
            debug_assert_eq!(self.left, 0, "the generation before is done");
            self.generation += 1;
            self.left = self
                .records
                .values()
                .filter(|later| later.generation < self.generation)
                .count();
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
