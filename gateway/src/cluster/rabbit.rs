//! RabbitMQ's queues, from its management API.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::fetch::FetchError;

/// Path and query of the management API.
pub(super) const PATH: &str = "/api/queues?columns=name,messages_ready,messages_unacknowledged,consumers,message_stats.publish,message_stats.redeliver&disable_stats=false";
/// Most queues shown.
const QUEUES_MAX: usize = 200;

/// A queue of RabbitMQ.
#[derive(Debug, PartialEq, Serialize, JsonSchema)]
pub(super) struct Queue {
    name: String,
    /// Messages that wait for a consumer.
    ready: u64,
    /// Messages delivered to a consumer and not yet acknowledged.
    unacked: u64,
    consumers: u64,
    /// Messages published since the broker's start.
    published: u64,
    redelivered: u64,
}

#[derive(Deserialize)]
struct ApiQueue {
    name: String,
    #[serde(default)]
    messages_ready: u64,
    #[serde(default)]
    messages_unacknowledged: u64,
    #[serde(default)]
    consumers: u64,
    #[serde(default)]
    message_stats: MessageStats,
}

#[derive(Default, Deserialize)]
struct MessageStats {
    #[serde(default)]
    publish: u64,
    #[serde(default)]
    redeliver: u64,
}

/// Reads the queues from a response of the management API.
pub(super) fn queues(body: &[u8]) -> Result<Vec<Queue>, FetchError> {
    let queues: Vec<ApiQueue> = serde_json::from_slice(body).map_err(FetchError::InvalidQueues)?;
    let queue = |queues: ApiQueue| Queue {
        name: queues.name,
        ready: queues.messages_ready,
        unacked: queues.messages_unacknowledged,
        consumers: queues.consumers,
        published: queues.message_stats.publish,
        redelivered: queues.message_stats.redeliver,
    };
    Ok(queues.into_iter().take(QUEUES_MAX).map(queue).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queues_are_read_also_before_their_first_message() {
        let body = br#"[{"name":"delivery_requests","messages_ready":3,"messages_unacknowledged":2,"consumers":1,"message_stats":{"publish":9,"redeliver":4}},{"name":"new"}]"#;
        let queues = queues(body).unwrap();
        let first = &queues[0];
        assert_eq!((first.ready, first.unacked, first.consumers), (3, 2, 1));
        assert_eq!((first.published, first.redelivered), (9, 4));
        assert_eq!((queues[1].name.as_str(), queues[1].ready), ("new", 0));
        assert!(super::queues(b"{}").unwrap_err().to_string().contains("queues"));
    }
}
