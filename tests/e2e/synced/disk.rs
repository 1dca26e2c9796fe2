//! Computes the content of a disk from the writes and syncs in a trace, for the worst case that Linux allows.
//!
//! A page is on disk once a sync has succeeded after the write. A failed sync marks the written pages as clean, so later syncs do not write
//! them unless they are written again. A file name is on disk after a sync of its folder.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use super::trace::Call;

/// Size of a page of the operating system.
const PAGE_BYTES: usize = 4_096;

/// The files of a folder.
#[derive(Debug, Default)]
pub(super) struct Disk {
    folder: PathBuf,
    files: BTreeMap<PathBuf, Pages>,
}

#[derive(Debug, Default)]
struct Pages {
    /// The content in the operating system's memory.
    written: Vec<u8>,
    /// The pages that the next sync will write.
    dirty: BTreeSet<usize>,
    on_disk: Vec<u8>,
    has_name: bool,
    /// Whether the trace contains this file.
    is_traced: bool,
}

impl Disk {
    /// A disk that has all files of the folder.
    pub(super) fn of(folder: &Path) -> Self {
        let mut files = BTreeMap::new();
        for file in fs::read_dir(folder).expect("a folder") {
            let path = file.expect("a file").path();
            let bytes = fs::read(&path).expect("a file that can be read");
            let pages = Pages { written: bytes.clone(), on_disk: bytes, has_name: true, ..Pages::default() };
            files.insert(path, pages);
        }
        Self { folder: folder.to_owned(), files }
    }

    /// Applies the calls of a program. Returns how many syncs have failed.
    pub(super) fn replay(&mut self, calls: &[Call]) -> usize {
        let mut failed = 0;
        for call in calls {
            let Some(result) = call.result else { continue };
            if call.syncs() {
                failed += usize::from(result < 0);
                self.sync(&call.path(), result == 0);
            } else if result >= 0 {
                self.change(call);
            }
        }
        failed
    }

    fn change(&mut self, call: &Call) {
        let number = |at: usize| usize::try_from(call.numbers[at]).expect("no negative offset or length");
        match call.name.as_str() {
            "pwrite64" => {
                let file = self.files.entry(call.path()).or_default();
                file.is_traced = true;
                file.write(number(1), &call.data);
            }
            "ftruncate" => {
                let file = self.files.entry(call.path()).or_default();
                file.is_traced = true;
                file.written.resize(number(0), 0);
            }
            "unlink" => drop(self.files.remove(Path::new(&String::from_utf8_lossy(&call.data).into_owned()))),
            other => panic!("{other} is not supported"),
        }
    }

    fn sync(&mut self, path: &Path, succeeds: bool) {
        if path == self.folder {
            self.files.values_mut().for_each(|file| file.has_name |= succeeds);
        } else if let Some(file) = self.files.get_mut(path) {
            file.sync(succeeds);
        }
    }

    /// Simulates a power cut: the folder gets the content of the disk. Files that are not in the trace keep theirs.
    pub(super) fn cut_power(self) {
        for (path, file) in self.files.into_iter().filter(|(_, file)| file.is_traced) {
            if file.has_name {
                fs::write(&path, file.on_disk).expect("room for less than before");
            } else {
                fs::remove_file(&path).expect("a file that was there");
            }
        }
    }
}

impl Pages {
    fn write(&mut self, offset: usize, bytes: &[u8]) {
        let end = offset + bytes.len();
        if self.written.len() < end {
            self.written.resize(end, 0);
        }
        self.written[offset..end].copy_from_slice(bytes);
        self.dirty.extend(offset / PAGE_BYTES..end.div_ceil(PAGE_BYTES));
    }

    fn sync(&mut self, succeeds: bool) {
        let dirty = std::mem::take(&mut self.dirty);
        if !succeeds {
            return;
        }
        self.on_disk.resize(self.written.len(), 0);
        for page in dirty {
            let end = self.written.len().min((page + 1) * PAGE_BYTES);
            let page = page * PAGE_BYTES..end;
            if !page.is_empty() {
                self.on_disk[page.clone()].copy_from_slice(&self.written[page]);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::trace::parse;
    use super::*;

    #[test]
    fn the_pages_of_a_failed_sync_are_lost_until_they_are_written_again() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let path = folder.path().join("f");
        fs::write(&path, "").expect("a file");
        let run = |lines: &[&str]| {
            let mut disk = Disk::of(folder.path());
            let trace: String = lines
                .iter()
                .map(|line| {
                    format!("7 100.000001 {} <0.000001>\n", line.replace("FILE", &format!("3<{}>", path.display())))
                })
                .collect();
            disk.replay(&parse(&trace));
            disk.files[&path].on_disk.clone()
        };
        let (write, other) = ("pwrite64(FILE, \"one\", 3, 0) = 3", "pwrite64(FILE, \"two\", 3, 4096) = 3");
        let (works, fails) = ("fdatasync(FILE) = 0", "fdatasync(FILE) = -1 EIO (Input/output error) (INJECTED)");
        let lost = run(&[write, fails, other, works]);
        assert_eq!((&lost[..3], &lost[4096..]), (&[0; 3][..], &b"two"[..]));
        assert_eq!(run(&[write, fails, write, works]), b"one");
        assert_eq!(run(&[write]), b"");
    }
}
