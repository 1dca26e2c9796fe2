//! The operator's mail server: `SMTP_URL`, and connections that are encrypted and logged in as it says.

use std::path::Path;
use std::sync::Once;
use std::time::Duration;

use anyhow::{Context, bail};
use lettre::transport::smtp::authentication::{Credentials, DEFAULT_MECHANISMS};
use lettre::transport::smtp::client::{AsyncSmtpConnection, Certificate, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::transport::smtp::{Error, SMTP_PORT, SUBMISSION_PORT, SUBMISSIONS_PORT};
use percent_encoding::percent_decode_str;
use tls::PemFile;
use url::Url;

/// How long the TCP connection may take.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// How a connection is encrypted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Encryption {
    /// TLS from the first byte.
    Implicit,
    /// STARTTLS, or no mail.
    Required,
    /// STARTTLS if the server offers it.
    IfOffered,
    /// STARTTLS if the server offers it and it succeeds. Local relays often have a self-signed certificate.
    IfPossible,
    /// Plain SMTP.
    Off,
}

/// Why there is no usable connection.
#[derive(Debug, thiserror::Error)]
pub(super) enum ConnectError {
    #[error(transparent)]
    Smtp(#[from] Error),
    #[error("it does not offer STARTTLS; ?tls=none in SMTP_URL allows plain SMTP, which shows the password")]
    NoStartTls,
    #[error("STARTTLS failed: {0}; CA_FILE adds a certificate authority, and ?tls=none in SMTP_URL turns TLS off")]
    StartTls(Error),
}

/// Where the mail server is, and how to use it.
pub(super) struct Server {
    host: String,
    port: u16,
    encryption: Encryption,
    tls: TlsParameters,
    credentials: Option<Credentials>,
    /// Our name in `EHLO`.
    name: ClientId,
    fallback_warning: Once,
}

impl std::fmt::Debug for Server {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}:{} ({:?})", self.host, self.port, self.encryption)
    }
}

impl Server {
    /// Parses `SMTP_URL`. `name` is used in `EHLO` unless the URL's path has one.
    ///
    /// # Errors
    /// The URL or `ca_file` cannot be used. The error never quotes the password.
    pub(super) fn new(url: &str, ca_file: Option<&Path>, name: String) -> anyhow::Result<Self> {
        let url = Url::parse(url)?;
        let host = url.host_str().context("it has no host")?.trim_matches(['[', ']']);
        let decoded = |text: &str| anyhow::Ok(percent_decode_str(text).decode_utf8()?.into_owned());
        let credentials = match url.password() {
            Some(password) => Some(Credentials::new(decoded(url.username())?, decoded(password)?)),
            None => None,
        };
        let mut mode = None;
        for (parameter, value) in url.query_pairs() {
            if parameter == "tls" && mode.is_none() && url.scheme() == "smtp" {
                mode = Some(value);
            } else {
                tracing::warn!(%parameter, "a parameter of SMTP_URL has no effect; smtp:// takes one `tls`");
            }
        }
        let (encryption, port) = match (url.scheme(), mode.as_deref()) {
            ("smtps", _) => (Encryption::Implicit, SUBMISSIONS_PORT),
            ("smtp", Some("required")) => (Encryption::Required, SUBMISSION_PORT),
            ("smtp", Some("opportunistic")) => (Encryption::IfOffered, SUBMISSION_PORT),
            ("smtp", Some("none")) => (Encryption::Off, SMTP_PORT),
            ("smtp", Some(other)) => bail!("tls is {other:?}, not required, opportunistic or none"),
            ("smtp", None) if credentials.is_none() => (Encryption::IfPossible, SMTP_PORT),
            ("smtp", None) if is_loopback(host) => (Encryption::IfOffered, SMTP_PORT),
            // Anybody on the network path can remove the offer of STARTTLS in order to read the password.
            ("smtp", None) => (Encryption::Required, SMTP_PORT),
            (other, _) => bail!("the scheme is {other:?}"),
        };
        let name = match url.path().trim_matches('/') {
            "" => name,
            path => path.to_owned(),
        };
        Ok(Self {
            host: host.to_owned(),
            port: url.port().unwrap_or(port),
            encryption,
            tls: tls_parameters(host, ca_file)?,
            credentials,
            name: ClientId::Domain(name),
            fallback_warning: Once::new(),
        })
    }

    /// Connects, encrypts and logs in.
    pub(super) async fn connect(&self) -> Result<AsyncSmtpConnection, ConnectError> {
        let mut connection = self.greet().await?;
        let starts_tls = match self.encryption {
            Encryption::Implicit | Encryption::Off => false,
            Encryption::Required if !connection.can_starttls() => return Err(ConnectError::NoStartTls),
            Encryption::Required | Encryption::IfOffered | Encryption::IfPossible => connection.can_starttls(),
        };
        if starts_tls && let Err(error) = connection.starttls(self.tls.clone(), &self.name).await {
            if self.encryption != Encryption::IfPossible {
                return Err(ConnectError::StartTls(error));
            }
            self.fallback_warning.call_once(|| {
                tracing::warn!(%error, "STARTTLS failed, so mail is sent unencrypted; see CA_FILE, and ?tls=required in SMTP_URL");
            });
            connection = self.greet().await?;
        }
        if let Some(credentials) = &self.credentials {
            connection.auth(DEFAULT_MECHANISMS, credentials).await?;
        }
        Ok(connection)
    }

    async fn greet(&self) -> Result<AsyncSmtpConnection, Error> {
        let tls = (self.encryption == Encryption::Implicit).then(|| self.tls.clone());
        let address = (self.host.as_str(), self.port);
        AsyncSmtpConnection::connect_tokio1(address, Some(CONNECT_TIMEOUT), &self.name, tls, None).await
    }
}

fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|address: std::net::IpAddr| address.is_loopback())
}

/// Trusts the certificate authorities that browsers trust, and those in `ca_file`.
fn tls_parameters(host: &str, ca_file: Option<&Path>) -> anyhow::Result<TlsParameters> {
    let mut parameters = TlsParameters::builder(host.to_owned());
    if let Some(file) = ca_file {
        for certificate in PemFile::new("CA_FILE", file).certificates()? {
            parameters = parameters.add_root_certificate(Certificate::from_der(certificate.to_vec())?);
        }
    }
    Ok(parameters.build()?)
}

/// Our name for `EHLO`. Servers reject or distrust a name that is not a full domain, which the host name of a container is not.
pub(super) fn own_name(host_name: Option<&str>, sender_domain: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '-' | '.');
    let names = host_name.into_iter().chain([sender_domain]);
    let mut usable = names.filter(|name| !name.is_empty() && name.chars().all(is_plain));
    let full = usable.clone().find(|name| name.contains('.'));
    full.or_else(|| usable.next()).unwrap_or("localhost").to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(url: &str) -> anyhow::Result<Server> {
        Server::new(url, None, "fleet.example".to_owned())
    }

    #[test]
    fn a_password_crosses_the_network_in_clear_only_on_request() {
        for (url, encryption, port) in [
            ("smtp://u:pw@mail.example", Encryption::Required, 25),
            ("smtp://u:pw@mail.example?tls=none", Encryption::Off, 25),
            ("smtp://u:pw@mail.example?tls=opportunistic", Encryption::IfOffered, 587),
            ("smtp://u:pw@[::1]:2525", Encryption::IfOffered, 2525),
            ("smtp://mail.example", Encryption::IfPossible, 25),
            ("smtp://mail.example?tls=required", Encryption::Required, 587),
            ("smtps://u:pw@mail.example", Encryption::Implicit, 465),
        ] {
            let server = parse(url).unwrap();
            assert_eq!((server.encryption, server.port), (encryption, port), "{url}");
        }
        let error = parse("smtp://u:hunter2@mail.example?tls=yes").unwrap_err().to_string();
        assert!(error.contains("\"yes\"") && !error.contains("hunter2"), "{error}");
    }

    #[test]
    fn the_greeting_prefers_a_full_domain() {
        assert_eq!(own_name(Some("a.fleet.example"), "shop.example"), "a.fleet.example");
        assert_eq!(own_name(Some("3f9c01"), "shop.example"), "shop.example");
        assert_eq!(own_name(Some("3f9c01"), "localhost"), "3f9c01");
        assert_eq!(own_name(Some("my pc"), "[127.0.0.1]"), "localhost");
        let named = parse("smtp://mail.example/out.shop.example").unwrap();
        assert_eq!(named.name.to_string(), "out.shop.example");
    }
}
