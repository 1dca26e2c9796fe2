//! Opening the heap: the index is rebuilt from the files.
//!
//! The database knows which keys have a record. The files are read from the newest entry to the oldest, so the first record found of a key
//! is its latest one, and no key is looked up again.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::time::Instant;

use register::repair::merkle::MerkleTree;
use register::{Ballot, Key};
use rusqlite::Connection;

use super::super::rows::unsigned;
use super::fingerprint::Fingerprints;
use super::index::{Index, IndexEntry, Place};
use super::segment::{Entry, SUFFIX, Segment, entry_bytes, first_entry};
use super::{Heap, HeapChanges, HeapError, Part, folder_of, part_bytes, sync_folder};

/// The result of opening the heap.
#[derive(Debug)]
pub(crate) struct Opened {
    pub(crate) heap: Heap,
    pub(crate) index: Index,
    /// Built from the records found.
    pub(crate) tree: MerkleTree,
}

impl Heap {
    /// Opens the heap of the database at `path` as of its last mark. `is_read` means that readers may still use the files as they were open
    /// before; then nothing is overwritten.
    pub(crate) fn open(
        path: &Path,
        connection: &Connection,
        fingerprints: &Fingerprints,
        is_read: bool,
    ) -> Result<Opened, HeapError> {
        let started = Instant::now();
        let mut parts = parts_of(path, connection)?;
        delete_others(path, &parts)?;
        if parts.is_empty() {
            parts.push_back(Part::new(Segment::create(path, 1)?, 0, None));
            sync_folder(path)?;
        }
        let mut index = Index::default();
        for part in &parts {
            index.add_segment(&part.segment);
        }
        let records = expect_all(connection, fingerprints, &mut index)?;
        let (mut tree, mut buffer) = (MerkleTree::default(), Vec::new());
        for part in parts.iter().rev() {
            read_part(part, &mut buffer, |entry, place| {
                let key = fingerprints.of(entry.key);
                if index.expects(key) {
                    let digest = entry.digest()?;
                    index.set(key, Some(IndexEntry { place, digest }));
                    let key = Key::from_text(entry.key).ok_or("its key is in no known namespace")?;
                    tree.change(&key, Ballot::ZERO, entry.accepted.ballot());
                }
                Ok(())
            })?;
        }
        tracing::info!(
            records,
            segments = parts.len(),
            milliseconds = started.elapsed().as_millis(),
            "the records are indexed"
        );
        let heap = Self {
            database: path.to_owned(),
            fingerprints: fingerprints.clone(),
            part_bytes: part_bytes(&parts),
            max_part_bytes: None,
            parts,
            buffer: Vec::new(),
            cleaned: (0, 0),
            cleaning: (0, 0),
            to_clean: 0,
            compaction: None,
            evacuated: None,
            emptied: Vec::new(),
            is_marked: false,
            has_new_files: false,
            is_sealed: is_read,
            is_doubtful: false,
            moves: HeapChanges::default(),
        };
        Ok(Opened { heap, index, tree })
    }
}

/// The segments listed in the database.
fn parts_of(path: &Path, connection: &Connection) -> Result<VecDeque<Part>, HeapError> {
    let mut statement = connection.prepare("SELECT number, bytes FROM segments ORDER BY number")?;
    let mut rows = statement.query([])?;
    let mut parts = VecDeque::new();
    while let Some(row) = rows.next()? {
        let (number, bytes) = (unsigned(row, 0)?, unsigned(row, 1)?);
        parts.push_back(Part::new(Segment::open(path, number)?, bytes, Some(bytes)));
    }
    Ok(parts)
}

/// Deletes all segments that are not in `parts`: those created after the last mark, and those that it made obsolete.
fn delete_others(path: &Path, parts: &VecDeque<Part>) -> Result<(), HeapError> {
    for (number, path) in segments_beside(path)? {
        if parts.iter().all(|part| part.segment.number() != number) {
            tracing::info!(?path, "deleting a file that the database does not need");
            std::fs::remove_file(&path).map_err(|source| HeapError::Io { path, source })?;
        }
    }
    Ok(())
}

/// All segment files beside the database at `path`, needed or not: their numbers and paths.
pub(crate) fn segments_beside(path: &Path) -> Result<Vec<(u64, PathBuf)>, HeapError> {
    let folder = folder_of(path);
    let failed = |source| HeapError::Io {
        path: folder.to_owned(),
        source,
    };
    let prefix = path.file_name().unwrap_or_default().to_string_lossy().into_owned() + SUFFIX;
    let mut found = Vec::new();
    for entry in std::fs::read_dir(folder).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        let name = entry.file_name();
        let number = name.to_str().and_then(|name| name.strip_prefix(&prefix)?.parse().ok());
        found.extend(number.map(|number| (number, entry.path())));
    }
    Ok(found)
}

/// Tells the index which keys have a record. Returns their number.
fn expect_all(connection: &Connection, fingerprints: &Fingerprints, index: &mut Index) -> Result<u64, HeapError> {
    let mut statement = connection.prepare("SELECT key FROM keys")?;
    let (mut rows, mut records) = (statement.query([])?, 0);
    while let Some(row) = rows.next()? {
        index.expect(fingerprints.of(row.get_ref(0)?.as_str().map_err(rusqlite::Error::from)?));
        records += 1;
    }
    Ok(records)
}

/// Calls `each` with every entry of a segment and its place, the last entry first.
fn read_part(
    part: &Part,
    buffer: &mut Vec<u8>,
    mut each: impl FnMut(&Entry<'_>, Place) -> Result<(), String>,
) -> Result<(), HeapError> {
    let segment = &part.segment;
    buffer.resize(usize::try_from(part.bytes).unwrap_or(usize::MAX), 0);
    segment.read(0, buffer)?;
    let (mut begins, mut end) = (Vec::new(), 0);
    while end < buffer.len() {
        begins.push(end);
        end += entry_bytes(&buffer[end..]).ok_or_else(|| segment.damaged(end as u64, "it ends within an entry"))?;
    }
    for begin in begins.into_iter().rev() {
        let damaged = |what: &str| segment.damaged(begin as u64, what);
        let (entry, bytes) = first_entry(&buffer[begin..])
            .map_err(|what| damaged(&what))?
            .ok_or_else(|| damaged("an entry is cut off"))?;
        let place = Place::new(segment.number(), begin as u64, bytes);
        each(&entry, place).map_err(|what| damaged(&what))?;
    }
    Ok(())
}
