//! One connection to a broker.
//!
//! It uses rskafka's protocol layer. rskafka's client would write a confirmed record again if the response has a throttle time,
//! wait for ever for a frozen broker, and connect without the address policy.

use std::fmt::Display;
use std::io;
use std::net::Shutdown;
use std::sync::Arc;
use std::time::Duration;

use outbound::Outbound;
use rskafka::client::error::ProtocolError;
use rskafka::messenger::Messenger;
use rskafka::protocol::messages::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, ProduceRequest, ProduceRequestPartitionData,
    ProduceRequestTopicData,
};
use rskafka::protocol::primitives::{Int16, Int32, NullableString, Records, String_};
use rskafka::protocol::record::RecordBatch;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite, BufStream};
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, SemaphorePermit, watch};
use tokio::time::{Instant, sleep_until, timeout};
use tokio_rustls::TlsConnector;

use super::endpoint::Endpoint;
use crate::channels::failure::Failure;
use crate::channels::message::ATTEMPT_TIMEOUT;
use crate::channels::server::{Server, Transport};

/// Largest response of a broker. The largest is the list of a topic's partitions, with about 40 bytes for each.
const RESPONSE_MAX_BYTES: usize = 4 * 1024 * 1024;
/// How long a record waits for a throttling broker. The rest of the attempt is left for the confirmation.
const THROTTLED_MAX: Duration = Duration::from_secs(10);
/// The value of `acks` that waits for all in-sync replicas.
const ALL_REPLICAS: i16 = -1;

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

pub(super) struct Broker {
    messenger: Messenger<BufStream<Box<dyn Stream>>>,
    throttle: Throttle,
    _closer: Closer,
}

pub(super) enum Produced {
    Written {
        offset: i64,
    },
    Refused(ProtocolError),
    /// The record was not sent.
    Throttled,
}

impl Broker {
    /// Connects under the address policy, and logs in.
    pub(super) async fn open(http: &Outbound, endpoint: &Endpoint, server: &Server) -> Result<Self, Failure> {
        let failed = |error: &dyn Display| broken(format!("{server}: {error}"));
        let socket = server.connect(http, endpoint.transport).await?;
        let (socket, closer) = Closer::attach(socket).map_err(|error| failed(&error))?;
        let stream: Box<dyn Stream> = match endpoint.transport {
            Transport::Plain => Box::new(socket),
            Transport::Tls => {
                let name = ServerName::try_from(server.name().to_owned()).map_err(|error| failed(&error))?;
                let handshake = TlsConnector::from(Arc::clone(http.tls())).connect(name, socket);
                Box::new(handshake.await.map_err(|error| failed(&error))?)
            }
        };
        let mut messenger = Messenger::new(BufStream::new(stream), RESPONSE_MAX_BYTES, "dronedispatch".into());
        messenger.sync_versions().await.map_err(|error| failed(&error))?;
        if let Some(sasl) = endpoint.sasl.clone() {
            let login = messenger.do_sasl(sasl).await;
            login.map_err(|error| failed(&format!("the login failed: {error}")))?;
        }
        Ok(Self { messenger, throttle: Throttle::new(), _closer: closer })
    }

    /// Asking for a topic creates it where the cluster allows that.
    pub(super) async fn metadata(&self, topic: &str) -> Result<MetadataResponse, Failure> {
        let name = String_(topic.to_owned());
        let request =
            MetadataRequest { topics: Some(vec![MetadataRequestTopic { name }]), allow_auto_topic_creation: None };
        self.messenger.request(request).await.map_err(broken)
    }

    /// Sends the batch at most once.
    pub(super) async fn produce(&self, topic: &str, partition: i32, batch: RecordBatch) -> Result<Produced, Failure> {
        let Ok(_turn) = timeout(THROTTLED_MAX, self.throttle.turn()).await else {
            return Ok(Produced::Throttled);
        };
        let request = ProduceRequest {
            transactional_id: NullableString(None),
            acks: Int16(ALL_REPLICAS),
            timeout_ms: Int32(ATTEMPT_TIMEOUT.as_millis().try_into().unwrap_or(i32::MAX)),
            topic_data: vec![ProduceRequestTopicData {
                name: String_(topic.to_owned()),
                partition_data: vec![ProduceRequestPartitionData {
                    index: Int32(partition),
                    records: Records(vec![batch]),
                }],
            }],
        };
        let response = self.messenger.request(request).await.map_err(broken)?;
        self.throttle.set(response.throttle_time_ms.map_or(0, |time| time.0));
        let of_topic = response.responses.iter().filter(|result| result.name.0 == topic);
        let result = of_topic
            .flat_map(|result| &result.partition_responses)
            .find(|result| result.index.0 == partition)
            .ok_or_else(|| broken(format!("the response lacks partition {partition} of {topic}")))?;
        let offset = result.base_offset.0;
        Ok(result.error.map_or(Produced::Written { offset }, Produced::Refused))
    }
}

fn broken(error: impl Display) -> Failure {
    Failure::Outage(format!("Kafka: {error}"))
}

/// A broker reads nothing during a throttle time. Records that queued in the socket could time out and still be written.
struct Throttle {
    /// The end of the last response's throttle time, if it had one.
    until: watch::Sender<Option<Instant>>,
    turns: Semaphore,
}

impl Throttle {
    fn new() -> Self {
        Self { until: watch::Sender::new(None), turns: Semaphore::new(1) }
    }

    fn set(&self, time_ms: i32) {
        let until = Instant::now() + Duration::from_millis(time_ms.unsigned_abs().into());
        self.until.send_replace((time_ms > 0).then_some(until));
    }

    /// Waits until a record may be sent. While the broker throttles, records take turns; otherwise they are pipelined.
    async fn turn(&self) -> Option<SemaphorePermit<'_>> {
        let turn = self.turns.acquire().await.ok();
        let until = (*self.until.borrow())?;
        sleep_until(until).await;
        turn
    }
}

/// Closes a socket when dropped. rskafka finishes a cancelled write in a task, which a frozen broker would keep for ever.
struct Closer(std::net::TcpStream);

impl Closer {
    fn attach(socket: TcpStream) -> io::Result<(TcpStream, Self)> {
        let socket = socket.into_std()?;
        Ok((TcpStream::from_std(socket.try_clone()?)?, Self(socket)))
    }
}

impl Drop for Closer {
    fn drop(&mut self) {
        // It fails if the broker has closed first.
        drop(self.0.shutdown(Shutdown::Both));
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn records_take_turns_only_while_the_broker_throttles() {
        let (throttle, begun) = (Throttle::new(), Instant::now());
        let send = async |throttle_ms| {
            let _turn = throttle.turn().await;
            let sent_at = begun.elapsed().as_secs();
            sleep(Duration::from_secs(1)).await;
            throttle.set(throttle_ms);
            sent_at
        };
        throttle.set(2_000);
        assert_eq!(join_all([send(3_000), send(0), send(0), send(0)]).await, [2, 6, 7, 7]);
    }
}
