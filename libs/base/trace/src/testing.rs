//! Helpers for tests that check spans and log lines.

use std::io;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use tracing::Dispatch;
use tracing::subscriber::{DefaultGuard, NoSubscriber};

use crate::{Sink, SpanData};

/// Stores finished spans in the order in which they ended. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Kept(Arc<Mutex<Vec<SpanData>>>);

impl Kept {
    /// The spans so far.
    pub fn lock(&self) -> MutexGuard<'_, Vec<SpanData>> {
        self.0.lock()
    }
}

impl Sink for Kept {
    fn take(&self, span: SpanData) {
        self.lock().push(span);
    }
}

/// The text that a subscriber of `tracing` writes. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Log(Arc<Mutex<Vec<u8>>>);

impl Log {
    /// The text so far.
    #[must_use]
    pub fn text(&self) -> String {
        let written = self.0.lock();
        String::from_utf8_lossy(&written).into_owned()
    }
}

impl io::Write for Log {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut written = self.0.lock();
        written.extend_from_slice(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Keeps a subscriber active on this thread until it is dropped.
#[derive(Debug)]
pub struct Listening {
    _guard: DefaultGuard,
    _second: Dispatch,
}

/// Sends this thread's log events to `subscriber`.
#[must_use = "the subscriber hears nothing once this is dropped"]
pub fn listen(subscriber: impl Into<Dispatch>) -> Listening {
    let guard = tracing::dispatcher::set_default(&subscriber.into());
    // With only one subscriber in the process, `tracing` asks the first thread that reaches a log statement whether it
    // is wanted, and keeps that answer for good. This may be the thread of another test, which has no subscriber. With
    // two subscribers, it asks both.
    let second = Dispatch::new(NoSubscriber::new());
    Listening { _guard: guard, _second: second }
}
