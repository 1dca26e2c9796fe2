//! Makes the connections of hyper's pool.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use http::Uri;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::client::legacy::connect::{Connected, Connection, HttpConnector};
use hyper_util::rt::TokioIo;
use tls::{Stream, Tls};
use tokio::time::timeout;
use tower_service::Service;

use crate::Options;
use crate::error::NO_HANDSHAKE;
use crate::watched::Watched;

#[derive(Debug, Clone)]
pub(crate) struct Connector {
    tcp: HttpConnector,
    tls: Tls,
    timeout: Duration,
    is_foreign: bool,
}

impl Connector {
    pub(crate) fn new(tls: Tls, options: &Options) -> Self {
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        // hyper divides this timeout among a name's addresses. It does not cover the DNS lookup.
        tcp.set_connect_timeout(Some(options.connect_timeout));
        Self {
            tcp,
            tls,
            timeout: options.connect_timeout,
            is_foreign: options.is_foreign,
        }
    }

    async fn connect(mut self, uri: Uri) -> io::Result<Socket> {
        let socket = timeout(self.timeout, self.tcp.call(uri.clone())).await?;
        let socket = socket.map_err(io::Error::other)?.into_inner();
        let host = uri.host().unwrap_or_default();
        let stream = match uri.scheme_str() {
            Some("https") => timeout(self.timeout, self.tls.connect(socket, host)).await,
            _ if self.is_foreign => Ok(Ok(Stream::Plain(socket))),
            _ => timeout(self.timeout, self.tls.connect_internal(socket, host)).await,
        };
        let stream = stream.unwrap_or_else(|late| Err(late.into()));
        let stream = stream.map_err(|error| io::Error::other(format!("{NO_HANDSHAKE}: {error}")))?;
        Ok(Socket(TokioIo::new(Watched::new(stream))))
    }
}

impl Service<Uri> for Connector {
    type Response = Socket;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Socket>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        Box::pin(self.clone().connect(uri))
    }
}

/// A stream with the traits that the pool asks for.
pub(crate) struct Socket(TokioIo<Watched>);

impl Connection for Socket {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

impl Read for Socket {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: ReadBufCursor<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buf)
    }
}

impl Write for Socket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}
