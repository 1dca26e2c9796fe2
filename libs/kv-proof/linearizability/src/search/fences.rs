//! The constraints that fences put on the order of operations.

use crate::history::{Entry, ModelKind, Op};

/// How a certain operation depends on the key's fence. The operation can no longer be placed once the key's fence exceeds its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FenceUse {
    /// It raised the fence, or kept it.
    Raised,
    /// It was rejected because of exactly this fence.
    Rejected,
}

impl FenceUse {
    /// How the operation depends on the key's fence, and the fence value involved.
    pub(super) fn of(entry: &Entry) -> Option<(Self, u64)> {
        if !entry.is_certain() {
            return None;
        }
        if let Some(seen) = entry.refused_below {
            return Some((Self::Rejected, seen));
        }
        let raises = matches!(
            entry.op,
            Op::Write(_) | Op::Cas { swapped: Some(true), .. } | Op::Incr { .. } | Op::Acquire { took: Some(true), .. }
        );
        entry.fence.filter(|_| raises).map(|fence| (Self::Raised, fence))
    }
}

/// The fences of the certain operations of one key.
///
/// A key's fence never falls. So for each [`FenceUse`], operations are placed in the order of their fences. The lowest remaining fence is
/// then found at the index that equals the number of placed operations.
#[derive(Debug, Default)]
pub(super) struct Fences {
    /// For each use: the fences, sorted.
    fences_by_use: [Vec<u64>; 2],
    /// For each use: how many operations are placed.
    placed_by_use: [usize; 2],
    /// The least difference between two consecutive raised fences: 1 for a lock.
    rise: u64,
}

impl Fences {
    pub(super) fn load(&mut self, history: &[Entry], model: ModelKind) {
        self.rise = u64::from(model == ModelKind::Lock);
        self.placed_by_use = [0; 2];
        self.fences_by_use.iter_mut().for_each(Vec::clear);
        for (fence_use, fence) in history.iter().filter_map(FenceUse::of) {
            self.fences_by_use[fence_use as usize].push(fence);
        }
        self.fences_by_use.iter_mut().for_each(|fences_by_use| fences_by_use.sort_unstable());
    }

    pub(super) fn place(&mut self, fence_use: FenceUse) {
        self.placed_by_use[fence_use as usize] += 1;
    }

    pub(super) fn put_back(&mut self, fence_use: FenceUse) {
        self.placed_by_use[fence_use as usize] -= 1;
    }

    /// True if placing the next operation (with `next` as its use) would make the key's fence too high for a remaining operation.
    pub(super) fn are_passed(&self, next: Option<FenceUse>, fence: u64) -> bool {
        let passed = |fence_use: FenceUse, rise: u64| {
            let placed = self.placed_by_use[fence_use as usize] + usize::from(next == Some(fence_use));
            let lowest = self.fences_by_use[fence_use as usize].get(placed);
            lowest.is_some_and(|&lowest| fence.saturating_add(rise) > lowest)
        };
        passed(FenceUse::Raised, self.rise) || passed(FenceUse::Rejected, 0)
    }

    /// True if an operation was certainly rejected because of exactly this fence.
    pub(super) fn caused_rejection(&self, fence: u64) -> bool {
        self.fences_by_use[FenceUse::Rejected as usize].binary_search(&fence).is_ok()
    }
}
