//! Compact numbers for nodes, coordinators, keys and state machines.

use crate::slab::Id;

/// The receiver of a response.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Address {
    pub(crate) front: u8,
    pub(crate) machine: Id,
}

/// An index of a node, coordinator, client or key as a small number. There are never more than 200 of any.
#[expect(clippy::cast_possible_truncation, reason = "few of everything, see there")]
pub(crate) fn small(index: usize) -> u8 {
    index as u8
}

/// A key's index. Worlds have a few hundred keys at most.
#[expect(clippy::cast_possible_truncation, reason = "see there")]
pub(crate) fn small_key(key: usize) -> u16 {
    key as u16
}
