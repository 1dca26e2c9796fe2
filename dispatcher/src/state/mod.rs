//! What all steps of a round share: the dependencies, a disposable copy of the KV, and the reads and writes that keep it current.
//!
//! A step keeps its own timers and caches in its folder under [`crate::steps`].

mod drones;
mod eligibility;
pub(crate) mod invalid;
mod kind;
mod lost_parcels;
pub(crate) mod mirror;
pub(crate) mod orders;
mod progress;
mod stops;
pub(crate) mod timer;
pub(crate) mod watchdog;

use std::collections::BTreeSet;
use std::sync::Arc;

use city_store::Follower;
use domain::delivery::Delivery;
use domain::events::{DeliveryEvent, DeliveryStatusChanged};
use domain::zones::{DEFAULT_GRID_COLS, DEFAULT_GRID_ROWS, ROME, ZonesConfig};
use kv_client::{BatchOp, KvError, OpResult, Versioned};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::sync::mpsc;

use crate::clock::Clock;
use crate::limits::{BATCH_OPS_MAX, ZONES_EVERY_SEC};
use crate::metrics::DispatchMetrics;
use crate::policy::Policy;
use crate::rules::Rules;
use crate::state::kind::KnownKind;
use crate::state::mirror::{Mirror, Stored};
use crate::state::stops::KnownStops;
use crate::state::timer::{LogLimiter, Timer};
use crate::state::watchdog::Watchdog;
use crate::store::{CitySource, Store};
use crate::traces::Traces;

/// The dependencies of an [`Engine`](crate::engine::Engine).
pub struct Parts {
    /// The KV.
    pub store: Arc<dyn Store>,
    /// The time of day.
    pub clock: Arc<dyn Clock>,
    /// The settings that decisions depend on.
    pub rules: Rules,
    /// Chooses drones for orders.
    pub policy: Policy,
    /// Names this dispatcher in its locks.
    pub owner: String,
    /// Where status messages go; when it is full they are dropped and counted.
    pub outbox: mpsc::Sender<DeliveryStatusChanged>,
    /// The metrics.
    pub metrics: DispatchMetrics,
}

/// The dispatcher's view of the city, the fleet and the open orders.
pub(crate) struct State {
    pub(crate) parts: Parts,
    city: Follower,
    zones_due: Timer,
    /// The city with the no-fly zones that are in force.
    pub(crate) zones: Arc<ZonesConfig>,
    pub(crate) kind: KnownKind,
    pub(crate) mirror: Mirror,
    pub(crate) outdated: Outdated,
    pub(crate) watchdog: Watchdog,
    pub(crate) stops: KnownStops,
    /// `AUTO_ASSIGN=0`: an order gets a drone only by request.
    pub(crate) needs_requests: bool,
    pub(crate) log_limiter: LogLimiter,
    pub(crate) traces: Traces,
}

/// What the next round must read again, after a lost race or a failed write.
#[derive(Default)]
pub(crate) struct Outdated {
    pub(crate) orders: BTreeSet<String>,
    /// A large fleet loses a race in most rounds, and cannot afford a scan for each.
    pub(crate) drones: BTreeSet<String>,
    /// When the whole fleet is scanned.
    pub(crate) fleet: Timer,
}

impl State {
    pub(crate) fn new(parts: Parts) -> Self {
        let zones = ZonesConfig::build(ROME, DEFAULT_GRID_ROWS, DEFAULT_GRID_COLS)
            .expect("the default grid is one of the tested ones");
        let city = Follower::new(zones);
        Self {
            parts,
            zones: Arc::clone(&city.snapshot().in_force),
            city,
            kind: KnownKind::default(),
            mirror: Mirror::default(),
            watchdog: Watchdog::default(),
            zones_due: Timer::default(),
            outdated: Outdated::default(),
            stops: KnownStops::default(),
            needs_requests: false,
            log_limiter: LogLimiter::default(),
            traces: Traces::default(),
        }
    }

    pub(crate) fn now(&self) -> f64 {
        self.parts.clock.now_unix_sec()
    }

    /// Reads the city when due. Returns whether it is known; nothing may be decided otherwise.
    pub(crate) async fn refresh_zones(&mut self) -> Result<bool, KvError> {
        if self.zones_due.is_due(self.now(), ZONES_EVERY_SEC) {
            self.read_zones().await?;
        }
        Ok(self.city.snapshot().is_known())
    }

    /// Reads the city now. Returns whether the one that was used so far still counts.
    pub(crate) async fn read_zones(&mut self) -> Result<bool, KvError> {
        let now = self.now();
        self.city.refresh(&CitySource(&*self.parts.store), now).await?;
        self.zones_due.done(now);
        let city = self.city.snapshot();
        if Arc::ptr_eq(&self.zones, &city.in_force) {
            return Ok(city.is_known());
        }
        self.zones = Arc::clone(&city.in_force);
        self.mirror.screen_again();
        Ok(false)
    }

    /// Runs operations on different keys, each on its own, in batches of [`BATCH_OPS_MAX`].
    pub(crate) async fn batch(&self, ops: Vec<BatchOp>) -> Result<Vec<OpResult>, KvError> {
        let mut results = Vec::with_capacity(ops.len());
        let mut ops = ops.into_iter().peekable();
        while ops.peek().is_some() {
            let some: Vec<BatchOp> = ops.by_ref().take(BATCH_OPS_MAX).collect();
            results.extend(self.parts.store.batch(some, false).await?);
        }
        Ok(results)
    }

    pub(crate) fn publish(&self, kind: DeliveryEvent, delivery: &Delivery) {
        self.parts.metrics.transition(kind.name());
        self.traces.log(kind, delivery);
        self.send(DeliveryStatusChanged {
            kind,
            delivery_id: delivery.id.clone(),
            drone_id: delivery.drone_id.clone(),
        });
    }

    /// Queues a status message, without counting it as a transition of this dispatcher.
    pub(crate) fn send(&self, message: DeliveryStatusChanged) {
        if let Err(error) = self.parts.outbox.try_send(message) {
            let message = error.into_inner();
            self.parts.metrics.unpublished.inc();
            tracing::debug!(
                delivery = message.delivery_id,
                event = message.kind.name(),
                "the queue of status messages is full; dropping a message"
            );
        }
    }

    /// Logs a failed KV operation. Only an occasional one is a warning, because an outage fails many at once and every round retries them.
    pub(crate) fn note_failure(&mut self, what: &str, id: &str, error: &KvError) {
        let now = self.now();
        if self.log_limiter.allows(what, now) {
            tracing::warn!(id, %error, "{what}; retrying");
        } else {
            tracing::debug!(id, %error, "{what}");
        }
    }

    fn warn_unreadable(&mut self, key: &str, error: &dyn std::fmt::Display) {
        let now = self.now();
        if self.log_limiter.allows(key, now) {
            tracing::warn!(key, %error, "skipping an unreadable record");
        }
    }
}

/// Parses a value from the KV as a record of type `T`.
pub(crate) fn parse<T: DeserializeOwned>(found: Versioned<Value>) -> Result<Stored<T>, serde_json::Error> {
    let version = found.version;
    serde_json::from_value(found.value).map(|record| Stored { record, version })
}
