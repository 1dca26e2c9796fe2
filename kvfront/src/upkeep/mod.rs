//! Upkeep: what kvfront does without being asked, each job a [worker](worker::Worker) of its own.
//!
//! | module | in `/ready` | job |
//! | --- | --- | --- |
//! | [`quorum`] | `quorum` | notice when too few nodes answer |
//! | [`membership`] | `membership` | decide with the nodes who votes |
//! | [`hints`] | `hint_flush` | move records that spares keep for a home back to it |
//! | [`refill`] | `refill` | fill a node whose disk was lost |
//! | [`collection`] | `collect` | drop tombstones, expired values and mere promises |
//! | [`repair`] | `repair` | compare replicas, and repair those that differ |
//!
//! Every kvfront does all of it, and several may do the same at the same time: no step needs a lock or a leader.

mod collection;
pub(crate) mod hints;
mod maintenance;
mod membership;
mod pace;
mod quorum;
mod refill;
mod repair;
mod report;
mod worker;

use std::sync::Arc;
use std::time::Duration;

use register::membership::NodeStatus;
use service::Tasks;

use self::collection::Collection;
pub(crate) use self::collection::CollectionCounts;
use self::hints::HintFlush;
use self::membership::Membership;
use self::pace::Pace;
use self::quorum::QuorumWatch;
pub(crate) use self::refill::RefillProgress;
use self::refill::Refilling;
use self::repair::Repair;
pub(crate) use self::repair::RepairCounts;
use self::report::Report;
use crate::config::Config;
use crate::front::Front;

/// `/ready` turns to 503 when too few nodes have voted for this long.
const MEMBERSHIP_MAX_SILENCE: Duration = Duration::from_secs(5);
/// `/ready` turns to 503 when no hint flush succeeded for this many periods, at least [`HINT_MIN_SILENCE`].
const HINT_SILENT_PERIODS: u32 = 5;
/// See [`HINT_SILENT_PERIODS`].
const HINT_MIN_SILENCE: Duration = Duration::from_secs(30);
/// `/ready` turns to 503 when one of the other workers made no step for this long beyond its pause.
const MAX_SILENCE: Duration = Duration::from_secs(60);

/// What the workers last found, for `/cluster`. Lists are by node.
#[derive(Debug)]
pub(crate) struct Upkeep {
    /// What the nodes said of themselves; `None` for those that did not answer when last asked.
    pub(crate) members: Report<Vec<Option<NodeStatus>>>,
    /// Hints that each node held when last listed; `None` before the first listing.
    pub(crate) hints: Report<Vec<Option<usize>>>,
    /// How far this kvfront has come with each node that it is filling.
    pub(crate) refills: Report<Vec<Option<RefillProgress>>>,
    /// The last collection.
    pub(crate) collection: Report<CollectionCounts>,
    /// The last comparison of replicas.
    pub(crate) repair: Report<RepairCounts>,
}

impl Upkeep {
    /// Empty reports for this many nodes.
    pub(crate) fn new(nodes: usize) -> Self {
        Self {
            members: Report::new(vec![None; nodes]),
            hints: Report::new(vec![None; nodes]),
            refills: Report::new(vec![None; nodes]),
            collection: Report::default(),
            repair: Report::default(),
        }
    }

    /// Starts all workers.
    pub(crate) fn start(front: &Arc<Front>, config: &Config, tasks: &Tasks) -> Self {
        let upkeep = Self::new(front.transport.len());
        worker::start(tasks, quorum::MAX_SILENCE, {
            let front = Arc::clone(front);
            move |beat| QuorumWatch::new(front, beat)
        });
        worker::start(tasks, MEMBERSHIP_MAX_SILENCE, {
            let (front, members) = (Arc::clone(front), upkeep.members.clone());
            move |beat| Membership::new(front, members, beat)
        });
        let every = config.hint_flush();
        worker::start(tasks, (every * HINT_SILENT_PERIODS).max(HINT_MIN_SILENCE), {
            let (front, hints) = (Arc::clone(front), upkeep.hints.clone());
            move |beat| HintFlush::new(front, hints, every, beat)
        });
        let pace = Arc::new(Pace::new(config.repair_keys_per_sec));
        worker::start(tasks, MAX_SILENCE, {
            let (front, refills, pace) = (Arc::clone(front), upkeep.refills.clone(), Arc::clone(&pace));
            move |beat| Refilling::new(front, refills, pace, beat)
        });
        let (every, keep) = (config.collect_every(), config.tombstone_keep());
        worker::start(tasks, every + MAX_SILENCE, {
            let (front, counts) = (Arc::clone(front), upkeep.collection.clone());
            move |beat| Collection::new(front, counts, every, keep, beat)
        });
        let every = config.repair_every();
        worker::start(tasks, every + MAX_SILENCE, {
            let (front, counts) = (Arc::clone(front), upkeep.repair.clone());
            move |beat| Repair::new(front, counts, pace, every, beat)
        });
        upkeep
    }
}
