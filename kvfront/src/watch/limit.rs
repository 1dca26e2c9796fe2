//! The limit on concurrent watchers: `MAX_WATCHERS`, or fewer if the process may not open that many files.

/// Open files that watchers leave to other requests and to the connections to the nodes; at most half of all.
const RESERVED_FILES: usize = 2_048;

/// The limit in force. Its text is the error for one watcher too many.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum WatcherLimit {
    #[error("{0} clients are watching already; raise MAX_WATCHERS or use another kvfront")]
    Setting(usize),
    #[error("{0} clients are watching already; raise the limit on open files (ulimit -Hn) or use another kvfront")]
    OpenFiles(usize),
}

impl WatcherLimit {
    /// `open_files` is `None` if they are unlimited.
    pub(crate) fn new(setting: usize, open_files: Option<u64>) -> Self {
        let files = open_files
            .and_then(|files| usize::try_from(files).ok())
            .unwrap_or(usize::MAX);
        let room = files - RESERVED_FILES.min(files / 2);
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
    use super::WatcherLimit;

    #[test]
    fn watchers_leave_files_for_other_requests() {
        for (files, expected) in [
            (None, WatcherLimit::Setting(10_000)),
            (Some(12_048), WatcherLimit::Setting(10_000)),
            (Some(12_047), WatcherLimit::OpenFiles(9_999)),
            (Some(1_024), WatcherLimit::OpenFiles(512)),
        ] {
            assert_eq!(WatcherLimit::new(10_000, files), expected);
        }
    }
}
