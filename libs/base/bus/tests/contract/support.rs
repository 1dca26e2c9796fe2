//! Buses for the tests, and waiting with a deadline.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bus::testing::Broker;
use bus::{BrokerArgs, Bus, Delivery, InProcess, QueueType, Rabbit, Subscription, Topic};
use bytes::Bytes;
use test_support::until;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// Longest wait for something that must happen. It is generous, because it costs time only when a test fails.
pub(crate) const SOON: Duration = Duration::from_secs(30);

/// How long to wait for something that must not happen.
pub(crate) const QUIET: Duration = Duration::from_millis(300);

/// A bus, and topics that no other test uses.
pub(crate) struct Fixture {
    pub(crate) bus: Arc<dyn Bus>,
    pub(crate) shutdown: CancellationToken,
    name: &'static str,
}

impl Fixture {
    pub(crate) fn in_process(name: &'static str) -> Self {
        let shutdown = CancellationToken::new();
        Self { bus: InProcess::with_shutdown(shutdown.clone()), shutdown, name }
    }

    /// A bus over the shared broker of all tests in this binary.
    pub(crate) async fn rabbit(name: &'static str) -> Self {
        let shutdown = CancellationToken::new();
        let bus = Rabbit::connect(shared_broker().await, shutdown.clone()).expect("the URL is right");
        until("the bus is connected", async || bus.connected()).await;
        Self { bus, shutdown, name }
    }

    /// The same with quorum queues, and with a first address that refuses the connection.
    pub(crate) async fn quorum(name: &'static str) -> Self {
        let (shutdown, url) = (CancellationToken::new(), shared_broker().await);
        let broker = BrokerArgs { rabbit_queues: QueueType::Quorum, ..BrokerArgs::default() };
        let bus =
            Rabbit::connect_secured(&format!("{url}/no-such-vhost,{url}"), &broker, &Default::default(), &shutdown)
                .expect("the URLs are right");
        until("the bus is connected", async || bus.connected()).await;
        Self { bus, shutdown, name }
    }

    pub(crate) fn work(&self) -> Topic {
        Topic::work(self.name)
    }

    pub(crate) fn broadcast(&self) -> Topic {
        Topic::broadcast(format!("{}_news", self.name))
    }
}

/// The URL of the shared broker, which the first test starts.
pub(crate) async fn shared_broker() -> &'static str {
    // A static is never dropped. The broker ends when its standard input does, which is when this process ends.
    static SHARED: OnceLock<Broker> = OnceLock::new();
    let shared = tokio::task::spawn_blocking(|| SHARED.get_or_init(start_broker)).await.expect("starting a broker");
    &shared.url
}

/// A broker for a test that stops it.
pub(crate) async fn own_broker() -> Broker {
    tokio::task::spawn_blocking(start_broker).await.expect("starting a broker")
}

fn start_broker() -> Broker {
    // Every test with a broker calls this. The first call sets the logger, and later calls fail, which is fine.
    let filter = tracing_subscriber::EnvFilter::try_from_default_env().unwrap_or_else(|_| "bus=debug".into());
    let _ = tracing_subscriber::fmt().with_env_filter(filter).with_test_writer().try_init();
    Broker::start().expect("RabbitMQ starts")
}

/// The next message, which must come.
pub(crate) async fn next(subscription: &mut Box<dyn Subscription>) -> Delivery {
    timeout(SOON, subscription.next()).await.expect("a message arrives").expect("the bus is running")
}

/// Checks for a while that no message arrives.
pub(crate) async fn nothing(subscription: &mut Box<dyn Subscription>) {
    if let Ok(Some(delivery)) = timeout(QUIET, subscription.next()).await {
        panic!("unexpected message {:?}", delivery.body);
    }
}

pub(crate) fn body(number: usize) -> Bytes {
    Bytes::from(format!("{{\"number\":{number}}}"))
}

/// The inverse of [`body`].
pub(crate) fn number(body: &Bytes) -> usize {
    let text = std::str::from_utf8(body).expect("text");
    let digits = text.trim_start_matches("{\"number\":").trim_end_matches('}');
    digits.parse().expect("a number")
}
