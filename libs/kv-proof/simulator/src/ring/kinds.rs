//! The scenarios with ring changes. `nemesis::LETTERS` explains the letters in `always` and `nemeses`.

use register::paxos::proposer::Limits;

use super::changes::Changes;
use crate::kind::Kind;
use crate::overrides::{Burden, Sort, Tilt};
use crate::workload::Work;

/// Any change, a few times a second.
const ANY: Changes = Changes {
    first_nodes: 3,
    nodes: (3, 5),
    rf: (2, 2),
    leaving: (0, 3),
    replaces_per_mille: 500,
    back_per_mille: 200,
    pass_ms: 80,
    begin_per_mille: 500,
    copy_per_mille: 300,
    join_per_mille: 500,
    abandon_per_mille: 40,
    sweep_ms: 100,
};

/// Changes that take a few hundredths of a second, so that a message or an operation can outlast them.
const QUICK: Changes = Changes { pass_ms: 10, join_per_mille: 1_000, abandon_per_mille: 10, sweep_ms: 5, ..ANY };

/// Clients, faults and background work at the pace of [`ANY`].
const PACE: Tilt = Tilt {
    background_ms: Some(200),
    think_ms: Some(10),
    fault_pause_ms: Some(800),
    fault_lasts_ms: Some(400),
    ..Tilt::NONE
};

/// Short round timeouts and fast disks.
const FAST_ROUNDS: Tilt = Tilt {
    limits: Some(Limits { deadline_ms: 2_000, phase_ms: 60, spare_after_ms: 10, backoff_ms: 4 }),
    commit_ms: Some(1),
    ..PACE
};

const RING: Kind = Kind {
    name: "ring",
    about: "nodes join, leave and are replaced under a typical workload, with any one or two nemeses",
    nodes: 6,
    keys: (2, 6),
    fronts: (2, 4),
    calls: (30, 90),
    changes: Some(ANY),
    tilt: PACE,
    ..Kind::DEFAULT
};

/// Keys are created and deleted, and mostly read.
const KEY_CHURN: Work = Work { get: 55, put: 15, delete: 20, cas: 10, cas_version: 0, ..Work::PLAIN };

const fn lost(of: Sort, lost_per_mille: u32) -> Burden {
    Burden { lost_per_mille, ..Burden::on(of) }
}

/// All scenarios with ring changes.
pub(crate) const KINDS: &[Kind] = &[
    RING,
    Kind {
        name: "ring-rf",
        about: "the number of copies changes between 1 and 3, and the ring between 1 and 6 nodes",
        nodes: 7,
        changes: Some(Changes { nodes: (1, 6), rf: (1, 3), leaving: (0, 1), ..ANY }),
        ..RING
    },
    Kind {
        name: "ring-work",
        about: "fences, expiry, conditions and retries take turns while the ring changes",
        keys: (1, 3),
        calls: (15, 30),
        work: Work {
            write_if_per_mille: 200,
            fence_per_mille: 300,
            ttl_per_mille: 100,
            retry_per_mille: 500,
            ..Work::PLAIN
        },
        nemeses: "ludcpirsak",
        turns: true,
        ..RING
    },
    Kind {
        name: "ring-locks",
        about: "locks that expire while the ring changes",
        keys: (1, 2),
        calls: (10, 25),
        work: Work { lock_per_mille: 1_000, lock_ttl_ms: 3_000, ..Work::PLAIN },
        nemeses: "ludcpirsk",
        tilt: Tilt { think_ms: Some(400), ..PACE },
        changes: Some(Changes { pass_ms: 300, ..ANY }),
        ..RING
    },
    Kind {
        name: "ring-disks",
        about: "disks are lost or rolled back in every phase of a change",
        keys: (1, 4),
        always: "wb",
        nemeses: "ulrsck",
        tilt: Tilt { think_ms: Some(60), fault_pause_ms: Some(1_500), fault_lasts_ms: Some(100), ..PACE },
        changes: Some(Changes { rf: (2, 3), pass_ms: 200, ..ANY }),
        ..RING
    },
    Kind {
        name: "ring-copies",
        about: "refills copy quiet keys between changes, and changes interrupt them",
        keys: (4, 8),
        calls: (4, 10),
        always: "wb",
        nemeses: "ulrsck",
        tilt: Tilt { think_ms: Some(1_000), fault_pause_ms: Some(1_500), fault_lasts_ms: Some(100), ..PACE },
        changes: Some(Changes { rf: (2, 3), pass_ms: 200, ..ANY }),
        ..RING
    },
    Kind {
        name: "ring-drivers",
        about: "drivers die between any two steps, and often go back",
        keys: (1, 3),
        fronts: (2, 2),
        calls: (15, 30),
        always: "r",
        nemeses: "lusic",
        changes: Some(Changes { abandon_per_mille: 80, pass_ms: 30, ..QUICK }),
        tilt: Tilt { fault_pause_ms: Some(400), background_ms: Some(50), fault_lasts_ms: Some(100), ..FAST_ROUNDS },
        ..RING
    },
    Kind {
        name: "ring-asleep",
        about: "coordinators sleep through whole changes, in the middle of operations on keys that are deleted and collected meanwhile",
        keys: (1, 2),
        fronts: (4, 4),
        clients: (4, 4),
        calls: (10, 20),
        work: KEY_CHURN,
        always: "s",
        nemeses: "ul",
        changes: Some(Changes { nodes: (3, 3), leaving: (2, 3), begin_per_mille: 200, ..QUICK }),
        tilt: Tilt {
            limits: Some(Limits { deadline_ms: 8_000, phase_ms: 60, spare_after_ms: 10, backoff_ms: 4 }),
            background_ms: Some(30),
            commit_ms: Some(5),
            fault_pause_ms: Some(200),
            fault_lasts_ms: Some(800),
            loyal_per_mille: Some(1_000),
            ..PACE
        },
        ..RING
    },
    Kind {
        name: "ring-absent",
        about: "a node is away while its keys move to other nodes, are deleted there, and move back",
        keys: (4, 8),
        clients: (2, 3),
        calls: (15, 30),
        work: KEY_CHURN,
        always: "c",
        nemeses: "u",
        changes: Some(Changes {
            nodes: (5, 6),
            leaving: (0, 0),
            back_per_mille: 1_000,
            pass_ms: 40,
            begin_per_mille: 200,
            ..QUICK
        }),
        tilt: Tilt {
            background_ms: Some(60),
            think_ms: Some(150),
            fault_pause_ms: Some(200),
            fault_lasts_ms: Some(2_000),
            ..FAST_ROUNDS
        },
        ..RING
    },
    Kind {
        name: "ring-gaps",
        about: "copies and changes miss some nodes, so that keys reach the next ring on a bare quorum or not at all",
        keys: (3, 8),
        clients: (2, 4),
        calls: (10, 25),
        work: KEY_CHURN,
        always: "",
        nemeses: "uic",
        changes: Some(Changes { nodes: (3, 4), leaving: (1, 2), pass_ms: 30, join_per_mille: 300, ..QUICK }),
        tilt: Tilt {
            requests: &[
                lost(Sort::Copy, 500),
                lost(Sort::Accept, 200),
                lost(Sort::Read, 100),
                lost(Sort::Prepare, 100),
            ],
            background_ms: Some(40),
            think_ms: Some(60),
            ..FAST_ROUNDS
        },
        ..RING
    },
    Kind {
        name: "ring-promises",
        about: "swaps that one node takes are given up, and the ring changes before another coordinator uses its reserved ballot",
        keys: (6, 10),
        fronts: (2, 2),
        clients: (2, 2),
        calls: (60, 120),
        work: Work { get: 30, put: 0, delete: 0, cas: 70, cas_version: 0, ..Work::PLAIN },
        always: "",
        nemeses: "u",
        changes: Some(Changes {
            nodes: (3, 3),
            leaving: (2, 2),
            replaces_per_mille: 1_000,
            back_per_mille: 0,
            copy_per_mille: 1_000,
            join_per_mille: 400,
            ..QUICK
        }),
        tilt: Tilt {
            requests: &[
                Burden { rank: Some(0), ..lost(Sort::Accept, 450) },
                Burden { rank: Some(1), ..lost(Sort::Accept, 450) },
                Burden { rank: Some(0), ..lost(Sort::Read, 500) },
                Burden { rank: Some(0), ..lost(Sort::Prepare, 200) },
            ],
            limits: Some(Limits { deadline_ms: 25, phase_ms: 25, spare_after_ms: 8, backoff_ms: 4 }),
            background_ms: Some(4_000),
            think_ms: Some(10),
            loyal_per_mille: Some(1_000),
            ..FAST_ROUNDS
        },
        ..RING
    },
    Kind {
        name: "ring-hints",
        about: "a spare is about to become a home: it takes hints and late copies, while reads wait for it",
        nodes: 3,
        keys: (1, 2),
        clients: (2, 4),
        calls: (10, 25),
        work: Work { get: 60, put: 40, delete: 0, cas: 0, cas_version: 0, ..Work::PLAIN },
        always: "",
        nemeses: "u",
        changes: Some(Changes {
            nodes: (3, 3),
            rf: (3, 3),
            leaving: (0, 0),
            back_per_mille: 1_000,
            copy_per_mille: 20,
            join_per_mille: 20,
            abandon_per_mille: 0,
            ..ANY
        }),
        tilt: Tilt {
            requests: &[
                Burden { late_per_mille: 1_000, late_ms: (20, 300), ..Burden::on(Sort::Copy) },
                Burden { rank: Some(0), ..lost(Sort::Accept, 400) },
                Burden { rank: Some(1), ..lost(Sort::Read, 400) },
                Burden { rank: Some(2), late_per_mille: 800, late_ms: (20, 200), ..Burden::on(Sort::Read) },
            ],
            limits: Some(Limits { deadline_ms: 2_000, phase_ms: 300, spare_after_ms: 10, backoff_ms: 4 }),
            background_ms: Some(60),
            ..FAST_ROUNDS
        },
        ..RING
    },
    Kind {
        name: "ring-counters",
        about: "increments are retried and take turns while the ring changes",
        keys: (1, 3),
        calls: (15, 30),
        work: Work::COUNTERS,
        nemeses: "ludcpirsak",
        turns: true,
        ..RING
    },
    Kind {
        name: "ring-inspections",
        about: "locks are taken, released and inspected while the ring changes",
        keys: (1, 3),
        calls: (15, 30),
        work: Work::INSPECTIONS,
        nemeses: "ludcpirsk",
        ..RING
    },
    Kind {
        name: "ring-damage",
        about: "records become unreadable in every phase of a change, also those that choose the next document",
        always: "x",
        nemeses: "wwbbulrsckai",
        changes: Some(Changes { rf: (2, 3), ..ANY }),
        tilt: Tilt { think_ms: Some(30), ..PACE },
        ..RING
    },
    Kind {
        name: "ring-damage-gaps",
        about: "rings of one or two copies change faster than unreadable records are restored",
        keys: (3, 8),
        clients: (2, 4),
        calls: (10, 25),
        work: KEY_CHURN,
        always: "x",
        nemeses: "uc",
        changes: Some(Changes { nodes: (2, 4), rf: (1, 2), leaving: (1, 2), pass_ms: 30, ..QUICK }),
        tilt: Tilt {
            requests: &[lost(Sort::Copy, 500)],
            think_ms: Some(60),
            fault_pause_ms: Some(200),
            fault_lasts_ms: Some(100),
            ..FAST_ROUNDS
        },
        ..RING
    },
    Kind {
        name: "ring-scans",
        about: "scans with cached pages serve most reads while the ring changes",
        work: Work::SCANS,
        nemeses: "ludcpiwbfksra",
        ..RING
    },
];
