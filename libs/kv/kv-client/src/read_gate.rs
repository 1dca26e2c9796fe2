//! Lets a polling loop skip the reads that would find nothing new.
//!
//! The loop keeps its interval, and with it all its deadlines. It takes no value from the watch, so a watch that lags or hangs can only
//! delay a read, by at most [`READ_EVERY`].

use std::time::Duration;

use tokio::sync::mpsc::{self, error::TryRecvError};
use tokio::time::Instant;

use crate::{Change, Kv, KvError, Watch, WatchEvent};

/// A read is due this long after the last one, whatever the watch reports.
const READ_EVERY: Duration = Duration::from_secs(5);
/// Maximum events between two iterations of the loop. A busier prefix is read in each iteration, so its watch would only add load.
const EVENTS_MAX: usize = 64;
/// How long a suspended gate has no watch.
const SUSPEND_FOR: Duration = Duration::from_secs(10);

type Events = mpsc::Receiver<Result<WatchEvent, KvError>>;

/// Tells a polling loop whether it has to read the keys of a prefix again.
///
/// A read is due after a change or a gap, after 5 s, and always while the gate has no working watch. The default gate never has one.
#[derive(Debug, Default)]
pub struct ReadGate {
    kv: Option<Kv>,
    prefix: String,
    /// Dropping it closes the watch.
    events: Option<Events>,
    /// The watch has sent its first event, so it reports all later changes.
    is_watching: bool,
    /// The time of the last read, unless that may be outdated.
    read_at: Option<Instant>,
    suspended_at: Option<Instant>,
    /// A failure of the watch has been logged, and it has not worked since.
    is_failing: bool,
}

impl Kv {
    /// A gate for the keys that start with `prefix`. It connects at the first call of [`ReadGate::is_due`].
    #[must_use]
    pub fn read_gate(&self, prefix: &str) -> ReadGate {
        ReadGate { kv: Some(self.clone()), prefix: prefix.to_owned(), ..ReadGate::default() }
    }
}

impl ReadGate {
    /// Whether the keys have to be read. It stays true until [`Self::done`].
    ///
    /// # Panics
    /// Outside a Tokio runtime, unless this is the default gate.
    pub fn is_due(&mut self) -> bool {
        self.is_due_for(|_| true)
    }

    /// Like [`Self::is_due`], but a change counts only if it `is_relevant`. So a loop can ignore its own writes.
    pub fn is_due_for(&mut self, is_relevant: impl Fn(&Change) -> bool) -> bool {
        if self.events.is_none() && self.suspended_at.is_none_or(|at| at.elapsed() >= SUSPEND_FOR) {
            self.events = self.kv.as_ref().map(|kv| forward(kv.watch(&self.prefix)));
        }
        for _ in 0..=EVENTS_MAX {
            match self.events.as_mut().map(Events::try_recv) {
                None | Some(Err(TryRecvError::Empty)) => break,
                Some(Ok(Ok(WatchEvent::Alive))) if self.is_watching => {}
                Some(Ok(Ok(WatchEvent::Change(change)))) if self.is_watching && !is_relevant(&change) => {}
                Some(Ok(Ok(_))) => (self.is_watching, self.is_failing, self.read_at) = (true, false, None),
                Some(Ok(Err(error))) => {
                    if !std::mem::replace(&mut self.is_failing, true) {
                        tracing::info!(prefix = self.prefix, %error, "cannot watch the prefix; polling it instead");
                    }
                    self.suspend();
                }
                Some(Err(TryRecvError::Disconnected)) => self.suspend(),
            }
        }
        self.read_at.is_none_or(|at| at.elapsed() >= READ_EVERY)
    }

    /// Records a successful read that began after the last call of [`Self::is_due`]. Changes during that read make the next one due.
    pub fn done(&mut self) {
        self.read_at = self.is_watching.then(Instant::now);
    }

    /// Closes the watch for 10 s, in which every read is due. Call it when the KV has failed, because a watch does not show an outage.
    pub fn suspend(&mut self) {
        (self.events, self.is_watching, self.read_at) = (None, false, None);
        self.suspended_at = Some(Instant::now());
    }
}

/// Runs `watch` in a task, until the receiver is dropped or has no room.
fn forward(mut watch: Watch) -> Events {
    let (sender, events) = mpsc::channel(EVENTS_MAX);
    tokio::spawn(async move {
        tokio::select! {
            () = sender.closed() => {}
            () = async { while sender.try_send(watch.next().await).is_ok() {} } => {}
        }
    });
    events
}

#[cfg(test)]
mod tests {
    use test_support::until;
    use tokio::time::advance;

    use super::*;
    use crate::Version;
    use crate::testing::FakeKv;

    /// A gate, and the means to send it events.
    fn scripted() -> (ReadGate, impl Fn(Result<WatchEvent, KvError>)) {
        let (sender, events) = mpsc::channel(EVENTS_MAX);
        let gate = ReadGate { events: Some(events), ..ReadGate::default() };
        (gate, move |event| sender.try_send(event).unwrap())
    }

    fn change(key: &str) -> WatchEvent {
        WatchEvent::Change(Change { key: key.to_owned(), value: None, version: Version("1".to_owned()) })
    }

    /// The number of reads in three iterations of a loop.
    fn reads(gate: &mut ReadGate) -> usize {
        let mut reads = 0;
        for _ in 0..3 {
            if gate.is_due_for(|change| change.key != "own") {
                reads += 1;
                gate.done();
            }
        }
        reads
    }

    #[tokio::test(start_paused = true)]
    async fn a_loop_reads_once_for_each_reason_and_always_without_a_watch() {
        let (mut gate, send) = scripted();
        assert_eq!(reads(&mut gate), 3, "the watch has not begun");
        let gap = WatchEvent::Gap { reason: String::new() };
        for (event, expected) in
            [(WatchEvent::Alive, 1), (WatchEvent::Alive, 0), (change("other"), 1), (change("own"), 0), (gap, 1)]
        {
            send(Ok(event.clone()));
            assert_eq!(reads(&mut gate), expected, "{event:?}");
        }
        advance(READ_EVERY).await;
        assert_eq!(reads(&mut gate), 1, "the watch may hang");
        send(Err(KvError::invalid("no such route")));
        assert_eq!(reads(&mut gate), 3);
    }

    #[tokio::test(start_paused = true)]
    async fn a_read_that_fails_or_overlaps_a_change_is_repeated() {
        let (mut gate, send) = scripted();
        send(Ok(WatchEvent::Alive));
        assert!(gate.is_due());
        assert!(gate.is_due(), "the first read has failed");
        send(Ok(change("other")));
        gate.done();
        assert_eq!(reads(&mut gate), 1);
    }

    #[tokio::test]
    async fn a_busy_prefix_is_polled_and_later_watched_again() {
        let fake = FakeKv::start().await;
        let mut gate = fake.client().read_gate("own");
        until("the loop rests", async || reads(&mut gate) == 0).await;
        for number in 0..=EVENTS_MAX {
            fake.set("own", &number);
        }
        until("the watch ends", async || gate.events.as_ref().unwrap().is_closed()).await;
        tokio::time::pause();
        assert_eq!(reads(&mut gate), 3);
        assert!(gate.events.is_none());
        advance(SUSPEND_FOR).await;
        tokio::time::resume();
        until("the loop rests again", async || reads(&mut gate) == 0).await;
    }
}
