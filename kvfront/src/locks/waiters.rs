//! All acquisitions that wait in this kvfront: their limit, their queues, and the subscription that wakes them.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use kv_api::LockAnswer;
use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use register::{HlcTime, Key, RequestId, State};
use service::Shutdown;
use service::metrics::Metrics;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::queue::WaitQueue;
use crate::model::command::KeyCommand;
use crate::model::response::OpError;
use crate::ops::Ops;
use crate::watch::Listener;

/// Acquisitions that wait at a time. Each occupies a connection, and half of those stay free for releases and other requests.
pub(crate) const MAX_LOCK_WAITERS: usize = 4_096;
/// The subscription is kept for at least this long after the last waiter has left.
const LINGER: Duration = Duration::from_secs(10);

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Waiters {
    pub(super) ops: Arc<Ops>,
    pub(super) stop: Shutdown,
    max: usize,
    queues: Mutex<WaitQueues>,
    waiting: Gauge,
    rejected: Counter,
}

#[derive(Debug)]
struct WaitQueues {
    /// Each queue with the number of its waiters.
    by_lock: HashMap<Key, (Arc<WaitQueue>, usize)>,
    waiters: usize,
    last_left: Instant,
    /// The subscription's task runs.
    is_subscribed: bool,
    /// The time from which the subscription reports changes.
    subscribed_at: HlcTime,
}

/// A waiter's entry in its lock's queue. Dropping it leaves the queue.
pub(super) struct QueueEntry {
    pub(super) waiters: Arc<Waiters>,
    pub(super) queue: Arc<WaitQueue>,
    /// True once the subscription has shown that the request changed the lock.
    pub(super) took_effect: watch::Receiver<bool>,
    key: Key,
    request: RequestId,
}

impl Waiters {
    /// At most `max` acquisitions wait at a time. `stop` ends all waits.
    pub(crate) fn new(ops: Arc<Ops>, max: usize, metrics: &Metrics, stop: Shutdown) -> Arc<Self> {
        let queues = WaitQueues {
            by_lock: HashMap::new(),
            waiters: 0,
            last_left: Instant::now(),
            is_subscribed: false,
            subscribed_at: HlcTime::ZERO,
        };
        Arc::new(Self {
            ops,
            stop,
            max,
            queues: Mutex::new(queues),
            waiting: metrics.register("lock_waiters", "Acquisitions that wait for a lock", Gauge::default()),
            rejected: metrics.register(
                "lock_waiters_rejected",
                "Acquisitions that got 503 because too many were waiting",
                Counter::default(),
            ),
        })
    }

    /// Makes a single attempt when too many are waiting, because a free lock needs no queue entry.
    pub(super) async fn without_waiting(&self, command: KeyCommand) -> Result<LockAnswer, OpError> {
        let _slot = self.ops.engine.take_slots(1)?;
        let response = self.ops.engine.run(command).await?.for_lock()?;
        if response.ok {
            return Ok(response);
        }
        self.rejected.inc();
        Err(OpError::Refused(format!(
            "wait_sec: the lock is held, and {} acquisitions are waiting already, which is the limit",
            self.max
        )))
    }

    /// `None` if too many are waiting.
    pub(super) fn enter(self: &Arc<Self>, key: Key, request: RequestId) -> Option<QueueEntry> {
        let mut queues = self.queues.lock();
        if queues.waiters >= self.max {
            return None;
        }
        queues.waiters += 1;
        self.waiting.inc();
        let (queue, waiters) = queues.by_lock.entry(key.clone()).or_insert_with(|| (Arc::new(WaitQueue::new()), 0));
        *waiters += 1;
        let (queue, is_behind_another) = (Arc::clone(queue), *waiters > 1);
        drop(queues);
        // It may never be rejected itself: if the one before it gets the lock, it just waits for the release.
        if is_behind_another {
            self.subscribe();
        }
        let took_effect = queue.history().track(request);
        Some(QueueEntry { waiters: Arc::clone(self), queue, took_effect, key, request })
    }

    /// Starts the subscription unless it runs. An acquisition that is alone and finds its lock free never needs it.
    pub(super) fn subscribe(self: &Arc<Self>) {
        if std::mem::replace(&mut self.queues.lock().is_subscribed, true) {
            return;
        }
        let waiters = Arc::clone(self);
        tokio::spawn(async move {
            let listener: Arc<dyn Listener> = waiters.clone();
            tokio::select! {
                () = waiters.ops.engine.listen_to_locks(listener) => {}
                () = waiters.unsubscribe_when_idle() => {}
                () = waiters.stop.stopped() => {}
            }
        });
    }

    async fn unsubscribe_when_idle(&self) {
        loop {
            sleep(LINGER).await;
            let mut queues = self.queues.lock();
            if queues.waiters == 0 && queues.last_left.elapsed() >= LINGER {
                queues.is_subscribed = false;
                return;
            }
        }
    }

    pub(super) fn subscribed_at(&self) -> HlcTime {
        self.queues.lock().subscribed_at
    }
}

impl Listener for Waiters {
    fn started(&self) {
        self.queues.lock().subscribed_at = self.ops.engine.clocks().tick();
        // A lock may have been released between its rejection and now.
        self.missed();
    }

    fn changed(&self, key: &Key, state: &State) {
        let queue = self.queues.lock().by_lock.get(key).map(|(queue, _)| Arc::clone(queue));
        if let Some(queue) = queue {
            queue.changed(state, self.ops.engine.clocks().now_unix_ms());
        }
    }

    fn missed(&self) {
        for (queue, _) in self.queues.lock().by_lock.values() {
            queue.check_now();
        }
    }
}

impl Drop for QueueEntry {
    fn drop(&mut self) {
        self.queue.history().forget(self.request);
        let mut queues = self.waiters.queues.lock();
        (queues.waiters, queues.last_left) = (queues.waiters - 1, Instant::now());
        self.waiters.waiting.dec();
        if let Some((_, waiters)) = queues.by_lock.get_mut(&self.key) {
            *waiters -= 1;
            if *waiters == 0 {
                queues.by_lock.remove(&self.key);
            }
        }
    }
}
