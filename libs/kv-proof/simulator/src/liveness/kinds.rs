//! The kinds of world that demand progress.

use register::paxos::proposer::Limits;

use crate::kind::Kind;
use crate::overrides::Tilt;
use crate::rng::Rng;
use crate::workload::Work;

/// A fault early in a world, besides its nemeses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Incident {
    /// Clients send five times as much for a while.
    Burst,
    /// All nodes pause for a while.
    Pause,
    /// A node is down for a while, and its spares collect hints.
    Outage,
    /// A node loses its disk.
    DiskLoss,
    /// From now on, one node's syncs take this many milliseconds.
    SlowDisk(u64),
}

/// The hardware and the load of one world, and the service that it must give.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Conditions {
    /// The bandwidth in each direction, which all coordinators and nodes share.
    pub(super) mbit_per_sec: u64,
    pub(super) round_trip_ms: u64,
    pub(super) sync_ms: u64,
    /// The size that each value counts as.
    pub(super) value_bytes: u64,
    /// The interval between two requests, of any clients.
    pub(super) request_every_ms: u64,
    pub(super) incident: Option<Incident>,
    /// Requests are measured from this long after the faults.
    pub(super) recovery_ms: u64,
    /// The share of those that may fail.
    pub(super) failures_per_mille: u64,
    /// Nine of ten must succeed within this time.
    pub(super) prompt_ms: u64,
}

const FAST: Conditions = Conditions {
    mbit_per_sec: 1_000,
    round_trip_ms: 1,
    sync_ms: 2,
    value_bytes: 100,
    request_every_ms: 100,
    incident: None,
    recovery_ms: 15_000,
    failures_per_mille: 0,
    prompt_ms: 2_000,
};

/// Puts and CAS through one coordinator, on so many keys that they rarely meet.
const BASE: Kind = Kind {
    keys: (200, 200),
    fronts: (1, 1),
    work: Work { get: 0, delete: 0, ..Work::PLAIN },
    nemeses: "cpira",
    turns: true,
    tilt: Tilt {
        limits: Some(Limits { deadline_ms: 2_000, phase_ms: 700, spare_after_ms: 100, backoff_ms: 4 }),
        background_ms: Some(2_000),
        fault_pause_ms: Some(6_000),
        fault_lasts_ms: Some(2_000),
        loyal_per_mille: Some(0),
        ..Tilt::NONE
    },
    ..Kind::DEFAULT
};

const PUTS: Work = Work { cas: 0, cas_version: 0, ..BASE.work };

pub(crate) const KINDS: &[Kind] = &[
    Kind {
        name: "live-overload",
        about: "a narrow link is half used; after a burst or a pause, all is served again",
        work: PUTS,
        nemeses: "",
        ..BASE
    },
    Kind {
        name: "live-repair",
        about: "a refill or hinted handoff over a narrow link ends, and no client fails",
        work: PUTS,
        nemeses: "",
        ..BASE
    },
    Kind { name: "live-syncs", about: "every sync takes up to 400 ms", ..BASE },
    Kind { name: "live-distance", about: "every round trip takes up to 400 ms", ..BASE },
    Kind {
        name: "live-one-disk",
        about: "one disk hangs or is slow, and requests do not wait for it",
        work: Work::PLAIN,
        nemeses: "",
        ..BASE
    },
    Kind {
        name: "live-counter",
        about: "two coordinators increment one counter on slow disks",
        keys: (1, 1),
        fronts: (2, 2),
        work: Work { put: 0, incr: 1, ..PUTS },
        nemeses: "",
        ..BASE
    },
    Kind {
        name: "live-locks",
        about: "clients take over expired locks on slow disks, while coordinators expire them",
        keys: (1, 1),
        work: Work { lock_per_mille: 1_000, lock_ttl_ms: 1_000, ..PUTS },
        nemeses: "",
        tilt: Tilt { background_ms: Some(400), ..BASE.tilt },
        ..BASE
    },
];

/// Draws the conditions of a world; none for a kind that demands no progress.
pub(crate) fn conditions_of(kind: &Kind, rng: &mut Rng) -> Option<Conditions> {
    Some(match kind.name {
        "live-overload" => {
            let (mbit_per_sec, value_bytes) = (rng.range(10, 26), rng.range(10_000, 60_000));
            Conditions {
                mbit_per_sec,
                value_bytes,
                // Two copies of each value take half of the link.
                request_every_ms: value_bytes * 2 * 8 * 2 / (mbit_per_sec * 1_000),
                incident: Some([Incident::Burst, Incident::Pause][rng.index(2)]),
                ..FAST
            }
        }
        "live-repair" => Conditions {
            mbit_per_sec: rng.range(10, 26),
            value_bytes: rng.range(10_000, 50_000),
            request_every_ms: 200,
            incident: Some([Incident::Outage, Incident::DiskLoss][rng.index(2)]),
            recovery_ms: 0,
            ..FAST
        },
        "live-syncs" => Conditions { sync_ms: rng.range(100, 401), request_every_ms: 1_000, ..FAST },
        "live-distance" => Conditions { round_trip_ms: rng.range(100, 401), request_every_ms: 1_000, ..FAST },
        "live-one-disk" => Conditions {
            incident: Some(Incident::SlowDisk([rng.range(150, 1_500), 40_000][rng.index(2)])),
            recovery_ms: 0,
            prompt_ms: 50,
            ..FAST
        },
        "live-counter" => {
            let sync_ms = rng.range(40, 70);
            // Five ninths of what one coordinator could do. Two manage about three fifths.
            Conditions { sync_ms, request_every_ms: sync_ms * 9 / 5, recovery_ms: 0, failures_per_mille: 100, ..FAST }
        }
        "live-locks" => Conditions {
            sync_ms: rng.range(100, 250),
            request_every_ms: rng.range(1_000, 1_500),
            recovery_ms: 0,
            ..FAST
        },
        _ => return None,
    })
}
