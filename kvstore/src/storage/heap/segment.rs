//! A segment: a file of records, one after the other.
//!
//! An entry is a length, a checksum (CRC-32) of the rest, and the record as [`Entry`] in postcard encoding, followed by zeros up to a
//! multiple of [`ENTRY_ALIGNMENT`]. An entry is never overwritten while a reader may know its location, so it can be read without a lock.
//!
//! A lost or misdirected write can leave an intact entry in the wrong place. So an entry counts only if its checksum is also the one that
//! the index or the manifest has for that place.

use std::fs::File;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use register::hash::stable_hash;
use register::scan::BallotBytes;
use register::state::copy_digest;
use register::{Key, Lineage, Record, State};
use serde::{Deserialize, Serialize};

use super::error::{EntryError, HeapError};
use super::fingerprint::Fingerprint;
use crate::storage::database::rows::{DAMAGED, Stored};
use crate::storage::error::EncodeError;

/// Entries begin at multiples of this, so that the index needs fewer bits for an offset.
pub(crate) const ENTRY_ALIGNMENT: usize = 16;
/// Length and checksum.
const HEAD_BYTES: usize = 8;
/// The unit in which a disk fails to read.
const BLOCK_BYTES: usize = 4_096;
/// Bytes that the scrub reads at a time, unless an entry is longer.
const SCRUB_BYTES: usize = if cfg!(test) { 64 } else { 256 * 1024 };

/// A record as it is written.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Entry<'a> {
    /// Text form of the key.
    pub(crate) key: &'a str,
    /// The number of the change that wrote it last.
    pub(crate) commit: u64,
    #[serde(borrow)]
    pub(crate) accepted: BallotBytes<'a>,
    #[serde(borrow)]
    promised: BallotBytes<'a>,
    #[serde(borrow)]
    floor: BallotBytes<'a>,
    hint_for: Option<&'a str>,
    /// This field and the following ones describe the accepted state. They have no meaning if nothing was accepted.
    #[serde(borrow)]
    pub(crate) version: BallotBytes<'a>,
    pub(crate) fence: u64,
    pub(crate) expires_at_ms: Option<u64>,
    pub(crate) lineage: &'a [u8],
    /// Empty in a [placeholder](Stored::placeholder), which has no accepted ballot.
    pub(crate) value: Option<&'a str>,
}

impl Entry<'_> {
    /// Calls `visit` with the entry of a record.
    pub(crate) fn with<T>(key: &str, stored: &Stored, visit: impl FnOnce(&Entry<'_>) -> T) -> T {
        let Stored { record, commit, .. } = stored;
        let state = record.state.as_ref();
        let (accepted, promised) = (record.accepted.to_bytes(), record.promised.to_bytes());
        let (floor, version) = (record.floor.to_bytes(), state.map(|state| state.version.to_bytes()));
        let lineage = state.map(|state| state.lineage.to_bytes());
        visit(&Entry {
            key,
            commit: *commit,
            accepted: BallotBytes::of(&accepted),
            promised: BallotBytes::of(&promised),
            floor: BallotBytes::of(&floor),
            hint_for: record.hint_for.as_deref(),
            version: version.as_ref().map_or(BallotBytes::ZERO, BallotBytes::of),
            fence: state.map_or(0, |state| state.fence),
            expires_at_ms: state.and_then(|state| state.expires_at_ms),
            lineage: lineage.as_deref().unwrap_or_default(),
            value: state.map_or(stored.is_placeholder().then_some(""), |state| state.value.as_deref()),
        })
    }

    /// The record. Its digest is known already.
    pub(crate) fn stored(&self, digest: u64) -> Result<Stored, EntryError> {
        let accepted = self.accepted.ballot();
        let state = if accepted.is_zero() {
            None
        } else {
            Some(State {
                value: self.value.map(Arc::from),
                version: self.version.ballot(),
                fence: self.fence,
                expires_at_ms: self.expires_at_ms,
                lineage: self.lineage()?,
            })
        };
        let record = Record {
            accepted,
            state,
            promised: self.promised.ballot(),
            floor: self.floor.ballot(),
            hint_for: self.hint_for.map(Arc::from),
        };
        Ok(Stored { record, commit: self.commit, digest })
    }

    /// See [`copy_digest`].
    pub(crate) fn digest(&self) -> Result<u64, EntryError> {
        let (accepted, version) = (self.accepted.ballot(), self.version.ballot());
        if accepted.is_zero() && self.value.is_some() {
            return Ok(DAMAGED);
        }
        Ok(copy_digest(accepted, version, self.fence, self.expires_at_ms, &self.lineage()?, self.value))
    }

    fn lineage(&self) -> Result<Lineage, EntryError> {
        let bytes = self.lineage.len();
        Lineage::from_bytes(self.lineage).ok_or(EntryError::InvalidLineage { bytes })
    }

    /// Appends the entry to `to`. Returns the number of bytes it took.
    pub(super) fn append(&self, to: &mut Vec<u8>) -> Result<usize, EncodeError> {
        let begin = to.len();
        to.extend([0; HEAD_BYTES]);
        postcard::to_extend(self, to)?;
        let body = to.split_at(begin + HEAD_BYTES).1;
        let (length, checksum) = (body.len() as u64, crc32fast::hash(body));
        // The caller rejects an entry that is too long for the length field.
        let length = u32::try_from(length).unwrap_or(u32::MAX);
        to[begin..][..4].copy_from_slice(&length.to_le_bytes());
        to[begin + 4..][..4].copy_from_slice(&checksum.to_le_bytes());
        to.resize(begin + (to.len() - begin).next_multiple_of(ENTRY_ALIGNMENT), 0);
        Ok(to.len() - begin)
    }
}

/// Length and checksum in the head of the first entry, and the bytes after the head; none if there are too few bytes.
fn head(bytes: &[u8]) -> Option<(usize, u32, &[u8])> {
    let (length, rest) = bytes.split_first_chunk()?;
    let (checksum, rest) = rest.split_first_chunk()?;
    Some((u32::from_le_bytes(*length) as usize, u32::from_le_bytes(*checksum), rest))
}

/// The checksum in the head of an entry.
pub(super) fn stored_checksum(entry: &[u8]) -> u32 {
    head(entry).map_or(0, |(_, checksum, _)| checksum)
}

/// Bytes of the first entry including its padding; none if there are too few bytes.
fn entry_bytes(bytes: &[u8]) -> Option<usize> {
    let (length, ..) = head(bytes)?;
    let taken = HEAD_BYTES.checked_add(length)?.checked_next_multiple_of(ENTRY_ALIGNMENT)?;
    (taken <= bytes.len()).then_some(taken)
}

/// The first entry and the bytes it takes; none if there are too few bytes.
pub(super) fn first_entry(bytes: &[u8]) -> Result<Option<(Entry<'_>, usize)>, EntryError> {
    let (Some(taken), Some((length, checksum, rest))) = (entry_bytes(bytes), head(bytes)) else {
        return Ok(None);
    };
    let body = &rest[..length];
    if checksum != crc32fast::hash(body) {
        return Err(EntryError::Checksum);
    }
    let entry = postcard::from_bytes(body).map_err(EntryError::Encoding)?;
    Ok(Some((entry, taken)))
}

/// The first entry, which has to be the one that was written with this checksum.
pub(super) fn expected_entry(bytes: &[u8], checksum: u32) -> Result<Entry<'_>, EntryError> {
    match first_entry(bytes)? {
        Some((entry, _)) if stored_checksum(bytes) == checksum => Ok(entry),
        _ => Err(EntryError::Unexpected),
    }
}

/// A hash of the checksums of a segment's entries, in their order. It stands for the segment's manifest in memory, and is never stored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct SegmentHash(u64);

impl SegmentHash {
    /// The hash after one more entry.
    pub(super) fn then(self, checksum: u32) -> Self {
        Self(stable_hash(&(self.0 ^ u64::from(checksum)).to_le_bytes()))
    }
}

/// The open file of a segment.
#[derive(Debug)]
pub(crate) struct Segment {
    number: u64,
    path: PathBuf,
    file: File,
    /// A read has failed, and the writer has not examined the file since.
    is_suspect: AtomicBool,
}

impl Segment {
    /// The file lies beside the database, so that it is copied and moved with it: `kv.db-segment-7`.
    pub(super) fn path_of(database: &Path, number: u64) -> PathBuf {
        let mut path = database.as_os_str().to_owned();
        path.push(format!("{SUFFIX}{number}"));
        path.into()
    }

    /// Creates an empty segment. A file of that name is obsolete and is replaced. The file gets the database's permissions.
    pub(super) fn create(database: &Path, number: u64) -> Result<Arc<Self>, HeapError> {
        let permissions =
            std::fs::metadata(database).map_err(|source| HeapError::Io { path: database.to_owned(), source })?;
        let mut options = File::options();
        options.create(true).truncate(true).mode(permissions.mode() & 0o777);
        Self::open_with(&mut options, database, number)
    }

    /// Opens a segment. A missing file becomes an empty one, in which every record is damaged.
    pub(crate) fn open(database: &Path, number: u64) -> Result<Arc<Self>, HeapError> {
        match Self::open_with(&mut File::options(), database, number) {
            Err(HeapError::Io { source, .. }) if source.kind() == std::io::ErrorKind::NotFound => {
                Self::create(database, number)
            }
            opened => opened,
        }
    }

    fn open_with(options: &mut std::fs::OpenOptions, database: &Path, number: u64) -> Result<Arc<Self>, HeapError> {
        let path = Self::path_of(database, number);
        match options.read(true).write(true).open(&path) {
            Ok(file) => Ok(Arc::new(Self { number, path, file, is_suspect: AtomicBool::new(false) })),
            Err(source) => Err(HeapError::Io { path, source }),
        }
    }

    pub(crate) fn number(&self) -> u64 {
        self.number
    }

    pub(super) fn read(&self, offset: u64, bytes: &mut [u8]) -> Result<(), HeapError> {
        let read = self.file.read_exact_at(bytes, offset);
        read.map_err(|source| match source.kind() {
            std::io::ErrorKind::UnexpectedEof => self.damaged(offset, "the file is too short"),
            _ => self.failed(source),
        })
    }

    /// Reads the first `bytes` into `content`. Blocks that are missing or unreadable become zeros, and the last read error is returned.
    pub(crate) fn read_surviving(&self, bytes: u64, content: &mut Vec<u8>) -> Result<(), HeapError> {
        content.resize(usize::try_from(bytes).unwrap_or(usize::MAX), 0);
        let mut result = Ok(());
        if self.read(0, content).is_err() {
            for (number, block) in content.chunks_mut(BLOCK_BYTES).enumerate() {
                block.fill(0);
                if let Err(error) = self.file.read_at(block, (number * BLOCK_BYTES) as u64) {
                    result = Err(self.failed(error));
                }
            }
        }
        result
    }

    /// Verifies the entries in the first `bytes`, and marks the segment as suspect unless they are intact and the `expected` ones.
    pub(crate) fn scrub(&self, bytes: u64, expected: SegmentHash) {
        // The page cache would hide what the disk has. Reading the file fills the cache again.
        #[cfg(target_os = "linux")]
        let _ = rustix::fs::fadvise(&self.file, 0, None, rustix::fs::Advice::DontNeed);
        if let Err(error) = self.verify(bytes, expected) {
            self.suspect(&error);
        }
    }

    fn verify(&self, bytes: u64, expected: SegmentHash) -> Result<(), HeapError> {
        let (mut offset, mut chunk, mut hash) = (0, vec![0; SCRUB_BYTES], SegmentHash::default());
        while offset < bytes {
            let left = usize::try_from(bytes - offset).unwrap_or(usize::MAX);
            chunk.truncate(left);
            self.read(offset, &mut chunk)?;
            let mut rest = &chunk[..];
            while let Some((_, length)) = first_entry(rest).map_err(|error| self.invalid_entry(offset, &error))? {
                hash = hash.then(stored_checksum(rest));
                (rest, offset) = (&rest[length..], offset + length as u64);
            }
            if rest.len() == left {
                return Err(self.damaged(offset, "it ends within an entry"));
            } else if rest.len() == chunk.len() {
                chunk.resize(2 * chunk.len(), 0);
            }
        }
        if hash != expected {
            return Err(self.damaged(0, "its entries are intact, but not those of its manifest"));
        }
        Ok(())
    }

    /// Marks the segment as suspect if its name no longer leads to the open file. Its records are readable only until the process ends.
    pub(crate) fn check_name(&self) {
        if self.file.metadata().is_ok_and(|open| is_replaced(&self.path, open.ino())) {
            self.suspect(&self.damaged(0, "it was deleted or replaced while in use"));
        }
    }

    /// Makes the writer examine the file.
    pub(super) fn suspect(&self, error: &HeapError) {
        if !self.is_suspect.swap(true, Ordering::Relaxed) {
            tracing::error!(%error, "a segment is damaged; the node abstains for the keys that it cannot read");
        }
    }

    pub(crate) fn is_suspect(&self) -> bool {
        self.is_suspect.load(Ordering::Relaxed)
    }

    pub(crate) fn clear_suspicion(&self) {
        self.is_suspect.store(false, Ordering::Relaxed);
    }

    pub(super) fn write(&self, offset: u64, bytes: &[u8]) -> Result<(), HeapError> {
        let written = self.file.write_all_at(bytes, offset);
        written.map_err(|source| self.failed(source))
    }

    /// Makes everything written durable.
    pub(super) fn sync(&self) -> Result<(), HeapError> {
        self.file.sync_data().map_err(|source| self.failed(source))
    }

    /// Frees the space after the first `bytes`, which no reader may know.
    pub(super) fn truncate(&self, bytes: u64) {
        if let Err(error) = self.file.set_len(bytes) {
            tracing::warn!(path = ?self.path, %error, "the space of a failed write could not be freed");
        }
    }

    /// Deletes the file. Readers that have it open can continue.
    pub(super) fn delete(&self) {
        if let Err(error) = std::fs::remove_file(&self.path) {
            tracing::warn!(path = ?self.path, %error, "cannot delete an obsolete segment file");
        }
    }

    pub(super) fn damaged(&self, offset: u64, what: &str) -> HeapError {
        HeapError::Damaged { path: self.path.clone(), what: format!("at byte {offset}: {what}") }
    }

    pub(super) fn invalid_entry(&self, offset: u64, error: &EntryError) -> HeapError {
        self.damaged(offset, &error.to_string())
    }

    fn failed(&self, source: std::io::Error) -> HeapError {
        HeapError::Io { path: self.path.clone(), source }
    }
}

/// Whether the file with this inode is certainly no longer at `path`.
pub(crate) fn is_replaced(path: &Path, inode: u64) -> bool {
    match path.metadata() {
        Ok(found) => found.ino() != inode,
        Err(error) => error.kind() == std::io::ErrorKind::NotFound,
    }
}

/// Between the database's name and a segment's number.
pub(super) const SUFFIX: &str = "-segment-";

/// The location of a record. The record stays readable there while this value exists.
#[derive(Debug, Clone)]
pub(crate) struct RecordLocation {
    pub(super) key: Fingerprint,
    pub(super) segment: Arc<Segment>,
    pub(super) offset: u64,
    pub(super) bytes: u64,
    pub(super) digest: u64,
    pub(super) checksum: u32,
}

impl RecordLocation {
    pub(crate) fn size_bytes(&self) -> u64 {
        self.bytes
    }

    /// The fingerprint of the key.
    pub(crate) fn fingerprint(&self) -> Fingerprint {
        self.key
    }

    /// Whether both are the same location. (The segment's number alone does not tell: a file created after the last heap checkpoint may be
    /// deleted, and the next one gets its number.)
    pub(crate) fn is_at(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.segment, &other.segment) && self.offset == other.offset
    }

    pub(crate) fn is_in(&self, segment: &Arc<Segment>) -> bool {
        Arc::ptr_eq(&self.segment, segment)
    }

    /// Whether an earlier read has failed, or the record is a placeholder.
    pub(crate) fn is_damaged(&self) -> bool {
        self.digest == DAMAGED
    }

    /// Reads the record even if it [is damaged](Self::is_damaged).
    pub(crate) fn read_again(&self, key: &Key) -> Result<Stored, HeapError> {
        ReadBuffer::default().read_entry(self, key.as_text(), |entry| entry.stored(entry.digest()?))
    }

    /// Reads the record of this key.
    pub(crate) fn read(&self, key: &Key) -> Result<Stored, HeapError> {
        ReadBuffer::default().read_stored(self, key)
    }
}

/// Maximum bytes to read ahead, when consecutive reads are close together.
const MAX_AHEAD_BYTES: u64 = 64 * 1024;
/// Two reads are close together if they are at most this far apart. Read-ahead starts with this size and grows fourfold with every further
/// read that is close.
const NEAR_BYTES: u64 = 4 * 1024;

/// Reads records, and reads ahead when they lie side by side. Use a new buffer after every lookup: bytes that it has read ahead may be
/// written later.
#[derive(Debug, Default)]
pub(crate) struct ReadBuffer {
    /// The buffer. Its first `length` bytes come from the file.
    bytes: Vec<u8>,
    length: usize,
    segment: Option<Arc<Segment>>,
    offset: u64,
    ahead: u64,
}

impl ReadBuffer {
    /// Reads the record at this location, which has to be this key's.
    pub(crate) fn read_stored(&mut self, location: &RecordLocation, key: &Key) -> Result<Stored, HeapError> {
        self.read(location, key.as_text(), |entry| entry.stored(location.digest))
    }

    /// Calls `visit` with the record at this location, which has to be this key's.
    pub(crate) fn read<T>(
        &mut self,
        location: &RecordLocation,
        key: &str,
        visit: impl FnOnce(&Entry<'_>) -> Result<T, EntryError>,
    ) -> Result<T, HeapError> {
        if location.is_damaged() {
            return Err(location.segment.damaged(location.offset, "the record is lost"));
        }
        self.read_entry(location, key, visit).inspect_err(|error| location.segment.suspect(error))
    }

    fn read_entry<T>(
        &mut self,
        location: &RecordLocation,
        key: &str,
        visit: impl FnOnce(&Entry<'_>) -> Result<T, EntryError>,
    ) -> Result<T, HeapError> {
        let found = match expected_entry(self.bytes_of(location)?, location.checksum) {
            Ok(entry) if entry.key == key => visit(&entry),
            Ok(entry) => Err(EntryError::WrongKey { found: entry.key.to_owned(), expected: key.to_owned() }),
            Err(error) => Err(error),
        };
        found.map_err(|error| location.segment.invalid_entry(location.offset, &error))
    }

    fn bytes_of(&mut self, location: &RecordLocation) -> Result<&[u8], HeapError> {
        let end = self.offset + self.length as u64;
        let is_same = self.segment.as_ref().is_some_and(|segment| Arc::ptr_eq(segment, &location.segment));
        if !(is_same && location.offset >= self.offset && location.offset + location.bytes <= end) {
            let is_near = is_same && (end..end + NEAR_BYTES).contains(&location.offset);
            self.ahead = if is_near { (self.ahead * 4).clamp(NEAR_BYTES, MAX_AHEAD_BYTES) } else { 0 };
            self.fill(location)?;
        }
        let begin = usize::try_from(location.offset - self.offset).unwrap_or(usize::MAX);
        Ok(self.bytes[..self.length].get(begin..).unwrap_or_default())
    }

    fn fill(&mut self, location: &RecordLocation) -> Result<(), HeapError> {
        let (segment, wanted) = (&location.segment, location.bytes.max(self.ahead));
        let wanted = usize::try_from(wanted).unwrap_or(usize::MAX);
        (self.segment, self.length) = (None, 0);
        if self.bytes.len() < wanted {
            self.bytes.resize(wanted, 0);
        }
        while (self.length as u64) < location.bytes {
            let to = &mut self.bytes[self.length..wanted];
            match segment.file.read_at(to, location.offset + self.length as u64) {
                Ok(0) => return Err(segment.damaged(location.offset, "unexpected end of file")),
                Ok(more) => self.length += more,
                Err(error) if error.kind() == std::io::ErrorKind::Interrupted => {}
                Err(error) => return Err(segment.failed(error)),
            }
        }
        (self.segment, self.offset) = (Some(Arc::clone(segment)), location.offset);
        Ok(())
    }
}
