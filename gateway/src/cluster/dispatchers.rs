//! The dispatchers, from the records that they renew in the KV.

use std::sync::Arc;

use domain::keys::{DISPATCHER_ALIVE, DISPATCHER_PREFIX};
use domain::presence::DispatcherPresence;
use kv_client::Kv;
use schemars::JsonSchema;
use serde::Serialize;
use serde::de::IgnoredAny;
use service::auth::Right;
use service::http::route::{Route, get};
use service::http::{ApiError, Json};

use super::STATUS_INTERVAL;
use crate::clock::Clock;
use crate::kv::coalesce::Coalesced;
use crate::kv::error::api_error;

/// A dispatcher is silent after this many seconds without a renewal: as long as `dispatcher_alive` lasts.
const SILENT_AFTER_SEC: f64 = 3.0;
/// Most records that are read.
const RECORDS_MAX: usize = 1_000;

/// The dispatchers that were seen in the last ten minutes.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "Dispatchers")]
struct DispatcherList {
    /// The gateway's time, Unix seconds.
    now: f64,
    /// Whether any dispatcher runs. Unlike `running`, this depends neither on clocks nor on the dispatcher's version.
    dispatching: bool,
    /// How many of `items` run.
    running: usize,
    /// The running ones first.
    items: Vec<Dispatcher>,
}

/// One dispatcher.
#[derive(Debug, Serialize, JsonSchema)]
struct Dispatcher {
    /// The name of its machine or container.
    host: String,
    /// The address that it listens on.
    address: String,
    state: DispatcherState,
    /// When it started, Unix seconds.
    started_at: f64,
    /// When it was last seen, Unix seconds.
    seen_at: f64,
}

/// Whether a dispatcher runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
enum DispatcherState {
    /// It was seen within three seconds.
    Running,
    /// It has crashed, hangs, or cannot reach the KV.
    Silent,
    /// It has shut down in order.
    Stopped,
}

impl Dispatcher {
    fn new(record: DispatcherPresence, now: f64) -> Self {
        let state = if record.stopped {
            DispatcherState::Stopped
        } else if now - record.seen_at > SILENT_AFTER_SEC {
            DispatcherState::Silent
        } else {
            DispatcherState::Running
        };
        Self {
            host: record.host,
            address: record.address,
            state,
            started_at: record.started_at,
            seen_at: record.seen_at,
        }
    }
}

/// Reads the list for all viewers.
struct Dispatchers {
    kv: Kv,
    clock: Clock,
    list: Coalesced<Arc<DispatcherList>>,
}

/// `GET /cluster/dispatchers`.
pub(super) fn route(kv: Kv, clock: Clock) -> Route<()> {
    let list = Coalesced::new(STATUS_INTERVAL);
    let dispatchers = Arc::new(Dispatchers { kv, clock, list });
    let list = move || async move { dispatchers.list.recent(|| dispatchers.read()).await.map(Json) };
    get("/cluster/dispatchers", Right::View, list)
        .doc("listDispatchers", "List the dispatchers, and when each was last seen")
}

impl Dispatchers {
    async fn read(&self) -> Result<Arc<DispatcherList>, ApiError> {
        // Taken first, so that a slow read makes no dispatcher look silent.
        let now = (self.clock)();
        let (records, alive) = tokio::try_join!(
            self.kv.scan_all(DISPATCHER_PREFIX, RECORDS_MAX),
            self.kv.get::<IgnoredAny>(DISPATCHER_ALIVE),
        )
        .map_err(|error| api_error(&error))?;
        let records = records.into_good();
        let mut items: Vec<_> = records.map(|record| Dispatcher::new(record.value, now)).collect();
        items.sort_by_key(|item| item.state);
        Ok(Arc::new(DispatcherList {
            now,
            dispatching: alive.is_some(),
            running: items.partition_point(|item| item.state == DispatcherState::Running),
            items,
        }))
    }
}
