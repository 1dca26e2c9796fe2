//! The gateway's view of the drones' reports, shared by the change feed, the reads of drones, and the alerts.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use domain::alert::{Alert, AlertKind};
use domain::drone::DroneStatus;
use domain::keys::{self, DRONE_PREFIX};
use domain::telemetry::screen;
use kv_client::{Kv, KvError, Version};
use parking_lot::{Mutex, MutexGuard};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Map, Value};
use tokio::time::Instant;

use super::fleet::{DRONES_MAX, Fleet, check_position};
use super::tracked_drone::{DroneState, Now, TrackedDrone};
use crate::clock::Clock;
use crate::zones::Zones;

/// A drone's record after [`screen`].
type Record = Map<String, Value>;

/// When a drone last reported.
#[derive(Debug, Clone, Copy, Default, Serialize, JsonSchema)]
pub(crate) struct LastReport {
    /// When it last sent valid telemetry, in Unix seconds of the gateway's clock; absent if that is not known.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "f64")]
    pub(crate) reported_at: Option<f64>,
    /// Present while it is lost, its report is overdue, or the whole fleet is silent. Its position may then be old.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    silent: bool,
}

/// Observes the drones' reports.
pub(crate) struct Observer {
    fleet: Mutex<Fleet>,
    /// Whether the drones have been read.
    is_loaded: AtomicBool,
    /// Whether the KV has an alert for a silent fleet.
    is_fleet_silent: AtomicBool,
    zones: Arc<Zones>,
    clock: Clock,
    started: Instant,
}

impl Observer {
    /// `silent_sec`: the longest time between two reports of a drone.
    pub(crate) fn new(silent_sec: f64, zones: Arc<Zones>, clock: Clock) -> Self {
        let now = Now { unix_sec: clock(), monotonic_sec: 0.0 };
        Self {
            fleet: Mutex::new(Fleet::new(silent_sec, now)),
            is_loaded: AtomicBool::new(false),
            is_fleet_silent: AtomicBool::new(false),
            zones,
            clock,
            started: Instant::now(),
        }
    }

    /// Takes all drones from a scan, and adds `reported_at` to their records.
    pub(crate) fn load(&self, records: &mut [(String, Version, Record)]) {
        let (mut fleet, now) = self.lock();
        let ids: HashSet<&str> = records.iter().map(|(id, ..)| id.as_str()).collect();
        fleet.drones.retain(|id, _| ids.contains(id.as_str()));
        for (id, version, record) in records {
            if !fleet.update(id, version, || DroneState::of(record), now) {
                fleet.add(id, TrackedDrone::new(version, DroneState::of(record), now), now);
            }
            prepare_for_stream(record, fleet.drones.get(id));
        }
        self.is_loaded.store(true, Ordering::Relaxed);
    }

    /// Notes a change from the feed, and adds `reported_at` to the record.
    pub(crate) fn note(&self, id: &str, version: &Version, mut record: Record) -> Record {
        let zones = self.zones.is_read().then(|| self.zones.known());
        let (mut fleet, now) = self.lock();
        if !fleet.update(id, version, || DroneState::of(&record), now) {
            fleet.add(id, TrackedDrone::created(version, DroneState::of(&record), now), now);
        }
        // Each position is tested, because a drone can cross a zone between two rounds of the reconciler.
        if let (Some(drone), Some(zones)) = (fleet.drones.get_mut(id), zones) {
            check_position(drone, &zones.no_fly, now);
        }
        prepare_for_stream(&mut record, fleet.drones.get(id));
        record
    }

    /// Notes that a drone was deleted.
    pub(crate) fn forget(&self, id: &str) {
        self.lock().0.drones.remove(id);
    }

    /// When a drone last reported, given a record that was just read and may be ahead of the feed. An unknown drone is not added, because
    /// it may have been deleted since.
    pub(crate) fn last_report(&self, id: &str, version: &Version, record: &Record) -> LastReport {
        let (mut fleet, now) = self.lock();
        fleet.update(id, version, || DroneState::of(record), now);
        let Some(drone) = fleet.drones.get(id) else {
            let reported_at = TrackedDrone::new(version, DroneState::of(record), now).reported_at;
            let silent = false;
            return LastReport { reported_at, silent };
        };
        let is_missed = drone.expected_sec.is_some() && self.is_fleet_silent.load(Ordering::Relaxed);
        LastReport {
            reported_at: drone.reported_at,
            silent: is_missed || drone.state.status == Some(DroneStatus::Lost) || fleet.is_silent(drone, now),
        }
    }

    /// Reads the drones from the KV, so that a change feed that lags is not mistaken for silence.
    pub(super) async fn refresh(&self, kv: &Kv) -> Result<(), KvError> {
        let page = kv.scan_all::<Record>(DRONE_PREFIX, DRONES_MAX).await?;
        let (mut fleet, now) = self.lock();
        for item in page.into_good() {
            let id = keys::drone_id(&item.key).unwrap_or_default();
            fleet.update(id, &item.version, || DroneState::of(&screen(id, item.value)), now);
        }
        Ok(())
    }

    /// Restores from the stored alerts what other gateways saw before this one started: a silent fleet, and when lost drones last reported.
    pub(super) fn restore_from_alerts<'a>(&self, alerts: impl Iterator<Item = &'a Alert>) {
        let (mut fleet, mut is_fleet_silent) = (self.lock().0, false);
        for alert in alerts {
            is_fleet_silent |= alert.kind == AlertKind::FleetSilent;
            let lost = alert.drone_id.as_ref().filter(|_| alert.kind == AlertKind::DroneLost);
            let unreported = lost.and_then(|id| fleet.drones.get_mut(id));
            if let Some(drone) = unreported.filter(|drone| drone.last_report_sec.is_none()) {
                drone.reported_at = alert.reported_at;
            }
        }
        self.is_fleet_silent.store(is_fleet_silent, Ordering::Relaxed);
    }

    /// Notes that the KV has failed just now.
    pub(super) fn note_outage(&self) {
        let (mut fleet, now) = self.lock();
        fleet.note_outage(now);
    }

    /// For how long the KV has responded, seconds.
    pub(super) fn observed_for_sec(&self) -> f64 {
        let (fleet, now) = self.lock();
        fleet.observed_for_sec(now)
    }

    /// Calls `evaluate` with the fleet. `None` until the drones and the city have been read.
    pub(super) fn evaluate<T>(&self, evaluate: impl FnOnce(&Fleet, Now) -> T) -> Option<T> {
        if !self.is_loaded.load(Ordering::Relaxed) || !self.zones.is_read() {
            return None;
        }
        let zones = self.zones.known();
        let (mut fleet, now) = self.lock();
        // A zone may begin to apply, or the city may change, while a drone stands still.
        for drone in fleet.drones.values_mut() {
            check_position(drone, &zones.no_fly, now);
        }
        Some(evaluate(&fleet, now))
    }

    fn lock(&self) -> (MutexGuard<'_, Fleet>, Now) {
        let fleet = self.fleet.lock();
        let now = Now { unix_sec: (self.clock)(), monotonic_sec: self.started.elapsed().as_secs_f64() };
        (fleet, now)
    }
}

impl LastReport {
    /// Removes the fields with these names from a stored record, so that a drone cannot set them.
    pub(crate) fn clear(record: &mut Record) {
        record.remove("reported_at");
        record.remove("silent");
    }
}

/// Prepares a record for the event stream, which sends each changed field of each drone several times a second. So the time has whole
/// seconds, and `next_report_at` is left out.
fn prepare_for_stream(record: &mut Record, drone: Option<&TrackedDrone>) {
    LastReport::clear(record);
    record.remove("next_report_at");
    if let Some(at) = drone.and_then(|drone| drone.reported_at) {
        record.insert("reported_at".to_owned(), at.round().into());
    }
}
