//! A node: its store, clock watch, limits and counters.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use access::{Access, KeySource};
use kv_http::{SetAside, SetBack};
use parking_lot::{Mutex, MutexGuard};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use register::duplicates::Deliveries;
use register::identity::ProcessId;
use register::paxos::ballot::SkewError;
use register::repair::refill::messages::Progress;
use register::{Epoch, HlcTime};
use service::clock::WallClock;
use service::metrics::Metrics;

use crate::clock_watch::ClockWatch;
use crate::config::Config;
use crate::storage::{CacheLimits, OpenError, Store, StoreError, StoreMetrics, StoreOptions};

/// The messages with writes whose copies a node counts: more than arrive within a second. An older one counts as a duplicate.
const REMEMBERED_MESSAGES: usize = 16_384;

/// One node. Clones share it.
#[derive(Debug, Clone)]
pub struct Node {
    /// The progress of its refill, with the incarnation and the ring that it belongs to.
    refill: Arc<Mutex<Option<(u64, Epoch, Progress)>>>,
    pub(crate) store: Store,
    pub(crate) process: ProcessId,
    pub(crate) metrics: Metrics,
    pub(crate) clock_watch: Arc<ClockWatch>,
    deliveries: Arc<Mutex<Deliveries>>,
    has_future_deliveries: Arc<AtomicBool>,
    skew_rejections: Counter,
    ring_rejections: Counter,
    max_value_bytes: usize,
    /// None if the scrub is off.
    pub(crate) scrub_pause: Option<Duration>,
    pub(crate) access: Access,
}

impl Node {
    /// Opens the node's database, and rebuilds it if it is damaged. Blocks for as long as the integrity check takes.
    ///
    /// # Errors
    /// [`OpenError`], which names the file and what to do.
    pub(crate) fn open(config: &Config, wall: WallClock) -> Result<Self, OpenError> {
        let access = Access::new("kvstore", &config.door, KeySource::Optional(config.kv_url.as_deref()))?;
        let metrics = Metrics::new("kvstore");
        let options = StoreOptions {
            cache: CacheLimits { items: config.max_cache_items, bytes: config.cache_bytes() },
            max_clock_skew_ms: config.max_clock_skew_ms,
            wall,
            new_incarnation: rand::random(),
            adopt_ring: config.adopt_ring,
            reserve_bytes: config.disk_reserve_bytes,
            metrics: StoreMetrics::new(&metrics),
        };
        // The heap keeps one file open for every few megabytes of records.
        let _most = service::files::raise_limit();
        let store = Store::open_or_rebuild(&config.db_file, &options)?;
        let skew_rejections =
            metrics.register("skew_refusals", "Messages whose clock was too far ahead", Counter::default());
        let ring_rejections = metrics.register(
            "ring_refusals",
            "Messages from another ring (other BACKENDS or RF, or another ring document)",
            Counter::default(),
        );
        let clock_offset_ms = metrics.register(
            "clock_offset_ms",
            "Clock of the last coordinator that sent a request, minus this node's, in milliseconds",
            Gauge::default(),
        );
        Ok(Self {
            deliveries: Arc::new(Mutex::new(Deliveries::new(REMEMBERED_MESSAGES, store.clock().last()))),
            has_future_deliveries: Arc::default(),
            refill: Arc::default(),
            store,
            process: ProcessId(rand::random()),
            metrics,
            clock_watch: Arc::new(ClockWatch::new(config.max_clock_skew_ms, clock_offset_ms)),
            skew_rejections,
            ring_rejections,
            max_value_bytes: config.max_value_bytes,
            scrub_pause: Duration::try_from_secs_f64(config.scrub_every_sec).ok().filter(|pause| !pause.is_zero()),
            access,
        })
    }

    /// The node's store.
    #[must_use]
    pub(crate) fn store(&self) -> &Store {
        &self.store
    }

    /// Replaces the progress of its refill if that is `from`, and returns the progress afterwards.
    pub(crate) fn advance_refill(
        &self,
        incarnation: u64,
        epoch: Epoch,
        from: Option<&Progress>,
        to: Progress,
    ) -> Result<Option<Progress>, StoreError> {
        let mut stored = self.refill.lock();
        if incarnation != self.store.progress().incarnation {
            let reason = "its refill was restarted in the meantime".to_owned();
            return Err(StoreError::Failed { reason });
        }
        stored.take_if(|(of, under, _)| (*of, *under) != (incarnation, epoch));
        if stored.as_ref().map(|(.., progress)| progress) == from {
            *stored = Some((incarnation, epoch, to));
        }
        Ok(stored.clone().map(|(.., progress)| progress))
    }

    pub(crate) fn deliveries(&self) -> MutexGuard<'_, Deliveries> {
        self.deliveries.lock()
    }

    /// Notes that a lost disk may have accepted any message up to this time.
    pub(crate) fn forget_deliveries_up_to(&self, time: HlcTime) {
        let mut deliveries = self.deliveries();
        // Otherwise every message would count as a duplicate until the node's former time.
        if self.has_future_deliveries.swap(false, Ordering::Relaxed) {
            *deliveries = Deliveries::new(REMEMBERED_MESSAGES, self.store.clock().last());
        }
        deliveries.forget_up_to(time);
    }

    /// See [`Store::set_aside`].
    pub(crate) async fn set_aside(&self, request: SetAside) -> Result<bool, StoreError> {
        let is_ahead = self.store.clock().set_back().is_some_and(SetBack::is_lasting);
        self.has_future_deliveries.fetch_or(is_ahead, Ordering::Relaxed);
        self.store.set_aside(request).await
    }

    /// Merges a sender's clock into the node's.
    ///
    /// # Errors
    /// When it is too far ahead. The rejection is counted, because many of them mean that one of the clocks is wrong.
    pub(crate) fn observe(&self, sender: HlcTime) -> Result<(), SkewError> {
        self.store.clock().observe(sender).inspect_err(|_| {
            self.skew_rejections.inc();
        })
    }

    /// Records the clock of the coordinator of this incarnation, whether or not its message is accepted.
    pub(crate) fn record_clock(&self, sender: u64, clock: HlcTime) {
        let now_unix_ms = self.store.clock().now_unix_ms();
        self.clock_watch.record(sender, clock, now_unix_ms, Instant::now());
    }

    /// Counts a message from another ring.
    pub(crate) fn count_ring_rejection(&self) {
        self.ring_rejections.inc();
    }

    /// Largest value accepted, in bytes of JSON text.
    #[must_use]
    pub(crate) fn max_value_bytes(&self) -> usize {
        self.max_value_bytes
    }
}
