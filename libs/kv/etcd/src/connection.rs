//! gRPC over one HTTP/2 connection. Callers set the time limits.
//!
//! Its futures are boxed, or each calling crate would compile HTTP/2 again.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use futures_util::future::BoxFuture;
use h2::client::SendRequest;
use http::header::{CONTENT_TYPE, TE};
use http::uri::{Authority, PathAndQuery, Scheme};
use http::{HeaderMap, HeaderValue, Request, Uri, Version};
use percent_encoding::percent_decode;
use prost::Message;
use tls::{Stream, Tls};
use tokio::task::JoinSet;

use crate::Error;
use crate::error::Cause;
use crate::messages::{AuthenticateRequest, Call, Header, StatusRequest};

/// How long a caller waits for a connection.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The flow-control window. A page of 1,000 values needs no second round trip.
const WINDOW_BYTES: u32 = 8 << 20;
const MESSAGE_MAX_BYTES: usize = 48 << 20;
/// gRPC's prefix of a message: a flag for compression, and the length.
const PREFIX_BYTES: usize = 5;

/// Calls with an empty request, whose response names the cluster. Which of them needs no user depends on the release.
const IDENTIFYING_CALLS: [&str; 2] = [StatusRequest::PATH, "/etcdserverpb.Cluster/MemberList"];

/// The beginning of every response.
#[derive(Message)]
struct AnyResponse {
    #[prost(message, optional, tag = "1")]
    header: Option<Header>,
}

/// TLS and login settings. The default is plain HTTP/2 without a user.
#[derive(Clone, Default)]
pub struct Security {
    /// For members that speak TLS.
    pub tls: Option<Tls>,
    /// User and password.
    pub login: Option<(String, String)>,
}

/// A connection to one member. Clones share it, and it is cut when the last one is dropped.
#[derive(Debug, Clone)]
pub struct Connection {
    send: SendRequest<Bytes>,
    scheme: Scheme,
    address: Authority,
    pub(crate) peer: SocketAddr,
    /// The id that the member has shown on it, or 0.
    pub(crate) cluster: u64,
    token: Option<HeaderValue>,
    traffic: Arc<JoinSet<Result<(), h2::Error>>>,
}

impl Connection {
    /// Connects to `host:port` and logs in. The future is boxed, so that HTTP/2 is compiled only in this crate.
    ///
    /// # Errors
    /// [`Error::Unreachable`], or the member's rejection of the user.
    pub fn open<'a>(address: &'a str, security: &'a Security) -> BoxFuture<'a, Result<Self, Error>> {
        Box::pin(async move { Self::connect(address, security).await?.log_in(security).await })
    }

    /// Connects without logging in.
    pub(crate) fn connect<'a>(address: &'a str, security: &'a Security) -> BoxFuture<'a, Result<Self, Error>> {
        Box::pin(async move {
            let connected = Self::handshake(address, security.tls.as_ref()).await;
            connected.map_err(|error| Error::Unreachable(format!("{address}: {error}")))
        })
    }

    /// Asks for the member's cluster. A member that tells only its users shows it at the log-in.
    pub(crate) async fn identify(mut self) -> Result<Self, Error> {
        for path in IDENTIFYING_CALLS {
            match self.unary::<()>(path, false, framed(&())).await {
                Ok(((), 0)) | Err(Error::Status { .. }) => {}
                Ok(((), cluster)) => {
                    self.cluster = cluster;
                    break;
                }
                Err(error) => return Err(Error::Unreachable(format!("{}: {error}", self.address))),
            }
        }
        Ok(self)
    }

    pub(crate) async fn log_in(mut self, security: &Security) -> Result<Self, Error> {
        if let Some((name, password)) = security.login.clone() {
            let (response, cluster) = match self.call_with_id(&AuthenticateRequest { name, password }).await {
                // This lets an operator configure the user before running `etcdctl auth enable`.
                Err(error) if error.known_cause() == Some(Cause::AuthenticationDisabled) => return Ok(self),
                response => response?,
            };
            let mut token = HeaderValue::try_from(response.token).map_err(unreadable)?;
            token.set_sensitive(true);
            self.token = Some(token);
            if self.cluster == 0 {
                self.cluster = cluster;
            }
        }
        Ok(self)
    }

    /// A token belongs to a user, and is valid on any connection.
    pub(crate) fn with_token_of(mut self, other: &Self) -> Self {
        self.token.clone_from(&other.token);
        self
    }

    async fn handshake(address: &str, tls: Option<&Tls>) -> Result<Self, Box<dyn std::error::Error + Send + Sync>> {
        let addrs = http_client::lookup(address, CONNECT_TIMEOUT).await?;
        let socket = http_client::connect(&addrs, CONNECT_TIMEOUT).await?;
        let (address, peer): (Authority, _) = (address.parse()?, socket.peer_addr()?);
        let (scheme, stream) = match tls {
            Some(tls) => (Scheme::HTTPS, tls.connect_http2(socket, address.host()).await?),
            None => (Scheme::HTTP, Stream::Plain(socket)),
        };
        let (send, traffic) = h2::client::Builder::new()
            .initial_window_size(WINDOW_BYTES)
            .initial_connection_window_size(WINDOW_BYTES)
            .enable_push(false)
            .handshake(stream)
            .await?;
        Ok(Self {
            send,
            scheme,
            address,
            peer,
            cluster: 0,
            token: None,
            traffic: Arc::new(JoinSet::from_iter([traffic])),
        })
    }

    pub(crate) fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.traffic, &other.traffic)
    }

    /// One request and its response.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn call<C: Call>(&self, request: &C) -> Result<C::Response, Error> {
        Ok(self.call_with_id(request).await?.0)
    }

    /// Also returns the id of the cluster that has responded.
    pub(crate) async fn call_with_id<C: Call>(&self, request: &C) -> Result<(C::Response, u64), Error> {
        self.unary(C::PATH, request.needs_leader(), framed(request)).await
    }

    async fn unary<M: Message + Default>(
        &self,
        path: &'static str,
        needs_leader: bool,
        message: Bytes,
    ) -> Result<(M, u64), Error> {
        let mut responses = self.start(path, needs_leader, message, true).await?;
        let response = responses.next().await?;
        // The status comes last.
        while responses.read_more().await? {}
        Ok(response)
    }

    /// One request and its stream of responses.
    pub(crate) async fn stream<C: Call>(&self, request: &C) -> Result<ResponseStream, Error> {
        self.start(C::PATH, request.needs_leader(), framed(request), false).await
    }

    fn start(
        &self,
        path: &'static str,
        needs_leader: bool,
        message: Bytes,
        is_last: bool,
    ) -> BoxFuture<'_, Result<ResponseStream, Error>> {
        Box::pin(async move {
            let uri = Uri::builder()
                .scheme(self.scheme.clone())
                .authority(self.address.clone())
                .path_and_query(PathAndQuery::from_static(path));
            let mut request = Request::post(uri.build().map_err(unreadable)?)
                .version(Version::HTTP_2)
                .header(CONTENT_TYPE, "application/grpc")
                .header(TE, "trailers");
            if needs_leader {
                request = request.header("hasleader", "true");
            }
            if let Some(token) = &self.token {
                request = request.header("token", token);
            }
            let unsent = |error: h2::Error| Error::Unreachable(format!("{}: {error}", self.address));
            let mut send = self.send.clone().ready().await.map_err(unsent)?;
            let (response, mut requests) =
                send.send_request(request.body(()).map_err(unreadable)?, false).map_err(unsent)?;
            requests.send_data(message, is_last)?;
            let (head, body) = response.await?.into_parts();
            Ok(ResponseStream { head: head.headers, body, buffer: BytesMut::new(), _requests: requests })
        })
    }
}

/// The responses to one request.
#[derive(Debug)]
pub(crate) struct ResponseStream {
    head: HeaderMap,
    body: h2::RecvStream,
    buffer: BytesMut,
    _requests: h2::SendStream<Bytes>,
}

impl ResponseStream {
    /// The next response, and the id of its cluster. Cancel-safe.
    pub(crate) async fn next<M: Message + Default>(&mut self) -> Result<(M, u64), Error> {
        loop {
            if let Some([_, length @ ..]) = self.buffer.first_chunk::<PREFIX_BYTES>() {
                let length = u32::from_be_bytes(*length) as usize;
                if length > MESSAGE_MAX_BYTES {
                    return Err(Error::TooLarge);
                }
                if self.buffer.len() >= PREFIX_BYTES + length {
                    self.buffer.advance(PREFIX_BYTES);
                    let message = self.buffer.split_to(length).freeze();
                    let header = AnyResponse::decode(&*message).map_err(unreadable)?.header;
                    return Ok((M::decode(message).map_err(unreadable)?, header.unwrap_or_default().cluster_id));
                }
            }
            if !self.read_more().await? {
                return Err(Error::Lost("the server closed the gRPC stream".to_owned()));
            }
        }
    }

    /// Reads the next chunk into the buffer. Returns false when the call has ended successfully.
    fn read_more(&mut self) -> BoxFuture<'_, Result<bool, Error>> {
        Box::pin(async move {
            if let Some(chunk) = self.body.data().await.transpose()? {
                self.body.flow_control().release_capacity(chunk.len())?;
                self.buffer.extend_from_slice(&chunk);
                return Ok(true);
            }
            // An error may consist of headers only.
            let trailers = self.body.trailers().await?;
            let field = |name| trailers.as_ref().unwrap_or(&self.head).get(name);
            match field("grpc-status").and_then(|code| code.to_str().ok()?.parse().ok()) {
                Some(0) => Ok(false),
                Some(code) => {
                    let message = percent_decode(field("grpc-message").map_or(b"", HeaderValue::as_bytes))
                        .decode_utf8_lossy()
                        .into_owned();
                    Err(Error::Status { code, message })
                }
                None => Err(unreadable("it has no grpc-status")),
            }
        })
    }
}

fn framed(message: &impl Message) -> Bytes {
    let length = message.encoded_len();
    let mut framed = BytesMut::with_capacity(PREFIX_BYTES + length);
    framed.put_u8(0);
    framed.put_u32(u32::try_from(length).unwrap_or(u32::MAX));
    message.encode_raw(&mut framed);
    framed.freeze()
}

fn unreadable(error: impl std::fmt::Display) -> Error {
    Error::Lost(format!("a message cannot be read: {error}"))
}
