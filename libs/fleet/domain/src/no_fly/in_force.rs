//! Which zones are in force, with a cache by the set of them.

use std::sync::{Mutex, PoisonError};

use super::zone::NoFlyZone;

/// Most sets that are kept. Each holds its own outlines and cached lengths.
const SETS_MAX: usize = 6;

/// What was built for the sets of zones that were in force lately.
pub(super) struct InForce<T> {
    /// The zones that do not always apply.
    timed: Vec<usize>,
    /// By the zones that are left out; the most recently used last.
    sets: Mutex<Vec<(Vec<usize>, T)>>,
}

impl<T: Clone> InForce<T> {
    pub(super) fn new(zones: &[NoFlyZone]) -> Self {
        Self {
            timed: (0..zones.len()).filter(|zone| !zones[*zone].valid.is_empty()).collect(),
            sets: Mutex::default(),
        }
    }

    /// The indices of the zones that do not always apply.
    pub(super) fn timed(&self) -> &[usize] {
        &self.timed
    }

    /// What `build` makes of the indices of the zones that always apply, and of the others that count. `None` if all do.
    pub(super) fn subset(
        &self,
        zones: &[NoFlyZone],
        counts: impl Fn(&NoFlyZone) -> bool,
        build: impl FnOnce(&[usize]) -> T,
    ) -> Option<T> {
        let is_left_out = |zone: &usize| !counts(&zones[*zone]);
        let left_out: Vec<usize> = self.timed.iter().copied().filter(is_left_out).collect();
        if left_out.is_empty() {
            return None;
        }
        let mut sets = self.sets.lock().unwrap_or_else(PoisonError::into_inner);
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
