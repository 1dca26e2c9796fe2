//! The events of the simulation. Traces print most of them with `Debug`, so their names are part of the output. In all of them, `front` is
//! a coordinator's index, and `start` is a restart count that identifies events from before a crash.

use register::duplicates::MessageId;
use register::membership::{NodeRequest, NodeStatus};
use register::rollback::KnownCommits;
use register::rollback::old_files::Amendment;
use register::timing::Access;
use register::{Ballot, HlcTime, Reply, Request};

use crate::copies::survey::SentCopy;
use crate::ids::Address;
use crate::nemesis::{Heal, Nemesis};
use crate::ring::{AtFront, AtNode, DocumentId, Under};
use crate::scan::state::{Exchange, Step};
use crate::slab::Id;

/// A request on its way to a node.
#[derive(Debug, Clone)]
pub(crate) struct Message {
    pub(crate) node: u8,
    pub(crate) rank: u8,
    pub(crate) key: u16,
    pub(crate) round: u32,
    pub(crate) to: Address,
    /// Whether another copy has reached the node before.
    pub(crate) is_duplicate: bool,
    /// Whether the response to this copy goes to the sender. That of the other copy is discarded.
    pub(crate) is_answered: bool,
    /// The sender's knowledge of the node, in worlds where it keeps track.
    pub(crate) known: Option<Box<KnownCommits>>,
    /// The ring document that it was sent under.
    pub(crate) document: DocumentId,
    /// The sender's clock.
    pub(crate) clock: HlcTime,
    pub(crate) request: Request,
}

impl Message {
    pub(crate) fn id(&self) -> MessageId {
        MessageId::new(self.clock, self.to.front.into())
    }
}

/// A node's progress in a response, with what the coordinator knew when it sent the request.
#[derive(Debug)]
pub(crate) struct Progress {
    pub(crate) node: usize,
    pub(crate) status: NodeStatus,
    pub(crate) at_send: KnownCommits,
}

/// One of a coordinator's connections to a node, in a world that demands progress.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LaneId {
    pub(crate) front: usize,
    pub(crate) node: usize,
    pub(crate) access: Access,
}

/// A step of a lane, or of the envelope with this number.
#[derive(Debug)]
pub(crate) enum LaneStep {
    Send,
    Arrive(u32, Vec<Message>),
    Return(u32),
    Overdue(u32),
    TimeOut(u32),
}

/// An event. Large contents are boxed, because most events are small timers, and each event is moved several times.
#[derive(Debug)]
pub(crate) enum SimEvent {
    /// A request reaches a node.
    Arrive(Box<Message>),
    /// A node's writer commits.
    Commit { node: u8, start: u32 },
    /// A response reaches a coordinator.
    Response { to: Address, round: u32, rank: u8, clock: HlcTime, reply: Box<Reply>, progress: Option<Box<Progress>> },
    /// A coordinator learns that no response will come.
    Fail { to: Address, round: u32, rank: u8, delivered: bool },
    /// A coordinator's timer fires.
    Wake { to: Address, timer: u32 },
    /// A client continues with its next call.
    Step { client: u8 },
    /// A client's call reaches a coordinator.
    Called { call: Id, front: u8 },
    /// A coordinator starts a pass of its background work.
    Background { front: u8, start: u32 },
    /// A background task of a coordinator starts.
    Begin { to: Address },
    /// A background task is aborted if it has not ended yet.
    GiveUp { to: Address },
    /// A coordinator that has just started requests a node's clock.
    Hello { front: u8, start: u32, node: u8 },
    /// The node's clock arrives.
    HelloBack { front: u8, start: u32, node: u8, clock: HlcTime },
    /// A coordinator requests the status of all nodes.
    NodePass { front: u8, start: u32 },
    /// A membership request reaches a node.
    NodeAsk {
        front: u8,
        start: u32,
        /// The pass that this request belongs to.
        pass: u32,
        node: u8,
        clock: HlcTime,
        request: Box<Under<(NodeRequest, Option<Amendment>)>>,
    },
    /// The response to a membership request reaches the coordinator.
    NodeTold {
        front: u8,
        start: u32,
        pass: u32,
        node: u8,
        clock: HlcTime,
        raised: Option<Ballot>,
        status: Box<Under<NodeStatus>>,
    },
    /// A coordinator evaluates the responses of the nodes.
    NodePlan { front: u8, start: u32 },
    /// A refill's copy reaches its node.
    Copy(Box<Under<SentCopy>>),
    /// A ring change event at a node.
    RingAtNode { node: u8, what: AtNode },
    /// A ring change event at a coordinator.
    RingAtFront { front: u8, start: u32, what: AtFront },
    /// The request for a page of a scan takes a step.
    Scan(Step, Box<Exchange>),
    /// A scan stops waiting for pages.
    ScanTimeout { front: u8, call: Id },
    /// A lane takes a step.
    Lane(LaneId, LaneStep),
    /// A client with a fixed rate sends another request for one that failed.
    Retry { retries: u32 },
    /// A fault begins.
    Strike(Nemesis),
    /// A fault ends.
    Heal(Heal),
    /// A node deletes old tombstones by its own clock. Only a mutant schedules this.
    SweepByOwnClock { node: u8 },
}
