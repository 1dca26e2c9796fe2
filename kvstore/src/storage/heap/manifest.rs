//! The manifest: a list of each segment's entries, in table `manifest`.
//!
//! A damaged entry no longer reveals its key, so a start would take an older record of that key for the latest. The manifest lies in
//! another file, and names the key. (Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage", FAST 2018.)
//!
//! Each heap checkpoint adds a row with the entries since the last heap checkpoint: 12 bytes for each, then a checksum. A manifest that is
//! missing or damaged is rebuilt from its segment.

use rusqlite::Connection;

use super::segment::{ENTRY_ALIGNMENT, Entry, SegmentHash, first_entry, stored_checksum};
use crate::storage::database::checksums::{KeySum, at_position};

/// An item begins with 64 bits: the key's hash, then this many for the length in units of [`ENTRY_ALIGNMENT`].
const LENGTH_BITS: u32 = 20;
/// A row's id is the segment's number, then this many bits for the offset of its first entry.
const OFFSET_BITS: u32 = 28;
/// Longer damage takes several items, so that each length fits.
const MAX_GAP_BYTES: usize = 1 << 20;

/// Enough of a key's hash to find it in table `keys`. If two keys share one, the node abstains for both.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct KeyHash(u64);

impl KeyHash {
    pub(super) fn of(key: &str) -> Self {
        Self((KeySum::of(key).0 >> LENGTH_BITS).max(1))
    }
}

/// One entry of a segment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Item {
    /// None for a gap: bytes that are ignored.
    pub(crate) key: Option<KeyHash>,
    pub(super) bytes: usize,
    /// The entry's own checksum. With it, an intact entry that a lost or misdirected write left there does not pass.
    pub(super) checksum: u32,
}

impl Item {
    pub(super) fn of(key: &str, entry: &[u8]) -> Self {
        Self { key: Some(KeyHash::of(key)), bytes: entry.len(), checksum: stored_checksum(entry) }
    }
}

/// Lists a segment's content without a manifest. Damage becomes a gap, and so does an entry that `counts` rejects.
pub(crate) fn survey(mut content: &[u8], mut counts: impl FnMut(&Entry<'_>) -> bool) -> Vec<Item> {
    let mut items: Vec<Item> = Vec::new();
    let gap = |bytes| Item { key: None, bytes, checksum: 0 };
    while content.len() >= ENTRY_ALIGNMENT {
        let item = match first_entry(content) {
            Ok(Some((entry, bytes))) if counts(&entry) => Item::of(entry.key, &content[..bytes]),
            Ok(Some((_, bytes))) => gap(bytes),
            Ok(None) | Err(_) => gap(ENTRY_ALIGNMENT),
        };
        content = &content[item.bytes..];
        match items.last_mut() {
            Some(last) if last.key.or(item.key).is_none() && last.bytes + item.bytes <= MAX_GAP_BYTES => {
                last.bytes += item.bytes;
            }
            _ => items.push(item),
        }
    }
    items
}

pub(crate) fn has_gaps(items: &[Item]) -> bool {
    items.iter().any(|item| item.key.is_none())
}

/// The hash of a segment with this manifest. Only the entries in gaps are taken from its `content`.
pub(crate) fn hash(items: &[Item], content: &[u8]) -> SegmentHash {
    let (mut hash, mut offset) = (SegmentHash::default(), 0);
    for item in items {
        hash = match item.key {
            Some(_) => hash.then(item.checksum),
            None => extend_hash(hash, &survey(&content[offset..][..item.bytes], |_| true)),
        };
        offset += item.bytes;
    }
    hash
}

pub(super) fn extend_hash(hash: SegmentHash, items: &[Item]) -> SegmentHash {
    items.iter().fold(hash, |hash, item| hash.then(item.checksum))
}

/// Adds the entries that begin at `offset`.
pub(crate) fn append(connection: &Connection, segment: u64, offset: u64, items: &[Item]) -> rusqlite::Result<()> {
    if items.is_empty() {
        return Ok(());
    }
    let (id, mut row) = (segment << OFFSET_BITS | offset, Vec::new());
    for item in items {
        let key = item.key.map_or(0, |key| key.0);
        row.extend((key << LENGTH_BITS | (item.bytes / ENTRY_ALIGNMENT) as u64).to_le_bytes());
        row.extend(item.checksum.to_le_bytes());
    }
    row.extend(at_position(id, &row));
    let mut insert = connection.prepare_cached("REPLACE INTO manifest (id, items) VALUES (?, ?)")?;
    insert.execute((id.cast_signed(), row)).map(drop)
}

/// The entries in the first `bytes` of a segment; none unless the manifest has all of them intact.
pub(crate) fn read(connection: &Connection, segment: u64, bytes: u64) -> rusqlite::Result<Option<Vec<Item>>> {
    let mut statement = connection.prepare_cached("SELECT items FROM manifest WHERE id >= ? AND id < ? ORDER BY id")?;
    let (mut rows, mut items, mut offset) = (statement.query(ids_of(segment))?, Vec::new(), 0);
    while let Some(row) = rows.next()? {
        let id = segment << OFFSET_BITS | offset;
        let row = row.get_ref(0)?.as_blob()?.split_last_chunk();
        let Some((row, _)) = row.filter(|(row, checksum)| **checksum == at_position(id, row)) else {
            return Ok(None);
        };
        for &[ref packed @ .., a, b, c, d] in row.as_chunks::<12>().0 {
            let packed = u64::from_le_bytes(*packed);
            let bytes = usize::try_from(packed % (1 << LENGTH_BITS)).unwrap_or_default() * ENTRY_ALIGNMENT;
            let key = Some(KeyHash(packed >> LENGTH_BITS)).filter(|key| key.0 != 0);
            let checksum = u32::from_le_bytes([a, b, c, d]);
            items.push(Item { key, bytes, checksum });
            offset += bytes as u64;
        }
    }
    Ok((offset == bytes).then_some(items))
}

/// Returns whether the segment had a manifest.
pub(super) fn delete(connection: &Connection, segment: u64) -> rusqlite::Result<bool> {
    let mut delete = connection.prepare_cached("DELETE FROM manifest WHERE id >= ? AND id < ?")?;
    delete.execute(ids_of(segment)).map(|rows| rows > 0)
}

fn ids_of(segment: u64) -> [i64; 2] {
    [segment, segment + 1].map(|number| (number << OFFSET_BITS).cast_signed())
}
