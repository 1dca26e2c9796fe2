//! Reads of deliveries (newest first) and of drones (with their zones).
//!
//! Records are returned as they are stored, including fields that this code does not know.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use domain::condition::Condition;
use domain::delivery::DeliveryStatus;
use domain::drone::{Drone, number_of};
use domain::keys::{self, DELIVERY_PREFIX, DRONE_PREFIX, OPEN_PREFIX};
use domain::order::REFERENCE_MAX_BYTES;
use domain::telemetry::{ERROR_FIELD, screen};
use domain::zones::ZonesConfig;
use kv_api::RawValue;
use kv_client::{Kv, KvError, OpResult, Versioned, op};
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use service::auth::{DEFAULT_TENANT, TENANT_FIELD};
use service::http::{ApiError, Warnings};

use crate::alerts::{LastReport, Observer};
use crate::history::Archive;
use crate::kv::coalesce::Coalesced;
use crate::kv::error::api_error;
use crate::kv::retry::Budget;
use crate::order_index::{Filter, Search};
use crate::zones::{Zones, zone_of};

/// Deliveries a list holds when no limit is asked for.
const LIMIT_DEFAULT: usize = 30;
/// Most deliveries a list holds.
const LIMIT_MAX: usize = 1_000;
/// Longest `after`, in characters; an id has 36.
const AFTER_MAX: usize = 64;
/// Reads of the fleet start at least this far apart. Reads of deliveries may follow each other sooner while
/// the KV answers quickly.
const READ_INTERVAL: Duration = Duration::from_millis(50);
/// How many different limits have shared reads. Requests with further limits read on their own.
const SHARED_LIMITS_MAX: usize = 16;
/// Most drones listed.
const DRONES_MAX: usize = 10_000;
/// Most pages read for one list filtered by status or tenant. The answer's `next` says where to continue.
const FILTER_PAGES_MAX: usize = 10;
/// An id without its last 32 random bits: it still marks the place in the list, but names no order.
const CURSOR_CHARS: usize = 28;

/// Records per page of a filtered list.
const FILTER_PAGE: usize = 500;

/// Query of `GET /deliveries`. The values are parsed later, for errors that say what is expected.
#[derive(Debug, Default, Deserialize, JsonSchema)]
pub(crate) struct ListQuery {
    /// The largest number of deliveries to return.
    #[schemars(with = "Option<usize>", range(min = 1, max = LIMIT_MAX), extend("default" = LIMIT_DEFAULT))]
    limit: Option<String>,
    /// Only deliveries with this status. A filtered page may be short, even empty, and still have a `next`.
    #[schemars(with = "Option<DeliveryStatus>")]
    status: Option<String>,
    /// Only deliveries with exactly this `reference`, however old, including archived ones.
    #[schemars(length(min = 1, max = REFERENCE_MAX_BYTES))]
    reference: Option<String>,
    /// The `next` of the previous page.
    #[schemars(length(max = AFTER_MAX))]
    after: Option<String>,
}

/// Reads deliveries and drones. Concurrent requests share their reads where possible.
pub(crate) struct Listing {
    kv: Kv,
    zones: Arc<Zones>,
    observer: Arc<Observer>,
    archive: Option<Arc<Archive>>,
    drones: Coalesced<Arc<DroneList>>,
    /// By limit.
    newest: Mutex<HashMap<usize, Arc<Coalesced<Bytes>>>>,
}

/// The answer to `GET /drones`, and what `GET /stats` needs of it.
#[derive(Debug)]
pub(crate) struct DroneList {
    /// The answer's body.
    pub(crate) body: Bytes,
    /// Number of drones by status.
    pub(crate) by_status: BTreeMap<String, usize>,
}

/// A page of deliveries, newest first.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "Deliveries")]
pub(crate) struct Deliveries<'a, T> {
    /// The number of items on this page.
    count: usize,
    items: &'a [T],
    /// Pass it as `after` to get older deliveries; null on the last page.
    next: Option<&'a str>,
    /// Only with `reference`. False if matching deliveries may be missing; a warning says why.
    #[serde(skip_serializing_if = "Option::is_none")]
    complete: Option<bool>,
}

/// All drones, ordered by their numbers.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Drones {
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
    #[schemars(
        with = "String",
        example = "battery: got null; expected a percentage, a number in [0, 100]"
    )]
    telemetry_error: Option<Value>,
    #[serde(flatten)]
    last_report: LastReport,
}

impl ZonedDrone {
    pub(crate) fn new(found: Versioned<Map<String, Value>>, zones: &ZonesConfig, observer: &Observer) -> Self {
        let id = keys::drone_id(&found.key).unwrap_or_default();
        let mut record = screen(id, found.value);
        let last_report = observer.last_report(id, &found.version, &record);
        LastReport::clear(&mut record);
        record.remove("zone");
        let zone = zone_of(&record, zones);
        let telemetry_error = record.remove(ERROR_FIELD);
        Self {
            record,
            zone,
            telemetry_error,
            last_report,
        }
    }

    /// Without the operator's words, which are for staff.
    pub(crate) fn for_customer(mut self) -> Self {
        if let Some(Value::Object(mark)) = self.record.get_mut("out_of_service") {
            mark.remove("reason");
        }
        self
    }

    /// As [`Drone::order_id`].
    pub(crate) fn order_id(&self) -> Option<&str> {
        (self.text("current_delivery")).or_else(|| Condition::of(&self.record).delivery_id())
    }

    /// A field of the record, if it is a string.
    pub(crate) fn text(&self, field: &str) -> Option<&str> {
        self.record.get(field)?.as_str()
    }
}

impl Listing {
    pub(crate) fn new(kv: Kv, zones: Arc<Zones>, observer: Arc<Observer>, archive: Option<Arc<Archive>>) -> Self {
        Self {
            kv,
            zones,
            observer,
            archive,
            drones: Coalesced::new(READ_INTERVAL),
            newest: Mutex::default(),
        }
    }

    /// The shared read of the newest `limit` deliveries; `None` when there are too many different limits.
    fn shared_newest(&self, limit: usize) -> Option<Arc<Coalesced<Bytes>>> {
        let mut newest = self.newest.lock().unwrap_or_else(PoisonError::into_inner);
        if !newest.contains_key(&limit) && newest.len() >= SHARED_LIMITS_MAX {
            return None;
        }
        let shared = newest
            .entry(limit)
            .or_insert_with(|| Arc::new(Coalesced::idle_half(READ_INTERVAL)));
        Some(Arc::clone(shared))
    }

    /// `GET /deliveries`, of one tenant or of all.
    ///
    /// # Errors
    /// 422 for a query that cannot be used, 503.
    pub(crate) async fn deliveries(
        &self,
        query: ListQuery,
        tenant: Option<&str>,
        now: f64,
        warnings: &Warnings,
    ) -> Result<Bytes, ApiError> {
        let limit = match &query.limit {
            None => LIMIT_DEFAULT,
            Some(text) => text
                .parse()
                .ok()
                .filter(|limit| (1..=LIMIT_MAX).contains(limit))
                .ok_or_else(|| {
                    let detail = format!("limit: got {text:?}; expected a whole number from 1 to {LIMIT_MAX}");
                    ApiError::invalid(detail).with_field("limit")
                })?,
        };
        if let Some(after) = &query.after
            && after.chars().count() > AFTER_MAX
        {
            let detail = format!("after: expected the `next` of a list, at most {AFTER_MAX} characters");
            return Err(ApiError::invalid(detail).with_field("after"));
        }
        let named = |name: &str| {
            DeliveryStatus::from_name(name).ok_or_else(|| {
                let names = DeliveryStatus::ALL.map(DeliveryStatus::name).join(", ");
                ApiError::invalid(format!("status: got {name:?}; expected one of {names}")).with_field("status")
            })
        };
        let status = query.status.as_deref().map(named).transpose()?;
        if let Some(reference) = &query.reference {
            let search = Search {
                kv: &self.kv,
                archive: self.archive.as_deref(),
                filter: Filter::new(reference, tenant, status)?,
                limit,
                now,
            };
            return read(|| by_reference(&search, query.after.as_deref(), warnings)).await;
        }
        if status.is_some() || tenant.is_some() {
            return read(|| filtered(&self.kv, status, tenant, query.after.as_deref(), limit)).await;
        }
        if query.after.is_some() {
            return read(|| newest(&self.kv, query.after.as_deref(), limit)).await;
        }
        let load = || read(|| newest(&self.kv, None, limit));
        match self.shared_newest(limit) {
            Some(shared) => shared.get(load).await,
            None => load().await,
        }
    }

    /// `GET /deliveries/{id}`.
    ///
    /// # Errors
    /// 404, 503.
    pub(crate) async fn delivery(&self, id: &str) -> Result<Box<RawValue>, ApiError> {
        let key = keys::delivery(id);
        let found = read(|| self.kv.get::<Box<RawValue>>(&key)).await?;
        self.or_archived(found, id).await?.ok_or_else(no_delivery)
    }

    /// The record that the KV has, or else the archive's.
    pub(crate) async fn or_archived<T: DeserializeOwned>(
        &self,
        found: Option<Versioned<T>>,
        id: &str,
    ) -> Result<Option<T>, ApiError> {
        match (found, &self.archive) {
            (None, Some(archive)) => archive.find(id).await,
            (found, _) => Ok(found.map(|found| found.value)),
        }
    }

    /// `GET /drones`.
    ///
    /// # Errors
    /// 503.
    pub(crate) async fn drones(&self) -> Result<Arc<DroneList>, ApiError> {
        let zones = self.zones.known();
        self.drones
            .get(|| read(|| all_drones(&self.kv, &zones, &self.observer)))
            .await
    }

    /// `GET /drones/{id}`.
    ///
    /// # Errors
    /// 404, 503.
    pub(crate) async fn drone(&self, id: &str) -> Result<ZonedDrone, ApiError> {
        let key = keys::drone(id);
        let found = read(|| self.kv.get::<Box<RawValue>>(&key)).await?;
        let Versioned { value, version, key } = found.ok_or_else(no_drone)?;
        // What is no object is shown as a record without fields.
        let value = serde_json::from_str(value.get()).unwrap_or_default();
        let found = Versioned { value, version, key };
        Ok(ZonedDrone::new(found, &self.zones.known(), &self.observer))
    }
}

pub(crate) fn no_delivery() -> ApiError {
    ApiError::not_found("Delivery not found")
}

pub(crate) fn no_drone() -> ApiError {
    ApiError::not_found("Drone not found")
}

/// Repeats a read until it succeeds or the request's time is up.
pub(crate) async fn read<T, F, Fut>(attempt: F) -> Result<T, ApiError>
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Result<T, KvError>>,
{
    Budget::start()
        .run(attempt)
        .await
        .map_err(|failure| match failure.error {
            // A read changes nothing, so an unknown outcome only means "not available now".
            KvError::Unknown { detail } => api_error(&KvError::Unavailable { detail }),
            error => api_error(&error),
        })
}

async fn newest(kv: &Kv, after: Option<&str>, limit: usize) -> Result<Bytes, KvError> {
    let after = after.map(keys::delivery);
    let page = kv
        .scan::<Box<RawValue>>(DELIVERY_PREFIX, after.as_deref(), limit, true)
        .await?;
    let next = page.next.clone();
    let items: Vec<_> = page.into_good().map(|item| item.value).collect();
    page_body(&items, next.as_deref().and_then(keys::delivery_id))
}

async fn by_reference(search: &Search<'_>, after: Option<&str>, warnings: &Warnings) -> Result<Bytes, KvError> {
    let found = search.run(after).await?;
    found.gaps.iter().for_each(|gap| warnings.add(gap.to_string()));
    json_body(&Deliveries {
        count: found.items.len(),
        items: &found.items,
        next: found.next.as_deref(),
        complete: Some(found.gaps.is_empty()),
    })
}

/// Finds open deliveries through the `open:` entries, which are few, and all others by scanning the records.
async fn filtered(
    kv: &Kv,
    status: Option<DeliveryStatus>,
    tenant: Option<&str>,
    after: Option<&str>,
    limit: usize,
) -> Result<Bytes, KvError> {
    let is_open = status.is_some_and(DeliveryStatus::is_open);
    let prefix = if is_open { OPEN_PREFIX } else { DELIVERY_PREFIX };
    let mut after = after.map(|id| format!("{prefix}{id}"));
    let mut items = Vec::new();
    for _ in 0..FILTER_PAGES_MAX {
        let page = kv.scan::<Value>(prefix, after.as_deref(), FILTER_PAGE, true).await?;
        after = page.next.clone();
        let records = if is_open {
            let ids = page
                .into_good()
                .filter_map(|item| keys::open_id(&item.key).map(keys::delivery));
            get_all(kv, ids.collect()).await?
        } else {
            page.into_good().map(|item| (item.key, item.value)).collect()
        };
        for (key, record) in records {
            let owner = record[TENANT_FIELD].as_str().unwrap_or(DEFAULT_TENANT);
            if status.is_some_and(|status| record["status"] != status.name())
                || tenant.is_some_and(|tenant| tenant != owner)
            {
                continue;
            }
            items.push(record);
            if items.len() == limit {
                // There may be more: the next list continues after the last one shown.
                return page_body(&items, keys::delivery_id(&key));
            }
        }
        if after.is_none() {
            break;
        }
    }
    let next = after.as_deref().and_then(|key| key.strip_prefix(prefix));
    // The cursor may be the id of another tenant's order, so a tenant gets it truncated.
    let next = next.map(|id| id.get(..CURSOR_CHARS).filter(|_| tenant.is_some()).unwrap_or(id));
    page_body(&items, next)
}

/// The values of those keys that exist.
pub(crate) async fn get_all(kv: &Kv, keys: Vec<String>) -> Result<Vec<(String, Value)>, KvError> {
    let results = kv.batch(keys.into_iter().map(op::get).collect(), false).await?;
    let found = results.into_iter().filter_map(|result| match result {
        OpResult::Failed(error) => Some(Err(error)),
        result => result.into_got::<Value>().transpose(),
    });
    found.map(|item| item.map(|item| (item.key, item.value))).collect()
}

async fn all_drones(kv: &Kv, zones: &ZonesConfig, observer: &Observer) -> Result<Arc<DroneList>, KvError> {
    let page = kv.scan_all::<Map<String, Value>>(DRONE_PREFIX, DRONES_MAX).await?;
    let mut drones: Vec<_> = page
        .into_good()
        .map(|item| ZonedDrone::new(item, zones, observer))
        .collect();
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

fn page_body<T: Serialize>(items: &[T], next: Option<&str>) -> Result<Bytes, KvError> {
    json_body(&Deliveries {
        count: items.len(),
        items,
        next,
        complete: None,
    })
}

fn json_body(list: &impl Serialize) -> Result<Bytes, KvError> {
    serde_json::to_vec(list)
        .map(Bytes::from)
        .map_err(|error| KvError::Decode {
            detail: format!("a list cannot be written as JSON: {error}"),
        })
}
