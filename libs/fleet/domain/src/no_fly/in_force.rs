//! A cache of the subsets of zones that were recently in force, so that their routers are built once.

use parking_lot::Mutex;

use super::zone::NoFlyZone;

/// Maximum number of sets kept. Each holds its own outlines and cached lengths.
const SETS_MAX: usize = 6;

/// An LRU cache of one value for each subset of the zones.
pub(super) struct SubsetCache<T> {
    /// The zones that do not always apply.
    timed: Vec<usize>,
    /// Keyed by the zones that are left out; the most recently used last.
    sets: Mutex<Vec<(Vec<usize>, T)>>,
}

impl<T: Clone> SubsetCache<T> {
    pub(super) fn new(zones: &[NoFlyZone]) -> Self {
        Self { timed: (0..zones.len()).filter(|zone| !zones[*zone].valid.is_empty()).collect(), sets: Mutex::default() }
    }

    /// The indices of the zones that do not always apply.
    pub(super) fn timed(&self) -> &[usize] {
        &self.timed
    }

    /// The result of `build` for the indices of the zones that always apply or pass `is_included`. `None` if that is all zones.
    pub(super) fn subset(
        &self,
        zones: &[NoFlyZone],
        is_included: impl Fn(&NoFlyZone) -> bool,
        build: impl FnOnce(&[usize]) -> T,
    ) -> Option<T> {
        let is_left_out = |zone: &usize| !is_included(&zones[*zone]);
        let left_out: Vec<usize> = self.timed.iter().copied().filter(is_left_out).collect();
        if left_out.is_empty() {
            return None;
        }
        let mut sets = self.sets.lock();
        let set = if let Some(place) = sets.iter().position(|(key, _)| *key == left_out) {
            sets.remove(place).1
        } else {
            let applying = (0..zones.len()).filter(|zone| left_out.binary_search(zone).is_err());
            build(&applying.collect::<Vec<_>>())
        };
        if sets.len() >= SETS_MAX {
            sets.remove(0);
        }
        sets.push((left_out, set.clone()));
        Some(set)
    }
}
