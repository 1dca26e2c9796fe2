//! The state of a coordinator and of its state machines.

use register::Ballot;
use register::membership::NodeStatus;
use register::paxos::ballot::Clock;
use register::paxos::proposer::key_queue::{KeyQueues, TurnStart};
use register::paxos::proposer::memory::MemoryLimits;
use register::paxos::proposer::{Coordinator, Limits, Operation};
use register::rollback::KnownCommits;

use crate::event::SimEvent;
use crate::kind::Kind;
use crate::ring::{DocumentId, DriverStep, RingState};
use crate::scan::state::Scans;
use crate::slab::Id;
use crate::task::Task;
use crate::time::MAX_SKEW_MS;

/// The common incarnation of all coordinators in worlds with `ballots_meet`. No node has it.
const SHARED_INCARNATION: u64 = u64::MAX;

/// One simulated coordinator.
#[derive(Debug)]
pub(crate) struct SimCoordinator {
    pub(crate) coordinator: Coordinator,
    pub(super) limits: Limits,
    /// Error of its wall clock.
    pub(crate) offset_ms: i64,
    pub(crate) paused: bool,
    /// Number of its starts.
    pub(crate) start: u32,
    /// Whether it knows the clocks of enough nodes to draw ballots.
    pub(super) serving: bool,
    /// The nodes whose clocks it knows, one bit each.
    pub(super) known_clocks: u32,
    /// The nodes that its requests do not reach, one bit each.
    pub(crate) requests_cut: u32,
    /// The nodes whose responses do not reach it, one bit each.
    pub(crate) responses_cut: u32,
    /// Number of its passes that requested the status of all nodes.
    pub(crate) pass: u32,
    /// The statuses received in the current pass.
    pub(crate) seen: Vec<Option<NodeStatus>>,
    pub(crate) has_seen_voter: bool,
    /// By node. Empty in most worlds, so that they depend on the nodes' records of each other alone.
    pub(crate) commits: Vec<KnownCommits>,
    /// The same at the start of the current pass.
    pub(crate) commits_at_pass: Vec<KnownCommits>,
    /// The next pass is scheduled already.
    pub(crate) poll_scheduled: bool,
    /// Another pass must follow the scheduled one, because something has happened since it was scheduled.
    pub(crate) poll_again: bool,
    /// Number of background tasks that hold back the next pass over all keys; see `background`.
    pub(crate) tasks: u32,
    /// The node that it is refilling.
    pub(crate) filling: Option<Filling>,
    /// Its view of the ring.
    pub(crate) following: RingState,
    /// Events that arrived while it was paused.
    pub(crate) deferred: Vec<SimEvent>,
    /// Calls that wait behind other changes of the same key.
    pub(crate) key_queues: KeyQueues<Id>,
    pub(crate) scans: Scans,
}

impl SimCoordinator {
    pub(crate) fn new(coordinator: Coordinator, offset_ms: i64) -> Self {
        Self {
            limits: coordinator.limits,
            coordinator,
            offset_ms,
            paused: false,
            start: 0,
            // Nothing has been written when the world begins, so any clock is good enough.
            serving: true,
            known_clocks: 0,
            requests_cut: 0,
            responses_cut: 0,
            pass: 0,
            seen: Vec::new(),
            has_seen_voter: false,
            commits: Vec::new(),
            commits_at_pass: Vec::new(),
            poll_scheduled: false,
            poll_again: false,
            tasks: 0,
            filling: None,
            following: RingState::default(),
            deferred: Vec::new(),
            key_queues: KeyQueues::default(),
            scans: Scans::default(),
        }
    }

    pub(crate) fn clock(&mut self) -> &mut Clock {
        &mut self.coordinator.clock
    }
}

impl Kind {
    /// A coordinator that has just started.
    pub(crate) fn coordinator(&self, incarnation: u64, limits: Limits, seed: u64) -> Coordinator {
        let (incarnation, memory) = if self.ballots_meet {
            (SHARED_INCARNATION, MemoryLimits::NONE)
        } else {
            (incarnation, MemoryLimits::default())
        };
        Coordinator::new(incarnation, MAX_SKEW_MS, limits, seed).with_memory(memory)
    }
}

/// A state machine that a coordinator runs.
#[derive(Debug)]
pub(crate) struct Machine {
    pub(crate) front: u8,
    pub(super) key: u16,
    /// The ring document that its requests are sent under.
    pub(super) document: DocumentId,
    /// The document whose lists its ranks refer to.
    pub(super) ranked_by: DocumentId,
    pub(super) running: Running,
}

impl Machine {
    pub(crate) fn is_background(&self) -> bool {
        matches!(self.running, Running::Task(_) | Running::Operation(_, Owner::Background))
    }
}

/// The receiver of an operation's outcome.
#[derive(Debug)]
pub(crate) enum Owner {
    /// A client's call, with its turn in the key queue.
    Call(Id, Option<TurnStart>),
    /// Background work, whose outcome is ignored.
    Background,
    /// The read of an expired key, with its turn in the key queue.
    Expiry(TurnStart),
    /// The driver of a ring change.
    Driver(DriverStep),
}

#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "most are operations, and a box for each would cost more than the room")]
pub(super) enum Running {
    /// An operation.
    Operation(Operation, Owner),
    /// A background task.
    Task(Task),
}

/// The progress of a refill, which copies a node's keys back from its peers after disk loss.
#[derive(Debug)]
pub(crate) struct Filling {
    /// Identifies this refill in its tasks, so that tasks of an earlier one are ignored.
    pub(crate) number: u32,
    pub(crate) node: usize,
    pub(crate) incarnation: u64,
    pub(crate) above: Ballot,
    /// The nodes that have raised their floors (the ballot promised for all keys without a record), one bit each.
    pub(crate) raised: u32,
    /// Number of keys in progress; none if they have not been listed yet.
    pub(crate) in_flight: Option<usize>,
    /// One of the keys failed, so all have to be processed again.
    pub(crate) again: bool,
}
