//! Follows a log file while it is rotated.
//!
//! The result is one text in the right order, whatever happens to the file:
//!
//! - Renamed and created again: the old file is read to its end. The reader moves to the new file when that has
//!   content, because until then the program may still write to the old one.
//! - Copied and truncated: the unread rest is in the copy, which is searched beside the log (`access.log.1`,
//!   `access.log-20261121.gz`). Then the file is read from its beginning.
//! - Written again with its old content (`docker logs lb >access.log` a second time, or a copy that rsync updates):
//!   reading continues at the same place. Only lines with times can distinguish this from a new log with the same
//!   beginning.

use std::cmp::Reverse;
use std::fs::{self, DirEntry, File};
use std::io::{self, BufRead, Read, Seek as _, SeekFrom};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;

use slo::line::{Line, Request};
use slo::log::Log;

use super::{PieceSender, copy};

/// Bytes at a file's beginning, and before the current position, by which a file is recognized.
const MARK_BYTES: usize = 4 << 10;
/// The reader waits for a file that is being rewritten as long as it grows. After this many checks without growth, the file counts as a
/// different log.
const LOOKS_WITHOUT_GROWTH: u32 = 10;
/// How many of the newest files beside the log are checked as possible copies.
const COPIES_MAX: usize = 3;

/// Waits before the next check. Returns false if the receiver is gone.
type Wait<'a> = &'a mut (dyn FnMut() -> bool + Send);

/// Sends the log at `path`, which `file` is, until the receiver is gone.
pub(super) fn follow(path: &Path, mut file: File, wait: Wait<'_>, sender: &PieceSender) {
    loop {
        let mut is_over = false;
        let one = LogFile::new(path, file, &mut *wait, &mut is_over);
        // An empty piece means that the log continues in another file.
        if !copy(one, sender) || is_over || sender.blocking_send(Ok(Vec::new())).is_err() {
            return;
        }
        file = loop {
            match File::open(path) {
                Ok(next) => break next,
                Err(_) if wait() => {} // it is away for the moment
                Err(_) => return,
            }
        };
    }
}

/// One file of the log, up to the point where the log continues in another. At its end, the reader waits for more.
struct LogFile<'a> {
    path: &'a Path,
    file: File,
    /// Pipes and terminals are neither rotated nor read twice.
    is_regular: bool,
    /// The position up to which it was read.
    at: u64,
    /// Its first bytes.
    head: Vec<u8>,
    /// The bytes before `at`.
    last: Vec<u8>,
    /// The log continues in another file, and this one is read to its end.
    is_left: bool,
    /// While it is written again: its length, and the number of checks without growth.
    anew: Option<(u64, u32)>,
    /// The unread rest of a truncated file, from its copy.
    rest: Option<Box<dyn BufRead + Send>>,
    wait: Wait<'a>,
    /// The receiver is gone.
    is_over: &'a mut bool,
}

/// A file compared with what was read before.
#[derive(PartialEq)]
enum FileState {
    /// The same log, perhaps with more lines.
    Same,
    /// Empty, or only the beginning of the same log.
    Less,
    /// Another log.
    Other,
}

impl<'a> LogFile<'a> {
    fn new(path: &'a Path, file: File, wait: Wait<'a>, is_over: &'a mut bool) -> Self {
        Self {
            path,
            is_regular: file.metadata().is_ok_and(|file| file.is_file()),
            file,
            at: 0,
            head: Vec::new(),
            last: Vec::new(),
            is_left: false,
            anew: None,
            rest: None,
            wait,
            is_over,
        }
    }

    /// Remembers what was read.
    fn note(&mut self, read: &[u8]) {
        self.anew = None;
        self.at += read.len() as u64;
        let room = MARK_BYTES - self.head.len();
        self.head.extend_from_slice(&read[..read.len().min(room)]);
        self.last.extend_from_slice(&read[read.len().saturating_sub(MARK_BYTES)..]);
        self.last.drain(..self.last.len().saturating_sub(MARK_BYTES));
    }

    fn compare(&self, file: &File) -> FileState {
        let len = file.metadata().map_or(0, |file| file.len());
        let head = &self.head[..self.head.len().min(usize::try_from(len).unwrap_or(usize::MAX))];
        if len >= self.at && has(file, self.at - self.last.len() as u64, &self.last) {
            FileState::Same
        } else if len < self.at && has(file, 0, head) && (len == 0 || has_times(&self.head)) {
            FileState::Less
        } else {
            FileState::Other
        }
    }

    /// Whether reading can continue at the same position. Otherwise the file was truncated, and the rest is in `rest`
    /// or comes later.
    fn is_whole(&mut self) -> bool {
        let is = self.compare(&self.file);
        if is == FileState::Same {
            return true;
        }
        if self.anew.is_none() {
            self.rest = rest_in_a_copy(self.path, &self.file, self.at, &self.last);
        }
        let len = self.file.metadata().map_or(0, |file| file.len());
        if self.rest.is_none() && !(is == FileState::Less && self.is_growing(len)) {
            self.rest = Some(Box::new(io::empty()));
        }
        false
    }

    /// Whether a file that is being rewritten may still reach its old length. There is no time limit while it is empty.
    fn is_growing(&mut self, len: u64) -> bool {
        let looks = match self.anew {
            Some((before, looks)) if before == len && len > 0 => looks + 1,
            _ => 0,
        };
        self.anew = Some((len, looks));
        looks < LOOKS_WITHOUT_GROWTH
    }

    /// Whether another file has replaced this one. While the new file is empty, the program may still write to this
    /// one.
    fn is_replaced(&mut self) -> bool {
        let (Ok(now), Ok(was)) = (fs::metadata(self.path), self.file.metadata()) else {
            return false; // it is away for the moment
        };
        if (now.dev(), now.ino()) == (was.dev(), was.ino()) || now.len() == 0 {
            return false;
        }
        let Ok(mut next) = File::open(self.path) else {
            return false;
        };
        match self.compare(&next) {
            FileState::Same if has_times(&self.head) && next.seek(SeekFrom::Start(self.at)).is_ok() => {
                self.file = next;
                false
            }
            FileState::Less => !self.is_growing(now.len()),
            FileState::Same | FileState::Other => true,
        }
    }
}

impl Read for LogFile<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        loop {
            if let Some(rest) = &mut self.rest {
                return rest.read(out);
            }
            let is_whole = !self.is_regular || self.is_whole();
            if is_whole {
                let len = self.file.read(out)?;
                if len > 0 {
                    self.note(&out[..len]);
                    return Ok(len);
                }
            }
            if self.rest.is_some() {
                continue;
            }
            if self.is_left {
                return Ok(0);
            }
            if self.is_regular && self.is_replaced() {
                // More lines may have arrived since its end was reached, so it is read once more.
                self.is_left = true;
                continue;
            }
            if !(self.wait)() {
                *self.is_over = true;
                return Ok(0);
            }
        }
    }
}

/// Whether `file` contains these bytes at this position.
fn has(file: &File, from: u64, bytes: &[u8]) -> bool {
    let mut found = vec![0; bytes.len()];
    file.read_exact_at(&mut found, from).is_ok() && found == bytes
}

/// Whether lines have times. Then two logs with the same beginning are the same log.
fn has_times(head: &[u8]) -> bool {
    let mut has_times = false;
    Log::default().push(head, |line, _| {
        has_times |= matches!(line, Line::Request(Request { at_ms: Some(_), .. }));
    });
    has_times
}

/// Searches a copy that was made before the log was truncated, and returns its content after the first `at` bytes.
/// `last` are the bytes before that position.
fn rest_in_a_copy(path: &Path, log: &File, at: u64, last: &[u8]) -> Option<Box<dyn BufRead + Send>> {
    let path = path.canonicalize().ok()?;
    let name = path.file_name()?.to_str()?;
    // Possible copies of access.log: access.log.1, access.log-20261121.gz, access-20261121.log.
    let stem = name.split('.').next().filter(|stem| !stem.is_empty()).unwrap_or(name);
    let ino = log.metadata().ok()?.ino();
    let is_beside = |entry: &DirEntry| entry.file_name().to_str().is_some_and(|other| other.starts_with(stem));
    let mut copies: Vec<_> = fs::read_dir(path.parent()?)
        .ok()?
        .filter_map(Result::ok)
        .filter(is_beside)
        .filter_map(|entry| Some((entry.metadata().ok()?, entry.path())))
        .filter(|(file, _)| file.is_file() && file.ino() != ino)
        .collect();
    copies.sort_by_key(|(file, _)| Reverse((file.mtime(), file.mtime_nsec())));
    copies.into_iter().take(COPIES_MAX).find_map(|(_, path)| {
        let mut copy = text::reader(File::open(path).ok()?).ok()?;
        let before = at - last.len() as u64;
        let skipped = io::copy(&mut copy.by_ref().take(before), &mut io::sink()).ok()?;
        let mut found = vec![0; last.len()];
        copy.read_exact(&mut found).ok()?;
        (skipped == before && found == last).then_some(copy)
    })
}
