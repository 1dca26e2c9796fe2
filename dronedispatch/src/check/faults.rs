//! The links between the two copies of the program and the three nodes, and their faults.

use std::fmt;

/// A copy of the program under test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct CopyId(pub(super) usize);

pub(super) const FIRST: CopyId = CopyId(0);
pub(super) const SECOND: CopyId = CopyId(1);
pub(super) const COPIES: [CopyId; 2] = [FIRST, SECOND];

impl fmt::Display for CopyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "copy {}", self.0 + 1)
    }
}

/// A kvstore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct NodeId(pub(super) usize);

pub(super) const NODES: [NodeId; 3] = [NodeId(0), NodeId(1), NodeId(2)];

impl NodeId {
    pub(super) fn next(self) -> Self {
        Self((self.0 + 1) % NODES.len())
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(["a", "b", "c"][self.0])
    }
}

/// What a link does with a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    Delivered,
    /// The connection closes, and the node gets nothing.
    Lost,
    /// The node gets the request, but the connection closes before the reply.
    ReplyLost,
    /// It waits until the schedule releases it, even if its sender has given up or crashed.
    Held,
    /// It waits for so many milliseconds.
    Slowed(u64),
}

/// No limit on the requests that pass.
pub(super) const ALL: usize = usize::MAX;

/// Lets only the first requests of a copy through to each node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Cut {
    pub(super) passes: [usize; 3],
    /// The fate of the last request that passes.
    pub(super) last: Fate,
    /// The fate of all later ones.
    pub(super) rest: Fate,
    /// A node that loses all requests, while those to another one are held.
    pub(super) down: Option<NodeId>,
}

impl Cut {
    pub(super) const NONE: Self = Self::new([ALL; 3], Fate::Lost);

    pub(super) const fn new(passes: [usize; 3], rest: Fate) -> Self {
        let (last, down) = (Fate::Delivered, None);
        Self { passes, last, rest, down }
    }

    /// The fate of a request that has `earlier` ones before it on its link.
    pub(super) fn fate(&self, node: NodeId, earlier: usize) -> Fate {
        match self.passes[node.0].saturating_sub(earlier) {
            _ if self.down == Some(node) => Fate::Lost,
            0 => self.rest,
            1 => self.last,
            _ => Fate::Delivered,
        }
    }

    /// Whether an operation should succeed without waiting: two nodes work, and the third fails at once.
    pub(super) fn leaves_quorum(&self) -> bool {
        self.rest == Fate::Lost && self.passes.iter().filter(|passes| **passes == ALL).count() >= 2
    }

    /// Such as `requests to b and c are lost, except the first 2`, unless it limits nothing.
    pub(super) fn describe(&self) -> Option<String> {
        let rest = if self.rest == Fate::Lost { "lost" } else { "delayed" };
        let mut parts = Vec::from_iter(self.down.map(|node| format!("requests to {node} are lost")));
        for (index, &count) in self.passes.iter().enumerate() {
            let nodes = NODES.iter().filter(|node| self.passes[node.0] == count);
            let nodes = nodes.map(NodeId::to_string).collect::<Vec<_>>().join(" and ");
            match count {
                _ if count == ALL || self.passes[..index].contains(&count) => {}
                0 => parts.push(format!("requests to {nodes} are {rest}")),
                1 => parts.push(format!("requests to {nodes} are {rest}, except the first")),
                _ => parts.push(format!("requests to {nodes} are {rest}, except the first {count}")),
            }
        }
        (!parts.is_empty()).then(|| parts.join("; ").replace("a and b and c", "all nodes"))
    }
}
