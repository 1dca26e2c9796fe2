//! Polls the nodes for their disk space, and keeps background work from spending the reserves of full disks.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use kv_api::{DiskState, MemoryStatus};
use register::membership::NodeRequest;
use register::state::digest_of;
use register::{Ballot, Key, Reply, Request, State};
use service::Heartbeat;
use tokio::time::{Instant, timeout};

use super::backlog::Blocker;
use super::maintenance;
use super::poll_backoff::{MAX_POLL_PAUSE, PollBackoff};
use super::worker::{Worker, WorkerState};
use crate::coordinator::Coordinator;
use crate::transport::Lifecycle;

const POLL_EVERY: Duration = Duration::from_secs(1);
/// While a disk or the memory is low or full, its state may soon decide whether writes are rejected.
const POLL_LOW_EVERY: Duration = Duration::from_millis(250);
/// Promises are dropped at this age or later, so that few running operations have to start over.
const PROMISE_AGE: Duration = Duration::from_secs(1);
/// A node verifies all its keys before it drops promises. The pause afterwards is this many times as long as that took.
const DROP_PAUSE_FACTOR: u32 = 4;
/// Polling waits this long for a node to drop its promises.
const DROP_TIMEOUT: Duration = Duration::from_secs(2);

/// See the [module](self).
pub(crate) struct DiskWatch {
    coordinator: Arc<Coordinator>,
    beat: Heartbeat,
    poll_backoff: PollBackoff,
    /// When nodes with full disks next drop their promises, and up to which ballot.
    next_drop: Option<(Instant, Ballot)>,
}

impl DiskWatch {
    pub(crate) fn new(coordinator: Arc<Coordinator>, beat: Heartbeat) -> Self {
        beat.ok();
        Self { poll_backoff: PollBackoff::new(coordinator.transport.all_clear()), coordinator, beat, next_drop: None }
    }

    /// A refill leaves a promise on a full spare for each key that it commits, which may exceed the reserve. Raising the floor (a
    /// promise for all keys without a record) replaces them. That is always safe, because the floor rejects every ballot that they did.
    async fn drop_promises(&mut self) {
        let (transport, began) = (&self.coordinator.transport, Instant::now());
        let (mut nodes, view) = (0..transport.len(), |node| transport.view(node));
        if let Some((_, floor)) = self.next_drop.take_if(|(due, _)| *due <= began) {
            let is_full = |node: &usize| view(*node).is_full() && view(*node).lifecycle == Lifecycle::Voting;
            let raise = |node| async move {
                let response = timeout(DROP_TIMEOUT, transport.call_node(node, NodeRequest::Raise { floor })).await;
                if !matches!(response, Ok(Ok(_))) {
                    tracing::debug!(node, "a full node has not dropped its promises yet");
                }
            };
            join_all(nodes.clone().filter(is_full).map(raise)).await;
        }
        if self.next_drop.is_none() && nodes.any(|node| view(node).lifecycle == Lifecycle::Filling) {
            let floor = Ballot { time: self.coordinator.clocks.tick(), incarnation: u64::MAX };
            let pause = PROMISE_AGE.max(began.elapsed() * DROP_PAUSE_FACTOR);
            self.next_drop = Some((Instant::now() + pause, floor));
        }
    }
}

impl Worker for DiskWatch {
    const NAME: &'static str = "disks";

    async fn work(&mut self) -> WorkerState {
        self.drop_promises().await;
        let transport = &self.coordinator.transport;
        join_all((0..transport.len()).map(|node| transport.refresh_disk(node))).await;
        self.beat.ok();
        let mut disks = (0..transport.len()).filter_map(|node| transport.state(node).capacity.disk);
        let are_ok = disks.all(|disk| disk.state == DiskState::Ok)
            && (0..transport.len())
                .all(|node| !transport.state(node).capacity.memory.is_some_and(MemoryStatus::is_low));
        WorkerState::Idle(if are_ok { POLL_EVERY } else { POLL_LOW_EVERY })
    }

    async fn idle(&mut self, pause: Duration) {
        self.poll_backoff.wait(pause, MAX_POLL_PAUSE).await;
    }
}

/// A home of the key that is full and may need more room to store this state. One that has it already must not hold up a
/// handoff, or full nodes would wait for each other to free space.
pub(super) async fn full_home(
    coordinator: &Coordinator,
    key: &Key,
    accepted: Ballot,
    state: &State,
) -> Option<Blocker> {
    let preference = coordinator.ring.preference(key);
    for &home in &preference.nodes[..preference.homes()] {
        if !coordinator.transport.view(home).is_full() {
            continue;
        }
        let digest = maintenance::request(coordinator, home, key, Request::ReadDigest).await;
        if digest == Some(Reply::Digest(digest_of(accepted, state))) {
            continue;
        }
        let Some(Reply::Holds(held)) = maintenance::request(coordinator, home, key, Request::Read).await else {
            return Some(Blocker::NextPass);
        };
        let view = coordinator.transport.view(home);
        let lacks_room = match (&state.value, held.state) {
            (Some(value), old) => view.lacks_room(old.and_then(|old| Some(old.value?.len())), value.len()),
            // A tombstone in place of a state frees room. Without one, the home need not have it for its collection.
            (None, old) => old.is_none(),
        };
        if held.accepted < accepted && lacks_room {
            return Some(Blocker::Room(home));
        }
    }
    None
}
