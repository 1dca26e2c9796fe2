//! Gives hyper's own refusals the same body as every other error.
//!
//! hyper answers an unreadable head with a status and no body, and offers no hook to change that. So this stream holds
//! back such an answer, and [`RefusalRewriter::explain`] sends a complete one instead. A handler's response can look the same, so
//! it is sent unchanged unless hyper ends the connection with a parse error.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::FutureExt as _;
use http::StatusCode;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};

use super::error::ApiError;

/// After the last answer: how long data from the client is read and dropped.
const LINGER: Duration = Duration::from_secs(2);

/// The first bytes of a client that assumes HTTP/2.
const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0";

/// A connection that holds back hyper's refusals.
#[derive(Debug)]
pub(super) struct RefusalRewriter<S> {
    stream: S,
    /// The status and the bytes that were held back. Nothing is written after them.
    refused: Option<(StatusCode, Vec<u8>)>,
}

impl<S> RefusalRewriter<S> {
    pub(super) fn new(stream: S) -> Self {
        Self { stream, refused: None }
    }

    /// The connection itself, for another protocol.
    pub(super) fn into_inner(self) -> S {
        self.stream
    }

    /// Whether these bytes are a refusal, which is then held back.
    fn keeps(&mut self, written: &[u8]) -> bool {
        // The first digit of the status rules out most answers cheaply.
        if self.refused.is_none() && written.get(9) == Some(&b'4') && written.starts_with(b"HTTP/1.") {
            self.refused = bare_refusal(written).map(|status| (status, written.to_vec()));
        }
        self.refused.is_some()
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> RefusalRewriter<S> {
    /// Tells the client why its connection ended with `error`, if that is useful. `unread`: the part of a request that
    /// hyper had read within `patience`.
    pub(super) async fn explain(&mut self, error: &hyper::Error, unread: &[u8], patience: Duration) {
        if self.refused.is_some() && !error.is_parse() {
            return;
        }
        let (status, detail) = match self.refused.take().map(|(status, _)| status) {
            Some(StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE) => (
                StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE,
                "the request's headers are too large, or more than 100".to_owned(),
            ),
            Some(StatusCode::URI_TOO_LONG) => {
                (StatusCode::URI_TOO_LONG, "the path and query are longer than this server accepts".to_owned())
            }
            Some(status) => (status, format!("the request is malformed: {error}")),
            None if unread.starts_with(HTTP2_PREFACE) => {
                (StatusCode::HTTP_VERSION_NOT_SUPPORTED, "HTTP/2 is not supported; use HTTP/1.1".to_owned())
            }
            None if error.is_timeout() && !unread.is_empty() => {
                (StatusCode::REQUEST_TIMEOUT, format!("incomplete request headers after {patience:?}"))
            }
            None => return,
        };
        let body = ApiError::new(status, detail).body().to_string();
        let answer = format!(
            "HTTP/1.1 {status}\r\ncontent-type: application/json\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}",
            body.len()
        );
        self.send_last(answer.as_bytes()).await;
    }

    async fn send_last(&mut self, response: &[u8]) {
        // The client may have gone.
        let _ = self.stream.write_all(response).await;
        let _ = self.stream.shutdown().await;
    }

    /// Closes the connection after its last answer. If the client still sent something, the kernel would reset the
    /// connection and the client could lose the answer (RFC 9112, section 9.6). So what comes is read and dropped for a
    /// while first, until the client closes its side. With `is_urgent`, as at a stop or after an idle timeout, it does not
    /// wait for a client that sends nothing.
    pub(super) async fn close(mut self, is_urgent: bool) {
        if let Some((_, response)) = self.refused.take() {
            self.send_last(&response).await;
        }
        let unread = self.stream.read(&mut [0]).now_or_never();
        if matches!(unread, Some(Ok(1..))) || (unread.is_none() && !is_urgent) {
            let mut nowhere = tokio::io::sink();
            let _ = tokio::time::timeout(LINGER, tokio::io::copy(&mut self.stream, &mut nowhere)).await;
        }
    }
}

/// The status, if these bytes may be a refusal by hyper: a last head without a body, with one of its three statuses.
fn bare_refusal(written: &[u8]) -> Option<StatusCode> {
    let head = std::str::from_utf8(written).ok()?.strip_suffix("\r\n\r\n")?;
    let status = head.get(9..12).and_then(|status| status.parse::<StatusCode>().ok())?;
    let is_bare = matches!(status.as_u16(), 400 | 414 | 431)
        && !head.contains("\r\n\r\n")
        && head.lines().any(|line| line.eq_ignore_ascii_case("content-length: 0"))
        && head.lines().any(|line| line.eq_ignore_ascii_case("connection: close"));
    is_bare.then_some(status)
}

impl<S: AsyncRead + Unpin> AsyncRead for RefusalRewriter<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for RefusalRewriter<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        if self.keeps(buf) {
            return Poll::Ready(Ok(buf.len()));
        }
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if let [only] = bufs
            && self.keeps(only)
        {
            return Poll::Ready(Ok(only.len()));
        }
        Pin::new(&mut self.stream).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.refused.is_some() {
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
