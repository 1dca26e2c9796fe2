//! The keys of a list. Others are never read, so they cannot affect its folders, index, size or timing.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::record::Key;

/// The keys under a prefix that a client may read.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Selection {
    pub(crate) prefix: Key,
    /// Disjoint prefixes within it, in byte order.
    pub(crate) parts: Arc<[Key]>,
}

impl Selection {
    /// `readable` are prefixes of the store's keys, which may overlap.
    pub(crate) fn new<'a>(prefix: &'a Key, readable: impl IntoIterator<Item = &'a str>) -> Self {
        let mut sorted = BTreeSet::new();
        for readable in readable {
            if prefix.stored().starts_with(readable) {
                sorted.insert(prefix.stored());
            } else if readable.starts_with(prefix.stored()) {
                sorted.insert(readable);
            }
        }
        let mut parts: Vec<_> = sorted.into_iter().map(Key::from_stored).collect();
        parts.dedup_by(|later, earlier| later.stored().starts_with(earlier.stored()));
        Self { prefix: prefix.clone(), parts: parts.into() }
    }

    pub(crate) fn contains(&self, stored_key: &str) -> bool {
        self.parts.iter().any(|part| stored_key.starts_with(part.stored()))
    }
}
