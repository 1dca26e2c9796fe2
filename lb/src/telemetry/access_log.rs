//! The access log: one line per request, written when the response has ended.
//!
//! Guarantees: a request never waits for the log. It appends its line to a queue of [`ACCESS_QUEUE_MAX_BYTES`]. A
//! separate thread writes the queued lines together, at most [`ACCESS_LINGER`] after the first one. If the reader of
//! the log is too slow, lines are dropped and counted. Whatever a client sends, its request stays one line of printable
//! ASCII.

use std::io::{self, Write};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use prometheus_client::metrics::counter::Counter;

use crate::config::AccessFormat;
use crate::limits::{ACCESS_FLUSH_TIMEOUT, ACCESS_LINGER, ACCESS_QUEUE_MAX_BYTES};
use crate::telemetry::access_entry::{Entry, ResponseEnd};
use crate::telemetry::access_format::format;

/// The handle for requests. Clones share the queue.
#[derive(Debug, Clone)]
pub(crate) struct AccessLog {
    format: AccessFormat,
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    queue: Mutex<Queue>,
    /// Wakes the writer when there are lines to write or the log closes.
    wake: Condvar,
    /// Signals that the writer has ended.
    ended: Condvar,
    dropped: Counter,
}

#[derive(Debug, Default)]
struct Queue {
    text: Vec<u8>,
    closing: bool,
    writer_ended: bool,
}

impl AccessLog {
    /// Starts the writer thread, unless the access log is off.
    ///
    /// # Errors
    /// If the thread cannot be started.
    pub(crate) fn start(format: AccessFormat, out: Box<dyn Write + Send>, dropped: Counter) -> io::Result<Self> {
        let log = Self {
            format,
            shared: Arc::new(Shared { queue: Mutex::default(), wake: Condvar::new(), ended: Condvar::new(), dropped }),
        };
        if format == AccessFormat::Off {
            log.shared.queue.lock().writer_ended = true;
        } else {
            let shared = Arc::clone(&log.shared);
            std::thread::Builder::new().name("access-log".to_owned()).spawn(move || shared.write_until_closed(out))?;
        }
        Ok(log)
    }

    /// Logs a response that has ended. The line is formatted in `scratch` first, so that the queue is locked only
    /// briefly.
    pub(crate) fn write(&self, entry: &Entry, now: Instant, scratch: &mut Vec<u8>) {
        if self.format == AccessFormat::Off {
            return;
        }
        // The text format has no date, so it does not need the clock.
        let at = match self.format {
            AccessFormat::Text | AccessFormat::Off => Duration::ZERO,
            AccessFormat::Json | AccessFormat::Combined => service::clock::since_epoch(),
        };
        let took = now.saturating_duration_since(entry.started);
        scratch.clear();
        format(scratch, self.format, entry, ResponseEnd { took, at });
        scratch.push(b'\n');
        let mut queue = self.shared.queue.lock();
        if queue.writer_ended || queue.text.len() + scratch.len() > ACCESS_QUEUE_MAX_BYTES {
            drop(queue);
            self.shared.dropped.inc();
            return;
        }
        let first = queue.text.is_empty();
        queue.text.extend_from_slice(scratch);
        drop(queue);
        if first {
            // The writer sleeps only while the queue is empty, so only the first line costs a system call.
            self.shared.wake.notify_one();
        }
    }

    /// Writes the remaining lines and ends the writer. Blocks, but gives up after [`ACCESS_FLUSH_TIMEOUT`] if nobody
    /// reads.
    pub(crate) fn close(&self) {
        let mut queue = self.shared.queue.lock();
        queue.closing = true;
        self.shared.wake.notify_one();
        self.shared.ended.wait_while_for(&mut queue, |queue| !queue.writer_ended, ACCESS_FLUSH_TIMEOUT);
    }
}

impl Shared {
    fn write_until_closed(&self, mut out: Box<dyn Write + Send>) {
        let mut text = Vec::new();
        let mut broken = false;
        loop {
            let closing = self.next_batch(&mut text);
            if !broken && let Err(error) = out.write_all(&text).and_then(|()| out.flush()) {
                tracing::warn!(%error, "the access log cannot be written any more");
                broken = true;
            }
            text.clear();
            if closing {
                break;
            }
        }
        self.queue.lock().writer_ended = true;
        self.ended.notify_all();
    }

    /// Waits for lines, then a moment longer so that more can arrive, and takes them all. Returns true when no more
    /// will come.
    fn next_batch(&self, text: &mut Vec<u8>) -> bool {
        let mut queue = self.queue.lock();
        self.wake.wait_while(&mut queue, |queue| queue.text.is_empty() && !queue.closing);
        if !queue.closing {
            self.wake.wait_while_for(&mut queue, |queue| !queue.closing, ACCESS_LINGER);
        }
        std::mem::swap(text, &mut queue.text);
        queue.closing
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;
    use std::sync::mpsc;
    use std::time::Duration;

    use super::*;

    fn entry(path: &str) -> Entry {
        let mut entry = Entry::new(IpAddr::from([192, 0, 2, 1]));
        entry.method.extend_from_slice(b"GET");
        entry.path.extend_from_slice(path.as_bytes());
        entry.status = 200;
        entry
    }

    /// Hands every write to the test, and blocks until the test takes it.
    struct Slow(mpsc::SyncSender<Vec<u8>>);

    impl Write for Slow {
        fn write(&mut self, text: &[u8]) -> io::Result<usize> {
            self.0.send(text.to_vec()).map_err(io::Error::other)?;
            Ok(text.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_reader_that_stalls_costs_lines_but_never_blocks() {
        let dropped = Counter::default();
        let (sender, receiver) = mpsc::sync_channel(0);
        let log = AccessLog::start(AccessFormat::Text, Box::new(Slow(sender)), dropped.clone()).unwrap();
        let (entry, mut scratch) = (entry(&"/x".repeat(500)), Vec::new());
        let fit = ACCESS_QUEUE_MAX_BYTES / 1000;
        let total = fit * 3;
        for _ in 0..total {
            log.write(&entry, entry.started, &mut scratch);
        }
        let lost = usize::try_from(dropped.get()).unwrap();
        assert!(lost >= fit / 2, "the queue is bounded: {lost} dropped");
        let closing = log.clone();
        let closer = std::thread::spawn(move || closing.close());
        let mut lines = 0;
        while let Ok(text) = receiver.recv_timeout(Duration::from_secs(5)) {
            lines += text.iter().filter(|byte| **byte == b'\n').count();
            if lines + lost == total {
                break;
            }
        }
        assert_eq!(lines + lost, total, "every line is written or counted as dropped");
        closer.join().unwrap();
        log.write(&entry, entry.started, &mut scratch);
        assert_eq!(usize::try_from(dropped.get()).unwrap(), lost + 1);
    }

    #[test]
    fn off_starts_nothing_and_closes_at_once() {
        let log = AccessLog::start(AccessFormat::Off, Box::new(io::sink()), Counter::default()).unwrap();
        let started = Instant::now();
        log.close();
        assert!(started.elapsed() < ACCESS_FLUSH_TIMEOUT);
    }
}
