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
        Self { limit: limit.unwrap_or(usize::MAX) }
    }

    fn kept(self) -> usize {
        KEPT_MAX.min(self.limit / 3)
    }

    /// The descriptors that incoming connections may use.
    fn for_connections(self) -> usize {
        self.limit - self.kept()
    }

    /// Whether a port with so many `open` connections may serve this new one. A few are always served, so that own files or another
    /// port cannot lock its clients out.
    #[must_use]
    pub fn admits(self, connection: &impl AsRawFd, open: usize) -> bool {
        is_below(connection, self.for_connections()) || open < self.kept() / 8
    }

    /// Whether a connection that is not served may stay for one request. Those of all ports take at most half of the kept descriptors.
    pub(crate) fn tolerates(self, connection: &impl AsRawFd) -> bool {
        is_below(connection, self.limit - self.kept() / 2)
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

fn is_below(connection: &impl AsRawFd, bound: usize) -> bool {
    usize::try_from(connection.as_raw_fd()).is_ok_and(|number| number < bound)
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
            assert_eq!((files.for_connections(), files.for_streams(), files.for_proxy(4_096)), expected);
        }
    }

    #[test]
    fn the_highest_descriptors_go_only_to_a_ports_first_connections() {
        let files = FileBudget { limit: 1_024 };
        for (number, open, expected) in
            [(682, 600, (true, true)), (683, 600, (false, true)), (854, 600, (false, false)), (854, 41, (true, false))]
        {
            assert_eq!((files.admits(&number, open), files.tolerates(&number)), expected);
        }
    }
}
