//! The protocols over which messages are sent.
//!
//! - `rest`: signed requests; `mail`: e-mail; `amqp`: RabbitMQ; `s3` and `sftp`: files
//! - `configuration`: which of them a receiver uses; `readable`: messages for people
//! - `failure`: why a message was not sent; `response`: what is kept of a response

mod amqp;
mod configuration;
mod failure;
mod mail;
mod readable;
mod response;
mod rest;
mod s3;
mod sftp;

use std::time::Duration;

use http::{HeaderMap, StatusCode};
use outbound::{Outbound, Reply};
use requests::chain::Chain;

pub(crate) use self::amqp::Broker;
pub(crate) use self::configuration::{Access, Configuration, Format, Protocol};
pub(crate) use self::failure::Failure;
pub(crate) use self::mail::Mailer;
pub(crate) use self::response::{excerpt, storable};
use crate::creator::Creator;

/// How long a receiver may take.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(30);

/// A message on its way to one receiver.
#[derive(Debug)]
pub(crate) struct Message {
    /// The same for every attempt, so that receivers can detect duplicates.
    pub(crate) id: String,
    /// The type that receivers see.
    pub(crate) kind: String,
    /// JSON
    pub(crate) body: String,
    pub(crate) configuration: Configuration,
    /// The secrets that sign the message.
    pub(crate) secrets: Vec<String>,
    /// Who chose the receiver's address.
    pub(crate) creator: Creator,
    /// What led to the message.
    pub(crate) chain: Chain,
}

impl Message {
    /// The file name: the type, with special characters replaced, and the id.
    fn file_name(&self) -> String {
        let plain = |letter: char| {
            if letter.is_ascii_alphanumeric() || letter == '_' {
                letter
            } else {
                '-'
            }
        };
        let kind: String = self.kind.chars().map(plain).collect();
        format!("{kind}-{}.json", self.id)
    }
}

/// The clients for outgoing messages.
#[derive(Debug, Clone)]
pub(crate) struct Channels {
    pub(crate) http: Outbound,
    /// For addresses that customers chose. It shares no connections with `http`, because addresses are checked when connecting.
    pub(crate) customer_http: Outbound,
    /// None without `SMTP_URL`.
    pub(crate) mail: Option<Mailer>,
    /// None without `AMQP_URL`.
    pub(crate) broker: Option<Broker>,
}

impl Channels {
    /// The same channels, limited to the addresses that this creator's receivers may have.
    pub(crate) fn for_creator(&self, creator: Creator) -> Self {
        Self {
            http: self.http_for(creator).clone(),
            ..self.clone()
        }
    }

    fn http_for(&self, creator: Creator) -> &Outbound {
        if creator.is_customer() {
            &self.customer_http
        } else {
            &self.http
        }
    }

    /// Checks the address and the login of a receiver without using them. Returns what is wrong.
    pub(crate) fn check(&self, configuration: &Configuration) -> Result<(), String> {
        let endpoint = configuration.endpoint.as_str();
        match configuration.protocol {
            Protocol::Rest | Protocol::Slack => self.http.check(endpoint).map_err(|error| error.to_string()),
            Protocol::Email if self.mail.is_none() => {
                Err("e-mail cannot be sent: the distributor's setting SMTP_URL is missing".to_owned())
            }
            Protocol::Email => mail::check(endpoint),
            Protocol::Amqp if self.broker.is_none() => {
                Err("AMQP cannot be used: the distributor's setting AMQP_URL is missing".to_owned())
            }
            Protocol::Amqp => amqp::check(endpoint),
            Protocol::S3 => {
                s3::bucket(configuration)?;
                self.http.check(endpoint).map_err(|error| error.to_string())
            }
            Protocol::Sftp => sftp::Target::new(configuration)?.check(&self.http),
        }
    }

    /// Sends a message.
    ///
    /// # Errors
    /// See [`Failure`].
    pub(crate) async fn send(&self, message: &Message, now: i64) -> Result<Reply, Failure> {
        let missing = |setting: &str| Err(Failure::Outage(format!("{setting} is missing")));
        let http = self.http_for(message.creator);
        match message.configuration.protocol {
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
        }
    }
}

/// Builds a successful reply for a protocol other than HTTP.
fn done(status: StatusCode, text: &str, took: Duration) -> Reply {
    Reply {
        status,
        headers: HeaderMap::new(),
        body: text.to_owned().into(),
        took,
    }
}
