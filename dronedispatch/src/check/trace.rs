//! The record of one schedule: its operations, messages and faults in the order of time.

use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{Method, StatusCode};

use super::faults::{CopyId, Cut, Fate, NodeId};
use super::operation::{Call, Operation, Outcome};

/// No further messages are recorded beyond so many events, so that a program in a loop cannot fill the memory.
const MAX_EVENTS: usize = 5_000;
/// Most bytes that are recorded of a body.
const RECORDED_BYTES: usize = 2_048;

/// A request of the program to a node.
#[derive(Debug)]
pub(super) struct Message {
    pub(super) copy: CopyId,
    pub(super) node: NodeId,
    pub(super) method: Method,
    pub(super) path: String,
    pub(super) body: Bytes,
    /// The number of events before it was sent.
    pub(super) sent: usize,
    pub(super) fate: Fate,
    /// The node's reply, also if that was lost.
    pub(super) reply: Option<(StatusCode, Bytes)>,
}

#[derive(Debug)]
pub(super) enum Event {
    /// The operation with this index starts, under this cut.
    Began(usize, Cut),
    Ended(usize),
    /// A node has replied to the message, or it was lost.
    Message(Message),
    /// A fault of more than one operation begins.
    Fault(String),
}

#[derive(Debug)]
pub(super) struct Trace {
    began: Instant,
    pub(super) operations: Vec<Operation>,
    pub(super) events: Vec<(Duration, Event)>,
}

impl Default for Trace {
    fn default() -> Self {
        let (began, operations, events) = (Instant::now(), Vec::new(), Vec::new());
        Self { began, operations, events }
    }
}

impl Trace {
    pub(super) fn record(&mut self, event: Event) {
        self.events.push((self.began.elapsed(), event));
    }

    pub(super) fn record_message(&mut self, mut message: Message) {
        let beginning = |body: &Bytes| Bytes::copy_from_slice(&body[..body.len().min(RECORDED_BYTES)]);
        message.body = beginning(&message.body);
        message.reply = message.reply.map(|(status, body)| (status, beginning(&body)));
        if self.events.len() < MAX_EVENTS {
            self.record(Event::Message(message));
        }
    }

    /// Returns the operation's index.
    pub(super) fn begin(&mut self, copy: CopyId, call: Call, cut: Cut) -> usize {
        let (index, began, ended) = (self.operations.len(), self.events.len(), usize::MAX);
        let outcome = Outcome::Unknown("no response yet".to_owned());
        self.operations.push(Operation { copy, call, outcome, began, ended });
        self.record(Event::Began(index, cut));
        index
    }

    pub(super) fn end(&mut self, index: usize, outcome: Outcome) {
        self.operations[index].outcome = outcome;
        self.operations[index].ended = self.events.len();
        self.record(Event::Ended(index));
    }

    pub(super) fn next_value(&self) -> u32 {
        let values = self.operations.iter().filter_map(|operation| operation.call.new_value());
        values.max().unwrap_or(0) + 1
    }

    /// The value of the key according to the latest response.
    pub(super) fn latest_value(&self) -> Option<u32> {
        let known = self.operations.iter().filter(|operation| operation.is_known());
        let latest = known.max_by_key(|operation| operation.ended)?;
        latest.found().unwrap_or(latest.call.new_value())
    }

    pub(super) fn messages(&self) -> impl Iterator<Item = &Message> {
        self.events.iter().filter_map(|(_, event)| match event {
            Event::Message(message) => Some(message),
            _ => None,
        })
    }

    /// Whether this operation may have sent the message: it was running on that copy, or was the last one to start there.
    pub(super) fn may_have_sent(&self, index: usize, message: &Message) -> bool {
        let started = |operation: &Operation| operation.copy == message.copy && operation.began < message.sent;
        let operation = &self.operations[index];
        started(operation)
            && (message.sent <= operation.ended || self.operations.iter().rposition(started) == Some(index))
    }
}
