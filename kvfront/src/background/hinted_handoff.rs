//! Hinted handoff: delivers the writes that a node missed while it was down.
//!
//! When a *home* (a regular replica) of a key is down, a *spare* (a fallback node) stores the write instead, marked as a *hint*. The write
//! still reaches a quorum. Once the home is back, this worker copies the record to it and removes it from the spare.
//!
//! Every `HINT_FLUSH_SEC`, and at once when a node comes back, each node's hints are listed oldest first, page by page, and run through
//! `register`'s handoff. A pass is bounded; the next one resumes where it ended, and skips the [backlog](super::backlog) of a home
//! that is still down.
//!
//! While the ring changes, nodes drop nothing, so hints are only counted.
//!
//! Several kvfronts may flush the same hints concurrently, without a lock: `Install` is idempotent, `Forget` names the ballot it may drop,
//! and settling a key is an ordinary Paxos round. Delivering a hint twice costs a few messages. A lock per node would cost as many on each
//! pass, and a crashed holder would delay the flush by its TTL. Jitter keeps kvfronts from flushing in step.

use std::sync::Arc;
use std::time::Duration;

use register::message::PageRecord;
use register::reconfiguration::Stage;
use register::repair::hinted_handoff::Handoff;
use register::repair::maintenance::Ended;
use register::timing::RepairPace;
use register::{Ballot, Key, State};
use service::Heartbeat;
use tokio::sync::watch;
use tokio::time::Instant;

use super::backlog::{Backlog, Blocker};
use super::disks::full_home;
use super::hints_first::HintsFirst;
use super::maintenance;
use super::membership::MEMBERSHIP_EVERY;
use super::poll_backoff::{MAX_POLL_PAUSE, PollBackoff};
use super::report::Report;
use super::worker::{Worker, WorkerState, jittered};
use crate::coordinator::Coordinator;
use crate::ring::Preference;
use crate::transport::{NodeError, check_source, check_voting};

/// Hints per page.
const PAGE_RECORDS: u32 = 256;
/// Pages of one node in one pass; the next pass resumes after them.
const PAGES_PER_PASS: usize = 64;
/// While a node is down or full, a pass delivers little, but its pages carry the values. The pause is then this many times the pass.
const COUNTING_PAUSE_FACTOR: u32 = 4;
/// The longest usual pause while [other jobs wait](HintsFirst) for this one.
const AWAITED_EVERY: Duration = Duration::from_secs(1);

/// See the [module](self).
pub(crate) struct HintedHandoff {
    coordinator: Arc<Coordinator>,
    /// Hints that each node held when last listed.
    waiting: Report<Vec<Option<usize>>>,
    every: Duration,
    backlogs: Vec<Backlog>,
    hints_first: HintsFirst,
    updates: watch::Receiver<()>,
    beat: Heartbeat,
    poll_backoff: PollBackoff,
}

impl HintedHandoff {
    pub(crate) fn new(
        coordinator: Arc<Coordinator>,
        waiting: Report<Vec<Option<usize>>>,
        hints_first: HintsFirst,
        every: Duration,
        beat: Heartbeat,
    ) -> Self {
        if coordinator.ring.document().number > 1 && coordinator.is_ready() {
            // Documents may follow each other faster than flushes do.
            beat.ok();
        }
        Self {
            poll_backoff: PollBackoff::new(coordinator.transport.all_clear()),
            waiting,
            every,
            hints_first,
            backlogs: vec![Backlog::default(); coordinator.transport.len()],
            updates: coordinator.transport.updates(),
            beat,
            coordinator,
        }
    }
}

impl Worker for HintedHandoff {
    const NAME: &'static str = "hint_flush";

    fn first_state(&self) -> WorkerState {
        WorkerState::Idle(jittered(self.period()))
    }

    async fn work(&mut self) -> WorkerState {
        let began = Instant::now();
        if self.coordinator.is_ready() {
            self.flush_all().await;
        } else {
            self.beat.failed("waiting for the clocks of a quorum of nodes");
        }
        let transport = &self.coordinator.transport;
        let mut views = (0..transport.len()).map(|node| transport.view(node));
        let is_counting = views.any(|view| !view.may_take_copy() || view.is_full());
        let pause =
            if is_counting { (began.elapsed() * COUNTING_PAUSE_FACTOR).min(MAX_POLL_PAUSE) } else { Duration::ZERO };
        WorkerState::Idle(jittered(self.period().max(pause)))
    }

    async fn idle(&mut self, pause: Duration) {
        // The status poll cannot replace passes that are more frequent than itself.
        let may_back_off = self.every >= MEMBERSHIP_EVERY
            && !self.hints_first.is_pending()
            && self.waiting.snapshot().iter().all(|hints| *hints == Some(0));
        tokio::select! {
            () = self.poll_backoff.wait(pause, if may_back_off { MAX_POLL_PAUSE } else { pause }) => {}
            _ = self.updates.changed() => {}
        }
    }
}

impl HintedHandoff {
    fn period(&self) -> Duration {
        if self.hints_first.is_pending() { self.every.min(AWAITED_EVERY) } else { self.every }
    }

    async fn flush_all(&mut self) {
        let (mut failed, mut is_complete) = (Vec::new(), true);
        let updates = self.coordinator.transport.updates();
        let ring = Arc::clone(&self.coordinator.ring);
        for node in (0..self.backlogs.len()).filter(|node| ring.is_in_settled(*node)) {
            match self.flush_node(node).await {
                Ok(is_end) => is_complete &= is_end,
                Err(error) => {
                    is_complete &= !self.coordinator.transport.view(node).is_source();
                    failed.push(format!("{}: {error}", ring.backends()[node]));
                }
            }
        }
        if is_complete {
            self.hints_first.complete(updates);
        }
        // The pass counts as healthy as long as it has reached most nodes.
        if 2 * failed.len() < self.backlogs.len() {
            self.beat.ok();
        } else {
            self.beat.failed(failed.join("; "));
        }
    }

    /// Returns whether it has reached the end of the node's list.
    async fn flush_node(&mut self, node: usize) -> Result<bool, NodeError> {
        let (coordinator, backlog) = (&self.coordinator, &mut self.backlogs[node]);
        let backend = &coordinator.ring.backends()[node];
        check_source(coordinator.transport.view(node))?;
        // A commit moves its value about five times, so a group that suits handoffs would fill the link with them.
        let (mut pace, mut settle_pace) = (RepairPace::default(), RepairPace::default());
        backlog.begin_pass(&coordinator.transport, node);
        // A proxy may drop the number of hints. Then until the end of the list the last count stands, unless that is too low.
        let publish = |counted: usize, is_complete: bool| {
            self.waiting.update(|waiting| {
                let hints = counted.max(waiting[node].filter(|_| !is_complete).unwrap_or(0));
                waiting[node] = Some(hints);
                coordinator.metrics.hints_waiting(&backend.name, hints);
            })
        };
        for _ in 0..PAGES_PER_PASS {
            let (page, total) = coordinator.transport.hint_page(node, backlog.after_commit(), PAGE_RECORDS).await?;
            // A node that does not vote may be running on an old copy of its disk.
            check_voting(page.standing)?;
            let is_end = backlog.pass_page(&page);
            publish(total.unwrap_or(page.records.len()), total.is_some());
            let (mut jobs, mut settles, mut delivered) = (Vec::new(), Vec::new(), 0);
            for record in page.records {
                let (commit, bytes) = (record.commit, maintenance::size_of(&record.held));
                match hand_off(coordinator, &self.beat, node, record) {
                    Ok(job) => jobs.push((bytes, async move { (commit, job.await) })),
                    Err(blocker) => backlog.postpone(commit, blocker),
                }
            }
            for (commit, result) in maintenance::paced(&mut pace, jobs).await {
                match result {
                    Ok(Attempt::Delivered) => delivered += 1,
                    Ok(Attempt::NeedsSettle { key, bytes }) => {
                        // Whatever the outcome, the next pass checks the key again.
                        backlog.postpone(commit, Blocker::NextPass);
                        let beat = &self.beat;
                        settles.push((bytes, async move {
                            maintenance::settle(coordinator, &key, bytes).await;
                            beat.ok();
                        }));
                    }
                    Err(blocker) => backlog.postpone(commit, blocker),
                }
            }
            maintenance::paced(&mut settle_pace, settles).await;
            match total {
                Some(total) => publish(total.saturating_sub(delivered), true),
                None => publish(backlog.count(|_| true), is_end),
            }
            if is_end {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// The result of one attempt to move a record from a spare to its homes.
enum Attempt {
    /// The spare has dropped it.
    Delivered,
    /// The key must be committed again first.
    NeedsSettle { key: Key, bytes: usize },
}

/// The job that delivers one hint, if its homes are up.
fn hand_off(
    coordinator: &Arc<Coordinator>,
    beat: &Heartbeat,
    node: usize,
    record: PageRecord,
) -> Result<impl Future<Output = Result<Attempt, Blocker>>, Blocker> {
    let PageRecord { key, held, .. } = record;
    let preference = Arc::clone(coordinator.ring.preference(&key));
    let (Some(rank), Some(state)) = (preference.rank_of(node), held.state) else {
        // The ring has changed since (another BACKENDS): such records are not hints any more, and reads still find them.
        tracing::debug!(?key, node, "found a hint that does not belong to this ring");
        return Err(Blocker::NextDocument);
    };
    if coordinator.ring.stage() != Stage::Settled {
        return Err(Blocker::NextDocument);
    }
    let missing_home =
        |preference: &Preference| Blocker::among(&coordinator.transport, &preference.nodes[..preference.homes()]);
    if let Some(home) = missing_home(&preference) {
        return Err(home);
    }
    Ok(async move {
        // A home may have failed while this job waited for its turn.
        missing_home(&preference).map_or(Ok(()), Err)?;
        let done = attempt(coordinator, &key, &preference, rank, held.accepted, state).await;
        // A pass over many hints may take minutes, so report progress. Hints that still wait for their home are not progress.
        beat.ok();
        done
    })
}

/// Moves a record from the spare of this rank to the homes. Succeeds once the spare has dropped it.
pub(crate) async fn hand_off_record(
    coordinator: &Coordinator,
    key: &Key,
    preference: &Preference,
    rank: usize,
    accepted: Ballot,
    state: State,
) -> Result<(), Blocker> {
    match attempt(coordinator, key, preference, rank, accepted, state).await? {
        Attempt::Delivered => Ok(()),
        Attempt::NeedsSettle { key, bytes } => {
            maintenance::settle(coordinator, &key, bytes).await;
            Err(Blocker::NextPass)
        }
    }
}

async fn attempt(
    coordinator: &Coordinator,
    key: &Key,
    preference: &Preference,
    rank: usize,
    accepted: Ballot,
    state: State,
) -> Result<Attempt, Blocker> {
    // A home with a full disk would reject the value, and settling the key would then store it in that node's reserve.
    if let Some(blocker) = full_home(coordinator, key, accepted, &state).await {
        return Err(blocker);
    }
    let bytes = state.size_bytes();
    let ended = if rank < preference.homes() {
        // A ring change has made the spare a home. Its next write clears the mark.
        Ended::Settle
    } else {
        let hand_off = Handoff::new(accepted, state, preference.homes(), rank, preference.nodes.len());
        maintenance::run(coordinator, key, preference, hand_off).await
    };
    match ended {
        Ended::Settle => Ok(Attempt::NeedsSettle { key: key.clone(), bytes }),
        Ended::Done(false) => Err(Blocker::NextPass),
        Ended::Done(true) => {
            coordinator.metrics.hint_handed_off();
            Ok(Attempt::Delivered)
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::net::SocketAddr;

    use register::message::Held;
    use register::paxos::proposer::Limits;
    use service::clock::system_clock;
    use service::metrics::Metrics;
    use service::{Shutdown, Tasks};

    use http_client::Credentials;

    use super::*;
    use crate::clocks::Clocks;
    use crate::metrics::CoordinatorMetrics;
    use crate::ring::{Backend, Ring};
    use crate::ring::{EmbeddedSettings, NewestRing};
    use crate::transport::OwnCluster;
    use crate::transport::Transport;
    use crate::transport::tests::empty_node;

    /// A coordinator over these nodes, once the running ones respond.
    pub(crate) async fn coordinator_of(nodes: &[SocketAddr], running: usize) -> Arc<Coordinator> {
        let backends = nodes.iter().map(|node| Backend::parse(&format!("http://{node}")).unwrap());
        let ring = Ring::new(backends.collect(), 2).unwrap();
        let metrics = Arc::new(CoordinatorMetrics::new(&Metrics::new("test")));
        let clocks = Arc::new(Clocks::new(500, Limits::default(), system_clock()));
        let own = OwnCluster::new(Vec::new(), &Credentials::default(), clocks);
        let transport = Transport::start(own, NewestRing::first(ring, &EmbeddedSettings::default()), &metrics);
        let responding = || (0..nodes.len()).filter(|&node| transport.view(node).responds()).count();
        let mut updates = transport.updates();
        let all = tokio::time::timeout(Duration::from_secs(10), updates.wait_for(|()| responding() == running));
        assert!(all.await.is_ok(), "they respond");
        Arc::new(Coordinator::new(transport, metrics, Limits::default(), true, 16))
    }

    #[tokio::test]
    async fn each_processed_hint_renews_the_heartbeat() {
        let down = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let nodes = [empty_node().await, empty_node().await, empty_node().await];
        for (nodes, running) in [(nodes, 3), ([nodes[0], nodes[1], down], 2)] {
            let coordinator = coordinator_of(&nodes, running).await;
            let state = State {
                value: None,
                version: Ballot::ZERO,
                expires_at_ms: None,
                fence: 0,
                lineage: register::Lineage::default(),
            };
            let held = Held { accepted: Ballot::ZERO, state: Some(state), promised: Ballot::ZERO, floor: Ballot::ZERO };
            // Of a key whose home is the node that may be down.
            let is_home = |key: &Key| {
                let preference = coordinator.ring.preference(key);
                let homes = &preference.nodes[..preference.homes()];
                homes.iter().any(|&home| *coordinator.ring.backends()[home].url == format!("http://{}", nodes[2]))
            };
            let key = (0..).map(|n| Key::data(&format!("k{n}"))).find(is_home).unwrap();
            let spare = coordinator.ring.preference(&key).nodes[2];
            let hint = PageRecord { key, commit: 1, held, hint_for: None };
            let tasks = Tasks::new(Shutdown::new());
            let beat = tasks.check("hint_flush", Duration::from_secs(60));
            if let Ok(job) = hand_off(&coordinator, &beat, spare, hint) {
                let _ = job.await;
            }
            assert_eq!(tasks.readiness().is_ready(), running == 3, "{running} nodes run");
        }
    }
}
