//! Segment cleaning, the heap's garbage collection: the live records of the oldest segment are copied to the end of the heap, in small
//! portions, so that its file can be deleted.

use std::sync::Arc;

use prometheus_client::metrics::counter::Counter;

use super::error::HeapError;
use super::fingerprint::Fingerprint;
use super::index::{IndexEntry, PackedLocation};
use super::segment::{Segment, first_entry, stored_checksum};
use super::{Compaction, Heap, MIN_SEGMENT_BYTES, SegmentState};

/// Bytes read at a time. The buffer grows for a longer entry.
const CLEAN_BYTES: usize = if cfg!(test) { 256 } else { 64 * 1024 };

/// Less garbage is not worth the two commits of an evacuation.
const MIN_GARBAGE_BYTES: u64 = if cfg!(test) { 64 } else { 16 * 1024 };

/// Liveness queries for cleaning. This is a trait because the index belongs to the readers, not to the heap.
pub(crate) trait LiveRecords {
    /// Bytes of the records in the heap.
    fn live_bytes(&self) -> u64;

    /// Bytes of the live records in one segment.
    fn live_bytes_in(&self, segment: u64) -> u64;

    /// The current index entries of keys.
    fn index_entries(&self, keys: impl Iterator<Item = Fingerprint>) -> Vec<Option<IndexEntry>>;
}

impl Heap {
    /// Whether compaction is worth its writes: more than a fifth of the heap is garbage, and more than a small segment.
    pub(crate) fn is_wasteful(&self, live_bytes: u64) -> bool {
        self.bytes() > live_bytes + live_bytes / 4 + MIN_SEGMENT_BYTES
    }

    /// The number of the segment that is being written.
    pub(crate) fn last_segment(&self) -> u64 {
        self.segments[self.segments.len() - 1].segment.number()
    }

    /// Whether cleaning has passed the segment with this number.
    pub(crate) fn is_cleaned_through(&self, segment: u64) -> bool {
        self.segments[self.cleaned.0].segment.number() > segment
    }

    /// Makes the next call of [`Self::clean`] examine this many bytes, and stop writing to segment `last`, so that it can be cleaned too.
    pub(crate) fn compact_next(&mut self, bytes: u64, last: u64) {
        self.compaction = Some(Compaction { bytes, last });
    }

    /// Cleans the next portion if there is enough garbage. Call it before inserting records: a copy must not come after a later record of
    /// its key.
    pub(crate) fn clean(&mut self, live: &impl LiveRecords) -> Result<(), HeapError> {
        let mut wanted = std::mem::take(&mut self.to_clean);
        if let Some(Compaction { bytes, last }) = self.compaction.take() {
            wanted = bytes;
            if self.last_segment() == last {
                self.start_segment()?;
            }
        } else if self.bytes() <= 2 * (live.live_bytes() + self.segment_bytes) {
            return Ok(());
        }
        let (mut done, mut chunk) = (0, vec![0; CLEAN_BYTES]);
        // The last segment holds only recent records, and segments begun during cleaning hold the copies.
        let last = self.segments.len() - 1;
        let mut copied = 0;
        while done < wanted && self.cleaning.0 < last {
            let (at, from) = self.cleaning;
            let state = &self.segments[at];
            let (segment, end) = (Arc::clone(&state.segment), state.bytes);
            if state.is_damaged || from == end {
                self.check_copied(at, std::mem::take(&mut copied), live);
                self.cleaning = (at + 1, 0);
                continue;
            }
            let left = usize::try_from(end - from).unwrap_or(usize::MAX);
            let length = chunk.len().min(left);
            match read(&segment, from, &mut chunk[..length], length == left) {
                Ok(entries) if entries.is_empty() => chunk.resize(chunk.len() * 2, 0),
                Ok(entries) => {
                    let taken = entries.iter().map(|entry| entry.bytes.len() as u64).sum::<u64>();
                    copied += self.copy_live(live, &entries)?;
                    self.cleaning.1 += taken;
                    done += taken;
                }
                Err(error) => self.record_damage(at, &error),
            }
        }
        Ok(())
    }

    /// Makes the next call of [`Self::clean`] copy nothing for the writes so far.
    pub(crate) fn skip_cleaning(&mut self) {
        self.to_clean = 0;
    }

    /// Whether the next heap checkpoint deletes a file.
    pub(crate) fn has_emptied(&self) -> bool {
        !self.emptied.is_empty()
    }

    /// The segment with the largest share of garbage. Its live bytes are at most `room`, and at most `copied_per_freed` times its garbage.
    pub(crate) fn most_wasteful(&self, live: &impl LiveRecords, copied_per_freed: u64, room: u64) -> Option<u64> {
        let candidates = self.segments.iter().filter(|state| !state.is_damaged).filter_map(|state| {
            let number = state.segment.number();
            let copied = live.live_bytes_in(number);
            let freed = state.bytes.saturating_sub(copied);
            // Only the last segment can still grow, so a small one elsewhere does not wait for more garbage.
            let is_enough = freed >= MIN_GARBAGE_BYTES || freed >= copied && number != self.last_segment();
            let is_worth_it = is_enough && copied <= room.min(freed * copied_per_freed);
            is_worth_it.then(|| (1_000 * copied / state.bytes.max(1), number))
        });
        candidates.min().map(|(_, number)| number)
    }

    /// Copies all live records of one segment, so that the heap checkpoint after this transaction deletes it. Like [`Self::clean`], call it
    /// before inserting records.
    pub(crate) fn evacuate(&mut self, number: u64, live: &impl LiveRecords) -> Result<(), HeapError> {
        let Some(at) = self.segments.iter().position(|state| state.segment.number() == number) else {
            return Ok(());
        };
        // Copies that cleaning has made in this transaction are not in the index yet, and would be lost with the segment.
        if self.segments[at].written > self.segments[at].bytes || !self.buffer.is_empty() {
            return Ok(());
        }
        if number == self.last_segment() {
            self.start_segment()?;
        }
        let state = &self.segments[at];
        let mut bytes = vec![0; usize::try_from(state.bytes).unwrap_or(usize::MAX)];
        match read(&state.segment, 0, &mut bytes, true) {
            Ok(entries) => {
                let copied = self.copy_live(live, &entries)?;
                self.check_copied(at, copied, live);
                self.evacuated = Some(at).filter(|at| !self.segments[*at].is_damaged);
            }
            Err(error) => self.record_damage(at, &error),
        }
        Ok(())
    }

    /// Marks a segment as damaged, which keeps its file, if it has more live bytes than this transaction has copied. That happens when
    /// other intact entries have overwritten live ones.
    fn check_copied(&mut self, at: usize, copied: u64, live: &impl LiveRecords) {
        let SegmentState { segment, is_damaged, .. } = &self.segments[at];
        if !is_damaged && copied < live.live_bytes_in(segment.number()) {
            self.record_damage(at, &segment.damaged(0, "some of its records are missing"));
        }
    }

    fn record_damage(&mut self, at: usize, error: &HeapError) {
        self.segments[at].segment.suspect(error);
        self.segments[at].is_damaged = true;
    }

    /// A segment that has to be examined. Nothing more is written to it. Each is counted once in `found`.
    pub(crate) fn next_damaged(&mut self, found: &Counter) -> Option<Arc<Segment>> {
        let state = self.segments.iter_mut().find(|state| state.segment.is_suspect())?;
        found.inc_by(u64::from(!state.is_counted));
        (state.is_damaged, state.is_counted) = (true, true);
        Some(Arc::clone(&state.segment))
    }

    /// The number of a damaged segment that has no live record any more.
    pub(crate) fn drained(&self, live: &impl LiveRecords) -> Option<u64> {
        let damaged = self.segments.iter().filter(|state| state.is_damaged && state.is_counted);
        damaged.map(|state| state.segment.number()).find(|number| live.live_bytes_in(*number) == 0)
    }

    /// Makes the heap checkpoint after this transaction delete a [drained](Self::drained) segment.
    pub(crate) fn discard(&mut self, number: u64) -> Result<(), HeapError> {
        if number == self.last_segment() {
            self.start_segment()?;
        }
        self.evacuated = self.segments.iter().position(|state| state.segment.number() == number);
        if let Some(at) = self.evacuated {
            self.segments[at].is_damaged = false;
        }
        Ok(())
    }

    /// Copies the entries that are still the current record of their key. Returns their bytes.
    fn copy_live(&mut self, live: &impl LiveRecords, entries: &[CleanedEntry<'_>]) -> Result<u64, HeapError> {
        let mut copied = 0;
        let keys: Vec<_> = entries.iter().map(|entry| self.fingerprints.of(entry.key)).collect();
        let indexed = live.index_entries(keys.iter().copied());
        for ((key, entry), index_entry) in keys.into_iter().zip(entries).zip(indexed) {
            let found = (entry.location, stored_checksum(entry.bytes));
            let Some(index_entry) = index_entry.filter(|indexed| (indexed.location, indexed.checksum) == found) else {
                continue;
            };
            self.make_room()?;
            let begin = self.buffer.len();
            self.buffer.extend(entry.bytes);
            self.record_append(entry.key, key, index_entry.digest, begin);
            copied += entry.bytes.len() as u64;
        }
        Ok(copied)
    }
}

/// An entry under examination.
struct CleanedEntry<'a> {
    key: &'a str,
    location: PackedLocation,
    bytes: &'a [u8],
}

/// Reads a range of a segment and returns the complete entries in it. Returns none if the range is too short for one entry. In the `last`
/// range of the segment an incomplete entry is an error.
fn read<'a>(segment: &Segment, from: u64, bytes: &'a mut [u8], last: bool) -> Result<Vec<CleanedEntry<'a>>, HeapError> {
    segment.read(from, bytes)?;
    let (mut rest, mut found): (&'a [u8], _) = (bytes, Vec::new());
    let mut offset = from;
    while let Some((entry, length)) = first_entry(rest).map_err(|error| segment.invalid_entry(offset, &error))? {
        let (bytes, behind) = rest.split_at(length);
        let location = PackedLocation::new(segment.number(), offset, length);
        let key = entry.key;
        found.push(CleanedEntry { key, location, bytes });
        (rest, offset) = (behind, offset + length as u64);
    }
    if last && !rest.is_empty() {
        return Err(segment.damaged(offset, "it ends within an entry"));
    }
    Ok(found)
}
