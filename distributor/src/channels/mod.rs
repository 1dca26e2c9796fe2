//! The protocols over which messages are sent.
//!
//! - `rest`: signed requests; `mail`: e-mail; `amqp`: RabbitMQ; `s3` and `sftp`: files
//! - `kafka`: records; `jdbc`: rows in PostgreSQL; `push`: ntfy
//! - `server`: TCP under the address policy; `cache`: open connections
//! - `message`: what they send; `readable` and `report`: messages for people
//! - `certified`: clients with a destination's certificate; `rotation`: several endpoints of one destination
//! - `failure`: why a message was not sent; `response`: what is kept of a response

mod amqp;
mod cache;
mod certified;
mod failure;
mod jdbc;
mod kafka;
mod mail;
mod message;
mod push;
mod readable;
mod report;
mod response;
mod rest;
mod rotation;
mod s3;
mod server;
mod sftp;

use clock::Timestamp;
use distributor_api::Creator;
use distributor_api::destination::Protocol;
use error::Result;
use outbound::{Outbound, Reply};

pub(crate) use self::amqp::Broker;
pub(crate) use self::certified::CertifiedClients;
pub(crate) use self::failure::Failure;
use self::failure::bad_endpoint;
pub(crate) use self::jdbc::Jdbc;
pub(crate) use self::kafka::Kafka;
pub(crate) use self::mail::Mailer;
pub(crate) use self::message::{Message, Presented};
pub(crate) use self::response::{excerpt, storable};
pub(crate) use self::rotation::Rotations;
use crate::model::destinations::configuration::{Configuration, EndpointCheck};

/// The clients for outgoing messages.
#[derive(Debug, Clone)]
pub(crate) struct Channels {
    pub(crate) http: Outbound,
    /// For addresses that customers chose. It shares no connections with `http`, because addresses are checked when connecting.
    pub(crate) customer_http: Outbound,
    pub(crate) certified: CertifiedClients,
    pub(crate) rotations: Rotations,
    /// None without `SMTP_URL`.
    pub(crate) mail: Option<Mailer>,
    /// None without `AMQP_URL`.
    pub(crate) broker: Option<Broker>,
    pub(crate) kafka: Kafka,
    pub(crate) jdbc: Jdbc,
}

impl EndpointCheck for Channels {
    fn check_endpoint(&self, configuration: &Configuration, creator: Creator) -> Result<()> {
        let endpoint = configuration.endpoint.as_str();
        let check_url = |url: &str| self.http_for(creator).check(url).map_err(bad_endpoint);
        match configuration.protocol {
            Protocol::Rest | Protocol::Slack => check_url(endpoint),
            Protocol::Email if self.mail.is_none() => {
                Err(bad_endpoint("e-mail cannot be sent: the distributor's setting SMTP_URL is missing"))
            }
            Protocol::Email => mail::check(endpoint),
            Protocol::Amqp if self.broker.is_none() => {
                Err(bad_endpoint("AMQP cannot be used: the distributor's setting AMQP_URL is missing"))
            }
            Protocol::Amqp => amqp::check(endpoint),
            Protocol::S3 => s3::bucket(configuration).and_then(|_| check_url(endpoint)),
            Protocol::Sftp => check_url(&sftp::Target::new(configuration)?.server_url()),
            Protocol::Kafka => kafka::check(self.http_for(creator), configuration, creator),
            Protocol::Jdbc => jdbc::check(self.http_for(creator), configuration),
            Protocol::MobilePush => push::check(self.http_for(creator), endpoint),
        }
    }

    fn lack_of_encryption(&self, configuration: &Configuration) -> Option<&'static str> {
        let all_use = |scheme: &str| {
            configuration.distinct_endpoints().iter().all(|(_, url)| url.to_ascii_lowercase().starts_with(scheme))
        };
        let (is_encrypted, lack) = match configuration.protocol {
            Protocol::Rest | Protocol::Slack | Protocol::S3 | Protocol::MobilePush => {
                (all_use("https://"), "https:// in each endpoint")
            }
            Protocol::Kafka => (all_use("kafkas://"), "kafkas:// in the endpoint"),
            Protocol::Jdbc => (jdbc::requires_tls(configuration), "sslmode=require in the endpoint"),
            Protocol::Amqp => (self.broker.as_ref().is_none_or(|broker| broker.has_tls), "amqps:// in AMQP_URL"),
            // SSH always encrypts, and the mailer checks each connection.
            Protocol::Sftp | Protocol::Email => return None,
        };
        (!is_encrypted).then_some(lack)
    }
}

impl Channels {
    /// The client that is limited to the addresses which this creator's receivers may have.
    pub(crate) fn http_for(&self, creator: Creator) -> &Outbound {
        if creator.is_customer() { &self.customer_http } else { &self.http }
    }

    /// Like [`Self::http_for`], but the client presents the configuration's certificate. None if there is no certificate.
    pub(crate) fn certified_http(&self, configuration: &Configuration, creator: Creator) -> Result<Option<Outbound>> {
        self.certified.get(self.http_for(creator), configuration, creator)
    }

    pub(crate) async fn send(&self, message: &Message, now: Timestamp) -> Result<Reply, Failure> {
        let missing = |setting: &str| Err(Failure::Outage(format!("{setting} is missing")));
        let certified = self.certified_http(&message.configuration, message.creator)?;
        let http = certified.as_ref().unwrap_or(self.http_for(message.creator));
        let reply = match message.configuration.protocol {
            Protocol::Rest => rest::send(http, message, now).await,
            Protocol::Slack => rest::send_to_slack(http, message, now).await,
            Protocol::Email => match &self.mail {
                Some(mail) => mail.send(message).await,
                None => missing("SMTP_URL"),
            },
            Protocol::Amqp => match &self.broker {
                Some(broker) => broker.send(message).await,
                None => missing("AMQP_URL"),
            },
            Protocol::S3 => s3::send(http, message).await,
            Protocol::Sftp => sftp::send(http, message).await,
            Protocol::Kafka => Box::pin(self.kafka.send(http, message, now)).await,
            Protocol::Jdbc => Box::pin(self.jdbc.send(http, message)).await,
            Protocol::MobilePush => push::send(http, message).await,
        }?;
        Ok(response::with_masked_location(reply, &message.configuration))
    }
}
