//! The scenarios with a fixed ring. `nemesis::LETTERS` explains the letters in `always` and `nemeses`.

use register::paxos::proposer::Limits;

use crate::kind::Kind;
use crate::overrides::{Burden, Sort, Tilt};
use crate::rng::Rng;
use crate::workload::Work;
use crate::{liveness, ring};

/// Quorums that differ from round to round, and quick restorations whose last step may be late.
const GAPS: Tilt = Tilt {
    requests: &[
        Burden { lost_per_mille: 200, ..Burden::on(Sort::Accept) },
        Burden { lost_per_mille: 100, ..Burden::on(Sort::Read) },
        Burden { lost_per_mille: 100, ..Burden::on(Sort::Prepare) },
        Burden { late_per_mille: 300, late_ms: (10, 300), ..Burden::on(Sort::Install) },
    ],
    limits: Some(Limits { deadline_ms: 2_000, phase_ms: 60, spare_after_ms: 10, backoff_ms: 4 }),
    background_ms: Some(40),
    commit_ms: Some(1),
    think_ms: Some(60),
    fault_pause_ms: Some(200),
    fault_lasts_ms: Some(50),
    ..Tilt::NONE
};

const COPIES: Kind = Kind {
    name: "copies",
    about: "refills copy quiet keys, whose accepts travel for longer than a node takes to lose its disk and be filled",
    keys: (6, 12),
    calls: (6, 14),
    work: Work { get: 70, put: 15, delete: 5, cas: 10, cas_version: 0, ..Work::PLAIN },
    always: "w",
    nemeses: "lur",
    tilt: Tilt {
        requests: &[Burden {
            lost_per_mille: 150,
            late_per_mille: 300,
            late_ms: (500, 4_000),
            ..Burden::on(Sort::Accept)
        }],
        limits: Some(Limits { deadline_ms: 8_000, phase_ms: 6_000, spare_after_ms: 3_000, backoff_ms: 4 }),
        background_ms: Some(5_000),
        think_ms: Some(1_000),
        fault_pause_ms: Some(1_500),
        fault_lasts_ms: Some(100),
        ..Tilt::NONE
    },
    ..Kind::DEFAULT
};

impl Kind {
    /// The kinds whose ring never changes.
    pub(crate) const FIXED: &'static [Self] = &[
        Self::DEFAULT,
        Self {
            name: "plain",
            about: "one key, two homes and a spare; the network at its worst",
            keys: (1, 1),
            calls: (3, 8),
            work: Work::PLAIN,
            always: "lud",
            nemeses: "ci",
            ..Self::DEFAULT
        },
        Self {
            name: "restarts",
            about: "a few keys, whose nodes' floors rise with each other; coordinators die and are replaced",
            keys: (1, 3),
            calls: (3, 8),
            work: Work::PLAIN,
            always: "ludr",
            nemeses: "ci",
            ..Self::DEFAULT
        },
        Self {
            name: "five",
            about: "three homes and two spares",
            homes: 3,
            nodes: 5,
            keys: (1, 3),
            calls: (3, 8),
            work: Work::PLAIN,
            always: "ludr",
            nemeses: "cip",
            ..Self::DEFAULT
        },
        Self {
            name: "four",
            about: "three homes of four nodes",
            homes: 3,
            nodes: 4,
            keys: (1, 2),
            calls: (3, 8),
            work: Work::PLAIN,
            always: "lud",
            nemeses: "ci",
            ..Self::DEFAULT
        },
        Self {
            name: "two",
            about: "two nodes that are all homes",
            nodes: 2,
            keys: (1, 2),
            calls: (3, 8),
            work: Work::PLAIN,
            always: "lud",
            nemeses: "is",
            ..Self::DEFAULT
        },
        Self {
            name: "ttl",
            about: "values that expire",
            keys: (1, 3),
            calls: (3, 10),
            work: Work { ttl_per_mille: 800, ..Work::PLAIN },
            always: "ludr",
            nemeses: "cik",
            ..Self::DEFAULT
        },
        Self {
            name: "fences",
            about: "writes with fences",
            keys: (1, 2),
            calls: (3, 8),
            work: Work { get: 25, put: 40, delete: 0, cas: 35, cas_version: 0, fence_per_mille: 700, ..Work::PLAIN },
            always: "ludr",
            nemeses: "ci",
            ..Self::DEFAULT
        },
        Self {
            name: "locks",
            about: "locks that never expire",
            keys: (1, 2),
            calls: (3, 8),
            work: Work { lock_per_mille: 1_000, ..Work::PLAIN },
            always: "ludr",
            nemeses: "ci",
            ..Self::DEFAULT
        },
        Self {
            name: "ending-locks",
            about: "locks that expire",
            keys: (1, 2),
            calls: (3, 8),
            work: Work { lock_per_mille: 1_000, lock_ttl_ms: 3_000, ..Work::PLAIN },
            always: "lud",
            nemeses: "cik",
            ..Self::DEFAULT
        },
        Self {
            name: "one",
            about: "consistency one: only the final convergence is checked",
            keys: (1, 3),
            calls: (3, 10),
            work: Work { cas: 0, cas_version: 0, one_per_mille: 700, ..Work::PLAIN },
            always: "ludr",
            nemeses: "ci",
            ..Self::DEFAULT
        },
        Self {
            name: "retries",
            about: "changes whose answers are lost are sent again, and take effect once",
            keys: (1, 3),
            calls: (3, 10),
            work: Work { retry_per_mille: 800, ..Work::PLAIN },
            always: "ludr",
            nemeses: "cis",
            ..Self::DEFAULT
        },
        Self {
            name: "deletes",
            about: "keys are created and deleted constantly, while their tombstones are collected",
            keys: (1, 2),
            calls: (4, 12),
            work: Work { get: 30, put: 20, delete: 30, cas: 15, cas_version: 5, ..Work::PLAIN },
            always: "lud",
            nemeses: "cirp",
            ..Self::DEFAULT
        },
        Self {
            name: "crashes",
            about: "nodes crash all the time, and are back soon",
            keys: (1, 2),
            calls: (8, 20),
            work: Work { get: 30, put: 10, delete: 10, cas: 50, cas_version: 0, ..Work::PLAIN },
            always: "cd",
            nemeses: "lua",
            ..Self::DEFAULT
        },
        Self {
            name: "reserved",
            about: "coordinators that change one key again and again, while copies of their changes come from elsewhere first",
            keys: (1, 1),
            clients: (2, 4),
            calls: (5, 14),
            work: Work { get: 40, put: 0, delete: 0, cas: 60, cas_version: 0, ..Work::PLAIN },
            always: "d",
            nemeses: "luip",
            ..Self::DEFAULT
        },
        Self {
            name: "collecting",
            about: "mostly deletes, and coordinators that collect them at once",
            keys: (1, 1),
            clients: (2, 3),
            calls: (4, 10),
            work: Work { get: 25, put: 10, delete: 40, cas: 25, cas_version: 0, ..Work::PLAIN },
            always: "lud",
            nemeses: "cir",
            ..Self::DEFAULT
        },
        Self {
            name: "reborn",
            about: "coordinators die all the time, and clocks jump",
            keys: (1, 1),
            calls: (6, 16),
            work: Work { get: 30, put: 30, delete: 0, cas: 40, cas_version: 0, ..Work::PLAIN },
            always: "rk",
            nemeses: "ld",
            ..Self::DEFAULT
        },
        Self {
            name: "first-start",
            about: "the nodes are new when the world begins",
            keys: (1, 3),
            calls: (3, 10),
            work: Work::PLAIN,
            always: "ld",
            nemeses: "cirsa",
            first_start: true,
            ..Self::DEFAULT
        },
        Self {
            name: "many-keys",
            about: "more keys than nodes in each list: a node is home of one and spare of the next",
            nodes: 5,
            keys: (8, 24),
            always: "",
            ..Self::DEFAULT
        },
        Self {
            name: "disks",
            about: "disks are lost or rolled back, and are refilled",
            keys: (1, 4),
            always: "ud",
            nemeses: "wbwbwbrsclk",
            ..Self::DEFAULT
        },
        Self {
            name: "turns",
            about: "many clients swap few keys; changes take turns at each coordinator and refute those behind them",
            keys: (1, 2),
            clients: (4, 8),
            calls: (5, 14),
            work: Work {
                get: 20,
                put: 5,
                delete: 10,
                cas: 45,
                cas_version: 20,
                fence_per_mille: 100,
                ttl_per_mille: 50,
                retry_per_mille: 200,
                ..Work::PLAIN
            },
            nemeses: "ludcpirsa",
            turns: true,
            ..Self::DEFAULT
        },
        Self {
            name: "together",
            about: "many clients write few keys blindly, in shared turns, and swap them in between",
            keys: (1, 2),
            clients: (4, 8),
            calls: (5, 14),
            work: Work {
                get: 20,
                put: 45,
                delete: 10,
                cas: 15,
                cas_version: 10,
                fence_per_mille: 50,
                ttl_per_mille: 50,
                retry_per_mille: 100,
                ..Work::PLAIN
            },
            nemeses: "ludcpirsa",
            turns: true,
            ..Self::DEFAULT
        },
        Self {
            name: "meeting",
            about: "coordinators that share an incarnation and a coarse clock, so that their ballots collide; every change is prepared",
            keys: (1, 2),
            calls: (4, 12),
            work: Work { get: 25, put: 0, delete: 0, cas: 50, cas_version: 25, ..Work::PLAIN },
            always: "",
            nemeses: "ludcpisa",
            ballots_meet: true,
            tilt: Tilt { clock_step_ms: 64, ..Tilt::NONE },
            ..Self::DEFAULT
        },
        Self {
            name: "apart",
            about: "coordinators whose clocks are apart change one key in turn: ballots arrive long after they were drawn",
            keys: (1, 1),
            clients: (2, 4),
            calls: (5, 14),
            work: Work { get: 40, put: 0, delete: 0, cas: 60, cas_version: 0, ..Work::PLAIN },
            always: "dk",
            nemeses: "usr",
            ..Self::DEFAULT
        },
        Self {
            name: "halfway",
            about: "deletes that one node takes, and changes between prepare and accept, while tombstones are collected",
            homes: 3,
            keys: (1, 1),
            clients: (2, 4),
            calls: (4, 12),
            work: Work { get: 35, put: 10, delete: 20, cas: 35, cas_version: 0, ..Work::PLAIN },
            always: "",
            nemeses: "lr",
            tilt: Tilt {
                requests: &[
                    Burden { lost_per_mille: 150, ..Burden::on(Sort::Prepare) },
                    Burden { lost_per_mille: 200, late_per_mille: 300, late_ms: (5, 200), ..Burden::on(Sort::Accept) },
                    Burden {
                        lost_per_mille: 100,
                        late_per_mille: 1_000,
                        late_ms: (0, 300),
                        ..Burden::on(Sort::Collect)
                    },
                ],
                limits: Some(Limits { deadline_ms: 2_000, phase_ms: 300, spare_after_ms: 50, backoff_ms: 4 }),
                background_ms: Some(60),
                think_ms: Some(20),
                ..Tilt::NONE
            },
            ..Self::DEFAULT
        },
        Self {
            name: "late-copies",
            about: "one home is hard to reach: what it missed comes long after the key was deleted and collected",
            keys: (1, 2),
            fronts: (3, 4),
            clients: (2, 3),
            calls: (3, 6),
            work: Work { get: 30, put: 20, delete: 20, cas: 30, cas_version: 0, ..Work::PLAIN },
            always: "",
            nemeses: "ulr",
            tilt: Tilt {
                requests: &[
                    Burden { rank: Some(1), late_per_mille: 500, late_ms: (10, 60), ..Burden::on(Sort::Prepare) },
                    Burden { rank: Some(1), lost_per_mille: 800, ..Burden::on(Sort::Accept) },
                    Burden { rank: Some(1), late_per_mille: 1_000, late_ms: (200, 3_000), ..Burden::on(Sort::Install) },
                ],
                limits: Some(Limits { deadline_ms: 2_000, phase_ms: 100, spare_after_ms: 5, backoff_ms: 4 }),
                background_ms: Some(100),
                think_ms: Some(200),
                ..Tilt::NONE
            },
            ..Self::DEFAULT
        },
        Self {
            name: "swapped",
            about: "rarely written keys, whose changes travel for longer than a node takes to lose its disk and be filled",
            homes: 3,
            keys: (3, 8),
            clients: (3, 6),
            calls: (2, 5),
            work: Work { get: 30, put: 50, delete: 0, cas: 20, cas_version: 0, ..Work::PLAIN },
            always: "w",
            nemeses: "lr",
            tilt: Tilt {
                requests: &[Burden {
                    lost_per_mille: 250,
                    late_per_mille: 350,
                    late_ms: (500, 4_000),
                    ..Burden::on(Sort::Accept)
                }],
                limits: Some(Limits { deadline_ms: 8_000, phase_ms: 6_000, spare_after_ms: 3_000, backoff_ms: 4 }),
                background_ms: Some(1_000),
                think_ms: Some(200),
                fault_pause_ms: Some(500),
                fault_lasts_ms: Some(100),
                ..Tilt::NONE
            },
            ..Self::DEFAULT
        },
        Self {
            name: "slow-disks",
            about: "nodes that take long to make things durable, and crash all the time",
            homes: 3,
            keys: (1, 2),
            clients: (2, 4),
            calls: (6, 12),
            work: Work { get: 50, put: 20, delete: 0, cas: 30, cas_version: 0, ..Work::PLAIN },
            always: "c",
            nemeses: "lda",
            tilt: Tilt {
                requests: &[Burden { lost_per_mille: 250, ..Burden::on(Sort::Accept) }],
                limits: Some(Limits { deadline_ms: 2_000, phase_ms: 300, spare_after_ms: 100, backoff_ms: 20 }),
                background_ms: Some(1_000),
                commit_ms: Some(100),
                think_ms: Some(20),
                fault_pause_ms: Some(1_000),
                fault_lasts_ms: Some(50),
                ..Tilt::NONE
            },
            ..Self::DEFAULT
        },
        Self {
            name: "coarse-clocks",
            about: "coordinators die all the time, and clocks stand still between their steps",
            homes: 3,
            keys: (1, 1),
            clients: (2, 4),
            calls: (4, 10),
            work: Work { get: 20, put: 40, delete: 0, cas: 40, cas_version: 0, ..Work::PLAIN },
            always: "r",
            nemeses: "ldk",
            tilt: Tilt {
                requests: &[Burden {
                    lost_per_mille: 100,
                    late_per_mille: 400,
                    late_ms: (10, 300),
                    ..Burden::on(Sort::Accept)
                }],
                think_ms: Some(20),
                fault_pause_ms: Some(50),
                clock_step_ms: 200,
                ..Tilt::NONE
            },
            ..Self::DEFAULT
        },
        Self {
            name: "late-changes",
            about: "nodes are told of changes long after the key was deleted and collected, and crash meanwhile",
            homes: 3,
            keys: (1, 1),
            clients: (2, 3),
            calls: (2, 4),
            work: Work { get: 20, put: 40, delete: 40, cas: 0, cas_version: 0, ..Work::PLAIN },
            always: "c",
            nemeses: "ul",
            tilt: Tilt {
                requests: &[Burden { late_per_mille: 250, late_ms: (300, 3_000), ..Burden::on(Sort::Accept) }],
                limits: Some(Limits { deadline_ms: 2_000, phase_ms: 100, spare_after_ms: 50, backoff_ms: 4 }),
                background_ms: Some(100),
                think_ms: Some(600),
                fault_pause_ms: Some(800),
                fault_lasts_ms: Some(50),
                ..Tilt::NONE
            },
            ..Self::DEFAULT
        },
        Self {
            name: "conditions",
            about: "writes and deletes with sets of versions or an exact value as their condition, some with an expiry",
            keys: (1, 2),
            calls: (3, 10),
            work: Work { write_if_per_mille: 500, ttl_per_mille: 300, retry_per_mille: 300, ..Work::PLAIN },
            always: "ludr",
            nemeses: "cik",
            turns: true,
            ..Self::DEFAULT
        },
        Self {
            name: "counters",
            about: "increments whose answers are lost are sent again: each counts once, and returns the value that it made",
            keys: (1, 2),
            calls: (3, 10),
            work: Work::COUNTERS,
            always: "ludr",
            nemeses: "cis",
            ..Self::DEFAULT
        },
        Self {
            name: "busy-counters",
            about: "many clients count in turns, some with a fence or an expiry, faster than a lineage remembers",
            keys: (1, 2),
            clients: (4, 8),
            calls: (5, 14),
            work: Work { fence_per_mille: 100, ttl_per_mille: 50, batch_per_mille: 100, ..Work::COUNTERS },
            nemeses: "ludcpirsakwb",
            turns: true,
            ..Self::DEFAULT
        },
        Self {
            name: "inspections",
            about: "locks that expire are inspected all the time",
            keys: (1, 2),
            calls: (4, 12),
            work: Work { lock_ttl_ms: 3_000, ..Work::INSPECTIONS },
            always: "lud",
            nemeses: "cikrs",
            ..Self::DEFAULT
        },
        Self {
            name: "damage",
            about: "records become unreadable under a typical workload, with any one or two other nemeses",
            always: "x",
            ..Self::DEFAULT
        },
        Self {
            name: "damage-five",
            about: "unreadable records with fences and expiry, on three homes and two spares",
            homes: 3,
            nodes: 5,
            keys: (1, 3),
            calls: (5, 14),
            work: Work { fence_per_mille: 300, ttl_per_mille: 100, ..Work::PLAIN },
            always: "x",
            nemeses: "ludcpirsakwb",
            ..Self::DEFAULT
        },
        Self {
            name: "damage-gaps",
            about: "records become unreadable all the time, while changes reach a bare quorum and restorations arrive late",
            keys: (1, 2),
            calls: (8, 20),
            work: Work::PLAIN,
            always: "x",
            nemeses: "uc",
            tilt: GAPS,
            ..Self::DEFAULT
        },
        Self {
            name: "damage-fences",
            about: "the same with fences, which a half-done blind write does not know",
            keys: (1, 2),
            calls: (4, 10),
            work: Work { get: 10, put: 70, delete: 0, cas: 20, cas_version: 0, fence_per_mille: 500, ..Work::PLAIN },
            always: "x",
            nemeses: "ur",
            tilt: Tilt { background_ms: Some(10), fault_pause_ms: Some(100), ..GAPS },
            ..Self::DEFAULT
        },
        Self {
            name: "damage-disks",
            about: "disks are lost while other nodes cannot read some records",
            keys: (3, 8),
            calls: (8, 20),
            work: Work { get: 100, ..Work::PLAIN },
            always: "xw",
            nemeses: "ubr",
            tilt: Tilt {
                background_ms: Some(1_000),
                think_ms: Some(600),
                fault_pause_ms: Some(1_500),
                fault_lasts_ms: Some(300),
                ..GAPS
            },
            ..Self::DEFAULT
        },
        Self {
            name: "scans",
            about: "scans with cached pages serve most reads, with any one or two nemeses",
            calls: (20, 50),
            work: Work::SCANS,
            nemeses: "ludcpiwbfksrax",
            ..Self::DEFAULT
        },
        Self {
            name: "scans-gaps",
            about: "the same while changes reach a bare quorum, and nodes crash all the time",
            keys: (1, 3),
            calls: (20, 50),
            work: Work::SCANS,
            always: "lc",
            nemeses: "uipx",
            tilt: GAPS,
            ..Self::DEFAULT
        },
        Self {
            name: "paced",
            about: "the default kind with kvfront's adaptive timers and key queues",
            turns: true,
            ..Self::DEFAULT
        },
        Self {
            name: "duplicates",
            about: "one busy key; messages arrive twice, and the sender gets the response to either copy",
            keys: (1, 1),
            work: Work::PLAIN,
            always: "u",
            nemeses: "lcw",
            tilt: Tilt { commit_ms: Some(1), think_ms: Some(10), ..Tilt::NONE },
            ..Self::DEFAULT
        },
        Self {
            name: "skewed-duplicates",
            about: "messages that were rejected for a clock arrive again when it is right",
            keys: (1, 2),
            clients: (2, 3),
            calls: (5, 15),
            work: Work::PLAIN,
            always: "uh",
            nemeses: "ulc",
            tilt: Tilt {
                think_ms: Some(1_000),
                fault_pause_ms: Some(5_000),
                fault_lasts_ms: Some(1_000),
                ..Tilt::NONE
            },
            ..Self::DEFAULT
        },
        Self {
            name: "late-duplicates",
            about: "a spare rejects a put for a fence, and gets it again after handing off the record with that fence",
            keys: (1, 1),
            clients: (1, 2),
            calls: (20, 40),
            work: Work { get: 65, put: 35, delete: 0, cas: 0, cas_version: 0, fence_per_mille: 400, ..Work::PLAIN },
            always: "uc",
            nemeses: "",
            tilt: Tilt {
                requests: &[
                    Burden { lost_per_mille: 400, ..Burden::on(Sort::Prepare) },
                    Burden { lost_per_mille: 200, ..Burden::on(Sort::Read) },
                ],
                limits: Some(Limits { deadline_ms: 50, phase_ms: 50, spare_after_ms: 15, backoff_ms: 4 }),
                background_ms: Some(200),
                think_ms: Some(600),
                fault_pause_ms: Some(2_000),
                fault_lasts_ms: Some(1_500),
                ..GAPS
            },
            ..Self::DEFAULT
        },
        Self {
            name: "unmounted",
            about: "all nodes restart on empty disks, or two beside a silent one, until their real disks return",
            always: "a",
            nemeses: "luk",
            tilt: Tilt { think_ms: Some(600), fault_pause_ms: Some(10_000), fault_lasts_ms: Some(3_000), ..GAPS },
            ..Self::DEFAULT
        },
        Self {
            name: "snapshots",
            about: "a node resumes an older snapshot with its memory, while changes reach a bare quorum",
            always: "b",
            nemeses: "lisk",
            tilt: GAPS,
            ..Self::DEFAULT
        },
        COPIES,
        Self { name: "copies-five", about: "the same with three homes and two spares", homes: 3, nodes: 5, ..COPIES },
        Self { name: "copies-homes", about: "the same with three homes and no spare", homes: 3, ..COPIES },
        Self {
            name: "copies-mixed",
            about: "refills copy keys of a typical workload, while disks are also rolled back or damaged",
            keys: (8, 16),
            calls: (5, 12),
            always: "w",
            nemeses: "bbxxludcpifksr",
            tilt: Tilt { requests: &[], limits: None, background_ms: Some(500), ..COPIES.tilt },
            ..Self::DEFAULT
        },
    ];

    /// The kind with this name.
    #[must_use]
    pub fn named(name: &str) -> Option<&'static Self> {
        Self::all().into_iter().find(|kind| kind.name == name)
    }

    /// References to all kinds.
    #[must_use]
    pub fn all() -> Vec<&'static Self> {
        Self::FIXED.iter().chain(ring::KINDS).chain(liveness::KINDS).collect()
    }

    /// Whether its histories must be linearizable. They need not be if some operations accept a single response.
    pub(crate) fn must_be_linearizable(&self) -> bool {
        self.work.one_per_mille == 0
    }

    /// Whether scans serve gets. Such kinds have no locks and at most ten keys, so that names sort like numbers.
    pub(crate) fn has_scans(&self) -> bool {
        matches!(self.name, "scans" | "scans-gaps" | "ring-scans")
    }

    /// Whether operations have adaptive timers under all faults. Fixed ones fire sooner, which tests the protocol harder.
    pub(crate) fn is_paced(&self) -> bool {
        self.name == "paced"
    }

    /// Whether refills copy the keys at rest. The other kinds rewrite their keys so often that few are.
    pub(crate) fn copies_keys(&self) -> bool {
        matches!(self.name, "copies" | "copies-five" | "copies-homes" | "copies-mixed" | "ring-copies")
    }

    /// Whether nodes that crash together start without their disks.
    pub(crate) fn unmounts_disks(&self) -> bool {
        self.name == "unmounted"
    }

    /// Whether a node goes back to an older disk without a restart.
    pub(crate) fn resumes_snapshots(&self) -> bool {
        self.name == "snapshots"
    }

    /// Whether coordinators compare the commit numbers of responses, as kvfront does.
    pub(crate) fn tracks_commits(&self) -> bool {
        self.is_paced() || self.unmounts_disks() || self.resumes_snapshots()
    }

    /// The key of a client's next call. Low numbers are more likely.
    pub(crate) fn draw_key(&self, rng: &mut Rng, keys: usize) -> usize {
        let (a, b) = (rng.index(keys), rng.index(keys));
        a.min(b)
    }
}
