//! Sends e-mail through the operator's mail server.

use std::time::{Duration, Instant};

use anyhow::Context;
use http::StatusCode;
use lettre::message::header::ContentType;
use lettre::message::{Attachment, Mailbox, MultiPart, SinglePart};
use lettre::transport::smtp::Error;
use lettre::transport::smtp::response::Category;
use lettre::{Address, AsyncSmtpTransport, AsyncTransport, Message, Tokio1Executor};
use outbound::{Reply, SendError};
use tokio::time::timeout;

use super::{Format, Message as Parcel, done, readable};

/// How long connecting may take.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for sending one message, including the connection.
const SEND_TIMEOUT: Duration = Duration::from_secs(60);

/// The mail server and the sender's address. Clones share the connections.
#[derive(Debug, Clone)]
pub(crate) struct Mailer {
    server: AsyncSmtpTransport<Tokio1Executor>,
    from: Mailbox,
}

impl Mailer {
    /// Reads the settings. Nothing is connected yet.
    ///
    /// # Errors
    /// A setting cannot be used.
    pub(crate) fn new(url: &str, from: &str) -> anyhow::Result<Self> {
        let server = AsyncSmtpTransport::<Tokio1Executor>::from_url(url)
            .context("SMTP_URL (--smtp-url); expected smtps://USER:PASSWORD@HOST, or smtp://HOST")?
            .timeout(Some(CONNECT_TIMEOUT))
            .build();
        let from = from
            .parse()
            .with_context(|| format!("MAIL_FROM (--mail-from) {from:?}; expected NAME <USER@HOST>"))?;
        Ok(Self { server, from })
    }

    /// Sends a webhook body as an e-mail. Retries have the same `Message-ID`, so mail clients show only one copy.
    ///
    /// # Errors
    /// See [`SendError`].
    pub(super) async fn send(&self, message: &Parcel) -> Result<Reply, SendError> {
        let (id, subject, to) = (&message.id, &message.kind, &message.configuration.endpoint);
        let (formats, message) = (&message.configuration.formats, &message.body);
        let unusable = |error: &dyn std::fmt::Display| SendError::Unusable(error.to_string());
        let to: Address = to.parse().map_err(|error| unusable(&error))?;
        let mut readable = MultiPart::alternative().singlepart(SinglePart::plain(readable::text(message)));
        if formats.contains(&Format::Html) {
            readable = readable.singlepart(SinglePart::html(readable::html(message)));
        }
        let mut content = MultiPart::mixed().multipart(readable);
        if formats.contains(&Format::Csv) {
            let table = Attachment::new(format!("{subject}.csv"));
            content = content.singlepart(table.body(readable::csv(message), ContentType::TEXT_PLAIN));
        }
        let message = Message::builder()
            .from(self.from.clone())
            .to(Mailbox::new(None, to))
            .subject(subject.as_str())
            .message_id(Some(format!("<{id}@dronedispatch>")))
            .multipart(content)
            .map_err(|error| unusable(&error))?;
        let begun = Instant::now();
        let answer = timeout(SEND_TIMEOUT, self.server.send(message))
            .await
            .map_err(|_| {
                SendError::NoAnswer(format!(
                    "the mail server did not finish within {} s",
                    SEND_TIMEOUT.as_secs()
                ))
            })?
            .map_err(|error| explain(&error))?;
        let status = StatusCode::from_u16(answer.code().into()).unwrap_or_default();
        let text = answer.message().collect::<Vec<_>>().join("\n");
        Ok(done(status, &text, begun.elapsed()))
    }
}

/// Checks an e-mail address. Returns what is wrong.
pub(super) fn check(address: &str) -> Result<(), String> {
    match address.parse::<Address>() {
        Ok(_) => Ok(()),
        Err(error) => Err(format!("{address:?} is no e-mail address: {error}")),
    }
}

/// Classifies an SMTP error as permanent or as an outage.
fn explain(error: &Error) -> SendError {
    let text = format!("the mail server: {error}");
    match error.status() {
        // 55x rejects the message or recipient permanently. The operator can fix other errors, such as a wrong password.
        Some(code) if error.is_permanent() && code.category == Category::MailSystem => SendError::Unusable(text),
        _ => SendError::NoConnection(text),
    }
}
