//! The response times of one node, and the failure detector that builds on them.

use super::window::Window;
use super::{SLOW_MS, SUSPECT_AFTER_MS};
use crate::mutants::Mutant;
use crate::paxos::message::Reply;

/// The time of a smaller exchange is that of round trip and sync.
const SMALL_BYTES: u64 = 8 << 10;
/// The time of a larger exchange shows the bandwidth.
const LARGE_BYTES: u64 = 64 << 10;
/// A link that takes this long for a megabyte is slow: about 25 Mbit/s.
const SLOW_MS_PER_MB: u64 = 300;
/// The slowest upload that is waited for: 2 Mbit/s on one connection. The kernel's buffers hide its progress.
const MIN_BYTES_PER_MS: u64 = 250;
/// The longest wait for an upload.
const MAX_UPLOAD_MS: u64 = 10_000;
/// The bytes of one batch of writes that are always admitted.
const MIN_BATCH_BYTES: u64 = 128 << 10;
/// The time that the transfer of such a batch should take. A write waits for the batch before its own, in each of two rounds.
const BATCH_MS: u64 = 350;
/// Writes that are older do not make a node lag. Otherwise it would stay so for as long as the cluster is idle.
const LAG_LASTS_MS: u64 = 5_000;

/// Whether a request waits for the node's disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// It does not wait for a commit.
    Read,
    /// It passes through the node's writer.
    Write,
}

impl Access {
    /// Whether the time of these replies is typical. A write that is rejected needs no sync.
    #[must_use]
    pub fn is_measured_by<'a>(self, mut replies: impl Iterator<Item = &'a Reply>) -> bool {
        self == Self::Read || replies.any(|reply| matches!(reply, Reply::Accepted { .. } | Reply::Promised(_)))
    }
}

/// The part that makes a node slow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bottleneck {
    /// Its commits are slow, or hang.
    Disk,
    /// Its round trips are long, or its bandwidth is low.
    Link,
}

/// The last three measurements. One outlier moves neither their median nor their minimum.
#[derive(Debug, Clone, Copy, Default)]
struct Recent(Option<[u64; 3]>);

impl Recent {
    fn record(&mut self, value: u64) {
        let [_, b, c] = self.0.unwrap_or_default();
        self.0 = Some([b, c, value]);
    }

    fn median(self) -> u64 {
        let [a, b, c] = self.0.unwrap_or_default();
        c.clamp(a.min(b), a.max(b))
    }

    fn min(self) -> u64 {
        let [a, b, c] = self.0.unwrap_or_default();
        a.min(b).min(c)
    }
}

/// A node's response times at one moment, for a [`Comparison`](super::Comparison). The arrays are indexed by [`Access`].
#[derive(Debug, Clone, Copy)]
pub struct Speed {
    pub(super) is_suspected: bool,
    pub(super) typical_ms: [u64; 2],
    pub(super) best_ms: [u64; 2],
}

/// What a coordinator has measured of one node. A new node is suspected.
#[derive(Debug, Clone)]
pub struct NodeTiming {
    /// By [`Access`].
    times: [Recent; 2],
    small_writes: Recent,
    ms_per_mb: Recent,
    written_at_ms: u64,
    /// It has not responded since a request failed or became overdue.
    is_silent: bool,
    /// It has completed no write since one became overdue.
    is_stalled: bool,
    batch_bytes: Window,
    /// The values of the running writes.
    admitted_bytes: u64,
}

impl Default for NodeTiming {
    fn default() -> Self {
        Self {
            times: Default::default(),
            small_writes: Recent::default(),
            ms_per_mb: Recent::default(),
            written_at_ms: 0,
            is_silent: true,
            is_stalled: false,
            batch_bytes: Window::new(MIN_BATCH_BYTES, MIN_BATCH_BYTES),
            admitted_bytes: 0,
        }
    }
}

impl NodeTiming {
    /// Records the time of an exchange that clients wait for. `bytes` counts both directions.
    pub fn measure(&mut self, access: Access, bytes: u64, took_ms: u64, now_ms: u64) {
        self.times[access as usize].record(took_ms);
        if access == Access::Write {
            self.written_at_ms = now_ms;
            if bytes < SMALL_BYTES {
                self.small_writes.record(took_ms);
            }
        }
    }

    /// Records the bandwidth of any exchange.
    pub fn measure_transfer(&mut self, access: Access, bytes: u64, took_ms: u64) {
        let sync_ms = self.slow_sync_ms().filter(|_| access == Access::Write);
        // A write may have waited for the previous commit too.
        let transfer_ms = took_ms.saturating_sub(2 * sync_ms.unwrap_or(0));
        if bytes >= LARGE_BYTES {
            self.ms_per_mb.record(transfer_ms.saturating_sub(SLOW_MS) * 1_000_000 / bytes);
        }
        if access == Access::Write && bytes >= SMALL_BYTES {
            self.batch_bytes.record(bytes, transfer_ms, BATCH_MS);
        }
    }

    /// The median of its last response times; none before the first.
    #[must_use]
    pub fn typical_ms(&self, access: Access) -> Option<u64> {
        let times = self.times[access as usize];
        times.0.map(|_| times.median())
    }

    /// The time that a request of this size gets for its upload, on top of any timeout.
    #[must_use]
    pub fn upload_ms(bytes: u64) -> u64 {
        (bytes / MIN_BYTES_PER_MS).min(MAX_UPLOAD_MS)
    }

    /// Rule: a node is suspected when its response takes three times its own usual time, and at least 250 ms. Otherwise, with a fixed
    /// limit, slow nodes would always be suspected, and repair would wait for them for ever.
    #[must_use]
    pub fn overdue_after_ms(&self, access: Access) -> u64 {
        if Mutant::SlowIsSuspected.is_active() {
            return SUSPECT_AFTER_MS;
        }
        let [read_ms, own_ms] = [Access::Read, access].map(|access| self.times[access as usize].median());
        (3 * read_ms.max(own_ms)).max(SUSPECT_AFTER_MS)
    }

    /// Records that a response is overdue. It may still arrive.
    pub fn overdue(&mut self, access: Access) {
        // Further writes to a hung disk say nothing new about the rest of the node.
        self.is_silent |= access == Access::Read || !self.is_stalled;
        self.is_stalled |= access == Access::Write;
    }

    /// Records that a response is no longer waited for.
    pub fn timed_out(&mut self, access: Access) {
        self.overdue(access);
        if access == Access::Write {
            self.batch_bytes.reset();
        }
    }

    /// Records a failure other than a timeout, such as a refused connection.
    pub const fn failed(&mut self) {
        self.is_silent = true;
    }

    /// Records a response to a batch of messages, or to a probe.
    pub fn responded(&mut self, access: Access) {
        self.is_silent = false;
        self.is_stalled &= !proves_writer(access);
    }

    /// Records that another call has passed through the node's writer, while no write is outstanding.
    pub const fn writer_responded(&mut self) {
        self.is_stalled = false;
    }

    /// Whether the node, or its disk, may be down.
    #[must_use]
    pub const fn is_suspected(&self) -> bool {
        self.is_silent || self.is_stalled
    }

    /// Whether it responds to reads, but not to writes.
    #[must_use]
    pub const fn is_disk_hung(&self) -> bool {
        self.is_stalled && !self.is_silent
    }

    /// What makes it slow, if it responds and is slow.
    #[must_use]
    pub fn bottleneck(&self) -> Option<Bottleneck> {
        if self.is_silent {
            None
        } else if self.is_stalled || self.slow_sync_ms().is_some() {
            Some(Bottleneck::Disk)
        } else {
            let is_slow = self.times[Access::Read as usize].min() >= SLOW_MS || self.ms_per_mb.min() >= SLOW_MS_PER_MB;
            is_slow.then_some(Bottleneck::Link)
        }
    }

    /// The time of small writes, if the link cannot explain it.
    fn slow_sync_ms(&self) -> Option<u64> {
        let (write_ms, read_ms) = (self.small_writes.min(), self.times[Access::Read as usize].median());
        (write_ms >= SLOW_MS + 2 * read_ms).then_some(write_ms)
    }

    /// Its response times, by the clock that [`Self::measure`] gets.
    #[must_use]
    pub fn speed(&self, now_ms: u64) -> Speed {
        let [reads, writes] = self.times;
        let is_recent = now_ms < self.written_at_ms + LAG_LASTS_MS;
        Speed {
            is_suspected: self.is_suspected(),
            typical_ms: [reads.median(), writes.median()],
            best_ms: [reads.min(), if is_recent { writes.min() } else { 0 }],
        }
    }

    /// Rule: a write starts only if the link to the node can carry it, and the writes before it, within 0.7 s: the batch under way and the
    /// next. Otherwise all writes would use the link and time out, and their retries would keep it that way.
    #[must_use]
    pub fn has_room(&self) -> bool {
        self.admitted_bytes < 2 * self.batch_bytes.size() || Mutant::EveryWriteAdmitted.is_active()
    }

    /// Counts the value of a write that starts.
    pub const fn admit(&mut self, bytes: u64) {
        self.admitted_bytes += bytes;
    }

    /// Undoes [`Self::admit`] when that write ends.
    pub const fn release(&mut self, bytes: u64) {
        self.admitted_bytes -= bytes;
    }

    /// Rule: a node records the other nodes' commit numbers at an interval of 20 times its sync time, within 2 to 10 s. Otherwise, on a
    /// slow disk, the syncs of these records would delay clients.
    #[must_use]
    pub fn progress_every_ms(&self) -> u64 {
        let sync_ms = self.slow_sync_ms().filter(|_| !Mutant::ProgressAtFixedRate.is_active());
        (20 * sync_ms.unwrap_or(0)).clamp(2_000, 10_000)
    }
}

/// Rule: only a response from the node's writer clears a suspicion that a write caused. Otherwise a read or a probe would clear the
/// suspicion of a node whose disk hangs, because such a node still serves both.
fn proves_writer(access: Access) -> bool {
    access == Access::Write || Mutant::ProbeClearsHungDisk.is_active()
}
