//! The in-memory progress of the [repair](super::repair), whose walks over all keys take many steps.

use std::sync::Arc;

use register::Key;
use register::partition::partition_of;
use register::repair::merkle::MerkleTree;
use register::scan::Partitions;

use crate::storage::cluster::placement::Placement;
use crate::storage::database::checksums::KeySum;
use crate::storage::database::rows::KeyChange;

/// The progress since the files were opened.
#[derive(Default)]
pub(crate) struct Repair {
    /// The last damaged key that was read again.
    pub(super) retried: Option<Key>,
    /// The number of the segment whose records are being moved, and the walk that finds them.
    pub(super) drain: Option<(u64, KeyWalk)>,
    pub(super) rehash: Option<Rehash>,
}

/// A walk over table `keys`.
pub(super) struct KeyWalk {
    /// Text form of the last key visited.
    pub(super) after: String,
    /// The checksum of the keys up to it.
    pub(super) sum: KeySum,
    /// The placement at its start. Another one, or the sweep, drops keys that the walk does not [follow](Repair::follow).
    pub(super) placement: Arc<Placement>,
}

/// A copy of the Merkle tree whose `partitions` have only the keys that the walk has passed.
pub(super) struct Rehash {
    pub(super) walk: KeyWalk,
    pub(super) partitions: Partitions,
    pub(super) tree: MerkleTree,
}

impl Repair {
    /// Applies a committed change to the walks.
    pub(crate) fn follow(&mut self, key: &Key, change: &KeyChange) {
        if let Some((_, walk)) = &mut self.drain {
            walk.follow(key, change);
        }
        if let Some(Rehash { walk, partitions, tree }) = &mut self.rehash
            && (walk.follow(key, change) || !partitions.contains(partition_of(key)))
        {
            let accepted = change.now.as_ref().map(|now| now.record.accepted);
            tree.change(key, change.was_accepted, accepted.unwrap_or_default());
        }
    }
}

impl KeyWalk {
    pub(super) fn new(placement: &Arc<Placement>) -> Self {
        Self { after: String::new(), sum: KeySum::default(), placement: Arc::clone(placement) }
    }

    /// Returns whether it has passed the key.
    fn follow(&mut self, key: &Key, change: &KeyChange) -> bool {
        let has_passed = key.as_text() <= self.after.as_str();
        if has_passed {
            self.sum.change(key.as_text(), change.was.exists(), change.now.is_some());
        }
        has_passed
    }
}
