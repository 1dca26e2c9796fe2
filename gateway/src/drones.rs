//! `GET /drones` and `GET /drones/{id}`: drones' records, with their zones and the times of their last reports.
//!
//! Records are returned as they are stored, including fields that this code does not know.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::response::Response;
use bytes::Bytes;
use domain::condition::Condition;
use domain::control::OutOfService;
use domain::drone::{Drone, number_of};
use domain::keys::{self, DRONE_PREFIX};
use domain::telemetry::{ERROR_FIELD, screen};
use domain::zones::ZonesConfig;
use kv_api::RawValue;
use kv_client::{Kv, KvError, Versioned};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Map, Value, json};
use service::auth::{Principal, Right};
use service::http::route::{Route, get};
use service::http::{ApiError, Path};

use crate::alerts::{LastReport, Observer};
use crate::api::handler::{Id, Record, raw_json, record};
use crate::kv::coalesce::Coalesced;
use crate::kv::read::{json_body, read};
use crate::orders::listing::Listing;
use crate::orders::visibility;
use crate::zones::{Zones, zone_of};

/// Reads of the fleet start at least this far apart.
const READ_INTERVAL: Duration = Duration::from_millis(50);
/// Most drones, or keys of drones, that one scan reads: twice the largest fleet.
pub(crate) const DRONES_MAX: usize = 10_000;

/// Reads drones. Concurrent requests for the list share one read.
pub(crate) struct DroneReader {
    kv: Kv,
    zones: Arc<Zones>,
    observer: Arc<Observer>,
    /// A drone's order decides whether a customer may see the drone.
    orders: Arc<Listing>,
    list: Coalesced<Arc<DroneList>>,
}

/// The list of drones, for `GET /drones` and `GET /stats`.
#[derive(Debug)]
pub(crate) struct DroneList {
    /// The body of `GET /drones`.
    body: Bytes,
    /// Number of drones by status.
    pub(crate) by_status: BTreeMap<String, usize>,
}

/// All drones, ordered by their numbers.
#[derive(Serialize, JsonSchema)]
struct Drones {
    count: usize,
    items: Vec<ZonedDrone>,
}

// Users' own drones write their records themselves, and may leave fields out.
/// A drone's record as it is stored, and its zone.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "Drone", extend("required" = ["id", "zone"]))]
pub(crate) struct ZonedDrone {
    #[serde(flatten)]
    #[schemars(with = "Drone")]
    record: Map<String, Value>,
    /// The zone that it is in; null outside the served area.
    zone: Option<String>,
    /// What is wrong with the stored record, whose invalid values are left out. Such a drone counts as silent.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", example = "battery: got null; expected a percentage, a number in [0, 100]")]
    telemetry_error: Option<Value>,
    #[serde(flatten)]
    last_report: LastReport,
}

impl ZonedDrone {
    fn new(found: Versioned<Map<String, Value>>, zones: &ZonesConfig, observer: &Observer) -> Self {
        let id = keys::drone_id(&found.key).unwrap_or_default();
        let mut record = screen(id, found.value);
        let last_report = observer.last_report(id, &found.version, &record);
        LastReport::clear(&mut record);
        record.remove("zone");
        let zone = zone_of(&record, zones);
        let telemetry_error = record.remove(ERROR_FIELD);
        Self { record, zone, telemetry_error, last_report }
    }

    /// A drone that has no record, with its stop if it has one.
    pub(crate) fn removed(id: &str, stop: Option<&OutOfService>) -> Self {
        let mut record = Map::from_iter([("id".to_owned(), id.into())]);
        record.extend(stop.map(|stop| ("out_of_service".to_owned(), json!(stop))));
        Self { record, zone: None, telemetry_error: None, last_report: LastReport::default() }
    }

    /// Whether its record has a recall.
    pub(crate) fn is_recalled(&self) -> bool {
        self.record.contains_key("recall")
    }

    /// Removes the operator's reason for a stop, which only staff may see.
    fn for_customer(mut self) -> Self {
        if let Some(Value::Object(mark)) = self.record.get_mut("out_of_service") {
            mark.remove("reason");
        }
        self
    }

    /// As [`Drone::order_id`].
    fn order_id(&self) -> Option<&str> {
        (self.text("current_delivery")).or_else(|| Condition::of(&self.record).delivery_id())
    }

    /// A field of the record, if it is a string.
    fn text(&self, field: &str) -> Option<&str> {
        self.record.get(field)?.as_str()
    }
}

impl DroneReader {
    pub(crate) fn new(kv: Kv, zones: Arc<Zones>, observer: Arc<Observer>, orders: Arc<Listing>) -> Self {
        Self { kv, zones, observer, orders, list: Coalesced::new(READ_INTERVAL) }
    }

    /// `GET /drones`.
    ///
    /// # Errors
    /// 503.
    pub(crate) async fn list(&self) -> Result<Arc<DroneList>, ApiError> {
        let zones = self.zones.known();
        self.list.get(|| read(|| all_drones(&self.kv, &zones, &self.observer))).await
    }

    /// `GET /drones/{id}`.
    ///
    /// # Errors
    /// 404, 503.
    pub(crate) async fn get(&self, id: &str) -> Result<ZonedDrone, ApiError> {
        let key = keys::drone(id);
        let found = read(|| self.kv.get::<Box<RawValue>>(&key)).await?;
        let Versioned { value, version, key } = found.ok_or_else(no_drone)?;
        // A value that is not an object is shown as a record without fields.
        let value = serde_json::from_str(value.get()).unwrap_or_default();
        Ok(self.with_zone(Versioned { value, version, key }))
    }

    /// A stored record as the API shows it.
    pub(crate) fn with_zone(&self, stored: Versioned<Map<String, Value>>) -> ZonedDrone {
        ZonedDrone::new(stored, &self.zones.known(), &self.observer)
    }
}

pub(crate) fn routes() -> [Route<Arc<DroneReader>>; 2] {
    [
        get("/drones", Right::View, list_drones)
            .doc("listDrones", "List all drones")
            .response::<Drones>(200, "The fleet"),
        get("/drones/{id}", Right::ReadOne, get_drone)
            .doc("getDrone", "Get a drone")
            .example("id", "drone-1")
            .errors(&[404, 422]),
    ]
}

async fn list_drones(State(drones): State<Arc<DroneReader>>) -> Result<Response, ApiError> {
    drones.list().await.map(|list| raw_json(list.body.clone()))
}

/// Staff see every drone, and a drone sees itself. A customer sees a drone while it has one of the customer's orders.
async fn get_drone(
    State(drones): State<Arc<DroneReader>>,
    principal: Principal,
    Path(Id(id)): Path<Id>,
) -> Result<Record<ZonedDrone>, ApiError> {
    let drone = drones.get(&id).await?;
    if principal.may(Right::View) || principal.is_drone(&id) {
        return Ok(record(drone));
    }
    let order = drone.order_id().ok_or_else(no_drone)?;
    match visibility::delivery(&drones.orders, &principal, order).await {
        Ok(_) => Ok(record(drone.for_customer())),
        Err(error) if error.status.is_client_error() => Err(no_drone()),
        Err(error) => Err(error),
    }
}

pub(crate) fn no_drone() -> ApiError {
    ApiError::not_found("Drone not found")
}

async fn all_drones(kv: &Kv, zones: &ZonesConfig, observer: &Observer) -> Result<Arc<DroneList>, KvError> {
    let page = kv.scan_all::<Map<String, Value>>(DRONE_PREFIX, DRONES_MAX).await?;
    let mut drones: Vec<_> = page.into_good().map(|item| ZonedDrone::new(item, zones, observer)).collect();
    drones.sort_by_cached_key(|drone| {
        let id = drone.text("id").unwrap_or_default();
        (number_of(id).unwrap_or(u32::MAX), id.to_owned())
    });
    let mut by_status = BTreeMap::new();
    for status in drones.iter().filter_map(|drone| drone.text("status")) {
        *by_status.entry(status.to_owned()).or_default() += 1;
    }
    let (count, items) = (drones.len(), drones);
    let body = json_body(&Drones { count, items })?;
    Ok(Arc::new(DroneList { body, by_status }))
}
