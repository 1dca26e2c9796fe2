//! Finds the watched prefixes of a key, in a time that does not depend on how many others are watched.

use std::collections::{BTreeMap, HashMap};

/// A map whose keys are prefixes. Matching takes one lookup for each distinct length.
#[derive(Debug, Default)]
pub(crate) struct PrefixMap<T> {
    entries: HashMap<Box<str>, T>,
    /// The number of prefixes of each length.
    lengths: BTreeMap<usize, usize>,
}

impl<T> PrefixMap<T> {
    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(crate) fn get_mut(&mut self, prefix: &str) -> Option<&mut T> {
        self.entries.get_mut(prefix)
    }

    pub(crate) fn get_or_insert_with(&mut self, prefix: &str, new: impl FnOnce() -> T) -> &mut T {
        self.entries.entry(prefix.into()).or_insert_with(|| {
            *self.lengths.entry(prefix.len()).or_default() += 1;
            new()
        })
    }

    pub(crate) fn remove(&mut self, prefix: &str) {
        if self.entries.remove(prefix).is_some()
            && let Some(count) = self.lengths.remove(&prefix.len())
            && count > 1
        {
            self.lengths.insert(prefix.len(), count - 1);
        }
    }

    /// Visits each prefix of `key` that is in the map, shortest first.
    pub(crate) fn for_each_match<'k>(&mut self, key: &'k str, mut visit: impl FnMut(&'k str, &mut T)) {
        for (&length, _) in self.lengths.range(..=key.len()) {
            if let Some(prefix) = key.get(..length)
                && let Some(entry) = self.entries.get_mut(prefix)
            {
                visit(prefix, entry);
            }
        }
    }

    pub(crate) fn iter_mut(&mut self) -> std::collections::hash_map::IterMut<'_, Box<str>, T> {
        self.entries.iter_mut()
    }

    pub(crate) fn into_values(self) -> impl Iterator<Item = T> {
        self.entries.into_values()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn matches_are_exactly_the_prefixes_of_the_key(
            edits in prop::collection::vec(("[aü]{0,3}", any::<bool>()), 0..40),
            key in "[aü]{0,4}",
        ) {
            let (mut map, mut model) = (PrefixMap::default(), BTreeSet::new());
            for (prefix, is_insert) in &edits {
                if *is_insert {
                    map.get_or_insert_with(prefix, || ());
                    model.insert(prefix.as_str());
                } else {
                    map.remove(prefix);
                    model.remove(prefix.as_str());
                }
            }
            let mut found = Vec::new();
            map.for_each_match(&key, |prefix, ()| found.push(prefix));
            model.retain(|prefix| key.starts_with(prefix));
            prop_assert_eq!(found, Vec::from_iter(model));
        }
    }
}
