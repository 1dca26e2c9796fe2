//! The heap's index: the location, checksum and digest of every key's record. It is kept in memory and takes 33 bytes per table slot,
//! however long keys and values are.

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasherDefault, Hasher};
use std::sync::Arc;

use register::{Ballot, Key};

use super::fingerprint::Fingerprint;
use super::segment::{ENTRY_ALIGNMENT, RecordLocation, Segment};
use crate::storage::database::rows::DAMAGED;

/// Number of hash tables in the index. A growing table moves its entries, and a caller should not have to wait for all of them to move.
const SHARDS: usize = if cfg!(test) { 2 } else { 64 };

/// Uses a number as its own hash: fingerprints are hashes already, and segment numbers are consecutive.
#[derive(Debug, Default)]
struct IdentityHasher(u64);

impl Hasher for IdentityHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, _: &[u8]) {
        unreachable!("the keys of this table hash as a single number");
    }

    fn write_u64(&mut self, number: u64) {
        self.0 = number;
    }
}

/// A segment, an offset in it and a length, packed into one number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PackedLocation(u64);

/// Lengths up to 16 MiB, in units of [`ENTRY_ALIGNMENT`].
const LENGTH_BITS: u32 = 20;
/// Offsets up to 256 MiB, in the same units.
const OFFSET_BITS: u32 = 24;
/// The remaining bits hold the lower part of the segment's number. No two live segments share it.
const SEGMENT_BITS: u32 = u64::BITS - OFFSET_BITS - LENGTH_BITS;

/// Bytes of the longest entry.
pub(crate) const MAX_ENTRY_BYTES: usize = ENTRY_ALIGNMENT << LENGTH_BITS;
/// Offset of the last entry a segment can have.
#[cfg(test)]
const MAX_OFFSET: u64 = (ENTRY_ALIGNMENT as u64) << OFFSET_BITS;

impl PackedLocation {
    /// The place of an entry of `bytes` bytes: more than zero, less than [`MAX_ENTRY_BYTES`]. The offset must fit into [`OFFSET_BITS`].
    pub(crate) fn new(segment: u64, offset: u64, bytes: usize) -> Self {
        let (offset, length) = (offset / ENTRY_ALIGNMENT as u64, (bytes / ENTRY_ALIGNMENT) as u64);
        debug_assert!(length > 0 && length < 1 << LENGTH_BITS && offset < 1 << OFFSET_BITS);
        Self((segment << OFFSET_BITS | offset) << LENGTH_BITS | length)
    }

    fn segment(self) -> u64 {
        self.0 >> (OFFSET_BITS + LENGTH_BITS)
    }

    fn offset(self) -> u64 {
        (self.0 >> LENGTH_BITS & ((1 << OFFSET_BITS) - 1)) * ENTRY_ALIGNMENT as u64
    }

    fn bytes(self) -> u64 {
        (self.0 & ((1 << LENGTH_BITS) - 1)) * ENTRY_ALIGNMENT as u64
    }
}

/// The index entry of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(C, packed(4))]
pub(crate) struct IndexEntry {
    pub(crate) location: PackedLocation,
    /// The record's digest, see [`register::state::copy_digest`]; or [`DAMAGED`].
    pub(crate) digest: u64,
    /// The checksum of the entry that was written. Unlike the digest, it covers promises, and a read computes it anyway.
    pub(super) checksum: u32,
}

// Both are packed, because padding would cost 8 bytes per slot.
const _: () = assert!(size_of::<(Fingerprint, IndexEntry)>() == 32);

impl IndexEntry {
    /// Marks a key whose record has not been found yet, while the heap is being opened.
    const UNKNOWN: Self = Self { location: PackedLocation(0), digest: 0, checksum: 0 };
}

/// The changes that a transaction made to the heap.
#[derive(Debug, Default)]
pub(crate) struct HeapChanges {
    /// The new index entries in the order of the changes; none for dropped records.
    pub(crate) entries: Vec<(Fingerprint, Option<IndexEntry>)>,
    /// Newly created segments.
    pub(crate) begun: Vec<Arc<Segment>>,
    /// Segments without a live record.
    pub(crate) emptied: Vec<Arc<Segment>>,
}

type Shard = HashMap<Fingerprint, IndexEntry, BuildHasherDefault<IdentityHasher>>;

/// The segments that the index refers to, by the lower part of their numbers.
#[derive(Debug, Clone, Default)]
pub(crate) struct Segments(HashMap<u64, Arc<Segment>, BuildHasherDefault<IdentityHasher>>);

impl Segments {
    /// The location of a record from an index entry of the same moment as these segments.
    pub(crate) fn location(&self, key: Fingerprint, entry: IndexEntry) -> Option<RecordLocation> {
        let location = entry.location;
        Some(RecordLocation {
            key,
            segment: Arc::clone(self.0.get(&location.segment())?),
            offset: location.offset(),
            bytes: location.bytes(),
            digest: entry.digest,
            checksum: entry.checksum,
        })
    }
}

/// The index.
#[derive(Debug)]
pub(crate) struct Index {
    shards: Vec<Shard>,
    /// Shared with readers of lists. It is copied if it changes while they use it.
    segments: Arc<Segments>,
    live_bytes: u64,
    /// Live bytes per segment, keyed by the lower part of its number.
    live_bytes_in: HashMap<u64, u64, BuildHasherDefault<IdentityHasher>>,
    /// The keys whose latest record is damaged, each with a bound on its ballots.
    pub(crate) damaged: BTreeMap<Key, Ballot>,
}

impl Default for Index {
    fn default() -> Self {
        Self {
            shards: vec![Shard::default(); SHARDS],
            segments: Arc::default(),
            live_bytes: 0,
            live_bytes_in: HashMap::default(),
            damaged: BTreeMap::new(),
        }
    }
}

/// A slot of a hash table, with its control byte.
const SLOT_BYTES: u64 = size_of::<(Fingerprint, IndexEntry)>() as u64 + 1;

impl Index {
    /// The records that the largest index of at most so many bytes holds before it doubles. A hash table fills seven eighths of its slots.
    pub(crate) fn capacity_within(bytes: u64) -> u64 {
        (1 << (bytes / SLOT_BYTES).max(8).ilog2()) / 8 * 7
    }

    /// The memory of an index of this capacity.
    pub(crate) fn bytes_for(capacity: u64) -> u64 {
        capacity / 7 * 8 * SLOT_BYTES
    }

    /// The location of a key's record, if it has one. While the heap is being opened: if it has been found.
    pub(crate) fn get(&self, key: Fingerprint) -> Option<RecordLocation> {
        self.segments.location(key, self.index_entry(key).filter(|index_entry| *index_entry != IndexEntry::UNKNOWN)?)
    }

    /// The segments that the index currently refers to.
    pub(crate) fn segments(&self) -> Arc<Segments> {
        Arc::clone(&self.segments)
    }

    /// The index entry of a key.
    pub(crate) fn index_entry(&self, key: Fingerprint) -> Option<IndexEntry> {
        self.shards[shard(key)].get(&key).copied()
    }

    /// Bytes of all live records.
    pub(crate) fn live_bytes(&self) -> u64 {
        self.live_bytes
    }

    /// Bytes of the live records in one segment.
    pub(crate) fn live_bytes_in(&self, segment: u64) -> u64 {
        self.live_bytes_in.get(&low_bits(segment)).copied().unwrap_or_default()
    }

    /// Applies the changes of a transaction.
    pub(crate) fn apply(&mut self, heap_changes: &HeapChanges) {
        for segment in &heap_changes.begun {
            self.add_segment(segment);
        }
        for (key, index_entry) in &heap_changes.entries {
            self.set(*key, *index_entry);
        }
        for segment in &heap_changes.emptied {
            self.live_bytes_in.remove(&low_bits(segment.number()));
            Arc::make_mut(&mut self.segments).0.remove(&low_bits(segment.number()));
        }
    }

    pub(super) fn add_segment(&mut self, segment: &Arc<Segment>) {
        let segments = &mut Arc::make_mut(&mut self.segments).0;
        segments.insert(low_bits(segment.number()), Arc::clone(segment));
    }

    pub(super) fn set(&mut self, key: Fingerprint, index_entry: Option<IndexEntry>) {
        let shard = &mut self.shards[shard(key)];
        let before = match index_entry {
            Some(index_entry) => {
                self.live_bytes += index_entry.location.bytes();
                *self.live_bytes_in.entry(index_entry.location.segment()).or_default() += index_entry.location.bytes();
                make_room(shard);
                shard.insert(key, index_entry)
            }
            None => {
                // After many deletions the memory is given back.
                if shard.len() < shard.capacity() / 4 {
                    shard.shrink_to_fit();
                }
                shard.remove(&key)
            }
        };
        if let Some(IndexEntry { location, .. }) = before {
            self.live_bytes -= location.bytes();
            self.live_bytes_in.entry(location.segment()).and_modify(|bytes| *bytes -= location.bytes());
        }
    }

    /// Makes all further reads of a key's record fail, and keeps its segment until the record is replaced.
    pub(crate) fn mark_damaged(&mut self, key: Fingerprint) {
        if let Some(index_entry) = self.shards[shard(key)].get_mut(&key) {
            index_entry.digest = DAMAGED;
        }
    }

    /// While the heap is being opened: records that this key has a record.
    pub(super) fn expect(&mut self, key: Fingerprint) {
        self.shards[shard(key)].insert(key, IndexEntry::UNKNOWN);
    }

    /// While the heap is being opened: whether the key's record is still to be found.
    pub(super) fn expects(&self, key: Fingerprint) -> bool {
        self.index_entry(key) == Some(IndexEntry::UNKNOWN)
    }

    /// After the heap has been opened: whether the record of every key was found intact.
    pub(crate) fn is_complete(&self) -> bool {
        let mut entries = self.shards.iter().flat_map(HashMap::values);
        entries.all(|index_entry| *index_entry != IndexEntry::UNKNOWN && index_entry.digest != DAMAGED)
    }
}

/// Rebuilds a table without a free slot. Removed keys use up slots too, and the table itself would then double from half its capacity on.
fn make_room(shard: &mut Shard) {
    if shard.len() == shard.capacity() {
        let rebuilt = Shard::with_capacity_and_hasher(shard.len() + shard.len() / 32 + 1, BuildHasherDefault::new());
        let entries = std::mem::replace(shard, rebuilt);
        shard.extend(entries);
    }
}

#[expect(clippy::cast_possible_truncation, reason = "a remainder below SHARDS fits any usize")]
fn shard(key: Fingerprint) -> usize {
    (key.second_hash() % SHARDS as u64) as usize
}

/// The part of a segment's number that a [`PackedLocation`] holds.
pub(super) fn low_bits(segment: u64) -> u64 {
    segment & ((1 << SEGMENT_BITS) - 1)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn an_index_keeps_its_size_while_keys_come_and_go() {
        let (mut index, fingerprints) = (Index::default(), crate::storage::heap::Fingerprints::default());
        let capacity = Index::capacity_within(33 << 14);
        let (key, held) = (|number: u64| fingerprints.of(&number.to_string()), capacity * 88 / 100);
        for number in 0..10 * capacity {
            index.set(key(number), Some(IndexEntry::UNKNOWN));
            index.set(key(number.wrapping_sub(held)), None);
        }
        assert!(index.shards.iter().map(|shard| shard.capacity() as u64).sum::<u64>() <= capacity);
    }

    proptest! {
        #[test]
        fn a_packed_location_round_trips(segment: u64, offset in 0..MAX_OFFSET, bytes in ENTRY_ALIGNMENT..MAX_ENTRY_BYTES) {
            let aligned = |number: u64| number - number % ENTRY_ALIGNMENT as u64;
            let location = PackedLocation::new(segment, aligned(offset), bytes);
            prop_assert_eq!(location.segment(), low_bits(segment));
            prop_assert_eq!((location.offset(), location.bytes()), (aligned(offset), aligned(bytes as u64)));
        }
    }
}
