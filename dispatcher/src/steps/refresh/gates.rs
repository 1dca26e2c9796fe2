//! Lets the rounds of a quiet system skip the reads of what has not changed. The rounds themselves go on, so no deadline moves.

use domain::keys;
use kv_client::{Kv, ReadGate};

use crate::state::mirror::Mirror;

/// With more drones and open orders than this, something changes all the time, and watches would only add load.
const QUIET_RECORDS_MAX: usize = 200;

/// One gate for each scan that a round repeats. By default, none is skipped.
///
/// The fleet's stop has no gate: a watch may lag, and a stop must apply in the next round.
#[derive(Debug, Default)]
pub(crate) struct Gates {
    pub(super) fleet: ReadGate,
    pub(super) open_orders: ReadGate,
}

impl Gates {
    pub(crate) fn watching(kv: &Kv) -> Self {
        Self { fleet: kv.read_gate(keys::DRONE_PREFIX), open_orders: kv.read_gate(keys::OPEN_PREFIX) }
    }

    /// Prepares the gates for the next round.
    pub(crate) fn prepare(&mut self, mirror: &Mirror, has_failed: bool) {
        if has_failed || mirror.drones.len() + mirror.orders.len() > QUIET_RECORDS_MAX {
            self.fleet.suspend();
            self.open_orders.suspend();
        }
    }
}
