//! The reserve: a file without content that holds disk blocks for later. Losing it loses no data, so it is never synced.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::Errno;

/// The first release is small, because another program may take what is released. Each further one is twice as large.
const FIRST_RELEASE_BYTES: u64 = 64 * 1024;
/// The unit of [`MetadataExt::blocks`].
const BLOCK_BYTES: u64 = 512;

/// A handle of the file. Only the process that holds the database's lock may change it.
#[derive(Debug)]
pub(crate) struct Reserve {
    path: PathBuf,
    next_release_bytes: u64,
    /// The last attempt to resize it failed, and was logged.
    has_failed: bool,
}

impl Reserve {
    pub(crate) fn beside(database: &Path) -> Self {
        let mut path = database.as_os_str().to_owned();
        path.push("-reserve");
        Self { path: path.into(), next_release_bytes: FIRST_RELEASE_BYTES, has_failed: false }
    }

    /// The space that it holds.
    pub(crate) fn bytes(&self) -> u64 {
        std::fs::metadata(&self.path).map_or(0, |file| file.len())
    }

    /// A copy of the file may have its length without its blocks.
    pub(crate) fn empty_if_sparse(&mut self) {
        if std::fs::metadata(&self.path).is_ok_and(|file| file.blocks() * BLOCK_BYTES < file.len()) {
            self.resize(self.bytes(), 0);
        }
    }

    /// Frees some of its blocks. False if it cannot.
    pub(crate) fn release(&mut self) -> bool {
        let (held, step) = (self.bytes(), self.next_release_bytes);
        let is_released = held > 0 && self.resize(held, held.saturating_sub(step));
        self.next_release_bytes = step.saturating_mul(2);
        is_released
    }

    /// Moves `bytes` to the end of another file, as zeros. Unlike released space, other programs have no time to take them.
    pub(crate) fn transfer(&mut self, bytes: u64, to: &Path) -> io::Result<()> {
        let (file, held) = (open(to)?, self.bytes());
        let length = file.metadata()?.len();
        self.resize(held, held.saturating_sub(bytes));
        allocate(&file, length, bytes)
    }

    /// Changes its size, which is `held`, to `bytes`. False if that failed.
    pub(crate) fn resize(&mut self, held: u64, bytes: u64) -> bool {
        self.next_release_bytes = FIRST_RELEASE_BYTES;
        if bytes == held {
            return true;
        }
        let kept = bytes.min(held);
        let result = open(&self.path).and_then(|file| {
            file.set_len(kept)?;
            allocate(&file, kept, bytes - kept)
        });
        if let Err(error) = &result
            && error.kind() != io::ErrorKind::StorageFull
            && !self.has_failed
        {
            tracing::error!(path = ?self.path, bytes, %error, "cannot resize the disk reserve");
        }
        self.has_failed = result.is_err();
        result.is_ok()
    }
}

fn open(path: &Path) -> io::Result<File> {
    File::options().write(true).create(true).truncate(false).mode(0o600).open(path)
}

/// Extends a file of this `length` by `bytes`, without writing them where the file system can do that.
pub(super) fn allocate(mut file: &File, length: u64, bytes: u64) -> io::Result<()> {
    if bytes == 0 {
        return Ok(());
    }
    match rustix::io::retry_on_intr(|| fallocate(file, FallocateFlags::empty(), length, bytes)) {
        Err(error) if [Errno::OPNOTSUPP, Errno::NOTSUP, Errno::NOSYS, Errno::INVAL].contains(&error) => {
            file.seek(SeekFrom::Start(length))?;
            io::copy(&mut io::repeat(0).take(bytes), &mut file).map(drop)
        }
        result => Ok(result?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sparse_copy_is_allocated_again_and_released_in_growing_steps() {
        let dir = tempfile::tempdir().unwrap();
        let database = dir.path().join("kv.db");
        File::create(dir.path().join("kv.db-reserve")).unwrap().set_len(1 << 20).unwrap();
        let mut reserve = Reserve::beside(&database);
        reserve.empty_if_sparse();
        assert_eq!(reserve.bytes(), 0);
        assert!(reserve.resize(0, 1 << 20));
        reserve.empty_if_sparse();
        let sizes_kib = std::iter::from_fn(|| reserve.release().then(|| Reserve::beside(&database).bytes() >> 10));
        assert_eq!(sizes_kib.collect::<Vec<_>>(), [960, 832, 576, 64, 0]);
    }
}
