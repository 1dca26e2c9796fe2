//! The state shared by all handlers and background loops.

use std::sync::Arc;

use domain::energy::EnergyModel;
use kv_client::Kv;
use service::metrics::Metrics;
use service::metrics::prometheus_client::metrics::counter::Counter;

use crate::alerts::{Board, Observer, Promises};
use crate::clock::Clock;
use crate::cluster::Dispatchers;
use crate::dashboard::playback::Recording;
use crate::feed::Feed;
use crate::kv::quorum::Quorum;
use crate::orders::idempotency::OpenEntries;
use crate::orders::index::IndexQueue;
use crate::orders::listing::Listing;
use crate::orders::notifications::NotificationSender;
use crate::orders::status::RecentEvents;
use crate::orders::weight::WeightLimit;
use crate::stats::Stats;
use crate::zones::Zones;

/// The gateway's parts. Handlers hold it as an `Arc`.
pub(crate) struct App {
    pub(crate) kv: Kv,
    pub(crate) quorum: Quorum,
    pub(crate) dispatchers: Dispatchers,
    /// The service level objectives in force.
    pub(crate) slo: Arc<slo::Spec>,
    pub(crate) open_entries: OpenEntries,
    pub(crate) weight_limit: WeightLimit,
    pub(crate) clock: Clock,
    pub(crate) zones: Arc<Zones>,
    pub(crate) energy: EnergyModel,
    pub(crate) listing: Listing,
    pub(crate) stats: Arc<Stats>,
    pub(crate) recent: RecentEvents,
    pub(crate) feed: Arc<Feed>,
    pub(crate) observer: Arc<Observer>,
    pub(crate) alerts: Arc<Board>,
    pub(crate) promises: Promises,
    pub(crate) recording: Arc<Recording>,
    pub(crate) notifications: NotificationSender,
    pub(crate) index: IndexQueue,
    pub(crate) counters: OrderCounters,
}

/// Counters of order outcomes, for `/metrics`.
#[derive(Debug, Clone)]
pub(crate) struct OrderCounters {
    pub(crate) created: Counter,
    pub(crate) repeated: Counter,
    pub(crate) refused: Counter,
    pub(crate) unavailable: Counter,
    pub(crate) unknown: Counter,
    pub(crate) cancelled: Counter,
    pub(crate) ended: Counter,
}

impl OrderCounters {
    pub(crate) fn new(metrics: &Metrics) -> Self {
        let counter = |name, help| metrics.register(name, help, Counter::default());
        Self {
            created: counter("orders_created", "Orders accepted with 201"),
            repeated: counter(
                "orders_repeated",
                "Orders with a known idempotency key, answered with 200",
            ),
            refused: counter("orders_refused", "Orders that were malformed, too large or not valid"),
            unavailable: counter("orders_unavailable", "Orders not stored because the KV rejected them"),
            unknown: counter("orders_unknown", "Orders whose write had an unknown outcome"),
            cancelled: counter("orders_cancelled", "Orders cancelled through the API"),
            ended: counter("orders_ended", "Orders that an operator ended after their pick-up"),
        }
    }
}

impl App {
    /// Unix seconds.
    pub(crate) fn now(&self) -> f64 {
        (self.clock)()
    }
}
