//! Records in a Kafka topic. `endpoint` parses the address, and `relay` applies the address policy to all brokers.

mod endpoint;
mod relay;

use std::collections::BTreeMap;
use std::error::Error as _;
use std::sync::Arc;
use std::time::Duration;

use clock::Timestamp;
use distributor_api::Creator;
use http::StatusCode;
use outbound::{Outbound, Reply, signature};
use rskafka::BackoffConfig;
use rskafka::chrono::DateTime;
use rskafka::client::error::{Error, ProtocolError};
use rskafka::client::partition::{Compression, PartitionClient, UnknownTopicHandling};
use rskafka::client::{Client, ClientBuilder};
use rskafka::record::Record;
use tokio::time::{Instant, timeout_at};

use self::endpoint::Endpoint;
use self::relay::Relay;
use super::cache::{Cache, Key};
use super::failure::Failure;
use super::message::{ATTEMPT_TIMEOUT, Message, done};
use super::server::Transport;
use crate::model::destinations::configuration::Configuration;

/// Most topics and partitions whose connections are kept.
const TOPICS_MAX: usize = 64;
const PARTITIONS_MAX: usize = 192;
/// Largest response of a broker. The largest is the list of all partitions, with about 40 bytes for each.
const RESPONSE_MAX_BYTES: usize = 4 * 1024 * 1024;
/// Two quick retries, enough to replace an idle connection or follow a new leader. By default rskafka retries for ever.
const RETRIES: BackoffConfig = BackoffConfig {
    init_backoff: Duration::from_millis(200),
    max_backoff: Duration::from_millis(200),
    base: 2.0,
    deadline: Some(Duration::from_millis(500)),
};

/// The connections to all clusters. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Kafka {
    topics: Cache<Topic, TOPICS_MAX>,
    partitions: Cache<Partition, PARTITIONS_MAX>,
}

/// A client that knows the size of one topic.
struct Topic {
    client: Client,
    relay: Arc<Relay>,
    partition_count: i32,
}

/// A connection to the leader of a partition.
struct Partition {
    client: PartitionClient,
    relay: Arc<Relay>,
}

/// Validates the address and login.
pub(super) fn check(http: &Outbound, configuration: &Configuration, creator: Creator) -> error::Result<()> {
    Endpoint::parse(configuration, creator)?.check(http)
}

impl Kafka {
    /// Produces a record. It is delivered once all in-sync replicas have it.
    pub(super) async fn send(&self, http: &Outbound, message: &Message, now: Timestamp) -> Result<Reply, Failure> {
        let (begun, endpoint) = (
            Instant::now(),
            Endpoint::parse(&message.configuration, message.creator)?,
        );
        let (deadline, limit_sec) = (begun + ATTEMPT_TIMEOUT, ATTEMPT_TIMEOUT.as_secs());
        let name = message.placement.topic(endpoint.topic.as_deref(), &message.kind);
        let (topic_key, mut partition_key) = (Key::new(message, &name), None);
        let connect = async {
            let topic = Box::pin(Topic::open(http, endpoint, &name));
            let topic = self.topics.get_or_open(&topic_key, topic).await?;
            let number = message.placement.partition(&message.id, topic.partition_count);
            let key = partition_key.insert(Key::new(message, &(&name, number)));
            self.partitions
                .get_or_open(key, Box::pin(topic.partition(&name, number)))
                .await
        };
        let produce = async {
            let silent = |_| Failure::Outage(format!("Kafka: no broker responded within {limit_sec} s"));
            let partition = timeout_at(deadline, connect).await.map_err(silent)??;
            let produced = partition
                .client
                .produce(vec![record(message, now)], Compression::NoCompression);
            let late = |_| Failure::Timeout(format!("Kafka: the record was not confirmed within {limit_sec} s"));
            let offsets = timeout_at(deadline, Box::pin(produced)).await.map_err(late)?;
            let offsets = offsets.map_err(|error| classify(&error, &partition.relay, &name))?;
            let (number, offset) = (partition.client.partition(), offsets.first().unwrap_or(&-1));
            Ok(format!("topic {name}, partition {number}, offset {offset}"))
        };
        let result: Result<String, Failure> = produce.await;
        if result.is_err() {
            // The brokers or the partitions may have changed.
            self.topics.remove(&topic_key);
            partition_key.iter().for_each(|key| self.partitions.remove(key));
        }
        result.map(|position| done(StatusCode::OK, &position, begun.elapsed()))
    }
}

impl Topic {
    async fn open(http: &Outbound, endpoint: Endpoint, name: &str) -> Result<Self, Failure> {
        let relay = Relay::start(http.clone(), endpoint.transport).await;
        let relay = Arc::new(relay.map_err(|error| Failure::Outage(format!("Kafka: no local port: {error}")))?);
        let mut builder = ClientBuilder::new(endpoint.brokers.iter().map(ToString::to_string).collect())
            .client_id("dronedispatch")
            .socks5_proxy(relay.address.to_string())
            .max_message_size(RESPONSE_MAX_BYTES)
            .backoff_config(RETRIES);
        if endpoint.transport == Transport::Tls {
            builder = builder.tls_config(Arc::clone(http.tls()));
        }
        if let Some(sasl) = endpoint.sasl {
            builder = builder.sasl_config(sasl);
        }
        let failed = |error: Error| classify(&error, &relay, name);
        let client = builder.build().await.map_err(failed)?;
        let mut count = partition_count(&client, name).await.map_err(failed)?;
        if count == 0 {
            // Asking for a topic by name creates it where the cluster allows that, and otherwise returns the reason.
            let first = client.partition_client(name, 0, UnknownTopicHandling::Retry);
            first.await.map_err(failed)?;
            count = partition_count(&client, name).await.map_err(failed)?;
        }
        if count == 0 {
            return Err(Failure::Deferred(format!(
                "Kafka: the topic {name} has no partitions yet"
            )));
        }
        Ok(Self {
            client,
            relay,
            partition_count: count,
        })
    }

    async fn partition(&self, name: &str, number: i32) -> Result<Partition, Failure> {
        let client = self
            .client
            .partition_client(name, number, UnknownTopicHandling::Retry)
            .await;
        Ok(Partition {
            client: client.map_err(|error| classify(&error, &self.relay, name))?,
            relay: Arc::clone(&self.relay),
        })
    }
}

/// Zero for an unknown topic.
async fn partition_count(client: &Client, name: &str) -> Result<i32, Error> {
    let topic = client.list_topics().await?.into_iter().find(|topic| topic.name == name);
    Ok(topic.map_or(0, |topic| topic.partitions.len().try_into().unwrap_or(i32::MAX)))
}

fn record(message: &Message, now: Timestamp) -> Record {
    let chosen = message.configuration.headers.iter();
    let own = [
        (signature::ID, message.id.as_str()),
        ("type", message.kind.as_str()),
        ("content-type", "application/json"),
    ];
    let headers = chosen.map(|(name, value)| (name.as_str(), value.as_str())).chain(own);
    Record {
        key: Some(message.placement.key(&message.id, &message.body).into_bytes()),
        value: Some(message.body.clone().into_bytes()),
        headers: BTreeMap::from_iter(headers.map(|(name, value)| (name.to_owned(), value.into()))),
        // Retention counts from this time, so the event's own time could delete a replayed record at once.
        timestamp: DateTime::from_timestamp_millis(now.as_millis()).unwrap_or_default(),
    }
}

fn classify(error: &Error, relay: &Relay, topic: &str) -> Failure {
    let last = match error {
        Error::RetryFailed(retries) => retries.source().and_then(|last| last.downcast_ref::<Error>()),
        _ => None,
    };
    let error = last.unwrap_or(error);
    let Error::ServerError {
        protocol_error: code, ..
    } = error
    else {
        // rskafka's outer errors say only that it retried.
        let text = error.to_string();
        let reason = text.rsplit("Source: ").next().unwrap_or_default();
        return relay
            .failure()
            .map_or_else(|| Failure::Outage(format!("Kafka: {reason}")), Failure::from);
    };
    let why = format!("Kafka responded {code} for the topic {topic}");
    match code {
        ProtocolError::MessageTooLarge | ProtocolError::RecordListTooLarge | ProtocolError::InvalidTopicException => {
            Failure::Permanent(why)
        }
        ProtocolError::UnknownTopicOrPartition => Failure::Deferred(format!("{why}; create the topic")),
        // These concern one topic or partition, and the cluster or its operator can repair them.
        ProtocolError::TopicAuthorizationFailed
        | ProtocolError::InvalidReplicationFactor
        | ProtocolError::LeaderNotAvailable
        | ProtocolError::NotLeaderOrFollower => Failure::Deferred(why),
        ProtocolError::NotEnoughReplicas
        | ProtocolError::NotEnoughReplicasAfterAppend
        | ProtocolError::BrokerNotAvailable
        | ProtocolError::NetworkException
        | ProtocolError::KafkaStorageError => Failure::Outage(why),
        ProtocolError::RequestTimedOut => Failure::Timeout(why),
        _ => Failure::Rejected(why),
    }
}
