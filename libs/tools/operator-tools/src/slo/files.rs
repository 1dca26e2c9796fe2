//! The files of a rotated log, as `access.log*` names them.

use std::collections::HashSet;

use crate::screen;

/// All named files, each once, the most recently changed last. A pipe counts as the newest.
pub(super) fn oldest_first(mut names: Vec<String>) -> Vec<String> {
    let mut seen = HashSet::new();
    names.retain(|name| {
        let is_new = seen.insert(std::fs::canonicalize(name).unwrap_or_else(|_| name.into()));
        if !is_new {
            screen::complain(&format!("slo: {name} is named again, and is read only once"));
        }
        is_new
    });
    // Copies may all have the same time. A shell then lists the current log first.
    names.reverse();
    names.sort_by_key(|name| {
        let file = std::fs::metadata(name).ok().filter(std::fs::Metadata::is_file);
        let changed = file.and_then(|file| file.modified().ok());
        (changed.is_none(), changed)
    });
    names
}
