//! The definition of a scenario ([`Kind`]). Each seed generates one simulated cluster, or world, from it.

use crate::overrides::Tilt;
use crate::ring::Changes;
use crate::workload::Work;

/// A kind of world: its size, the calls of its clients, and the possible faults.
#[derive(Debug, Clone, Copy)]
pub struct Kind {
    /// Its name on the command line.
    pub name: &'static str,
    /// Its purpose.
    pub about: &'static str,
    /// Number of homes of each key in the first ring.
    pub homes: u8,
    /// Number of nodes.
    pub nodes: u8,
    /// Fewest and most keys.
    pub keys: (u16, u16),
    /// Fewest and most coordinators.
    pub fronts: (u8, u8),
    /// Fewest and most clients.
    pub clients: (u8, u8),
    /// Fewest and most steps per client.
    pub calls: (u32, u32),
    /// The calls of the clients.
    pub work: Work,
    /// Nemeses that are always active, as letters.
    pub always: &'static str,
    /// Nemeses from which each world draws one or two, as letters.
    pub nemeses: &'static str,
    /// The nodes start with empty disks and have not been admitted.
    pub first_start: bool,
    /// Makes ballots collide: all coordinators share one incarnation. If clocks have coarse steps too, two coordinators may draw the same
    /// ballot, and each node promises it to only one of them. This is safe for changes with a prepare phase. It is not safe for blind
    /// writes and for reserved ballots, because a node that has already promised that ballot treats the reservation as granted. So such
    /// worlds have neither: `work` has no puts and plain deletes, and the coordinators remember nothing.
    pub ballots_meet: bool,
    /// Whether each coordinator queues the changes of one key, as kvfront does. Otherwise they run concurrently, which tests the protocol
    /// harder.
    pub turns: bool,
    /// How the ring changes; none if it never does.
    pub changes: Option<Changes>,
    /// Settings that are fixed instead of drawn at random.
    pub tilt: Tilt,
}

impl Kind {
    /// Two homes and a spare, a few keys, and every fault.
    pub(crate) const DEFAULT: Self = Self {
        name: "default",
        about: "a typical workload on a few keys, with any one or two nemeses",
        homes: 2,
        nodes: 3,
        keys: (2, 6),
        fronts: (2, 3),
        clients: (3, 6),
        calls: (10, 40),
        work: Work { batch_per_mille: 100, retry_per_mille: 300, lock_per_mille: 250, ..Work::PLAIN },
        always: "",
        nemeses: "ludcpiwbfkhsra",
        first_start: false,
        ballots_meet: false,
        turns: false,
        changes: None,
        tilt: Tilt::NONE,
    };
}
