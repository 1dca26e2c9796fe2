//! The ways in which a block goes bad.

use std::fs::File;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use rand::RngExt as _;
use rand::rngs::StdRng;
use tempfile::NamedTempFile;

use super::blocks::Block;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    FlippedBit,
    Zeros,
    Junk,
    ReadError,
}

impl Fault {
    pub(super) const ALL: [Self; 4] = [Self::FlippedBit, Self::Zeros, Self::Junk, Self::ReadError];

    pub(super) fn inject(self, block: &Block, sector: &mut BadSector, random: &mut StdRng) {
        match self {
            Self::FlippedBit => {
                let (at, bit) = (random.random_range(block.content.clone()), random.random_range(0..8));
                // The lock file is empty.
                let byte = std::fs::read(&block.file)
                    .expect("a file")
                    .get(at)
                    .copied()
                    .unwrap_or(0);
                overwrite(&block.file, at, &[byte ^ (1 << bit)]);
            }
            Self::Zeros => zero(block),
            Self::Junk => {
                let junk: Vec<u8> = block.range.clone().map(|_| random.random()).collect();
                overwrite(&block.file, block.range.start, &junk);
            }
            Self::ReadError => sector.place(block),
        }
    }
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
        let compiled = Command::new("cc")
            .args(["-shared", "-fPIC", source, "-o"])
            .arg(&library)
            .status();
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
