//! All limits and timeouts of the bus.

use std::time::Duration;

use crate::{PublishError, Topic};

/// Largest body, in bytes. Notifications have a few hundred. Together with [`WORK_QUEUE_MAX`] it limits a queue to 640 MB.
pub const MESSAGE_MAX_BYTES: usize = 64 * 1024;

/// Longest topic name, in bytes: AMQP's limit (255) minus the suffix of dead-letter queues.
pub const TOPIC_NAME_MAX_BYTES: usize = 240;

/// Messages in a work queue. Further ones are refused, which tells the publisher that the subscribers cannot keep up.
pub const WORK_QUEUE_MAX: usize = 10_000;

/// Messages in a dead-letter queue. Beyond that, the oldest are dropped.
pub(crate) const DEAD_QUEUE_MAX: usize = 10_000;

/// Messages waiting for one subscriber of a broadcast. Beyond that, the oldest are dropped, because newer ones replace
/// them.
pub const BROADCAST_QUEUE_MAX: usize = 1_000;

/// Deliveries of a work message before it becomes a dead letter.
pub const MAX_DELIVERIES: u32 = 5;

/// Deliveries of a broadcast message to one subscriber. There is only one retry, because such a message is soon
/// outdated.
pub(crate) const BROADCAST_MAX_DELIVERIES: u32 = 2;

/// Pause before a message is delivered again after `retry`. Doubles each time.
pub(crate) const RETRY_DELAY_MIN: Duration = Duration::from_millis(100);

/// Longest pause before a redelivery.
pub(crate) const RETRY_DELAY_MAX: Duration = Duration::from_secs(2);

/// How long the broker may take to confirm a message. A slower broker counts as away.
pub const CONFIRM_TIMEOUT: Duration = Duration::from_secs(5);

/// Messages that wait for their confirmation at the same time, per process. Further publishers wait, within
/// [`CONFIRM_TIMEOUT`].
pub const PUBLISH_CONCURRENCY: usize = 32;

/// Resolving the broker's address and opening the TCP connection.
pub(crate) const TCP_CONNECT_TIMEOUT: Duration = Duration::from_secs(4);

/// The whole connection setup: TCP, login, and negotiation.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(8);

/// Declaring a topic and starting to consume from it. A broker that has just started needs time to recover its queues.
pub(crate) const ATTACH_TIMEOUT: Duration = Duration::from_secs(10);

/// Sending an answer (ack, reject, retry) to the broker. If it fails, the message is delivered once more.
pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// AMQP heartbeat in seconds unless the URL has its own `heartbeat=`. A broker silent for twice as long is away.
pub(crate) const HEARTBEAT_SEC: u16 = 5;

/// First pause between attempts to reach the broker or to declare a topic. Doubles each time, up to
/// [`RECONNECT_DELAY_MAX`].
pub(crate) const RECONNECT_DELAY_MIN: Duration = Duration::from_millis(200);

/// Longest pause between attempts. So the system notices within this time that the broker is back.
pub(crate) const RECONNECT_DELAY_MAX: Duration = Duration::from_secs(5);

/// How often the log repeats that the broker is away.
pub(crate) const OUTAGE_REMINDER_EVERY: Duration = Duration::from_secs(60);

/// After a connection that lasted this long, the pauses between attempts start again with the shortest.
pub(crate) const STABLE_AFTER: Duration = Duration::from_secs(10);

/// How long a failed declaration is remembered, so that not every publish repeats the request.
pub(crate) const DECLARE_RETRY_AFTER: Duration = Duration::from_secs(5);

/// At shutdown: how long open deliveries may still be answered and publishes confirmed.
pub(crate) const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a program that ends waits for its connection to close.
pub(crate) const CLOSED_TIMEOUT: Duration = Duration::from_secs(3);

/// Closing the connection in order. After that it is cut.
pub(crate) const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Why a topic's name cannot be used, or `None`.
pub(crate) fn name_error(topic: &Topic) -> Option<String> {
    let name = &topic.name;
    if name.is_empty() {
        return Some("the topic name is empty; expected a queue name".into());
    }
    if name.len() > TOPIC_NAME_MAX_BYTES {
        return Some(format!(
            "the topic name {name:?} has {} bytes; at most {TOPIC_NAME_MAX_BYTES} are allowed",
            name.len()
        ));
    }
    if name.starts_with("amq.") {
        return Some(format!("the topic name {name:?} starts with \"amq.\", which is reserved by the broker"));
    }
    None
}

/// Checks a message before it is sent to a broker.
pub(crate) fn check(topic: &Topic, size: usize) -> Result<(), PublishError> {
    if size > MESSAGE_MAX_BYTES {
        return Err(PublishError::TooLarge { topic: topic.name.clone(), size, limit: MESSAGE_MAX_BYTES });
    }
    match name_error(topic) {
        Some(reason) => Err(PublishError::NotConfirmed { topic: topic.name.clone(), reason }),
        None => Ok(()),
    }
}
