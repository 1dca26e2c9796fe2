//! One connection to the broker, from its handshake to its end, and publishing over it.

use std::collections::HashMap;
use std::fmt;
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::os::fd::AsFd;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use async_compat::Compat;
use futures_util::StreamExt;
use http_client::identity::confirm;
use lapin::options::{BasicPublishOptions, BasicQosOptions, ConfirmSelectOptions};
use lapin::tcp::AsyncTcpStream;
use lapin::types::FieldTable;
use lapin::uri::{AMQPScheme, AMQPUri};
use lapin::{BasicProperties, Channel, Confirmation, Connection, ConnectionProperties, Event};
use parking_lot::Mutex;
use service::tls::Tls;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};
use tracing::{error, info, warn};

use super::{greeting, topology, tunnel};
use crate::limits::{CLOSE_TIMEOUT, CONNECT_TIMEOUT, DECLARE_RETRY_AFTER, PUBLISH_CONCURRENCY, TCP_CONNECT_TIMEOUT};
use crate::{Fanout, Letter, PublishError, QueueType, Topic};

/// AMQP's delivery mode for messages that are written to disk.
const PERSISTENT: u8 = 2;

/// How often the connection's state is checked, in case an event was missed.
const STATE_CHECK_EVERY: Duration = Duration::from_millis(500);

/// A connection that was open once. After a loss it cannot be used again, and the supervisor opens a new one.
pub(super) struct Link {
    connection: Connection,
    /// Declared after `connection`, so that it is dropped after the connection has closed.
    _socket: Socket,
    declared: Mutex<HashMap<Topic, Declaration>>,
    publishers: Publishers,
    pub(super) queues: QueueType,
}

/// Why a message was not sent, or not confirmed.
#[derive(Debug, thiserror::Error)]
enum Unsent {
    #[error("{0}")]
    Refused(String),
    #[error("{0}")]
    NoQueue(String),
    /// The channel or the connection is closed, for example because there is no such exchange.
    #[error(transparent)]
    Failed(#[from] lapin::Error),
}

/// The result of declaring a topic over this connection.
enum Declaration {
    Done,
    Failed { at: Instant, reason: String },
}

/// Channels for publishing, in confirm mode. Each has at most one unconfirmed message.
///
/// The broker returns an unroutable message before its confirmation, without saying which publish it belongs to, and
/// may confirm many messages at once. With one message per channel there is no ambiguity. A channel that failed, timed
/// out or was abandoned is dropped, which closes it.
struct Publishers {
    idle: Mutex<Vec<Channel>>,
    permits: Semaphore,
}

/// A second handle to the connection's socket, used to cut it.
///
/// lapin runs each connection on its own thread, which ends with the socket. If a broker accepts the connection and
/// then sends nothing, that thread would never end. Cutting the socket always ends it.
#[derive(Default)]
struct Socket(Arc<Mutex<SocketState>>);

#[derive(Default)]
enum SocketState {
    #[default]
    NotYetOpen,
    Open(TcpStream),
    /// The attempt was abandoned. If it succeeds later, the connection must not be used.
    Cut,
}

impl Drop for Socket {
    fn drop(&mut self) {
        if let SocketState::Open(stream) = std::mem::replace(&mut *self.0.lock(), SocketState::Cut) {
            // It may be closed already.
            let _ = stream.shutdown(Shutdown::Both);
        }
    }
}

impl fmt::Debug for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Link").field("connection", &self.connection).finish_non_exhaustive()
    }
}

/// Connects and logs in. Dropping the future aborts the attempt.
pub(super) async fn open(uri: &AMQPUri, queues: QueueType, tls: &Tls) -> Result<Link, String> {
    let socket = Socket::default();
    let (state, tls) = (Arc::clone(&socket.0), tls.clone());
    let runtime = lapin::runtime::default_runtime().map_err(|error| error.to_string())?;
    let connecting = Connection::connector(
        uri.clone(),
        runtime,
        async move |uri, _| {
            let connecting = async {
                let authority = format!("{}:{}", uri.authority.host, uri.authority.port);
                let addrs = http_client::lookup(&authority, TCP_CONNECT_TIMEOUT).await?;
                let socket = http_client::connect(&addrs, TCP_CONNECT_TIMEOUT).await?;
                let socket = match uri.scheme {
                    // An address cannot be outdated, and with TLS the certificate proves the name.
                    AMQPScheme::AMQP if authority.parse::<SocketAddr>().is_ok() => socket,
                    AMQPScheme::AMQP => {
                        let addr = socket.peer_addr()?;
                        confirm(&authority, addr, greeting::cluster_name(addr).await.as_deref()).await?;
                        socket
                    }
                    AMQPScheme::AMQPS => tunnel::open(socket, &uri.authority, &tls).await?,
                };
                std::io::Result::Ok(AsyncTcpStream::Plain(Compat::new(socket)))
            };
            let stream = timeout(TCP_CONNECT_TIMEOUT, connecting).await.map_err(|_| {
                std::io::Error::new(
                    std::io::ErrorKind::TimedOut,
                    format!("no TCP connection within {} s", TCP_CONNECT_TIMEOUT.as_secs()),
                )
            })??;
            if let AsyncTcpStream::Plain(plain) = &stream {
                let handle = plain.get_ref().as_fd().try_clone_to_owned()?;
                let mut state = state.lock();
                if matches!(*state, SocketState::Cut) {
                    return Err(std::io::Error::from(std::io::ErrorKind::ConnectionAborted).into());
                }
                *state = SocketState::Open(TcpStream::from(handle));
            }
            Ok(stream)
        },
        properties(),
    );
    let connection = match timeout(CONNECT_TIMEOUT, connecting).await {
        Ok(Ok(connection)) => connection,
        Ok(Err(error)) => return Err(error.to_string()),
        Err(_) => return Err(format!("no AMQP handshake within {} s", CONNECT_TIMEOUT.as_secs())),
    };
    Ok(Link {
        connection,
        _socket: socket,
        queues,
        declared: Mutex::default(),
        publishers: Publishers { idle: Mutex::default(), permits: Semaphore::new(PUBLISH_CONCURRENCY) },
    })
}

/// How the broker's management page shows the connection.
fn properties() -> ConnectionProperties {
    let program = std::env::current_exe().ok();
    let name = program.as_deref().and_then(std::path::Path::file_stem).and_then(std::ffi::OsStr::to_str);
    ConnectionProperties::default().with_connection_name(name.unwrap_or("dronedispatch").into())
}

impl Link {
    /// True until the connection is lost.
    pub(super) fn is_up(&self) -> bool {
        self.connection.status().connected()
    }

    /// Waits until the connection is lost and returns the reason.
    pub(super) async fn lost(&self) -> String {
        let mut events = pin!(self.connection.events_listener());
        let mut check = tokio::time::interval(STATE_CHECK_EVERY);
        let mut last_error = None;
        loop {
            if !self.is_up() {
                return last_error.unwrap_or_else(|| "closed by the broker".to_owned());
            }
            tokio::select! {
                event = events.next() => match event {
                    // This event is also sent for an error that ends only one channel. The check above tells the
                    // difference.
                    Some(Event::Error(error)) => last_error = Some(error.to_string()),
                    Some(Event::ConnectionBlocked(reason)) => warn!(%reason, "the broker has blocked publishers"),
                    Some(Event::ConnectionUnblocked) => info!("the broker accepts messages again"),
                    Some(_) => {}
                    None => return last_error.unwrap_or_else(|| "closed".to_owned()),
                },
                _ = check.tick() => {}
            }
        }
    }

    /// Closes the connection. The broker then deletes the queues that belong to it.
    pub(super) async fn close(&self) {
        if self.is_up() {
            match timeout(CLOSE_TIMEOUT, self.connection.close(200, "shutting down".into())).await {
                Ok(Ok(())) => {}
                Ok(Err(error)) => warn!(%error, "the connection to the broker did not close cleanly"),
                Err(_) => warn!("timed out closing the broker connection; dropping it"),
            }
        }
    }

    pub(super) async fn create_channel(&self) -> Result<Channel, String> {
        self.connection.create_channel().await.map_err(|error| error.to_string())
    }

    /// Publishes one message and waits for its confirmation, without a timeout. `headers` come from
    /// [`topology::headers`].
    pub(super) async fn publish(
        &self,
        topic: &Topic,
        body: &[u8],
        headers: Option<FieldTable>,
    ) -> Result<(), PublishError> {
        self.check_unblocked(&topic.name)?;
        self.declare(topic).await?;
        let queue = self.queues.queue_of(topic);
        let (exchange, routing_key) = match topic.fanout {
            Fanout::Work => ("", queue.as_str()),
            Fanout::Broadcast => (topic.name.as_str(), ""),
        };
        let mut properties = BasicProperties::default();
        if let Some(headers) = headers {
            properties = properties.with_headers(headers);
        }
        // A work message must reach its queue. A broadcast without subscribers is fine.
        let is_mandatory = topic.fanout == Fanout::Work;
        let sent = self.send(exchange, routing_key, is_mandatory, properties, body).await;
        sent.map_err(|unsent| {
            if !matches!(unsent, Unsent::Refused(_)) {
                // The queue or the exchange may have been deleted. It is declared again with the next message.
                self.forget(topic);
            }
            self.failed(&topic.name, unsent)
        })
    }

    /// Publishes to an exchange that others have declared, and that must have a queue for the message.
    pub(super) async fn post(&self, letter: &Letter<'_>) -> Result<(), PublishError> {
        self.check_unblocked(&letter.address())?;
        let properties = BasicProperties::default().with_message_id(letter.id.into()).with_type(letter.kind.into());
        let sent = self.send(letter.exchange, letter.routing_key, true, properties, letter.body);
        sent.await.map_err(|unsent| self.failed(&letter.address(), unsent))
    }

    /// Sets a prefetch limit, which needs no permission and has no effect on a channel that only publishes.
    pub(super) async fn ping(&self) -> Result<(), PublishError> {
        const SUBJECT: &str = "a probe";
        self.check_unblocked(SUBJECT)?;
        let round_trip = async {
            let channel = self.publisher().await?;
            channel.basic_qos(0, BasicQosOptions::default()).await?;
            self.publishers.idle.lock().push(channel);
            Ok(())
        };
        round_trip.await.map_err(|unsent| self.failed(SUBJECT, unsent))
    }

    /// A broker that has blocked publishers would not answer at all.
    fn check_unblocked(&self, topic: &str) -> Result<(), PublishError> {
        if self.connection.status().blocked() {
            return Err(PublishError::Blocked { topic: topic.to_owned() });
        }
        Ok(())
    }

    async fn send(
        &self,
        exchange: &str,
        routing_key: &str,
        is_mandatory: bool,
        properties: BasicProperties,
        body: &[u8],
    ) -> Result<(), Unsent> {
        let _permit = self.publishers.permits.acquire().await.expect("the semaphore of publishers is never closed");
        let channel = self.publisher().await?;
        let options = BasicPublishOptions { mandatory: is_mandatory, immediate: false };
        let properties = properties.with_content_type("application/json".into()).with_delivery_mode(PERSISTENT);
        let confirmation =
            channel.basic_publish(exchange.into(), routing_key.into(), options, body, properties).await?.await?;
        self.publishers.idle.lock().push(channel);
        match confirmation {
            Confirmation::Ack(None) => Ok(()),
            Confirmation::Nack(None) => Err(Unsent::Refused("the broker refused it: the queue is full".to_owned())),
            Confirmation::Ack(Some(returned)) | Confirmation::Nack(Some(returned)) => {
                Err(Unsent::NoQueue(format!("no queue took it ({} {})", returned.reply_code, returned.reply_text)))
            }
            Confirmation::NotRequested => Err(Unsent::Refused("the channel is not in confirm mode".to_owned())),
        }
    }

    /// Declares the topic, unless this connection has done so already or has just failed to.
    async fn declare(&self, topic: &Topic) -> Result<(), PublishError> {
        match self.declared.lock().get(topic) {
            Some(Declaration::Done) => return Ok(()),
            Some(Declaration::Failed { at, reason }) if at.elapsed() < DECLARE_RETRY_AFTER => {
                return Err(PublishError::NotConfirmed { topic: topic.name.clone(), reason: reason.clone() });
            }
            Some(Declaration::Failed { .. }) | None => {}
        }
        // Uses a separate channel, because the broker closes it if it refuses the declaration.
        let channel = self.connection.create_channel().await.map_err(|error| self.failed(&topic.name, error.into()))?;
        match topology::declare(&channel, topic, self.queues).await {
            Ok(()) => {
                self.declared.lock().insert(topic.clone(), Declaration::Done);
                Ok(())
            }
            Err(reason) if self.is_up() => {
                error!(%topic, %reason, "cannot declare");
                let failed = Declaration::Failed { at: Instant::now(), reason: reason.clone() };
                self.declared.lock().insert(topic.clone(), failed);
                Err(PublishError::NotConfirmed { topic: topic.name.clone(), reason })
            }
            Err(reason) => Err(PublishError::Unavailable(reason)),
        }
    }

    fn forget(&self, topic: &Topic) {
        self.declared.lock().remove(topic);
    }

    async fn publisher(&self) -> Result<Channel, lapin::Error> {
        loop {
            // The lock is released before the await below.
            let idle = self.publishers.idle.lock().pop();
            match idle {
                Some(channel) if channel.status().connected() => return Ok(channel),
                Some(_) => {}
                None => break,
            }
        }
        let channel = self.connection.create_channel().await?;
        channel.confirm_select(ConfirmSelectOptions::default()).await?;
        Ok(channel)
    }

    /// Distinguishes a lost connection from a refused message.
    fn failed(&self, topic: &str, unsent: Unsent) -> PublishError {
        match unsent {
            Unsent::Failed(error) if !self.is_up() => PublishError::Unavailable(error.to_string()),
            unsent => PublishError::NotConfirmed { topic: topic.to_owned(), reason: unsent.to_string() },
        }
    }
}
