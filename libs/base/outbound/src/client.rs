//! The client. Connections are kept for the next request to the same server.

use std::collections::HashMap;
use std::error::Error as _;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::dns::Name;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tower_service::Service;
use url::Host;

use crate::reach::{Reach, Rules, refused};
use crate::tls;

/// A server that does not accept a connection within this time counts as unreachable.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Idle connections are closed after this long. Many servers close them after a minute.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// Idle connections kept for one server.
const IDLE_PER_SERVER: usize = 10;
/// Bytes of an answer that are enough for an error message.
pub const SHORT_REPLY_BYTES: usize = 4 * 1024;

/// Limits concurrent DNS lookups. Each takes a blocking thread, and other work needs those too.
static LOOKUPS: Semaphore = Semaphore::const_new(64);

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

type Http = Client<HttpsConnector<HttpConnector<Resolver>>, Full<Bytes>>;

/// The client. Clones share its connections.
#[derive(Debug, Clone)]
pub struct Outbound {
    rules: Arc<Rules>,
    clients: HashMap<Reach, Http>,
}

impl Outbound {
    /// Creates a client. It trusts the certificate authorities that browsers trust, and those in `ca_file` (PEM).
    ///
    /// # Errors
    /// `ca_file` cannot be read or has no certificate.
    pub fn new(rules: Rules, ca_file: Option<&Path>) -> io::Result<Self> {
        let rules = Arc::new(rules);
        let tls = tls::client_config(ca_file)?;
        let client = |reach| {
            let mut http = HttpConnector::new_with_resolver(Resolver {
                rules: Arc::clone(&rules),
                reach,
            });
            http.enforce_http(false);
            http.set_nodelay(true);
            http.set_connect_timeout(Some(CONNECT_TIMEOUT));
            let https = HttpsConnectorBuilder::new()
                .with_tls_config(tls.clone())
                .https_or_http()
                .enable_http1();
            let client = Client::builder(TokioExecutor::new())
                .pool_timer(TokioTimer::new())
                .pool_idle_timeout(IDLE_TIMEOUT)
                .pool_max_idle_per_host(IDLE_PER_SERVER)
                .build(https.wrap_connector(http));
            (reach, client)
        };
        let clients = [Reach::Secure, Reach::Plain, Reach::Trusted].map(client).into();
        Ok(Self { rules, clients })
    }

    /// Checks a URL without connecting: its form, and its address if the host is an IP literal.
    ///
    /// # Errors
    /// [`SendError::Unusable`]
    pub fn check(&self, url: &str) -> Result<(), SendError> {
        self.rules.target(url).map(drop)
    }

    /// Connects to a server for a protocol that has its own encryption, under the rules for `https`.
    ///
    /// # Errors
    /// [`SendError::Unusable`] or [`SendError::NoConnection`]
    pub async fn connect(&self, host: &str, port: u16) -> Result<TcpStream, SendError> {
        let (url, reach) = self.rules.target(&format!("https://{host}:{port}"))?;
        let failed = |error: io::Error| match error.get_ref().and_then(|inner| inner.downcast_ref()) {
            Some(refused) => SendError::clone(refused),
            None => SendError::NoConnection(error.to_string()),
        };
        let addresses: Vec<IpAddr> = match url.host() {
            Some(Host::Ipv4(address)) => vec![address.into()],
            Some(Host::Ipv6(address)) => vec![address.into()],
            _ => {
                let rules = Arc::clone(&self.rules);
                let name = host
                    .parse::<Name>()
                    .map_err(|error| SendError::Unusable(error.to_string()))?;
                let found = Resolver { rules, reach }.call(name).await.map_err(failed)?;
                found.map(|found| found.ip()).collect()
            }
        };
        let addresses: Vec<SocketAddr> = addresses.into_iter().map(|address| (address, port).into()).collect();
        match timeout(CONNECT_TIMEOUT, TcpStream::connect(&*addresses)).await {
            Ok(connected) => connected.map_err(failed),
            Err(_) => Err(SendError::NoConnection(format!(
                "none within {} s",
                CONNECT_TIMEOUT.as_secs()
            ))),
        }
    }

    /// Sends a request and returns the answer.
    ///
    /// # Errors
    /// See [`SendError`].
    pub async fn send(&self, request: Request<'_>) -> Result<Reply, SendError> {
        let (url, reach) = self.rules.target(request.url)?;
        let unusable = |why: &dyn std::fmt::Display| SendError::Unusable(format!("no valid request: {why}"));
        let mut message = http::Request::new(Full::new(request.body));
        *message.method_mut() = request.method;
        *message.uri_mut() = url.as_str().parse().map_err(|error| unusable(&error))?;
        *message.headers_mut() = request.headers;
        let client = self.clients.get(&reach).ok_or_else(|| unusable(&"no client"))?;
        let begun = Instant::now();
        let exchange = async {
            let answer = client.request(message).await.map_err(|error| explain(&error))?;
            let (head, body) = answer.into_parts();
            let body = beginning(body, request.reply_max_bytes).await?;
            Ok(Reply {
                status: head.status,
                headers: head.headers,
                body,
                took: begun.elapsed(),
            })
        };
        timeout(request.timeout, exchange).await.unwrap_or_else(|_| {
            Err(SendError::NoAnswer(format!(
                "no answer within {} s",
                request.timeout.as_secs_f64()
            )))
        })
    }
}

/// Reads the beginning of a body.
async fn beginning(mut body: Incoming, max_bytes: usize) -> Result<Bytes, SendError> {
    let mut read = Vec::new();
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| SendError::NoAnswer(format!("the answer broke off: {error}")))?;
        read.extend_from_slice(frame.data_ref().map_or(&[], |data| data.as_ref()));
        if read.len() > max_bytes {
            read.truncate(max_bytes);
            break;
        }
    }
    Ok(read.into())
}

/// Classifies a client error by whether the request may have reached the server.
fn explain(error: &hyper_util::client::legacy::Error) -> SendError {
    let mut text = Vec::new();
    let mut cause = error.source();
    while let Some(error) = cause {
        let inner = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
        if let Some(refused) = inner.and_then(|inner| inner.downcast_ref::<SendError>()) {
            return refused.clone();
        }
        text.push(error.to_string());
        cause = error.source();
    }
    // The causes repeat each other.
    text.dedup();
    let text = text.join(": ");
    if error.is_connect() {
        SendError::NoConnection(text)
    } else {
        SendError::NoAnswer(text)
    }
}

/// Resolves names, and returns only addresses that may be reached.
#[derive(Debug, Clone)]
struct Resolver {
    rules: Arc<Rules>,
    reach: Reach,
}

impl Service<Name> for Resolver {
    type Response = std::vec::IntoIter<SocketAddr>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Self::Response>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, name: Name) -> Self::Future {
        let resolver = self.clone();
        Box::pin(async move {
            let host = name.as_str().to_owned();
            let place = LOOKUPS.acquire().await.map_err(io::Error::other)?;
            let look_up = move || {
                let _place = place;
                // The port is filled in later.
                (name.as_str(), 0).to_socket_addrs()
            };
            let found = tokio::task::spawn_blocking(look_up).await??;
            let allowed: Vec<_> = found
                .filter(|found| resolver.rules.allow(resolver.reach, found.ip()))
                .collect();
            if allowed.is_empty() {
                return Err(io::Error::other(refused(resolver.reach, &host)));
            }
            Ok(allowed.into_iter())
        })
    }
}
