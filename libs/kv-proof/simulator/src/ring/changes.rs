//! The parameters of ring changes in a kind of world.

/// How the ring of a kind of world changes. Shares are per thousand passes of a driver, unless they say otherwise.
#[derive(Debug, Clone, Copy)]
pub struct Changes {
    /// Nodes of the first ring; at least 3. The other nodes of the world wait outside with empty disks.
    pub first_nodes: u8,
    /// Fewest and most nodes of a later ring.
    pub nodes: (u8, u8),
    /// Fewest and most copies in a later ring.
    pub rf: (u8, u8),
    /// Fewest and most nodes that leave in one change, beyond those that the next ring has no room for.
    pub leaving: (u8, u8),
    /// Share of the joining nodes that take the seat of a node that leaves in the same change.
    pub replaces_per_mille: u32,
    /// Share of the changes that lead back to the ring before.
    pub back_per_mille: u32,
    /// Longest pause between two passes of a driver, in milliseconds.
    pub pass_ms: u64,
    /// While settled: a change is requested.
    pub begin_per_mille: u32,
    /// While copying: a key is copied.
    pub copy_per_mille: u32,
    /// While copying: the joint phase begins, if the joining nodes vote.
    pub join_per_mille: u32,
    /// The change is abandoned. As often, the joint phase goes back to copying.
    pub abandon_per_mille: u32,
    /// Longest time until a node sweeps its stale partitions, in milliseconds.
    pub sweep_ms: u64,
}
