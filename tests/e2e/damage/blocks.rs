//! Finds the blocks in a node's files. SQLite's layouts are those of <https://www.sqlite.org/fileformat2.html>.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::{Path, PathBuf};

use rusqlite::Connection;

pub(super) const DATABASE: &str = "kv.db";
const PAGE_BYTES: usize = 4096;
const HEADER_BYTES: usize = 100;
const WAL_HEADER_BYTES: usize = 32;
const FRAME_BYTES: usize = 24 + PAGE_BYTES;
const SHM_HEADER_BYTES: usize = 136;
/// A segment's entry begins with its length and checksum.
const ENTRY_HEAD_BYTES: usize = 8;
pub(super) const ENTRY_ALIGNMENT: usize = 16;
/// Even the smallest commit uses this much of its slot in the log.
const SLOT_USED_BYTES: usize = 100;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Block {
    pub(super) file: PathBuf,
    pub(super) range: Range<usize>,
    /// The part of `range` that is in use. A flipped bit elsewhere would show nothing.
    pub(super) content: Range<usize>,
}

impl Block {
    fn new(file: &Path, range: Range<usize>) -> Self {
        Self { file: file.to_owned(), content: range.clone(), range }
    }
}

/// Blocks by the name of their kind.
#[derive(Default)]
pub(super) struct Blocks(pub(super) BTreeMap<String, Vec<Block>>);

/// Texts by which the kinds of records are recognized.
pub(super) struct Marks<'a> {
    /// In every value.
    pub(super) value: &'a str,
    /// In the values that were written since the node's start.
    pub(super) recent: &'a str,
    /// The node for which hints are kept.
    pub(super) hint_for: &'a str,
}

impl Blocks {
    /// All blocks of a node that is not writing.
    pub(super) fn of(folder: &Path, marks: &Marks<'_>) -> Self {
        let mut blocks = Self::default();
        blocks.add_segments(folder, marks);
        for (name, file) in files(folder) {
            match name.strip_prefix(DATABASE).unwrap_or(&name) {
                "" => blocks.add_database(&file, marks),
                "-wal" => blocks.add_wal(&file),
                "-shm" => {
                    blocks.add("shm header", Block::new(&file, 0..SHM_HEADER_BYTES));
                    let content = SHM_HEADER_BYTES..SHM_HEADER_BYTES + 4;
                    blocks.add("shm index", Block { content, ..Block::new(&file, SHM_HEADER_BYTES..8 * PAGE_BYTES) });
                }
                segment if segment.starts_with("-segment-") => {}
                other => blocks.add(other.trim_start_matches(['-', '.']), Block::new(&file, 0..PAGE_BYTES)),
            }
        }
        blocks
    }

    fn add(&mut self, kind: &str, block: Block) {
        self.0.entry(kind.to_owned()).or_default().push(block);
    }

    fn add_database(&mut self, file: &Path, marks: &Marks<'_>) {
        let bytes = std::fs::read(file).expect("a file");
        self.add("db header", Block::new(file, 0..HEADER_BYTES));
        let mut free: BTreeSet<_> = (0..bytes.len()).step_by(PAGE_BYTES).collect();
        for (kind, mut block) in pages(file) {
            free.remove(&(block.range.end - PAGE_BYTES));
            if kind == "log leaf" {
                let recent = positions(&bytes[block.range.clone()], marks.recent).last();
                block.content.end = recent.map_or(block.content.start + SLOT_USED_BYTES, |at| block.range.start + at);
                self.add(if recent.is_some() { "db live log slot" } else { "db dead log slot" }, block);
            } else {
                self.add(&format!("db {kind}"), block);
            }
        }
        let first_trunk = big_endian(&bytes[32..36]);
        for start in free {
            let block = Block::new(file, start..start + PAGE_BYTES);
            if start / PAGE_BYTES + 1 == first_trunk {
                let content = start..start + 8 + 4 * big_endian(&bytes[start + 4..][..4]);
                self.add("db free list", Block { content, ..block });
            } else {
                self.add("db free page", block);
            }
        }
    }

    fn add_wal(&mut self, file: &Path) {
        let bytes = std::fs::read(file).expect("a file");
        let Some((header, frames)) = bytes.split_at_checked(WAL_HEADER_BYTES) else {
            return;
        };
        self.add("wal header", Block::new(file, 0..WAL_HEADER_BYTES));
        for (index, frame) in frames.as_chunks::<FRAME_BYTES>().0.iter().enumerate() {
            let (start, has_current_salt) = (WAL_HEADER_BYTES + index * FRAME_BYTES, frame[8..16] == header[16..24]);
            let kind = if has_current_salt { "wal live frame" } else { "wal dead frame" };
            self.add(kind, Block::new(file, start..start + FRAME_BYTES));
        }
    }

    fn add_segments(&mut self, folder: &Path, marks: &Marks<'_>) {
        let mut seen = BTreeSet::new();
        for Entry { key, body, block } in entries(folder).into_iter().rev() {
            let has = |mark| positions(&body, mark).next().is_some();
            let (file, start) = (&block.file, block.range.start);
            let kind = if !seen.insert(key) {
                "segment superseded"
            } else if !has(marks.value) {
                "segment tombstone"
            } else if has(marks.hint_for) {
                "segment hint"
            } else {
                self.add("segment entry head", Block::new(file, start..start + ENTRY_HEAD_BYTES));
                let end = block.range.end;
                self.add("segment many entries", Block::new(file, end.saturating_sub(PAGE_BYTES)..end));
                "segment live"
            };
            self.add(kind, block);
        }
    }
}

/// The pages of all tables and indexes, with kinds such as `keys leaf`.
pub(super) fn pages(file: &Path) -> Vec<(String, Block)> {
    // Opening the original would apply its `-wal`.
    let (folder, bytes) = (tempfile::tempdir().expect("a folder"), std::fs::read(file).expect("a file"));
    let copy = folder.path().join(DATABASE);
    std::fs::write(&copy, &bytes).expect("a copy");
    let connection = Connection::open(copy).expect("a database");
    let mut query = connection.prepare("SELECT name || ' ' || pagetype, pageno, ncell FROM dbstat").expect("a query");
    let pages = query.query_map([], |row| {
        let end = row.get::<_, u32>(1)? as usize * PAGE_BYTES;
        let start = (end - PAGE_BYTES).max(HEADER_BYTES);
        let content = match row.get::<_, u32>(2)? {
            0 => start..start + 8,
            _ => end - PAGE_BYTES + big_endian(&bytes[start + 5..][..2])..end,
        };
        Ok((row.get(0)?, Block { content, ..Block::new(file, start..end) }))
    });
    pages.and_then(Iterator::collect).expect("its pages")
}

/// A record in a segment.
pub(super) struct Entry {
    pub(super) key: String,
    body: Vec<u8>,
    pub(super) block: Block,
}

/// The entries of a node's undamaged segments, oldest first.
pub(super) fn entries(folder: &Path) -> Vec<Entry> {
    let numbered = |(name, file): (String, PathBuf)| Some((name.split_once("-segment-")?.1.parse().ok()?, file));
    let segments: BTreeMap<u64, _> = files(folder).filter_map(numbered).collect();
    let mut entries = Vec::new();
    for file in segments.values() {
        let (bytes, mut start) = (std::fs::read(file).expect("a file"), 0);
        while let Some(length) = bytes[start..].first_chunk().filter(|length| **length != [0; 4]) {
            let end = start + ENTRY_HEAD_BYTES + u32::from_le_bytes(*length) as usize;
            let body = bytes[start + ENTRY_HEAD_BYTES..end].to_vec();
            // The length of a short key, the letter of its namespace, and its name.
            let key = String::from_utf8_lossy(&body[2..=usize::from(body[0])]).into_owned();
            entries.push(Entry { key, body, block: Block::new(file, start..end) });
            start = end.next_multiple_of(ENTRY_ALIGNMENT);
        }
    }
    entries
}

/// The names and paths in a folder.
pub(super) fn files(folder: &Path) -> impl Iterator<Item = (String, PathBuf)> {
    let entries = std::fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("a file"));
    entries.map(|entry| (entry.file_name().display().to_string(), entry.path()))
}

pub(super) fn positions(bytes: &[u8], text: &str) -> impl Iterator<Item = usize> {
    (0..bytes.len()).filter(|at| bytes[*at..].starts_with(text.as_bytes()))
}

fn big_endian(bytes: &[u8]) -> usize {
    bytes.iter().fold(0, |number, byte| number << 8 | usize::from(*byte))
}
