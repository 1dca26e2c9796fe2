//! Compares nodes with each other. A node that is as slow as the others is waited for, because no other quorum would be faster.

use super::SLOW_MS;
use super::node::{Access, Speed};
use crate::mutants::Mutant;

/// The speeds of some nodes, such as those of one key.
#[derive(Debug, Clone, Copy)]
pub struct Comparison {
    /// By [`Access`], the time in which a majority responds. Without one, that of the slowest node that is not suspected.
    majority_ms: [u64; 2],
}

impl Comparison {
    /// Compares these nodes.
    #[must_use]
    pub fn of(nodes: &[Speed]) -> Self {
        let majority_ms = [Access::Read, Access::Write].map(|access| {
            let trusted = nodes.iter().filter(|node| !node.is_suspected);
            let times = trusted.map(|node| node.typical_ms[access as usize]);
            let is_needed = |ms: &u64| times.clone().filter(|other| other < ms).count() <= nodes.len() / 2;
            times.clone().filter(is_needed).max().unwrap_or(0)
        });
        Self { majority_ms }
    }

    /// The usual time of a round of writes.
    #[must_use]
    pub const fn write_ms(self) -> u64 {
        self.majority_ms[Access::Write as usize]
    }

    /// Whether requests should go to a spare at once, besides this node.
    #[must_use]
    pub fn is_bypassed(self, node: &Speed) -> bool {
        node.is_suspected || self.is_lagging(node)
    }

    /// Rule: while a home keeps taking twice as long as a majority of the nodes, plus 100 ms, requests go to the spare at once. Otherwise
    /// each request would first wait 100 ms for that home.
    ///
    /// Repair still uses the node, as it is not down.
    fn is_lagging(self, node: &Speed) -> bool {
        let mut times = node.best_ms.into_iter().zip(self.majority_ms);
        times.any(|(own_ms, majority_ms)| own_ms > 2 * majority_ms + SLOW_MS) && !Mutant::LaggingNodeAwaited.is_active()
    }
}
