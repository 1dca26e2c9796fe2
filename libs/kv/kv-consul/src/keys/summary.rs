//! Compares two scans of any number of keys in bounded memory, by 64-bit hashes of their names and indexes.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::LazyLock;

use super::listing::Format;
use crate::model::record::{Key, Record};

/// Consul's semaphore keeps its holders in the value of a key with this ending.
const LOCK_SUFFIX: &str = ".lock";

/// Its seed is random, so clients cannot choose names that collide.
static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// The difference between two scans.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    Nothing,
    PlainValues,
    /// The set of keys, a key's session or a `.lock` value.
    Structure,
}

#[derive(Default)]
pub(super) struct Summary {
    structure: u64,
    values: u64,
    /// Delete markers are kept one by one, because a new one is a change but an expired one is not.
    markers: Vec<u64>,
    max_markers: usize,
}

impl Summary {
    pub(super) fn new(max_bytes: usize) -> Self {
        Self { max_markers: max_bytes / size_of::<u64>(), ..Self::default() }
    }

    pub(super) fn add(&mut self, format: Format<'_>, key: &Key, record: &Record) {
        let hash = |index: u64| HASHER.hash_one((key, index));
        match &record.entry {
            None if self.markers.len() < self.max_markers => self.markers.push(hash(record.modify_index)),
            Some(entry) if matches!(format, Format::Names { .. }) => self.structure ^= hash(entry.create_index),
            Some(_) if !key.name().ends_with(LOCK_SUFFIX) => {
                self.structure ^= hash(record.holder_index());
                self.values ^= hash(record.modify_index);
            }
            // A `.lock`, or a marker beyond the limit. The expiry of that looks like a change, which is safe.
            _ => self.structure ^= hash(record.modify_index),
        }
    }

    pub(super) fn change_since(&self, mut earlier: Self) -> Change {
        earlier.markers.sort_unstable();
        let is_new = |marker| earlier.markers.binary_search(marker).is_err();
        if self.structure != earlier.structure || self.markers.iter().any(is_new) {
            Change::Structure
        } else if self.values != earlier.values {
            Change::PlainValues
        } else {
            Change::Nothing
        }
    }
}
