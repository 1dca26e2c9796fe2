//! The loops between the dispatcher and the bus: two take in notifications, one publishes status messages.

use std::collections::HashSet;
use std::sync::Arc;

use bus::limits::PUBLISH_CONCURRENCY;
use bus::{Bus, Topic};
use bytes::Bytes;
use domain::events::{DeliveryRequest, DeliveryStatusChanged, DroneUpdates};
use futures_util::future::join_all;
use serde::de::DeserializeOwned;
use service::{Heartbeat, Shutdown};
use tokio::sync::mpsc;
use trace::{Context, Kind, Scope, Tracer};

use crate::config::Config;
use crate::limits::{BEAT_EVERY, PREFETCH};
use crate::metrics::DispatchMetrics;
use crate::notifications::Inbox;

/// Longest piece of an unreadable message that is logged, in bytes.
const SHOWN_BYTES: usize = 200;

/// The three topics.
pub(crate) struct Topics {
    pub(crate) orders: Topic,
    pub(crate) updates: Topic,
    pub(crate) status: Topic,
}

impl Topics {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            orders: Topic::work(&config.delivery_req_queue),
            updates: Topic::work(&config.drone_updates_queue),
            status: Topic::broadcast(&config.delivery_status_queue),
        }
    }
}

/// A topic to consume, and the tracer that records its messages.
pub(crate) struct Source {
    bus: Arc<dyn Bus>,
    topic: Topic,
    tracer: Tracer,
}

impl Source {
    pub(crate) fn new(bus: Arc<dyn Bus>, topic: Topic, tracer: Tracer) -> Self {
        Self { bus, topic, tracer }
    }

    /// Runs `note` in a consumer span of the publisher's trace.
    fn in_consumer_span(&self, context: &Context, note: impl FnOnce()) {
        let scope = Scope::new(context.clone(), &self.tracer);
        let mut span = scope.span(Kind::Consumer, || format!("process {}", self.topic));
        span.set_with("messaging.destination.name", || self.topic.name.clone());
        span.set("messaging.operation.type", "process");
        Scope::new(span.context().clone(), &self.tracer).run(note);
    }
}

/// Notes announced orders.
pub(crate) async fn consume_orders(source: Source, inbox: Arc<Inbox>, beat: Heartbeat, shutdown: Shutdown) {
    consume(source, beat, shutdown, |request: DeliveryRequest| inbox.order(&request.delivery_id)).await;
}

/// Notes drones that have started to move or have arrived.
pub(crate) async fn consume_updates(
    source: Source,
    inbox: Arc<Inbox>,
    arrive_eps_km: f64,
    beat: Heartbeat,
    shutdown: Shutdown,
) {
    consume(source, beat, shutdown, |DroneUpdates(updates)| {
        for update in &updates {
            inbox.moved(update, arrive_eps_km);
        }
    })
    .await;
}

/// Consumes messages until shutdown. The loop stays healthy while the broker is down, because sweeps work without the broker.
async fn consume<T: DeserializeOwned>(source: Source, beat: Heartbeat, shutdown: Shutdown, mut note: impl FnMut(T)) {
    beat.ok();
    let mut subscription = tokio::select! {
        () = shutdown.stopped() => return,
        subscription = source.bus.subscribe(&source.topic, PREFETCH) => subscription,
    };
    loop {
        beat.ok();
        let message = tokio::select! {
            () = shutdown.stopped() => return,
            () = tokio::time::sleep(BEAT_EVERY) => continue,
            message = subscription.next() => message,
        };
        let Some(message) = message else {
            // The bus was shut down, which only happens at the end; sweeps still do without it.
            beat_until_shutdown(&beat, &shutdown).await;
            return;
        };
        match serde_json::from_slice::<T>(&message.body) {
            Ok(notification) => {
                if message.context.is_empty() {
                    note(notification);
                } else {
                    source.in_consumer_span(&message.context, || note(notification));
                }
                message.ack().await;
            }
            Err(error) => {
                let shown = String::from_utf8_lossy(&message.body[..message.body.len().min(SHOWN_BYTES)]).into_owned();
                tracing::warn!(topic = %source.topic, %error, body = shown, "unreadable message moved to the dead-letter queue");
                message.reject().await;
            }
        }
    }
}

/// Publishes status messages, several at a time. A failed publish is logged and counted but not retried, because gateways also read the KV.
pub(crate) async fn publish_status(
    bus: Arc<dyn Bus>,
    topic: Topic,
    mut messages: mpsc::Receiver<DeliveryStatusChanged>,
    metrics: DispatchMetrics,
    beat: Heartbeat,
    shutdown: Shutdown,
) {
    let (mut failing, mut waiting) = (false, Vec::new());
    while !shutdown.is_stopping() {
        beat.ok();
        if waiting.is_empty() {
            let received = tokio::select! {
                () = shutdown.stopped() => return,
                () = tokio::time::sleep(BEAT_EVERY) => continue,
                received = messages.recv_many(&mut waiting, PUBLISH_CONCURRENCY) => received,
            };
            if received == 0 {
                beat_until_shutdown(&beat, &shutdown).await;
                return;
            }
        }
        let count = unrelated(&waiting);
        let publish = |message: &DeliveryStatusChanged| {
            let body = serde_json::to_vec(message).expect("a message of strings is always JSON");
            bus.publish(&topic, Bytes::from(body))
        };
        let sent: Vec<_> = waiting[..count].iter().map(publish).collect();
        for (outcome, message) in join_all(sent).await.into_iter().zip(waiting.drain(..count)) {
            match outcome {
                Ok(()) => {
                    if std::mem::take(&mut failing) {
                        tracing::info!("publishing of status messages has resumed");
                    }
                }
                Err(error) => {
                    metrics.unpublished.inc();
                    if !std::mem::replace(&mut failing, true) {
                        tracing::warn!(%error, delivery = message.delivery_id, "cannot publish status messages");
                    }
                }
            }
        }
    }
}

/// How many of the first messages share neither an order nor a drone. Only those may overtake each other.
fn unrelated(messages: &[DeliveryStatusChanged]) -> usize {
    let mut seen = HashSet::new();
    (messages.iter())
        .take_while(|message| {
            seen.insert(("order", &message.delivery_id))
                && message.drone_id.as_ref().is_none_or(|id| seen.insert(("drone", id)))
        })
        .count()
}

async fn beat_until_shutdown(beat: &Heartbeat, shutdown: &Shutdown) {
    while shutdown.sleep(BEAT_EVERY).await {
        beat.ok();
    }
}

#[cfg(test)]
mod tests {
    use domain::events::{DeliveryEvent, DeliveryStatusChanged};

    use super::unrelated;

    #[test]
    fn messages_about_one_order_or_drone_are_never_in_flight_together() {
        let message = |(order, drone): (&str, Option<&str>)| DeliveryStatusChanged {
            kind: DeliveryEvent::DeliveryAssigned,
            delivery_id: order.to_owned(),
            drone_id: drone.map(str::to_owned),
        };
        for (third, count) in [(("c", None), 4), (("a", Some("2")), 2), (("c", Some("1")), 2)] {
            assert_eq!(unrelated(&[("a", None), ("b", Some("1")), third, ("d", Some("d"))].map(message)), count);
        }
    }
}
