//! The queue between a task that produces events and one client's response, on either engine.
//!
//! A chunk of events is serialized once, and the queues of all its clients share it. Pushing never waits for a client to read. Instead,
//! the producer stops pushing to a full queue, and lets that client catch up later.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use futures_util::Stream;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

use super::{WatcherLimit, locked};
use crate::metrics::FrontMetrics;

/// A queue is full with this many chunks.
const MAX_CHUNKS: usize = 256;
/// It is also full with this many bytes, once it has [`MIN_CHUNKS`].
const MAX_BYTES: usize = 256 << 10;
/// Chunks that always fit, so that one large value does not make a client count as slow.
const MIN_CHUNKS: usize = 3;
/// Responses that were woken and have not run yet. Without a limit, other requests would queue behind a whole fan-out, and a producer
/// could fill the queues of clients that are only waiting for a processor.
const MAX_WOKEN: usize = 64;

/// All watching clients of this kvfront.
#[derive(Debug)]
pub(crate) struct Clients {
    limit: WatcherLimit,
    slots: Arc<Semaphore>,
    wake_permits: Arc<Semaphore>,
    metrics: Arc<FrontMetrics>,
}

impl Clients {
    pub(crate) fn new(limit: WatcherLimit, metrics: Arc<FrontMetrics>) -> Arc<Self> {
        Arc::new(Self {
            limit,
            slots: Arc::new(Semaphore::new(limit.get())),
            wake_permits: Arc::new(Semaphore::new(MAX_WOKEN)),
            metrics,
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.slots.available_permits() == self.limit.get()
    }

    /// Both ends of a new client's queue, or the limit that it would exceed.
    pub(crate) fn admit(self: &Arc<Self>) -> Result<(Client, Events), WatcherLimit> {
        let Ok(slot) = Arc::clone(&self.slots).try_acquire_owned() else {
            self.metrics.watch_refused();
            return Err(self.limit);
        };
        self.metrics.watch_opened();
        let client = Client {
            queue: Arc::default(),
            all: Arc::clone(self),
        };
        let events = Events {
            queue: Arc::clone(&client.queue),
            all: Arc::clone(self),
            _slot: slot,
        };
        Ok((client, events))
    }
}

#[derive(Debug, Default)]
struct Queue {
    chunks: VecDeque<Bytes>,
    bytes: usize,
    /// Set while the response waits for a chunk. The server then has room for one, and takes it whether or not the client reads.
    response: Option<Waker>,
    wake_permit: Option<OwnedSemaphorePermit>,
    producer: Option<Arc<Notify>>,
    /// One of the ends was dropped.
    is_closed: bool,
}

impl Queue {
    fn is_full(&self) -> bool {
        self.chunks.len() >= MAX_CHUNKS || (self.chunks.len() >= MIN_CHUNKS && self.bytes >= MAX_BYTES)
    }

    fn wake_producer(&self) {
        if let Some(producer) = &self.producer {
            producer.notify_one();
        }
    }
}

/// The writing end. Dropping it ends the response.
#[derive(Debug)]
pub(crate) struct Client {
    queue: Arc<Mutex<Queue>>,
    all: Arc<Clients>,
}

impl Client {
    /// Notifies `producer` when a full queue has room again, and when the client disconnects.
    pub(crate) fn report_to(&self, producer: &Arc<Notify>) {
        locked(&self.queue).producer = Some(Arc::clone(producer));
    }

    pub(crate) fn is_full(&self) -> bool {
        locked(&self.queue).is_full()
    }

    pub(crate) fn is_closed(&self) -> bool {
        locked(&self.queue).is_closed
    }

    /// Queues whole events. The caller checks [`Self::is_full`] first.
    pub(crate) async fn push(&self, chunk: Bytes) {
        let permit = Arc::clone(&self.all.wake_permits).acquire_owned().await.ok();
        let mut queue = locked(&self.queue);
        if queue.is_closed {
            return;
        }
        queue.bytes += chunk.len();
        queue.chunks.push_back(chunk);
        if queue.is_full() {
            self.all.metrics.watch_waits();
        }
        if let Some(response) = queue.response.take() {
            queue.wake_permit = permit;
            drop(queue);
            response.wake();
        }
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        let mut queue = locked(&self.queue);
        queue.is_closed = true;
        if let Some(response) = queue.response.take() {
            drop(queue);
            response.wake();
        }
    }
}

/// The reading end: the body of the response.
#[derive(Debug)]
pub(crate) struct Events {
    queue: Arc<Mutex<Queue>>,
    all: Arc<Clients>,
    _slot: OwnedSemaphorePermit,
}

impl Stream for Events {
    type Item = Bytes;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Bytes>> {
        let mut queue = locked(&self.queue);
        queue.wake_permit = None;
        if queue.is_full() {
            queue.wake_producer();
        }
        if let Some(chunk) = queue.chunks.pop_front() {
            queue.bytes -= chunk.len();
            return Poll::Ready(Some(chunk));
        }
        if queue.is_closed {
            return Poll::Ready(None);
        }
        queue.chunks.shrink_to(MIN_CHUNKS);
        queue.response = Some(cx.waker().clone());
        Poll::Pending
    }
}

impl Drop for Events {
    fn drop(&mut self) {
        let closed = Queue {
            is_closed: true,
            ..Queue::default()
        };
        let queue = std::mem::replace(&mut *locked(&self.queue), closed);
        if queue.is_full() {
            self.all.metrics.watcher_dropped();
        }
        self.all.metrics.watch_closed();
        queue.wake_producer();
    }
}
