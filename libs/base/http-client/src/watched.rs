//! Recognises a server that rejects a connection for the lack of TLS or of a certificate.
//!
//! Both show only in the first bytes after the request was written: a TLS server responds to plain HTTP with an alert, and with
//! TLS 1.3 it checks a client's certificate after the client's handshake has ended.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tls::Stream;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The first bytes of a TLS alert: the record's type, and the protocol's major version.
const ALERT: [u8; 2] = [21, 3];

/// The server has closed the connection without reading a request.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TlsRejection {
    #[error("the server needs TLS and a client certificate; set TLS_CERT, TLS_KEY and TLS_CA")]
    Plain,
    #[error("{0}; check TLS_CERT, TLS_KEY and TLS_CA")]
    Certificate(io::Error),
}

/// A stream that fails with [`TlsRejection`] if that is the first thing that the server has sent.
pub(crate) struct Watched {
    stream: Stream,
    is_watching: bool,
}

impl Watched {
    pub(crate) fn new(stream: Stream, is_watching: bool) -> Self {
        Self { stream, is_watching }
    }

    /// rustls may report the server's alert on a write as well as on a read.
    fn explain(&self, error: io::Error) -> io::Error {
        // This is the kind of rustls's errors.
        if self.is_watching && error.kind() == io::ErrorKind::InvalidData {
            return io::Error::other(TlsRejection::Certificate(error));
        }
        error
    }
}

impl AsyncRead for Watched {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let start = buf.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(cx, buf)).map_err(|error| self.explain(error))?;
        if std::mem::take(&mut self.is_watching) && buf.filled()[start..].starts_with(&ALERT) {
            return Poll::Ready(Err(io::Error::other(TlsRejection::Plain)));
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Watched {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf).map_err(|error| self.explain(error))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx).map_err(|error| self.explain(error))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
