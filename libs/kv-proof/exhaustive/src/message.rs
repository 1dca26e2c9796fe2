//! Messages in flight.

use register::{Reply, Request};

use crate::process::ProcessEvent;

/// Marks the second copy of a request: no process awaits its response.
pub(crate) const NO_SENDER: usize = usize::MAX;

/// A request to a node, or the response to it.
#[derive(Debug, Clone)]
pub(crate) struct Message {
    /// The process that sent the request.
    pub(crate) from: usize,
    /// The process may run several state machines one after the other. This is the number of the one that sent the request.
    pub(crate) machine_number: u8,
    /// The machine's round.
    pub(crate) round: u32,
    /// The rank of the node, as the machine counts.
    pub(crate) rank: usize,
    /// The number of the node.
    pub(crate) node: usize,
    /// The number of the ring document under which the request was sent.
    pub(crate) document: u8,
    pub(crate) body: Body,
}

#[derive(Debug, Clone)]
pub(crate) enum Body {
    Request(Request),
    Reply(Reply),
    /// The node is under a newer ring document, and has not processed the request.
    Rejected,
}

impl Message {
    pub(crate) fn is_request(&self) -> bool {
        matches!(self.body, Body::Request(_))
    }

    /// A copy of the request. No process gets its response, because a machine takes one response per request.
    pub(crate) fn duplicate(&self) -> Self {
        Self { from: NO_SENDER, machine_number: 0, round: 0, ..self.clone() }
    }

    /// The sender's event for this response. For a request, it is the event of a refused connection.
    pub(crate) fn event(&self) -> ProcessEvent {
        let (round, rank) = (self.round, self.rank);
        match &self.body {
            Body::Reply(reply) => ProcessEvent::Reply { round, rank, reply: reply.clone() },
            Body::Request(_) | Body::Rejected => ProcessEvent::NotDelivered { round, rank },
        }
    }

    pub(crate) fn response(&self, body: Body) -> Self {
        Self { body, ..self.clone() }
    }
}
