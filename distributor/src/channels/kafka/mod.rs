//! Records in a Kafka topic. `endpoint` parses the address, and `broker` speaks the protocol.

mod broker;
mod endpoint;

use std::collections::BTreeMap;
use std::time::Duration;

use clock::Timestamp;
use distributor_api::Creator;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use http::StatusCode;
use outbound::{Outbound, Reply, signature};
use rskafka::client::error::ProtocolError;
use rskafka::protocol::messages::{MetadataResponse, MetadataResponseBroker};
use rskafka::protocol::record::{
    ControlBatchOrRecords, Record, RecordBatch, RecordBatchCompression, RecordBatchTimestampType, RecordHeader,
};
use tokio::time::{Instant, sleep, timeout_at};

use self::broker::{Broker, Produced};
use self::endpoint::Endpoint;
use super::cache::{Cache, Key};
use super::failure::Failure;
use super::message::{ATTEMPT_TIMEOUT, Message, done};
use super::server::Server;
use crate::model::destinations::configuration::Configuration;

/// Most topics whose leaders are kept, and most partitions whose connections are.
const TOPICS_MAX: usize = 64;
const PARTITIONS_MAX: usize = 192;
/// Quick retries within an attempt, enough to replace an idle connection or follow a new leader.
const RETRIES: u32 = 2;
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// The connections to all clusters. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Kafka {
    topics: Cache<Topic, TOPICS_MAX>,
    partitions: Cache<Broker, PARTITIONS_MAX>,
}

/// Where the partitions of a topic are.
struct Topic {
    /// The id of each partition's leader. It is never empty.
    leaders: BTreeMap<i32, i32>,
    brokers: Vec<MetadataResponseBroker>,
}

/// Validates the address and login.
pub(super) fn check(http: &Outbound, configuration: &Configuration, creator: Creator) -> error::Result<()> {
    Endpoint::parse(configuration, creator)?.check(http)
}

impl Kafka {
    /// Produces a record. It is delivered once all in-sync replicas have it.
    pub(super) async fn send(&self, http: &Outbound, message: &Message, now: Timestamp) -> Result<Reply, Failure> {
        let (begun, endpoint) = (Instant::now(), Endpoint::parse(&message.configuration, message.creator)?);
        let (deadline, limit_sec) = (begun + ATTEMPT_TIMEOUT, ATTEMPT_TIMEOUT.as_secs());
        let name = message.placement.topic(endpoint.topic.as_deref(), &message.kind);
        let (topic_key, mut retries) = (Key::new(message, &name), 0);
        loop {
            let mut partition_key = None;
            let connect = async {
                let topic = Box::pin(Topic::look_up(http, &endpoint, &name));
                let topic = self.topics.get_or_open(&topic_key, topic).await?;
                let count = topic.leaders.len().try_into().unwrap_or(i32::MAX);
                let number = message.placement.partition(&message.id, count);
                let key = partition_key.insert(Key::new(message, &(&name, number)));
                let open = async { Broker::open(http, &endpoint, &topic.leader(&name, number)?).await };
                Ok::<_, Failure>((number, self.partitions.get_or_open(key, Box::pin(open)).await?))
            };
            let produce = async {
                let silent = |_| Failure::Outage(format!("Kafka: no broker responded within {limit_sec} s"));
                let (number, leader) = timeout_at(deadline, connect).await.map_err(silent)??;
                let produced = Box::pin(leader.produce(&name, number, batch(message, now)));
                let late = |_| Failure::Timeout(format!("Kafka: the record was not confirmed within {limit_sec} s"));
                Ok((number, timeout_at(deadline, produced).await.map_err(late)??))
            };
            let (may_retry, failure) = match produce.await {
                Ok((number, Produced::Written { offset })) => {
                    let position = format!("topic {name}, partition {number}, offset {offset}");
                    return Ok(done(StatusCode::OK, &position, begun.elapsed()));
                }
                Ok((_, Produced::Throttled)) => {
                    return Err(Failure::Deferred(
                        "Kafka: the broker throttles this client; check its quota".to_owned(),
                    ));
                }
                Ok((_, Produced::Refused(code))) => {
                    let failure = classify(code, &name);
                    (matches!(failure, Failure::Deferred(_)), failure)
                }
                Err(failure) => (matches!(failure, Failure::Outage(_) | Failure::Deferred(_)), failure),
            };
            // The brokers or the partitions may have changed.
            self.topics.remove(&topic_key);
            partition_key.iter().for_each(|key| self.partitions.remove(key));
            // A late retry would have too little time for its confirmation.
            if !may_retry || retries == RETRIES || begun.elapsed() > ATTEMPT_TIMEOUT / 2 {
                return Err(failure);
            }
            retries += 1;
            sleep(RETRY_PAUSE).await;
        }
    }
}

impl Topic {
    /// Asks all brokers of the endpoint at once and takes the first response, so that a frozen one delays nothing.
    async fn look_up(http: &Outbound, endpoint: &Endpoint, name: &str) -> Result<Self, Failure> {
        let mut responses = FuturesUnordered::new();
        for server in &endpoint.brokers {
            responses.push(async move { Broker::open(http, endpoint, server).await?.metadata(name).await });
        }
        let mut reason = None;
        while let Some(response) = responses.next().await {
            match response {
                Ok(metadata) => return Self::new(metadata, name),
                // A forbidden broker is no reason to give up while an allowed one may recover.
                Err(Failure::Permanent(_)) if reason.is_some() => {}
                Err(failure) => reason = Some(failure),
            }
        }
        Err(reason.expect("an endpoint has at least one broker"))
    }

    fn new(metadata: MetadataResponse, name: &str) -> Result<Self, Failure> {
        let topic = metadata.topics.iter().find(|topic| topic.name.0 == name);
        if let Some(code) = topic.and_then(|topic| topic.error) {
            return Err(classify(code, name));
        }
        let partitions = topic.iter().flat_map(|topic| &topic.partitions);
        let leaders = BTreeMap::from_iter(partitions.map(|found| (found.partition_index.0, found.leader_id.0)));
        if leaders.is_empty() {
            return Err(Failure::Deferred(format!("Kafka: the topic {name} has no partitions yet")));
        }
        Ok(Self { leaders, brokers: metadata.brokers })
    }

    fn leader(&self, name: &str, partition: i32) -> Result<Server, Failure> {
        let id = self.leaders.get(&partition);
        let leader = self.brokers.iter().find(|broker| Some(&broker.node_id.0) == id);
        let leader = leader.ok_or_else(|| classify(ProtocolError::LeaderNotAvailable, name))?;
        let (host, port) = (&leader.host.0, leader.port.0);
        let server = port.try_into().ok().and_then(|port| Server::new(host, port));
        server.ok_or_else(|| {
            Failure::Permanent(format!(
                "the cluster names the broker {host:?} with port {port}; expected a host name or an IPv4 address"
            ))
        })
    }
}

/// The message as the only record of a batch.
fn batch(message: &Message, now: Timestamp) -> RecordBatch {
    let chosen = message.configuration.headers.iter();
    let own =
        [(signature::ID, message.id.as_str()), ("type", message.kind.as_str()), ("content-type", "application/json")];
    let headers = chosen.map(|(name, value)| (name.as_str(), value.as_str())).chain(own);
    let header = |(name, value): (&str, &str)| RecordHeader { key: name.to_owned(), value: value.into() };
    let record = Record {
        key: Some(message.placement.key(&message.id, &message.body).into_bytes()),
        value: Some(message.body.clone().into_bytes()),
        headers: BTreeMap::from_iter(headers).into_iter().map(header).collect(),
        timestamp_delta: 0,
        offset_delta: 0,
    };
    RecordBatch {
        records: ControlBatchOrRecords::Records(vec![record]),
        compression: RecordBatchCompression::NoCompression,
        // Retention counts from this time, so the event's own time could delete a replayed record at once.
        first_timestamp: now.as_millis(),
        max_timestamp: now.as_millis(),
        timestamp_type: RecordBatchTimestampType::CreateTime,
        base_offset: 0,
        last_offset_delta: 0,
        partition_leader_epoch: 0,
        // The protocol's values for a producer without an id.
        producer_id: -1,
        producer_epoch: -1,
        base_sequence: -1,
        is_transactional: false,
    }
}

fn classify(code: ProtocolError, topic: &str) -> Failure {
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
