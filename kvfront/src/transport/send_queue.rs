//! The bounded queue of messages to one node, and the mailboxes that receive their replies.
//!
//! Each message that was queued gets exactly one event back, whatever happens to the lane that carries it.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use register::paxos::proposer::Event;
use register::{Epoch, Key, Reply, Request};
use tokio::sync::Notify;
use tokio::time::Instant;

/// The most queued messages of one kind for one node; more fail as not delivered.
pub(super) const QUEUE_MAX_REQUESTS: usize = 32_768;
/// Like [`QUEUE_MAX_REQUESTS`], in bytes.
pub(super) const QUEUE_MAX_BYTES: usize = 64 << 20;
/// With this many messages waiting, an extra lane sends a second envelope while one is in progress. With fewer it is not worth it: an
/// envelope costs both sides a few system calls and task switches, however few messages it carries.
pub(super) const EXTRA_LANE_REQUESTS: usize = 64;
/// The most requests that a kvstore accepts in one envelope.
pub(super) const ENVELOPE_MAX_REQUESTS: usize = 4_096;
/// Bytes of one envelope, by [`cost_of`]. This is half of what a kvstore accepts, because the cost is only an estimate.
pub(super) const ENVELOPE_MAX_BYTES: usize = 8 << 20;

/// The incoming events of the operations that one task drives. Holds at most one event per message that was sent.
#[derive(Debug, Default)]
pub(crate) struct Mailbox {
    events: Mutex<Vec<(u32, Event)>>,
    arrived: Notify,
}

impl Mailbox {
    /// An empty mailbox.
    #[must_use]
    pub(crate) fn new() -> Arc<Self> {
        Arc::default()
    }

    /// Adds an event of operation `of`, and wakes the task.
    fn push(&self, of: u32, event: Event) {
        self.add(of, event);
        self.wake();
    }

    fn add(&self, of: u32, event: Event) {
        self.events.lock().push((of, event));
    }

    fn wake(&self) {
        self.arrived.notify_one();
    }

    /// Waits for an event, then takes all. Cancel-safe; for one task at a time, which has one operation.
    pub(crate) async fn take(&self) -> Vec<Event> {
        let mut events = Vec::new();
        self.take_into(&mut events).await;
        events.into_iter().map(|(_, event)| event).collect()
    }

    /// Waits for an event, then moves all into the empty `events`, each with the number of its operation. Cancel-safe; for one task at a time.
    pub(crate) async fn take_into(&self, events: &mut Vec<(u32, Event)>) {
        loop {
            std::mem::swap(&mut *self.events.lock(), events);
            if !events.is_empty() {
                return;
            }
            self.arrived.notified().await;
        }
    }
}

/// A one-shot reply handle for one message. Dropping it unused fails the message as possibly delivered.
#[derive(Debug)]
pub(crate) struct Ticket {
    mailbox: Option<Arc<Mailbox>>,
    of: u32,
    round: u32,
    rank: usize,
}

impl Ticket {
    /// For a message of operation `of`, whose events go to `mailbox`.
    pub(crate) fn new(mailbox: Arc<Mailbox>, of: u32, round: u32, rank: usize) -> Self {
        Self { mailbox: Some(mailbox), of, round, rank }
    }

    /// Delivers the replies of one envelope, in order. A task that has several of them is woken once.
    pub(super) fn reply_all(tickets: impl Iterator<Item = (Self, Reply)>) {
        let mut woken_next: Option<Arc<Mailbox>> = None;
        for (mut ticket, reply) in tickets {
            let Some(mailbox) = ticket.mailbox.take() else {
                continue;
            };
            let event = Event::Reply { round: ticket.round, rank: ticket.rank, reply };
            mailbox.add(ticket.of, event);
            if let Some(before) = woken_next.replace(mailbox)
                && woken_next.as_ref().is_some_and(|now| !Arc::ptr_eq(now, &before))
            {
                before.wake();
            }
        }
        if let Some(last) = woken_next {
            last.wake();
        }
    }

    pub(super) fn fail(mut self, delivered: bool, reason: String) {
        self.failed(delivered, reason);
    }

    fn failed(&mut self, delivered: bool, reason: String) {
        if let Some(mailbox) = self.mailbox.take() {
            let event = Event::Failed { round: self.round, rank: self.rank, delivered, reason };
            mailbox.push(self.of, event);
        }
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        if self.mailbox.is_some() {
            self.failed(true, "kvfront is stopping".to_owned());
        }
    }
}

/// One queued message.
#[derive(Debug)]
pub(crate) struct Pending {
    /// The ring document that it is sent under.
    pub(super) epoch: Epoch,
    pub(super) key: Key,
    pub(super) request: Request,
    pub(super) give_up_at: Instant,
    pub(super) ticket: Ticket,
    /// About how many bytes it takes on the wire.
    pub(super) cost: usize,
}

impl Pending {
    pub(super) fn new(epoch: Epoch, key: Key, request: Request, give_up_at: Instant, ticket: Ticket) -> Self {
        let cost = cost_of(&key, &request);
        Self { epoch, key, request, give_up_at, ticket, cost }
    }
}

/// About how many bytes a message takes on the wire: its texts, and a generous constant for the numbers.
fn cost_of(key: &Key, request: &Request) -> usize {
    const FIXED_BYTES: usize = 192;
    let state = match request {
        Request::Accept { state, .. } | Request::Install { state, .. } | Request::Copy { state, .. } => {
            state.value.as_ref().map_or(0, |v| v.len())
        }
        Request::Read
        | Request::ReadDigest
        | Request::Prepare { .. }
        | Request::Forget { .. }
        | Request::Retire { .. }
        | Request::Collect { .. } => 0,
    };
    FIXED_BYTES + key.as_text().len() + state
}

/// When a lane takes messages from a queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LaneRole {
    /// As soon as there is something.
    Main,
    /// Beside the main lane, only while [`EXTRA_LANE_REQUESTS`] messages wait.
    Extra,
}

/// The bounded queue of a node.
#[derive(Debug, Default)]
pub(super) struct Queue {
    inner: Mutex<Inner>,
    main_lane: Notify,
    extra_lane: Notify,
}

#[derive(Debug, Default)]
struct Inner {
    waiting: VecDeque<Pending>,
    bytes: usize,
    /// The main lane has found nothing, and has not been woken since.
    is_idle: bool,
}

impl Queue {
    /// Queues all of `pending`, and leaves it empty. Messages that a full queue has no room for fail as certainly not delivered.
    pub(super) fn push_all(&self, pending: &mut Vec<Pending>) {
        let mut rejected = Vec::new();
        let (waiting, was_idle) = {
            let mut inner = self.inner.lock();
            for pending in pending.drain(..) {
                if inner.waiting.len() < QUEUE_MAX_REQUESTS && inner.bytes + pending.cost <= QUEUE_MAX_BYTES {
                    inner.bytes += pending.cost;
                    inner.waiting.push_back(pending);
                } else {
                    rejected.push(pending);
                }
            }
            (inner.waiting.len(), std::mem::take(&mut inner.is_idle))
        };
        for pending in rejected {
            pending.ticket.fail(false, "the queue for this node is full".to_owned());
        }
        if was_idle {
            // The main lane takes all there is, so the extra one has nothing to do.
            self.main_lane.notify_one();
        } else {
            self.wake(waiting);
        }
    }

    fn wake(&self, waiting: usize) {
        self.main_lane.notify_one();
        if waiting >= EXTRA_LANE_REQUESTS {
            self.extra_lane.notify_one();
        }
    }

    /// Waits until a lane of this role has something to send, and takes as much as fits one envelope: at most `max_requests`, all under one
    /// ring document. Expired messages fail as not delivered. Cancel-safe; any number of lanes may wait.
    pub(super) async fn take(&self, role: LaneRole, max_requests: usize) -> Vec<Pending> {
        let (at_least, woken) = match role {
            LaneRole::Main => (1, &self.main_lane),
            LaneRole::Extra => (EXTRA_LANE_REQUESTS, &self.extra_lane),
        };
        loop {
            // Messages that ready tasks are about to queue still get into this envelope. On two busy cores a put costs a tenth less, and a
            // mix of reads and writes goes a sixth faster.
            yield_to_ready_tasks().await;
            let max_requests = max_requests.clamp(1, ENVELOPE_MAX_REQUESTS);
            let (batch, late, left) = self.take_now(at_least, max_requests, Instant::now());
            for pending in late {
                pending.ticket.fail(false, "timed out in the queue for this node".to_owned());
            }
            if batch.is_empty() {
                woken.notified().await;
            } else {
                if left > 0 {
                    self.wake(left);
                }
                return batch;
            }
        }
    }

    /// Returns the messages to send, the expired ones, and the number that remain.
    fn take_now(&self, at_least: usize, max_requests: usize, now: Instant) -> (Vec<Pending>, Vec<Pending>, usize) {
        let mut inner = self.inner.lock();
        if inner.waiting.len() < at_least {
            inner.is_idle |= at_least == 1;
            return (Vec::new(), Vec::new(), 0);
        }
        let (mut batch, mut late, mut bytes) =
            (Vec::with_capacity(max_requests.min(inner.waiting.len())), Vec::new(), 0);
        while let Some(next) = inner.waiting.front() {
            let goes_with = |first: &Pending| first.epoch == next.epoch && bytes + next.cost <= ENVELOPE_MAX_BYTES;
            let fits = batch.first().is_none_or(goes_with);
            if batch.len() >= max_requests || !fits {
                break;
            }
            let Some(next) = inner.waiting.pop_front() else { break };
            inner.bytes -= next.cost;
            if next.give_up_at <= now {
                late.push(next);
            } else {
                bytes += next.cost;
                batch.push(next);
            }
        }
        inner.is_idle |= at_least == 1 && batch.is_empty();
        (batch, late, inner.waiting.len())
    }

    /// The number of queued messages.
    pub(super) fn len(&self) -> usize {
        self.inner.lock().waiting.len()
    }
}

/// Lets the other tasks of this thread run first. If none is ready, it returns at once.
async fn yield_to_ready_tasks() {
    // Once is not enough for a task that has to wake another one before anything is sent.
    for _ in 0..4 {
        tokio::task::yield_now().await;
    }
}
