//! Publishes new orders for the dispatcher, and the ends of orders for all subscribers, in the background.
//!
//! A notification may be lost: the order's record in the KV is the outbox, and the dispatcher's sweep finds it there.
//! So nothing here waits, retries or fails an order.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bus::{Bus, PublishError, Topic};
use bytes::Bytes;
use domain::events::{DeliveryRequest, DeliveryStatusChanged};
use futures_util::StreamExt;
use futures_util::stream::poll_fn;
use serde::Serialize;
use service::metrics::Metrics;
use service::metrics::prometheus_client::metrics::counter::Counter;
use service::tasks::{BROKER_BLOCKED, FAILED};
use service::{Heartbeat, Shutdown};
use tokio::sync::mpsc;
use tokio::time::timeout;
use trace::Scope;

/// Most notifications in the queue; further ones are dropped.
const QUEUE_MAX: usize = 1_024;
/// Notifications published at the same time.
const CONCURRENCY: usize = 16;
/// Longest wait for one notification's confirmation.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(5);

/// The body of a notification.
#[derive(Debug, Serialize)]
#[serde(untagged)]
pub(crate) enum Message {
    Accepted(DeliveryRequest),
    Ended(DeliveryStatusChanged),
}

/// A message, and the trace it belongs to.
pub(crate) type Notification = (Message, Option<Scope>);

/// The topic for each kind of [`Message`].
pub(crate) struct Topics {
    pub(crate) requests: Topic,
    pub(crate) statuses: Topic,
}

/// The handlers' end of the queue.
#[derive(Debug, Clone)]
pub(crate) struct NotificationSender {
    queue: mpsc::Sender<Notification>,
    dropped: Counter,
}

impl NotificationSender {
    /// The queue's two ends.
    pub(crate) fn new(metrics: &Metrics) -> (Self, mpsc::Receiver<Notification>) {
        let (queue, receiver) = mpsc::channel(QUEUE_MAX);
        let dropped = metrics.register(
            "hints_dropped",
            "Notifications dropped because the queue was full or the broker was down",
            Counter::default(),
        );
        (Self { queue, dropped }, receiver)
    }

    /// Never waits.
    pub(crate) fn send(&self, notification: Message) {
        if self.queue.try_send((notification, trace::current())).is_err() {
            self.dropped.inc();
        }
    }
}

/// Publishes notifications until `shutdown`.
pub(crate) async fn run(
    bus: Arc<dyn Bus>,
    topics: Topics,
    sender: NotificationSender,
    mut notifications: mpsc::Receiver<Notification>,
    beat: Heartbeat,
    shutdown: Shutdown,
) {
    // An unreachable broker shows in `/ready`, but does not make the gateway unready: it still accepts
    // orders.
    beat.ok();
    // Logs once when publishing starts to fail and once when it recovers.
    let failing = AtomicBool::new(false);
    poll_fn(|cx| notifications.poll_recv(cx))
        .take_until(async move { shutdown.stopped().await })
        .for_each_concurrent(CONCURRENCY, |(notification, scope)| {
            let topic = match notification {
                Message::Accepted(_) => &topics.requests,
                Message::Ended(_) => &topics.statuses,
            };
            let (bus, dropped, beat, failing) = (&bus, &sender.dropped, &beat, &failing);
            async move {
                let body =
                    serde_json::to_vec(&notification).expect("a struct of strings and finite numbers is always JSON");
                let publish = trace::within(scope.unwrap_or_default(), bus.publish(topic, Bytes::from(body)));
                let (code, failure) = match timeout(PUBLISH_TIMEOUT, publish).await {
                    Ok(Ok(())) => {
                        if failing.swap(false, Ordering::Relaxed) {
                            tracing::info!("publishing of order notifications has resumed");
                        }
                        return beat.ok();
                    }
                    Ok(Err(error)) => (code_of(&error), error.to_string()),
                    Err(_) => (FAILED, format!("no confirmation within {} s", PUBLISH_TIMEOUT.as_secs())),
                };
                dropped.inc();
                beat.failed_as(code, failure.clone());
                if !failing.swap(true, Ordering::Relaxed) {
                    tracing::warn!(
                        error = failure,
                        "cannot publish order notifications; the dispatcher's sweep will find the orders"
                    );
                }
            }
        })
        .await;
}

/// The code in `/ready`.
fn code_of(error: &PublishError) -> &'static str {
    match error {
        PublishError::Blocked { .. } => BROKER_BLOCKED,
        _ => FAILED,
    }
}
