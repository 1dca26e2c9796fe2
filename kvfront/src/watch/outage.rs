//! Tracks for how long this kvfront has had no quorum, on either engine.
//!
//! Rule: after 1 s without a quorum for most keys, a kvfront rejects new watches, and after 4 s it ends the open ones. Otherwise its
//! heartbeats would keep clients from failing over, while they miss the changes that other kvfronts still make.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// New watches are rejected after this long, which is before `/ready` fails.
pub(super) const REJECT_AFTER: Duration = Duration::from_secs(1);
/// Streams end after this long. An election in etcd takes less, and with the time to notice an outage it stays below one heartbeat.
pub(super) const END_AFTER: Duration = Duration::from_secs(4);

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Outage {
    since: Mutex<Option<Instant>>,
}

impl Outage {
    /// Records the result of a check, and returns for how long all checks have failed.
    pub(super) fn record(&self, has_quorum: bool) -> Duration {
        let mut since = self.since.lock();
        *since = (!has_quorum).then(|| since.unwrap_or_else(Instant::now));
        since.map_or(Duration::ZERO, |since| since.elapsed())
    }
}
