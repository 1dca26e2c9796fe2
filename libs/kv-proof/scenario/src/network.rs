//! The network. A message stays in flight until the script delivers or drops it.

use register::{Key, Reply, Request};

use crate::error::{InFlight, StepError};
use crate::names::{Lane, MessageId, NodeId, ProposerId};
use crate::trace::{Fate, Message};

/// An error lists at most this many messages.
const MAX_LISTED: usize = 8;

/// The content of a message, and the fields that match a reply to its request.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Packet {
    pub(crate) proposer: ProposerId,
    /// The number of the proposer's state machine: each counts its rounds from 1.
    pub(crate) machine: u32,
    pub(crate) round: u32,
    pub(crate) node: NodeId,
    pub(crate) key: Key,
    pub(crate) request: Request,
    /// Set on the way back.
    pub(crate) reply: Option<Reply>,
}

impl Packet {
    /// The sender and the receiver.
    fn route(&self) -> (Lane, Lane) {
        let (proposer, node) = (Lane::Proposer(self.proposer), Lane::Node(self.node));
        if self.reply.is_some() { (node, proposer) } else { (proposer, node) }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Network {
    sent: Vec<(Packet, Message)>,
}

impl Network {
    pub(crate) fn send(&mut self, packet: Packet, label: String, step: usize) {
        let (from, to) = packet.route();
        let message = Message {
            id: self.sent.len() + 1,
            from: from.name(),
            to: to.name(),
            label,
            sent: step,
            ended: None,
            fate: Fate::InFlight,
        };
        self.sent.push((packet, message));
    }

    /// Oldest first.
    pub(crate) fn with_fate(&self, fate: Fate) -> impl DoubleEndedIterator<Item = (MessageId, &Packet)> {
        let matching = self.sent.iter().filter(move |(_, message)| message.fate == fate);
        matching.map(|(packet, message)| (MessageId(message.id), packet))
    }

    pub(crate) fn oldest(&self, from: Lane, to: Lane) -> Result<MessageId, StepError> {
        match self.with_fate(Fate::InFlight).find(|(_, packet)| packet.route() == (from, to)) {
            Some((id, _)) => Ok(id),
            None => Err(StepError::EmptyRoute { from, to, others: self.suggestions() }),
        }
    }

    pub(crate) fn in_flight(&self, id: MessageId) -> Result<Packet, StepError> {
        self.find(id, Fate::InFlight).ok_or_else(|| StepError::NotInFlight { id, others: self.suggestions() })
    }

    /// A request that may arrive a second time.
    pub(crate) fn replayable(&self, id: MessageId) -> Result<Packet, StepError> {
        let request = self.find(id, Fate::Delivered).filter(|packet| packet.reply.is_none());
        request.ok_or(StepError::NotReplayable(id))
    }

    /// Takes a message that is in flight out of the network.
    pub(crate) fn end(&mut self, id: MessageId, fate: Fate, step: usize) -> &Message {
        let (_, message) = &mut self.sent[id.0 - 1];
        (message.fate, message.ended) = (fate, Some(step));
        message
    }

    pub(crate) fn into_messages(self) -> Vec<Message> {
        self.sent.into_iter().map(|(_, message)| message).collect()
    }

    fn find(&self, id: MessageId, fate: Fate) -> Option<Packet> {
        let (packet, message) = self.sent.get(id.0.checked_sub(1)?)?;
        (message.fate == fate).then(|| packet.clone())
    }

    fn suggestions(&self) -> Vec<InFlight> {
        let oldest = self.with_fate(Fate::InFlight).take(MAX_LISTED);
        oldest.map(|(id, packet)| (id, packet.route())).collect()
    }
}
