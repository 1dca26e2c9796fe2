//! Sends e-mail through the operator's mail server.

mod server;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use distributor_api::subscription::Format;
use http::StatusCode;
use lettre::Address;
use lettre::message::header::ContentType;
use lettre::message::{Attachment, Mailbox, MultiPart, SinglePart};
use lettre::transport::smtp::Error;
use outbound::Reply;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use self::server::{Server, own_name};
use super::failure::{Failure, bad_endpoint};
use super::message::{Message, done};
use super::readable;

/// Timeout for a connection: waiting for a free one, TLS and login.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for sending one message over an open connection.
const SEND_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the server may take to answer `QUIT`.
const QUIT_TIMEOUT: Duration = Duration::from_secs(1);
/// Most connections at a time. Each recipient has its own lane, and mail servers limit the connections of one client.
const CONNECTIONS_MAX: usize = 16;

/// The mail server and the sender's address. Clones share the limit on connections.
#[derive(Debug, Clone)]
pub(crate) struct Mailer {
    server: Arc<Server>,
    connections: Arc<Semaphore>,
    from: Mailbox,
}

impl Mailer {
    /// Reads the settings. Nothing is connected yet.
    ///
    /// # Errors
    /// A setting cannot be used.
    pub(crate) fn new(url: &str, from: &str, ca_file: Option<&Path>) -> anyhow::Result<Self> {
        let from: Mailbox = from
            .parse()
            .with_context(|| format!("MAIL_FROM (--mail-from) {from:?}; expected NAME <USER@HOST>"))?;
        let host_name = hostname::get().unwrap_or_default();
        let server = Server::new(url, ca_file, own_name(host_name.to_str(), from.email.domain()))
            .context("SMTP_URL (--smtp-url); expected smtps://USER:PASSWORD@HOST, or smtp://HOST")?;
        Ok(Self {
            server: Arc::new(server),
            connections: Arc::new(Semaphore::new(CONNECTIONS_MAX)),
            from,
        })
    }

    /// Sends a webhook body as an e-mail.
    pub(super) async fn send(&self, message: &Message) -> Result<Reply, Failure> {
        let mail = self.compose(message)?;
        let begun = Instant::now();
        let connecting = async { (self.connections.acquire().await, self.server.connect().await) };
        let (_permit, connection) = timeout(CONNECT_TIMEOUT, connecting)
            .await
            .map_err(|_| Failure::Outage(too_slow(CONNECT_TIMEOUT)))?;
        // A failed handshake or login is not the message's fault, whatever its code, and the operator can fix it.
        let mut connection = connection.map_err(|error| Failure::Outage(format!("the mail server: {error}")))?;
        let response = timeout(SEND_TIMEOUT, connection.send(mail.envelope(), &mail.formatted()))
            .await
            .map_err(|_| Failure::Timeout(too_slow(SEND_TIMEOUT)))?
            .map_err(|error| classify(&error))?;
        let took = begun.elapsed();
        // The server has accepted the message, whatever happens to `QUIT`.
        let _ = timeout(QUIT_TIMEOUT, connection.abort()).await;
        let status = StatusCode::from_u16(response.code().into()).unwrap_or_default();
        Ok(done(status, &response.message().collect::<Vec<_>>().join("\n"), took))
    }

    /// Builds the e-mail. Retries have the same `Message-ID`, so mail clients show only one copy.
    fn compose(&self, message: &Message) -> Result<lettre::Message, Failure> {
        let (body, configuration) = (&message.body, &message.configuration);
        let subject = readable::one_line(&message.kind);
        let unusable = |error: &dyn std::fmt::Display| Failure::Permanent(error.to_string());
        let to: Address = configuration.endpoint.parse().map_err(|error| unusable(&error))?;
        let mut readable = MultiPart::alternative().singlepart(SinglePart::plain(readable::text(body)));
        if configuration.formats.contains(&Format::Html) {
            readable = readable.singlepart(SinglePart::html(readable::html(body)));
        }
        let mut content = MultiPart::mixed().multipart(readable);
        if configuration.formats.contains(&Format::Csv) {
            let table = Attachment::new(format!("{subject}.csv"));
            content = content.singlepart(table.body(readable::csv(body), ContentType::TEXT_PLAIN));
        }
        lettre::Message::builder()
            .from(self.from.clone())
            .to(Mailbox::new(None, to))
            .subject(subject)
            .message_id(Some(format!("<{}@dronedispatch>", message.id)))
            .multipart(content)
            .map_err(|error| unusable(&error))
    }
}

/// Validates an e-mail address.
pub(super) fn check(address: &str) -> error::Result<()> {
    let parsed = address.parse::<Address>().map(drop);
    parsed.map_err(|error| bad_endpoint(format!("{address:?} is no e-mail address: {error}")))
}

fn too_slow(limit: Duration) -> String {
    format!("the mail server did not finish within {} s", limit.as_secs())
}

/// Classifies an error that occurred after the login.
fn classify(error: &Error) -> Failure {
    let text = format!("the mail server: {error}");
    match error.status().map(u16::from) {
        // The server lacks an extension that the address needs.
        None if error.is_client() => Failure::Permanent(text),
        // 421: the server is closing the connection.
        None | Some(421) => Failure::Outage(text),
        Some(550..=559) => Failure::Permanent(text),
        // Such as a full mailbox or greylisting. 53x asks for a login or for TLS, which the operator can add.
        Some(400..=499 | 530..=539) => Failure::Deferred(text),
        Some(_) => Failure::Rejected(text),
    }
}
