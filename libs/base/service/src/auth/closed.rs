//! Data that were served with `SECURE=1` stay closed when that setting is forgotten.
//!
//! A marker file beside the data remembers it. Only an explicit `SECURE=0` opens them.

use std::path::{Path, PathBuf};

use anyhow::{Context, bail};

use super::SecurityArgs;
use crate::files::{make_private_folder, write_private};

/// The extension that a marker adds to the name of its data file.
const EXTENSION: &str = "closed";
const MARKER_TEXT: &str = "These data were served with SECURE=1. While this file exists, only SECURE=0 opens them.\n";

/// Marks `data_file` as closed if keys are required, and rejects a start that would open it by mistake.
///
/// # Errors
/// The data are marked and `SECURE` is not set, or the marker cannot be written.
pub fn keep_closed(security: &SecurityArgs, data_file: &Path) -> anyhow::Result<()> {
    let marker = data_file.with_added_extension(EXTENSION);
    match (security.secure, marker.exists()) {
        (Some(true), false) => {
            let folder = marker.parent().filter(|folder| !folder.as_os_str().is_empty());
            let made = folder.map_or(Ok(()), make_private_folder);
            made.and_then(|()| write_private(&marker, MARKER_TEXT)).with_context(|| format!("cannot write {marker:?}"))
        }
        (None, true) => bail!(
            "SECURE is not set, but {marker:?} marks these data as closed; expected SECURE=1 with the installation's secret, \
             or SECURE=0 to open them to everybody"
        ),
        (Some(false), true) => {
            tracing::warn!(?data_file, "SECURE=0 disables authentication for data that required it");
            Ok(())
        }
        _ => Ok(()),
    }
}

/// A marker of [`keep_closed`] in this folder, if there is one.
#[must_use]
pub fn closed_marker_in(folder: &Path) -> Option<PathBuf> {
    let mut paths = std::fs::read_dir(folder).ok()?.flatten().map(|entry| entry.path());
    paths.find(|path| path.extension().is_some_and(|extension| extension == EXTENSION))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn closed_data_open_only_on_request() {
        let root = tempfile::tempdir().unwrap();
        let folder = root.path().join("new");
        let start = |secure| {
            let security = SecurityArgs { secure, ..SecurityArgs::default() };
            keep_closed(&security, &folder.join("a.db"))
        };
        start(None).unwrap();
        assert_eq!(closed_marker_in(&folder), None);
        start(Some(true)).unwrap();
        assert_eq!(closed_marker_in(&folder), Some(folder.join("a.db.closed")));
        start(Some(false)).unwrap();
        assert!(start(None).unwrap_err().to_string().contains("SECURE=0"));
        start(Some(true)).unwrap();
    }
}
