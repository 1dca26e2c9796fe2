//! Read buffers.
//!
//! A buffer holds memory only while it holds bytes or is being read into, so an idle connection costs none. Released
//! memory is reused, the most recent first, because it is still in the processor's cache.

use std::cell::RefCell;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, ReadBuf};

use crate::limits::{BUFFER_BYTES, BUFFERS_KEPT};

/// The unused buffers of one worker.
#[derive(Debug, Default)]
pub(crate) struct BufferPool(RefCell<Vec<Box<[u8]>>>);

impl BufferPool {
    fn take(&self) -> Box<[u8]> {
        let kept = self.0.borrow_mut().pop();
        kept.unwrap_or_else(|| vec![0; BUFFER_BYTES].into_boxed_slice())
    }

    fn put(&self, bytes: Box<[u8]>) {
        let mut kept = self.0.borrow_mut();
        if kept.len() < BUFFERS_KEPT {
            kept.push(bytes);
        }
    }
}

/// Bytes that were read and not yet used, at most [`BUFFER_BYTES`].
#[derive(Debug)]
pub(crate) struct Buffer {
    pool: Rc<BufferPool>,
    /// Empty while the buffer holds no bytes.
    bytes: Box<[u8]>,
    start: usize,
    end: usize,
}

impl Buffer {
    pub(crate) fn new(pool: &Rc<BufferPool>) -> Self {
        Self { pool: Rc::clone(pool), bytes: Box::default(), start: 0, end: 0 }
    }

    pub(crate) fn data(&self) -> &[u8] {
        &self.bytes[self.start..self.end]
    }

    pub(crate) fn len(&self) -> usize {
        self.end - self.start
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.start == self.end
    }

    pub(crate) fn is_full(&self) -> bool {
        self.len() == BUFFER_BYTES
    }

    /// Removes the first bytes, which have been used.
    pub(crate) fn consume(&mut self, bytes: usize) {
        self.start = (self.start + bytes).min(self.end);
        if self.is_empty() {
            self.release();
        }
    }

    /// Reads available bytes and appends them. Returns 0 at the end of the stream. Must not be called when the buffer
    /// is full.
    pub(crate) fn poll_fill(
        &mut self,
        from: &mut (impl AsyncRead + Unpin),
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        if self.bytes.is_empty() {
            self.bytes = self.pool.take();
        } else if self.end == self.bytes.len() {
            self.bytes.copy_within(self.start..self.end, 0);
            self.end -= self.start;
            self.start = 0;
        }
        let mut unfilled = ReadBuf::new(&mut self.bytes[self.end..]);
        let polled = Pin::new(from).poll_read(cx, &mut unfilled);
        let read = unfilled.filled().len();
        self.end += read;
        if self.is_empty() {
            self.release();
        }
        polled.map_ok(|()| read)
    }

    fn release(&mut self) {
        self.start = 0;
        self.end = 0;
        if !self.bytes.is_empty() {
            self.pool.put(std::mem::take(&mut self.bytes));
        }
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        self.release();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fill(buffer: &mut Buffer, mut from: &[u8]) -> usize {
        let mut cx = Context::from_waker(std::task::Waker::noop());
        let Poll::Ready(read) = buffer.poll_fill(&mut from, &mut cx) else { panic!("a slice is always ready") };
        read.unwrap()
    }

    #[test]
    fn an_empty_buffer_returns_its_memory_to_the_pool() {
        let pool = Rc::new(BufferPool::default());
        let mut buffer = Buffer::new(&pool);
        assert_eq!(fill(&mut buffer, b""), 0);
        assert!(buffer.bytes.is_empty(), "the end of a stream needs no memory");
        assert_eq!(fill(&mut buffer, b"order"), 5);
        buffer.consume(2);
        assert_eq!(buffer.data(), b"der");
        let at = buffer.bytes.as_ptr();
        buffer.consume(3);
        assert!(buffer.bytes.is_empty());
        let mut other = Buffer::new(&pool);
        fill(&mut other, b"x");
        assert_eq!(other.bytes.as_ptr(), at);
        drop(other);
        assert_eq!(pool.0.borrow().len(), 1);
    }

    #[test]
    fn a_buffer_is_compacted_when_it_reaches_its_end() {
        let pool = Rc::new(BufferPool::default());
        let mut buffer = Buffer::new(&pool);
        assert_eq!(fill(&mut buffer, &vec![b'a'; BUFFER_BYTES * 2]), BUFFER_BYTES);
        assert!(buffer.is_full());
        buffer.consume(BUFFER_BYTES - 2);
        assert_eq!(fill(&mut buffer, b"bcd"), 3);
        assert_eq!(buffer.data(), b"aabcd");
    }
}
