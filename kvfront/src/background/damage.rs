//! Restores [records that a node cannot read](register::damage), in every phase of the ring.
//!
//! Each pass goes through the nodes' [lists](listing) of damaged keys, which are nearly always empty. A key without a quorum shows in the
//! lists alone, so it costs no request of its own while it waits for a [rescue].

pub(crate) mod listing;
pub(crate) mod rescue;

use std::sync::Arc;
use std::time::Duration;

use register::repair::refill::Refill;
use register::timing::RepairPace;
use service::Heartbeat;

use self::listing::{DamageListing, Damaged};
use super::maintenance::{self, RefillOutcome, UNKNOWN_BYTES};
use super::poll_backoff::{MAX_POLL_PAUSE, PollBackoff};
use super::throttle::Throttle;
use super::worker::{Worker, WorkerState, jittered};
use crate::coordinator::Coordinator;
use crate::ring::Preference;

/// The pause after a pass that has restored nothing.
const POLL_EVERY: Duration = Duration::from_secs(1);
/// The pause after any other pass. More damage is likely, and the reports are out of date.
const POLL_AGAIN_AFTER: Duration = Duration::from_millis(100);

/// See the [module](self).
pub(crate) struct DamageRepair {
    coordinator: Arc<Coordinator>,
    throttle: Arc<Throttle>,
    /// The keys without a quorum in the last pass.
    unrestorable: usize,
    beat: Heartbeat,
    poll_backoff: PollBackoff,
}

impl Worker for DamageRepair {
    const NAME: &'static str = "damage";

    async fn work(&mut self) -> WorkerState {
        let coordinator = &*self.coordinator;
        let (mut listing, mut pace) = (DamageListing::new(coordinator), RepairPace::default());
        let (mut restored, mut unrestorable, mut by_node) = (0, 0, vec![0; coordinator.transport.len()]);
        while let Some(page) = listing.next().await {
            self.beat.ok();
            let (restorable, lost): (Vec<_>, Vec<_>) = page.into_iter().partition(|key| key.is_restorable(coordinator));
            unrestorable += lost.len();
            for node in lost.iter().flat_map(|key| key.above_by_node.keys()) {
                by_node[*node] += 1;
            }
            let jobs = restorable.into_iter().map(|key| (UNKNOWN_BYTES, self.restore(key))).collect();
            let records = maintenance::paced(&mut pace, jobs).await;
            restored += records.iter().sum::<usize>();
        }
        for (node, keys) in by_node.into_iter().enumerate() {
            coordinator.transport.set_unrestorable(node, keys);
        }
        coordinator.metrics.unrestorable_keys(unrestorable);
        if unrestorable > std::mem::replace(&mut self.unrestorable, unrestorable) {
            tracing::error!(
                keys = unrestorable,
                "damaged keys have no quorum of readable copies; GET /damage lists them"
            );
        }
        if restored == 0 {
            return WorkerState::Idle(jittered(POLL_EVERY));
        }
        tracing::info!(records = restored, "restored damaged records from the other nodes");
        WorkerState::Idle(POLL_AGAIN_AFTER)
    }

    async fn idle(&mut self, pause: Duration) {
        self.poll_backoff.wait(pause, MAX_POLL_PAUSE).await;
    }
}

impl DamageRepair {
    pub(crate) fn new(coordinator: Arc<Coordinator>, throttle: Arc<Throttle>, beat: Heartbeat) -> Self {
        beat.ok();
        Self {
            poll_backoff: PollBackoff::new(coordinator.transport.all_clear()),
            coordinator,
            throttle,
            unrestorable: 0,
            beat,
        }
    }

    /// Returns the number of records that it has restored.
    async fn restore(&self, Damaged { key, above_by_node }: Damaged) -> usize {
        let coordinator = &*self.coordinator;
        let list = coordinator.ring.preference(&key);
        let can_help = |node| !above_by_node.contains_key(&node) && coordinator.transport.view(node).may_count();
        if !coordinator.is_ready() || !list.is_quorum(can_help) {
            return 0;
        }
        let mut restored = 0;
        for (node, above) in above_by_node {
            // At the start of a refill, the bound lies in the future.
            if coordinator.clocks.tick() <= above.time {
                continue;
            }
            self.throttle.acquire(&self.beat).await;
            let mut list = Preference::clone(list);
            // A node outside the list gets the state too. Anti-entropy then drops it, as it does a spare's.
            let rank = list.rank_of(node).unwrap_or_else(|| {
                list.nodes.push(node);
                list.names.push(Arc::clone(&coordinator.ring.backends()[node].name));
                list.lists.nodes()
            });
            let job = Refill::of_damaged(above, list.lists.clone(), rank);
            restored += usize::from(
                maintenance::refill(coordinator, &key, &list, job, UNKNOWN_BYTES).await == RefillOutcome::Done,
            );
        }
        restored
    }
}
