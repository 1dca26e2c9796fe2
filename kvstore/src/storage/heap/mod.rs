//! The heap: a log-structured store that holds the records, unordered, in segment files beside the database.
//!
//! A B-tree rewrites the whole page of a record that changes. With a million records, nearly every change hits a different page, and each
//! page is written twice. So records are appended to files, and an index in memory knows the location of each key's latest record. (This is
//! a log-structured store: Rosenblum & Ousterhout, SOSP 1991; with an in-memory index as in Bitcask, Sheehy & Smith 2010.) SQLite stores
//! what has to be found in order: the keys.
//!
//! - **Liveness** is recorded in the database: table `keys` has every key with a record, table `segments` has every file and its valid
//!   length. A *heap checkpoint* updates table `segments` after the files have been synced. Anything after the heap checkpoint is also in
//!   the commit log.
//! - **The latest record of a key** wins: the one in the segment with the highest number, and there the one with the highest offset.
//! - **Nothing visible is overwritten.** Only the bytes of a transaction that failed are.
//! - **Cleaning**: when more than half of the bytes are garbage, the live records of the oldest segment are appended again, in small
//!   portions. The next heap checkpoint then deletes the file. If changes are spread evenly, four out of five records there have been
//!   replaced by then. After a mass deletion the same is done on request for all segments (*compaction*). On a nearly full disk it is done
//!   for single segments, out of order (*evacuation*).

mod clean;
mod error;
mod extents;
mod fingerprint;
mod index;
pub(crate) mod manifest;
mod open;
mod segment;
#[cfg(test)]
pub(crate) mod tests;

use std::collections::VecDeque;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use register::Key;
use rusqlite::Connection;

use crate::storage::database::rows::Stored;
use crate::storage::space::reserve::Reserve;
use index::{MAX_ENTRY_BYTES, PackedLocation, low_bits};
use manifest::Item;
use segment::Entry;

pub(crate) use clean::LiveRecords;
pub(crate) use error::HeapError;
pub(crate) use extents::{Extent, read_extents, verify_manifest, write_extents};
pub(crate) use fingerprint::{Fingerprint, Fingerprints};
pub(crate) use index::{HeapChanges, Index, IndexEntry, Segments};
pub(crate) use open::{Opened, extents_of_files, numbered_beside, segments_beside};
pub(crate) use segment::{ReadBuffer, RecordLocation, Segment, SegmentHash, is_replaced};

/// A new segment is begun once the last one holds 1/`TARGET_SEGMENTS` of all bytes, within limits. A segment is read in one go when the
/// heap is opened, which limits its size; but with larger files the operating system finds a page faster.
const TARGET_SEGMENTS: u64 = 32;
const MIN_SEGMENT_BYTES: u64 = if cfg!(test) { 512 } else { 1024 * 1024 };
const MAX_SEGMENT_BYTES: u64 = 16 * 1024 * 1024;

/// Bytes of entries collected before they are written.
const BUFFER_BYTES: usize = 1024 * 1024;

/// Bytes that cleaning examines for every byte written, while garbage outweighs live records.
const CLEAN_PER_BYTE: u64 = 2;

/// Bytes that cleaning examines for every dropped record. Deletions write little and leave much garbage.
const CLEAN_PER_REMOVAL: u64 = if cfg!(test) { 64 } else { 4 * 1024 };

/// Cleaning progress: the index of a segment, and how many of its bytes are done. All earlier segments are done.
type Cleaned = (usize, u64);

/// Explicitly requested cleaning, however little garbage there is.
#[derive(Debug, Clone, Copy)]
struct Compaction {
    bytes: u64,
    /// The number of the last segment to compact.
    last: u64,
}

/// A segment with its lengths and flags.
#[derive(Debug)]
struct SegmentState {
    segment: Arc<Segment>,
    /// Its length after the last committed transaction.
    bytes: u64,
    /// The hash of the entries that were written to those bytes.
    hash: SegmentHash,
    /// Its length after the open transaction.
    written: u64,
    synced: u64,
    /// Its length according to the database, as of the last heap checkpoint.
    checkpointed: Option<u64>,
    /// Part of it is unreadable. It is not cleaned, and its file stays until all its live records have moved or been replaced.
    is_damaged: bool,
    /// It has been counted as a damaged file.
    is_counted: bool,
    /// Its entries since the last heap checkpoint, and how many of them are committed.
    pending_items: Vec<Item>,
    committed_items: usize,
}

impl SegmentState {
    fn new(segment: Arc<Segment>, bytes: u64, checkpointed: Option<u64>) -> Self {
        Self {
            segment,
            bytes,
            hash: SegmentHash::default(),
            written: bytes,
            synced: bytes,
            checkpointed,
            is_damaged: false,
            is_counted: false,
            pending_items: Vec::new(),
            committed_items: 0,
        }
    }
}

/// The write side of the heap. Everything between two calls of [`Self::commit`] or [`Self::roll_back`] belongs to one transaction.
#[derive(Debug)]
pub(crate) struct Heap {
    database: PathBuf,
    fingerprints: Fingerprints,
    /// Oldest first; never empty.
    segments: VecDeque<SegmentState>,
    /// Entries to append to the last segment that are not written yet.
    buffer: Vec<u8>,
    /// Size from which a new segment is begun.
    segment_bytes: u64,
    /// A lower limit while disk space is tight.
    max_segment_bytes: Option<u64>,
    /// Cleaning progress as of the last committed transaction; `cleaning` includes the open one. All segments before it that still exist
    /// are damaged.
    cleaned: Cleaned,
    cleaning: Cleaned,
    /// Bytes still to examine for cleaning.
    to_clean: u64,
    /// The compaction that the next transaction does.
    compaction: Option<Compaction>,
    /// The index of the segment whose live records the open transaction has copied.
    evacuated: Option<usize>,
    /// Segments without a live record that the database still lists.
    emptied: Vec<Arc<Segment>>,
    /// The open transaction contains a heap checkpoint.
    has_checkpoint: bool,
    /// The directory entries of new files may not be on disk yet.
    has_new_files: bool,
    /// Readers may still use the bytes after the end of the last segment.
    is_sealed: bool,
    /// The heap has to be reopened. Either a sync failed, and the next sync would not report data that the operating system dropped, or it
    /// is unknown which heap checkpoint the database has.
    needs_reopen: bool,
    heap_changes: HeapChanges,
}

impl Heap {
    /// Stores the record of a key, replacing the previous one.
    pub(crate) fn put(&mut self, key: &Key, stored: &Stored) -> Result<(), HeapError> {
        self.make_room()?;
        let begin = self.buffer.len();
        let bytes = Entry::with(key.as_text(), stored, |entry| entry.append(&mut self.buffer));
        let bytes = bytes.map_err(|error| rusqlite::Error::ToSqlConversionFailure(Box::new(error)))?;
        if bytes >= MAX_ENTRY_BYTES {
            self.buffer.truncate(begin);
            return Err(HeapError::TooLong { key: key.clone(), bytes, limit: MAX_ENTRY_BYTES });
        }
        self.to_clean += bytes as u64 * CLEAN_PER_BYTE;
        self.record_append(key.as_text(), self.fingerprints.of(key.as_text()), stored.digest, begin);
        Ok(())
    }

    /// Drops the record of a key. The same transaction has to delete the key from table `keys`.
    pub(crate) fn remove(&mut self, key: &Key) {
        self.to_clean += CLEAN_PER_REMOVAL;
        self.remove_without_cleaning(key);
    }

    /// Like [`Self::remove`], for a mass deletion that [compacts](Self::compact_next) afterwards. Cleaning meanwhile would copy records
    /// that are about to be dropped.
    pub(crate) fn remove_without_cleaning(&mut self, key: &Key) {
        self.heap_changes.entries.push((self.fingerprints.of(key.as_text()), None));
    }

    /// Records that the record of a key, with this digest, is in the buffer from `begin` to its end.
    fn record_append(&mut self, text: &str, key: Fingerprint, digest: u64, begin: usize) {
        let (last, entry) = (self.segments.len() - 1, &self.buffer[begin..]);
        let last = &mut self.segments[last];
        let item = Item::of(text, entry);
        last.pending_items.push(item);
        let location = PackedLocation::new(last.segment.number(), last.written + begin as u64, entry.len());
        let index_entry = IndexEntry { location, digest, checksum: item.checksum };
        self.heap_changes.entries.push((key, Some(index_entry)));
    }

    /// Limits the size of the segments that are written from now on, or lifts the limit.
    pub(crate) fn limit_segments(&mut self, max_bytes: Option<u64>) {
        self.max_segment_bytes = max_bytes;
    }

    /// Makes sure that the next entry can be appended to the last segment.
    fn make_room(&mut self) -> Result<(), HeapError> {
        let state = &self.segments[self.segments.len() - 1];
        let is_full = state.written + self.buffer.len() as u64
            >= self.segment_bytes.min(self.max_segment_bytes.unwrap_or(u64::MAX));
        if is_full || self.is_sealed || state.is_damaged {
            self.flush()?;
            self.start_segment()?;
        } else if self.buffer.len() >= BUFFER_BYTES {
            self.flush()?;
        }
        Ok(())
    }

    /// Checks that a new segment can be created, written and synced. It changes nothing.
    pub(crate) fn probe(&self) -> Result<(), HeapError> {
        let segment = self.create_next()?;
        // Deleted first, so that a crash leaves no file with invalid content.
        segment.delete();
        segment.write(0, &[0])?;
        segment.sync()
    }

    fn create_next(&self) -> Result<Arc<Segment>, HeapError> {
        let mut number = self.last_segment() + 1;
        // Evacuation lets an old segment outlive any number of newer ones.
        while self.segments.iter().any(|state| low_bits(state.segment.number()) == low_bits(number)) {
            number += 1;
        }
        Segment::create(&self.database, number)
    }

    /// Starts a new segment. The existing ones receive no further writes.
    pub(crate) fn start_segment(&mut self) -> Result<(), HeapError> {
        let segment = self.create_next()?;
        self.heap_changes.begun.push(Arc::clone(&segment));
        self.segments.push_back(SegmentState::new(segment, 0, None));
        self.segment_bytes = segment_bytes(&self.segments);
        (self.has_new_files, self.is_sealed) = (true, false);
        Ok(())
    }

    /// Writes the collected entries without a sync. Call it before the transaction commits.
    pub(crate) fn flush(&mut self) -> Result<(), HeapError> {
        let last = self.segments.len() - 1;
        let state = &mut self.segments[last];
        if !self.buffer.is_empty() {
            // Repeating only this write leaves another program little time to take what is released.
            let mut reserve = None;
            while let Err(error) = state.segment.write(state.written, &self.buffer) {
                let reserve = reserve.get_or_insert_with(|| Reserve::beside(&self.database));
                if !(error.is_out_of_space() && reserve.release()) {
                    return Err(error);
                }
            }
            state.written += self.buffer.len() as u64;
            self.buffer.clear();
        }
        Ok(())
    }

    /// Makes a heap checkpoint: syncs the segments and records their valid lengths in the database. Once this transaction is committed, the
    /// commit log is no longer needed for any record stored so far.
    pub(crate) fn checkpoint(&mut self, connection: &Connection) -> Result<(), HeapError> {
        self.flush()?;
        self.sync().inspect_err(|_| self.needs_reopen = true)?;
        self.has_checkpoint = true;
        let grown = self.segments.iter().filter(|state| state.checkpointed != Some(state.written));
        for state in grown.clone() {
            manifest::append(
                connection,
                state.segment.number(),
                state.checkpointed.unwrap_or(0),
                &state.pending_items,
            )?;
        }
        let grown = grown.map(|state| (state.segment.number(), state.written));
        Ok(write_extents(connection, grown, self.emptied.iter().map(|segment| segment.number()))?)
    }

    /// Makes all that is written durable.
    pub(crate) fn sync(&mut self) -> Result<(), HeapError> {
        for state in self.segments.iter_mut().filter(|state| state.synced != state.written) {
            state.segment.sync()?;
            state.synced = state.written;
        }
        if std::mem::take(&mut self.has_new_files) {
            sync_folder(&self.database)?;
        }
        Ok(())
    }

    /// Call this after the transaction was committed. Returns the changes to publish to readers.
    pub(crate) fn commit(&mut self) -> HeapChanges {
        for state in &mut self.segments {
            state.bytes = state.written;
            state.hash = manifest::extend_hash(state.hash, &state.pending_items[state.committed_items..]);
            if self.has_checkpoint {
                state.checkpointed = Some(state.written);
                state.pending_items = Vec::new();
            }
            state.committed_items = state.pending_items.len();
        }
        if std::mem::take(&mut self.has_checkpoint) {
            for segment in self.emptied.drain(..) {
                segment.delete();
            }
        }
        let mut heap_changes = std::mem::take(&mut self.heap_changes);
        let (done, mut offset) = self.cleaning;
        // A segment that cleaning has passed is removed below in any case.
        let evacuated = self.evacuated.take().filter(|at| *at >= done);
        if evacuated == Some(done) {
            offset = 0;
        }
        let evacuated = evacuated.and_then(|at| self.segments.remove(at));
        for at in (0..done).rev().filter(|at| !self.segments[*at].is_damaged).collect::<Vec<_>>() {
            heap_changes.emptied.extend(self.segments.remove(at).map(|state| state.segment));
        }
        self.cleaned = (done - heap_changes.emptied.len(), offset);
        self.cleaning = self.cleaned;
        heap_changes.emptied.extend(evacuated.map(|state| state.segment));
        self.emptied.extend(heap_changes.emptied.iter().cloned());
        heap_changes
    }

    /// Frees the space of a transaction that was certainly not committed. Call it before [`Self::roll_back`].
    pub(crate) fn truncate_uncommitted(&self) {
        let last = self.segments.len() - 1;
        for (at, state) in self.segments.iter().enumerate() {
            // A failed write may have stored a part of the buffer.
            if state.written > state.bytes || at == last && !self.buffer.is_empty() {
                state.segment.truncate(state.bytes);
            }
        }
    }

    /// Call this if the transaction was not committed, or if its outcome is unknown (`is_certain` is false).
    pub(crate) fn roll_back(&mut self, is_certain: bool) {
        self.buffer.clear();
        self.compaction = None;
        self.evacuated = None;
        self.heap_changes.entries.clear();
        for state in &mut self.segments {
            state.written = state.bytes;
            state.pending_items.truncate(state.committed_items);
            state.synced = state.synced.min(state.bytes);
        }
        self.needs_reopen |= std::mem::take(&mut self.has_checkpoint) && !is_certain;
        self.cleaning = self.cleaned;
    }

    /// The segments, each with its committed length and hash.
    pub(crate) fn segments(&self) -> impl Iterator<Item = (&Arc<Segment>, u64, SegmentHash)> {
        self.segments.iter().map(|state| (&state.segment, state.bytes, state.hash))
    }

    /// Bytes of all segments.
    pub(crate) fn bytes(&self) -> u64 {
        self.segments.iter().map(|state| state.bytes).sum()
    }

    /// Whether the heap has to be reopened before the next write.
    pub(crate) fn needs_reopen(&self) -> bool {
        self.needs_reopen
    }
}

/// The size from which a new segment is begun, given these segments.
fn segment_bytes(segments: &VecDeque<SegmentState>) -> u64 {
    let written = segments.iter().map(|state| state.written).sum::<u64>();
    (written / TARGET_SEGMENTS).clamp(MIN_SEGMENT_BYTES, MAX_SEGMENT_BYTES)
}

/// Makes the directory entries of new files durable.
pub(super) fn sync_folder(database: &Path) -> Result<(), HeapError> {
    let folder = folder_of(database);
    let synced = File::open(folder).and_then(|folder| folder.sync_all());
    synced.map_err(HeapError::io(folder))
}

/// The folder a file is in.
pub(super) fn folder_of(file: &Path) -> &Path {
    match file.parent() {
        Some(folder) if !folder.as_os_str().is_empty() => folder,
        _ => Path::new("."),
    }
}
