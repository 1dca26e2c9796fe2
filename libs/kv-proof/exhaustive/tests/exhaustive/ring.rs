//! A ring that changes: the real protocol must not violate any rule, and the wrong ones must be found.

mod protocol;
mod wrong;

use exhaustive::{Bounds, NODES};

/// From the list 0, 1, 2: a home leaves, the spare becomes a home, and the new node is the spare.
const SHIFTED: [usize; NODES] = [1, 2, 3];
/// From the list 0, 1, 2: only the first home stays.
const RENEWED: [usize; NODES] = [0, 3, 4];
/// From the list 0, 1, 2: only the spare stays.
const NEW_HOMES: [usize; NODES] = [3, 4, 2];

/// The numbers of the documents of a first change.
const OLD: u8 = 1;
const COPYING: u8 = 2;
const JOINT: u8 = 3;
const NEW: u8 = 4;

const fn bounds(rounds: u8, timeouts: u8) -> Bounds {
    Bounds::rounds(rounds).faults(timeouts, 0)
}
