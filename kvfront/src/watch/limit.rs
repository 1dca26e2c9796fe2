//! The limit on concurrent watchers: `MAX_WATCHERS`, or fewer if the process may not open that many files.

use service::file_budget::FileBudget;

/// The limit in force. Its text is the error for one watcher too many.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum WatcherLimit {
    #[error("{0} clients are watching already; raise MAX_WATCHERS or use another kvfront")]
    Setting(usize),
    #[error("{0} clients are watching already; raise the limit on open files (ulimit -Hn) or use another kvfront")]
    OpenFiles(usize),
}

impl WatcherLimit {
    pub(crate) fn new(setting: usize, budget: FileBudget) -> Self {
        let (files, room) = (budget.limit, budget.for_streams());
        if setting <= room {
            return Self::Setting(setting);
        }
        tracing::warn!(
            "MAX_WATCHERS is {setting}, but the limit of {files} open files (ulimit -Hn) allows only {room}"
        );
        Self::OpenFiles(room)
    }

    pub(crate) fn get(self) -> usize {
        let (Self::Setting(max) | Self::OpenFiles(max)) = self;
        max
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn watchers_leave_files_for_other_requests() {
        for (limit, expected) in [
            (usize::MAX, WatcherLimit::Setting(10_000)),
            (12_048, WatcherLimit::Setting(10_000)),
            (12_047, WatcherLimit::OpenFiles(9_999)),
            (1_024, WatcherLimit::OpenFiles(512)),
        ] {
            assert_eq!(WatcherLimit::new(10_000, FileBudget { limit }), expected);
        }
    }
}
