//! Operations on the database's files: detecting that they were replaced, replacing damaged ones atomically, and keeping those for manual
//! recovery.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::storage::heap::{HeapError, folder_of, is_replaced, numbered_beside, segments_beside, sync_folder};

/// Between the database's name and the number of a folder with damaged files.
const KEPT: &str = "-damaged-";
/// After the name of a new database that is complete, and only has to replace the old one.
const COMPLETE: &str = "-rebuilt";
/// A failing disk must not fill itself with copies. The oldest folder and the newest ones stay.
const MAX_KEPT_FOLDERS: usize = 3;

/// The files that SQLite has open. It would go on writing to one that was deleted or replaced, where no restart finds the commits.
#[derive(Debug)]
pub(crate) struct OpenFiles {
    inodes: Vec<(PathBuf, u64)>,
    folder_changed_at: Option<SystemTime>,
}

impl OpenFiles {
    pub(crate) fn of(database: &Path) -> Self {
        let paths = [database.to_owned(), sqlite::log_of(database)].into_iter();
        Self {
            inodes: paths.filter_map(|path| path.metadata().ok().map(|file| (path, file.ino()))).collect(),
            folder_changed_at: None,
        }
    }

    /// Whether a name in the folder may have changed since the last call.
    pub(crate) fn has_folder_changed(&mut self, database: &Path) -> bool {
        let changed_at = folder_of(database).metadata().and_then(|folder| folder.modified()).ok();
        std::mem::replace(&mut self.folder_changed_at, changed_at) != changed_at
    }

    pub(crate) fn replaced(&self) -> Option<&Path> {
        self.inodes.iter().find_map(|(path, inode)| is_replaced(path, *inode).then_some(path.as_path()))
    }
}

fn beside(database: &Path, suffix: &str) -> PathBuf {
    let mut path = database.as_os_str().to_owned();
    path.push(suffix);
    path.into()
}

fn remove_if_present(path: &Path) -> Result<(), HeapError> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(HeapError::io(path)),
    }
}

/// Creates the empty file in which a new database is built.
pub(crate) fn create_draft(database: &Path) -> Result<PathBuf, HeapError> {
    if !database.exists() {
        // Deleting everything is how an operator empties a node, and new files would be in the way.
        if !segments_beside(database).is_ok_and(|segments| !segments.is_empty()) {
            let advice = "the node's files were deleted while it ran; restart it, and it is refilled";
            return Err(HeapError::io(database)(io::Error::other(advice)));
        }
        service::files::create_private(database).map_err(HeapError::io(database))?;
    }
    let draft = beside(database, "-rebuilding");
    remove_if_present(&draft)?;
    let created = service::files::create_private(&draft)
        .and_then(|()| fs::set_permissions(&draft, database.metadata()?.permissions()));
    created.map_err(HeapError::io(&draft))?;
    Ok(draft)
}

/// Records durably that the draft replaces the database. [`finish_replacement`] does the rest, also after a crash.
pub(crate) fn commit_draft(database: &Path, draft: &Path) -> Result<(), HeapError> {
    fs::rename(draft, beside(database, COMPLETE)).map_err(HeapError::io(draft))?;
    sync_folder(database)
}

/// Puts a rebuilt database in place, if there is one. Nobody may have the database open.
pub(crate) fn finish_replacement(database: &Path) -> Result<(), HeapError> {
    let complete = beside(database, COMPLETE);
    if !complete.exists() {
        return Ok(());
    }
    // SQLite would apply the old database's log to the new one.
    remove_if_present(&sqlite::log_of(database))?;
    remove_if_present(&beside(database, "-shm"))?;
    sync_folder(database)?;
    fs::rename(&complete, database).map_err(HeapError::io(&complete))?;
    sync_folder(database)
}

/// Links the node's files into a new folder, and returns it. That needs no space until the node deletes its own names for them.
pub(crate) fn keep(database: &Path, segments: impl Iterator<Item = u64>) -> Result<PathBuf, HeapError> {
    let earlier = numbered_beside(database, KEPT)?;
    let number = earlier.last().map_or(1, |(number, _)| number + 1);
    let folder = beside(database, &format!("{KEPT}{number}"));
    DirBuilder::new().mode(0o700).create(&folder).map_err(HeapError::io(&folder))?;
    let inside = |file: &Path| folder.join(file.file_name().unwrap_or_default());
    let numbers: Vec<u64> = segments.collect();
    let segments = segments_beside(database)?.into_iter();
    let segments = segments.filter_map(|(number, path)| numbers.contains(&number).then_some(path));
    let files = segments.chain([database.to_owned(), sqlite::log_of(database)]);
    for file in files.filter(|file| file.exists()) {
        // Some file systems have no hard links.
        let copy = |_| fs::copy(&file, inside(&file)).and_then(|_| File::open(inside(&file))?.sync_all());
        fs::hard_link(&file, inside(&file)).or_else(copy).map_err(HeapError::io(&file))?;
    }
    sync_folder(&inside(database))?;
    for (_, surplus) in earlier.iter().skip(1).rev().skip(MAX_KEPT_FOLDERS - 2) {
        tracing::warn!(folder = ?surplus, "deleting older damaged files; {MAX_KEPT_FOLDERS} folders are kept");
        fs::remove_dir_all(surplus).map_err(HeapError::io(surplus))?;
    }
    Ok(folder)
}

/// The folders that [`keep`] has made and the operator has not deleted.
pub(crate) fn kept_folders(database: &Path) -> Vec<String> {
    let folders = numbered_beside(database, KEPT).unwrap_or_default().into_iter();
    folders.map(|(_, folder)| folder.display().to_string()).collect()
}

/// Whether the disk fails to read the database or SQLite's log. Nobody may have the database open.
pub(crate) fn has_read_error(database: &Path) -> bool {
    [database, &sqlite::log_of(database)].into_iter().any(|path| {
        path.is_file() && File::open(path).is_ok_and(|mut file| io::copy(&mut file, &mut io::sink()).is_err())
    })
}
