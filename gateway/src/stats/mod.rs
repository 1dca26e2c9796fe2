//! Counts of deliveries by status, without reading all records each time.
//!
//! A gateway keeps the statuses of the newest and of all open deliveries in memory. Older deliveries that
//! have ended are kept as sums ([`parts`]). The KV's change feed reports every write and deletion of a
//! record, so the counts do not depend on clocks. Records are read again when the feed may have missed
//! changes. [`tally`] describes the counting, and the checkpoint in the KV for the next start.
//!
//! The cost depends on the number of open orders and on the rate of changes, not on the total number of
//! deliveries.

mod parts;
mod tally;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use domain::delivery::DeliveryStatus;
use domain::keys;
use kv_client::{Change, Kv};
use parking_lot::Mutex;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use service::http::ApiError;
use service::{Heartbeat, Shutdown};

use crate::clock::Clock;
use crate::kv::coalesce::Coalesced;
use crate::kv::error::api_error;
use tally::{Freshness, Tally};

/// Refreshes start at least this far apart.
const REFRESH_INTERVAL: Duration = Duration::from_millis(250);
/// How often the counts are refreshed without viewers, so that the next viewer does not have to wait.
const IDLE_REFRESH: Duration = Duration::from_secs(10);
/// Most changes kept until the next refresh. With more, everything is read again.
const CHANGES_MAX: usize = 100_000;

/// Number of deliveries by status.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub(crate) struct Counts {
    pub(crate) pending: u64,
    pub(crate) assigned: u64,
    pub(crate) in_flight: u64,
    pub(crate) delivered: u64,
    pub(crate) failed: u64,
    pub(crate) cancelled: u64,
    pub(crate) total: u64,
    /// False while the gateway is still counting: after its start, or after it has missed changes.
    pub(crate) complete: bool,
}

/// The counts, shared by all requests.
pub(crate) struct Stats {
    kv: Kv,
    clock: Clock,
    shared: Coalesced<Counts>,
    /// Locked during a refresh.
    tally: tokio::sync::Mutex<Tally>,
    changes: Mutex<Changes>,
}

/// What the change feed has reported since the last refresh.
#[derive(Debug, Default)]
struct Changes {
    /// Whether the feed is connected. Without it, each refresh reads everything after the checkpoint.
    is_followed: bool,
    /// Changes may have been missed since the last refresh.
    has_gap: bool,
    /// Current status by id; `None`: deleted, or unreadable.
    changed: BTreeMap<String, Option<DeliveryStatus>>,
}

/// The part of a record that is counted.
#[derive(Debug, Clone, Copy, Deserialize)]
struct StatusField {
    status: DeliveryStatus,
}

impl Stats {
    pub(crate) fn new(kv: Kv, clock: Clock) -> Self {
        Self {
            kv,
            clock,
            shared: Coalesced::new(REFRESH_INTERVAL),
            tally: tokio::sync::Mutex::default(),
            changes: Mutex::default(),
        }
    }

    /// Sets whether the feed is connected.
    pub(crate) fn set_followed(&self, is_followed: bool) {
        self.changes.lock().is_followed = is_followed;
    }

    /// The feed starts again and may have missed changes.
    pub(crate) fn feed_restarted(&self) {
        *self.changes.lock() = Changes { has_gap: true, ..Changes::default() };
    }

    /// Records a change of a delivery's record.
    pub(crate) fn add_change(&self, change: &Change) {
        let field = change.value.as_deref().map(|raw| serde_json::from_str::<StatusField>(raw.get()));
        if let Some(id) = keys::delivery_id(&change.key) {
            self.set_status(id, field.and_then(Result::ok).map(|field| field.status));
        }
    }

    /// Records a delivery's current status; `None`: it was deleted.
    pub(crate) fn set_status(&self, id: &str, status: Option<DeliveryStatus>) {
        let mut changes = self.changes.lock();
        if changes.changed.len() >= CHANGES_MAX {
            changes.has_gap = true;
            changes.changed.clear();
        }
        changes.changed.insert(id.to_owned(), status);
    }

    /// The counts. They include every order that was accepted before this call.
    ///
    /// # Errors
    /// 503.
    pub(crate) async fn counts(&self) -> Result<Counts, ApiError> {
        self.shared.get(|| self.refresh_to(Freshness::Accepted)).await
    }

    /// The counts as the feed has reported them, for background loops. It does not start a refresh interval, so the next request
    /// need not wait.
    pub(crate) async fn refresh(&self) -> Result<Counts, ApiError> {
        self.refresh_to(Freshness::Reported).await
    }

    /// The counts of the last refresh, if they are complete and the feed has reported nothing since.
    pub(crate) fn unchanged(&self) -> Option<Counts> {
        let (tally, changes) = (self.tally.try_lock().ok()?, self.changes.lock());
        let is_unchanged = changes.is_followed && !changes.has_gap && changes.changed.is_empty();
        drop(changes);
        (is_unchanged && tally.is_idle()).then(|| tally.counts()).filter(|counts| counts.complete)
    }

    async fn refresh_to(&self, freshness: Freshness) -> Result<Counts, ApiError> {
        let mut tally = self.tally.lock().await;
        let refreshed = tally.refresh(&self.kv, (self.clock)(), freshness, || self.take_changes()).await;
        refreshed.map_err(|error| api_error(&error))?;
        Ok(tally.counts())
    }

    fn take_changes(&self) -> Changes {
        let mut changes = self.changes.lock();
        let next = Changes { is_followed: changes.is_followed, ..Changes::default() };
        std::mem::replace(&mut *changes, next)
    }
}

/// Keeps the counts up to date until `shutdown`.
pub(crate) async fn run(stats: Arc<Stats>, beat: Heartbeat, shutdown: Shutdown) {
    // The gateway accepts orders without counts, so this check is healthy from the start.
    beat.ok();
    loop {
        let pause = match stats.refresh().await {
            Ok(counts) => {
                beat.ok();
                if counts.complete { IDLE_REFRESH } else { REFRESH_INTERVAL }
            }
            Err(error) => {
                beat.failed(error.detail);
                IDLE_REFRESH
            }
        };
        if !shutdown.sleep(pause).await {
            return;
        }
    }
}

#[cfg(test)]
mod tests;
