//! A sorted set of steps that is kept up to date one step at a time.

use std::collections::BTreeSet;

/// Step numbers, sorted by a key and then by number.
#[derive(Debug, Clone, Default)]
pub(super) struct StepSet<K = ()> {
    /// By step number: its key, if it is a member.
    keys: Vec<Option<K>>,
    sorted: BTreeSet<(K, usize)>,
}

impl<K: Copy + Ord> StepSet<K> {
    /// Adds or moves a step, or removes it if it has no key.
    pub(super) fn set(&mut self, step: usize, key: Option<K>) {
        if self.keys.get(step).copied().flatten() == key {
            return;
        }
        if self.keys.len() <= step {
            self.keys.resize(step + 1, None);
        }
        if let Some(old) = std::mem::replace(&mut self.keys[step], key) {
            self.sorted.remove(&(old, step));
        }
        if let Some(key) = key {
            self.sorted.insert((key, step));
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = usize> {
        self.sorted.iter().map(|&(_, step)| step)
    }

    pub(super) fn first(&self) -> Option<usize> {
        self.sorted.first().map(|&(_, step)| step)
    }

    pub(super) fn last(&self) -> Option<usize> {
        self.sorted.last().map(|&(_, step)| step)
    }

    pub(super) fn len(&self) -> usize {
        self.sorted.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.sorted.is_empty()
    }
}

impl StepSet {
    pub(super) fn include(&mut self, step: usize, is_member: bool) {
        self.set(step, is_member.then_some(()));
    }
}
