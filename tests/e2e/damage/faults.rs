//! The ways in which a block goes bad.

use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use tempfile::NamedTempFile;

use super::blocks::{Block, DATABASE, ENTRY_ALIGNMENT, entries, pages};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    FlippedBit,
    Zeros,
    Junk,
    ReadError,
    /// The block has an earlier content, or zeros if it had none.
    LostWrite,
    /// The block has the content of another one, if possible of its own kind.
    MisdirectedWrite,
    /// A misdirected write that puts a key's previous entry over its current one.
    PreviousEntry,
}

impl Fault {
    pub(super) const ALL: [Self; 7] = [
        Self::FlippedBit,
        Self::Zeros,
        Self::Junk,
        Self::ReadError,
        Self::LostWrite,
        Self::MisdirectedWrite,
        Self::PreviousEntry,
    ];

    /// Damages one of `blocks`, which are of one kind. `earlier` are copies of their folder, the latest first.
    pub(super) fn inject(self, blocks: &[Block], earlier: &[PathBuf], sector: &mut BadSector, random: &mut StdRng) {
        let block = blocks.choose(random).expect("a block");
        match self {
            Self::FlippedBit => {
                let (at, bit) = (random.random_range(block.content.clone()), random.random_range(0..8));
                // The lock file is empty.
                let byte = std::fs::read(&block.file).expect("a file").get(at).copied().unwrap_or(0);
                overwrite(&block.file, at, &[byte ^ (1 << bit)]);
            }
            Self::Zeros => zero(block),
            Self::Junk => {
                let junk: Vec<u8> = block.range.clone().map(|_| random.random()).collect();
                overwrite(&block.file, block.range.start, &junk);
            }
            Self::ReadError => sector.place(block),
            Self::LostWrite => {
                let versions = |block: &Block| {
                    let name = block.file.file_name().expect("a name");
                    earlier.iter().filter_map(|folder| read(&folder.join(name), block.range.clone())).collect()
                };
                if !replace_one(blocks, versions, random) {
                    zero(block);
                }
            }
            Self::MisdirectedWrite => {
                let mut others: Vec<_> = blocks.iter().filter_map(content).collect();
                others.shuffle(random);
                if !replace_one(blocks, |_| others.clone(), random) {
                    let pages = pages(&block.file.with_file_name(DATABASE));
                    let mut page = content(&pages.choose(random).expect("a page").1).expect("its bytes");
                    page.truncate(block.range.len());
                    overwrite(&block.file, block.range.start, &page);
                }
            }
            Self::PreviousEntry => {
                let entries = entries(block.file.parent().expect("a folder"));
                let previous = |block: &Block| {
                    let at = entries.iter().position(|entry| entry.block == *block).expect("an entry");
                    let older = entries[..at].iter().rev().filter(|entry| entry.key == entries[at].key);
                    older.filter_map(|entry| content(&entry.block)).collect()
                };
                assert!(replace_one(blocks, previous, random), "no key has a previous entry that fits");
            }
        }
    }
}

/// Overwrites a block with the first of its `candidates` that fits and differs. Returns false if no block has one.
fn replace_one(blocks: &[Block], candidates: impl Fn(&Block) -> Vec<Vec<u8>>, random: &mut StdRng) -> bool {
    let mut blocks = blocks.to_vec();
    blocks.shuffle(random);
    let replaced = blocks.iter().find_map(|block| {
        let own = content(block)?;
        let fits = |bytes: &[u8]| bytes.len() <= own.len().next_multiple_of(ENTRY_ALIGNMENT);
        let bytes = candidates(block).into_iter().find(|bytes| fits(bytes) && *bytes != own)?;
        overwrite(&block.file, block.range.start, &bytes);
        Some(())
    });
    replaced.is_some()
}

fn content(block: &Block) -> Option<Vec<u8>> {
    read(&block.file, block.range.clone())
}

fn read(file: &Path, range: Range<usize>) -> Option<Vec<u8>> {
    Some(std::fs::read(file).ok()?.get(range)?.to_vec())
}

pub(super) fn zero(block: &Block) {
    overwrite(&block.file, block.range.start, &vec![0; block.range.len()]);
}

pub(super) fn overwrite(file: &Path, at: usize, bytes: &[u8]) {
    let file = File::options().write(true).open(file).expect("a file");
    file.write_all_at(bytes, at as u64).expect("a write");
}

/// Controls `bad_sector.c` in one program.
pub(super) struct BadSector {
    control: NamedTempFile,
    /// Stays open, so that no new file gets its inode.
    file: Option<File>,
}

impl BadSector {
    /// Returns the path of the library.
    pub(super) fn compile(folder: &Path) -> PathBuf {
        let library = folder.join("bad_sector.so");
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/e2e/damage/bad_sector.c");
        let compiled = Command::new("cc").args(["-shared", "-fPIC", source, "-o"]).arg(&library).status();
        assert!(compiled.expect("this test needs cc").success());
        library
    }

    pub(super) fn new() -> Self {
        let control = NamedTempFile::new().expect("a file");
        overwrite(control.path(), 0, &[0; size_of::<[u64; 4]>()]);
        Self { control, file: None }
    }

    /// The environment of the program.
    pub(super) fn settings<'a>(&'a self, library: &'a Path) -> [(&'a str, &'a str); 2] {
        [("LD_PRELOAD", library), ("BAD_SECTOR_FILE", self.control.path())]
            .map(|(name, path)| (name, path.to_str().expect("UTF-8")))
    }

    fn place(&mut self, block: &Block) {
        let file = self.file.insert(File::open(&block.file).expect("a file"));
        let file = file.metadata().expect("its inode");
        let fields = [file.dev(), file.ino(), block.range.start as u64, block.range.end as u64];
        overwrite(self.control.path(), 0, fields.map(u64::to_ne_bytes).as_flattened());
    }
}
