//! One HTTP/1.1 connection to a node, owned by one task, with at-most-once delivery.
//!
//! A pooling client may quietly send a request again on another connection. Here that would be wrong: whether a change was *sent*
//! decides whether it may be started over (`register::paxos::proposer`). So the connection is ours, and each failure says whether the
//! request can have reached the node.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::{BodyExt, Full};
use http_client::addressee::{FOR_HEADER, SERVICE_HEADER, wrong_peer};
use http_client::{Credentials, MAX_BUFFER_BYTES, connect, lookup, with_causes};
use hyper::body::{Body, Incoming};
use hyper::client::conn::http1::{Builder, SendRequest};
use hyper_util::rt::TokioIo;
use register::identity::IDENTITY_HEADER;
use tokio::time::{Instant, timeout};

use super::post_error::PostError;

/// The longest wait for DNS. A slower lookup continues, and serves the next attempt.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(300);
/// The timeout for opening a TCP connection.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout for the TLS handshake after it.
const TLS_TIMEOUT: Duration = Duration::from_secs(1);
/// The largest reply that is read. A node whose reply would be larger is sent smaller envelopes.
pub(super) const MAX_REPLY_BYTES: usize = 64 << 20;

/// The service that all requests are meant for.
const KVSTORE: &str = "kvstore";

/// An open connection.
pub(super) struct Connection {
    sender: SendRequest<Full<Bytes>>,
    credentials: Credentials,
    pub(super) addr: SocketAddr,
    /// The node's address, until the first response has shown whether the node accepts its name.
    spare_host: Option<String>,
    /// Replaces the name in `Host`.
    host: Option<String>,
    /// When the node last responded on it.
    pub(super) responded_at: Instant,
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Connection")
    }
}

impl Connection {
    /// Connects, within [`LOOKUP_TIMEOUT`], [`CONNECT_TIMEOUT`] and [`TLS_TIMEOUT`]. Fails only before anything was sent.
    pub(super) async fn open(authority: &str, credentials: &Credentials) -> Result<Self, PostError> {
        let cannot = |error: &dyn fmt::Display| PostError::unsent(format!("cannot connect: {error}"));
        let late = |limit: Duration| PostError::unsent(format!("no connection within {} ms", limit.as_millis()));
        let addrs = lookup(authority, LOOKUP_TIMEOUT).await.map_err(|e| cannot(&e))?;
        let socket = connect(&addrs, CONNECT_TIMEOUT).await.map_err(|e| cannot(&e))?;
        let addr = socket.peer_addr().map_err(|e| cannot(&e))?;
        let host = authority.rsplit_once(':').map_or(authority, |(host, _)| host);
        let stream = timeout(TLS_TIMEOUT, credentials.tls.connect_internal(socket, host)).await;
        let stream = stream.map_err(|_| late(TLS_TIMEOUT))?.map_err(|e| cannot(&e))?;
        let mut builder = Builder::new();
        let handshake = builder.max_buf_size(MAX_BUFFER_BYTES).handshake(TokioIo::new(stream));
        let (sender, connection) = handshake.await.map_err(|e| cannot(&e))?;
        // Ends when the sender is dropped or the peer closes; its error reaches the request that was in progress.
        let running = async move {
            if let Err(error) = connection.await {
                tracing::debug!(%error, "connection to a node ended");
            }
        };
        tokio::spawn(running.boxed());
        Ok(Self {
            sender,
            credentials: credentials.clone(),
            addr,
            spare_host: Some(addr.to_string()),
            host: None,
            responded_at: Instant::now(),
        })
    }

    /// True when the peer has closed the connection.
    pub(super) fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    /// Sends one request and reads the head of the response. The caller sets the time limit.
    pub(super) async fn send(
        &mut self,
        authority: &str,
        addressee: Option<&HeaderValue>,
        path: &str,
        body: Bytes,
    ) -> Result<Response<Incoming>, PostError> {
        let spare = self.spare_host.take().map(|host| (host, body.clone()));
        let response = self.send_once(authority, addressee, path, body).await?;
        // A node on this machine or behind a sidecar takes a name that it does not know for DNS rebinding, and does nothing.
        let is_name_rejected =
            || response.status() == StatusCode::MISDIRECTED_REQUEST && response.headers().contains_key(SERVICE_HEADER);
        let Some((host, body)) = spare.filter(|_| is_name_rejected()) else {
            return Ok(response);
        };
        // A new connection, because the node closes one whose request it has not read to the end.
        Box::pin(async {
            *self = Self { spare_host: None, host: Some(host), ..Self::open(authority, &self.credentials).await? };
            self.send_once(authority, addressee, path, body).await
        })
        .await
    }

    async fn send_once(
        &mut self,
        authority: &str,
        addressee: Option<&HeaderValue>,
        path: &str,
        body: Bytes,
    ) -> Result<Response<Incoming>, PostError> {
        let mut request = Request::builder()
            .method(Method::POST)
            .uri(path)
            .header(header::HOST, self.host.as_deref().unwrap_or(authority))
            .header(header::CONTENT_TYPE, "application/octet-stream")
            .header(const { header::HeaderName::from_static(FOR_HEADER) }, const { HeaderValue::from_static(KVSTORE) })
            .body(Full::new(body))
            .map_err(|e| PostError::unsent(format!("invalid request: {e}")))?;
        if let Some(key) = &self.credentials.authorization {
            request.headers_mut().insert(header::AUTHORIZATION, key.clone());
        }
        if let Some(addressee) = addressee {
            request.headers_mut().insert(const { header::HeaderName::from_static(IDENTITY_HEADER) }, addressee.clone());
        }
        self.sender.ready().await.map_err(|e| PostError::unsent(format!("connection closed: {e}")))?;
        let response = self.sender.try_send_request(request).await.map_err(|mut e| {
            // hyper hands the message back exactly when none of it was written.
            match e.take_message() {
                Some(_) => PostError::Unsent(with_causes(e.error())),
                None => PostError::Sent(with_causes(e.error())),
            }
        })?;
        self.responded_at = Instant::now();
        if let Some(found) = wrong_peer(KVSTORE, &response) {
            return Err(PostError::rejected(format!("it is a {found:.32}, not a kvstore")));
        }
        Ok(response)
    }
}

/// Reads a body for as long as its bytes keep arriving, and reports their number and the time so far. One that would take longer than
/// `max_time` is given up early, to free the link for a smaller one.
pub(super) async fn read_body(
    response: Response<Incoming>,
    silence: Duration,
    max_time: Duration,
    on_progress: impl Fn(u64, Duration),
) -> Result<Response<Bytes>, PostError> {
    let (head, mut body) = response.into_parts();
    let (began, mut chunks, mut received) = (Instant::now(), Vec::new(), 0);
    while let Some(frame) = timeout(silence, body.frame()).await.map_err(|_| PostError::TimedOut(silence))? {
        let frame = frame.map_err(|e| PostError::sent(format!("incomplete response: {e}")))?;
        let chunk = frame.into_data().unwrap_or_default();
        received += chunk.len() as u64;
        chunks.push(chunk);
        if body.is_end_stream() {
            break;
        }
        let (total, elapsed) = (body.size_hint().lower().saturating_add(received), began.elapsed());
        // The first bytes say little about the speed.
        let would_be_late = elapsed > max_time / 4
            && elapsed.as_millis() * u128::from(total) > max_time.as_millis() * u128::from(received);
        if would_be_late || total > MAX_REPLY_BYTES as u64 {
            return Err(PostError::TooLarge { total, received, elapsed });
        }
        on_progress(received, elapsed);
    }
    let body = if chunks.len() == 1 { chunks.remove(0) } else { chunks.concat().into() };
    Ok(Response::from_parts(head, body))
}

/// The connection in `slot`, reopened if it is missing or closed.
pub(super) async fn connected<'a>(
    slot: &'a mut Option<Connection>,
    authority: &str,
    credentials: &Credentials,
) -> Result<&'a mut Connection, PostError> {
    if slot.as_ref().is_none_or(Connection::is_closed) {
        *slot = None;
        *slot = Some(Connection::open(authority, credentials).await?);
    }
    slot.as_mut().ok_or_else(|| PostError::unsent("no connection"))
}

pub(super) fn encode<T: serde::Serialize>(message: &T) -> Result<Bytes, PostError> {
    encode_sized(message, 0)
}

/// Encodes into a buffer with a capacity of `bytes`.
pub(super) fn encode_sized<T: serde::Serialize>(message: &T, bytes: usize) -> Result<Bytes, PostError> {
    let mut buffer = Vec::with_capacity(bytes);
    postcard::to_extend(message, &mut buffer).map_err(|e| PostError::unsent(format!("cannot be encoded: {e}")))?;
    Ok(buffer.into())
}
