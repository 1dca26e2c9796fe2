//! The queue between a task that produces events and one client's response, on either engine.
//!
//! A chunk of events is serialized once, and the queues of all its clients share it. Pushing never waits for a client to read. Instead,
//! the producer stops pushing to a full queue, and lets that client catch up later.
//!
//! While [memory](super::memory) is short, the streams of stalled clients are ended. They resume after the last event that they received.

use std::collections::{BTreeMap, VecDeque};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::{Buf, Bytes};
use futures_util::Stream;
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep};

use super::WatcherLimit;
use super::memory::WatchMemory;
use super::outage::{END_AFTER, Outage};
use crate::metrics::CoordinatorMetrics;

/// A queue is full with this many chunks.
const MAX_CHUNKS: usize = 256;
/// It is also full with this many bytes, once it has [`MIN_CHUNKS`].
const MAX_BYTES: usize = 256 << 10;
/// Chunks that always fit, so that one large value does not make a client count as slow.
const MIN_CHUNKS: usize = 3;
/// Responses that were woken and have not run yet. Without a limit, other requests would queue behind a whole fan-out, and a producer
/// could fill the queues of clients that are only waiting for a processor.
const MAX_WOKEN: usize = 64;
/// The server gets a chunk in pieces of this size. It keeps 16 for a client that does not read, and they cannot be taken back.
const PIECE_BYTES: usize = 4 << 10;
/// A client is stalled if it has left a chunk in its queue for this long.
const STALLED_AFTER: Duration = Duration::from_millis(500);
/// The interval at which producers that wait for memory retry and check for stalled clients.
pub(super) const SHED_EVERY: Duration = Duration::from_millis(50);

/// All watching clients of this kvfront.
#[derive(Debug)]
pub(crate) struct Clients {
    limit: WatcherLimit,
    slots: Arc<Semaphore>,
    wake_permits: Arc<Semaphore>,
    metrics: Arc<CoordinatorMetrics>,
    pub(crate) memory: WatchMemory,
    catch_ups: Arc<Semaphore>,
    /// In the order of their arrival. An order that depends on addresses would make simulated runs unrepeatable.
    queues: Mutex<BTreeMap<u64, Arc<Mutex<Queue>>>>,
    shed_at: Mutex<Instant>,
    pub(super) outage: Outage,
}

impl Clients {
    pub(crate) fn new(limit: WatcherLimit, memory_limit_bytes: usize, metrics: Arc<CoordinatorMetrics>) -> Arc<Self> {
        let memory = WatchMemory::new(memory_limit_bytes);
        Arc::new(Self {
            limit,
            slots: Arc::new(Semaphore::new(limit.get())),
            wake_permits: Arc::new(Semaphore::new(MAX_WOKEN)),
            metrics,
            catch_ups: Arc::new(Semaphore::new(memory.catch_ups)),
            memory,
            queues: Mutex::default(),
            shed_at: Mutex::new(Instant::now()),
            outage: Outage::default(),
        })
    }

    /// Whether another chunk may be built. If not, it begins to free memory, and the caller retries after [`SHED_EVERY`].
    pub(super) fn make_room(&self) -> bool {
        if self.memory.queued.is_used_up() || self.memory.held.is_used_up() {
            self.shed();
        }
        !self.memory.queued.is_used_up()
    }

    /// Waits until another chunk may be built. Every queued one is sent or dropped after about [`STALLED_AFTER`].
    pub(crate) async fn wait_for_room(&self) {
        while !self.make_room() {
            sleep(SHED_EVERY).await;
        }
    }

    /// A permit to catch up on large changes, if one is free.
    pub(super) fn try_catch_up(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.catch_ups).try_acquire_owned().ok()
    }

    /// Waits for such a permit, in the order of arrival.
    pub(super) async fn catch_up(&self) -> OwnedSemaphorePermit {
        let mut permit = std::pin::pin!(Arc::clone(&self.catch_ups).acquire_owned());
        loop {
            tokio::select! {
                permit = &mut permit => return permit.expect("the semaphore is never closed"),
                () = sleep(STALLED_AFTER) => self.shed(),
            }
        }
    }

    /// Ends the streams of all stalled clients.
    fn shed(&self) {
        let now = Instant::now();
        match &mut *self.shed_at.lock() {
            due if now < *due => return,
            due => *due = now + SHED_EVERY,
        }
        for queue in self.queues.lock().values() {
            let mut queue = queue.lock();
            // With a permit, the response is waiting for a processor and not for its client.
            if queue.wake_permit.is_none()
                && queue.chunks.front().is_some_and(|(since, _)| now - *since >= STALLED_AFTER)
            {
                queue.close();
                self.metrics.watcher_dropped();
            }
        }
    }

    /// Takes the result of a check for a quorum. A lasting [outage](super::outage) ends all streams.
    pub(crate) fn record_quorum(&self, has_quorum: bool) {
        if self.outage.record(has_quorum) >= END_AFTER {
            for queue in self.queues.lock().values() {
                let mut queue = queue.lock();
                queue.finish();
                queue.wake_producer();
            }
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.slots.available_permits() == self.limit.get()
    }

    /// Both ends of a new client's queue, or the limit that it would exceed.
    pub(crate) fn admit(self: &Arc<Self>) -> Result<(Client, Events), WatcherLimit> {
        let Ok(slot) = Arc::clone(&self.slots).try_acquire_owned() else {
            self.metrics.watch_rejected();
            return Err(self.limit);
        };
        self.metrics.watch_opened();
        let client = Client { queue: Arc::default(), all: Arc::clone(self) };
        let mut queues = self.queues.lock();
        let number = queues.last_key_value().map_or(0, |(last, _)| last + 1);
        queues.insert(number, Arc::clone(&client.queue));
        let events = Events { number, queue: Arc::clone(&client.queue), all: Arc::clone(self), _slot: slot };
        Ok((client, events))
    }
}

#[derive(Debug, Default)]
struct Queue {
    /// Each with the time when it was queued.
    chunks: VecDeque<(Instant, Bytes)>,
    bytes: usize,
    /// Set while the response waits for a chunk. The server then has room for one, and takes it whether or not the client reads.
    response: Option<Waker>,
    wake_permit: Option<OwnedSemaphorePermit>,
    producer: Option<Arc<Notify>>,
    /// One of the ends was dropped, the client has stalled, or there is no quorum.
    is_closed: bool,
}

impl Queue {
    fn is_full(&self) -> bool {
        self.chunks.len() >= MAX_CHUNKS || (self.chunks.len() >= MIN_CHUNKS && self.bytes >= MAX_BYTES)
    }

    /// Ends the response after the queued events.
    fn finish(&mut self) {
        self.is_closed = true;
        if let Some(response) = self.response.take() {
            response.wake();
        }
    }

    /// Drops the unsent events too.
    fn close(&mut self) {
        let closed = Self { is_closed: true, ..Self::default() };
        std::mem::replace(self, closed).wake_producer();
    }

    /// A copy, because a slice would keep the whole chunk in memory.
    fn next_piece(&mut self) -> Option<Bytes> {
        let was_full = self.is_full();
        let (_, chunk) = self.chunks.front_mut()?;
        let piece = Bytes::copy_from_slice(&chunk[..chunk.len().min(PIECE_BYTES)]);
        chunk.advance(piece.len());
        if chunk.is_empty() {
            self.chunks.pop_front();
        }
        self.bytes -= piece.len();
        if was_full && !self.is_full() {
            self.wake_producer();
        }
        Some(piece)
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
        self.queue.lock().producer = Some(Arc::clone(producer));
    }

    pub(crate) fn is_full(&self) -> bool {
        self.queue.lock().is_full()
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.queue.lock().is_closed
    }

    /// Queues whole events. The caller checks [`Self::is_full`] first.
    pub(crate) async fn push(&self, chunk: Bytes) {
        let permit = Arc::clone(&self.all.wake_permits).acquire_owned().await.ok();
        let mut queue = self.queue.lock();
        if queue.is_closed {
            return;
        }
        queue.bytes += chunk.len();
        queue.chunks.push_back((Instant::now(), chunk));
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
        self.queue.lock().finish();
    }
}

/// The reading end: the body of the response.
#[derive(Debug)]
pub(crate) struct Events {
    /// Its key in [`Clients::queues`].
    number: u64,
    queue: Arc<Mutex<Queue>>,
    all: Arc<Clients>,
    _slot: OwnedSemaphorePermit,
}

impl Stream for Events {
    type Item = Bytes;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Bytes>> {
        let mut queue = self.queue.lock();
        queue.wake_permit = None;
        if let Some(piece) = queue.next_piece() {
            return Poll::Ready(Some(piece));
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
        self.all.queues.lock().remove(&self.number);
        let mut queue = self.queue.lock();
        if queue.is_full() {
            self.all.metrics.watcher_dropped();
        }
        self.all.metrics.watch_closed();
        queue.close();
    }
}

#[cfg(test)]
mod tests {
    use futures_util::StreamExt;
    use service::metrics::Metrics;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_an_uninterrupted_outage_ends_streams_and_queued_events_are_still_sent() {
        let metrics = Arc::new(CoordinatorMetrics::new(&Metrics::new("test")));
        let all = Clients::new(WatcherLimit::Setting(1), 1 << 20, metrics);
        let (client, events) = all.admit().unwrap();
        client.push("event".into()).await;
        for has_quorum in [false, false, true, false, false, false] {
            assert!(!client.is_closed());
            all.record_quorum(has_quorum);
            sleep(END_AFTER / 2).await;
        }
        assert!(client.is_closed());
        assert_eq!(events.collect::<Vec<_>>().await, ["event"]);
    }

    #[tokio::test(start_paused = true)]
    async fn only_stalled_clients_are_disconnected_and_only_when_memory_is_short() {
        let metrics = Arc::new(CoordinatorMetrics::new(&Metrics::new("test")));
        let all = Clients::new(WatcherLimit::Setting(2), 8 * 2 * PIECE_BYTES, metrics);
        let [(stalled, mut unread), (reader, mut read)] = [(); 2].map(|()| all.admit().unwrap());
        let mut send = async || {
            let chunk = all.memory.chunk("x".repeat(PIECE_BYTES));
            stalled.push(chunk.clone()).await;
            reader.push(chunk.clone()).await;
            assert_eq!(read.next().await, Some(chunk));
        };
        send().await;
        sleep(STALLED_AFTER * 10).await;
        assert!(all.make_room() && !stalled.is_closed());
        unread.next().await.unwrap();

        send().await;
        send().await;
        assert!(!all.make_room() && !stalled.is_closed());
        all.wait_for_room().await;
        assert!(stalled.is_closed() && !reader.is_closed());
        assert_eq!(unread.next().await, None);
    }
}
