//! The queues and exchanges of each topic, and clear errors if the broker has different ones.
//!
//! - Work: a durable queue that refuses messages when it is full. The consumer counts deliveries in a header.
//! - Dead letters: a durable queue, which never drops a message because it was read too often.
//! - Broadcast: a durable fan-out exchange, and for each subscriber a classic queue that ends with its connection.
//!
//! The first two are classic queues by default. On a single RabbitMQ 3.10, a quorum queue that was declared just before
//! the broker was killed did not recover, while a lost classic queue is simply declared again.
//!
//! If an argument changes here, existing queues cannot be declared any more (error 406). Such a change needs a note in
//! the changelog.

use lapin::options::{ExchangeDeclareOptions, QueueBindOptions, QueueDeclareOptions};
use lapin::protocol::{AMQPErrorKind, AMQPSoftError};
use lapin::types::{AMQPValue, FieldTable, LongLongInt, LongString, ShortString};
use lapin::{Channel, ErrorKind, ExchangeKind};

use crate::disposition::QueueKind;
use crate::limits::{BROADCAST_QUEUE_MAX, DEAD_QUEUE_MAX, WORK_QUEUE_MAX};
use crate::{Fanout, QueueType, Topic};

impl QueueType {
    /// The queue of a work topic. An existing queue cannot change its type, so each type has its own names.
    pub(super) fn queue_of(self, topic: &Topic) -> String {
        match self {
            Self::Classic => topic.name.clone(),
            Self::Quorum => format!("{topic}.q"),
        }
    }
}

/// Declares what publishing to `topic` needs. If the broker refuses, it closes `channel`, and the error says what to
/// do.
pub(super) async fn declare(channel: &Channel, topic: &Topic, queues: QueueType) -> Result<(), String> {
    match QueueKind::of(topic) {
        QueueKind::Work => {
            declare_dead(channel, &topic.dead(), queues).await?;
            let arguments = table([
                ("x-max-length", number(WORK_QUEUE_MAX)),
                ("x-overflow", text("reject-publish")),
                ("x-dead-letter-exchange", text("")),
                ("x-dead-letter-routing-key", text(&queues.queue_of(&topic.dead()))),
            ]);
            declare_durable(channel, topic, queues, arguments).await
        }
        QueueKind::Dead => declare_dead(channel, topic, queues).await,
        QueueKind::Broadcast => channel
            .exchange_declare(
                short(&topic.name),
                ExchangeKind::Fanout,
                ExchangeDeclareOptions { durable: true, ..ExchangeDeclareOptions::default() },
                FieldTable::default(),
            )
            .await
            .map_err(|error| explain("exchange", &topic.name, &error)),
    }
}

/// Declares what consuming from `topic` needs, and returns the name of the queue.
pub(super) async fn declare_for_subscriber(
    channel: &Channel,
    topic: &Topic,
    queues: QueueType,
) -> Result<ShortString, String> {
    declare(channel, topic, queues).await?;
    if topic.fanout == Fanout::Work {
        return Ok(short(&queues.queue_of(topic)));
    }
    let arguments = table([
        ("x-queue-type", text("classic")),
        ("x-max-length", number(BROADCAST_QUEUE_MAX)),
        ("x-overflow", text("drop-head")),
    ]);
    let options = QueueDeclareOptions { exclusive: true, auto_delete: true, ..QueueDeclareOptions::default() };
    // The broker chooses the name, so that no two subscribers share a queue.
    let queue = channel
        .queue_declare(ShortString::default(), options, arguments)
        .await
        .map_err(|error| explain("a subscriber's queue of", &topic.name, &error))?;
    channel
        .queue_bind(
            queue.name().clone(),
            short(&topic.name),
            ShortString::default(),
            QueueBindOptions::default(),
            FieldTable::default(),
        )
        .await
        .map_err(|error| explain("a subscriber's queue of", &topic.name, &error))?;
    Ok(queue.name().clone())
}

async fn declare_dead(channel: &Channel, dead: &Topic, queues: QueueType) -> Result<(), String> {
    let arguments = table([("x-max-length", number(DEAD_QUEUE_MAX)), ("x-overflow", text("drop-head"))]);
    declare_durable(channel, dead, queues, arguments).await
}

async fn declare_durable(
    channel: &Channel,
    topic: &Topic,
    queues: QueueType,
    mut arguments: FieldTable,
) -> Result<(), String> {
    let name = &queues.queue_of(topic);
    match queues {
        QueueType::Classic => arguments.insert(short("x-queue-type"), text("classic")),
        QueueType::Quorum => {
            arguments.insert(short("x-queue-type"), text("quorum"));
            // RabbitMQ 4 would drop a message after 20 deliveries. Only that version knows -1 for "no limit".
            arguments.insert(short("x-delivery-limit"), AMQPValue::LongInt(i32::MAX))
        }
    };
    let options = QueueDeclareOptions { durable: true, ..QueueDeclareOptions::default() };
    match channel.queue_declare(short(name), options, arguments).await {
        Ok(_) => Ok(()),
        Err(error) => Err(explain("queue", name, &error)),
    }
}

/// Explains why the broker refused, and what to do.
fn explain(what: &str, name: &str, error: &lapin::Error) -> String {
    let soft = match error.kind() {
        ErrorKind::ProtocolError(error) => match error.kind() {
            AMQPErrorKind::Soft(soft) => Some(soft),
            AMQPErrorKind::Hard(_) => None,
        },
        _ => None,
    };
    match soft {
        Some(AMQPSoftError::PRECONDITIONFAILED) => format!(
            "{what} {name:?} exists on the broker with other arguments than this program declares ({error}); \
             delete it once it is empty (for a queue: rabbitmqctl delete_queue {name}) or configure another name; \
             trying again until then"
        ),
        Some(AMQPSoftError::ACCESSREFUSED) => {
            format!(
                "the broker's user may not declare {what} {name:?} ({error}); grant it configure, write and read permission"
            )
        }
        Some(AMQPSoftError::RESOURCELOCKED) => {
            format!("{what} {name:?} is exclusive to another connection ({error}); configure another name")
        }
        _ => format!("declaring {what} {name:?} failed: {error}"),
    }
}

/// The header of a message that has been delivered before and failed.
const DELIVERIES_HEADER: &str = "x-deliveries";

/// The headers of a message: how often it was delivered (0 unless it is being retried), and the context in which it is
/// published. `None` if both are empty.
pub(super) fn headers(deliveries: u32, context: &trace::Context) -> Option<FieldTable> {
    let mut table = FieldTable::default();
    if deliveries > 0 {
        table.insert(short(DELIVERIES_HEADER), AMQPValue::LongLongInt(LongLongInt::from(deliveries)));
    }
    for (name, value) in context.headers() {
        table.insert(short(name), AMQPValue::LongString(value.into()));
    }
    (!table.inner().is_empty()).then_some(table)
}

/// The context in which a message was published. Invalid parts are left out.
pub(super) fn context_from(headers: Option<&FieldTable>) -> trace::Context {
    let text = |name: &str| match headers?.inner().get(name)? {
        AMQPValue::LongString(text) => Some(text.as_bytes()),
        AMQPValue::ShortString(text) => Some(text.as_str().as_bytes()),
        _ => None,
    };
    let utf8 = |name| text(name).and_then(|text| std::str::from_utf8(text).ok());
    trace::Context::read(text(trace::TRACEPARENT), utf8(trace::TRACESTATE), utf8(trace::REQUEST_ID))
}

/// How often a message was delivered, according to its [`headers`]. 0 if the header is missing or invalid.
pub(super) fn deliveries_from(headers: Option<&FieldTable>) -> u32 {
    let value = headers.and_then(|headers| headers.inner().get(DELIVERIES_HEADER));
    value.and_then(AMQPValue::as_long_long_int).and_then(|count| u32::try_from(count).ok()).unwrap_or(0)
}

fn table<const N: usize>(entries: [(&str, AMQPValue); N]) -> FieldTable {
    let mut table = FieldTable::default();
    for (key, value) in entries {
        table.insert(short(key), value);
    }
    table
}

fn text(value: &str) -> AMQPValue {
    AMQPValue::LongString(LongString::from(value))
}

fn number(value: usize) -> AMQPValue {
    AMQPValue::LongLongInt(LongLongInt::try_from(value).expect("queue limits are far below 2^63"))
}

/// Cannot fail: topic names were checked against a lower limit than AMQP's 255 bytes.
fn short(value: &str) -> ShortString {
    ShortString::from(value)
}
