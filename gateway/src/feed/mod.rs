//! `GET /events`: changes of drones and deliveries, for any number of viewers.
//!
//! Each gateway has one mirror, which follows the KV's change feed ([`follow`]). At a fixed interval the
//! changes become a *frame*: the text of its events, made once and shared by all viewers. A ring keeps the
//! newest frames, and a viewer is only a position in it. So a viewer costs no more than its connection. When
//! it reconnects with the id of the last event it saw, it gets the frames that it missed.
//!
//! A viewer that is too slow, or was disconnected for too long, gets a snapshot instead of the missed frames. It
//! misses intermediate states, but always gets the current one. A viewer that reads nothing at all is
//! disconnected by the server's write timeout.

mod follow;
mod frame;
mod latency;
mod lower_bound;
mod mirror;
mod ring;
mod sample;
mod viewer;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use kv_client::Change;
use parking_lot::Mutex;
use serde_json::{Map, Value};
use service::metrics::Metrics;
use service::metrics::prometheus_client::metrics::counter::Counter;
use service::metrics::prometheus_client::metrics::gauge::Gauge;
use service::{Heartbeat, Shutdown};
use tokio::sync::watch;

use crate::clock::{Clock, aligned};

pub(crate) use follow::{follow_cluster, follow_deliveries, follow_drones};
pub(crate) use latency::LatencySummary;
pub(crate) use viewer::route;

use mirror::{ClusterState, Mirror, Record};
use ring::Ring;

/// How many frames a connected viewer may be behind before it gets a snapshot instead.
const LAG_MAX_FRAMES: u64 = 50;
/// Value of [`Feed::head`] when the gateway stops and no more frames come.
const CLOSED: u64 = u64::MAX;

/// The mirror, the newest frames, and the number of viewers.
#[derive(Debug)]
pub(crate) struct Feed {
    inner: Mutex<Inner>,
    /// Number of the newest frame, or [`CLOSED`]; wakes viewers.
    head: watch::Sender<u64>,
    viewers_max: usize,
    metrics: FeedMetrics,
}

#[derive(Debug)]
struct Inner {
    mirror: Mirror,
    ring: Ring,
    /// The newest position that any viewer was given. Once the ring has lost it, no viewer can use the ring's frames.
    served: u64,
}

#[derive(Debug)]
struct FeedMetrics {
    viewers: Gauge,
    rejected: Counter,
    snapshots: Counter,
    lagged: Counter,
}

/// The next frames for a viewer, and its position after them.
#[derive(Debug)]
struct Batch {
    frames: Vec<Bytes>,
    at: u64,
}

impl Feed {
    /// An empty feed. [`Feed::latencies`] covers the last `window`.
    pub(crate) fn new(viewers_max: usize, window: Duration, metrics: &Metrics) -> Self {
        Self {
            inner: Mutex::new(Inner { mirror: Mirror::new(window), ring: Ring::new(rand::random()), served: 0 }),
            head: watch::Sender::new(0),
            viewers_max,
            metrics: FeedMetrics::new(metrics),
        }
    }

    /// How long deliveries took to be assigned, picked up and delivered within the window up to `now` (Unix
    /// seconds). `km_per_min` is a medium drone's speed, in kilometres per minute of clock time.
    pub(crate) fn latencies(&self, now: f64, km_per_min: f64) -> LatencySummary {
        self.inner.lock().mirror.latencies(now, km_per_min)
    }

    /// Calls `read` with the records of all drones. `None` until they have been read from the KV.
    pub(crate) fn with_drones<T>(&self, read: impl FnOnce(&[&Map<String, Value>]) -> T) -> Option<T> {
        let inner = self.inner.lock();
        inner.mirror.is_loaded().then(|| read(&inner.mirror.drones()))
    }

    /// The orders of a snapshot, as far as the objectives need them.
    pub(crate) fn orders(&self) -> Vec<slo::Order> {
        let records: Vec<Record> = self.inner.lock().mirror.deliveries().into_iter().cloned().collect();
        records.iter().filter_map(Record::part).collect()
    }

    fn change_drone(&self, change: &Change, zoned: impl FnOnce(Map<String, Value>) -> Map<String, Value>) {
        let record = change.value.as_deref().map(|raw| serde_json::from_str(raw.get()));
        let record = match record.transpose() {
            Ok(record) => record.map(zoned),
            Err(error) => return tracing::debug!(key = change.key, %error, "a drone's record cannot be read"),
        };
        if let Some(id) = domain::keys::drone_id(&change.key) {
            self.inner.lock().mirror.put_drone(id, &change.version, record);
        }
    }

    fn change_delivery(&self, change: Change) {
        if let Some(id) = domain::keys::delivery_id(&change.key) {
            self.inner.lock().mirror.put_delivery(id, &change.version, change.value.map(Record::new));
        }
    }

    fn change_cluster(&self, state: ClusterState) {
        self.inner.lock().mirror.put_cluster(state);
    }

    fn has_viewers(&self) -> bool {
        self.metrics.viewers.get() > 0
    }

    /// Replaces the mirror's content: `load` fills it. Viewers that saw the old content get a snapshot.
    fn reload(&self, load: impl FnOnce(&mut Mirror)) {
        let mut inner = self.inner.lock();
        let was_loaded = inner.mirror.is_loaded();
        load(&mut inner.mirror);
        if was_loaded {
            inner.ring.invalidate();
            // Wakes the viewers. They find that their position is gone, and get a snapshot.
            inner.ring.push(frame::KEEP_ALIVE);
            self.head.send_replace(inner.ring.head());
        }
    }

    /// Makes a frame of the changes since the last one. Without changes it makes an empty one if
    /// `keep_alive` is set. Returns whether there is a new frame.
    fn flush(&self, now: f64, keep_alive: bool) -> bool {
        let mut inner = self.inner.lock();
        let inner = &mut *inner;
        if !inner.mirror.is_loaded() {
            return false;
        }
        inner.mirror.trim_latencies(now);
        let changes = inner.mirror.take_changes();
        let number = inner.ring.next();
        let (before, id) = (inner.ring.id(inner.ring.head()), inner.ring.id(number));
        let frame = match frame::changes(&changes, now, &before, &id) {
            Some(frame) => frame,
            None if keep_alive => frame::KEEP_ALIVE,
            None => return false,
        };
        inner.ring.push(frame);
        inner.ring.clear_unless_complete_after(inner.served);
        self.head.send_replace(number);
        true
    }

    /// The frames after the event with the id `after`, or a snapshot. `None` until drones and deliveries have
    /// been read.
    fn begin(&self, after: Option<&str>, now: f64) -> Option<Batch> {
        let mut inner = self.inner.lock();
        if !inner.mirror.is_loaded() {
            return None;
        }
        inner.served = inner.ring.head();
        let position = after.and_then(|id| inner.ring.position_of(id));
        let missed = position.and_then(|position| inner.ring.after(position));
        Some(match missed {
            Some(frames) => Batch { frames, at: inner.ring.head() },
            None => self.snapshot(&mut inner, now),
        })
    }

    /// The frames after number `position`, or a snapshot when that is too far behind.
    fn next(&self, position: u64, now: f64) -> Batch {
        let mut inner = self.inner.lock();
        let at = inner.ring.head();
        inner.served = at;
        if at.saturating_sub(position) <= LAG_MAX_FRAMES
            && let Some(frames) = inner.ring.after(position)
        {
            return Batch { frames, at };
        }
        self.metrics.lagged.inc();
        self.snapshot(&mut inner, now)
    }

    /// Returns a snapshot, made once for all viewers that need one before the next frame.
    fn snapshot(&self, inner: &mut Inner, now: f64) -> Batch {
        self.metrics.snapshots.inc();
        let at = inner.ring.head();
        let id = inner.ring.id(at);
        let mirror = &inner.mirror;
        let text = inner.ring.snapshot(|| frame::snapshot(mirror, now, &id));
        Batch { frames: vec![text], at }
    }
}

impl FeedMetrics {
    fn new(metrics: &Metrics) -> Self {
        let counter = |name, help| metrics.register(name, help, Counter::default());
        Self {
            viewers: metrics.register("event_viewers", "Clients of GET /events", Gauge::default()),
            rejected: counter("event_viewers_refused", "Clients of GET /events rejected by the limit"),
            snapshots: counter("event_snapshots", "Snapshots sent to clients of GET /events"),
            lagged: counter(
                "event_viewers_overtaken",
                "Clients of GET /events that fell behind or were reset, and got a snapshot instead of the missed events",
            ),
        }
    }
}

/// When frames are made.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FrameTimes {
    /// Time between frames.
    pub(crate) interval: Duration,
    /// After this time without changes, an empty frame is sent.
    pub(crate) keep_alive: Duration,
}

/// Makes frames until `shutdown`.
pub(crate) async fn make_frames(feed: Arc<Feed>, clock: Clock, times: FrameTimes, beat: Heartbeat, shutdown: Shutdown) {
    let mut last = tokio::time::Instant::now();
    while shutdown.sleep(aligned(times.interval)).await {
        if feed.flush(clock(), last.elapsed() >= times.keep_alive) {
            last = tokio::time::Instant::now();
        }
        beat.ok();
    }
    feed.head.send_replace(CLOSED);
}

#[cfg(test)]
mod tests;
