//! Publishing and consuming messages, over RabbitMQ or inside one process, behind one small trait.
//!
//! Every message on the bus is a best-effort notification. Losing one, or the broker for an hour, may delay a delivery but must never
//! lose it, because the KV holds the truth. So publishing fails fast while the broker is away, and a subscription waits
//! until the broker is back.
//!
//! Both transports, [`InProcess`] and [`Rabbit`], give the same guarantees and pass the same tests (`tests/contract/`):
//!
//! - A [`Fanout::Work`] topic keeps its messages until a subscriber has answered them. It holds at most
//!   [`limits::WORK_QUEUE_MAX`] messages and then refuses new ones. Each message is delivered at least once, to one
//!   subscriber at a time. A message that was rejected, or that was retried or dropped [`limits::MAX_DELIVERIES`]
//!   times, moves to the dead-letter queue, which is the work topic [`Topic::dead`]. (Over RabbitMQ, all deliveries
//!   lost with a connection or a killed process count as one.)
//! - A [`Fanout::Broadcast`] topic reaches every current subscriber. A slow subscriber loses its oldest messages beyond
//!   [`limits::BROADCAST_QUEUE_MAX`]. There is no dead-letter queue: a message that is rejected or fails twice is
//!   dropped and logged.
//! - A message carries the context in which it was published ([`trace::Scope`]) in its headers. The subscriber gets it
//!   as [`Delivery::context`].
//! - A dead-letter queue keeps the newest [`limits::DEAD_QUEUE_MAX`] messages. Reading a dead letter without answering
//!   it never loses it.

pub use in_process::InProcess;
pub use rabbit::{ConfigError, DEFAULT_PASSWORDS, DEFAULT_URL, Rabbit, serve_with_rabbit};
pub use settings::{BrokerArgs, QueueType};

use std::fmt;

use async_trait::async_trait;
use bytes::Bytes;

mod disposition;
mod in_process;
pub mod limits;
mod rabbit;
mod settings;
#[cfg(feature = "testing")]
pub mod testing;

/// How the messages of a [`Topic`] reach its subscribers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Fanout {
    /// Each message goes to one of the subscribers: a durable work queue with a dead-letter queue `<name>.dead`.
    Work,
    /// Each message goes to every subscriber that is there: an exchange, and a bounded queue of its own per subscriber.
    Broadcast,
}

/// A named stream of messages.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Topic {
    /// The name of the queue, or of the exchange for [`Fanout::Broadcast`]: 1 to [`limits::TOPIC_NAME_MAX_BYTES`]
    /// bytes. It must not start with `amq.`, which brokers reserve.
    pub name: String,
    /// Who gets a message.
    pub fanout: Fanout,
}

/// The suffix of dead-letter queues.
pub(crate) const DEAD_SUFFIX: &str = ".dead";

impl Topic {
    /// The work queue `name`.
    pub fn work(name: impl Into<String>) -> Self {
        Self { name: name.into(), fanout: Fanout::Work }
    }

    /// The broadcast `name`.
    pub fn broadcast(name: impl Into<String>) -> Self {
        Self { name: name.into(), fanout: Fanout::Broadcast }
    }

    /// The topic of this topic's dead letters: the work queue `<name>.dead`. A dead-letter queue returns itself.
    #[must_use]
    pub fn dead(&self) -> Self {
        if self.name.ends_with(DEAD_SUFFIX) {
            return self.clone();
        }
        Self::work(format!("{}{DEAD_SUFFIX}", self.name))
    }
}

impl fmt::Display for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

/// A message for third-party programs, which have an exchange and queues of their own. See [`Rabbit::post`].
#[derive(Debug, Clone, Copy)]
pub struct Letter<'a> {
    /// The target exchange. If empty, the message goes to the queue that `routing_key` names.
    pub exchange: &'a str,
    /// The key by which the exchange chooses queues.
    pub routing_key: &'a str,
    /// The message id, by which receivers recognise duplicates.
    pub id: &'a str,
    /// What kind of message it is.
    pub kind: &'a str,
    /// The body, in JSON.
    pub body: &'a [u8],
}

impl Letter<'_> {
    fn address(&self) -> String {
        format!("{}/{}", self.exchange, self.routing_key)
    }
}

/// Why a broker takes no messages during an alarm.
pub const BLOCKED_REASON: &str = "the broker has blocked publishers (its memory or disk is short)";

/// Why a message was not published.
#[derive(Debug, thiserror::Error)]
pub enum PublishError {
    /// The broker is away. The bus reconnects by itself, and the caller may continue, because messages are only notifications.
    #[error("the broker is not reachable: {0}")]
    Unavailable(String),
    /// The broker (or a full in-process queue) refused the message, or did not confirm it in time.
    #[error("the message for {topic} was not confirmed: {reason}")]
    NotConfirmed {
        /// Topic it was meant for.
        topic: String,
        /// What the broker said.
        reason: String,
    },
    /// The broker takes no messages during an alarm. This one was not sent.
    #[error("the message for {topic} was not confirmed: {BLOCKED_REASON}")]
    Blocked {
        /// Topic it was meant for.
        topic: String,
    },
    /// Larger than the bus's message limit, [`limits::MESSAGE_MAX_BYTES`].
    #[error("the message for {topic} has {size} bytes; at most {limit} are allowed")]
    TooLarge {
        /// Topic it was meant for.
        topic: String,
        /// Size of the message in bytes.
        size: usize,
        /// The limit in bytes.
        limit: usize,
    },
}

/// Starts the span for publishing a message, if the caller is traced. The message carries the span's context.
pub(crate) fn sending(topic: &Topic, system: &'static str) -> trace::Span {
    let span = trace::with_current(|scope| scope.span(trace::Kind::Producer, || format!("send {topic}")));
    let mut span = span.unwrap_or_else(|| trace::Span::unrecorded(trace::Context::default()));
    span.set("messaging.system", system);
    span.set("messaging.operation.type", "send");
    span.set_with("messaging.destination.name", || topic.name.clone());
    span
}

/// The bus. Services hold it as an `Arc<dyn Bus>`.
#[async_trait]
pub trait Bus: Send + Sync + 'static {
    /// Publishes one JSON body. Returns once the broker has confirmed it (and, for work topics, stored it durably).
    ///
    /// Fails at once while the broker is away, and after [`limits::CONFIRM_TIMEOUT`] at the latest. After
    /// [`PublishError::NotConfirmed`] the message may have arrived all the same.
    async fn publish(&self, topic: &Topic, body: Bytes) -> Result<(), PublishError>;

    /// Subscribes. The subscription outlives broker restarts: while the broker is away [`Subscription::next`] waits.
    /// `prefetch` bounds how many unacknowledged messages the subscriber holds at once; 0 counts as 1.
    ///
    /// With the broker reachable, returns once the subscription receives messages, or after [`limits::ATTACH_TIMEOUT`].
    async fn subscribe(&self, topic: &Topic, prefetch: u16) -> Box<dyn Subscription>;

    /// True while the broker is reachable.
    fn connected(&self) -> bool;

    /// One round trip to the broker that sends no message. A hung broker stays connected, so the caller needs a timeout.
    async fn ping(&self) -> Result<(), PublishError> {
        let absent = || PublishError::Unavailable("not connected".to_owned());
        self.connected().then_some(()).ok_or_else(absent)
    }
}

/// A stream of deliveries. Dropping it returns the messages that were not yet taken from it. Deliveries that were taken
/// can still be answered.
#[async_trait]
pub trait Subscription: Send {
    /// The next message; `None` only after the bus has been shut down. Cancel safe.
    async fn next(&mut self) -> Option<Delivery>;
}

/// One message. Answer it with exactly one of `ack`, `reject` or `retry`. If it is dropped without an answer, it is
/// delivered again.
///
/// If the broker goes away before the answer arrives, the message is delivered again too. So every subscriber must be
/// able to handle a message twice.
#[derive(Debug)]
pub struct Delivery {
    /// The body as published.
    pub body: Bytes,
    /// Whether it was delivered before.
    pub redelivered: bool,
    /// The context in which it was published: its trace and its request id, if it has them.
    pub context: trace::Context,
    unanswered: Unanswered,
}

/// A transport's answers to a delivery. At most one of these is called, once.
#[async_trait]
pub(crate) trait Acker: Send + Sync {
    async fn ack(self: Box<Self>);
    async fn reject(self: Box<Self>);
    async fn retry(self: Box<Self>);
    /// The delivery was dropped without an answer. May be called outside a runtime.
    fn dropped(self: Box<Self>);
}

/// Reports a delivery that was dropped without an answer. It is separate from [`Delivery`], so that the body can be
/// moved out.
struct Unanswered(Option<Box<dyn Acker>>);

impl fmt::Debug for Unanswered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Unanswered")
    }
}

impl Drop for Unanswered {
    fn drop(&mut self) {
        if let Some(acker) = self.0.take() {
            acker.dropped();
        }
    }
}

impl Delivery {
    pub(crate) fn new(body: Bytes, redelivered: bool, context: trace::Context, acker: Box<dyn Acker>) -> Self {
        Self { body, redelivered, context, unanswered: Unanswered(Some(acker)) }
    }

    /// The message was processed and can be removed.
    pub async fn ack(mut self) {
        if let Some(acker) = self.unanswered.0.take() {
            acker.ack().await;
        }
    }

    /// The message is invalid or can never succeed. It moves to the dead-letter queue.
    pub async fn reject(mut self) {
        if let Some(acker) = self.unanswered.0.take() {
            acker.reject().await;
        }
    }

    /// Processing failed this time. The message is delivered again, and moves to the dead-letter queue after
    /// [`limits::MAX_DELIVERIES`] failures.
    ///
    /// Returns at once. The message returns after [`limits::RETRY_DELAY_MIN`], a pause that doubles each time. Until
    /// then it counts against the prefetch, so a subscriber that fails on every message slows down.
    pub async fn retry(mut self) {
        if let Some(acker) = self.unanswered.0.take() {
            acker.retry().await;
        }
    }
}
