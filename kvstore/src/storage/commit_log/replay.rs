//! Reading the commit log, and applying it to the heap after a restart.

use std::collections::BTreeMap;

use register::{Ballot, Key};
use rusqlite::{Connection, OptionalExtension};

use super::entry::{self, Commit, LENGTH_BYTES, broken};
use super::{MAX_ENTRY_SLOTS, POSITION_BYTES, SLOTS, slots_of};
use crate::storage::database::node_row::NodeRow;
use crate::storage::database::rows::{self, Stored, unsigned};
use crate::storage::heap::{Fingerprints, HeapError, Opened};

/// The last record of each key in the log; none if it was dropped.
pub(crate) type LoggedRecords = BTreeMap<Key, Option<Stored>>;

/// The content of the log.
pub(crate) struct Logged {
    /// The node's row after the last commit.
    pub(crate) node: NodeRow,
    /// False if an older release wrote that commit. The row's sum of the keys is then out of date.
    pub(crate) has_key_sum: bool,
    pub(crate) records: LoggedRecords,
    /// The position after the last commit.
    pub(crate) end: u64,
    /// False if some bytes are damaged, though every key is known.
    pub(crate) is_intact: bool,
}

/// Reads the log from its start to its end. Fails if damage hides which keys a commit changed.
pub(crate) fn read(connection: &Connection) -> rusqlite::Result<Logged> {
    let node = NodeRow::read(connection)?;
    let mut logged = Logged { node, has_key_sum: true, records: BTreeMap::new(), end: node.log_start, is_intact: true };
    while let Some((commit, slots)) = commit_at(connection, logged.end)? {
        let (node, counters) = (&mut logged.node, commit.counters);
        (node.commit, node.records, node.hints) = (counters.commit, counters.records, counters.hints);
        node.floor = node.floor.max(counters.floor);
        // The row may have a higher clock: a commit of the clock alone writes only there.
        node.clock = node.clock.max(counters.clock);
        node.key_sum = commit.key_sum.unwrap_or(node.key_sum);
        logged.has_key_sum = commit.key_sum.is_some();
        logged.records.extend(commit.changes);
        logged.end += slots;
        logged.is_intact &= commit.is_intact;
    }
    if node.log_start != node.log_fresh && logged.end <= node.log_fresh {
        let (end, written) = (logged.end, node.log_fresh);
        return Err(broken(&format!("it ends before slot {end}, and slot {written} was written")));
    }
    check_end(connection, logged.end)?;
    Ok(logged)
}

/// A damaged slot must not pass for the end of the log, or the commits from there on would vanish.
fn check_end(connection: &Connection, end: u64) -> rusqlite::Result<()> {
    let is_end = match slot_in(connection, end % SLOTS)? {
        Some(slot) => {
            Some(slot.position) == end.checked_sub(SLOTS) && entry::summary_bytes(end, &slot.payload).is_none()
        }
        None => end < SLOTS && connection.query_row("SELECT count(*) FROM log", [], |row| unsigned(row, 0))? == end,
    };
    if is_end && !has_slot_after(connection, end)? {
        return Ok(());
    }
    Err(broken(&format!("slot {end} is damaged")))
}

/// A slot whose write was lost looks exactly like the end of the log. Only later slots show that it is not.
fn has_slot_after(connection: &Connection, end: u64) -> rusqlite::Result<bool> {
    let is_in_transaction = !connection.is_autocommit();
    for position in end + 1..end + SLOTS {
        match slot_in(connection, position % SLOTS) {
            Ok(Some(slot)) if slot.position == position => return Ok(true),
            // SQLite may have ended the transaction. The rebuild that follows has none, and loses nothing with an unused slot.
            Err(error) if is_in_transaction => return Err(error),
            _ => {}
        }
    }
    Ok(false)
}

/// The records of all commits that a broken log still has, for manual recovery.
pub(crate) fn read_surviving(connection: &Connection) -> LoggedRecords {
    let start = connection.query_row("SELECT log_start FROM node", [], |row| unsigned(row, 0));
    let start = start.unwrap_or_default();
    let positions = (0..SLOTS).filter_map(|row| Some(slot_in(connection, row).ok()??.position));
    let mut positions: Vec<u64> = positions.filter(|position| *position >= start).collect();
    positions.sort_unstable();
    let commits = positions.into_iter().filter_map(|position| commit_at(connection, position).ok()?);
    let mut records = LoggedRecords::new();
    commits.for_each(|(commit, _)| records.extend(commit.changes));
    // A commit that is lost may have written a dropped key again.
    records.retain(|_, stored| stored.is_some());
    records
}

/// Writes records into the heap and table `keys`, within the open transaction.
pub(crate) fn apply(
    connection: &Connection,
    opened: &mut Opened,
    fingerprints: &Fingerprints,
    records: &LoggedRecords,
) -> Result<(), HeapError> {
    for (key, stored) in records {
        let fingerprint = fingerprints.of(key.as_text());
        let existed = opened.index.index_entry(fingerprint).is_some();
        opened.key_sum.change(key.as_text(), existed, stored.is_some());
        // The tree does not contain a damaged record.
        let before = opened.index.get(fingerprint).filter(|location| !location.is_damaged());
        let before = before.map(|location| location.read(key)).transpose()?;
        let accepted = |stored: Option<&Stored>| stored.map_or(Ballot::ZERO, |stored| stored.record.accepted);
        opened.tree.change(key, accepted(before.as_ref()), accepted(stored.as_ref()));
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
    opened.heap.checkpoint(connection)
}

/// The commit that begins at this position, and the slots that it takes; none if the row has another position.
fn commit_at(connection: &Connection, position: u64) -> rusqlite::Result<Option<(Commit, u64)>> {
    let payload_at = |position| {
        let slot = slot_in(connection, position % SLOTS)?.filter(|slot| slot.position == position);
        Ok::<_, rusqlite::Error>(slot.map(|slot| slot.payload))
    };
    let Some(mut entry) = payload_at(position)? else {
        return Ok(None);
    };
    let Some(length) = entry.first_chunk().map(|length| u32::from_le_bytes(*length) as usize) else {
        return Err(broken(&format!("slot {position} is too short")));
    };
    let slots = slots_of(LENGTH_BYTES + length);
    if slots > MAX_ENTRY_SLOTS {
        return Err(broken(&format!("the entry at slot {position} has {length} bytes")));
    }
    for position in (1..slots).map(|next| position.wrapping_add(next)) {
        entry.extend(payload_at(position)?.ok_or_else(|| broken(&format!("slot {position} is missing")))?);
    }
    entry.truncate(LENGTH_BYTES + length);
    Ok(Some((entry::decode(position, &entry)?, slots)))
}

struct Slot {
    position: u64,
    payload: Vec<u8>,
}

fn slot_in(connection: &Connection, row: u64) -> rusqlite::Result<Option<Slot>> {
    let mut statement = connection.prepare_cached("SELECT bytes FROM log WHERE slot = ?")?;
    let found = statement.query_row([row.cast_signed()], |found| {
        let slot = found.get_ref(0)?.as_blob()?.split_first_chunk::<POSITION_BYTES>();
        let (position, payload) = slot.ok_or_else(|| broken(&format!("row {row} is too short")))?;
        Ok(Slot { position: u64::from_le_bytes(*position), payload: payload.to_vec() })
    });
    found.optional()
}
