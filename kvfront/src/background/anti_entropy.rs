//! Anti-entropy: finds and repairs replicas that differ, even if nobody reads them.
//!
//! Read repair reaches only keys that are read, and hinted handoff only writes that left a hint. Comparing all other keys one by one would be
//! slow, so each node keeps a Merkle tree (a tree of hashes) per partition. Equal roots mean equal contents; otherwise the leaves show where
//! the difference is.
//!
//! Every `REPAIR_EVERY_SEC`, and soon after a node came back or was filled, each node reports the roots of all its partitions. The homes
//! of a partition should agree, and all other nodes should hold nothing. A partition that differs twice, a moment apart, is not just being
//! written: its leaves are compared, then the keys of the leaves that differ:
//! - homes that hold different ballots: a linearizable get, which writes the newest back, or a new commit if a get needs only some homes;
//! - a spare that holds a record: it is handed over like a hint;
//! - a node that is not in the key's list, as after a change of the ring: it drops its copy once every home holds that or something newer.
//!   A copy that no home has is kept and reported: it may be all that is left of the key.
//!
//! Only voting nodes are compared, and only keys whose whole preference list responds. `REPAIR_KEYS_PER_SEC` limits the rate. Several
//! kvfronts may repair concurrently.
//!
//! While the ring is copying, nodes drop nothing, so only the homes of the settled ring are compared. Repair pauses while the ring is
//! joint, and while the cleanup after a change does the same work.

mod compare;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use register::message::{Held, List, Reply};
use register::partition::PARTITIONS;
use register::paxos::proposer::Outcome;
use register::reconfiguration::Stage;
use register::repair::merkle::LEAVES_PER_PARTITION;
use register::timing::RepairPace;
use register::{Ballot, Key, Request, Standing};
use schemars::JsonSchema;
use serde::Serialize;
use service::Heartbeat;
use tokio::sync::watch;
use tokio::time::sleep;

use self::compare::{Differences, differs, find_differences};
use super::hinted_handoff::hand_off_record;
use super::hints_first::HintsFirst;
use super::maintenance::{self, UNKNOWN_BYTES};
use super::report::Report;
use super::ring_progress::SharedProgress;
use super::throttle::Throttle;
use super::worker::{Worker, WorkerState, jittered};
use crate::coordinator::Coordinator;
use crate::model::command::KeyCommand;
use crate::ring::Preference;
use crate::transport::{BULK_BYTES, KeyPage};

/// The pause before differing partitions are compared again: far longer than a change takes.
const RECHECK_AFTER: Duration = Duration::from_secs(1);
/// The delay after a node recovers. Writes that began without it are still under way.
const AFTER_RECOVERY: Duration = Duration::from_secs(1);
/// Partitions per request for leaves.
const LEAVES_OF_PARTITIONS: usize = 256;
/// Records per page.
const PAGE_RECORDS: u32 = 1_024;

/// The last comparison of the replicas.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(inline)]
pub(crate) struct RepairCounts {
    /// Comparisons completed since this kvfront started.
    passes: u64,
    /// Partitions whose nodes all responded.
    partitions_compared: usize,
    /// Partitions that differed twice in a row.
    partitions_differing: usize,
    /// Keys that were repaired.
    keys_repaired: usize,
    /// Keys that could not be repaired.
    keys_failed: usize,
    /// Records on nodes outside their key's preference list, kept because a node in the list lacks them.
    strays: usize,
}

/// See the [module](self).
pub(crate) struct AntiEntropy {
    coordinator: Arc<Coordinator>,
    /// The result of the last comparison.
    counts: Report<RepairCounts>,
    change: SharedProgress,
    throttle: Arc<Throttle>,
    hints_first: HintsFirst,
    every: Duration,
    updates: watch::Receiver<()>,
    beat: Heartbeat,
}

impl AntiEntropy {
    pub(crate) fn new(
        coordinator: Arc<Coordinator>,
        counts: Report<RepairCounts>,
        change: SharedProgress,
        throttle: Arc<Throttle>,
        hints_first: HintsFirst,
        every: Duration,
        beat: Heartbeat,
    ) -> Self {
        beat.ok();
        Self {
            counts,
            change,
            throttle,
            hints_first,
            every,
            updates: coordinator.transport.updates(),
            beat,
            coordinator,
        }
    }
}

impl Worker for AntiEntropy {
    const NAME: &'static str = "repair";

    fn first_state(&self) -> WorkerState {
        WorkerState::Idle(jittered(self.every))
    }

    async fn work(&mut self) -> WorkerState {
        self.updates.mark_unchanged();
        if self.coordinator.is_ready() && self.coordinator.ring.stage() != Stage::Joint && !self.change.is_cleaning_up()
        {
            let counts = self.compare().await;
            self.coordinator.metrics.compared(counts.partitions_differing, counts.strays);
            if counts.keys_repaired + counts.keys_failed + counts.strays > 0 {
                tracing::info!(?counts, "replicas differed");
            }
            self.counts.update(|last| {
                let passes = last.passes + 1;
                *last = RepairCounts { passes, ..counts };
            });
        }
        self.beat.ok();
        WorkerState::Idle(jittered(self.every))
    }

    async fn idle(&mut self, pause: Duration) {
        tokio::select! {
            () = sleep(pause) => {}
            _ = self.updates.changed() => sleep(AFTER_RECOVERY.min(self.every)).await,
        }
        self.hints_first.wait(&self.beat).await;
    }
}

impl AntiEntropy {
    fn may_drop(&self) -> bool {
        self.coordinator.ring.stage() == Stage::Settled
    }

    /// One comparison, and the repair of what differs.
    async fn compare(&self) -> RepairCounts {
        let mut counts = RepairCounts::default();
        let first = self.differing_partitions(&mut counts).await;
        if first.is_empty() {
            return counts;
        }
        sleep(RECHECK_AFTER).await;
        let mut partitions = self.differing_partitions(&mut counts).await;
        partitions.retain(|partition| first.contains(partition));
        counts.partitions_differing = partitions.len();
        let leaves = self.differing_leaves(&partitions).await;
        if !leaves.is_empty() {
            self.repair_leaves(leaves, &mut counts).await;
        }
        counts
    }

    /// The partitions whose Merkle roots differ, ascending.
    async fn differing_partitions(&self, counts: &mut RepairCounts) -> Vec<u16> {
        let roots = self.hashes(None, PARTITIONS).await;
        let mut differing = Vec::new();
        counts.partitions_compared = 0;
        for partition in 0..PARTITIONS {
            let Some(preference) = self.coordinator.ring.preference_of_partition(partition) else {
                break;
            };
            let sums: Vec<Option<u64>> = roots.iter().map(|roots| roots.as_ref()?.get(partition).copied()).collect();
            let differs = differs(preference, &sums, self.may_drop());
            counts.partitions_compared += usize::from(differs.is_some());
            if differs == Some(true) {
                differing.extend(u16::try_from(partition));
            }
        }
        differing
    }

    /// The differing leaves of these partitions, ascending.
    async fn differing_leaves(&self, partitions: &[u16]) -> Vec<u32> {
        let mut differing = Vec::new();
        for chunk in partitions.chunks(LEAVES_OF_PARTITIONS) {
            let trees = self.hashes(Some(chunk.to_vec()), chunk.len() * LEAVES_PER_PARTITION).await;
            for (index, partition) in chunk.iter().map(|partition| usize::from(*partition)).enumerate() {
                let Some(preference) = self.coordinator.ring.preference_of_partition(partition) else {
                    continue;
                };
                for leaf in 0..LEAVES_PER_PARTITION {
                    let at = index * LEAVES_PER_PARTITION + leaf;
                    let sums: Vec<Option<u64>> = trees.iter().map(|tree| tree.as_ref()?.get(at).copied()).collect();
                    if differs(preference, &sums, self.may_drop()) == Some(true) {
                        differing.extend(u32::try_from(partition * LEAVES_PER_PARTITION + leaf));
                    }
                }
            }
        }
        differing
    }

    /// Hashes by node; `None` for nodes that do not respond, or do not vote.
    async fn hashes(&self, partitions: Option<Vec<u16>>, expected: usize) -> Vec<Option<Vec<u64>>> {
        self.beat.ok();
        let (coordinator, partitions) = (&self.coordinator, &partitions);
        join_all((0..coordinator.transport.len()).map(|node| async move {
            if !coordinator.transport.view(node).is_source() || !coordinator.ring.is_voter(node) {
                return None;
            }
            let reply = coordinator.transport.hashes(node, partitions.clone()).await.ok()?;
            (reply.standing == Standing::Voting && reply.hashes.len() == expected).then_some(reply.hashes)
        }))
        .await
    }

    /// Compares the keys of these leaves, page by page in key order, and repairs those that differ.
    async fn repair_leaves(&self, leaves: Vec<u32>, counts: &mut RepairCounts) {
        let mut after: Option<String> = None;
        let mut pace = RepairPace::default();
        loop {
            let pages = self.pages(&leaves, after.as_deref()).await;
            // A page says nothing about keys after its last record.
            let bound = pages.iter().flatten().filter_map(KeyPage::continues_after).min().cloned();
            let responded: Vec<bool> = pages.iter().map(Option::is_some).collect();
            let copies = copies(pages, bound.as_ref());
            let jobs = copies.into_iter().filter_map(|(key, listed)| {
                let differences = self.differences(&key, &listed, &responded)?;
                Some((UNKNOWN_BYTES, self.repair(key, listed, differences)))
            });
            let jobs = jobs.collect();
            for (repaired, strays) in maintenance::paced(&mut pace, jobs).await.into_iter().flatten() {
                counts.keys_repaired += usize::from(repaired);
                counts.keys_failed += usize::from(!repaired);
                counts.strays += strays;
            }
            match bound {
                Some(bound) => after = Some(bound.as_text().to_owned()),
                None => return,
            }
        }
    }

    async fn pages(&self, leaves: &[u32], after: Option<&str>) -> Vec<Option<KeyPage>> {
        self.beat.ok();
        let coordinator = &self.coordinator;
        join_all((0..coordinator.transport.len()).map(|node| async move {
            if !coordinator.transport.view(node).is_source() || !coordinator.ring.is_voter(node) {
                return None;
            }
            let list = List::Leaves { leaves: leaves.to_vec(), after: after.map(str::to_owned) };
            let page = coordinator.transport.key_page(node, list, PAGE_RECORDS).await.ok()?;
            (page.readable.standing == Standing::Voting).then_some(page)
        }))
        .await
    }

    /// How the copies of a key differ; `None` if they do not, or if one of its nodes has not responded.
    fn differences(&self, key: &Key, listed: &[Ballot], responded: &[bool]) -> Option<Differences> {
        let preference = self.coordinator.ring.preference(key);
        let found = find_differences(preference, listed, self.may_drop());
        let differs = found.homes_differ || !found.spares.is_empty() || !found.strays.is_empty();
        (differs && preference.voters().iter().all(|node| responded[*node])).then_some(found)
    }

    /// Repairs one key. Returns whether that succeeded and how many stray copies remain, or `None` if it needed no repair.
    async fn repair(&self, key: Key, listed: Vec<Ballot>, differences: Differences) -> Option<(bool, usize)> {
        let preference = Arc::clone(self.coordinator.ring.preference(&key));
        let Differences { homes_differ, spares, strays } = differences;
        self.throttle.acquire(&self.beat).await;
        // The pages were read at different times. A key that has changed since is being written, and needs no repair.
        let held = self.read(&key, &preference).await?;
        let moved = |(node, held): (&usize, &Held)| held.accepted != listed[*node];
        if preference.voters().iter().zip(&held).any(moved) {
            return None;
        }
        let mut succeeded = true;
        let bytes = held.iter().map(maintenance::size_of).max().unwrap_or(0);
        if homes_differ && preference.quorum() < preference.homes() {
            // A get ends with the first quorum that agrees, so it would never repair the slowest home.
            succeeded &= maintenance::settle(&self.coordinator, &key, bytes).await;
        } else if homes_differ {
            let outcome = self.coordinator.run_pinned(KeyCommand::get(key.clone())).await;
            // A large value may need more time than a get has.
            succeeded &= matches!(outcome, Outcome::Answered { .. })
                || bytes >= BULK_BYTES && maintenance::settle(&self.coordinator, &key, bytes).await;
        }
        for rank in spares {
            let Held { accepted, state, .. } = &held[rank];
            succeeded &= match state {
                Some(state) => {
                    hand_off_record(&self.coordinator, &key, &preference, rank, *accepted, state.clone()).await.is_ok()
                }
                None => false,
            };
        }
        let mut left = 0;
        for node in strays {
            left += usize::from(!self.drop_stray(&key, &preference, node).await);
        }
        if succeeded && left == 0 {
            self.coordinator.metrics.key_repaired();
        }
        Some((succeeded, left))
    }

    /// Drops the copy on a node outside the key's list, if every home holds that or something newer. Returns true once it is gone.
    async fn drop_stray(&self, key: &Key, preference: &Preference, node: usize) -> bool {
        let Some(Reply::Holds(stray)) = maintenance::request(&self.coordinator, node, key, Request::Read).await else {
            return false;
        };
        let Some(held) = self.read(key, preference).await else {
            return false;
        };
        let fence = |held: &Held| held.state.as_ref().map_or(0, |state| state.fence);
        let homes = &held[..preference.homes()];
        if !homes.iter().all(|home| home.accepted >= stray.accepted && fence(home) >= fence(&stray)) {
            return false;
        }
        let ballot = stray.accepted;
        maintenance::request(&self.coordinator, node, key, Request::Forget { ballot }).await == Some(Reply::Forgotten)
    }

    /// Reads each voter's record of a key, by rank; `None` if one does not respond.
    async fn read(&self, key: &Key, preference: &Preference) -> Option<Vec<Held>> {
        let reads = preference.voters().iter().map(|node| async {
            match maintenance::request(&self.coordinator, *node, key, Request::Read).await {
                Some(Reply::Holds(held)) => Some(held),
                _ => None,
            }
        });
        join_all(reads).await.into_iter().collect()
    }
}

/// Each node's accepted ballot for each key up to the bound; zero if it has none. Damaged keys are left to [their own worker](super::damage).
fn copies(pages: Vec<Option<KeyPage>>, bound: Option<&Key>) -> BTreeMap<Key, Vec<Ballot>> {
    let nodes = pages.len();
    let mut copies: BTreeMap<Key, Vec<Ballot>> = BTreeMap::new();
    let mut damaged = Vec::new();
    for (node, page) in pages.into_iter().enumerate() {
        let Some(page) = page else { continue };
        damaged.extend(page.damaged);
        for record in page.readable.records {
            if bound.is_none_or(|bound| record.key <= *bound) {
                let by_node = copies.entry(record.key).or_insert_with(|| vec![Ballot::ZERO; nodes]);
                by_node[node] = record.held.accepted;
            }
        }
    }
    for key in &damaged {
        copies.remove(key);
    }
    copies
}
