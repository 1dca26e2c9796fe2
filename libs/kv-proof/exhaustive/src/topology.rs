//! The number of nodes, and their roles.

/// Nodes on the key's preference list.
pub const NODES: usize = 3;
/// Most nodes on all lists of a changing ring together.
pub(crate) const MAX_NODES: usize = 5;
/// Number of homes. They come first; the last node is the spare.
pub(crate) const HOMES: usize = 2;
/// The rank of the spare.
pub(crate) const SPARE: usize = 2;
