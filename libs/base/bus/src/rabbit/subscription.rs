//! Consumes a topic, across any number of connections, and answers its messages.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::StreamExt;
use lapin::message::Delivery as Consumed;
use lapin::options::{BasicAckOptions, BasicCancelOptions, BasicConsumeOptions, BasicNackOptions, BasicQosOptions};
use lapin::types::{FieldTable, ShortString};
use lapin::{Channel, Consumer};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::task_tracker::TaskTrackerToken;
use tracing::{debug, error, warn};

use super::link::Link;
use super::reconnect::ReconnectDelays;
use super::{Shared, topology};
use crate::disposition::{Disposition, QueueKind, retry_delay};
use crate::limits::{self, ANSWER_TIMEOUT, ATTACH_TIMEOUT, CONFIRM_TIMEOUT, STABLE_AFTER};
use crate::{Acker, Delivery, Subscription, Topic};

/// The caller's side of a subscription. Dropping it ends the task.
pub(super) struct RabbitSubscription {
    arrived: mpsc::Receiver<IncomingDelivery>,
    shared: Arc<Shared>,
}

/// A message on its way from the task to the caller.
struct IncomingDelivery {
    body: Bytes,
    redelivered: bool,
    context: trace::Context,
    acker: RabbitAcker,
}

/// Starts a subscription. The receiver resolves when the first attempt to attach has succeeded or failed.
pub(super) fn start(shared: &Arc<Shared>, topic: &Topic, prefetch: u16) -> (RabbitSubscription, oneshot::Receiver<()>) {
    // For the broker, 0 means "unlimited".
    let prefetch = prefetch.max(1);
    let (sender, arrived) = mpsc::channel(usize::from(prefetch));
    let (attached, on_attached) = oneshot::channel();
    if let Some(reason) = limits::name_error(topic) {
        error!(%reason, "cannot subscribe; this subscription will receive nothing");
    } else {
        let consuming = ConsumerTask {
            shared: Arc::clone(shared),
            topic: topic.clone(),
            prefetch,
            sender,
            attached: Some(attached),
            backoff: ReconnectDelays::new(shared.next_seed()),
        };
        shared.unfinished.spawn(consuming.run());
    }
    (RabbitSubscription { arrived, shared: Arc::clone(shared) }, on_attached)
}

#[async_trait]
impl Subscription for RabbitSubscription {
    async fn next(&mut self) -> Option<Delivery> {
        let arrived = tokio::select! {
            biased;
            () = self.shared.shutdown.cancelled() => return None,
            arrived = self.arrived.recv() => arrived,
        };
        let Some(IncomingDelivery { body, redelivered, context, mut acker }) = arrived else {
            // The task never started or has ended: no message will come.
            self.shared.shutdown.cancelled().await;
            return None;
        };
        acker.in_hand = Some(self.shared.unfinished.token());
        Some(Delivery::new(body, redelivered, context, Box::new(acker)))
    }
}

impl Drop for RabbitSubscription {
    fn drop(&mut self) {
        // Returned one by one. Closing the channel would return all at once, but it stays open while deliveries are
        // being processed.
        self.arrived.close();
        while let Ok(arrived) = self.arrived.try_recv() {
            let acker = arrived.acker;
            // Nobody has seen this message, so the delivery does not count.
            acker.runtime.clone().spawn(async move { acker.give_back(true).await });
        }
    }
}

/// The task behind a subscription.
struct ConsumerTask {
    shared: Arc<Shared>,
    topic: Topic,
    prefetch: u16,
    sender: mpsc::Sender<IncomingDelivery>,
    attached: Option<oneshot::Sender<()>>,
    backoff: ReconnectDelays,
}

/// Why a consumer ended.
enum ConsumerEnd {
    /// The subscription was dropped, or the bus shut down.
    Stopped,
    /// The connection or the queue is gone.
    Lost(String),
}

impl ConsumerTask {
    async fn run(mut self) {
        let stop = Stop { shutdown: self.shared.shutdown.clone(), sender: self.sender.clone() };
        loop {
            let attached = tokio::select! {
                biased;
                () = stop.requested() => return,
                attached = Box::pin(self.attach_once()) => attached,
            };
            if let Some((channel, consumer)) = attached {
                let since = Instant::now();
                match self.forward(&channel, consumer, &stop).await {
                    ConsumerEnd::Stopped => return,
                    ConsumerEnd::Lost(reason) => {
                        debug!(topic = %self.topic, %reason, "consumer ended; resubscribing")
                    }
                }
                if since.elapsed() >= STABLE_AFTER {
                    self.backoff.reset();
                }
            }
            tokio::select! {
                biased;
                () = stop.requested() => return,
                () = tokio::time::sleep(self.backoff.next_delay()) => {}
            }
        }
    }

    /// Waits for a connection and tries to consume over it.
    async fn attach_once(&mut self) -> Option<(Channel, Consumer)> {
        let mut links = self.shared.link.subscribe();
        // The sender is in `shared`, so this cannot fail. The wait ends only when there is a connection.
        let link = links.wait_for(Result::is_ok).await.ok()?.clone().ok()?;
        let attached = match timeout(ATTACH_TIMEOUT, attach(&link, &self.topic, self.prefetch)).await {
            Ok(attached) => attached,
            Err(_) => Err(format!("no response from the broker within {} s", ATTACH_TIMEOUT.as_secs())),
        };
        if let Some(signal) = self.attached.take() {
            // The caller may have stopped waiting.
            let _ = signal.send(());
        }
        match attached {
            Ok(attached) => {
                debug!(topic = %self.topic, "consuming");
                return Some(attached);
            }
            Err(reason) if link.is_up() => error!(topic = %self.topic, %reason, "cannot consume; retrying"),
            Err(reason) => debug!(topic = %self.topic, %reason, "connection lost while subscribing"),
        }
        None
    }

    /// Forwards deliveries until the consumer ends.
    async fn forward(&self, channel: &Channel, mut consumer: Consumer, stop: &Stop) -> ConsumerEnd {
        loop {
            let consumed = tokio::select! {
                biased;
                () = stop.requested() => break,
                consumed = consumer.next() => consumed,
            };
            match consumed {
                Some(Ok(consumed)) => {
                    // Normally there is room, because the queue is as large as the prefetch. Messages left from an
                    // earlier connection may fill it. Then this waits.
                    let arrived = self.arrived(consumed, channel);
                    if let Err(mpsc::error::SendError(arrived)) = self.sender.send(arrived).await {
                        arrived.acker.give_back(true).await;
                        break;
                    }
                }
                Some(Err(error)) => return ConsumerEnd::Lost(error.to_string()),
                None => return ConsumerEnd::Lost("cancelled by the broker (was the queue deleted?)".into()),
            }
        }
        // Messages that the broker sends before it knows of the end are returned one by one. Closing the channel would
        // return them all, but it is closed only after the last open delivery is answered.
        let give_back = async {
            let tag = consumer.tag();
            if channel.basic_cancel(tag, BasicCancelOptions::default()).await.is_ok() {
                while let Some(Ok(consumed)) = consumer.next().await {
                    self.arrived(consumed, channel).acker.give_back(true).await;
                }
            }
        };
        if timeout(ANSWER_TIMEOUT, give_back).await.is_err() {
            warn!(topic = %self.topic, "the broker did not confirm the end of a consumer in time");
        }
        ConsumerEnd::Stopped
    }

    fn arrived(&self, consumed: Consumed, channel: &Channel) -> IncomingDelivery {
        let role = QueueKind::of(&self.topic);
        // The header counts failures that were answered. A delivery lost with its consumer is visible only in the
        // `redelivered` flag, so all such losses count as one. A restart of the subscriber is not the message's fault.
        let failed = match role {
            QueueKind::Work => topology::deliveries_from(consumed.properties.headers().as_ref()),
            // Dead letters still have the count from their work queue.
            QueueKind::Dead | QueueKind::Broadcast => 0,
        };
        let context = topology::context_from(consumed.properties.headers().as_ref());
        let body = Bytes::from(consumed.data);
        IncomingDelivery {
            context: context.clone(),
            redelivered: consumed.redelivered || failed > 0,
            body: body.clone(),
            acker: RabbitAcker {
                acker: consumed.acker,
                body,
                context,
                deliveries: failed.saturating_add(1 + u32::from(consumed.redelivered)),
                role,
                topic: self.topic.clone(),
                shared: Arc::clone(&self.shared),
                runtime: Handle::current(),
                in_hand: None,
                _channel: channel.clone(),
            },
        }
    }
}

/// When a subscription's task must end.
struct Stop {
    shutdown: CancellationToken,
    sender: mpsc::Sender<IncomingDelivery>,
}

impl Stop {
    async fn requested(&self) {
        tokio::select! {
            () = self.shutdown.cancelled() => {}
            () = self.sender.closed() => {}
        }
    }
}

async fn attach(link: &Link, topic: &Topic, prefetch: u16) -> Result<(Channel, Consumer), String> {
    let channel = link.create_channel().await?;
    let queue = topology::declare_for_subscriber(&channel, topic, link.queues).await?;
    channel.basic_qos(prefetch, BasicQosOptions::default()).await.map_err(|error| error.to_string())?;
    let consumer = channel
        .basic_consume(queue, ShortString::default(), BasicConsumeOptions::default(), FieldTable::default())
        .await
        .map_err(|error| error.to_string())?;
    Ok((channel, consumer))
}

struct RabbitAcker {
    acker: lapin::Acker,
    body: Bytes,
    context: trace::Context,
    /// How often it has been delivered, including this time.
    deliveries: u32,
    role: QueueKind,
    topic: Topic,
    shared: Arc<Shared>,
    runtime: Handle,
    /// Set when the caller takes the delivery. From then on a shutdown waits for the answer.
    in_hand: Option<TaskTrackerToken>,
    /// Keeps the channel open until the delivery is answered, even if the subscription has ended.
    _channel: Channel,
}

impl RabbitAcker {
    async fn settle(self, disposition: Disposition) {
        match disposition {
            Disposition::Requeue if self.role == QueueKind::Work => {
                if self.publish_again().await {
                    self.acknowledge().await;
                } else {
                    // The message is kept, but this delivery is not counted.
                    self.give_back(true).await;
                }
            }
            Disposition::Requeue => self.give_back(true).await,
            Disposition::DeadLetter => {
                warn!(topic = %self.topic, deliveries = self.deliveries, "message moved to the dead-letter queue");
                // The broker does this, because the queue was declared with a dead-letter queue.
                self.give_back(false).await;
            }
            Disposition::Discard => {
                debug!(topic = %self.topic, deliveries = self.deliveries, "message discarded");
                self.give_back(false).await;
            }
        }
    }

    /// Publishes a copy of the message with an increased count, because a classic queue cannot count deliveries. The
    /// original is acknowledged only afterwards. A crash in between duplicates the message, which consumers must handle
    /// anyway. In the other order, the message would be lost.
    async fn publish_again(&self) -> bool {
        let link = self.shared.link.borrow().clone();
        let Ok(link) = link else { return false };
        let headers = topology::headers(self.deliveries, &self.context);
        match timeout(CONFIRM_TIMEOUT, link.publish(&self.topic, &self.body, headers)).await {
            Ok(Ok(())) => true,
            Ok(Err(error)) => {
                debug!(topic = %self.topic, %error, "cannot republish a message with its new delivery count");
                false
            }
            Err(_) => false,
        }
    }

    async fn acknowledge(&self) {
        let answered = timeout(ANSWER_TIMEOUT, self.acker.ack(BasicAckOptions::default())).await;
        report(&self.topic, answered);
    }

    async fn give_back(&self, requeue: bool) {
        let options = BasicNackOptions { multiple: false, requeue };
        let answered = timeout(ANSWER_TIMEOUT, self.acker.nack(options)).await;
        report(&self.topic, answered);
    }
}

#[async_trait]
impl Acker for RabbitAcker {
    async fn ack(self: Box<Self>) {
        self.acknowledge().await;
    }

    async fn reject(self: Box<Self>) {
        let disposition = self.role.rejected();
        self.settle(disposition).await;
    }

    async fn retry(self: Box<Self>) {
        let disposition = self.role.failed(self.deliveries);
        if disposition != Disposition::Requeue {
            return self.settle(disposition).await;
        }
        let delay = retry_delay(self.deliveries);
        self.runtime.clone().spawn(async move {
            tokio::select! {
                () = self.shared.shutdown.cancelled() => {}
                () = tokio::time::sleep(delay) => {}
            }
            self.settle(Disposition::Requeue).await;
        });
    }

    fn dropped(self: Box<Self>) {
        let disposition = self.role.failed(self.deliveries);
        // If the runtime has ended, so has the connection, and the broker delivers the message again by itself.
        self.runtime.clone().spawn(async move { self.settle(disposition).await });
    }
}

/// Logs an answer that failed. The message is then delivered once more, which every consumer must handle anyway.
fn report(topic: &Topic, answered: Result<lapin::Result<bool>, tokio::time::error::Elapsed>) {
    match answered {
        Ok(Ok(true)) => {}
        Ok(Ok(false)) => debug!(%topic, "connection lost before the acknowledgement; the message will be redelivered"),
        Ok(Err(error)) => debug!(%topic, %error, "acknowledgement failed; the message will be redelivered"),
        Err(_) => warn!(%topic, "acknowledgement timed out; the message will be redelivered"),
    }
}
