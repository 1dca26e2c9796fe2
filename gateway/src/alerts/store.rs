//! Reads the stored alerts, and remembers the last snapshot for the event stream and for outages of the KV.

use std::sync::Arc;
use std::time::Duration;

use domain::alert::{Alert, AlertKind, AlertList};
use domain::control::OutOfService;
use domain::keys::{FLEET_OUT_OF_SERVICE, OPEN_ALERT_PREFIX};
use kv_client::{Kv, KvError, Versioned};
use parking_lot::Mutex;
use serde_json::Value;
use service::http::ApiError;

use crate::kv::coalesce::Coalesced;
use crate::kv::error::api_error;
use crate::zones::Zones;

/// Most alerts that are read. Lost parcels have the last keys, so they cannot displace the others.
pub(super) const ALERTS_MAX: usize = 20_000;
/// Reads start at least this far apart while the KV is slow.
const READ_INTERVAL: Duration = Duration::from_millis(100);
/// Alerts of each kind in the event stream.
const STREAMED_MAX: usize = 3;

/// The alerts in the KV.
pub(crate) struct AlertStore {
    kv: Kv,
    zones: Arc<Zones>,
    reads: Coalesced<Arc<Snapshot>>,
    last: Mutex<Option<Arc<Snapshot>>>,
}

/// The result of one read of the stored alerts.
#[derive(Debug, Default)]
pub(super) struct Snapshot {
    /// Including those that have ended and are not moved yet.
    pub(super) stored: Vec<Versioned<Alert>>,
    pub(super) is_truncated: bool,
    fleet_stop: Option<OutOfService>,
}

impl Snapshot {
    /// The stored alerts that have not ended.
    pub(super) fn active(&self) -> impl Iterator<Item = &Alert> {
        let alerts = self.stored.iter().map(|found| &found.value);
        alerts.filter(|alert| alert.ended_at.is_none())
    }
}

impl AlertStore {
    pub(crate) fn new(kv: Kv, zones: Arc<Zones>) -> Self {
        Self { kv, zones, reads: Coalesced::adaptive(READ_INTERVAL), last: Mutex::default() }
    }

    /// The alerts for the event stream, without those that a page derives itself. `None` until the KV has been read.
    pub(crate) fn summary(&self) -> Option<AlertList> {
        Some(self.list(&*self.last()?, &[], STREAMED_MAX, |_| true))
    }

    /// The stop of the whole fleet, as last read.
    pub(crate) fn fleet_stop(&self) -> Option<OutOfService> {
        self.last()?.fleet_stop.clone()
    }

    /// Reads the KV. Concurrent callers share one read.
    pub(super) async fn read(&self) -> Result<Arc<Snapshot>, ApiError> {
        let read = || async {
            let snapshot = Arc::new(self.scan().await.map_err(|error| api_error(&error))?);
            *self.last.lock() = Some(Arc::clone(&snapshot));
            Ok(snapshot)
        };
        self.reads.get(read).await
    }

    pub(super) fn last(&self) -> Option<Arc<Snapshot>> {
        self.last.lock().clone()
    }

    /// Lists the alerts that pass `is_wanted`, among the active ones of `snapshot`, those for a stopped fleet and an unusable city, and `more`.
    pub(super) fn list(
        &self,
        snapshot: &Snapshot,
        more: &[Alert],
        limit: usize,
        is_wanted: impl Fn(&Alert) -> bool,
    ) -> AlertList {
        let (stop, city) = (snapshot.fleet_stop.as_ref().map(stopped), self.zones.problem().map(unusable));
        let all = snapshot.active().chain(&stop).chain(&city).chain(more);
        AlertList::new(all.filter(|alert| is_wanted(alert)), limit, snapshot.is_truncated)
    }

    async fn scan(&self) -> Result<Snapshot, KvError> {
        let (page, stop) = tokio::try_join!(
            self.kv.scan_all::<Alert>(OPEN_ALERT_PREFIX, ALERTS_MAX),
            self.kv.get::<Value>(FLEET_OUT_OF_SERVICE)
        )?;
        Ok(Snapshot {
            is_truncated: page.next.is_some(),
            stored: page.into_good().collect(),
            fleet_stop: stop.map(|found| OutOfService::of_fleet(&found.value)),
        })
    }
}

fn stopped(stop: &OutOfService) -> Alert {
    let reason = stop.reason.as_ref().map(|reason| format!(": {reason}"));
    let message = format!("The fleet is out of service{}", reason.as_deref().unwrap_or("."));
    Alert {
        since: Some(stop.since).filter(|since| *since > 0.0),
        detail: stop.reason.clone(),
        ..Alert::new(AlertKind::FleetStopped, message)
    }
}

fn unusable(problem: String) -> Alert {
    let message = format!("Problem with the city: {problem}");
    Alert { detail: Some(problem), ..Alert::new(AlertKind::CityUnusable, message) }
}
