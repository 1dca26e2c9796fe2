//! The bus over RabbitMQ.
//!
//! One supervisor task owns the connection and opens a new one after a loss, with growing, jittered pauses. Each
//! subscription has its own task, which declares the topic, consumes, and starts again whenever the connection or its
//! queue is gone. Publishing uses the current connection and fails at once if there is none.
//!
//! lapin's own recovery is off, because it only replays what it remembers. Declaring everything again also works if the
//! broker has lost its data.

pub(crate) mod address;
mod greeting;
mod link;
mod outage;
mod reconnect;
mod subscription;
mod topology;
mod tunnel;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::Context;
use async_trait::async_trait;
use bytes::Bytes;
use lapin::uri::AMQPUri;
use service::Running;
use service::auth::SecurityArgs;
use service::tls::Tls;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;
use tracing::{debug, info, warn};

pub use address::{ConfigError, DEFAULT_PASSWORDS};

use self::reconnect::ReconnectDelays;
use crate::limits::{self, ATTACH_TIMEOUT, CONFIRM_TIMEOUT, DRAIN_TIMEOUT, STABLE_AFTER};
use crate::{BrokerArgs, Bus, Letter, PublishError, QueueType, Subscription, Topic};
use link::Link;
use outage::{Outage, OutageNotice};

/// The default URL: a broker on the same machine, as Debian's package installs it, with its user `guest`.
pub const DEFAULT_URL: &str = "amqp://127.0.0.1:5672/%2f";

/// Runs `work`, then closes the connection. The bus continues after a stop signal, so that `work` can publish its last messages.
async fn close_after<Fut: Future>(rabbit: Arc<Rabbit>, work: impl FnOnce(Arc<dyn Bus>) -> Fut) -> Fut::Output {
    let result = work(Arc::<Rabbit>::clone(&rabbit)).await;
    rabbit.shared.shutdown.cancel();
    if timeout(limits::CLOSED_TIMEOUT, rabbit.closed()).await.is_err() {
        debug!("the connection to RabbitMQ did not close in time");
    }
    result
}

/// Runs a service as a standalone program, with a bus over the broker that its settings name.
pub fn serve_with_rabbit(
    rabbit_url: &str,
    broker: &BrokerArgs,
    security: SecurityArgs,
    serve: impl FnOnce(Arc<dyn Bus>) -> Running + Send + 'static,
) -> Running {
    let (url, broker) = (rabbit_url.to_owned(), broker.clone());
    Box::pin(async move {
        let rabbit = Rabbit::connect_secured(&url, &broker, &security, &CancellationToken::new());
        close_after(rabbit.context("RABBIT_URL (--rabbit-url)")?, serve).await
    })
}

/// A bus over RabbitMQ 3.10 or later. It reconnects by itself as long as it exists.
///
/// It ends when its `shutdown` token is cancelled or when it is dropped. Then it stops consuming, gives open deliveries
/// and unconfirmed messages [`limits::DRAIN_TIMEOUT`] to finish, and closes the connection. [`Rabbit::closed`] waits
/// for that.
#[derive(Debug)]
pub struct Rabbit {
    shared: Arc<Shared>,
    _stop: DropGuard,
}

/// What the supervisor, the subscriptions and the publishers share.
#[derive(Debug)]
struct Shared {
    /// The nodes of the cluster. One is used at a time.
    nodes: Vec<AMQPUri>,
    queues: QueueType,
    /// For `amqps://`.
    tls: Tls,
    link: watch::Sender<LinkState>,
    shutdown: CancellationToken,
    /// Open deliveries, unconfirmed messages and subscription tasks. A shutdown waits for them.
    unfinished: TaskTracker,
    closed: CancellationToken,
    seed: AtomicU64,
}

/// The connection, or why there is none.
type LinkState = Result<Arc<Link>, String>;

impl Rabbit {
    /// Starts connecting to the broker at `url` and returns at once. The URL is `amqp://user:password@host:port/vhost`,
    /// and only the host is required. An unreachable broker is not an error: the bus keeps trying until `shutdown`.
    /// The URLs of several nodes of one cluster are separated by commas.
    ///
    /// # Panics
    /// If called outside a Tokio runtime.
    pub fn connect(url: &str, shutdown: CancellationToken) -> Result<Arc<Self>, ConfigError> {
        Self::connect_with_seed(url, shutdown, rand::random())
    }

    /// Like [`Rabbit::connect`], with a given seed for the jitter between attempts, so that a run can be repeated.
    ///
    /// # Panics
    /// If called outside a Tokio runtime.
    #[expect(clippy::needless_pass_by_value, reason = "the bus keeps the right to end with this token")]
    pub fn connect_with_seed(url: &str, shutdown: CancellationToken, seed: u64) -> Result<Arc<Self>, ConfigError> {
        Ok(Self::start(address::parse_all(url)?, QueueType::Classic, Tls::default(), &shutdown, seed))
    }

    /// Like [`Rabbit::connect`], with a program's settings, and its certificates for `amqps://`.
    ///
    /// # Errors
    /// The URL or a certificate cannot be used, or the password is a default one under `SECURE=1`.
    pub fn connect_secured(
        url: &str,
        broker: &BrokerArgs,
        security: &SecurityArgs,
        shutdown: &CancellationToken,
    ) -> anyhow::Result<Arc<Self>> {
        let nodes = address::parse_all(&broker.complete(url))?;
        if security.is_on()
            && nodes.iter().any(|uri| DEFAULT_PASSWORDS.contains(&uri.authority.userinfo.password.as_str()))
        {
            return Err(ConfigError::DefaultPassword.into());
        }
        Ok(Self::start(nodes, broker.rabbit_queues, security.tls.load()?, shutdown, rand::random()))
    }

    fn start(nodes: Vec<AMQPUri>, queues: QueueType, tls: Tls, shutdown: &CancellationToken, seed: u64) -> Arc<Self> {
        // A child token, so that dropping the bus does not stop the whole program.
        let shutdown = shutdown.child_token();
        let (link, _) = watch::channel(Err(format!("still connecting to {}", address::display(&nodes[0]))));
        let shared = Arc::new(Shared {
            nodes,
            queues,
            tls,
            link,
            shutdown: shutdown.clone(),
            unfinished: TaskTracker::new(),
            closed: CancellationToken::new(),
            seed: AtomicU64::new(seed),
        });
        tokio::spawn(supervise(Arc::clone(&shared)));
        Arc::new(Self { shared, _stop: shutdown.drop_guard() })
    }

    /// Waits until the bus has closed its connection after a shutdown.
    pub async fn closed(&self) {
        self.shared.closed.cancelled().await;
    }

    /// Publishes a message for third-party programs. Nothing is declared. Returns once the broker has stored it
    /// in at least one queue.
    ///
    /// # Errors
    /// As [`Bus::publish`]. Without an exchange or a queue for it, the message is not confirmed.
    pub async fn post(&self, letter: &Letter<'_>) -> Result<(), PublishError> {
        let _unfinished = self.shared.unfinished.token();
        let link = self.shared.link.borrow().clone().map_err(PublishError::Unavailable)?;
        confirmed(link.post(letter), &letter.address()).await
    }
}

/// Waits for a confirmation, but not for ever.
async fn confirmed(sending: impl Future<Output = Result<(), PublishError>>, topic: &str) -> Result<(), PublishError> {
    timeout(CONFIRM_TIMEOUT, sending).await.unwrap_or_else(|_| {
        Err(PublishError::NotConfirmed {
            topic: topic.to_owned(),
            reason: format!("no response from the broker within {} s", CONFIRM_TIMEOUT.as_secs()),
        })
    })
}

#[async_trait]
impl Bus for Rabbit {
    async fn publish(&self, topic: &Topic, body: Bytes) -> Result<(), PublishError> {
        limits::check(topic, body.len())?;
        let _unfinished = self.shared.unfinished.token();
        let link = self.shared.link.borrow().clone().map_err(PublishError::Unavailable)?;
        let mut span = crate::sending(topic, "rabbitmq");
        let headers = topology::headers(0, span.context());
        let published = confirmed(link.publish(topic, &body, headers), &topic.name).await;
        published.inspect_err(|error| span.failed(error))
    }

    async fn subscribe(&self, topic: &Topic, prefetch: u16) -> Box<dyn Subscription> {
        let (subscription, attached) = subscription::start(&self.shared, topic, prefetch);
        if self.connected() {
            // The first attempt succeeded, failed (which is logged there), or was too slow. In each case the caller
            // waits in `next`.
            let _ = timeout(ATTACH_TIMEOUT, attached).await;
        }
        Box::new(subscription)
    }

    fn connected(&self) -> bool {
        self.shared.link.borrow().as_ref().is_ok_and(|link| link.is_up())
    }

    async fn ping(&self) -> Result<(), PublishError> {
        let link = self.shared.link.borrow().clone().map_err(PublishError::Unavailable)?;
        link.ping().await
    }
}

impl Shared {
    fn next_seed(&self) -> u64 {
        self.seed.fetch_add(1, Ordering::Relaxed)
    }
}

/// Keeps a connection open until shutdown, then closes it.
async fn supervise(shared: Arc<Shared>) {
    let mut backoff = ReconnectDelays::new(shared.next_seed());
    let mut outage = Outage::default();
    let mut broker = String::new();
    for (attempt, uri) in (1..).zip(shared.nodes.iter().cycle()) {
        broker = address::display(uri);
        let opened = tokio::select! {
            biased;
            () = shared.shutdown.cancelled() => break,
            // Boxed: lapin's handshake is a large future, and this task lives as long as the program.
            opened = Box::pin(link::open(uri, shared.queues, &shared.tls)) => opened,
        };
        match opened {
            Ok(link) => {
                let since = Instant::now();
                let link = Arc::new(link);
                match outage.over(since) {
                    Some(lasted) => info!(%broker, after_sec = lasted.as_secs(), "reconnected to the broker"),
                    None => info!(%broker, "connected to the broker"),
                }
                drop(shared.link.send_replace(Ok(Arc::clone(&link))));
                let lost = tokio::select! {
                    biased;
                    () = shared.shutdown.cancelled() => {
                        drain(&shared, &link).await;
                        break;
                    }
                    lost = link.lost() => lost,
                };
                let _ = outage.failed(Instant::now());
                warn!(%broker, reason = %lost, "connection to the broker lost; reconnecting");
                drop(shared.link.send_replace(Err(format!("connection to {broker} lost: {lost}"))));
                if since.elapsed() >= STABLE_AFTER {
                    backoff.reset();
                }
            }
            Err(reason) => {
                match outage.failed(Instant::now()) {
                    OutageNotice::Began => {
                        warn!(%broker, %reason, "cannot connect to the broker; retrying")
                    }
                    OutageNotice::StillAway(for_so_long) => {
                        warn!(%broker, %reason, for_sec = for_so_long.as_secs(), "still no connection to the broker");
                    }
                    OutageNotice::Nothing => debug!(%broker, %reason, "cannot connect to the broker"),
                }
                drop(shared.link.send_replace(Err(format!("cannot connect to {broker}: {reason}"))));
            }
        }
        // The pause comes after each round through the nodes.
        if attempt % shared.nodes.len() != 0 {
            continue;
        }
        tokio::select! {
            biased;
            () = shared.shutdown.cancelled() => break,
            () = tokio::time::sleep(backoff.next_delay()) => {}
        }
    }
    let old = shared.link.send_replace(Err("the bus has been shut down".into()));
    if let Ok(link) = old {
        link.close().await;
    }
    info!(%broker, "bus closed");
    shared.closed.cancel();
}

/// Waits for answers to open deliveries and for confirmations while the connection still exists.
async fn drain(shared: &Shared, link: &Link) {
    shared.unfinished.close();
    tokio::select! {
        () = shared.unfinished.wait() => {}
        _ = link.lost() => {}
        () = tokio::time::sleep(DRAIN_TIMEOUT) => {
            warn!(
                unfinished = shared.unfinished.len(),
                "closing the bus with unacknowledged deliveries or unconfirmed messages; the broker will redeliver them"
            );
        }
    }
}
