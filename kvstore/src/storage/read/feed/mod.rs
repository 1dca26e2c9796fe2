//! The change feed: recent changes in commit order, for watchers.
//!
//! It is kept in memory only. After a restart it starts at the commit found in the database. A watcher that asks for earlier changes learns
//! that they are lost. The same happens to a watcher that falls behind by more than the feed holds.
//!
//! Watchers fetch a change within milliseconds. Older changes serve only those that reconnect, and are kept compressed.

mod block;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use kv_api::FeedRun;
use parking_lot::Mutex;
use register::Key;
use register::message::AcceptedChange;
use service::memory::scaled;
use tokio::sync::{Semaphore, SemaphorePermit, watch};

use self::block::Block;
use crate::storage::database::rows::Stored;

/// Maximum changes kept: some ten seconds of full load, enough for a watcher to restart.
pub(crate) const MAX_FEED_CHANGES: usize = 65_536;
/// Maximum bytes kept, before compression.
pub(crate) const MAX_FEED_BYTES: usize = 32 * 1024 * 1024;
/// Changes older than this are kept only within [`OLD_FEED_BYTES`]. Otherwise a lightly loaded node would grow for hours.
const RECENT_FOR: Duration = Duration::from_secs(300);
/// Bytes kept whatever their age, before compression, so that a watcher of a quiet cluster can resume much later.
const OLD_FEED_BYTES: usize = 4 * 1024 * 1024;
/// A response ends early once its states exceed this many bytes.
const MAX_RESPONSE_BYTES: usize = 4 * 1024 * 1024;
/// Maximum watchers that may wait for a change at once. Every commit wakes all of them.
pub(crate) const MAX_WAITING: usize = 64;
/// Bytes an entry takes beside key and record.
const ENTRY_OVERHEAD_BYTES: usize = 48;
/// Changes are compressed after one to two of these periods.
const UNCOMPRESSED_FOR: Duration = Duration::from_secs(2);
/// Nothing is compressed after a period with more bytes than this. At that rate a change leaves the feed in about half a minute, and
/// compressing it would take a sixth of a busy node's instructions.
const BUSY_PERIOD_BYTES: usize = MAX_FEED_BYTES / 16;
/// A block ends once its changes have this many bytes. An append compresses one block at most, which bounds how long it holds up the
/// writer.
const BLOCK_BYTES: usize = 128 * 1024;

/// A range of consecutive changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FeedPage {
    /// The node's incarnation. Commit numbers are only comparable within one.
    pub incarnation: u64,
    /// The last commit covered: every change up to it is in this response or an earlier one.
    pub commit: u64,
    /// Changes after the requested commit are missing, because the feed no longer has them or never had them.
    pub lost: bool,
    /// Accepted states in the order of their commits.
    pub changes: Vec<AcceptedChange>,
}

/// The feed. Its mutex is held for memory operations only.
#[derive(Debug)]
pub(crate) struct Feed {
    buffer: Mutex<Buffer>,
    /// Signals new changes. The value is true once the node is stopping and nobody should wait.
    appended: watch::Sender<bool>,
    wait_permits: Semaphore,
}

#[derive(Debug)]
struct Buffer {
    /// The older changes.
    blocks: VecDeque<Block>,
    /// The changes after those.
    entries: VecDeque<(Key, Arc<Stored>)>,
    /// The totals of blocks and entries together.
    changes: usize,
    bytes: usize,
    /// Changes up to this commit are old enough for a block.
    old_commit: u64,
    /// When the current period began, and the last commit then.
    period: (Instant, u64),
    /// Bytes appended in the current period.
    period_bytes: usize,
    max_changes: usize,
    max_bytes: usize,
    incarnation: u64,
    run: FeedRun,
    /// Every change after this commit is in `blocks` or `entries`.
    complete_after: u64,
    /// The last commit.
    commit: u64,
}

impl Buffer {
    fn is_over_limits(&self, now: Instant) -> bool {
        let is_expired = |block: &Block| {
            now.duration_since(block.packed_at) > RECENT_FOR && self.bytes - block.bytes >= OLD_FEED_BYTES
        };
        self.changes > self.max_changes || self.bytes > self.max_bytes || self.blocks.front().is_some_and(is_expired)
    }

    /// Drops the oldest changes until the rest is within the limits.
    fn trim(&mut self, now: Instant) {
        while self.is_over_limits(now) {
            let (changes, bytes, last_commit) = if let Some(block) = self.blocks.pop_front() {
                (block.changes, block.bytes, block.last_commit)
            } else if let Some(entry) = self.entries.pop_front() {
                (1, weight(&entry), entry.1.commit)
            } else {
                return;
            };
            self.changes -= changes;
            self.bytes -= bytes;
            self.complete_after = last_commit;
        }
    }

    /// Moves the oldest entries into a block, if they are old enough.
    fn compress(&mut self, now: Instant) {
        if now.duration_since(self.period.0) >= UNCOMPRESSED_FOR {
            if std::mem::take(&mut self.period_bytes) <= BUSY_PERIOD_BYTES {
                self.old_commit = self.period.1;
            }
            self.period = (now, self.commit);
        }
        let (mut changes, mut bytes) = (Vec::new(), 0);
        for entry in &self.entries {
            if entry.1.commit > self.old_commit || bytes >= BLOCK_BYTES {
                break;
            }
            let Some(change) = change_of(entry) else { break };
            changes.push(change);
            bytes += weight(entry);
        }
        if !changes.is_empty()
            && let Some(block) = Block::pack(&changes, bytes, now)
        {
            self.entries.drain(..block.changes);
            self.blocks.push_back(block);
        }
    }

    /// The changes after a commit, in order. `None` stands for changes that cannot be read.
    fn changes_after(&self, commit: u64) -> impl Iterator<Item = Option<AcceptedChange>> {
        let first_block = self.blocks.partition_point(|block| block.last_commit <= commit);
        let unpacked = self.blocks.range(first_block..).flat_map(move |block| match block.unpack() {
            Some(changes) => changes.into_iter().filter(|change| change.commit > commit).map(Some).collect(),
            None => vec![None],
        });
        let first = self.entries.partition_point(|(_, stored)| stored.commit <= commit);
        unpacked.chain(self.entries.range(first..).filter_map(change_of).map(Some))
    }
}

impl Feed {
    /// A feed that starts after `commit`. With little memory it is shorter, but still holds one response.
    pub(crate) fn new(incarnation: u64, commit: u64) -> Self {
        let max_bytes = scaled(MAX_FEED_BYTES).max(MAX_RESPONSE_BYTES);
        Self::with_limits(incarnation, commit, max_bytes / (MAX_FEED_BYTES / MAX_FEED_CHANGES), max_bytes)
    }

    fn with_limits(incarnation: u64, commit: u64, max_changes: usize, max_bytes: usize) -> Self {
        let buffer = Buffer {
            blocks: VecDeque::new(),
            entries: VecDeque::new(),
            changes: 0,
            bytes: 0,
            old_commit: commit,
            period: (Instant::now(), commit),
            period_bytes: 0,
            max_changes,
            max_bytes,
            incarnation,
            run: new_run(commit),
            complete_after: commit,
            commit,
        };
        Self {
            buffer: Mutex::new(buffer),
            appended: watch::Sender::new(false),
            wait_permits: Semaphore::new(MAX_WAITING),
        }
    }

    /// Adds the states accepted up to `commit`, which is durable and visible to readers.
    pub(crate) fn append(&self, accepted: Vec<(Key, Arc<Stored>)>, commit: u64) {
        self.append_at(accepted, commit, Instant::now());
    }

    fn append_at(&self, accepted: Vec<(Key, Arc<Stored>)>, commit: u64, now: Instant) {
        // A commit of promises alone has nothing for those who wait.
        let has_changes = !accepted.is_empty();
        let mut buffer = self.buffer.lock();
        buffer.changes += accepted.len();
        let bytes: usize = accepted.iter().map(weight).sum();
        buffer.bytes += bytes;
        buffer.period_bytes += bytes;
        buffer.entries.extend(accepted);
        buffer.commit = commit;
        buffer.trim(now);
        buffer.compress(now);
        drop(buffer);
        self.appended.send_if_modified(|_| has_changes);
    }

    /// Starts again after `commit` of this incarnation.
    pub(crate) fn reset(&self, incarnation: u64, commit: u64) {
        let mut buffer = self.buffer.lock();
        buffer.blocks.clear();
        buffer.entries.clear();
        buffer.run = new_run(commit);
        (buffer.changes, buffer.bytes) = (0, 0);
        (buffer.old_commit, buffer.period.1) = (commit, commit);
        (buffer.incarnation, buffer.complete_after, buffer.commit) = (incarnation, commit, commit);
        drop(buffer);
        self.appended.send_modify(|_| ());
    }

    /// At most `limit` changes that were accepted after `after_commit` of this incarnation.
    pub(crate) fn page_after(&self, incarnation: u64, after_commit: u64, limit: usize) -> FeedPage {
        let buffer = self.buffer.lock();
        let lost =
            incarnation != buffer.incarnation || after_commit < buffer.complete_after || after_commit > buffer.commit;
        let mut page = FeedPage { incarnation: buffer.incarnation, commit: buffer.commit, lost, changes: Vec::new() };
        if lost {
            return page;
        }
        let mut bytes = 0;
        for change in buffer.changes_after(after_commit) {
            if page.changes.len() >= limit || bytes >= MAX_RESPONSE_BYTES {
                page.commit = page.changes.last().map_or(after_commit, |change| change.commit);
                break;
            }
            let Some(change) = change else {
                page.changes.clear();
                page.lost = true;
                break;
            };
            bytes += change.state.size_bytes();
            page.changes.push(change);
        }
        page
    }

    pub(crate) fn run(&self) -> FeedRun {
        self.buffer.lock().run
    }

    /// A permit to wait for changes, if one is free.
    pub(crate) fn wait_permit(&self) -> Option<SemaphorePermit<'_>> {
        self.wait_permits.try_acquire().ok()
    }

    /// Number of watchers that wait.
    #[cfg(test)]
    pub(crate) fn waiting(&self) -> usize {
        MAX_WAITING - self.wait_permits.available_permits()
    }

    /// A receiver that is notified of all further changes.
    pub(crate) fn subscribe(&self) -> watch::Receiver<bool> {
        self.appended.subscribe()
    }

    /// Wakes all watchers, although nothing was appended.
    pub(crate) fn wake(&self) {
        self.appended.send_modify(|_| ());
    }

    /// Ends all waits: the node is stopping.
    pub(crate) fn end_waits(&self) {
        self.appended.send_replace(true);
    }
}

fn new_run(began_after: u64) -> FeedRun {
    FeedRun { id: rand::random(), began_after }
}

/// Never `None` in the feed: only records with an accepted state are appended.
fn change_of((key, stored): &(Key, Arc<Stored>)) -> Option<AcceptedChange> {
    Some(AcceptedChange {
        commit: stored.commit,
        key: key.clone(),
        accepted: stored.record.accepted,
        state: stored.record.state.clone()?,
    })
}

fn weight((key, stored): &(Key, Arc<Stored>)) -> usize {
    ENTRY_OVERHEAD_BYTES + key.as_text().len() + stored.record.size_bytes()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use register::{Ballot, HlcTime, Lineage, Record, State};

    use super::*;

    fn entry(commit: u64, value_bytes: usize) -> (Key, Arc<Stored>) {
        let ballot = Ballot { time: HlcTime::from_bits(commit), incarnation: 1 };
        let state = State {
            value: Some("x".repeat(value_bytes).into()),
            version: ballot,
            fence: 0,
            expires_at_ms: None,
            lineage: Lineage::default(),
        };
        let mut record = Record::empty(Ballot::ZERO);
        (record.accepted, record.state) = (ballot, Some(state));
        (Key::data(&commit.to_string()), Arc::new(Stored::new(record, commit)))
    }

    proptest! {
        /// For every sequence of appends and every limit: a watcher that resumes where the last response ended gets every change once and in
        /// order, or learns that some are lost.
        #[test]
        fn no_change_is_missed_without_a_reported_gap(
            appends in proptest::collection::vec((0u64..4, 0u64..3, 0usize..400, 0u32..2), 1..60),
            polls in proptest::collection::vec((any::<bool>(), 1usize..5), 60),
            max_changes in 1usize..20,
            max_bytes in 500usize..6_000,
        ) {
            let feed = Feed::with_limits(1, 0, max_changes, max_bytes);
            let (mut commit, mut all) = (0, Vec::new());
            let (mut after, mut reported) = (0, Vec::new());
            let mut now = Instant::now();
            for ((accepted, promised, value_bytes, periods), (does_poll, limit)) in appends.into_iter().zip(polls) {
                let entries: Vec<_> = (1..=accepted).map(|n| entry(commit + n, value_bytes)).collect();
                all.extend(entries.iter().map(|(_, stored)| stored.commit));
                commit += accepted + promised;
                now += UNCOMPRESSED_FOR * periods;
                feed.append_at(entries, commit, now);
                let buffer = feed.buffer.lock();
                let in_blocks: usize = buffer.blocks.iter().map(|block| block.bytes).sum();
                let bytes = in_blocks + buffer.entries.iter().map(weight).sum::<usize>();
                prop_assert_eq!((buffer.bytes, buffer.changes), (bytes, buffer.changes_after(0).count()));
                prop_assert!(bytes <= max_bytes && buffer.changes <= max_changes);
                drop(buffer);
                if !does_poll {
                    continue;
                }
                let page = feed.page_after(1, after, limit);
                prop_assert!(page.changes.len() <= limit);
                if page.lost {
                    let missed = all.iter().filter(|commit| **commit > after).count();
                    prop_assert!(missed > 0 && page.changes.is_empty());
                    reported = all.clone();
                } else {
                    reported.extend(page.changes.iter().map(|change| change.commit));
                }
                after = page.commit;
                let expected: Vec<u64> = all.iter().copied().filter(|commit| *commit <= after).collect();
                prop_assert_eq!(&reported, &expected);
            }
        }
    }

    #[test]
    fn old_changes_release_their_records_and_are_read_as_before() {
        let feed = Feed::new(1, 0);
        let entries: Vec<_> = (1..=300).map(|commit| entry(commit, 1_000)).collect();
        let start = Instant::now();
        feed.append_at(entries.clone(), 300, start + UNCOMPRESSED_FOR);
        let pages =
            || [(0, 1_000), (7, 200), (299, 5), (300, 5)].map(|(after, limit)| feed.page_after(1, after, limit));
        let plain = pages();
        let still_held = || entries.iter().filter(|(_, stored)| Arc::strong_count(stored) > 1).count();
        assert_eq!((plain[0].changes.len(), still_held()), (300, 300));

        feed.append_at(Vec::new(), 300, start + 2 * UNCOMPRESSED_FOR);
        assert!((1..300).contains(&still_held()), "one block per append");
        assert_eq!(pages(), plain);
        for _ in 0..2 {
            feed.append_at(Vec::new(), 300, start + 2 * UNCOMPRESSED_FOR);
        }
        assert_eq!(still_held(), 0);
        assert_eq!(pages(), plain);

        feed.reset(2, 0);
        assert_eq!(feed.page_after(2, 0, 5).changes, []);
    }

    #[test]
    fn compression_waits_until_the_load_is_light() {
        let feed = Feed::new(1, 0);
        let mut now = Instant::now();
        for commit in 1..=4 {
            now += UNCOMPRESSED_FOR;
            feed.append_at(vec![entry(commit, BUSY_PERIOD_BYTES)], commit, now);
        }
        assert!(feed.buffer.lock().blocks.is_empty());
        for commit in 5..=8 {
            feed.append_at(vec![entry(commit, 1)], commit, now + UNCOMPRESSED_FOR);
        }
        assert_eq!(feed.buffer.lock().blocks.len(), 4);
    }

    #[test]
    fn a_response_ends_early_when_states_are_large() {
        let feed = Feed::new(1, 0);
        feed.append((1..=8).map(|commit| entry(commit, 1 << 20)).collect(), 9);
        let page = feed.page_after(1, 0, 100);
        assert_eq!((page.changes.len(), page.commit), (4, 4));
        assert_eq!(feed.page_after(1, 4, 100).commit, 9);
    }

    #[test]
    fn only_recent_changes_may_fill_the_feed() {
        let feed = Feed::new(1, 0);
        let mut now = Instant::now();
        for commit in 1..=8 {
            now += UNCOMPRESSED_FOR;
            feed.append_at(vec![entry(commit, OLD_FEED_BYTES / 4)], commit, now);
        }
        let oldest_position = || (0..=8).find(|after| !feed.page_after(1, *after, 1).lost);
        feed.append_at(Vec::new(), 8, now + RECENT_FOR / 2);
        assert_eq!(oldest_position(), Some(0));
        feed.append_at(Vec::new(), 8, now + 100 * RECENT_FOR);
        assert_eq!(oldest_position(), Some(4));
    }
}
