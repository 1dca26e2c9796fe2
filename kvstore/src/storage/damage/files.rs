//! Replacing a damaged database atomically, and keeping its files for a rescue.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use crate::storage::heap::{HeapError, numbered_beside, segments_beside, sync_folder};

/// Between the database's name and the number of a folder with damaged files.
const KEPT: &str = "-damaged-";
/// After the name of a new database that is complete, and only has to replace the old one.
const COMPLETE: &str = "-rebuilt";
/// A failing disk must not fill itself with copies. The oldest folder and the newest ones stay.
const MAX_KEPT_FOLDERS: usize = 3;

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
pub(super) fn create_draft(database: &Path) -> Result<PathBuf, HeapError> {
    let draft = beside(database, "-rebuilding");
    remove_if_present(&draft)?;
    let created = service::files::create_private(&draft)
        .and_then(|()| fs::set_permissions(&draft, database.metadata()?.permissions()));
    created.map_err(HeapError::io(&draft))?;
    Ok(draft)
}

/// Decides durably that the draft replaces the database. [`finish_replacement`] does the rest, also after a crash.
pub(super) fn commit_draft(database: &Path, draft: &Path) -> Result<(), HeapError> {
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
pub(super) fn keep(database: &Path, segments: impl Iterator<Item = u64>) -> Result<PathBuf, HeapError> {
    let earlier = numbered_beside(database, KEPT)?;
    let number = earlier.last().map_or(1, |(number, _)| number + 1);
    let folder = beside(database, &format!("{KEPT}{number}"));
    DirBuilder::new()
        .mode(0o700)
        .create(&folder)
        .map_err(HeapError::io(&folder))?;
    let inside = |file: &Path| folder.join(file.file_name().unwrap_or_default());
    let numbers: Vec<u64> = segments.collect();
    let segments = segments_beside(database)?.into_iter();
    let segments = segments.filter_map(|(number, path)| numbers.contains(&number).then_some(path));
    let files = segments.chain([database.to_owned(), sqlite::log_of(database)]);
    for file in files.filter(|file| file.exists()) {
        // Some file systems have no hard links.
        let copy = |_| fs::copy(&file, inside(&file)).and_then(|_| File::open(inside(&file))?.sync_all());
        fs::hard_link(&file, inside(&file))
            .or_else(copy)
            .map_err(HeapError::io(&file))?;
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
