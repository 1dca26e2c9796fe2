//! Tombstone garbage collection: frees the space of deleted keys, and of promises without a state.
//!
//! A delete cannot just remove a record: a replica that missed it would bring the old value back at the next repair. So it writes a
//! *tombstone*, which wins over older values like any other write. The tombstone can go only once no replica holds anything older.
//!
//! Every `COLLECT_EVERY_SEC`, each node's list of such records is read page by page. A pass is bounded, and the next one resumes where it
//! ended. It does not list the [backlog](super::backlog) again.
//!
//! - An expired value is settled, which commits its tombstone, but only if its node does not report it to [`super::expiry`].
//! - A tombstone is kept for `TOMBSTONE_KEEP_SEC`, so that running operations can learn their outcome. Then it goes through
//!   [`CollectTombstone`], which needs every node of the key's list: while one is down, its keys' tombstones wait.
//! - A promise without a state is dropped by its node alone.
//!
//! After a node's return, [its hints go first](super::hints_first). While the ring changes, nodes drop nothing: values still expire, and all else waits.
//!
//! Several kvfronts may collect the same keys at the same time.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use register::Request;
use register::message::{List, PageRecord, Reply};
use register::reconfiguration::Stage;
use register::repair::maintenance::Ended;
use register::repair::tombstone_gc::{CollectTombstone, may_be_collected};
use schemars::JsonSchema;
use serde::Serialize;
use service::Heartbeat;

use super::backlog::{Backlog, Blocker};
use super::hints_first::HintsFirst;
use super::maintenance;
use super::report::Report;
use super::worker::{Worker, WorkerState, jittered};
use crate::coordinator::Coordinator;
use crate::transport::{NodeError, check_source, check_voting};

/// The most records processed concurrently.
const PARALLEL_RECORDS: usize = 64;
/// Records per page.
const PAGE_RECORDS: u32 = 512;
/// Pages of one node in one pass; the next pass resumes after them.
const PAGES_PER_PASS: usize = 64;
/// How far a lock's fence may lie ahead of the clock, in milliseconds, for its tombstone to wait until the clock has passed it.
const FENCE_LEAD_MS: u64 = 60_000;

/// The result of visiting one record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum VisitResult {
    /// The value had expired and is now a tombstone.
    Expired,
    /// The tombstone has left all nodes.
    Tombstone,
    /// The promise has been dropped.
    Promise,
    /// Its fence must be remembered.
    Kept,
    /// It is too young, its collection has failed, a node is missing, or the ring is changing.
    Waiting(Blocker),
}

const RETRY: VisitResult = VisitResult::Waiting(Blocker::NextPass);

impl VisitResult {
    /// The metric label of a collected record.
    fn label(self) -> Option<&'static str> {
        match self {
            Self::Expired => Some("expired"),
            Self::Tombstone => Some("tombstone"),
            Self::Promise => Some("promise"),
            Self::Kept | Self::Waiting(_) => None,
        }
    }
}

/// The last pass of tombstone collection. A record counts once for each node that holds it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct CollectionCounts {
    /// Records that were removed or have expired.
    collected: usize,
    /// Records that wait for a node that is down.
    waiting: usize,
}

/// See the [module](self).
pub(crate) struct TombstoneGc {
    coordinator: Arc<Coordinator>,
    /// The result of the last pass.
    counts: Report<CollectionCounts>,
    every: Duration,
    /// How long tombstones and promises are kept.
    keep: Duration,
    /// By node.
    backlogs: Vec<Backlog>,
    hints_first: HintsFirst,
    beat: Heartbeat,
}

impl TombstoneGc {
    pub(crate) fn new(
        coordinator: Arc<Coordinator>,
        counts: Report<CollectionCounts>,
        hints_first: HintsFirst,
        every: Duration,
        keep: Duration,
        beat: Heartbeat,
    ) -> Self {
        beat.ok();
        Self {
            counts,
            every,
            keep,
            hints_first,
            backlogs: vec![Backlog::default(); coordinator.transport.len()],
            beat,
            coordinator,
        }
    }
}

impl Worker for TombstoneGc {
    const NAME: &'static str = "collect";

    fn first_state(&self) -> WorkerState {
        WorkerState::Idle(jittered(self.every))
    }

    async fn work(&mut self) -> WorkerState {
        if self.coordinator.is_ready() {
            self.collect_all().await;
        } else {
            self.beat.failed("waiting for a quorum of nodes");
        }
        WorkerState::Idle(jittered(self.every))
    }
}

impl TombstoneGc {
    async fn collect_all(&mut self) {
        let (mut failed, mut counts) = (Vec::new(), CollectionCounts::default());
        let ring = Arc::clone(&self.coordinator.ring);
        for node in (0..self.backlogs.len()).filter(|node| ring.is_in_settled(*node)) {
            self.beat.ok();
            if let Err(error) = self.collect_from(node, &mut counts).await {
                failed.push(format!("{}: {error}", self.coordinator.ring.backends()[node]));
            }
        }
        self.counts.update(|last| *last = counts);
        self.coordinator.metrics.collection_waits(counts.waiting);
        if 2 * failed.len() >= self.backlogs.len() {
            self.beat.failed(failed.join("; "));
        } else {
            self.beat.ok();
        }
    }

    async fn collect_from(&mut self, node: usize, counts: &mut CollectionCounts) -> Result<(), NodeError> {
        let (coordinator, backlog) = (&self.coordinator, &mut self.backlogs[node]);
        check_source(coordinator.transport.view(node))?;
        backlog.begin_pass(&coordinator.transport, node);
        for _ in 0..PAGES_PER_PASS {
            let lists_values = coordinator.transport.state(node).lacks_expiry;
            if lists_values {
                // A value expires without moving in the list.
                backlog.postpone(0, Blocker::NextPass);
            }
            let list = List::Ended {
                after_commit: backlog.after_commit(),
                expired_at_ms: if lists_values { coordinator.clocks.now_unix_ms() } else { 0 },
            };
            let page = coordinator.transport.page(node, list, PAGE_RECORDS).await?;
            check_voting(page.standing)?;
            // A full node needs the room more than the handoff needs to be cheap.
            let is_full = |node| coordinator.transport.view(node).is_full();
            if !page.records.is_empty() && !(0..coordinator.transport.len()).any(is_full) {
                self.hints_first.wait(&self.beat).await;
            }
            let is_end = backlog.pass_page(&page);
            let (keep, beat) = (self.keep, &self.beat);
            let visits: Vec<(u64, VisitResult)> = stream::iter(page.records)
                .map(|record| async move {
                    let visit = (record.commit, visit(coordinator, keep, node, record).await);
                    beat.ok();
                    visit
                })
                .buffered(PARALLEL_RECORDS)
                .collect()
                .await;
            for (commit, visit) in visits {
                if let Some(label) = visit.label() {
                    counts.collected += 1;
                    coordinator.metrics.collected(label);
                } else if let VisitResult::Waiting(blocker) = visit {
                    backlog.postpone(commit, blocker);
                }
            }
            if is_end {
                break;
            }
        }
        counts.waiting += backlog.count(|blocker| matches!(blocker, Blocker::Node(_)));
        Ok(())
    }
}

async fn visit(coordinator: &Arc<Coordinator>, keep: Duration, node: usize, record: PageRecord) -> VisitResult {
    let PageRecord { key, held, .. } = record;
    let now_ms = coordinator.clocks.now_unix_ms();
    let keep_ms = u64::try_from(keep.as_millis()).unwrap_or(u64::MAX);
    let is_young = |made: register::Ballot| made.time.unix_ms().saturating_add(keep_ms) > now_ms;
    let preference = Arc::clone(coordinator.ring.preference(&key));
    let too_early = |made| match coordinator.ring.stage() {
        Stage::Settled => is_young(made).then_some(Blocker::NextPass),
        _ => Some(Blocker::NextDocument),
    };
    let Some(state) = held.state else {
        if let Some(blocker) = too_early(held.promised) {
            return VisitResult::Waiting(blocker);
        }
        let collect = Request::Collect { ballot: held.promised };
        return match maintenance::request(coordinator, node, &key, collect).await {
            Some(Reply::Forgotten) => VisitResult::Promise,
            _ => RETRY,
        };
    };
    if state.is_expired(now_ms) {
        return if maintenance::settle(coordinator, &key, state.size_bytes()).await {
            VisitResult::Expired
        } else {
            RETRY
        };
    }
    // A lock that was released in the millisecond of its fence only needs a later ballot.
    let has_passing_fence =
        !key.is_data() && state.is_tombstone() && state.fence <= now_ms.saturating_add(FENCE_LEAD_MS);
    let is_collectable = may_be_collected(&key, held.accepted, &state);
    if !is_collectable && !has_passing_fence {
        return VisitResult::Kept;
    }
    if let Some(blocker) =
        too_early(held.accepted).or_else(|| Blocker::among(&coordinator.transport, &preference.nodes))
    {
        return VisitResult::Waiting(blocker);
    }
    let ended = if is_collectable {
        let collect = CollectTombstone::new(held.accepted, state, preference.nodes.len());
        maintenance::run(coordinator, &key, &preference, collect).await
    } else {
        Ended::Settle
    };
    match ended {
        Ended::Done(true) => VisitResult::Tombstone,
        Ended::Done(false) => RETRY,
        // The tombstone that is made now is collected when it is old enough.
        Ended::Settle => {
            maintenance::settle(coordinator, &key, 0).await;
            RETRY
        }
    }
}
