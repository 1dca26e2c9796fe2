//! The address and login of a Kafka cluster: `kafkas://USER@HOST:PORT,HOST:PORT/TOPIC?sasl=MECHANISM`.

use distributor_api::Creator;
use error::Result;
use outbound::Outbound;
use percent_encoding::percent_decode_str;
use rskafka::client::{Credentials, SaslConfig};

use crate::channels::failure::bad_endpoint;
use crate::channels::server::{Server, Transport};
use crate::model::destinations::configuration::Configuration;
use crate::model::destinations::placement::{TOPIC_MAX, is_topic};

/// Kafka's usual port.
const PORT: u16 = 9092;
/// Most brokers in an endpoint. One that works is enough to find the others.
const BROKERS_MAX: usize = 10;

pub(super) struct Endpoint {
    pub(super) transport: Transport,
    pub(super) brokers: Vec<Server>,
    /// Without one, each type of message has its own.
    pub(super) topic: Option<String>,
    pub(super) sasl: Option<SaslConfig>,
}

impl Endpoint {
    /// Errors quote no part of the endpoint, because it may contain a password.
    pub(super) fn parse(configuration: &Configuration, creator: Creator) -> Result<Self> {
        let expected = || {
            bad_endpoint(format!(
                "expected kafkas://HOST:PORT/TOPIC, or kafka://… without TLS, with up to {BROKERS_MAX} hosts separated by commas"
            ))
        };
        // `Url` cannot parse a list of hosts.
        let (transport, rest) = match configuration.endpoint.split_once("://") {
            Some(("kafkas", rest)) => (Transport::Tls, rest),
            Some(("kafka", rest)) => (Transport::Plain, rest),
            _ => return Err(expected()),
        };
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (user, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        if user.contains(':') {
            return Err(bad_endpoint("it contains a password; expected that in the field password"));
        }
        // Other parsers would end the host there, and stored passwords follow to what they take for the same server.
        if user.contains(['/', '#']) {
            return Err(expected());
        }
        let (brokers, topic) = rest.split_once('/').unwrap_or((rest, ""));
        let brokers: Option<Vec<_>> = brokers.split(',').map(broker).collect();
        let brokers = brokers.filter(|brokers| brokers.len() <= BROKERS_MAX).ok_or_else(expected)?;
        if !topic.is_empty() && !is_topic(topic) {
            return Err(bad_endpoint(format!(
                "expected a topic of up to {TOPIC_MAX} letters, digits, dots, underscores and hyphens"
            )));
        }
        Ok(Self {
            transport,
            brokers,
            topic: (!topic.is_empty()).then(|| topic.to_owned()),
            sasl: sasl(user, configuration.password.as_deref(), query, creator)?,
        })
    }

    pub(super) fn check(&self, http: &Outbound) -> Result<()> {
        let check = |broker: &Server| broker.check(http, self.transport).map_err(bad_endpoint);
        self.brokers.iter().try_for_each(check)
    }
}

/// Parses `HOST` or `HOST:PORT`. The host is no IPv6 literal.
fn broker(text: &str) -> Option<Server> {
    match text.split_once(':') {
        Some((host, port)) => Server::new(host, port.parse().ok()?),
        None => Server::new(text, PORT),
    }
}

fn sasl(user: &str, password: Option<&str>, query: &str, creator: Creator) -> Result<Option<SaslConfig>> {
    let mechanism = match query.to_ascii_uppercase().as_str() {
        "" | "SASL=PLAIN" => SaslConfig::Plain,
        // The broker chooses the number of hash iterations, and rskafka computes any number of them.
        "SASL=SCRAM-SHA-256" | "SASL=SCRAM-SHA-512" if creator.is_customer() => {
            return Err(bad_endpoint("SCRAM is only for the staff's destinations; use sasl=PLAIN"));
        }
        "SASL=SCRAM-SHA-256" => SaslConfig::ScramSha256,
        "SASL=SCRAM-SHA-512" => SaslConfig::ScramSha512,
        _ => {
            return Err(bad_endpoint(
                "expected no other option than sasl=PLAIN, sasl=SCRAM-SHA-256 or sasl=SCRAM-SHA-512",
            ));
        }
    };
    match password.filter(|password| !password.is_empty()) {
        None if user.is_empty() && query.is_empty() => Ok(None),
        Some(password) if !user.is_empty() => {
            let user = percent_decode_str(user).decode_utf8_lossy().into_owned();
            Ok(Some(mechanism(Credentials::new(user, password.to_owned()))))
        }
        _ => Err(bad_endpoint("a login needs both USER@ before the hosts and the field password")),
    }
}
