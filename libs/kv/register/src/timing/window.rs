//! Congestion windows: how much work to have under way at a time.

use crate::mutants::Mutant;

/// The size of the next part of a job, in bytes or in records.
#[derive(Debug, Clone, Copy)]
pub struct Window {
    size: u64,
    min: u64,
}

impl Window {
    /// A small part may pass in a link's burst allowance, so it vouches for only this many times its size.
    const MAX_GROWTH: u64 = 4;

    /// A window that starts at `size`, and never falls below `min`.
    #[must_use]
    pub const fn new(size: u64, min: u64) -> Self {
        Self { size, min }
    }

    /// Its current size.
    #[must_use]
    pub const fn size(self) -> u64 {
        self.size
    }

    /// Resizes it after a part of `amount`, so that the next takes `target_ms`. A part that was in time never shrinks it.
    pub fn record(&mut self, amount: u64, took_ms: u64, target_ms: u64) {
        let fitting = amount.saturating_mul(target_ms) / took_ms.max(1);
        self.size = if took_ms > target_ms {
            fitting.min(self.size).max(self.min)
        } else {
            fitting.min(amount.saturating_mul(Self::MAX_GROWTH)).max(self.size)
        };
    }

    /// Returns to the minimum, after a part that timed out.
    pub const fn reset(&mut self) {
        self.size = self.min;
    }
}

/// Splits background work on keys into groups, which run one after the other.
#[derive(Debug, Clone, Copy)]
pub struct RepairPace {
    bytes: Window,
    /// The time of the fastest small group. It is the cost of syncs and round trips, which no smaller group would save.
    fastest_ms: Option<u64>,
}

impl Default for RepairPace {
    fn default() -> Self {
        Self { bytes: Window::new(Self::MIN_BYTES, Self::MIN_BYTES), fastest_ms: None }
    }
}

impl RepairPace {
    /// The most keys of a group.
    const MAX_KEYS: usize = 64;
    /// Enough for a full group of small values.
    const MIN_BYTES: u64 = 32 << 10;
    /// The time that a group may spend on transfers, in all its rounds.
    const TRANSFER_MS: u64 = 250;

    /// The bytes of values that may be under way.
    #[must_use]
    pub const fn bytes(&self) -> u64 {
        self.bytes.size()
    }

    /// The number of keys in the next group and their bytes, given the sizes of those that are left. A group has at least one.
    #[must_use]
    pub fn next_group(&self, sizes: impl Iterator<Item = usize>) -> (usize, u64) {
        let (mut keys, mut bytes) = (0, 0);
        for size in sizes.take(Self::MAX_KEYS) {
            if keys > 0 && !self.fits(bytes + size as u64) {
                break;
            }
            (keys, bytes) = (keys + 1, bytes + size as u64);
        }
        (keys, bytes)
    }

    /// Rule: repair works on only as many bytes at once as it moves in 250 ms. Otherwise clients' messages would queue behind it on a slow
    /// link.
    fn fits(&self, bytes: u64) -> bool {
        bytes <= self.bytes.size() || Mutant::RepairFloodsLink.is_active()
    }

    /// Records the time of a group.
    pub fn record(&mut self, bytes: u64, took_ms: u64) {
        if bytes <= Self::MIN_BYTES {
            self.fastest_ms = Some(took_ms.min(self.fastest_ms.unwrap_or(u64::MAX)));
        }
        // Half as much again, because a write may have to wait for the previous commit.
        let fixed_ms = self.fastest_ms.unwrap_or(0) * 3 / 2;
        self.bytes.record(bytes, took_ms, fixed_ms + Self::TRANSFER_MS);
    }
}
