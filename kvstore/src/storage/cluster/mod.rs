//! The node as a member of its cluster: its [`identity`], its right to vote ([`membership`]), and its [`placement`] in the ring.
//! The [`adoption`] of a new ring document may take partitions away, whose records the [`sweep`] then drops.
//! A lost disk needs a [`refill`], and [`drops`] of the records that it outdates.

mod adoption;
mod drops;
pub(super) mod drops_state;
pub(super) mod identity;
pub(super) mod membership;
pub(super) mod placement;
mod refill;
mod sweep;
pub(super) mod sweep_state;
