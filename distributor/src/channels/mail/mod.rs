//! Sends e-mail through the operator's mail server.

mod address;
mod recipients;
mod server;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use http::StatusCode;
use lettre::Address;
use lettre::address::Envelope;
use lettre::message::header::{self, ContentTransferEncoding, ContentType};
use lettre::message::{Attachment, Body, Mailbox, Mailboxes, MultiPart, SinglePart};
use outbound::Reply;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use self::address::DomainSigns;
use self::server::{Server, own_name};
use super::failure::Failure;
use super::message::{Message, done};
use super::report;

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
        let from = address::parse_mailbox(from)
            .with_context(|| format!("MAIL_FROM (--mail-from) {from:?}; expected NAME <USER@HOST>"))?;
        let host_name = hostname::get().unwrap_or_default();
        let server = Server::new(url, ca_file, own_name(host_name.to_str(), from.email.domain()))
            .context("SMTP_URL (--smtp-url); expected smtps://USER:PASSWORD@HOST, or smtp://HOST")?;
        Ok(Self { server: Arc::new(server), connections: Arc::new(Semaphore::new(CONNECTIONS_MAX)), from })
    }

    /// Sends a message to the recipients who do not have it yet.
    pub(super) async fn send(&self, message: &Message) -> Result<Reply, Failure> {
        let to = recipients::parse(&message.configuration.endpoint, DomainSigns::STORED)?;
        let lacks_it = |address: &&Address| !message.reached.contains(&recipients::fingerprint(address));
        let waiting: Vec<Address> = to.iter().filter(lacks_it).cloned().collect();
        if waiting.is_empty() {
            return Ok(done(StatusCode::OK, "all recipients got it in earlier attempts", Duration::ZERO));
        }
        let envelope = Envelope::new(Some(self.from.email.clone()), waiting).map_err(unusable)?;
        let begun = Instant::now();
        let connecting = async { (self.connections.acquire().await, self.server.connect().await) };
        let (_permit, connection) =
            timeout(CONNECT_TIMEOUT, connecting).await.map_err(|_| Failure::Outage(too_slow(CONNECT_TIMEOUT)))?;
        // A failed handshake or login is not the message's fault, whatever its code, and the operator can fix it.
        let mut connection = connection.map_err(|error| Failure::Outage(format!("the mail server: {error}")))?;
        if message.requires_encryption && !connection.is_encrypted() {
            let why = "encryption_required: it was not sent, because that needs TLS to the mail server; see SMTP_URL and CA_FILE";
            return Err(Failure::Permanent(why.to_owned()));
        }
        // It is built only now, so that mails which wait for a connection hold no copies of their files.
        let mail = self.compose(message, to)?.formatted();
        let response = timeout(SEND_TIMEOUT, recipients::send(&mut connection, &envelope, &mail))
            .await
            .map_err(|_| Failure::Timeout(too_slow(SEND_TIMEOUT)))?;
        let took = begun.elapsed();
        // The server's response holds, whatever happens to `QUIT`.
        let _ = timeout(QUIT_TIMEOUT, connection.abort()).await;
        let response = response?;
        let status = StatusCode::from_u16(response.code().into()).unwrap_or_default();
        Ok(done(status, &response.message().collect::<Vec<_>>().join("\n"), took))
    }

    /// Builds the e-mail. Retries have the same `Message-ID`, so mail clients show only one copy.
    fn compose(&self, message: &Message, to: Vec<Address>) -> Result<lettre::Message, Failure> {
        let mut readable = MultiPart::alternative().singlepart(SinglePart::plain(report::text(message)));
        if let Some(html) = report::html(message) {
            readable = readable.singlepart(SinglePart::html(html));
        }
        let mut content = MultiPart::mixed().multipart(readable);
        if let Some((name, csv)) = report::flat_csv(message) {
            content = content.singlepart(Attachment::new(name).body(csv, ContentType::TEXT_PLAIN));
        }
        for file in report::attachments(message) {
            // Mail servers may change the line ends of any other encoding.
            let body =
                Body::new_with_encoding(file.bytes, ContentTransferEncoding::Base64).expect("base64 holds any bytes");
            let content_type = ContentType::parse(&file.content_type).map_err(unusable)?;
            content = content.singlepart(Attachment::new(file.name).body(body, content_type));
        }
        // The builder parses its addresses again, by stricter rules than ours. So it gets a stand-in, which is replaced afterwards.
        let stand_in = Mailbox::new(None, Address::new("nobody", "invalid").map_err(unusable)?);
        let mut mail = lettre::Message::builder()
            .from(stand_in.clone())
            .to(stand_in)
            .subject(report::subject(message))
            .message_id(Some(format!("<{}@dronedispatch>", message.id)))
            .multipart(content)
            .map_err(unusable)?;
        let to: Mailboxes = to.into_iter().map(Mailbox::from).collect();
        mail.headers_mut().set(header::From::from(Mailboxes::from(self.from.clone())));
        mail.headers_mut().set(header::To::from(to));
        Ok(mail)
    }
}

/// Validates a list of e-mail addresses.
pub(super) fn check(addresses: &str) -> error::Result<()> {
    recipients::parse(addresses, DomainSigns::NEW).map(drop)
}

fn unusable(error: impl std::fmt::Display) -> Failure {
    Failure::Permanent(error.to_string())
}

fn too_slow(limit: Duration) -> String {
    format!("the mail server did not finish within {} s", limit.as_secs())
}
