//! Placing, reading and cancelling orders. To follow an order, start with `create_delivery` in `routes`:
//!
//! 1. `body` parses it, and `sender` identifies its tenant.
//! 2. `submit` checks it against the city and the `weight` limit, and stores it in the KV with its trace context (`traces`).
//! 3. After the response, `notifications` publishes it for the dispatcher, and `deliveries_index` lists its id.
//!
//! `listing` reads orders, and `visibility` decides who may see them. `cancel` ends an order before its pick-up, through `close`.

mod body;
mod cancel;
pub(crate) mod close;
pub(crate) mod deliveries_index;
pub(crate) mod listing;
pub(crate) mod notifications;
pub(crate) mod routes;
mod sender;
mod submit;
mod traces;
pub(crate) mod visibility;
pub(crate) mod weight;

use std::sync::Arc;

use kv_client::Kv;
use service::metrics::Metrics;
use service::metrics::prometheus_client::metrics::counter::Counter;

use self::deliveries_index::IndexQueue;
use self::listing::Listing;
use self::notifications::NotificationSender;
use self::weight::WeightLimit;
use crate::clock::Clock;
use crate::idempotency::PreSecureEntries;
use crate::kv::known_kind::KnownKind;
use crate::kv::quorum::Quorum;
use crate::stats::Stats;
use crate::zones::Zones;

/// The state of the handlers that place and end orders.
pub(crate) struct Orders {
    pub(crate) kv: Kv,
    pub(crate) clock: Clock,
    pub(crate) zones: Arc<Zones>,
    pub(crate) kind: Arc<KnownKind>,
    pub(crate) listing: Arc<Listing>,
    pub(crate) stats: Arc<Stats>,
    pub(crate) quorum: Quorum,
    pub(crate) pre_secure_entries: PreSecureEntries,
    pub(crate) weight_limit: WeightLimit,
    pub(crate) notifications: NotificationSender,
    pub(crate) index: IndexQueue,
    pub(crate) counters: OrderCounters,
}

impl Orders {
    /// Unix seconds.
    fn now(&self) -> f64 {
        (self.clock)()
    }
}

/// Counters of order outcomes, for `/metrics`.
#[derive(Debug, Clone)]
pub(crate) struct OrderCounters {
    created: Counter,
    repeated: Counter,
    rejected: Counter,
    unavailable: Counter,
    unknown: Counter,
    cancelled: Counter,
    pub(crate) ended: Counter,
}

impl OrderCounters {
    pub(crate) fn new(metrics: &Metrics) -> Self {
        let counter = |name, help| metrics.register(name, help, Counter::default());
        Self {
            created: counter("orders_created", "Orders accepted with 201"),
            repeated: counter("orders_repeated", "Orders with a known idempotency key, which got 200"),
            rejected: counter("orders_refused", "Orders that were malformed, too large or not valid"),
            unavailable: counter("orders_unavailable", "Orders not stored because the KV rejected them"),
            unknown: counter("orders_unknown", "Orders whose write had an unknown outcome"),
            cancelled: counter("orders_cancelled", "Orders cancelled through the API"),
            ended: counter("orders_ended", "Orders that an operator ended after their pick-up"),
        }
    }
}
