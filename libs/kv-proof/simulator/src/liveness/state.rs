//! The state of a world that demands progress.

use std::collections::{BTreeMap, VecDeque};

use register::timing::{Access, NodeTiming, RepairPace};
use register::{Ballot, HlcTime, Reply};

use super::kinds::Conditions;
use crate::event::{LaneId, Message};
use crate::slab::Id;
use crate::task::Task;

/// See the [module](super).
#[derive(Debug)]
pub(crate) struct Liveness {
    pub(super) conditions: Conditions,
    /// By node.
    pub(super) sync_ms: Vec<u64>,
    /// By node, the end of the last sync that its disk has to do.
    pub(super) synced_at_us: Vec<u64>,
    /// The times until which the link is busy, towards the nodes and back.
    pub(super) link_free_us: [u64; 2],
    pub(super) fronts: Vec<Front>,
    pub(super) next_key: usize,
    /// By node and floor, when a refill first raised it. A repetition changes nothing.
    pub(crate) first_raises_us: BTreeMap<(usize, Ballot), u64>,
    pub(super) tally: Tally,
}

/// How a request ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ending {
    Served,
    /// A put with an unknown outcome.
    UnknownPut,
    /// Any other failure.
    Failed,
}

/// The requests that are measured, and their cost.
#[derive(Debug, Default)]
pub(super) struct Tally {
    pub(super) requests: u64,
    pub(super) failed: u64,
    pub(super) late: u64,
    /// The time that disks have spent on records of progress.
    pub(super) progress_ms: u64,
}

/// A coordinator's transport and background work.
#[derive(Debug, Default)]
pub(super) struct Front {
    pub(super) peers: Vec<Peer>,
    /// The calls that hold room on these nodes.
    pub(super) admitted: Vec<(Id, Vec<usize>)>,
    /// The tasks that wait for their group, each with its key.
    pub(super) tasks: VecDeque<(u16, Task)>,
    pub(super) pace: RepairPace,
    /// The keys that handoffs have left to be committed again. As in kvfront, they have their own groups.
    pub(super) settles: VecDeque<u16>,
    pub(super) settle_pace: RepairPace,
    pub(super) group: Option<Group>,
}

/// The running group of background work.
#[derive(Debug)]
pub(super) struct Group {
    pub(super) bytes: u64,
    pub(super) began_us: u64,
    pub(super) has_settles: bool,
}

/// One node, as one coordinator knows it.
#[derive(Debug, Default)]
pub(super) struct Peer {
    pub(super) timing: NodeTiming,
    /// By [`Access`].
    pub(super) lanes: [Lane; 2],
    pub(super) progress_at_us: u64,
}

/// A connection, which carries one envelope at a time.
#[derive(Debug, Default)]
pub(super) struct Lane {
    /// Each with the time at which it is given up.
    pub(super) queue: Vec<(u64, Message)>,
    pub(super) envelope: Option<Envelope>,
}

/// A batch of messages on its way. Without any, it is a probe.
#[derive(Debug)]
pub(super) struct Envelope {
    pub(super) number: u32,
    pub(super) sent_us: u64,
    /// Those of the request, and then of the response too.
    pub(super) bytes: u64,
    pub(super) messages: Vec<(Message, Option<(HlcTime, Reply)>)>,
}

impl Liveness {
    pub(crate) fn new(conditions: Conditions, fronts: usize, nodes: usize) -> Self {
        Self {
            conditions,
            sync_ms: vec![conditions.sync_ms; nodes],
            synced_at_us: vec![0; nodes],
            link_free_us: [0; 2],
            fronts: (0..fronts).map(|_| Front::new(nodes)).collect(),
            next_key: 0,
            first_raises_us: BTreeMap::new(),
            tally: Tally::default(),
        }
    }

    /// A restarted coordinator has no connections and no measurements.
    pub(crate) fn restart(&mut self, front: usize) {
        self.fronts[front] = Front::new(self.sync_ms.len());
    }

    /// Queues a task for the coordinator's next group.
    pub(crate) fn queue_task(&mut self, front: usize, key: u16, task: Task) {
        self.fronts[front].tasks.push_back((key, task));
    }

    pub(crate) fn queue_settle(&mut self, front: usize, key: u16) {
        self.fronts[front].settles.push_back(key);
    }

    pub(super) fn timing(&mut self, lane: LaneId) -> &mut NodeTiming {
        &mut self.fronts[lane.front].peers[lane.node].timing
    }

    pub(super) fn lane(&mut self, lane: LaneId) -> &mut Lane {
        &mut self.fronts[lane.front].peers[lane.node].lanes[usize::from(lane.access == Access::Write)]
    }
}

impl Front {
    fn new(nodes: usize) -> Self {
        Self { peers: (0..nodes).map(|_| Peer::default()).collect(), ..Self::default() }
    }
}
