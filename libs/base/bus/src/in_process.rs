//! The bus inside one process, for `dronedispatch` and for tests. It keeps the crate's guarantees without a broker.
//!
//! Messages are only in memory. That is enough: they are only notifications, and if the process ends, publisher and subscriber end
//! with it.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Weak};

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use crate::disposition::{Disposition, QueueKind, retry_delay};
use crate::limits::{self, BROADCAST_QUEUE_MAX, DEAD_QUEUE_MAX, WORK_QUEUE_MAX};
use crate::{Acker, Bus, Delivery, Fanout, PublishError, Subscription, Topic};

/// A bus without a broker. Clone the `Arc` to share it; queues exist as long as the bus does.
#[derive(Debug)]
pub struct InProcess {
    queues: Arc<Queues>,
    shutdown: CancellationToken,
}

impl InProcess {
    /// A bus that works until [`InProcess::shut_down`] is called.
    #[must_use]
    pub fn new() -> Arc<Self> {
        Self::with_shutdown(CancellationToken::new())
    }

    /// A bus that works until `shutdown` is cancelled.
    #[must_use]
    pub fn with_shutdown(shutdown: CancellationToken) -> Arc<Self> {
        Arc::new(Self { queues: Arc::default(), shutdown })
    }

    /// Ends all subscriptions and refuses further messages. Cancels the token the bus was made with.
    pub fn shut_down(&self) {
        self.shutdown.cancel();
    }
}

#[async_trait]
impl Bus for InProcess {
    async fn publish(&self, topic: &Topic, body: Bytes) -> Result<(), PublishError> {
        limits::check(topic, body.len())?;
        if self.shutdown.is_cancelled() {
            return Err(PublishError::Unavailable("the bus has been shut down".into()));
        }
        let mut span = crate::sending(topic, "in_process");
        let message = Message { body, context: span.context().clone(), deliveries: 0 };
        match topic.fanout {
            Fanout::Work => self
                .queues
                .work(topic)
                .push(message)
                .map_err(|Full { limit }| PublishError::NotConfirmed {
                    topic: topic.name.clone(),
                    reason: format!("the queue is full: {limit} messages wait"),
                })
                .inspect_err(|error| span.failed(error)),
            Fanout::Broadcast => {
                for queue in self.queues.subscribers(topic) {
                    // The queue drops its oldest message, so it is never full.
                    let _ = queue.push(message.clone());
                }
                Ok(())
            }
        }
    }

    async fn subscribe(&self, topic: &Topic, prefetch: u16) -> Box<dyn Subscription> {
        let queue = match topic.fanout {
            Fanout::Work => self.queues.work(topic),
            Fanout::Broadcast => self.queues.add_subscriber(topic),
        };
        Box::new(InProcessSubscription {
            queue,
            queues: Arc::clone(&self.queues),
            slots: Arc::new(Semaphore::new(usize::from(prefetch.max(1)))),
            shutdown: self.shutdown.clone(),
        })
    }

    fn connected(&self) -> bool {
        !self.shutdown.is_cancelled()
    }
}

/// All queues by topic name. The names come from settings, so there are few and none is ever removed.
#[derive(Debug, Default)]
struct Queues {
    work: Mutex<HashMap<String, Arc<Queue>>>,
    broadcast: Mutex<HashMap<String, Vec<Weak<Queue>>>>,
}

impl Queues {
    fn work(&self, topic: &Topic) -> Arc<Queue> {
        let mut work = self.work.lock();
        if let Some(queue) = work.get(&topic.name) {
            return Arc::clone(queue);
        }
        let queue = Arc::new(Queue::new(topic));
        work.insert(topic.name.clone(), Arc::clone(&queue));
        queue
    }

    fn subscribers(&self, topic: &Topic) -> Vec<Arc<Queue>> {
        let mut broadcast = self.broadcast.lock();
        let Some(queues) = broadcast.get_mut(&topic.name) else {
            return Vec::new();
        };
        queues.retain(|queue| queue.strong_count() > 0);
        queues.iter().filter_map(Weak::upgrade).collect()
    }

    fn add_subscriber(&self, topic: &Topic) -> Arc<Queue> {
        let queue = Arc::new(Queue::new(topic));
        let mut broadcast = self.broadcast.lock();
        let queues = broadcast.entry(topic.name.clone()).or_default();
        // Removes queues of former subscribers, even if nobody publishes.
        queues.retain(|queue| queue.strong_count() > 0);
        queues.push(Arc::downgrade(&queue));
        queue
    }
}

#[derive(Debug, Clone)]
struct Message {
    body: Bytes,
    context: trace::Context,
    /// How often it has been delivered.
    deliveries: u32,
}

#[derive(Debug)]
struct Full {
    limit: usize,
}

/// A bounded queue.
///
/// `ready` has one permit for each message that no subscriber is about to take. Subscribers wait for the semaphore
/// instead of the list: it serves them in order, and a cancelled wait returns its permit. This makes `next` cancel
/// safe.
#[derive(Debug)]
struct Queue {
    topic: Topic,
    role: QueueKind,
    limit: usize,
    messages: Mutex<VecDeque<Message>>,
    ready: Semaphore,
}

impl Queue {
    fn new(topic: &Topic) -> Self {
        let role = QueueKind::of(topic);
        let limit = match role {
            QueueKind::Work => WORK_QUEUE_MAX,
            QueueKind::Dead => DEAD_QUEUE_MAX,
            QueueKind::Broadcast => BROADCAST_QUEUE_MAX,
        };
        Self { topic: topic.clone(), role, limit, messages: Mutex::default(), ready: Semaphore::new(0) }
    }

    /// Appends a message. A full work queue refuses it, and other queues drop their oldest message.
    fn push(&self, message: Message) -> Result<(), Full> {
        let mut messages = self.messages.lock();
        if messages.len() >= self.limit {
            if self.role == QueueKind::Work {
                return Err(Full { limit: self.limit });
            }
            // If there is no free permit, every message is already assigned to a subscriber and will leave soon.
            if let Ok(permit) = self.ready.try_acquire() {
                permit.forget();
                messages.pop_front();
            }
        }
        messages.push_back(message);
        self.ready.add_permits(1);
        Ok(())
    }

    /// Returns a message to its queue, even if the queue is full. The queue can exceed its limit by at most the sum of
    /// all prefetches.
    fn put_back(&self, message: Message) {
        self.messages.lock().push_front(message);
        self.ready.add_permits(1);
    }

    /// Waits for a message. Cancel safe: nothing is awaited once the permit is held.
    async fn pop(&self) -> Message {
        let permit = self.ready.acquire().await.expect("the semaphore of a queue is never closed");
        permit.forget();
        let mut message = self.messages.lock().pop_front().expect("there is a message for every permit");
        message.deliveries = message.deliveries.saturating_add(1);
        message
    }
}

struct InProcessSubscription {
    queue: Arc<Queue>,
    queues: Arc<Queues>,
    slots: Arc<Semaphore>,
    shutdown: CancellationToken,
}

impl InProcessSubscription {
    async fn take(&self) -> Delivery {
        let slot =
            Arc::clone(&self.slots).acquire_owned().await.expect("the semaphore of a subscription is never closed");
        let message = self.queue.pop().await;
        let (body, redelivered) = (message.body.clone(), message.deliveries > 1);
        let context = message.context.clone();
        let acker = InProcessAcker {
            message,
            queue: Arc::clone(&self.queue),
            queues: Arc::clone(&self.queues),
            shutdown: self.shutdown.clone(),
            slot,
        };
        Delivery::new(body, redelivered, context, Box::new(acker))
    }
}

#[async_trait]
impl Subscription for InProcessSubscription {
    async fn next(&mut self) -> Option<Delivery> {
        tokio::select! {
            biased;
            () = self.shutdown.cancelled() => None,
            delivery = self.take() => Some(delivery),
        }
    }
}

struct InProcessAcker {
    message: Message,
    queue: Arc<Queue>,
    queues: Arc<Queues>,
    shutdown: CancellationToken,
    /// The message's slot in the subscriber's prefetch. Dropping it frees the slot.
    slot: OwnedSemaphorePermit,
}

impl InProcessAcker {
    fn settle(self, disposition: Disposition) {
        let topic = &self.queue.topic;
        match disposition {
            Disposition::Requeue => self.queue.put_back(self.message),
            Disposition::DeadLetter => {
                warn!(%topic, deliveries = self.message.deliveries, "message moved to the dead-letter queue");
                // Deliveries are counted from the start in the dead-letter queue. That queue drops its oldest message,
                // so it never refuses one.
                let _ = self.queues.work(&topic.dead()).push(Message {
                    body: self.message.body,
                    context: self.message.context,
                    deliveries: 0,
                });
            }
            Disposition::Discard => debug!(%topic, deliveries = self.message.deliveries, "message discarded"),
        }
        drop(self.slot);
    }
}

#[async_trait]
impl Acker for InProcessAcker {
    async fn ack(self: Box<Self>) {}

    async fn reject(self: Box<Self>) {
        let disposition = self.queue.role.rejected();
        self.settle(disposition);
    }

    async fn retry(self: Box<Self>) {
        let disposition = self.queue.role.failed(self.message.deliveries);
        if disposition != Disposition::Requeue {
            return self.settle(disposition);
        }
        let delay = retry_delay(self.message.deliveries);
        tokio::spawn(async move {
            tokio::select! {
                () = self.shutdown.cancelled() => {}
                () = tokio::time::sleep(delay) => {}
            }
            self.settle(Disposition::Requeue);
        });
    }

    fn dropped(self: Box<Self>) {
        let disposition = self.queue.role.failed(self.message.deliveries);
        self.settle(disposition);
    }
}
