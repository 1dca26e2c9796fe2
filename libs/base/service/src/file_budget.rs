//! Divides the limit on open files between incoming connections and everything else.
//!
//! The highest descriptors are kept for the process's own peers and files. The kernel always assigns the lowest free descriptor, so a
//! connection's number shows whether all below are in use. That covers all ports of a process and its open files, without counting them.

use std::os::fd::AsRawFd;

use crate::files::raise_limit;

/// The most descriptors that are kept. Below three times as many, it is a third.
const KEPT_MAX: usize = 1_024;

/// The limit on open files of this process.
#[derive(Debug, Clone, Copy)]
pub struct FileBudget {
    /// `usize::MAX` if there is none.
    pub limit: usize,
}

impl FileBudget {
    /// Raises the limit as far as allowed.
    #[must_use]
    pub fn of_process() -> Self {
        let limit = raise_limit().and_then(|limit| usize::try_from(limit).ok());
        Self {
            limit: limit.unwrap_or(usize::MAX),
        }
    }

    fn kept(self) -> usize {
        KEPT_MAX.min(self.limit / 3)
    }

    /// The descriptors that incoming connections may use.
    fn for_connections(self) -> usize {
        self.limit - self.kept()
    }

    /// Whether this accepted connection leaves the kept descriptors free.
    #[must_use]
    pub fn has_room_for(self, connection: &impl AsRawFd) -> bool {
        usize::try_from(connection.as_raw_fd()).is_ok_and(|number| number < self.for_connections())
    }

    /// The connections that a port serves in any case, so that own files or another port cannot lock its clients out.
    pub(crate) fn assured(self) -> usize {
        self.kept() / 8
    }

    /// The connections that a port accepts beyond its limit, for a health check or a rejection.
    pub(crate) fn surplus(self) -> usize {
        (self.kept() / 4).max(1)
    }

    /// The most streams that leave connections for other requests: half of all files, or all but 2,048.
    #[must_use]
    pub fn for_streams(self) -> usize {
        self.limit - (2 * KEPT_MAX).min(self.limit / 2)
    }

    /// The most connections of a proxy, if up to so many `requests` each need a second one.
    #[must_use]
    pub fn for_proxy(self, requests: usize) -> usize {
        self.for_connections() - requests.min(self.for_connections() / 2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_buys_what_the_manual_says() {
        for (limit, expected) in [
            (256, (171, 128, 86)),
            (1_024, (683, 512, 342)),
            (4_096, (3_072, 2_048, 1_536)),
            (21_504, (20_480, 19_456, 16_384)),
        ] {
            let files = FileBudget { limit };
            assert_eq!(
                (files.for_connections(), files.for_streams(), files.for_proxy(4_096)),
                expected
            );
            assert!(2 * (files.assured() + files.surplus()) < files.kept(), "two ports");
        }
    }
}
