//! The client. Connections are kept for the next request to the same server.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::header::{CONTENT_LENGTH, TRANSFER_ENCODING};
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use http_client::{Client, Error, Options, Response, Rules};
use rustls::ClientConfig;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::tls;

/// A server that does not accept a connection within this time counts as unreachable.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Idle connections kept for one server.
const IDLE_PER_SERVER: usize = 10;
/// How long a body is awaited if the status decides.
const OPTIONAL_BODY_TIMEOUT: Duration = Duration::from_secs(2);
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

/// How the body of a response has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BodyEnd {
    /// At its declared end, or at the request's `reply_max_bytes`.
    Complete,
    /// With the connection, because no end was declared. Only the content can show whether a part is missing.
    Closed,
    /// Early, for this reason.
    Interrupted(String),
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
            Error::Connect(why) => Self::NoConnection(why.to_string()),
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
        let options = Options { max_idle_connections: IDLE_PER_SERVER, ..Options::new(CONNECT_TIMEOUT, Duration::MAX) };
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

    /// Sends a request and returns the response. An interrupted body is an error, so this suits requests that are safe to repeat.
    ///
    /// # Errors
    /// See [`SendError`].
    pub async fn send(&self, request: Request<'_>) -> Result<Reply, SendError> {
        match self.send_for_body(request).await? {
            (_, BodyEnd::Interrupted(why)) => Err(SendError::NoAnswer(why)),
            (reply, BodyEnd::Complete | BodyEnd::Closed) => Ok(reply),
        }
    }

    /// Sends a request whose status decides. The response has as much of the body as arrives promptly.
    ///
    /// # Errors
    /// No status has arrived.
    pub async fn send_for_status(&self, request: Request<'_>) -> Result<Reply, SendError> {
        Ok(self.exchange(request, OPTIONAL_BODY_TIMEOUT).await?.0)
    }

    /// Sends a request. The response has as much of the body as arrives within the request's timeout.
    ///
    /// # Errors
    /// No status has arrived.
    pub async fn send_for_body(&self, request: Request<'_>) -> Result<(Reply, BodyEnd), SendError> {
        self.exchange(request, Duration::MAX).await
    }

    async fn exchange(&self, mut request: Request<'_>, body_timeout: Duration) -> Result<(Reply, BodyEnd), SendError> {
        // hyper omits the length of an empty body, and some servers respond to that with 411.
        if request.body.is_empty() && [Method::POST, Method::PUT, Method::PATCH].contains(&request.method) {
            request.headers.insert(CONTENT_LENGTH, HeaderValue::from_static("0"));
        }
        let timeout_sec = request.timeout.as_secs_f64();
        let failed = |error| match error {
            Error::Timeout => SendError::NoAnswer(format!("no answer within {timeout_sec} s")),
            error => error.into(),
        };
        let (begun, call) = (Instant::now(), self.client.request(request.method, request.url));
        let call = call.headers(request.headers).body(request.body);
        let response = call.timeout(request.timeout).send().await.map_err(failed)?;
        let (status, headers, mut body) = (response.status(), response.headers().clone(), Vec::new());
        let read = timeout(body_timeout, read_body(response, &mut body, request.reply_max_bytes)).await;
        let end = match read.unwrap_or(Err(Error::Timeout)) {
            Ok(end) => end,
            Err(Error::Timeout) => BodyEnd::Interrupted(format!("the response did not end within {timeout_sec} s")),
            Err(error) => BodyEnd::Interrupted(format!("the response was interrupted: {error}")),
        };
        body.truncate(request.reply_max_bytes);
        let reply = Reply { status, headers, body: body.into(), took: begun.elapsed() };
        Ok((reply, end))
    }
}

/// Reads into `body`, which keeps what arrived before an error.
async fn read_body(mut response: Response, body: &mut Vec<u8>, max_bytes: usize) -> Result<BodyEnd, Error> {
    let headers = response.headers();
    let has_declared_end = headers.contains_key(CONTENT_LENGTH) || headers.contains_key(TRANSFER_ENCODING);
    // A body that just fits is read to its end, so that its connection can be used again.
    while body.len() <= max_bytes {
        match response.chunk().await {
            Ok(Some(piece)) => body.extend_from_slice(&piece),
            Ok(None) if has_declared_end || body.is_empty() => break,
            Ok(None) => return Ok(BodyEnd::Closed),
            // Many servers close without TLS's `close_notify`, or with a reset.
            Err(Error::Broken(_)) if !has_declared_end => return Ok(BodyEnd::Closed),
            Err(error) => return Err(error),
        }
    }
    Ok(BodyEnd::Complete)
}

async fn connect_to(addresses: &[SocketAddr]) -> Result<TcpStream, SendError> {
    let connected = http_client::connect(addresses, CONNECT_TIMEOUT).await;
    connected.map_err(|error| SendError::NoConnection(error.to_string()))
}
