//! The list from which another node is refilled: only keys of its partitions, and only the states that it needs.

use std::ops::ControlFlow;

use register::Standing;
use register::partition::partition_of_text;
use register::repair::refill::at_rest::Holding;
use register::repair::refill::messages::{Cursor, Listed, Listing, Range};

use super::key_range::KeyRange;
use super::{ListedKey, ListedRecord, RecordSnapshot, Selection};
use crate::storage::database::rows::{self, DAMAGED};
use crate::storage::heap::HeapError;

/// Bytes of keys that one page visits, whether it selects them or not.
const MAX_VISITED_BYTES: usize = if cfg!(test) { 64 } else { 256 << 10 };
/// Bytes of a page, unless its first record has more. A coordinator holds one from each node.
const MAX_BYTES: u64 = 512 << 10;

/// The beginning of a range. `None` unless the node votes and has the bar.
pub(crate) fn read_listing(snapshot: &RecordSnapshot<'_>, range: &Range) -> Result<Option<Listing>, HeapError> {
    let node = &snapshot.unapplied.node;
    // The bar is checked in the snapshot that is listed. Without it, a late accept could still complete a quorum with the lost disk's vote
    // after its key was listed, and the copy would miss that write.
    if node.standing != Standing::Voting || node.bar < range.bar {
        return Ok(None);
    }
    let (mut visited, mut visited_bytes, mut selected, mut is_beyond) = (String::new(), 0, 0, false);
    let pick = |next: ListedKey<'_>| {
        is_beyond = !range.up_to.has_passed(next.key);
        if is_beyond || visited_bytes >= MAX_VISITED_BYTES {
            return Selection::Stop;
        }
        visited_bytes += next.key.len();
        next.key.clone_into(&mut visited);
        if !range.partitions.contains(partition_of_text(next.key)) || !snapshot.is_in_partition(next.key) {
            return Selection::Skip;
        }
        selected += 1;
        Selection::Take
    };
    let (mut records, mut bytes) = (Vec::new(), 0);
    let collect = |found: ListedRecord<'_>| {
        let record = listed(found, range)?;
        bytes += record.size_bytes();
        if bytes > range.max_bytes.min(MAX_BYTES) && !records.is_empty() {
            return Ok(ControlFlow::Break(()));
        }
        records.push(record);
        Ok(ControlFlow::Continue(()))
    };
    let is_end = snapshot.list_keys(&KeyRange::new("", Some(&range.after), false), pick, collect)?;
    // The coordinator takes each key up to `reached` that is not listed as absent. Keys are selected ahead of their records, so a page that
    // filled up reaches only to its last record.
    let reached = if records.len() < selected {
        Cursor::After(records.last().map_or(&*range.after, |last| last.key.as_text()).to_owned())
    } else if is_end || is_beyond {
        range.up_to.clone()
    } else {
        Cursor::After(visited)
    };
    // A record that is only a promise has nothing to copy. It is removed only now, because it counts for `reached`.
    records.retain(|record| record.holding != Holding::Nothing);
    Ok(Some(Listing { records, reached }))
}

fn listed(found: ListedRecord<'_>, range: &Range) -> rusqlite::Result<Listed> {
    let key = rows::key_of(found.key())?;
    let (holding, accepted) = match found.digest() {
        0 => (Holding::Nothing, None),
        DAMAGED => (Holding::Damaged, None),
        digest if !range.with_states.contains(partition_of_text(found.key())) => (Holding::State(digest), None),
        digest => match found.page_record(&key).map(|record| record.held) {
            Some(held) => (Holding::State(digest), held.state.map(|state| (held.accepted, state))),
            // The read has only now found the damage. Leaving the key out would make it look absent.
            None => (Holding::Damaged, None),
        },
    };
    Ok(Listed { key, holding, accepted })
}
