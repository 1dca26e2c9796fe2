//! Probes a new connection before it carries a request. A probe through the pool could reach another peer than the request.

use std::fmt::Debug;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;

use bytes::Bytes;
use http::header::HOST;
use http::{Request, Response, Uri};
use http_body_util::{BodyExt, Empty};
use hyper::client::conn::http1::handshake;
use hyper_util::rt::TokioIo;

use crate::addressee::{ANY, FOR_HEADER};
use crate::watched::Watched;

/// Reading a probe's response ends after this many bytes.
const BODY_MAX_BYTES: usize = 64 << 10;

/// A boxed future of I/O.
pub type Pending<'a, T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send + 'a>>;

/// Decides whether a new connection may be used; see [`crate::Client::with_check`].
pub trait ConnectionCheck: Debug + Send + Sync {
    /// An error closes the connection, and counts as a failure to connect.
    fn check<'a>(&'a self, connection: &'a mut NewConnection<'_>) -> Pending<'a, ()>;
}

/// A connection that is not in the pool yet.
pub struct NewConnection<'a> {
    pub(crate) origin: &'a Uri,
    pub(crate) peer: SocketAddr,
    pub(crate) stream: Option<Watched>,
    /// Connects to the same IP address again, for a server that closes the connection after each response.
    pub(crate) reopen: &'a (dyn Fn() -> Pending<'a, Watched> + Sync),
}

impl NewConnection<'_> {
    /// The host and port, as in the URL.
    #[must_use]
    pub fn authority(&self) -> &str {
        self.origin.authority().map_or("", |authority| authority.as_str())
    }

    /// Sends a `GET` without a key, which asks the server for its name.
    ///
    /// # Errors
    /// No response has arrived.
    pub async fn get(&mut self, path: &str) -> io::Result<Response<Vec<u8>>> {
        let request = Request::get(path).header(HOST, self.authority()).header(FOR_HEADER, ANY);
        let request = request.body(Empty::new()).map_err(io::Error::other)?;
        let mut stream = self.take_stream().await?;
        let (response, stays_open) = exchange(&mut stream, request).await.map_err(io::Error::other)?;
        self.stream = stays_open.then_some(stream);
        Ok(response)
    }

    pub(crate) async fn take_stream(&mut self) -> io::Result<Watched> {
        match self.stream.take() {
            Some(stream) => Ok(stream),
            None => (self.reopen)().await,
        }
    }
}

/// The response, and whether the stream can carry another request.
async fn exchange(stream: &mut Watched, request: Request<Empty<Bytes>>) -> hyper::Result<(Response<Vec<u8>>, bool)> {
    // The sender must live until the end, or hyper would shut the stream down.
    let (mut sender, connection) = handshake(TokioIo::new(stream)).await?;
    let mut reading = std::pin::pin!(async {
        let (head, mut incoming) = sender.send_request(request).await?.into_parts();
        let mut body = Vec::new();
        while body.len() < BODY_MAX_BYTES
            && let Some(frame) = incoming.frame().await
        {
            body.extend_from_slice(&frame?.into_data().unwrap_or_default());
        }
        let stays_open = body.len() < BODY_MAX_BYTES && sender.ready().await.is_ok();
        Ok((Response::from_parts(head, body), stays_open))
    });
    tokio::select! {
        result = &mut reading => result,
        ended = connection => match reading.await {
            Ok((response, _)) => Ok((response, false)),
            // A request that was never written does not learn the cause.
            Err(error) if error.is_canceled() => Err(ended.err().unwrap_or(error)),
            Err(error) => Err(error),
        },
    }
}
