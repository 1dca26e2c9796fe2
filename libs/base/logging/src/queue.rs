//! A bounded queue in front of an output stream, so that a reader that stalls blocks only the queue's own thread.
//!
//! `tracing-appender` limits lines rather than bytes, and reports a flush that times out with a blocking print.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

/// Log lines beyond this size are dropped.
const MAX_BYTES: usize = 1 << 20;
/// Further room for [`Queue::print`].
const RESERVE_BYTES: usize = 64 << 10;
/// The longest wait for the reader.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// Each `write` queues or drops one line, and never waits.
#[derive(Debug, Default)]
pub struct Queue {
    state: Mutex<State>,
    filled: Condvar,
    emptied: Condvar,
}

#[derive(Debug, Default)]
struct State {
    messages: VecDeque<Vec<u8>>,
    lines: VecDeque<Vec<u8>>,
    /// Includes the line that is being written.
    bytes: usize,
    dropped: u64,
    /// A flush has timed out, and nothing was written since.
    is_stalled: bool,
}

impl Queue {
    /// Starts a thread that writes to `out` until the process ends.
    ///
    /// # Errors
    /// The thread cannot be started.
    pub fn start(out: Box<dyn Write + Send>) -> io::Result<Arc<Self>> {
        let queue = Arc::<Self>::default();
        let (writer, thread) = (Arc::clone(&queue), std::thread::Builder::new().name("log".to_owned()));
        thread.spawn(move || writer.drain(out)).map(|_| queue)
    }

    /// Prints a message, and waits briefly for the reader. It overtakes the log lines of a reader that has fallen behind.
    pub fn print(&self, message: &str) {
        self.wait_until_empty();
        self.push(format!("{message}\n").into(), MAX_BYTES + RESERVE_BYTES, |state| &mut state.messages);
        self.wait_until_empty();
    }

    pub(crate) fn wait_until_empty(&self) {
        let is_busy = |state: &mut State| state.bytes > 0 && !state.is_stalled;
        let mut state = self.state.lock();
        let wait = self.emptied.wait_while_for(&mut state, is_busy, FLUSH_TIMEOUT);
        state.is_stalled |= wait.timed_out();
    }

    /// Lets the next wait take its full time, even if the last one timed out.
    pub(crate) fn forget_stall(&self) {
        self.state.lock().is_stalled = false;
    }

    pub(crate) fn dropped(&self) -> u64 {
        self.state.lock().dropped
    }

    fn push(&self, line: Vec<u8>, max_bytes: usize, lane: fn(&mut State) -> &mut VecDeque<Vec<u8>>) {
        let mut state = self.state.lock();
        if state.bytes + line.len() > max_bytes {
            state.dropped += 1;
            return;
        }
        let was_empty = state.bytes == 0;
        state.bytes += line.len();
        lane(&mut state).push_back(line);
        drop(state);
        if was_empty {
            self.filled.notify_one();
        }
    }

    fn drain(&self, mut out: Box<dyn Write + Send>) {
        let mut reported = 0;
        loop {
            let mut state = self.state.lock();
            let Some(line) = state.messages.pop_front().or_else(|| state.lines.pop_front()) else {
                self.emptied.notify_all();
                self.filled.wait(&mut state);
                continue;
            };
            drop(state);
            let is_written = out.write_all(&line).is_ok();
            let mut state = self.state.lock();
            state.bytes -= line.len();
            state.dropped += u64::from(!is_written);
            state.is_stalled = false;
            if is_written && state.bytes == 0 && state.dropped > reported {
                let lines = state.dropped - std::mem::replace(&mut reported, state.dropped);
                drop(state);
                tracing::warn!(lines, "log lines were dropped, because their reader did not keep up");
            }
        }
    }
}

impl Write for &Queue {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.push(line.to_vec(), MAX_BYTES, |state| &mut state.lines);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader};

    use super::*;

    #[test]
    fn a_full_queue_drops_whole_lines_and_lets_a_message_overtake() {
        const LINES: u64 = 4_000;
        let (reader, writer) = io::pipe().unwrap();
        let (queue, line) = (Queue::start(Box::new(writer)).unwrap(), "x".repeat(1_023));
        for _ in 0..LINES {
            (&*queue).write_all(format!("{line}\n").as_bytes()).unwrap();
        }
        queue.print("fatal");
        assert!(queue.dropped() > 0);
        let kept = usize::try_from(LINES - queue.dropped()).unwrap();
        let read: Vec<_> = BufReader::new(reader).lines().take(kept + 1).map(Result::unwrap).collect();
        assert_eq!(read.iter().filter(|read| **read == line).count(), kept);
        assert!(read[..kept].iter().any(|read| read == "fatal"));
    }
}
