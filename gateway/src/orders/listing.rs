//! Reads deliveries: one by its id, or pages of them, newest first.
//!
//! Records are returned as they are stored, including fields that this code does not know.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use domain::delivery::DeliveryStatus;
use domain::keys::{self, DELIVERY_PREFIX, OPEN_PREFIX};
use domain::order::REFERENCE_MAX_BYTES;
use kv_api::RawValue;
use kv_client::{Kv, KvError, Versioned};
use parking_lot::Mutex;
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use service::auth::{DEFAULT_TENANT, TENANT_FIELD};
use service::http::{ApiError, Warnings};

use crate::archive::Archive;
use crate::kv::coalesce::Coalesced;
use crate::kv::read::{get_all, json_body, read};
use crate::order_index::{Filter, Search};

/// Deliveries on a page if the request has no `limit`.
const LIMIT_DEFAULT: usize = 30;
/// Most deliveries on a page.
const LIMIT_MAX: usize = 1_000;
/// Longest `after`, in characters; an id has 36.
const AFTER_MAX: usize = 64;
/// Longest time between the starts of two shared reads while requests wait.
const READ_INTERVAL: Duration = Duration::from_millis(50);
/// How many different limits have shared reads. Requests with further limits read on their own.
const SHARED_LIMITS_MAX: usize = 16;
/// Most pages read for one list filtered by status or tenant. The response's `next` says where to continue.
const FILTER_PAGES_MAX: usize = 10;
/// An id without its last 32 random bits: it still marks the position in the list, but identifies no order.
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

/// Reads deliveries. Concurrent requests share their reads where possible.
pub(crate) struct Listing {
    kv: Kv,
    archive: Option<Arc<Archive>>,
    /// By limit.
    newest: Mutex<HashMap<usize, Arc<Coalesced<Bytes>>>>,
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

impl Listing {
    pub(crate) fn new(kv: Kv, archive: Option<Arc<Archive>>) -> Self {
        Self { kv, archive, newest: Mutex::default() }
    }

    /// The shared read of the newest `limit` deliveries; `None` when there are too many different limits.
    fn shared_newest(&self, limit: usize) -> Option<Arc<Coalesced<Bytes>>> {
        let mut newest = self.newest.lock();
        if !newest.contains_key(&limit) && newest.len() >= SHARED_LIMITS_MAX {
            return None;
        }
        let shared = newest.entry(limit).or_insert_with(|| Arc::new(Coalesced::adaptive(READ_INTERVAL)));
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
            Some(text) => text.parse().ok().filter(|limit| (1..=LIMIT_MAX).contains(limit)).ok_or_else(|| {
                let detail = format!("limit: got {text:?}; expected a whole number from 1 to {LIMIT_MAX}");
                ApiError::invalid(detail).with_field("limit")
            })?,
        };
        if let Some(after) = &query.after
            && after.chars().count() > AFTER_MAX
        {
            let detail = format!(
                "after: too long; expected the value of `next` from the previous page, at most {AFTER_MAX} characters"
            );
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
}

pub(crate) fn no_delivery() -> ApiError {
    ApiError::not_found("Delivery not found")
}

async fn newest(kv: &Kv, after: Option<&str>, limit: usize) -> Result<Bytes, KvError> {
    let after = after.map(keys::delivery);
    let page = kv.scan::<Box<RawValue>>(DELIVERY_PREFIX, after.as_deref(), limit, true).await?;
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
            let ids = page.into_good().filter_map(|item| keys::open_id(&item.key).map(keys::delivery));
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

fn page_body<T: Serialize>(items: &[T], next: Option<&str>) -> Result<Bytes, KvError> {
    json_body(&Deliveries { count: items.len(), items, next, complete: None })
}
