//! The client and its calls.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use http_client::{Credentials, Method};
use kv_api::{
    BatchOp, CasAnswer, CasRequest, ExportPage, Item, MAX_BATCH_OPS, MAX_SCAN_LIMIT, NamedOp, OkAnswer, PutAnswer,
    PutBody, RawValue, RequestName, ScanAnswer, Version, check_key, encode_key,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::value::to_raw_value;

use crate::batch::{OpResult, effect, got, omitted, typed};
use crate::transport::{Effect, NONE, Transport, call_name, missing_route};
use crate::{KeyRange, KvError, Options, Put, Swap, Versioned, op};

/// Smallest page size for a range. A range rarely has more keys than expected, and one request should be enough for them.
const RANGE_PAGE_MIN: usize = 16;

/// Like [`kv_api::BatchBody`], with the expiry that a [`BatchOp::Cas`] cannot hold.
#[derive(Serialize)]
struct SentBatch {
    ops: Vec<SentOp>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    ordered: bool,
}

#[derive(Serialize)]
struct SentOp {
    #[serde(flatten)]
    named: NamedOp,
    #[serde(skip_serializing_if = "Option::is_none")]
    ttl_sec: Option<f64>,
}

/// Like [`kv_api::BatchAnswer`], but each result is still text. It is parsed later, once, as the type that belongs to its operation.
#[derive(serde::Deserialize)]
struct Results {
    results: Vec<Box<RawValue>>,
}

/// A client of one KV cluster. Cloning is cheap and shares the connections.
#[derive(Debug, Clone)]
pub struct Kv {
    pub(crate) transport: Arc<Transport>,
}

/// Options of a put or a compare-and-swap.
#[derive(Debug, Clone, Copy, Default)]
pub struct PutOptions {
    /// The value expires after this time.
    pub ttl: Option<Duration>,
    /// The fence. The put is rejected if the key has seen a higher one.
    pub fence: Option<u64>,
}

impl PutOptions {
    pub(crate) fn ttl_sec(&self) -> Result<Option<f64>, KvError> {
        let ttl_sec = self.ttl.as_ref().map(Duration::as_secs_f64);
        ttl_sec.map(kv_api::ttl_ms).transpose()?;
        Ok(ttl_sec)
    }
}

/// The condition of a compare-and-swap.
#[derive(Debug, Clone, Copy)]
pub enum Expected<'a> {
    /// No value.
    Absent,
    /// A value with this version.
    Version(&'a Version),
    /// An equal value: numbers by their exact value, objects in any order. `null` also stands for no value.
    Value(&'a RawValue),
}

/// A value that is not of the requested type. It does not affect the rest of its page.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("value of {key:?} cannot be read: {reason}")]
pub struct BadItem {
    /// Its key.
    pub key: String,
    /// Its version, needed to replace or delete it.
    pub version: Option<Version>,
    /// The parse error.
    pub reason: String,
}

/// Part of a scan, in key order (or reverse).
#[derive(Debug, Clone)]
pub struct Page<T> {
    /// One entry per key: the value, or why it cannot be parsed.
    pub items: Vec<Result<Versioned<T>, BadItem>>,
    /// Pass it as `after` to get the next page; `None` at the end.
    pub next: Option<String>,
}

impl<T> Page<T> {
    /// The readable items. The others are logged as warnings.
    pub fn into_good(self) -> impl Iterator<Item = Versioned<T>> {
        self.items.into_iter().filter_map(|item| item.inspect_err(|bad| tracing::warn!(%bad, "skipped")).ok())
    }
}

impl Kv {
    /// A client of the kvfront at `base_url` (`http://host:port`). Several URLs can be given, separated by commas: the client leaves one
    /// that fails or stops responding. This does not connect yet.
    ///
    /// # Errors
    /// [`KvError::Invalid`] for anything but http and https URLs.
    pub fn new(base_url: &str, options: Options) -> Result<Self, KvError> {
        Self::with_credentials(base_url, options, &Credentials::default())
    }

    /// Like [`Self::new`], for a KV that requires a key or a certificate.
    ///
    /// # Errors
    /// Like [`Self::new`].
    pub fn with_credentials(base_url: &str, options: Options, credentials: &Credentials) -> Result<Self, KvError> {
        Ok(Self { transport: Transport::new(base_url, options, credentials)? })
    }

    /// Makes this client and its clones fail with [`KvError::Unavailable`] until they have seen the KV without an unfinished restore.
    #[must_use]
    pub fn unless_half_restored(self) -> Self {
        self.transport.checks_restore.store(true, Ordering::Relaxed);
        self
    }

    /// The number of kvfronts that this client chooses from.
    #[must_use]
    pub fn kvfronts(&self) -> usize {
        self.transport.fronts.in_order().count()
    }

    /// Reads `key`; `None` when it is absent.
    ///
    /// # Errors
    /// [`KvError::Decode`] if the value is not a `T`. Never [`KvError::Unknown`].
    pub async fn get<T: DeserializeOwned>(&self, key: &str) -> Result<Option<Versioned<T>>, KvError> {
        let item: Option<Item> = self.transport.call(Effect::Read, Method::GET, &path_of(key)?, NONE).await?;
        item.map(Versioned::of_item).transpose()
    }

    /// Reads up to [`MAX_BATCH_OPS`] keys in one request, and gives for each what [`Self::get`] would. Unlike [`OpResult::Got`], a
    /// [`RawValue`] read this way keeps every digit of its numbers. Values that do not fit one response take further requests.
    ///
    /// # Errors
    /// If the request as a whole failed.
    pub async fn get_many<T: DeserializeOwned>(
        &self,
        keys: impl IntoIterator<Item = impl Into<String>>,
    ) -> Result<Vec<Result<Option<Versioned<T>>, KvError>>, KvError> {
        let ops = keys.into_iter().map(op::get).collect();
        let mut results = self.send_batch(ops, &[], false).await?;
        let mut open = omitted(&results, (0..results.len()).collect());
        while !open.is_empty() {
            let ops = open.iter().map(|&at| results[at].0.clone()).collect();
            for (&at, result) in open.iter().zip(self.send_batch(ops, &[], false).await?) {
                results[at] = result;
            }
            open = omitted(&results, open);
        }
        Ok(results.iter().map(|(op, result)| got(op, result)).collect())
    }

    /// Writes `key`, whatever it holds, and returns its new version.
    ///
    /// # Errors
    /// See [`KvError`]. After [`KvError::Unknown`] the value may or may not have been written.
    pub async fn put<T: Serialize + ?Sized>(&self, key: &str, value: &T) -> Result<Version, KvError> {
        match self.put_with(key, value, PutOptions::default()).await? {
            Put::Done(version) => Ok(version),
            Put::FenceTooLow { seen } => Err(KvError::decode(
                &format!("PUT {key:?}"),
                format_args!("rejected by fence {seen}, but the request had no fence"),
            )),
        }
    }

    /// Writes `key` with a time to live or a fence.
    ///
    /// # Errors
    /// Like [`Self::put`].
    pub async fn put_with<T: Serialize + ?Sized>(
        &self,
        key: &str,
        value: &T,
        options: PutOptions,
    ) -> Result<Put, KvError> {
        let body = PutBody { value: raw(key, value)?, ttl_sec: options.ttl_sec()?, fence: options.fence };
        let path = path_of(key)?;
        let response: PutAnswer = self.write(Method::PUT, &path, Some(&body)).await?;
        Put::of(&format!("PUT {key:?}"), response)
    }

    /// Writes `new` if `key` still has the version `expected`, or if it is absent when `expected` is `None`.
    ///
    /// # Errors
    /// See [`KvError`]. After [`KvError::Unknown`] the swap may or may not have happened: read the key before you decide what to do.
    pub async fn cas_version<T: Serialize + ?Sized>(
        &self,
        key: &str,
        expected: Option<&Version>,
        new: &T,
        fence: Option<u64>,
    ) -> Result<Swap, KvError> {
        let expected = expected.map_or(Expected::Absent, Expected::Version);
        self.cas_with(key, expected, new, PutOptions { ttl: None, fence }).await
    }

    /// Writes `new`, with a time to live or a fence, if `key` is as `expected`. Without a time to live, the new value does not expire.
    ///
    /// # Errors
    /// Like [`Self::cas_version`].
    pub async fn cas_with<T: Serialize + ?Sized>(
        &self,
        key: &str,
        expected: Expected<'_>,
        new: &T,
        options: PutOptions,
    ) -> Result<Swap, KvError> {
        check_key(key)?;
        let (old, version) = match expected {
            Expected::Absent => (None, Some(None)),
            Expected::Version(version) => (None, Some(Some(version.clone()))),
            Expected::Value(old) => (Some(old.to_owned()), None),
        };
        let body = CasRequest {
            key: key.to_owned(),
            old,
            version,
            new: raw(key, new)?,
            ttl_sec: options.ttl_sec()?,
            fence: options.fence,
        };
        let response: CasAnswer = self.write(Method::POST, "/kv/cas", Some(&body)).await?;
        Swap::of(&format!("CAS {key:?}"), response)
    }

    /// Deletes `key`. It is not an error if the key does not exist.
    ///
    /// # Errors
    /// See [`KvError`].
    pub async fn delete(&self, key: &str) -> Result<(), KvError> {
        // A 404 means success here.
        let _: Option<OkAnswer> = self.transport.call(Effect::Write, Method::DELETE, &path_of(key)?, NONE).await?;
        Ok(())
    }

    /// Deletes `key` if it still has this version. Returns whether it was deleted; `false` for another version or an absent key.
    ///
    /// # Errors
    /// See [`KvError`].
    pub async fn delete_version(&self, key: &str, version: &Version) -> Result<bool, KvError> {
        let mut results = self.batch(vec![op::delete_version(key, version)], false).await?;
        match results.pop() {
            Some(OpResult::Deleted) => Ok(true),
            Some(OpResult::DeleteRefused { .. }) => Ok(false),
            Some(OpResult::Failed(error)) => Err(error),
            other => Err(KvError::decode("batch", format_args!("the result of a delete was expected, not {other:?}"))),
        }
    }

    /// Runs up to [`MAX_BATCH_OPS`] operations in one request. Each succeeds or fails on its own; the results are in the order of the
    /// operations. `ordered` runs them one after the other and stops at the first that fails or is rejected. A batch of `get` operations
    /// only counts as a read, and is retried like one.
    ///
    /// # Errors
    /// If the request as a whole failed. [`KvError::Unknown`] then applies to every operation.
    pub async fn batch(&self, ops: Vec<BatchOp>, ordered: bool) -> Result<Vec<OpResult>, KvError> {
        let results = self.send_batch(ops, &[], ordered).await?;
        Ok(results.iter().map(|(op, result)| typed(op, result)).collect())
    }

    /// Like an unordered [`Self::batch`], in which each `cas` can give its new value a time to live.
    ///
    /// # Errors
    /// As for [`Self::batch`]. [`KvError::Invalid`] for a time to live beside another operation.
    pub async fn batch_with_ttls(&self, ops: Vec<(BatchOp, Option<Duration>)>) -> Result<Vec<OpResult>, KvError> {
        let is_cas = |op: &BatchOp| matches!(op, BatchOp::Cas { .. });
        if let Some((op, _)) = ops.iter().find(|(op, ttl)| ttl.is_some() && !is_cas(op)) {
            let key = op.target().0;
            return Err(KvError::invalid(format!("ops: {key:?} has a time to live; expected one only beside a cas")));
        }
        let (ops, ttls): (_, Vec<_>) = ops.into_iter().unzip();
        let results = self.send_batch(ops, &ttls, false).await?;
        Ok(results.iter().map(|(op, result)| typed(op, result)).collect())
    }

    /// Each operation with its result as text. `ttls` is empty, or has an entry for each.
    async fn send_batch(
        &self,
        ops: Vec<BatchOp>,
        ttls: &[Option<Duration>],
        ordered: bool,
    ) -> Result<Vec<(BatchOp, Box<RawValue>)>, KvError> {
        if ops.is_empty() {
            return Ok(Vec::new());
        }
        if ops.len() > MAX_BATCH_OPS {
            let len = ops.len();
            return Err(KvError::invalid(format!("ops: {len} operations; at most {MAX_BATCH_OPS} are allowed")));
        }
        for op in &ops {
            check_key(op.target().0)?;
        }
        let effect = effect(&ops);
        let with_id = |op: BatchOp| NamedOp { request_id: self.name_of(&op).map(|name| name.to_string()), op };
        let mut ttls = ttls.iter().copied();
        let sent =
            |op| SentOp { named: with_id(op), ttl_sec: ttls.next().flatten().as_ref().map(Duration::as_secs_f64) };
        let body = SentBatch { ops: ops.into_iter().map(sent).collect(), ordered };
        let front = self.transport.fronts.current();
        let response: Option<Results> = self.transport.call(effect, Method::POST, "/kv/batch", Some(&body)).await?;
        let results = response.ok_or_else(|| missing_route("POST /kv/batch"))?.results;
        if results.len() != body.ops.len() {
            let (got, requested) = (results.len(), body.ops.len());
            return Err(KvError::decode("POST /kv/batch", format_args!("{got} results for {requested} operations")));
        }
        let results: Vec<_> = body.ops.into_iter().map(|sent| sent.named.op).zip(results).collect();
        // A batch returns 200 even from a kvfront that reaches no node.
        let mut outcomes = results.iter().map(|(op, result)| typed(op, result));
        if matches!(outcomes.next(), Some(OpResult::Failed(error)) if error.is_outage())
            && !outcomes.any(|outcome| outcome.is_done())
        {
            self.transport.fronts.record_unavailable(front);
        }
        Ok(results)
    }

    /// A request id for a change, if changes are retried.
    fn name_of(&self, op: &BatchOp) -> Option<RequestName> {
        match op {
            BatchOp::Get { .. } => None,
            _ => self.transport.new_request_id(),
        }
    }

    /// One page of the keys that start with `prefix`, in key order (or `reverse`): up to `limit` items, at most [`MAX_SCAN_LIMIT`],
    /// starting after the key `after` or at the beginning. Only [`Page::next`] shows the end: any page may be short, or even empty.
    ///
    /// # Errors
    /// See [`KvError`]. A single unreadable value is not an error: see [`Page::items`].
    pub async fn scan<T: DeserializeOwned>(
        &self,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
        reverse: bool,
    ) -> Result<Page<T>, KvError> {
        let limit = limit.clamp(1, MAX_SCAN_LIMIT);
        let mut path = format!("/kv?prefix={}&limit={limit}", encode_key(prefix));
        if let Some(after) = after {
            path.push_str("&after=");
            path.push_str(&encode_key(after));
        }
        if reverse {
            path.push_str("&reverse=true");
        }
        let response: Option<ScanAnswer> = self.transport.call(Effect::Read, Method::GET, &path, NONE).await?;
        let response = response.ok_or_else(|| missing_route("GET /kv"))?;
        Ok(Page { items: response.items.into_iter().map(item_of).collect(), next: response.next })
    }

    /// All keys that start with `prefix`, in key order, up to `max`. If there are more, [`Page::next`] is set. The pages are read one after
    /// the other, so changes made meanwhile may or may not be included.
    ///
    /// # Errors
    /// Like [`Self::scan`], for any of the pages.
    pub async fn scan_all<T: DeserializeOwned>(&self, prefix: &str, max: usize) -> Result<Page<T>, KvError> {
        self.scan_range(prefix, &KeyRange::default(), max, max).await
    }

    /// Like [`Self::scan_all`], but only for the keys in `range`. `expected` is the likely number of these keys. Each page requests about
    /// as many, so that few keys beyond the end of the range are read.
    ///
    /// # Errors
    /// Like [`Self::scan`], for any of the pages.
    pub async fn scan_range<T: DeserializeOwned>(
        &self,
        prefix: &str,
        range: &KeyRange,
        expected: usize,
        max: usize,
    ) -> Result<Page<T>, KvError> {
        // If the range has no last key, only an incomplete page shows that the end was reached. So request one more.
        let expected = expected + usize::from(range.through.is_none());
        let mut all = Page { items: Vec::new(), next: None };
        let mut after = range.after.clone();
        loop {
            let left = max.saturating_sub(all.items.len());
            if left == 0 {
                return Ok(all);
            }
            let requested = expected.saturating_sub(all.items.len()).max(RANGE_PAGE_MIN).min(left);
            let page = self.scan(prefix, after.as_deref(), requested, false).await?;
            let items = page.items.into_iter();
            all.items.extend(items.filter(|item| range.contains(key_of(item))));
            after = page.next.filter(|next| !range.ends_by(next));
            all.next.clone_from(&after);
            if after.is_none() {
                return Ok(all);
            }
        }
    }

    /// One page of all keys after `after`, with everything that a backup needs.
    ///
    /// # Errors
    /// See [`KvError`]; never [`KvError::Unknown`].
    pub async fn export(&self, after: &str) -> Result<ExportPage, KvError> {
        self.export_prefix("", after).await
    }

    /// Like [`Self::export`], for the keys that start with `prefix`. The role `kv:PREFIX` is enough for it.
    ///
    /// # Errors
    /// See [`KvError`]; never [`KvError::Unknown`].
    pub async fn export_prefix(&self, prefix: &str, after: &str) -> Result<ExportPage, KvError> {
        let path = format!("/export?prefix={}&after={}", encode_key(prefix), encode_key(after));
        let response = self.transport.call(Effect::Read, Method::GET, &path, NONE).await?;
        response.ok_or_else(|| missing_route("GET /export"))
    }

    /// The cluster as a kvfront sees it, as JSON: nodes, ring, and which nodes are up (`GET /cluster`).
    ///
    /// # Errors
    /// See [`KvError`]; never [`KvError::Unknown`].
    pub async fn cluster(&self) -> Result<Box<RawValue>, KvError> {
        let response: Option<Box<RawValue>> = self.transport.call(Effect::Read, Method::GET, "/cluster", NONE).await?;
        response.ok_or_else(|| missing_route("GET /cluster"))
    }

    /// Checks each URL whose server responds within `limit`.
    ///
    /// # Errors
    /// [`KvError::Invalid`] if one is certainly not a kvfront's.
    pub async fn check_urls(&self, limit: Duration) -> Result<(), KvError> {
        self.transport.probe_all(limit).await
    }

    /// Checks that a kvfront is alive.
    ///
    /// # Errors
    /// If none responds, or if the one that does is unhealthy.
    pub async fn healthy(&self) -> Result<(), KvError> {
        let response: Option<serde_json::Value> =
            self.transport.call(Effect::Read, Method::GET, "/health", NONE).await?;
        response.map(drop).ok_or_else(|| missing_route("GET /health"))
    }

    pub(crate) async fn write<A: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<&impl Serialize>,
    ) -> Result<A, KvError> {
        let what = call_name(&method, path);
        let response = self.transport.call(Effect::Write, method, path, body).await?;
        response.ok_or_else(|| missing_route(&what))
    }
}

impl<T: DeserializeOwned> Versioned<T> {
    pub(crate) fn of_item(item: Item) -> Result<Self, KvError> {
        item_of(item).map_err(|bad| KvError::Decode { detail: bad.to_string() })
    }
}

fn item_of<T: DeserializeOwned>(item: Item) -> Result<Versioned<T>, BadItem> {
    let Item { key, value, version } = item;
    let Some(version) = version else {
        let reason = "it has no version: is this a kvstore instead of a kvfront?".to_owned();
        return Err(BadItem { key, version, reason });
    };
    match serde_json::from_str(value.get()) {
        Ok(value) => Ok(Versioned { value, version, key }),
        Err(error) => Err(BadItem { key, version: Some(version), reason: error.to_string() }),
    }
}

/// The key of an item of a [`Page`], readable or not.
#[must_use]
pub fn key_of<T>(item: &Result<Versioned<T>, BadItem>) -> &str {
    match item {
        Ok(found) => &found.key,
        Err(bad) => &bad.key,
    }
}

fn path_of(key: &str) -> Result<String, KvError> {
    check_key(key)?;
    Ok(format!("/kv/{}", encode_key(key)))
}

pub(crate) fn raw<T: Serialize + ?Sized>(key: &str, value: &T) -> Result<Box<RawValue>, KvError> {
    to_raw_value(value).map_err(|error| KvError::invalid(format!("value for {key:?} is not JSON: {error}")))
}

/// Checks a `KV_URL` without connecting.
///
/// # Errors
/// [`KvError::Invalid`], which says what is wrong with it.
pub fn check_url(url: &str) -> Result<(), KvError> {
    Kv::new(url, Options::default()).map(drop)
}
