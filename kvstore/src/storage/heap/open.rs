//! Opening the heap: the index is rebuilt from the files.
//!
//! The database knows which keys have a record. The files are read from the newest entry to the oldest, so the first record found of a key
//! is its latest one, and no key is looked up again. If that entry is damaged, the [manifest] names its key, and no older record of it
//! counts.

use std::collections::{HashMap, VecDeque};
use std::path::{Path, PathBuf};
use std::time::Instant;

use register::repair::merkle::MerkleTree;
use register::{Ballot, Key};
use rusqlite::Connection;

use super::error::EntryError;
use super::extents::{Extent, read_extents};
use super::fingerprint::Fingerprints;
use super::index::{Index, IndexEntry, PackedLocation};
use super::manifest::{self, Item, KeyHash};
use super::segment::{ENTRY_ALIGNMENT, SUFFIX, Segment, expected_entry};
use super::{Heap, HeapChanges, HeapError, SegmentState, folder_of, segment_bytes, sync_folder};
use crate::storage::database::checksums::{KeySum, sum_keys};
use crate::storage::database::rows::DAMAGED;

/// The result of opening the heap.
#[derive(Debug)]
pub(crate) struct Opened {
    pub(crate) heap: Heap,
    pub(crate) index: Index,
    /// Built from the records found.
    pub(crate) tree: MerkleTree,
    /// The sum of the keys in table `keys`.
    pub(crate) key_sum: KeySum,
}

impl Heap {
    /// Opens the heap of the database at `path` as of its last heap checkpoint. `has_readers` means that readers may still use the files as
    /// they were open before; then nothing is overwritten.
    pub(crate) fn open(
        path: &Path,
        connection: &Connection,
        fingerprints: &Fingerprints,
        has_readers: bool,
    ) -> Result<Opened, HeapError> {
        let started = Instant::now();
        let mut segments = listed_segments(path, connection)?;
        delete_others(path, &segments)?;
        if segments.is_empty() {
            segments.push_back(SegmentState::new(Segment::create(path, 1)?, 0, None));
            sync_folder(path)?;
        }
        let mut index = Index::default();
        for state in &segments {
            index.add_segment(&state.segment);
        }
        let mut records = 0_u64;
        let key_sum = sum_keys(connection, |key| {
            index.expect(fingerprints.of(key));
            records += 1;
        })?;
        let tree = find_records(connection, &mut segments, fingerprints, &mut index)?;
        tracing::info!(
            records,
            segments = segments.len(),
            milliseconds = started.elapsed().as_millis(),
            "the records are indexed"
        );
        let heap = Self {
            database: path.to_owned(),
            fingerprints: fingerprints.clone(),
            segment_bytes: segment_bytes(&segments),
            max_segment_bytes: None,
            segments,
            buffer: Vec::new(),
            cleaned: (0, 0),
            cleaning: (0, 0),
            to_clean: 0,
            compaction: None,
            evacuated: None,
            emptied: Vec::new(),
            has_checkpoint: false,
            has_new_files: false,
            is_sealed: has_readers,
            needs_reopen: false,
            heap_changes: HeapChanges::default(),
        };
        Ok(Opened { heap, index, tree, key_sum })
    }
}

/// The segments listed in the database.
fn listed_segments(path: &Path, connection: &Connection) -> Result<VecDeque<SegmentState>, HeapError> {
    let state = |(number, bytes)| Ok(SegmentState::new(Segment::open(path, number)?, bytes, Some(bytes)));
    read_extents(connection)?.into_iter().map(state).collect()
}

/// Deletes all segments that are not in `segments`: those created after the last heap checkpoint, and those that it made obsolete.
fn delete_others(path: &Path, segments: &VecDeque<SegmentState>) -> Result<(), HeapError> {
    for (number, path) in segments_beside(path)? {
        if segments.iter().all(|state| state.segment.number() != number) {
            tracing::info!(?path, "deleting a file that the database does not need");
            std::fs::remove_file(&path).map_err(|source| HeapError::Io { path, source })?;
        }
    }
    Ok(())
}

/// All segment files beside the database at `path`, needed or not: their numbers and paths.
pub(crate) fn segments_beside(path: &Path) -> Result<Vec<(u64, PathBuf)>, HeapError> {
    numbered_beside(path, SUFFIX)
}

/// All segment files with their whole lengths, whatever the database says.
pub(crate) fn extents_of_files(path: &Path) -> Result<Vec<Extent>, HeapError> {
    let extent = |(number, file): (u64, PathBuf)| {
        let bytes = file.metadata().map_err(HeapError::io(&file))?.len();
        Ok((number, bytes - bytes % ENTRY_ALIGNMENT as u64))
    };
    segments_beside(path)?.into_iter().map(extent).collect()
}

/// Everything that is named like the database at `path` with this suffix and a number, in order.
pub(crate) fn numbered_beside(path: &Path, suffix: &str) -> Result<Vec<(u64, PathBuf)>, HeapError> {
    let folder = folder_of(path);
    let failed = HeapError::io(folder);
    let prefix = path.file_name().unwrap_or_default().to_string_lossy().into_owned() + suffix;
    let mut found = Vec::new();
    for entry in std::fs::read_dir(folder).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        let name = entry.file_name();
        let number = name.to_str().and_then(|name| name.strip_prefix(&prefix)?.parse().ok());
        found.extend(number.map(|number| (number, entry.path())));
    }
    found.sort();
    Ok(found)
}

/// Enters the latest record of each expected key into the index, and returns their Merkle tree.
fn find_records(
    connection: &Connection,
    segments: &mut VecDeque<SegmentState>,
    fingerprints: &Fingerprints,
    index: &mut Index,
) -> Result<MerkleTree, HeapError> {
    let (mut tree, mut content) = (MerkleTree::default(), Vec::new());
    let mut damaged: HashMap<KeyHash, IndexEntry> = HashMap::new();
    for state in segments.iter_mut().rev() {
        let segment = &state.segment;
        if let Err(error) = segment.read_surviving(state.bytes, &mut content) {
            segment.suspect(&error);
        }
        let mut begin = content.len();
        let items = manifest_of(connection, segment, &content)?;
        state.hash = manifest::hash(&items, &content);
        for item in items.iter().rev() {
            begin -= item.bytes;
            let Some(hash) = item.key else { continue };
            let listed = IndexEntry {
                location: PackedLocation::new(segment.number(), begin as u64, item.bytes),
                digest: DAMAGED,
                checksum: item.checksum,
            };
            let bytes = &content[begin..][..item.bytes];
            let found = expected_entry(bytes, item.checksum).and_then(|entry| {
                let fingerprint = fingerprints.of(entry.key);
                if index.expects(fingerprint) && !damaged.contains_key(&hash) {
                    let key = Key::from_text(entry.key).ok_or(EntryError::UnknownNamespace)?;
                    let digest = entry.digest()?;
                    index.set(fingerprint, Some(IndexEntry { digest, ..listed }));
                    tree.change(&key, Ballot::ZERO, entry.accepted.ballot());
                }
                Ok(())
            });
            if let Err(error) = found {
                segment.suspect(&segment.invalid_entry(begin as u64, &error));
                damaged.entry(hash).or_insert(listed);
            }
        }
        state.is_damaged = segment.is_suspect();
    }
    if !damaged.is_empty() {
        sum_keys(connection, |key| {
            if let Some(&listed) = damaged.get(&KeyHash::of(key))
                && index.expects(fingerprints.of(key))
            {
                index.set(fingerprints.of(key), Some(listed));
            }
        })?;
    }
    Ok(tree)
}

/// The manifest of a segment with this content. It is rebuilt if the database lacks it.
fn manifest_of(connection: &Connection, segment: &Segment, content: &[u8]) -> Result<Vec<Item>, HeapError> {
    if let Some(items) = manifest::read(connection, segment.number(), content.len() as u64)? {
        return Ok(items);
    }
    let items = manifest::survey(content, |_| true);
    let intact: usize = items.iter().map_while(|item| item.key.map(|_| item.bytes)).sum();
    if intact < content.len() {
        return Err(segment.damaged(intact as u64, "the checksum is wrong, and no manifest names the key"));
    }
    // After a migration there is none.
    if manifest::delete(connection, segment.number())? {
        segment.suspect(&segment.damaged(0, "the checksum of its manifest in the database is wrong"));
    }
    manifest::append(connection, segment.number(), 0, &items)?;
    Ok(items)
}
