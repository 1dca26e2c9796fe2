//! Mail to several recipients. The server may reject some of them.
//!
//! The others get the mail at once. The delivery remembers them, so that retries and replays go only to the rest.

use api_common::checks::{ITEMS_MAX, hash_of};
use lettre::Address;
use lettre::address::Envelope;
use lettre::transport::smtp;
use lettre::transport::smtp::client::AsyncSmtpConnection;
use lettre::transport::smtp::commands::{Data, Mail, Rcpt};
use lettre::transport::smtp::extension::{Extension, MailBodyParameter, MailParameter};
use lettre::transport::smtp::response::{Response, Severity};

use super::address::{self, DomainSigns};
use crate::channels::failure::{Failure, bad_endpoint};

/// Parses addresses that commas or semicolons separate. One that is there twice counts once.
pub(super) fn parse(endpoint: &str, signs: DomainSigns) -> error::Result<Vec<Address>> {
    // The quoted part of a single address may have a comma.
    if endpoint.starts_with('"')
        && let Ok(only) = address::parse(endpoint, signs)
    {
        return Ok(vec![only]);
    }
    let mut addresses: Vec<Address> = Vec::new();
    for text in endpoint.split([',', ';']).map(|text| text.trim_matches([' ', '\u{A0}'])) {
        let address = address::parse(text, signs);
        let address = address.map_err(|error| bad_endpoint(format!("{text:?} is not an e-mail address: {error}")))?;
        if !addresses.iter().any(|known| known.to_string().eq_ignore_ascii_case(text)) {
            addresses.push(address);
        }
    }
    if addresses.len() > ITEMS_MAX {
        let count = addresses.len();
        return Err(bad_endpoint(format!("{count} addresses; at most {ITEMS_MAX} are allowed")));
    }
    Ok(addresses)
}

/// How a delivery remembers a recipient. Addresses are stored only in encrypted configurations.
pub(super) fn fingerprint(address: &Address) -> String {
    hash_of(&address.to_string().to_lowercase())
}

/// Sends a mail to those recipients of `envelope` that the server accepts. lettre's own `send` does not say which it has rejected.
pub(super) async fn send(
    connection: &mut AsyncSmtpConnection,
    envelope: &Envelope,
    mail: &[u8],
) -> Result<Response, Failure> {
    let parameters = mail_parameters(connection, envelope, mail)?;
    let sender = Mail::new(envelope.from().cloned(), parameters);
    connection.command(sender).await.map_err(|error| classify(&error))?;
    let (mut reached, mut rejected) = (Vec::new(), Vec::new());
    for address in envelope.to() {
        let response = connection.command(Rcpt::new(address.clone(), Vec::new())).await;
        match response.map_err(|error| classify(&error)) {
            Ok(_) => reached.push(fingerprint(address)),
            Err(outage @ Failure::Outage(_)) => return Err(outage),
            Err(failure) => rejected.push((address, failure)),
        }
    }
    let failure = combine(&rejected);
    if let Some(failure) = failure.clone().filter(|_| reached.is_empty()) {
        return Err(failure);
    }
    // A server that does not ask for the content would read its lines as commands.
    expect_reply(connection.command(Data).await, "DATA", Severity::PositiveIntermediate)?;
    let response = expect_reply(connection.message(mail).await, "the content", Severity::PositiveCompletion)?;
    match failure.map(Box::new) {
        Some(failure) => Err(Failure::Partial { reached, failure }),
        None => Ok(response),
    }
}

/// Fails unless the reply to `sent` is of this class. lettre takes both 2xx and 3xx for a success.
fn expect_reply(reply: Result<Response, smtp::Error>, sent: &str, class: Severity) -> Result<Response, Failure> {
    let response = reply.map_err(|error| classify(&error))?;
    let code = response.code();
    if code.severity != class {
        // The connection is out of step, which is not the message's fault.
        return Err(Failure::Outage(format!("the mail server: it replied {code} to {sent}; expected {class}xx")));
    }
    Ok(response)
}

/// The extensions that addresses or content beyond ASCII need.
fn mail_parameters(
    connection: &AsyncSmtpConnection,
    envelope: &Envelope,
    mail: &[u8],
) -> Result<Vec<MailParameter>, Failure> {
    let mut addresses = envelope.to().iter().chain(envelope.from());
    let has_unicode_address = addresses.any(|address| !address.to_string().is_ascii());
    let eight_bit = MailParameter::Body(MailBodyParameter::EightBitMime);
    let mut parameters = Vec::new();
    for (is_needed, extension, parameter) in [
        (has_unicode_address, Extension::SmtpUtfEight, MailParameter::SmtpUtfEight),
        (!mail.is_ascii(), Extension::EightBitMime, eight_bit),
    ] {
        if is_needed && !connection.server_info().supports_feature(extension) {
            let why = format!("the mail server lacks {extension}, which an address beyond ASCII needs");
            return Err(Failure::Permanent(why));
        }
        parameters.extend(is_needed.then_some(parameter));
    }
    Ok(parameters)
}

/// One failure that names each rejected recipient. It is retried for as long as any of them would be.
fn combine(rejected: &[(&Address, Failure)]) -> Option<Failure> {
    let texts = rejected.iter().map(|(address, failure)| format!("not sent to {address}: {failure}"));
    let text = texts.collect::<Vec<_>>().join("; ");
    let has = |is_kind: fn(&Failure) -> bool| rejected.iter().any(|(_, failure)| is_kind(failure));
    if has(|failure| matches!(failure, Failure::Deferred(_))) {
        Some(Failure::Deferred(text))
    } else if has(|failure| matches!(failure, Failure::Rejected(_))) {
        Some(Failure::Rejected(text))
    } else {
        (!rejected.is_empty()).then_some(Failure::Permanent(text))
    }
}

/// Classifies an error that occurred after the login.
fn classify(error: &smtp::Error) -> Failure {
    let text = format!("the mail server: {error}");
    match error.status().map(u16::from) {
        // 421: the server is closing the connection.
        None | Some(421) => Failure::Outage(text),
        Some(550..=559) => Failure::Permanent(text),
        // Such as a full mailbox or greylisting. 53x asks for a login or for TLS, which the operator can add.
        Some(400..=499 | 530..=539) => Failure::Deferred(text),
        Some(_) => Failure::Rejected(text),
    }
}
