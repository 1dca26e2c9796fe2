//! One stream: takes from the tails, merges, and sends at the pace of its reader.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};
use register::message::{AcceptedChange, ChangesReply, Held, List, PageReply};
use register::proposer::Outcome;
use register::{HlcTime, Key, Standing};
use tokio::sync::watch;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until};

use super::feeds::Feeds;
use super::merger::Merger;
use super::position::{Cursor, Position};
use super::sink::Sink;
use super::tail::{RANGE_LIMIT, TailRead, is_whole};
use crate::front::{Front, KeyCommand};
use crate::transport::changes::{ChangesClient, FeedRange};

/// Something is sent at least this often, so that both sides know that the other is there, and where to resume.
pub(crate) const HEARTBEAT_EVERY: Duration = Duration::from_secs(10);
/// Keys that one watcher settles at a time.
const MAX_SETTLES: usize = 8;
/// Records asked for at once when a hole is filled.
const PAGE_RECORDS: u32 = 512;
/// The pause before a node is asked again after a request failed or brought nothing new.
const ASK_AGAIN_AFTER: Duration = Duration::from_millis(300);
/// How long a watcher waits to hear of the nodes that have the last changes of an earlier ring.
const OLD_FEEDS_TIMEOUT: Duration = Duration::from_secs(5);

/// Why continuity is lost.
#[derive(Debug, Clone, Copy)]
enum Gap {
    Forgotten,
    Undecided,
    RingChanged,
}

impl Gap {
    /// For the metrics.
    fn cause(self) -> &'static str {
        match self {
            Self::Forgotten => "forgotten",
            Self::Undecided => "undecided",
            Self::RingChanged => "ring",
        }
    }

    /// For the reader.
    fn reason(self) -> &'static str {
        match self {
            Self::Forgotten => "too many nodes no longer have the changes after this position",
            Self::Undecided => "more changes are undecided than can be kept",
            Self::RingChanged => {
                "the ring has changed, and too few of its former nodes can tell the changes after this position"
            }
        }
    }
}

/// What a job beside the stream came back with.
enum JobResult {
    /// A stretch of a node's feed from before what its tail keeps.
    Fetched {
        node: usize,
        asked: Instant,
        reply: Result<ChangesReply, String>,
    },
    /// A page of what a node holds.
    Listed {
        node: usize,
        /// Which hole it is for.
        hole: u64,
        page: Result<PageReply, String>,
    },
    /// A key was read, and these nodes said what they hold of it.
    Settled {
        key: Key,
        begun_ms: u64,
        answers: Option<Vec<(usize, Held)>>,
    },
}

/// One node as a watcher takes from it.
#[derive(Debug, Default)]
struct Source {
    /// The node itself is being asked for its feed.
    fetching: bool,
    /// Not asked before this time.
    not_before: Option<Instant>,
    /// Counts holes: answers for an earlier one are of no use.
    hole: u64,
}

/// See the [module](self).
pub(super) struct Watcher {
    feeds: Arc<Feeds>,
    /// The feeds under the newest ring document.
    newest: watch::Receiver<Arc<Feeds>>,
    /// When it began to take from `feeds`.
    entered: Instant,
    /// What the watched keys begin with, their space included.
    prefix: Key,
    merger: Merger,
    sources: Vec<Source>,
    jobs: FuturesUnordered<BoxFuture<'static, JobResult>>,
    settling: usize,
    /// When a node with a new incarnation is listed to fill a hole, records accepted before this time are ignored.
    since: HlcTime,
    moved: watch::Receiver<()>,
    sink: Sink,
    last_sent: Instant,
}

impl Watcher {
    pub(super) fn new(mut newest: watch::Receiver<Arc<Feeds>>, prefix: Key, position: &Position, sink: Sink) -> Self {
        let feeds = Arc::clone(&newest.borrow_and_update());
        let nodes = feeds.tails.len();
        Self {
            newest,
            entered: Instant::now(),
            prefix,
            merger: Merger::new(feeds.ring.clone(), position),
            sources: (0..nodes).map(|_| Source::default()).collect(),
            jobs: FuturesUnordered::new(),
            settling: 0,
            since: position.newest,
            moved: feeds.moved.subscribe(),
            sink,
            last_sent: Instant::now(),
            feeds,
        }
    }

    /// Sends events until the reader or the service has gone.
    pub(super) async fn run(mut self) {
        let stop = self.feeds.stop.clone();
        let closed = self.sink.closed();
        tokio::select! {
            () = stop.stopped() => return,
            () = closed => {}
            () = self.go_on() => {}
        }
        if self.sink.is_stuck() {
            self.feeds.front.metrics.watcher_dropped();
        }
    }

    async fn go_on(&mut self) {
        if !self.send_position().await {
            return;
        }
        loop {
            self.moved.mark_unchanged();
            let mut more = false;
            for node in 0..self.sources.len() {
                more |= self.take_from(node);
            }
            // Only after the old tails are empty: those of leaving nodes are all that is left of their feeds.
            if !more && !Arc::ptr_eq(&self.feeds, &self.newest.borrow()) {
                self.move_on();
                more = true;
            }
            if self.merger.is_overfull() {
                self.gap(Gap::Undecided);
            }
            let is_readable =
                |node: usize| self.entered.elapsed() < OLD_FEEDS_TIMEOUT || self.feeds.tails[node].end().is_some();
            if self.merger.is_cut_off(is_readable) {
                self.gap(Gap::RingChanged);
            }
            self.begin_settling();
            if !self.deliver().await {
                return;
            }
            if self.last_sent.elapsed() >= HEARTBEAT_EVERY && !self.send_position().await {
                return;
            }
            if more {
                yield_now().await;
            } else {
                self.wait().await;
            }
        }
    }

    /// Goes on under the newest ring document. The jobs of the old one end, because the nodes reject them.
    fn move_on(&mut self) {
        self.feeds = Arc::clone(&self.newest.borrow_and_update());
        (self.moved, self.entered) = (self.feeds.moved.subscribe(), Instant::now());
        (self.jobs, self.settling) = (FuturesUnordered::new(), 0);
        self.sources = self.feeds.tails.iter().map(|_| Source::default()).collect();
        let (now_ms, ring) = (self.now_ms(), &self.feeds.front.ring);
        let preference_of = |key: &Key| Arc::clone(ring.preference(key));
        self.merger.move_to(now_ms, self.feeds.ring.clone(), preference_of);
        if self.merger.has_too_many_holes() {
            return self.gap(Gap::Forgotten);
        }
        for node in 0..self.sources.len() {
            if self.merger.has_open_hole(node) {
                self.list(node, None, Duration::ZERO);
            }
        }
    }

    /// Waits for whatever comes first.
    async fn wait(&mut self) {
        let wake = self.merger.next_wake_ms().filter(|_| self.settling < MAX_SETTLES);
        let wake = wake.map(|at_ms| self.feeds.started + Duration::from_millis(at_ms));
        let asked_again = self.sources.iter().filter_map(|source| source.not_before).min();
        let until = [wake, asked_again].into_iter().flatten().min();
        let until = until.map_or(self.last_sent + HEARTBEAT_EVERY, |at| {
            at.min(self.last_sent + HEARTBEAT_EVERY)
        });
        let done = tokio::select! {
            Some(done) = self.jobs.next() => Some(done),
            _ = self.moved.changed() => None,
            Ok(()) = self.newest.changed() => None,
            () = sleep_until(until) => None,
        };
        if let Some(done) = done {
            self.done(done);
        }
    }

    /// Delivers what can be delivered now; false when the reader has gone.
    async fn deliver(&mut self) -> bool {
        while let Some(delivery) = self.merger.next(self.now_ms()) {
            let AcceptedChange { key, state, .. } = &*delivery.change;
            self.sink
                .change(key, state, delivery.conflated, &self.merger.position());
            if self.sink.is_full() {
                if !self.send().await {
                    return false;
                }
                // Otherwise a burst, such as a mass expiry, keeps clients' requests from this thread until all of it is sent.
                yield_now().await;
            }
        }
        !self.sink.has_events() || self.send().await
    }

    /// Sends a sign of life.
    async fn send_position(&mut self) -> bool {
        self.sink.position(&self.merger.position());
        self.send().await
    }

    async fn send(&mut self) -> bool {
        self.last_sent = Instant::now();
        self.sink.send().await
    }

    /// Takes in what a node's tail has; true when there is more.
    fn take_from(&mut self, node: usize) -> bool {
        if self.sources[node].fetching {
            return false;
        }
        if let Some(at) = self.sources[node].not_before {
            if Instant::now() < at {
                return false;
            }
            self.sources[node].not_before = None;
        }
        let limit = usize::try_from(RANGE_LIMIT).unwrap_or(usize::MAX);
        match self.feeds.tails[node].after(self.merger.cursor(node), limit) {
            TailRead::Changes {
                changes,
                cursor,
                as_of,
                more,
            } => {
                self.take_in(node, &changes, cursor, as_of.filter(|_| !more));
                more
            }
            TailRead::NotKept => {
                self.fetch(node);
                false
            }
            TailRead::OtherIncarnation(cursor) => {
                self.lost(node, cursor);
                false
            }
            TailRead::Unknown => false,
        }
    }

    fn take_in(&mut self, node: usize, changes: &[Arc<AcceptedChange>], cursor: Cursor, as_of: Option<Instant>) {
        let now_ms = self.now_ms();
        for change in changes {
            if self.is_watched(&change.key) {
                let preference = self.feeds.front.ring.preference(&change.key);
                self.merger.show(now_ms, node, change, preference);
            }
        }
        let as_of_ms = as_of.map(|as_of| self.feeds.ms_of(as_of));
        self.merger.reached(node, cursor, as_of_ms);
    }

    /// Asks the node itself for what its tail does not keep.
    fn fetch(&mut self, node: usize) {
        let Some(cursor) = self.merger.cursor(node) else { return };
        self.sources[node].fetching = true;
        let front = Arc::clone(&self.feeds.front);
        self.jobs.push(Box::pin(async move {
            let asked = Instant::now();
            let range = FeedRange {
                incarnation: cursor.incarnation,
                after_commit: cursor.commit,
                limit: RANGE_LIMIT,
                wait: Duration::ZERO,
            };
            let reply = ChangesClient::default().ask(&front.transport, node, range).await;
            JobResult::Fetched { node, asked, reply }
        }));
    }

    fn done(&mut self, done: JobResult) {
        match done {
            JobResult::Fetched { node, asked, reply } => {
                self.sources[node].fetching = false;
                self.fetched(node, asked, reply);
            }
            JobResult::Listed { node, hole, page } if hole == self.sources[node].hole => self.listed(node, page),
            JobResult::Listed { .. } => {}
            JobResult::Settled { key, begun_ms, answers } => {
                self.settling -= 1;
                self.merger.settled(self.now_ms(), begun_ms, &key, answers.as_deref());
            }
        }
    }

    fn fetched(&mut self, node: usize, asked: Instant, reply: Result<ChangesReply, String>) {
        let before = self.merger.cursor(node);
        match reply {
            Ok(reply) if reply.standing == Standing::Voting => {
                let cursor = Cursor {
                    incarnation: reply.incarnation,
                    commit: reply.commit,
                };
                if reply.lost {
                    return self.lost(node, cursor);
                }
                let as_of = is_whole(&reply).then_some(asked);
                let changes: Vec<_> = reply.changes.into_iter().map(Arc::new).collect();
                self.take_in(node, &changes, cursor, as_of);
                if before == Some(cursor) {
                    // This watcher is ahead of the tail. Wait for the tail to catch up.
                    self.sources[node].not_before = Some(Instant::now() + ASK_AGAIN_AFTER);
                }
            }
            // The node is away or does not vote. Later it either serves its feed again or reports that changes are lost.
            _ => self.sources[node].not_before = Some(Instant::now() + ASK_AGAIN_AFTER),
        }
    }

    /// Handles a node that no longer has the changes after our cursor. Every chosen change is on a quorum, so other nodes still have it,
    /// unless too many have lost it.
    fn lost(&mut self, node: usize, cursor: Cursor) {
        // Our clock has merged the clock in the node's answer, and none of the node's ballots is ahead of that. So this bounds the hole.
        let until = self.feeds.front.clocks.tick();
        self.merger.lost(node, cursor, until);
        self.sources[node].hole += 1;
        if self.merger.has_too_many_holes() {
            self.gap(Gap::Forgotten);
        } else if self.merger.has_open_hole(node) {
            tracing::debug!(node, "a node's feed has a hole for a watcher; listing what it holds");
            self.list(node, None, Duration::ZERO);
        }
    }

    /// Fills a hole by listing the node's records. Otherwise this hole and one in another feed could together hide a change.
    fn list(&mut self, node: usize, after: Option<String>, pause: Duration) {
        let front = Arc::clone(&self.feeds.front);
        let prefix = self.prefix.as_text().to_owned();
        let hole = self.sources[node].hole;
        self.jobs.push(Box::pin(async move {
            tokio::time::sleep(pause).await;
            let list = List::Keys {
                prefix,
                after: after.clone(),
                reverse: false,
            };
            let page = front.transport.page(node, list, PAGE_RECORDS).await;
            let page = page.map_err(|e| e.reason).and_then(|page| match page.standing {
                Standing::Voting => Ok(page),
                _ => Err("the node does not vote".to_owned()),
            });
            match page {
                Ok(page) => JobResult::Listed {
                    node,
                    hole,
                    page: Ok(page),
                },
                // The retry continues from the same key.
                Err(_) => JobResult::Listed {
                    node,
                    hole,
                    page: Err(after.unwrap_or_default()),
                },
            }
        }));
    }

    fn listed(&mut self, node: usize, page: Result<PageReply, String>) {
        let page = match page {
            Ok(page) => page,
            Err(after) => {
                let after = (!after.is_empty()).then_some(after);
                return self.list(node, after, ASK_AGAIN_AFTER);
            }
        };
        let now_ms = self.now_ms();
        let before_hole = self.merger.before_hole(node);
        for record in &page.records {
            let Some(state) = &record.held.state else { continue };
            let in_hole = match before_hole {
                Some(cursor) if cursor.incarnation == page.incarnation => record.commit > cursor.commit,
                _ => record.held.accepted.time >= self.since,
            };
            if in_hole {
                let change = AcceptedChange {
                    commit: record.commit,
                    key: record.key.clone(),
                    accepted: record.held.accepted,
                    state: state.clone(),
                };
                let preference = self.feeds.front.ring.preference(&record.key);
                self.merger.holds(now_ms, node, &Arc::new(change), preference);
            }
        }
        match page.records.last() {
            Some(last) if !page.end => self.list(node, Some(last.key.as_text().to_owned()), Duration::ZERO),
            _ => self.merger.hole_filled(node, now_ms),
        }
    }

    fn begin_settling(&mut self) {
        let now_ms = self.now_ms();
        let room = MAX_SETTLES - self.settling;
        for (key, _) in self.merger.due(now_ms, room) {
            self.settling += 1;
            let front = Arc::clone(&self.feeds.front);
            self.jobs.push(Box::pin(async move {
                let answers = settle(&front, &key).await;
                JobResult::Settled {
                    key,
                    begun_ms: now_ms,
                    answers,
                }
            }));
        }
    }

    /// Tells that continuity is lost, and goes on from now.
    fn gap(&mut self, gap: Gap) {
        self.since = self.feeds.front.clocks.tick();
        let cursors: Vec<Option<Cursor>> = (0..self.sources.len()).map(|node| self.feeds.end(node)).collect();
        for source in &mut self.sources {
            source.hole += 1;
        }
        self.merger.break_off(&cursors);
        self.sink.gap(gap.cause(), gap.reason(), &self.merger.position());
    }

    fn is_watched(&self, key: &Key) -> bool {
        key.as_text().starts_with(self.prefix.as_text())
    }

    fn now_ms(&self) -> u64 {
        self.feeds.ms_of(Instant::now())
    }
}

/// Reads a key, which brings its newest state to a quorum, and asks the nodes of its list what they hold. None when it cannot be read.
async fn settle(front: &Front, key: &Key) -> Option<Vec<(usize, Held)>> {
    match front.run(KeyCommand::get(key.clone())).await {
        Outcome::Answered { .. } => {}
        _ => return None,
    }
    Some(front.copies(key, |_| true).await)
}
