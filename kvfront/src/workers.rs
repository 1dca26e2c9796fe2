//! Starts the workers of [`background`](crate::background) and [`rebalance`](crate::rebalance), and holds their reports.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use register::membership::NodeStatus;
use service::Tasks;

use crate::background::anti_entropy::AntiEntropy;
use crate::background::clock_check::ClockCheck;
use crate::background::damage::DamageRepair;
use crate::background::discovery::Discovery;
use crate::background::disks::DiskWatch;
use crate::background::expiry::Expiry;
use crate::background::hinted_handoff::HintedHandoff;
use crate::background::hints_first::HintsFirst;
use crate::background::membership::Membership;
use crate::background::quorum::{self, QuorumWatch};
use crate::background::refill::RefillWorker;
use crate::background::report::Report;
use crate::background::ring_progress::{Progress, SharedProgress};
use crate::background::ring_sync::RingSync;
use crate::background::throttle::Throttle;
use crate::background::tombstone_gc::TombstoneGc;
use crate::background::{CollectionCounts, RefillProgress, RepairCounts, worker};
use crate::config::Config;
use crate::coordinator::{Coordinator, CoordinatorHandle};
use crate::rebalance::Rebalancer;
use crate::ring::{Backend, Ring};

/// `/ready` turns to 503 when too few nodes have voted for this long.
const MEMBERSHIP_MAX_SILENCE: Duration = Duration::from_secs(5);
/// Its check in `/ready` fails when no hint flush succeeded for this many periods, at least [`HINT_MIN_SILENCE`].
const HINT_SILENT_PERIODS: u32 = 5;
/// See [`HINT_SILENT_PERIODS`].
const HINT_MIN_SILENCE: Duration = Duration::from_secs(30);
/// Its check in `/ready` fails when one of the other workers made no step for this long beyond its pause.
const MAX_SILENCE: Duration = Duration::from_secs(60);

/// The workers' latest results, for `/cluster`. Lists are by node, under one ring document.
#[derive(Debug)]
pub(crate) struct Reports {
    /// The nodes' statuses; `None` for those that missed the last poll.
    pub(crate) members: Report<Vec<Option<NodeStatus>>>,
    /// Hints that each node held when last listed; `None` before the first listing.
    pub(crate) hints: Report<Vec<Option<usize>>>,
    /// The progress of each refill that this kvfront runs.
    pub(crate) refills: Report<Vec<Option<RefillProgress>>>,
    /// The last collection.
    pub(crate) collection: Report<CollectionCounts>,
    /// The last comparison of replicas.
    pub(crate) repair: Report<RepairCounts>,
    /// The progress of a ring change.
    change: SharedProgress,
    hints_first: HintsFirst,
}

impl Reports {
    /// Carries the reports over from `before` to `ring`, matching nodes by name.
    fn carry_over(&self, before: &Ring, ring: &Ring, now_unix_ms: u64) -> Self {
        Self {
            members: by_name(&self.members, before, ring),
            hints: by_name(&self.hints, before, ring),
            // A refill restarts under each document.
            refills: Report::new(vec![None; ring.backends().len()]),
            collection: self.collection.clone(),
            repair: self.repair.clone(),
            change: self.change.carry_over(ring.document(), now_unix_ms),
            hints_first: HintsFirst::default(),
        }
    }
}

fn by_name<T: Clone>(report: &Report<Vec<Option<T>>>, before: &Ring, ring: &Ring) -> Report<Vec<Option<T>>> {
    let known = report.snapshot();
    let carry_over = |backend: &Backend| known[before.node_named(&backend.name)?].clone();
    Report::new(ring.backends().iter().map(carry_over).collect())
}

/// The reports of the workers of the newest ring document.
#[derive(Debug)]
pub(crate) struct Workers {
    newest: Mutex<(Arc<Ring>, Arc<Reports>)>,
}

impl Workers {
    /// Empty reports for the nodes of this ring.
    pub(crate) fn new(ring: &Arc<Ring>) -> Self {
        let nodes = ring.backends().len();
        let reports = Reports {
            members: Report::new(vec![None; nodes]),
            hints: Report::new(vec![None; nodes]),
            refills: Report::new(vec![None; nodes]),
            collection: Report::default(),
            repair: Report::default(),
            change: SharedProgress::new(ring.document()),
            hints_first: HintsFirst::default(),
        };
        Self { newest: Mutex::new((Arc::clone(ring), Arc::new(reports))) }
    }

    /// The reports, with nodes numbered as this coordinator numbers them.
    pub(crate) fn of(&self, coordinator: &Coordinator) -> Arc<Reports> {
        let mut newest = self.newest.lock();
        let (ring, reports) = &*newest;
        if ring.epoch() == coordinator.ring.epoch() {
            return Arc::clone(reports);
        }
        let carry_over = Arc::new(reports.carry_over(ring, &coordinator.ring, coordinator.clocks.now_unix_ms()));
        if coordinator.ring.document().number > ring.document().number {
            *newest = (Arc::clone(&coordinator.ring), Arc::clone(&carry_over));
        }
        carry_over
    }

    /// The progress of the ring change under this coordinator's document.
    pub(crate) fn progress(&self, coordinator: &Coordinator) -> Progress {
        self.of(coordinator).change.snapshot()
    }

    /// Starts all workers.
    pub(crate) fn start(coordinators: &Arc<CoordinatorHandle>, config: &Config, tasks: &Tasks) -> Arc<Self> {
        let workers = Arc::new(Self::new(&coordinators.current().ring));
        let reports_of = || {
            let workers = Arc::clone(&workers);
            move |coordinator: &Coordinator| workers.of(coordinator)
        };
        worker::start(tasks, coordinators, MAX_SILENCE, ClockCheck::new);
        worker::start(tasks, coordinators, MAX_SILENCE, Discovery::new);
        worker::start(tasks, coordinators, MAX_SILENCE, RingSync::new);
        let room = tasks.check("room", quorum::MAX_SILENCE);
        room.set_optional();
        worker::start(tasks, coordinators, quorum::MAX_SILENCE, move |coordinator, beat| {
            QuorumWatch::new(coordinator, beat, room.clone())
        });
        let reports = reports_of();
        worker::start(tasks, coordinators, MEMBERSHIP_MAX_SILENCE, move |coordinator, beat| {
            let members = reports(&coordinator).members.clone();
            Membership::new(coordinator, members, beat)
        });
        let (reports, every) = (reports_of(), config.hint_flush());
        let max_silence = (every * HINT_SILENT_PERIODS).max(HINT_MIN_SILENCE);
        worker::start(tasks, coordinators, max_silence, move |coordinator, beat| {
            let Reports { hints, hints_first, .. } = &*reports(&coordinator);
            HintedHandoff::new(coordinator, hints.clone(), hints_first.clone(), every, beat)
        });
        let shared_throttle = Arc::new(Throttle::new(config.repair_keys_per_sec));
        let (reports, throttle) = (reports_of(), Arc::clone(&shared_throttle));
        worker::start(tasks, coordinators, MAX_SILENCE, move |coordinator, beat| {
            let refills = reports(&coordinator).refills.clone();
            RefillWorker::new(coordinator, refills, Arc::clone(&throttle), beat)
        });
        let throttle = Arc::clone(&shared_throttle);
        worker::start(tasks, coordinators, MAX_SILENCE, move |coordinator, beat| {
            DamageRepair::new(coordinator, Arc::clone(&throttle), beat)
        });
        worker::start(tasks, coordinators, MAX_SILENCE, Expiry::new);
        worker::start(tasks, coordinators, MAX_SILENCE, DiskWatch::new);
        let (reports, every, keep) = (reports_of(), config.collect_every(), config.tombstone_keep());
        worker::start(tasks, coordinators, every + MAX_SILENCE, move |coordinator, beat| {
            let Reports { collection, hints_first, .. } = &*reports(&coordinator);
            TombstoneGc::new(coordinator, collection.clone(), hints_first.clone(), every, keep, beat)
        });
        let (reports, every, throttle) = (reports_of(), config.repair_every(), Arc::clone(&shared_throttle));
        worker::start(tasks, coordinators, every + MAX_SILENCE, move |coordinator, beat| {
            let Reports { repair, change, hints_first, .. } = &*reports(&coordinator);
            AntiEntropy::new(
                coordinator,
                repair.clone(),
                change.clone(),
                Arc::clone(&throttle),
                hints_first.clone(),
                every,
                beat,
            )
        });
        let (reports, holder) = (reports_of(), Arc::clone(coordinators));
        worker::start(tasks, coordinators, MAX_SILENCE, move |coordinator, beat| {
            let progress = reports(&coordinator).change.clone();
            Rebalancer::new(coordinator, Arc::clone(&holder), progress, Arc::clone(&shared_throttle), beat)
        });
        workers
    }
}
