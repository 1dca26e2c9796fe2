//! A connection, with or without TLS, whose two directions are used side by side.
//!
//! Both halves are polled by the same task, one after the other, so they need no lock.

use std::cell::RefCell;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use service::tls::Stream;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

#[derive(Debug)]
pub(crate) struct Socket(RefCell<Stream>);

/// Reads from a socket or writes to it.
#[derive(Debug)]
pub(crate) struct Half<'a>(&'a RefCell<Stream>);

impl Socket {
    pub(crate) fn new(stream: Stream) -> Self {
        Self(RefCell::new(stream))
    }

    pub(crate) fn half(&self) -> Half<'_> {
        Half(&self.0)
    }

    pub(crate) fn split(&self) -> (Half<'_>, Half<'_>) {
        (self.half(), self.half())
    }

    pub(crate) fn is_tls(&self) -> bool {
        matches!(*self.0.borrow(), Stream::Tls(_))
    }

    /// Whether nothing was received, not even the end of the stream. Usually needs no system call. If it returns false,
    /// a byte may have been consumed, and the connection must be closed.
    pub(crate) fn is_quiet(&self) -> bool {
        let mut cx = Context::from_waker(Waker::noop());
        Pin::new(&mut self.half()).poll_read(&mut cx, &mut ReadBuf::new(&mut [0])).is_pending()
    }
}

impl AsyncRead for Half<'_> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.0.borrow_mut()).poll_read(cx, buf)
    }
}

impl AsyncWrite for Half<'_> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.0.borrow_mut()).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.0.borrow_mut()).poll_write_vectored(cx, bufs)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.0.borrow_mut()).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.0.borrow_mut()).poll_shutdown(cx)
    }
}
