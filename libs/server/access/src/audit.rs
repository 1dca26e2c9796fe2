//! The audit log: who did what, and from where. It has no bodies, and of queries only a prefix of KV keys, so no secrets and no
//! addresses of customers.
//!
//! Entries wait in a queue and are written together, as one sealed record `audit:TIME-RANDOM` that expires by itself. So a busy
//! administrator does not double the KV's writes. A server that is killed loses what waits.

use std::borrow::Cow;
use std::net::IpAddr;
use std::num::NonZeroUsize;
use std::time::Duration;

use http::request::Parts;
use http::{HeaderName, HeaderValue, Method, StatusCode};
use kv_client::{BatchOp, OpResult};
use lru::LruCache;
use parking_lot::Mutex;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use service::auth::Identity;
use service::http::ApiError;
use service::net::client_network;
use service::secrets::{hide_passwords, without_callback_token};
use service::{Heartbeat, Shutdown};

use crate::credential::header;
use crate::store::{AUDIT_PREFIX, Store, unavailable};
use crate::token::new_id;

const WRITE_EVERY: Duration = Duration::from_millis(100);
/// The queue's capacity. Further entries are dropped, and the log records their number.
const WAITING_MAX: usize = 20_000;
/// Most entries of one record. It then stays far below the KV's largest value.
const RECORD_ENTRIES_MAX: usize = 200;
/// Longest path or request id in an entry, in characters.
const TEXT_MAX_CHARS: usize = 200;
/// Each address gets at most one refusal entry in this interval.
const REFUSAL_GAP: Duration = Duration::from_secs(60);
/// Maximum number of addresses logged per interval, so that unauthenticated clients cannot fill the queue or the KV.
const ADDRESSES_MAX: NonZeroUsize = NonZeroUsize::new(200).unwrap();
/// Records that are read at a time, and the most reads for one answer.
const PAGE: usize = 50;
const PAGES_MAX: usize = 40;

const X_REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Event {
    Login,
    Logout,
    KeyCreated,
    KeyRotated,
    KeyRevoked,
    /// The KV was exported, or a service's database was saved.
    Backup,
    /// A step of a restore.
    Restore,
    /// Any other request of an operator or administrator that may change something.
    Change,
    Refused,
    /// The queue was full.
    Dropped,
}

/// The parts of a request that an entry needs. They must be cheap to keep, because most requests get no entry.
#[derive(Debug, Default)]
pub(crate) struct Call {
    method: Method,
    /// A copy, because a reference to the request's URI would keep the connection from reusing its buffer.
    path: String,
    /// The keys that a prefix delete or an export selects, percent-encoded like the key in a path.
    prefix: Option<String>,
    request_id: Option<HeaderValue>,
    from: Option<IpAddr>,
}

impl Call {
    pub(crate) fn new(head: &Parts, from: Option<IpAddr>) -> Self {
        let request_id = header(&head.headers, &X_REQUEST_ID).cloned();
        Self {
            method: head.method.clone(),
            path: head.uri.path().to_owned(),
            prefix: selected_prefix(head),
            request_id,
            from,
        }
    }

    /// Whether it exports the KV, which is audited although it changes nothing.
    pub(crate) fn is_export(&self) -> bool {
        self.path == "/export"
    }

    /// A scenario must not touch the running cluster, which stores this log.
    pub(crate) fn is_scenario_run(&self) -> bool {
        self.path == "/scenarios/run"
    }

    /// The event of a request whose handler has written no entry of its own.
    pub(crate) fn event(&self) -> Event {
        match self.path.strip_prefix("/kv/") {
            // The restore of a prefix has its mark under that prefix.
            Some(key) if key.ends_with("restore:unfinished") || key.ends_with("restore%3Aunfinished") => Event::Restore,
            Some(_) => Event::Change,
            None if self.path.contains("/backup/restore") => Event::Restore,
            None if self.path.ends_with("/backup/snapshot") || self.path.ends_with("/backup/hold") => Event::Backup,
            None if self.is_export() => Event::Backup,
            None => Event::Change,
        }
    }
}

fn selected_prefix(head: &Parts) -> Option<String> {
    let path = head.uri.path();
    if path != "/export" && (path != "/kv" || head.method != Method::DELETE) {
        return None;
    }
    let mut parameters = form_urlencoded::parse(head.uri.query()?.as_bytes());
    let (_, prefix) = parameters.find(|(name, value)| name == "prefix" && !value.is_empty())?;
    Some(form_urlencoded::byte_serialize(prefix.as_bytes()).collect())
}

// `E` is read as a text, so that the events of a later version are listed too.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Entry<E = Event> {
    /// Unix seconds.
    at: u64,
    event: E,
    service: Cow<'static, str>,
    /// The name of the sender's key.
    who: String,
    key_id: String,
    tenant: String,
    /// The sender's address.
    from: Option<IpAddr>,
    /// The method and path, or the key that was changed.
    pub(crate) what: String,
    status: u16,
    request_id: Option<String>,
}

#[derive(Debug, Serialize, JsonSchema)]
struct AuditEntry {
    id: String,
    #[serde(flatten)]
    entry: Entry<String>,
}

#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "AuditLog")]
pub(crate) struct AuditPage {
    count: usize,
    items: Vec<AuditEntry>,
    /// Pass it as `after` for the next page. Null on the last page.
    next: Option<String>,
}

pub(crate) struct AuditLog {
    service: &'static str,
    store: Store,
    keep_for: Duration,
    queue: Mutex<Queue>,
}

struct Queue {
    entries: Vec<Entry>,
    refusals: Vec<Entry>,
    dropped: u64,
    /// When each address last got an entry for a refusal, Unix seconds.
    refused_at: LruCache<Option<IpAddr>, u64>,
}

impl AuditLog {
    pub(crate) fn new(service: &'static str, store: Store, keep_days: u16) -> Self {
        let queue =
            Queue { entries: Vec::new(), refusals: Vec::new(), dropped: 0, refused_at: LruCache::new(ADDRESSES_MAX) };
        let keep_for = Duration::from_hours(24 * u64::from(keep_days.max(1)));
        Self { service, store, keep_for, queue: Mutex::new(queue) }
    }

    pub(crate) fn entry(&self, event: Event, call: &Call, who: &Identity, status: StatusCode) -> Entry {
        let shown = |text: &str| hide_passwords(text).chars().take(TEXT_MAX_CHARS).collect();
        let query = call.prefix.as_ref().map(|prefix| format!("?prefix={prefix}"));
        Entry {
            at: self.store.now(),
            event,
            service: self.service.into(),
            who: who.name.clone(),
            key_id: who.id.clone(),
            tenant: who.tenant.clone(),
            from: call.from,
            what: shown(&format!(
                "{} {}{}",
                call.method,
                without_callback_token(call.path.as_str()),
                query.unwrap_or_default()
            )),
            status: status.as_u16(),
            request_id: call.request_id.as_ref().and_then(|id| id.to_str().ok()).map(shown),
        }
    }

    /// Queues an entry without blocking. If the queue is full, the entry is dropped and counted.
    pub(crate) fn add(&self, entry: Entry) {
        let mut queue = self.queue.lock();
        if queue.entries.len() < WAITING_MAX {
            queue.entries.push(entry);
        } else {
            queue.dropped += 1;
        }
    }

    /// Writes an entry before its request is answered. If that fails, it waits in the queue.
    pub(crate) async fn add_now(&self, entry: Entry) {
        if self.write(&self.new_key(), std::slice::from_ref(&entry)).await.is_err() {
            self.add(entry);
        }
    }

    pub(crate) fn add_refusal(&self, call: &Call, who: &Identity, status: StatusCode) {
        let (now, network, mut queue) = (self.store.now(), call.from.map(client_network), self.queue.lock());
        let is_recent = |at: &u64| now.abs_diff(*at) < REFUSAL_GAP.as_secs();
        let known = &queue.refused_at;
        let is_full = known.len() == ADDRESSES_MAX.get() && known.peek_lru().is_some_and(|(_, at)| is_recent(at));
        if !is_full && !known.peek(&network).is_some_and(is_recent) && queue.refusals.len() < ADDRESSES_MAX.get() {
            queue.refused_at.put(network, now);
            queue.refusals.push(self.entry(Event::Refused, call, who, status));
        }
    }

    fn new_key(&self) -> String {
        format!("{AUDIT_PREFIX}{:013}-{}", (self.store.clock)(), new_id())
    }

    async fn write(&self, key: &str, entries: &[Entry]) -> Result<(), ApiError> {
        self.store.put(key, &entries, Some(self.keep_for)).await
    }

    /// Flushes the queue periodically until `shutdown`, and once more after it.
    pub(crate) async fn keep_writing(&self, beat: Heartbeat, shutdown: Shutdown) {
        beat.ok();
        let mut is_running = true;
        while is_running {
            is_running = shutdown.sleep(WRITE_EVERY).await;
            for entries in self.take().await.chunks(RECORD_ENTRIES_MAX) {
                // Every attempt uses the same key, so a retry after an unknown outcome creates no duplicate.
                let key = self.new_key();
                while let Err(error) = self.write(&key, entries).await {
                    beat.failed(&error.detail);
                    if !shutdown.sleep(10 * WRITE_EVERY).await {
                        return tracing::warn!(error = error.detail, "the last entries of the audit log are lost");
                    }
                }
                beat.ok();
            }
        }
    }

    async fn take(&self) -> Vec<Entry> {
        let (mut entries, refusals, dropped) = {
            let queue = &mut *self.queue.lock();
            (
                std::mem::take(&mut queue.entries),
                std::mem::take(&mut queue.refusals),
                std::mem::take(&mut queue.dropped),
            )
        };
        // Other servers refuse the same addresses. Only the one that gets an address's lock writes an entry.
        let lock = |entry: &Entry| BatchOp::Lock {
            key: format!("{AUDIT_PREFIX}refused:{}", json!(entry.from.map(client_network))),
            // Slightly shorter than the interval, so that the lock is free when the next entry is due.
            ttl_sec: Some(REFUSAL_GAP.as_secs_f64() - 2.0),
            owner: None,
        };
        let locks = self.store.kv.batch(refusals.iter().map(lock).collect(), false).await.unwrap_or_default();
        let is_taken = |index: usize| matches!(locks.get(index), Some(OpResult::Lock(answer)) if !answer.ok);
        entries.extend(refusals.into_iter().enumerate().filter(|(index, _)| !is_taken(*index)).map(|(_, entry)| entry));
        if dropped > 0 {
            let entry =
                self.entry(Event::Dropped, &Call::default(), &Identity::default(), StatusCode::SERVICE_UNAVAILABLE);
            entries.push(Entry { what: format!("{dropped} entries did not fit into the queue"), ..entry });
        }
        entries
    }

    /// Up to `limit` entries, the last written first, and where the next list continues. An entry's id is `RECORD.INDEX`.
    pub(crate) async fn read(&self, after: Option<&str>, limit: usize) -> Result<AuditPage, ApiError> {
        let page_of = |items: Vec<_>, next| AuditPage { count: items.len(), items, next };
        // A record's key sorts before the ids of its entries, so a scan backwards from an id begins with that record.
        let (mut items, mut next) = (Vec::new(), after.map(|id| format!("{AUDIT_PREFIX}{id}")));
        for _ in 0..PAGES_MAX {
            let page = self.store.kv.scan(AUDIT_PREFIX, next.as_deref(), PAGE, true).await.map_err(unavailable)?;
            for record in page.items.iter().flatten() {
                let entries: Vec<Entry<String>> = self.store.open(record).unwrap_or_default();
                for (index, entry) in entries.into_iter().enumerate().rev() {
                    let id = format!("{}.{index:03}", &record.key[AUDIT_PREFIX.len()..]);
                    if after.is_none_or(|after| id.as_str() < after) {
                        items.push(AuditEntry { id: id.clone(), entry });
                    }
                    if items.len() == limit {
                        return Ok(page_of(items, Some(id)));
                    }
                }
            }
            next = page.next;
            if next.is_none() {
                break;
            }
        }
        Ok(page_of(items, next.map(|key| key[AUDIT_PREFIX.len()..].to_owned())))
    }
}
