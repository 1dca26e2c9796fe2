//! Messages on the operator's RabbitMQ.

use std::time::Instant;

use anyhow::Context;
use bus::{Letter, PublishError, Rabbit};
use http::StatusCode;
use outbound::Reply;
use service::Shutdown;
use service::auth::SecurityArgs;

use super::failure::{Failure, bad_endpoint};
use super::message::{Message, done};

/// The broker. Clones share the connection.
#[derive(Debug, Clone)]
pub(crate) struct Broker {
    rabbit: std::sync::Arc<Rabbit>,
    pub(super) has_tls: bool,
}

impl Broker {
    /// Begins to connect.
    ///
    /// # Errors
    /// The URL cannot be used.
    pub(crate) fn new(url: &str, security: &SecurityArgs, shutdown: &Shutdown) -> anyhow::Result<Self> {
        let rabbit = Rabbit::connect_secured(url, &bus::BrokerArgs::default(), security, &shutdown.token())
            .context("AMQP_URL (--amqp-url)")?;
        let has_tls = url.split(',').all(|url| url.trim().starts_with("amqps://"));
        Ok(Self { rabbit, has_tls })
    }

    /// Publishes a message. It is delivered once the broker has stored it in a queue.
    pub(super) async fn send(&self, message: &Message) -> Result<Reply, Failure> {
        let (exchange, routing_key) = parts(&message.configuration.endpoint);
        let letter =
            Letter { exchange, routing_key, id: &message.id, kind: &message.kind, body: message.body.as_bytes() };
        let begun = Instant::now();
        match self.rabbit.post(&letter).await {
            Ok(()) => Ok(done(StatusCode::OK, "stored in a queue", begun.elapsed())),
            // The receiver may still declare its queue, or make room in it.
            Err(PublishError::NotConfirmed { reason, .. }) => Err(Failure::Deferred(reason)),
            Err(PublishError::Blocked { .. }) => Err(Failure::Deferred(bus::BLOCKED_REASON.to_owned())),
            Err(error @ PublishError::TooLarge { .. }) => Err(Failure::Permanent(error.to_string())),
            Err(error @ PublishError::Unavailable(_)) => Err(Failure::Outage(error.to_string())),
        }
    }
}

/// Reads `EXCHANGE/ROUTING_KEY`, or only the name of a queue.
fn parts(endpoint: &str) -> (&str, &str) {
    endpoint.split_once('/').unwrap_or(("", endpoint))
}

/// Validates an AMQP endpoint.
pub(super) fn check(endpoint: &str) -> error::Result<()> {
    let (exchange, routing_key) = parts(endpoint);
    if endpoint.contains("://") || routing_key.is_empty() || exchange.len() > 255 || routing_key.len() > 255 {
        return Err(bad_endpoint(format!(
            "{endpoint:?}; expected EXCHANGE/ROUTING_KEY or a queue, each of at most 255 bytes"
        )));
    }
    Ok(())
}
