//! The node as a member of its cluster: its [`identity`], its right to vote ([`membership`]), and its [`placement`] in the ring.
//! The [`adoption`] of a new ring document may take partitions away, whose records the [`sweep`] then drops.

mod adoption;
pub(super) mod identity;
pub(super) mod membership;
pub(super) mod placement;
mod sweep;
pub(super) mod sweep_state;
