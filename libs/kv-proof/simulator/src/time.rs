//! Simulated time and the clocks of machines.

/// Unix milliseconds at which every world begins.
pub(crate) const EPOCH_MS: u64 = 1_700_000_000_000;
/// How far ahead of its own clock a machine accepts other clocks, in milliseconds. This is the programs' default.
pub(crate) const MAX_SKEW_MS: u64 = 500;
/// Largest error of a clock that is not affected by the nemesis `h`, in milliseconds.
pub(crate) const MAX_OFFSET_MS: u64 = 150;
/// The largest difference between the clocks of two machines that communicate. Each may differ from a third one by the skew bound.
pub(crate) const CLOCKS_APART_US: u64 = 2 * (MAX_SKEW_MS + MAX_OFFSET_MS) * US_PER_MS;
/// Microseconds in a millisecond.
pub(crate) const US_PER_MS: u64 = 1_000;

/// The time on a clock with this error and this resolution, in Unix milliseconds.
pub(crate) fn wall_ms(now_us: u64, offset_ms: i64, step_ms: u64) -> u64 {
    let exact_ms = (EPOCH_MS + now_us / US_PER_MS).saturating_add_signed(offset_ms);
    exact_ms - exact_ms % step_ms
}

/// Replacing a node's disk takes at least this long, in microseconds. This is longer than a coordinator's pass over all nodes. A
/// coordinator compares a returning node with what the others remember of it, so their responses must be newer than the node's last changes.
pub(crate) const DISK_SWAP_US: u64 = 500 * US_PER_MS;
