//! Statistics of ring changes. They show that the worlds reach the situations that they are meant to test.

/// Statistics of the ring changes in one or more worlds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct RingCounts {
    /// Changes that were completed.
    pub completed: u64,
    /// How many of them changed the number of copies.
    pub rf_changed: u64,
    /// Lists that they changed, by the nodes that the old and the new list share: 0, 1, 2, and more.
    pub lists_sharing: [u64; 4],
    /// Changes that were abandoned while copying, and while joint.
    pub abandoned: [u64; 2],
    /// Returns from the joint phase to copying.
    pub copied_again: u64,
    /// Disks of members that were lost while the ring was settled, copying, and joint.
    pub disks_lost: [u64; 3],
    /// Disks that went back to an older copy, likewise.
    pub disks_rolled_back: [u64; 3],
    /// Operations that moved to a newer document.
    pub moved: u64,
    /// How many of them had missed a whole change.
    pub overslept: u64,
}

impl RingCounts {
    /// All numbers.
    pub fn numbers(&mut self) -> impl Iterator<Item = &mut u64> {
        let single =
            [&mut self.completed, &mut self.rf_changed, &mut self.copied_again, &mut self.moved, &mut self.overslept];
        let numbers = single.into_iter().chain(&mut self.lists_sharing);
        let numbers = numbers.chain(&mut self.abandoned).chain(&mut self.disks_lost);
        numbers.chain(&mut self.disks_rolled_back)
    }

    pub(crate) fn add(&mut self, mut other: Self) {
        for (own, other) in self.numbers().zip(other.numbers()) {
            *own += *other;
        }
    }
}
