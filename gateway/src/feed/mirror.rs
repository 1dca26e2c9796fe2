//! An in-memory copy of drones and deliveries, fed by the KV's change feed. It can be rebuilt at any time.
//!
//! It keeps all deliveries that a drone has, however old, and the newest of the others. So its size does not
//! depend on the number of waiting orders.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use domain::alert::AlertList;
use domain::control::OutOfService;
use domain::delivery::DeliveryStatus;
use domain::drone::DroneType;
use kv_api::RawValue;
use kv_client::Version;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::latency::{DeliveryProgress, Latencies, LatencySummary};

/// Deliveries without a drone that are kept.
pub(super) const OTHERS_MAX: usize = 1_000;
/// Drones that are kept.
pub(super) const DRONES_MAX: usize = 10_000;

/// A delivery's record as it is stored, on one line.
#[derive(Debug, Clone, Serialize)]
#[serde(transparent)]
pub(super) struct Record(Arc<RawValue>);

/// A change of a delivery, as sent to viewers.
#[derive(Debug, Clone, Serialize)]
#[serde(untagged)]
pub(super) enum DeliveryChange {
    Updated(Record),
    Deleted { id: String, deleted: bool },
}

/// What has changed since the last frame, each key once.
#[derive(Debug, Default)]
pub(super) struct Changes {
    /// For each changed drone its id and the changed fields.
    pub(super) drones: Vec<Map<String, Value>>,
    /// Whole records.
    pub(super) deliveries: Vec<DeliveryChange>,
    pub(super) cluster: Option<ClusterState>,
}

/// The state of the KV cluster, as sent to viewers.
#[derive(Debug, Clone, Serialize)]
pub(super) struct ClusterState {
    /// When kvfront was polled, Unix seconds.
    pub(super) at: f64,
    /// Whether a kvfront has responded.
    pub(super) ok: bool,
    /// Whether enough nodes respond for every key. Otherwise orders are rejected.
    pub(super) has_quorum: bool,
    /// Its response: the body of the KV's `GET /cluster`.
    pub(super) cluster: Option<Record>,
    /// Why there is no response.
    pub(super) error: Option<String>,
    /// Whether a dispatcher takes orders; `None` when that is not known.
    pub(super) dispatching: Option<bool>,
    /// A short text that changes with the city; absent until the gateway has read one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) city: Option<String>,
    /// The newest alerts about drones, parcels, orders and the city.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) alerts: Option<AlertList>,
    /// The stop of the whole fleet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) out_of_service: Option<OutOfService>,
}

#[derive(Debug)]
struct Drone {
    version: Version,
    record: Map<String, Value>,
    /// The record as last sent to viewers.
    sent: Map<String, Value>,
}

#[derive(Debug)]
struct Delivery {
    version: Version,
    record: Record,
}

/// The copy, and the changes that have not been sent to viewers yet.
#[derive(Debug)]
pub(super) struct Mirror {
    drones: BTreeMap<String, Drone>,
    /// Deliveries that a drone has.
    flying: BTreeMap<String, Delivery>,
    /// The newest deliveries without a drone.
    others: BTreeMap<String, Delivery>,
    changed_drones: BTreeSet<String>,
    changed_deliveries: BTreeMap<String, DeliveryChange>,
    cluster: Option<ClusterState>,
    is_cluster_new: bool,
    latencies: Latencies,
    has_drones: bool,
    has_deliveries: bool,
}

impl Record {
    pub(super) fn new(raw: Box<RawValue>) -> Self {
        // A line break would end the event's data line. In JSON, line breaks only stand between tokens, so
        // they can become spaces.
        let one_line = if raw.get().contains(['\n', '\r']) {
            RawValue::from_string(raw.get().replace(['\n', '\r'], " ")).unwrap_or(raw)
        } else {
            raw
        };
        Self(Arc::from(one_line))
    }

    /// Reads a part of the record: a [`DeliveryProgress`], a [`super::lower_bound::Trip`] or an [`slo::Order`].
    pub(super) fn part<'a, T: Deserialize<'a>>(&'a self) -> Option<T> {
        serde_json::from_str(self.0.get()).ok()
    }
}

impl Mirror {
    pub(super) fn new(window: Duration) -> Self {
        Self {
            drones: BTreeMap::new(),
            flying: BTreeMap::new(),
            others: BTreeMap::new(),
            changed_drones: BTreeSet::new(),
            changed_deliveries: BTreeMap::new(),
            cluster: None,
            is_cluster_new: false,
            latencies: Latencies::new(window),
            has_drones: false,
            has_deliveries: false,
        }
    }

    /// Whether drones and deliveries have been read.
    pub(super) fn is_loaded(&self) -> bool {
        self.has_drones && self.has_deliveries
    }

    pub(super) fn latencies(&mut self, now: f64, km_per_min: f64) -> LatencySummary {
        // Unknown types count as the fastest one, so that the lower bound stays a lower bound.
        let class = |drone: &Drone| {
            let class = drone.record.get("type").map(DroneType::deserialize);
            class.and_then(Result::ok).unwrap_or(DroneType::Light)
        };
        self.latencies.summary(now, km_per_min, self.drones.values().map(class))
    }

    /// Drops old samples, which would accumulate without calls of [`Self::latencies`].
    pub(super) fn trim_latencies(&mut self, now: f64) {
        self.latencies.trim(now);
    }

    /// Replaces all drones.
    pub(super) fn load_drones(&mut self, drones: impl Iterator<Item = (String, Version, Map<String, Value>)>) {
        self.drones.clear();
        self.changed_drones.clear();
        for (id, version, record) in drones {
            self.put_drone(&id, &version, Some(record));
        }
        for drone in self.drones.values_mut() {
            drone.sent.clone_from(&drone.record);
        }
        self.changed_drones.clear();
        self.has_drones = true;
    }

    /// Replaces all deliveries.
    pub(super) fn load_deliveries(&mut self, deliveries: impl Iterator<Item = (String, Version, Record)>) {
        self.flying.clear();
        self.others.clear();
        for (id, version, record) in deliveries {
            self.put_delivery(&id, &version, Some(record));
        }
        self.changed_deliveries.clear();
        self.has_deliveries = true;
    }

    /// Sets a drone's record; `None`: it was deleted. Ignored if a newer version is known.
    pub(super) fn put_drone(&mut self, id: &str, version: &Version, record: Option<Map<String, Value>>) {
        let has_room = self.drones.len() < DRONES_MAX;
        let known = self.drones.get_mut(id);
        if known.as_ref().is_some_and(|known| version.0 <= known.version.0) {
            return;
        }
        match (known, record) {
            (Some(known), Some(record)) => {
                known.version = version.clone();
                known.record = record;
            }
            (None, Some(record)) if has_room => {
                let drone = Drone { version: version.clone(), record, sent: Map::new() };
                self.drones.insert(id.to_owned(), drone);
            }
            (None, _) => return,
            (Some(_), None) => {
                self.drones.remove(id);
            }
        }
        self.changed_drones.insert(id.to_owned());
    }

    /// Sets a delivery's record; `None`: it was deleted. Ignored if a newer version is known.
    pub(super) fn put_delivery(&mut self, id: &str, version: &Version, record: Option<Record>) {
        let known = self.flying.get(id).or_else(|| self.others.get(id));
        if known.is_some_and(|known| version.0 <= known.version.0) {
            return;
        }
        let Some(record) = record else {
            self.flying.remove(id);
            self.others.remove(id);
            let id = id.to_owned();
            let gone = DeliveryChange::Deleted { id: id.clone(), deleted: true };
            self.changed_deliveries.insert(id, gone);
            return;
        };
        let Some(progress) = record.part::<DeliveryProgress>() else {
            tracing::debug!(id, "a delivery's record cannot be read");
            return;
        };
        self.latencies.note(id, &progress);
        if progress.status == DeliveryStatus::Delivered
            && let Some(trip) = record.part()
        {
            self.latencies.note_trip(id, trip);
        }
        self.changed_deliveries.insert(id.to_owned(), DeliveryChange::Updated(record.clone()));
        let seen = Delivery { version: version.clone(), record };
        if progress.status.has_drone() {
            self.others.remove(id);
            self.flying.insert(id.to_owned(), seen);
        } else {
            self.flying.remove(id);
            self.others.insert(id.to_owned(), seen);
            if self.others.len() > OTHERS_MAX {
                // Ids are UUIDv7: the first is the oldest.
                self.others.pop_first();
            }
        }
    }

    /// Sets the cluster's state.
    pub(super) fn put_cluster(&mut self, state: ClusterState) {
        self.cluster = Some(state);
        self.is_cluster_new = true;
    }

    /// The cluster's last known state.
    pub(super) fn cluster(&self) -> Option<&ClusterState> {
        self.cluster.as_ref()
    }

    /// Takes the changes since the last call.
    pub(super) fn take_changes(&mut self) -> Changes {
        let drones = std::mem::take(&mut self.changed_drones);
        Changes {
            drones: drones.iter().filter_map(|id| self.drone_changes(id)).collect(),
            deliveries: std::mem::take(&mut self.changed_deliveries).into_values().collect(),
            cluster: std::mem::take(&mut self.is_cluster_new).then(|| self.cluster.clone()).flatten(),
        }
    }

    /// The records of all drones.
    pub(super) fn drones(&self) -> Vec<&Map<String, Value>> {
        self.drones.values().map(|drone| &drone.record).collect()
    }

    /// The deliveries that are kept, oldest first.
    pub(super) fn deliveries(&self) -> Vec<&Record> {
        let mut all: Vec<_> = self.flying.iter().chain(&self.others).collect();
        all.sort_unstable_by_key(|(id, _)| *id);
        all.into_iter().map(|(_, delivery)| &delivery.record).collect()
    }

    fn drone_changes(&mut self, id: &str) -> Option<Map<String, Value>> {
        let mut changes = Map::new();
        changes.insert("id".to_owned(), id.into());
        let Some(drone) = self.drones.get_mut(id) else {
            changes.insert("deleted".to_owned(), true.into());
            return Some(changes);
        };
        let is_new = drone.sent.is_empty();
        for (field, value) in &drone.record {
            if drone.sent.get(field) != Some(value) {
                changes.insert(field.clone(), value.clone());
            }
        }
        for field in drone.sent.keys().filter(|field| !drone.record.contains_key(*field)) {
            changes.insert(field.clone(), Value::Null);
        }
        drone.sent.clone_from(&drone.record);
        // If only the id is left, nothing that viewers can see has changed.
        (is_new || changes.len() > 1).then_some(changes)
    }
}
