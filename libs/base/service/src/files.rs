//! The limit on open files, files and folders that only their owner can read, and what databases need beyond SQLite.

use std::fs::{DirBuilder, File, TryLockError};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use rlimit::{INFINITY, Resource, increase_nofile_limit};

/// Permissions of a folder that only its owner can use.
const PRIVATE_FOLDER: u32 = 0o700;

/// Permissions of a file that only its owner can use.
const PRIVATE_FILE: u32 = 0o600;
/// Bytes that [`rewrite`] reads at a time.
const REWRITTEN_AT_ONCE: usize = 1024 * 1024;

/// Creates an empty file that only its owner can read. SQLite gives its log the same permissions.
///
/// # Errors
/// The file exists, or what else the system says.
pub fn create_private(path: &Path) -> io::Result<()> {
    let mut options = File::options();
    options.write(true).create_new(true).mode(PRIVATE_FILE).open(path).map(drop)
}

/// Writes a new file that only its owner can read. After a crash it is there as a whole or not at all. If it replaces a
/// file, it gets the owner and permissions of that one, so that the same services can read it.
///
/// # Errors
/// What the system says.
pub fn write_private(path: &Path, text: &str) -> io::Result<()> {
    let mut new = NewFile::create(path)?;
    new.file.write_all(text.as_bytes())?;
    new.finish()
}

/// Like [`write_private`], for a file that is written piece by piece. If it is dropped unfinished, nothing is replaced.
#[derive(Debug)]
pub struct NewFile {
    /// Where to write.
    pub file: File,
    unfinished: PathBuf,
    path: PathBuf,
}

impl NewFile {
    /// Creates a temporary file beside `path`.
    ///
    /// # Errors
    /// What the system says.
    pub fn create(path: &Path) -> io::Result<Self> {
        let mut unfinished = path.as_os_str().to_owned();
        unfinished.push(".new");
        let unfinished = Path::new(&unfinished);
        // A crash may have left an unfinished file.
        match std::fs::remove_file(unfinished) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => create_private(unfinished)?,
        }
        Ok(Self {
            file: File::options().write(true).open(unfinished)?,
            unfinished: unfinished.to_owned(),
            path: path.to_owned(),
        })
    }

    /// Syncs the file and renames it to its final path.
    ///
    /// # Errors
    /// What the system says.
    pub fn finish(self) -> io::Result<()> {
        let Self { file, unfinished, path } = &self;
        if let Ok(old) = path.metadata() {
            std::os::unix::fs::chown(unfinished, Some(old.uid()), Some(old.gid()))?;
            std::fs::set_permissions(unfinished, old.permissions())?;
        }
        file.sync_all()?;
        std::fs::rename(unfinished, path)?;
        let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
        File::open(folder.unwrap_or(Path::new(".")))?.sync_all()
    }
}

impl Drop for NewFile {
    fn drop(&mut self) {
        // After `finish` there is nothing to remove.
        let _ = std::fs::remove_file(&self.unfinished);
    }
}

/// Locks the file `PATH.lock`, which is created if it is missing. The lock ends when the returned file is closed, at the
/// latest with the process. Returns `None` if another process has it.
///
/// # Errors
/// What the system says.
pub fn lock_beside(path: &Path) -> io::Result<Option<File>> {
    let mut lock_path = path.as_os_str().to_owned();
    lock_path.push(".lock");
    let mut options = File::options();
    let lock = options.write(true).create(true).truncate(false).mode(PRIVATE_FILE).open(lock_path)?;
    match lock.try_lock() {
        Ok(()) => Ok(Some(lock)),
        Err(TryLockError::WouldBlock) => Ok(None),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

/// Overwrites a file with its own content, so that all of it is on disk even if an earlier sync failed. Nobody else may
/// use the file. A missing file is no error.
///
/// # Errors
/// What the system says.
pub fn rewrite(path: &Path) -> io::Result<()> {
    let file = match File::options().read(true).write(true).open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    };
    let (mut bytes, mut offset) = (vec![0; REWRITTEN_AT_ONCE], 0);
    loop {
        match file.read_at(&mut bytes, offset) {
            Ok(0) => break,
            Ok(length) => {
                file.write_all_at(&bytes[..length], offset)?;
                offset += length as u64;
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    // This also syncs the file's length, which the failed sync may have lost.
    file.sync_all()
}

/// Creates a folder that only its owner can read, with its parents. An existing folder keeps its permissions.
///
/// # Errors
/// What the system says.
pub fn make_private_folder(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(PRIVATE_FOLDER).create(path)
}

/// Raises the limit on open files, and so on connections, to the highest allowed value. Shells, containers and service
/// managers usually start programs with 1,024, macOS with 256. Returns the new limit, or `None` if there is none. If
/// the system refuses, nothing changes.
#[must_use = "it says how many connections there may be"]
pub fn raise_limit() -> Option<u64> {
    // The highest value is the hard limit. On macOS that is infinite, but only `kern.maxfilesperproc` is granted.
    if let Err(error) = increase_nofile_limit(u64::MAX) {
        tracing::warn!(%error, "cannot raise the open file limit");
    }
    let allowed = Resource::NOFILE.get_soft().ok()?;
    (allowed != INFINITY).then_some(allowed)
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn new_folders_are_their_owners_and_old_ones_stay_as_they_are() {
        let dir = tempfile::tempdir().unwrap();
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        let new = dir.path().join("above/data");
        make_private_folder(&new).unwrap();
        assert_eq!((mode(&new), mode(new.parent().unwrap())), (0o700, 0o700));
        fs::set_permissions(&new, Permissions::from_mode(0o755)).unwrap();
        make_private_folder(&new).unwrap();
        assert_eq!(mode(&new), 0o755);
    }

    #[test]
    fn a_rewritten_file_keeps_its_content_and_a_locked_one_its_owner() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("db");
        rewrite(&file).unwrap();
        assert!(!file.exists(), "a missing file stays missing");
        create_private(&file).unwrap();
        create_private(&file).expect_err("it is there already");
        assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
        let content: Vec<u8> = (0..REWRITTEN_AT_ONCE).flat_map(usize::to_le_bytes).collect();
        fs::write(&file, &content).unwrap();
        rewrite(&file).unwrap();
        assert!(fs::read(&file).unwrap() == content);
        let lock = lock_beside(&file).unwrap().unwrap();
        assert!(lock_beside(&file).unwrap().is_none());
        drop(lock);
        assert!(lock_beside(&file).unwrap().is_some());
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn the_limit_is_raised_to_the_most() {
        let most = Resource::NOFILE.get_hard().ok().filter(|most| *most != INFINITY);
        assert_eq!(raise_limit(), most);
        assert_eq!(raise_limit(), most, "again, to no effect");
    }
}
