//! Subscribes to the status changes of deliveries on the bus. It keeps the newest for `GET /stats`, and counts all in a metric.
//!
//! Like everything on the bus, these messages may be lost. The KV is the source of truth.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bus::{Bus, Topic};
use domain::events::DeliveryStatusChanged;
use parking_lot::Mutex;
use schemars::JsonSchema;
use serde::Serialize;
use service::metrics::Metrics;
use service::metrics::prometheus_client::metrics::counter::Counter;
use service::metrics::prometheus_client::metrics::family::Family;
use service::{Heartbeat, Shutdown};

use crate::clock::Clock;

/// Events kept.
const RECENT_MAX: usize = 256;
/// Most events that the broker sends without an acknowledgement.
const PREFETCH: u16 = 64;
/// Pause before subscribing again, if the bus has ended a subscription.
const RESUBSCRIBE_PAUSE: Duration = Duration::from_secs(1);

/// A change of a delivery, as it was announced on the bus.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub(crate) struct ReceivedEvent {
    /// When the gateway received it, Unix seconds.
    pub(crate) at: f64,
    /// The announcement.
    #[serde(flatten)]
    pub(crate) event: DeliveryStatusChanged,
}

/// The newest events. Clones share them.
#[derive(Debug, Clone)]
pub(crate) struct RecentEvents {
    events: Arc<Mutex<VecDeque<ReceivedEvent>>>,
    counts: Family<Vec<(String, String)>, Counter>,
}

impl RecentEvents {
    pub(crate) fn new(metrics: &Metrics) -> Self {
        let counts =
            metrics.register("delivery_events", "Delivery status changes received, by type", Family::default());
        Self { events: Arc::default(), counts }
    }

    fn add(&self, received: ReceivedEvent) {
        let label = ("type".to_owned(), received.event.kind.name().to_owned());
        self.counts.get_or_create(&vec![label]).inc();
        let mut events = self.events.lock();
        if events.len() >= RECENT_MAX {
            events.pop_front();
        }
        events.push_back(received);
    }

    /// The newest `limit` events, newest first.
    pub(crate) fn newest(&self, limit: usize) -> Vec<ReceivedEvent> {
        let events = self.events.lock();
        events.iter().rev().take(limit).cloned().collect()
    }
}

/// Listens until `shutdown`, or until the bus has ended.
pub(crate) async fn run(
    bus: Arc<dyn Bus>,
    topic: Topic,
    recent: RecentEvents,
    clock: Clock,
    beat: Heartbeat,
    shutdown: Shutdown,
) {
    // The gateway works without a broker, so this check is healthy from the start.
    beat.ok();
    loop {
        let mut subscription = tokio::select! {
            subscription = bus.subscribe(&topic, PREFETCH) => subscription,
            () = shutdown.stopped() => return,
        };
        loop {
            let delivery = tokio::select! {
                delivery = subscription.next() => delivery,
                () = shutdown.stopped() => return,
            };
            let Some(delivery) = delivery else { break };
            match serde_json::from_slice(&delivery.body) {
                Ok(event) => {
                    recent.add(ReceivedEvent { at: clock(), event });
                    beat.ok();
                    delivery.ack().await;
                }
                Err(error) => {
                    tracing::warn!(%error, %topic, "a delivery status event cannot be parsed");
                    delivery.reject().await;
                }
            }
        }
        if !shutdown.sleep(RESUBSCRIBE_PAUSE).await {
            return;
        }
    }
}
