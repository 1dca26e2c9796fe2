//! Distributes expired keys among the coordinators that poll for them. It uses no clock, and no I/O besides the index.
//!
//! - *Recent* expiries come first, the latest first, so that no backlog delays them. A key that was handed out is withheld for
//!   [`RETRY_AFTER`], and offered again if its value is still there.
//! - Older ones are the *backlog*. All coordinators share one cursor, which scans it in repeated passes and moves past keys that are not
//!   removed.
//! - Several nodes hold each key. Each reports the keys of its *own* partitions first, and the others only if they remain.

use std::collections::HashMap;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use register::Key;
use register::partition::partition_of_text;
use register::scan::Partitions;

use super::index::{ExpiryIndex, Position};

/// An expiry is recent for this long, in milliseconds.
const RECENT_MS: u64 = 2_000;
/// How long a key of another node's partition is left to that node, in milliseconds.
const GRACE_MS: u64 = 250;
/// The time that a coordinator has for a key. Then another one may get it.
const RETRY_AFTER: Duration = Duration::from_millis(400);
/// The pause after a pass that found as many keys as the one before. They are probably stuck.
const STUCK_PAUSE: Duration = Duration::from_secs(5);
/// Entries that one walk visits. This takes a few milliseconds.
const MAX_VISITED: usize = 4_096;

/// A coordinator's query for expired keys.
#[derive(Debug, Clone)]
pub(crate) struct ExpiredQuery {
    /// Its wall clock, in Unix milliseconds.
    pub now_ms: u64,
    /// The partitions that this node reports first.
    pub own: Partitions,
    /// At most this many keys.
    pub limit: usize,
}

/// The result of polling the index once.
#[derive(Debug)]
pub(super) struct PollResult {
    pub(super) keys: Vec<Key>,
    /// Until then only a new commit can add keys. `None` for never.
    pub(super) again_in: Option<Duration>,
}

/// The keys that coordinators are working on, and the cursor in the backlog.
#[derive(Debug, Default)]
pub(super) struct Distribution {
    /// The keys that were handed out within [`RETRY_AFTER`], and when.
    withheld: HashMap<Key, Instant>,
    pass: Pass,
}

/// The progress through the backlog.
#[derive(Debug, Default)]
struct Pass {
    /// The last entry visited. `None` between passes.
    cursor: Option<Position>,
    /// Whether it takes the keys of other nodes' partitions too.
    takes_all: bool,
    /// Keys handed out so far.
    count: usize,
    /// The counts of the last pass over own keys, and over all keys.
    last_own: usize,
    last_all: usize,
    not_before: Option<Instant>,
}

impl Distribution {
    /// Hands out the next keys.
    pub(super) fn poll(
        &mut self,
        index: &impl ExpiryIndex,
        query: &ExpiredQuery,
        now: Instant,
    ) -> rusqlite::Result<PollResult> {
        // Rule: a node hands an expired key to one coordinator, and to another only if its value is still there after 400 ms. Otherwise all
        // coordinators would do the same work, or none would take over from one that has failed.
        self.withheld.retain(|_, since| now < *since + RETRY_AFTER);
        let mut keys = Vec::new();
        // Rule: a node hands out the expiries of the last 2 s first, beginning with the latest, and a cursor goes through the older ones in
        // laps. Otherwise a backlog, or a key without a quorum, would hold up all other keys.
        let has_recent = self.take_recent(index, query, &mut keys)?;
        let backlog_in = self.take_backlog(index, query, now, &mut keys)?;
        self.withheld.extend(keys.iter().map(|key| (key.clone(), now)));
        let next_in = if has_recent {
            Some(Duration::ZERO)
        } else {
            let next_ms = index.next_after(query.now_ms)?;
            next_ms.map(|at_ms| Duration::from_millis(at_ms - query.now_ms))
        };
        let again_in = next_in.into_iter().chain(backlog_in).min();
        Ok(PollResult { keys, again_in })
    }

    /// Returns whether there is any recent expiry, taken or not.
    fn take_recent(
        &self,
        index: &impl ExpiryIndex,
        query: &ExpiredQuery,
        keys: &mut Vec<Key>,
    ) -> rusqlite::Result<bool> {
        let (mut others, mut visited) = (Vec::new(), 0);
        let end = Position::start_of(query.now_ms.saturating_add(1));
        let _ = index.walk(query.recent_from_ms(), &end, |at_ms, key| {
            visited += 1;
            // Rule: the first available node of a key's list reports the key's expiry at once, and the other nodes only after 250 ms.
            // Otherwise the homes would report the same key to different coordinators.
            if query.is_own(key) {
                keys.extend(self.unless_withheld(key));
            } else if query.now_ms - at_ms >= GRACE_MS && others.len() < query.limit {
                others.extend(self.unless_withheld(key));
            }
            stop_if(keys.len() >= query.limit || visited >= MAX_VISITED)
        })?;
        others.truncate(query.limit.saturating_sub(keys.len()));
        keys.append(&mut others);
        Ok(visited > 0)
    }

    /// Fills `keys` up from the backlog. Returns when to go on, or `None` if the backlog is empty.
    fn take_backlog(
        &mut self,
        index: &impl ExpiryIndex,
        query: &ExpiredQuery,
        now: Instant,
        keys: &mut Vec<Key>,
    ) -> rusqlite::Result<Option<Duration>> {
        if let Some(at) = self.pass.not_before.filter(|at| now < *at) {
            return Ok(Some(at - now));
        }
        if keys.len() >= query.limit {
            return Ok(Some(Duration::ZERO));
        }
        let start = Position::start_of(query.recent_from_ms());
        let (before, mut visited, mut cursor) = (keys.len(), 0, None);
        let _ = index.walk(0, self.pass.cursor.as_ref().unwrap_or(&start), |at_ms, key| {
            visited += 1;
            if self.pass.takes_all || query.is_own(key) {
                keys.extend(self.unless_withheld(key));
            }
            if keys.len() >= query.limit || visited >= MAX_VISITED {
                let key = key.to_owned();
                cursor = Some(Position { at_ms, key });
            }
            stop_if(cursor.is_some())
        })?;
        if visited == 0 && self.pass.cursor.is_none() {
            self.pass = Pass::default();
            return Ok(None);
        }
        self.pass.count += keys.len() - before;
        self.pass.cursor = cursor;
        Ok(Some(match self.pass.cursor {
            Some(_) => Duration::ZERO,
            None => self.pass.finish(query.limit, now),
        }))
    }

    fn unless_withheld(&self, key: &str) -> Option<Key> {
        if self.withheld.contains_key(key) {
            return None;
        }
        Key::from_text(key)
    }
}

impl Pass {
    /// Prepares the next pass, and returns the pause before it.
    fn finish(&mut self, few: usize, now: Instant) -> Duration {
        let count = std::mem::take(&mut self.count);
        let mut pause = RETRY_AFTER;
        if self.takes_all {
            if std::mem::replace(&mut self.last_all, count) == count {
                pause = STUCK_PAUSE;
            }
            self.takes_all = false;
        } else {
            // While own keys keep coming, the other nodes are busy with theirs too.
            self.takes_all = std::mem::replace(&mut self.last_own, count) == count || count <= few;
        }
        self.not_before = Some(now + pause);
        pause
    }
}

impl ExpiredQuery {
    fn recent_from_ms(&self) -> u64 {
        self.now_ms.saturating_sub(RECENT_MS)
    }

    fn is_own(&self, key: &str) -> bool {
        self.own.contains(partition_of_text(key))
    }
}

fn stop_if(is_done: bool) -> ControlFlow<()> {
    if is_done { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeSet, HashSet};

    use super::*;

    const NOW_MS: u64 = 1_000_000;
    const LIMIT: usize = 100;

    impl ExpiryIndex for BTreeSet<(u64, String)> {
        fn walk(
            &self,
            from_ms: u64,
            below: &Position,
            mut each: impl FnMut(u64, &str) -> ControlFlow<()>,
        ) -> rusqlite::Result<ControlFlow<()>> {
            let entries = self.range((from_ms, String::new())..(below.at_ms, below.key.clone()));
            Ok(entries.rev().try_for_each(|(at_ms, key)| each(*at_ms, key)))
        }

        fn next_after(&self, now_ms: u64) -> rusqlite::Result<Option<u64>> {
            Ok(self.iter().map(|(at_ms, _)| *at_ms).find(|at_ms| *at_ms > now_ms))
        }
    }

    /// A node whose values stay until the test removes them.
    struct Node {
        index: BTreeSet<(u64, String)>,
        own: Partitions,
        distribution: Distribution,
        started: Instant,
    }

    impl Node {
        /// The keys whose names begin with "other" are not in its own partitions.
        fn new(entries: impl IntoIterator<Item = (u64, impl AsRef<str>)>) -> Self {
            let entries = entries.into_iter();
            let index: BTreeSet<_> = entries.map(|(at_ms, name)| (at_ms, format!("d{}", name.as_ref()))).collect();
            let mut own = Partitions::default();
            for (_, key) in index.iter().filter(|(_, key)| !key.starts_with("dother")) {
                own.insert(partition_of_text(key));
            }
            Self { index, own, distribution: Distribution::default(), started: Instant::now() }
        }

        fn poll(&mut self, after_ms: u64) -> PollResult {
            let query = ExpiredQuery { now_ms: NOW_MS + after_ms, own: self.own.clone(), limit: LIMIT };
            let now = self.started + Duration::from_millis(after_ms);
            self.distribution.poll(&self.index, &query, now).unwrap()
        }

        fn names(&mut self, after_ms: u64) -> Vec<String> {
            self.poll(after_ms).keys.iter().map(|key| key.name().to_owned()).collect()
        }
    }

    #[test]
    fn a_key_goes_to_one_caller_and_again_if_it_stays() {
        let mut node = Node::new([(NOW_MS, "own"), (NOW_MS, "other")]);
        assert_eq!(node.names(0), ["own"]);
        assert!(node.names(GRACE_MS - 1).is_empty());
        assert_eq!(node.names(GRACE_MS), ["other"]);
        assert!(node.names(399).is_empty());
        assert_eq!(node.names(400), ["own"]);
    }

    #[test]
    fn nothing_is_polled_before_the_next_expiry() {
        let mut node = Node::new([(NOW_MS + 70_000, "later"), (NOW_MS + 90_000, "last")]);
        let poll = node.poll(0);
        assert_eq!((poll.keys, poll.again_in), (vec![], Some(Duration::from_secs(70))));
        node.index.clear();
        assert_eq!(node.poll(1).again_in, None);
    }

    #[test]
    fn keys_that_stay_delay_neither_later_nor_earlier_expiries() {
        let stuck = (0..2 * MAX_VISITED).map(|number| (5, format!("stuck{number}")));
        let mut node = Node::new(stuck.chain([(1, "oldest".to_owned()), (NOW_MS + 1, "fresh".to_owned())]));
        let mut seen: HashSet<_> = node.names(0).into_iter().collect();
        let mut names = node.names(1);
        assert_eq!(names[0], "fresh");
        while !names.is_empty() {
            assert!(names.len() <= LIMIT && names.into_iter().all(|name| seen.insert(name)));
            names = node.names(1);
        }
        assert_eq!(seen.len(), node.index.len(), "each key once in a lap");
    }

    #[test]
    fn the_backlog_of_other_nodes_comes_last_and_stuck_keys_come_seldom() {
        let mut node = Node::new([(1, "own"), (2, "other")]);
        for cycle_ms in [0, 800] {
            assert_eq!(node.names(cycle_ms), ["own"]);
            assert_eq!(node.names(cycle_ms + 400), ["other", "own"]);
        }
        let poll = node.poll(1_200);
        assert_eq!((poll.keys, poll.again_in), (vec![], Some(STUCK_PAUSE)));
        assert_eq!(node.names(6_200), ["own"]);
    }
}
