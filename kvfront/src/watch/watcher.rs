//! One stream of watch events: reads the nodes' change feeds into a [`Merger`], and runs the requests that it needs. It advances one step
//! at a time, so that its owner sets the pace.

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use register::message::{AcceptedChange, Held};
use register::paxos::proposer::Outcome;
use register::{Ballot, HlcTime, Key};
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::{JoinError, JoinSet, yield_now};
use tokio::time::{Instant, sleep_until};

use super::HEARTBEAT_EVERY;
use super::backlog::FetchResult;
use super::feeds::{Feeds, Subscription};
use super::merger::Merger;
use super::position::{Cursor, Position};
use super::sink::{Listener, Sink};
use super::tail::{Batch, TailRead};
use crate::coordinator::Coordinator;
use crate::model::command::KeyCommand;
use crate::transport::KeyPage;

/// Keys that one watcher resolves at a time.
const MAX_RESOLUTIONS: usize = 8;
/// How often the tails are read while a delivery waits for them to advance. Only changes of watched keys wake a watcher.
const HOLDING_POLL: Duration = Duration::from_millis(50);
/// Replaces [`HOLDING_POLL`] while a feed has a hole, or an earlier ring is left to read. All watchers are in that state at once.
const RECOVERY_POLL: Duration = Duration::from_secs(1);
/// A write is assumed to have reached a feed this long after it got its version, in milliseconds.
const WRITE_MS: u64 = 2_000;
/// The pause before a retry, after a request returned nothing new.
const RETRY_AFTER: Duration = Duration::from_millis(300);
/// How long a watcher waits for the nodes that have the last changes of an earlier ring.
const OLD_FEEDS_TIMEOUT: Duration = Duration::from_secs(5);
/// Undelivered bytes up to which a watcher fetches without a catch-up permit. Unlike the tails, fetched changes may be held by no other
/// watcher.
const WITHOUT_PERMIT_BYTES: usize = 256 << 10;
/// After this long, a watcher releases its catch-up permit as soon as it has nothing to deliver.
const CATCH_UP_TIME: Duration = Duration::from_secs(5);
/// The assumed size of a job's result.
const JOB_BYTES: usize = 4 << 20;

/// A watcher's permit to catch up on large changes.
enum CatchUp {
    None,
    /// It takes no input meanwhile, so that no feed runs ahead of the others.
    Awaited,
    Held {
        since: Instant,
        _permit: OwnedSemaphorePermit,
    },
}

/// The cause of a gap in the stream.
#[derive(Debug, Clone, Copy)]
enum Gap {
    Forgotten,
    Restored,
    Undecided,
    RingChanged,
}

impl Gap {
    /// For the metrics.
    fn cause(self) -> &'static str {
        match self {
            Self::Forgotten | Self::Restored => "forgotten",
            Self::Undecided => "undecided",
            Self::RingChanged => "ring",
        }
    }

    /// For the client.
    fn reason(self) -> &'static str {
        match self {
            Self::Forgotten => "too many nodes no longer have the changes after this position",
            Self::Restored => "a node was restored from files that are older than this position",
            Self::Undecided => "too many undecided changes to buffer",
            Self::RingChanged => {
                "the ring has changed, and too few of its former nodes can supply the changes after this position"
            }
        }
    }
}

/// The result of a background request.
enum JobResult {
    CatchUp(OwnedSemaphorePermit),
    /// A part of a node's feed that is older than its cached tail.
    Fetched {
        node: usize,
        hole: u64,
        fetched: Option<FetchResult>,
    },
    /// A page of a node's records.
    Listed {
        node: usize,
        /// The number of the hole that it fills.
        hole: u64,
        page: KeyPage,
    },
    /// A key was read, and these nodes returned their records of it.
    Resolved {
        key: Key,
        begun_ms: u64,
        responses: Option<Vec<(usize, Held)>>,
    },
}

/// A watcher's request state for one node.
#[derive(Debug, Default)]
struct Source {
    /// A request for the node's feed is in flight.
    fetching: bool,
    /// The earliest time for the next request.
    not_before: Option<Instant>,
    /// Counts the holes in the feed, so that responses for an earlier one are ignored.
    hole: u64,
    /// The key after which the current page of a listing begins.
    listed_to: Option<String>,
    /// That page was dropped, and is requested again with the next catch-up permit.
    must_relist: bool,
}

/// See the [module](self).
pub(super) struct Watcher {
    subscription: Subscription,
    /// When it began to read these feeds.
    subscribed_at: Instant,
    merger: Merger,
    sources: Vec<Source>,
    /// Tasks of their own, because they hold permits that other watchers wait for, even while this one's clients do not read.
    jobs: JoinSet<JobResult>,
    resolving: usize,
    /// When a node with a new incarnation is listed to fill a hole, records accepted before this time are ignored.
    since: HlcTime,
    /// The nodes that could not be read when it began. One of them may hold an older write that a refill completes by copying it.
    unreadable_at_start: Vec<Arc<str>>,
    /// Reported before the next delivery.
    gap: Option<(Gap, Box<Position>)>,
    /// The last step filled its sink. Nothing more is consumed until the rest is delivered.
    is_draining: bool,
    catch_up: CatchUp,
}

impl Watcher {
    pub(super) fn new(subscription: Subscription, position: &Position) -> Self {
        let merger = Merger::new(subscription.feeds.ring.clone(), position);
        Self::with(subscription, merger, position.newest)
    }

    fn with(subscription: Subscription, merger: Merger, since: HlcTime) -> Self {
        Self {
            unreadable_at_start: subscription.feeds.unreadable(),
            sources: subscription.feeds.tails.iter().map(|_| Source::default()).collect(),
            subscription,
            subscribed_at: Instant::now(),
            merger,
            jobs: JoinSet::new(),
            resolving: 0,
            since,
            gap: None,
            is_draining: false,
            catch_up: CatchUp::None,
        }
    }

    /// A copy that continues from the same event, at its own pace.
    pub(super) fn fork(&self) -> Self {
        let Subscription { feeds, prefix, wake } = &self.subscription;
        let mut fork = Self {
            gap: self.gap.clone(),
            unreadable_at_start: self.unreadable_at_start.clone(),
            is_draining: self.is_draining,
            ..Self::with(feeds.subscribe(prefix, wake), self.merger.clone(), self.since)
        };
        fork.restart_jobs();
        fork
    }

    /// Continues for the clients of `other` too, if both will deliver the same events. Both must be [up to date](Self::is_up_to_date).
    pub(super) fn absorb(&mut self, other: &Self) -> bool {
        let feeds = &self.subscription.feeds;
        let started_ms = feeds.ms_of(self.subscribed_at.max(other.subscribed_at));
        let finished = HlcTime::from_unix_ms(feeds.coordinator.clocks.now_unix_ms().saturating_sub(WRITE_MS));
        let is_absorbed = Arc::ptr_eq(feeds, other.feeds()) && self.merger.absorb(&other.merger, started_ms, finished);
        if is_absorbed {
            self.since = self.since.max(other.since);
            self.unreadable_at_start.retain(|name| !other.unreadable_at_start.contains(name));
            self.unreadable_at_start.extend_from_slice(&other.unreadable_at_start);
        }
        is_absorbed
    }

    /// After a step that left nothing to do: whether the tails alone serve this watcher.
    pub(super) fn is_up_to_date(&self) -> bool {
        self.merger.is_continuous() && !self.awaits_permit() && self.sources.iter().all(|source| !source.fetching)
    }

    /// Its approximate memory use between steps.
    pub(super) fn size_bytes(&self) -> usize {
        self.merger.size_bytes() + self.jobs.len() * JOB_BYTES
    }

    fn awaits_permit(&self) -> bool {
        matches!(self.catch_up, CatchUp::Awaited)
    }

    /// Whether it may keep this many fetched bytes. If not, it waits for a permit, and then fetches them again.
    fn may_keep(&mut self, bytes: usize) -> bool {
        if bytes == 0 || self.merger.open_bytes() + bytes <= WITHOUT_PERMIT_BYTES {
            return true;
        }
        if matches!(self.catch_up, CatchUp::None) {
            let clients = Arc::clone(&self.feeds().clients);
            if let Some(permit) = clients.try_catch_up() {
                self.begin_catch_up(permit);
            } else {
                self.catch_up = CatchUp::Awaited;
                self.jobs.spawn(async move { JobResult::CatchUp(clients.catch_up().await) });
            }
        }
        !self.awaits_permit()
    }

    fn begin_catch_up(&mut self, permit: OwnedSemaphorePermit) {
        self.catch_up = CatchUp::Held { since: Instant::now(), _permit: permit };
        for node in 0..self.sources.len() {
            if self.sources[node].must_relist && self.merger.has_open_hole(node) {
                self.list(node, self.sources[node].listed_to.clone());
            }
        }
    }

    /// The position after the last event.
    pub(super) fn position(&self) -> Position {
        self.merger.position()
    }

    /// Reports to a listener until the service stops.
    pub(super) async fn run(mut self, mut listener: Arc<dyn Listener>) {
        let (stop, wake) = (self.feeds().stop.clone(), Arc::clone(&self.subscription.wake));
        loop {
            let has_more = self.step(&mut listener);
            let until = self.next_deadline();
            tokio::select! {
                () = stop.stopped() => return,
                () = yield_now(), if has_more => {}
                () = std::future::poll_fn(|cx| self.poll_job(cx)) => {}
                () = wake.notified() => {}
                () = sleep_until(until) => {}
            }
        }
    }

    /// Delivers what can be delivered now, until the sink is full. True if there is more to do at once. Otherwise the next step is due
    /// when the subscription wakes, after [`Self::poll_job`], or at [`Self::next_deadline`].
    pub(super) fn step(&mut self, sink: &mut impl Sink) -> bool {
        let has_more = std::mem::take(&mut self.is_draining) || self.take_input();
        if let Some((gap, position)) = self.gap.take() {
            sink.gap(gap.cause(), gap.reason(), &position);
        }
        // Deliver first. A step that comes late would otherwise resolve keys that the feeds have just proven, and add to the overload.
        self.deliver(sink);
        if !sink.is_full() {
            self.begin_resolving();
            self.deliver(sink);
        }
        if self.merger.is_holding() || self.resolving > 0 || !self.is_up_to_date() {
            self.feeds().request_short_polls();
        }
        self.merger.shrink();
        self.is_draining = sink.is_full();
        let is_busy = has_more || self.is_draining;
        if !is_busy
            && matches!(self.catch_up, CatchUp::Held { since, .. } if self.jobs.is_empty() || since.elapsed() > CATCH_UP_TIME)
        {
            self.catch_up = CatchUp::None;
        }
        is_busy
    }

    fn deliver(&mut self, sink: &mut impl Sink) {
        while !sink.is_full()
            && let Some(delivery) = self.merger.next(self.now_ms())
        {
            let AcceptedChange { key, state, .. } = &*delivery.change;
            sink.change(key, state, delivery.conflated, &self.merger.position());
        }
    }

    /// Applies the result of a job once one ends.
    pub(super) fn poll_job(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let Poll::Ready(Some(result)) = self.jobs.poll_join_next(cx) else {
            return Poll::Pending;
        };
        self.apply_job_result(result);
        Poll::Ready(())
    }

    pub(super) fn next_deadline(&self) -> Instant {
        let pause = if self.merger.is_holding() {
            HOLDING_POLL
        } else if self.merger.is_continuous() {
            HEARTBEAT_EVERY
        } else {
            RECOVERY_POLL
        };
        let due = self.merger.next_wake_ms().filter(|_| self.resolving < MAX_RESOLUTIONS);
        let due = due.map(|at_ms| self.feeds().started + Duration::from_millis(at_ms));
        let retries = self.sources.iter().filter_map(|source| source.not_before).filter(|_| !self.awaits_permit());
        retries.chain(due).fold(Instant::now() + pause, Instant::min)
    }

    /// Consumes job results and new changes; true if there is more.
    fn take_input(&mut self) -> bool {
        for _ in 0..self.jobs.len() {
            let Some(result) = self.jobs.try_join_next() else { break };
            self.apply_job_result(result);
        }
        // Read first: once there are next feeds, these tails no longer grow.
        let next = self.feeds().next.get().cloned();
        let mut more = false;
        for node in 0..self.sources.len() {
            more |= self.read_feed(node);
        }
        if self.awaits_permit() {
            return false;
        }
        // Only after the old tails are empty: those of leaving nodes are all that is left of their feeds.
        if !more && let Some(next) = next {
            self.subscription = next.subscribe(&self.subscription.prefix, &self.subscription.wake);
            self.subscribed_at = Instant::now();
            self.restart_jobs();
            more = true;
        }
        if self.merger.is_overfull() {
            self.report_gap(Gap::Undecided);
        }
        if self.merger.has_unfillable_hole(self.now_ms(), |node| self.feeds().is_readable(node)) {
            self.report_gap(Gap::Forgotten);
        }
        let is_readable =
            |node: usize| self.subscribed_at.elapsed() < OLD_FEEDS_TIMEOUT || self.feeds().tails[node].end().is_some();
        if self.merger.is_cut_off(is_readable) {
            self.report_gap(Gap::RingChanged);
        }
        more
    }

    /// Begins all jobs again, under the ring document of the current feeds. The nodes reject those of an older one.
    fn restart_jobs(&mut self) {
        (self.jobs, self.resolving, self.catch_up) = (JoinSet::new(), 0, CatchUp::None);
        self.sources = self.feeds().tails.iter().map(|_| Source::default()).collect();
        let (now_ms, ring) = (self.now_ms(), &self.subscription.feeds.coordinator.ring);
        let preference_of = |key: &Key| Arc::clone(ring.preference(key));
        self.merger.move_to(now_ms, self.feeds().ring.clone(), preference_of);
        if self.merger.has_too_many_holes() {
            return self.report_gap(Gap::Forgotten);
        }
        for node in 0..self.sources.len() {
            if self.merger.has_open_hole(node) {
                self.list(node, None);
            }
        }
    }

    /// Consumes new changes from a node's tail; true if there are more.
    fn read_feed(&mut self, node: usize) -> bool {
        if self.sources[node].fetching || self.awaits_permit() {
            return false;
        }
        self.sources[node].not_before.take_if(|at| *at <= Instant::now());
        match self.feeds().tails[node].after(&self.subscription.prefix, self.merger.cursor(node)) {
            TailRead::Changes(batch) => {
                self.apply_batch(node, &batch);
                batch.has_more
            }
            // Only requests pause: a paced tail catches up much sooner.
            TailRead::NotKept => self.sources[node].not_before.is_none() && self.fetch(node),
            TailRead::OtherIncarnation(cursor) => {
                self.handle_hole(node, cursor);
                false
            }
            TailRead::Unknown => false,
        }
    }

    fn apply_batch(&mut self, node: usize, batch: &Batch) {
        let (now_ms, feeds) = (self.now_ms(), &self.subscription.feeds);
        for change in &batch.changes {
            self.merger.record_from_feed(now_ms, node, change, feeds.coordinator.ring.preference(&change.key));
        }
        self.merger.advance_cursor(node, batch.cursor, batch.as_of.map(|as_of| feeds.ms_of(as_of.instant)));
        if let Some(as_of) = batch.as_of {
            self.merger.read_up_to(now_ms, node, as_of.clock);
        }
    }

    /// Fetches changes older than the node's tail; true if they were cached, so that there may be more at once.
    fn fetch(&mut self, node: usize) -> bool {
        let Some(cursor) = self.merger.cursor(node) else {
            return false;
        };
        let (feeds, prefix) = (Arc::clone(self.feeds()), self.subscription.prefix.clone());
        if let Some(fetched) = feeds.backlogs[node].cached(&prefix, cursor) {
            self.apply_fetched(node, fetched);
            return true;
        }
        self.sources[node].fetching = true;
        let hole = self.sources[node].hole;
        self.jobs.spawn(async move {
            let fetched = feeds.backlogs[node].fetch(&feeds.coordinator, &prefix, cursor).await;
            JobResult::Fetched { node, hole, fetched }
        });
        false
    }

    fn apply_job_result(&mut self, result: Result<JobResult, JoinError>) {
        match result {
            Ok(JobResult::CatchUp(permit)) => self.begin_catch_up(permit),
            Ok(JobResult::Fetched { node, hole, fetched }) => {
                self.sources[node].fetching = false;
                // A failed request is retried. Later the node either serves its feed or reports that changes are lost.
                if let Some(fetched) = fetched.filter(|_| hole == self.sources[node].hole) {
                    self.apply_fetched(node, fetched);
                }
            }
            Ok(JobResult::Listed { node, hole, page }) if hole == self.sources[node].hole => {
                self.apply_listed_page(node, &page)
            }
            Ok(JobResult::Listed { .. }) => {}
            Ok(JobResult::Resolved { key, begun_ms, responses }) => {
                self.resolving -= 1;
                self.merger.record_resolution(self.now_ms(), begun_ms, &key, responses.as_deref());
            }
            // It is not known which job was lost.
            Err(_) => self.restart_jobs(),
        }
    }

    fn apply_fetched(&mut self, node: usize, fetched: FetchResult) {
        match fetched {
            FetchResult::Lost(cursor) => self.handle_hole(node, cursor),
            FetchResult::Restored => self.report_gap(Gap::Restored),
            FetchResult::Changes(batch) => {
                if !self.may_keep(batch.changes.iter().map(|change| change.state.size_bytes()).sum()) {
                    return;
                }
                if self.merger.cursor(node) == Some(batch.cursor) {
                    // This watcher is ahead of the tail. Wait for the tail to catch up.
                    self.sources[node].not_before = Some(Instant::now() + RETRY_AFTER);
                }
                self.apply_batch(node, &batch);
            }
        }
    }

    /// Handles a node that no longer has the changes after our cursor. Every chosen change is on a quorum, so other nodes still have it,
    /// unless too many have lost it.
    fn handle_hole(&mut self, node: usize, cursor: Cursor) {
        // Our clock has merged the clock in the node's response, and none of the node's ballots is ahead of that. So this bounds the hole.
        let until = self.feeds().coordinator.clocks.tick();
        self.merger.record_hole(node, cursor, until);
        self.sources[node].hole += 1;
        if self.merger.has_too_many_holes() {
            self.report_gap(Gap::Forgotten);
        } else if self.merger.has_open_hole(node) {
            tracing::debug!(node, "a watcher missed part of a node's feed; listing the node's keys instead");
            self.list(node, None);
        }
    }

    /// Fills a hole by listing the node's records. Otherwise this hole and one in another feed could together hide a change.
    fn list(&mut self, node: usize, after: Option<String>) {
        (self.sources[node].listed_to, self.sources[node].must_relist) = (after.clone(), false);
        let (feeds, prefix) = (Arc::clone(self.feeds()), self.subscription.prefix.clone());
        let hole = self.sources[node].hole;
        self.jobs.spawn(async move {
            let page = feeds.backlogs[node].list(&feeds.coordinator, &prefix, after).await;
            JobResult::Listed { node, hole, page }
        });
    }

    fn apply_listed_page(&mut self, node: usize, page: &KeyPage) {
        let now_ms = self.now_ms();
        let before_hole = self.merger.before_hole(node);
        let mut changes = Vec::new();
        // A damaged key is committed again when it is restored, and the feeds report it then.
        for record in &page.readable.records {
            let Some(state) = &record.held.state else { continue };
            let in_hole = match before_hole {
                Some(cursor) if cursor.incarnation == page.readable.incarnation => record.commit > cursor.commit,
                _ => record.held.accepted.time >= self.since || self.may_be_completed(node, &record.key, state.version),
            };
            if in_hole {
                changes.push(AcceptedChange {
                    commit: record.commit,
                    key: record.key.clone(),
                    accepted: record.held.accepted,
                    state: state.clone(),
                });
            }
        }
        if !self.may_keep(changes.iter().map(|change| change.state.size_bytes()).sum()) {
            self.sources[node].must_relist = true;
            return;
        }
        for change in changes {
            let preference = self.subscription.feeds.coordinator.ring.preference(&change.key);
            self.merger.record_from_read(now_ms, node, &Arc::new(change), preference);
        }
        if let Some(last) = page.continues_after() {
            return self.list(node, Some(last.as_text().to_owned()));
        }
        let collected_up_to = self.feeds().collected_up_to(page.readable.floor, page.readable.clock);
        if self.merger.may_miss_undecided_delete(node, collected_up_to) {
            return self.report_gap(Gap::Forgotten);
        }
        self.merger.record_listing(now_ms, node, collected_up_to);
    }

    /// Whether a copy on this refilled node may have completed an older write that the clients have not seen.
    fn may_be_completed(&self, node: usize, key: &Key, version: Ballot) -> bool {
        let list = self.feeds().coordinator.ring.preference(key);
        let is_unreadable_source =
            |rank: usize| list.nodes[rank] != node && self.unreadable_at_start.contains(&list.names[rank]);
        version.time <= self.merger.undecided_bound_of(key) || (0..list.homes()).any(is_unreadable_source)
    }

    fn begin_resolving(&mut self) {
        let now_ms = self.now_ms();
        let room = MAX_RESOLUTIONS - self.resolving;
        for (key, _) in self.merger.take_due_resolutions(now_ms, room) {
            self.resolving += 1;
            let (feeds, bytes) = (Arc::clone(self.feeds()), self.merger.state_bytes(&key));
            let needs_tombstone = self.merger.needs_tombstone(&key);
            self.jobs.spawn(async move {
                let _permit = feeds.resolution_permit(bytes).await;
                let responses = Box::pin(resolve(&feeds.coordinator, &key, needs_tombstone)).await;
                JobResult::Resolved { key, begun_ms: now_ms, responses }
            });
        }
    }

    /// Reports a gap, and continues from the current position.
    fn report_gap(&mut self, gap: Gap) {
        self.since = self.feeds().coordinator.clocks.tick();
        let cursors: Vec<Option<Cursor>> = (0..self.sources.len()).map(|node| self.feeds().end(node)).collect();
        for source in &mut self.sources {
            source.hole += 1;
        }
        self.unreadable_at_start = self.feeds().unreadable();
        self.merger.reset_after_gap(&cursors);
        self.gap = Some((gap, Box::new(self.merger.position())));
    }

    fn feeds(&self) -> &Arc<Feeds> {
        &self.subscription.feeds
    }

    fn now_ms(&self) -> u64 {
        self.feeds().ms_of(Instant::now())
    }
}

/// Reads a key, which brings its newest state to a quorum, and returns each node's record of it. `None` if the read fails.
async fn resolve(coordinator: &Coordinator, key: &Key, needs_tombstone: bool) -> Option<Vec<(usize, Held)>> {
    let outcome = if needs_tombstone {
        // Unlike a get, this commits an absent key.
        coordinator.settle(key).await
    } else {
        coordinator.run(KeyCommand::get(key.clone())).await
    };
    match outcome {
        Outcome::Answered { .. } => Some(coordinator.copies(key).await),
        _ => None,
    }
}
