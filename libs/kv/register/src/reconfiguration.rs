//! Reconfiguration by joint consensus: the ring changes its nodes, or the number of copies, while it serves.
//!
//! Each state of the ring is a numbered [`Document`]. Every message is sent under one document, and a node rejects it under any other.
//!
//! | phase | quorum | meanwhile |
//! | --- | --- | --- |
//! | settled | a majority of the list | |
//! | copying | the same | future replicas are [filled](CopyKey), and do not vote |
//! | joint | a majority of the old list and one of the new | each list that changes is [verified](Verification) |
//! | settled | a majority of the new list | nodes [drop](NodeRingState::stale) what is no longer theirs |
//!
//! Why it is safe:
//! 1. The quorums of neighbouring phases share a node.
//! 2. Other phases never act together. The new ring is written only after a majority of each list has responded while joint, and a node
//!    never goes back to an older document.
//! 3. What was chosen before the joint phase is on a quorum of the new list by the verification, and what is chosen in it by its own
//!    quorum.
//! 4. A change that reached only one node may surface later. Promises are not copied, so [`Document::bar`] stands in for all of them.
//!    Until the bar is in force, each accept under two lists follows a prepare, and so lies above the promises of the old list.
//! 5. Nodes drop no record while the ring changes ([`RingRules`]), and no old copy comes back with a node that returns ([`adopt`]).

mod adoption;
mod copy;
pub(crate) mod document;
mod proposal;
mod rules;
pub(crate) mod stored_layout;
#[cfg(test)]
mod tests;
mod verification;
pub(crate) mod zones;

pub use adoption::{Adopted, Adoption, AdoptionError, NodeRingState, adopt};
pub use copy::CopyKey;
pub use document::{Document, Layout, Member, Phase, list_len_of};
pub use proposal::Obstacle;
pub use rules::{RingRules, Stage};
pub use stored_layout::ZONES_MARK;
pub use verification::Verification;
pub use zones::{Zones, split_zone};
