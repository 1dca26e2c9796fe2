//! The client. Connections are kept for the next request to the same server.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode};
use http_client::{Client, Error, Options, Rules};
use rustls::ClientConfig;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::tls;

/// A server that does not accept a connection within this time counts as unreachable.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Idle connections kept for one server.
const IDLE_PER_SERVER: usize = 10;
/// Bytes of an answer that are enough for an error message.
pub const SHORT_REPLY_BYTES: usize = 4 * 1024;

/// A request.
#[derive(Debug, Clone)]
pub struct Request<'a> {
    /// `POST` and the like.
    pub method: Method,
    /// The URL, as the user wrote it.
    pub url: &'a str,
    /// All headers but `Host` and `Content-Length`.
    pub headers: HeaderMap,
    /// The request body.
    pub body: Bytes,
    /// The time limit for the whole exchange.
    pub timeout: Duration,
    /// Bytes of the answer that are kept. The rest is not read.
    pub reply_max_bytes: usize,
}

/// An answer, whatever its status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reply {
    /// Its status. Redirects are not followed.
    pub status: StatusCode,
    /// Its headers.
    pub headers: HeaderMap,
    /// The beginning of its body.
    pub body: Bytes,
    /// How long it took.
    pub took: Duration,
}

/// Why there is no answer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    /// The URL cannot be used, or leads to an internal address. Nothing was sent.
    #[error("{0}")]
    Unusable(String),
    /// The server cannot be reached. Nothing was sent.
    #[error("no connection: {0}")]
    NoConnection(String),
    /// The request may have arrived, but there is no complete answer.
    #[error("{0}")]
    NoAnswer(String),
}

/// Classifies an error by whether the request may have reached the server.
impl From<Error> for SendError {
    fn from(error: Error) -> Self {
        match error {
            Error::Invalid(_) | Error::Forbidden(_) => Self::Unusable(error.to_string()),
            Error::Connect(why) => Self::NoConnection(why),
            Error::Timeout | Error::Broken(_) => Self::NoAnswer(error.to_string()),
        }
    }
}

/// The client. Clones share its connections.
#[derive(Debug, Clone)]
pub struct Outbound {
    rules: Arc<Rules>,
    tls: Arc<ClientConfig>,
    client: Client,
}

impl Outbound {
    /// Creates a client. It trusts the certificate authorities that browsers trust, and those in `ca_file` (PEM).
    ///
    /// # Errors
    /// `ca_file` cannot be read or has no certificate.
    pub fn new(rules: Rules, ca_file: Option<&Path>) -> io::Result<Self> {
        Ok(Self::with_tls(Arc::new(rules), tls::client_config(ca_file)?))
    }

    fn with_tls(rules: Arc<Rules>, tls: ClientConfig) -> Self {
        // Each request has its own timeout.
        let options = Options {
            max_idle_connections: IDLE_PER_SERVER,
            ..Options::new(CONNECT_TIMEOUT, Duration::MAX)
        };
        let client = Client::with_policy(Arc::clone(&rules), tls.clone(), options);
        let tls = Arc::new(tls);
        Self { rules, tls, client }
    }

    /// A client with the same rules that shows a certificate. It shares no connections or TLS sessions with this one.
    #[must_use]
    pub fn with_certificate(&self, certificate: CertifiedKey) -> Self {
        let mut tls = ClientConfig::clone(&self.tls);
        tls.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(certificate));
        tls.resumption = rustls::client::Resumption::disabled();
        Self::with_tls(Arc::clone(&self.rules), tls)
    }

    /// This client's TLS configuration, for protocols that start TLS on a connection from [`Self::connect`].
    #[must_use]
    pub fn tls(&self) -> &Arc<ClientConfig> {
        &self.tls
    }

    /// Checks a URL without connecting: its form, and its address if the host is an IP literal.
    ///
    /// # Errors
    /// [`SendError::Unusable`]
    pub fn check(&self, url: &str) -> Result<(), SendError> {
        Ok(self.rules.check(url)?)
    }

    /// Connects to a server for a protocol that has its own encryption, under the rules for `https`.
    ///
    /// # Errors
    /// [`SendError::Unusable`] or [`SendError::NoConnection`]
    pub async fn connect(&self, host: &str, port: u16) -> Result<TcpStream, SendError> {
        connect_to(&self.rules.addresses(host, port).await?).await
    }

    /// Connects to a server for a protocol without encryption, under the rules for `http`.
    ///
    /// # Errors
    /// [`SendError::Unusable`] or [`SendError::NoConnection`]
    pub async fn connect_unencrypted(&self, host: &str, port: u16) -> Result<TcpStream, SendError> {
        connect_to(&self.rules.unencrypted_addresses(host, port).await?).await
    }

    /// Sends a request and returns the answer.
    ///
    /// # Errors
    /// See [`SendError`].
    pub async fn send(&self, request: Request<'_>) -> Result<Reply, SendError> {
        let failed = |error| match error {
            Error::Timeout => SendError::NoAnswer(format!("no answer within {} s", request.timeout.as_secs_f64())),
            error => error.into(),
        };
        let (begun, call) = (Instant::now(), self.client.request(request.method, request.url));
        let call = call.headers(request.headers).body(request.body);
        let response = call.timeout(request.timeout).send().await.map_err(failed)?;
        let (status, headers) = (response.status(), response.headers().clone());
        // One byte more, so that a body that just fits is read to its end and its connection can be used again.
        let body = response.beginning(request.reply_max_bytes.saturating_add(1)).await;
        let mut body = body.map_err(|error| match error {
            Error::Broken(why) => SendError::NoAnswer(format!("the response was interrupted: {why}")),
            error => failed(error),
        })?;
        body.truncate(request.reply_max_bytes);
        Ok(Reply {
            status,
            headers,
            body: body.into(),
            took: begun.elapsed(),
        })
    }
}

async fn connect_to(addresses: &[SocketAddr]) -> Result<TcpStream, SendError> {
    match timeout(CONNECT_TIMEOUT, TcpStream::connect(addresses)).await {
        Ok(connected) => connected.map_err(|error| SendError::NoConnection(error.to_string())),
        Err(_) => Err(SendError::NoConnection(format!(
            "none within {} s",
            CONNECT_TIMEOUT.as_secs()
        ))),
    }
}
