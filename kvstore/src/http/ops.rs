//! The KV calls on the node's own data, with typed arguments and responses. Routes and batches use them.
//!
//! Every write goes through the same acceptor as the cluster's requests. So a local write respects promise, floor and fence, with a ballot
//! of the node's own. Still, it changes only this replica; see the crate's documentation.

use std::hash::Hasher;
use std::sync::Arc;

use kv_api::{
    CasAnswer, CasRequest, DeleteQuery, Item, LockAnswer, OkAnswer, PutAnswer, PutBody, RawValue, ScanAnswer,
    ScanQuery, StoredEnvelope, Version,
};
use kv_http::{VERSION_AND_PRECONDITION, precondition_failed};
use register::command::{Answer, Command, ExactJson, Expect, Precondition};
use register::message::{List, Reply, Request};
use register::{Ballot, HlcTime, Key, Lineage, RequestId, State};
use service::http::ApiError;
use siphasher::sip::SipHasher13;

use super::errors::{rule_violation, store_error};
use crate::node::Node;
use crate::storage::{MAX_PAGE_BYTES, StoreError};
use crate::storage::{SALVAGED, Store};

/// Maximum pages that a scan reads to fill its response. A long run of tombstones ends the scan early; `next` says where to continue.
const SCAN_PAGES_MAX: usize = 16;

/// The response for a key that does not exist.
pub(super) fn not_found() -> ApiError {
    ApiError::not_found(kv_api::KEY_NOT_FOUND)
}

/// The store, unless its records may be stale or missing after damage.
fn own_store(node: &Node) -> Result<&Store, ApiError> {
    Some(node.store()).filter(|store| !store.is_salvaged()).ok_or_else(|| ApiError::unavailable(SALVAGED))
}

/// `GET /kv/{key}`: the stored envelope.
pub(super) async fn get(node: &Node, name: &str) -> Result<Item, ApiError> {
    let stored = own_store(node)?.record(&Key::data(name)).await.map_err(|error| store_error(&error))?;
    let now_unix_ms = node.store().clock().now_unix_ms();
    let record = stored.as_deref().map(|stored| &stored.record);
    let item = record.and_then(|record| item(name, record.accepted, record.state.as_ref(), now_unix_ms));
    item.unwrap_or_else(|| Err(not_found()))
}

/// A stored state as the API returns it. None for tombstones, expired values, and records that hold only a promise.
fn item(name: &str, accepted: Ballot, state: Option<&State>, now_unix_ms: u64) -> Option<Result<Item, ApiError>> {
    let state = state.filter(|state| !state.is_expired(now_unix_ms))?;
    let value = state.value.as_deref()?;
    let item = kv_api::stored_value(value).map_err(internal).and_then(|data| {
        let envelope = StoredEnvelope { ts: accepted.time.unix_sec(), data };
        let value = serde_json::value::to_raw_value(&envelope).map_err(internal)?;
        Ok(Item { key: name.to_owned(), value, version: None })
    });
    Some(item)
}

/// `PUT /kv/{key}`
pub(super) async fn put(
    node: &Node,
    name: &str,
    body: PutBody,
    precondition: Option<Precondition>,
) -> Result<PutAnswer, ApiError> {
    check_value(node, &body.value)?;
    if let Some(envelope) = as_envelope(&body.value) {
        if precondition.is_some() {
            return Err(ApiError::invalid(
                "If-Match, If-None-Match: a replica write is ordered by its `_ts`; put the plain value to use these headers",
            ));
        }
        return put_replica(node, name, &body, &envelope).await;
    }
    let (value, ttl_ms, fence) = (body.value.get().into(), ttl_ms(body.ttl_sec)?, body.fence);
    put_response(match precondition {
        None => change(node, Key::data(name), Command::Put { value, ttl_ms, fence }).await?,
        Some(precondition) => write_if(node, name, precondition, Some(value), ttl_ms, fence).await?,
    })
}

/// Writes or removes a value if the precondition holds, and gives 412 otherwise.
async fn write_if(
    node: &Node,
    name: &str,
    precondition: Precondition,
    new: Option<Arc<str>>,
    ttl_ms: Option<u64>,
    fence: Option<u64>,
) -> Result<Answer, ApiError> {
    let command = Command::WriteIf { expect: Expect::Versions(precondition), new, ttl_ms, fence };
    match change(node, Key::data(name), command).await? {
        Answer::NotSwapped { version, .. } => Err(precondition_failed(version)),
        result => Ok(result),
    }
}

fn ttl_ms(ttl_sec: Option<f64>) -> Result<Option<u64>, ApiError> {
    let ttl_ms = ttl_sec.map(kv_api::ttl_ms).transpose();
    ttl_ms.map_err(|error| rule_violation(&error))
}

/// The response to a put, with one copy written out of one.
fn put_response(result: Answer) -> Result<PutAnswer, ApiError> {
    PutAnswer::of_put(result, 1, 1).map_err(internal)
}

fn as_envelope(value: &RawValue) -> Option<StoredEnvelope> {
    // serde would also read an array such as `[41.9, 12.5]` as an envelope.
    let object = Some(value.get()).filter(|text| text.starts_with('{'))?;
    serde_json::from_str(object).ok()
}

/// Decides which of two values with the same timestamp is the later one. Nodes of all versions and builds must compute the same number. So
/// this is SipHash-1-3 with zero keys over these bytes, and does not depend on the standard library's hasher, which may change.
fn hash_of(value: &str, fence: Option<u64>) -> u64 {
    let mut hasher = SipHasher13::new();
    hasher.write(value.as_bytes());
    hasher.write(&[0xff]);
    hasher.write(&u64::from(fence.is_some()).to_le_bytes());
    if let Some(fence) = fence {
        hasher.write(&fence.to_le_bytes());
    }
    hasher.finish()
}

/// A replica write from outside the cluster: the last write by `_ts` wins. A write older than the stored value changes nothing and is
/// reported as done (`written` 0), which is what last-write-wins means. Two values with the same timestamp are ordered by their hashes, so
/// that all nodes choose the same one.
async fn put_replica(
    node: &Node,
    name: &str,
    body: &PutBody,
    envelope: &StoredEnvelope,
) -> Result<PutAnswer, ApiError> {
    if body.ttl_sec.is_some() {
        return Err(ApiError::invalid(
            "ttl_sec: a replica write carries its own time; put the plain value to set a TTL",
        ));
    }
    let time = HlcTime::from_unix_sec(envelope.ts);
    if time == HlcTime::ZERO {
        let detail = format!("value._ts: {} is not a valid time; Unix seconds above 0 are expected", envelope.ts);
        return Err(ApiError::invalid(detail));
    }
    let store = own_store(node)?;
    node.observe(time).map_err(|error| ApiError::conflict(error.to_string()))?;
    let ballot = Ballot { time, incarnation: hash_of(envelope.data.get(), body.fence) };
    let state = State {
        value: Some(envelope.data.get().into()),
        version: ballot,
        fence: body.fence.unwrap_or(0),
        expires_at_ms: None,
        // The writer does not know which value it replaces.
        lineage: Lineage { since: ballot, changes: Vec::new() },
    };
    let accept = Request::Accept { ballot, state, blind: true, reserve: None, hint_for: None };
    let key = Key::data(name);
    let reply = store.decide_locally(key.clone(), accept).await.map_err(|error| store_error(&error))?;
    match reply {
        Reply::Accepted { .. } => put_response(Answer::Written { version: ballot }),
        Reply::Fenced { fence } => put_response(Answer::FenceTooLow { seen: fence }),
        Reply::Refused { .. } => {
            let record = store.record(&key).await.map_err(|error| store_error(&error))?;
            if record.is_none_or(|stored| stored.record.accepted > ballot) {
                // The stored value is newer, or a newer one has been dropped since.
                return Ok(PutAnswer { ok: true, written: 0, rf: 1, version: None, fence_seen: None });
            }
            Err(ApiError::conflict("a coordinator is changing this key with a higher ballot; retry later"))
        }
        Reply::Failed { reason } => Err(ApiError::unavailable(reason)),
        Reply::Corrupt { ballot } => Err(store_error(&StoreError::Corrupt { ballot })),
        other => Err(ApiError::internal(format!("the acceptor replied to an accept with {other:?}"))),
    }
}

/// `DELETE /kv/{key}`
pub(super) async fn delete(
    node: &Node,
    name: &str,
    query: &DeleteQuery,
    precondition: Option<Precondition>,
) -> Result<CasAnswer, ApiError> {
    let (version, fence) = (query.version.as_ref().map(parse_version).transpose()?, query.fence);
    let result = match precondition {
        None => change(node, Key::data(name), Command::Delete { version, fence }).await?,
        Some(_) if version.is_some() => return Err(ApiError::invalid(VERSION_AND_PRECONDITION)),
        Some(precondition) => write_if(node, name, precondition, None, None, fence).await?,
    };
    CasAnswer::of_delete(result).map_err(internal)
}

/// `POST /kv/cas`
pub(super) async fn cas(node: &Node, body: CasRequest) -> Result<CasAnswer, ApiError> {
    kv_api::check_key(&body.key).map_err(|error| rule_violation(&error))?;
    check_value(node, &body.new)?;
    let expect = match (body.old, body.version) {
        (Some(_), Some(_)) => return Err(ApiError::invalid("old, version: only one of them may be given")),
        (old, None) => Expect::Exact(ExactJson::new(old.as_deref().map_or("null", RawValue::get))),
        (None, Some(version)) => Expect::Version(version.as_ref().map(parse_version).transpose()?),
    };
    let command =
        Command::WriteIf { expect, new: Some(body.new.get().into()), ttl_ms: ttl_ms(body.ttl_sec)?, fence: body.fence };
    CasAnswer::of_cas(change(node, Key::data(&body.key), command).await?).map_err(internal)
}

/// `POST /lock/acquire/{key}`
pub(super) async fn acquire(
    node: &Node,
    name: &str,
    ttl_sec: Option<f64>,
    owner: Option<&str>,
) -> Result<LockAnswer, ApiError> {
    let ttl_ms = lock_ttl_ms(ttl_sec)?;
    if let Some(owner) = owner {
        kv_api::check_name("owner", owner).map_err(|error| rule_violation(&error))?;
    }
    let token = format!("{:032x}", rand::random::<u128>());
    let command = Command::Acquire { token: token.into(), owner: owner.map(Arc::from), ttl_ms };
    LockAnswer::of_lock(change(node, Key::lock(name), command).await?).map_err(internal)
}

/// `POST /lock/release/{key}`
pub(super) async fn release(node: &Node, name: &str, token: Option<&str>) -> Result<OkAnswer, ApiError> {
    let command = Command::Release { token: token.map(Arc::from) };
    OkAnswer::of_release(change(node, Key::lock(name), command).await?).map_err(internal)
}

/// `POST /lock/renew/{key}`
pub(super) async fn renew(node: &Node, name: &str, token: &str, ttl_sec: Option<f64>) -> Result<LockAnswer, ApiError> {
    let command = Command::Renew { token: token.into(), ttl_ms: lock_ttl_ms(ttl_sec)? };
    LockAnswer::of_lock(change(node, Key::lock(name), command).await?).map_err(internal)
}

fn lock_ttl_ms(ttl_sec: Option<f64>) -> Result<u64, ApiError> {
    let ttl_sec = ttl_sec.unwrap_or(kv_api::DEFAULT_LOCK_TTL_SEC);
    kv_api::ttl_ms(ttl_sec).map_err(|error| rule_violation(&error))
}

/// `GET /kv?prefix=…`
pub(super) async fn scan(node: &Node, query: ScanQuery) -> Result<ScanAnswer, ApiError> {
    let limit = match query.limit {
        None => kv_api::DEFAULT_SCAN_LIMIT,
        Some(limit @ 1..=kv_api::MAX_SCAN_LIMIT) => limit,
        Some(limit) => {
            let expected = format!("1 to {}", kv_api::MAX_SCAN_LIMIT);
            return Err(ApiError::invalid(format!("limit: got {limit}; {expected} is expected")).with("field", "limit"));
        }
    };
    let prefix = Key::data(&query.prefix).as_text().to_owned();
    let mut after = query.after.map(|after| Key::data(&after).as_text().to_owned());
    let now_unix_ms = node.store().clock().now_unix_ms();
    let (mut items, mut bytes) = (Vec::new(), 0);
    for _ in 0..SCAN_PAGES_MAX {
        let list = List::Keys { prefix: prefix.clone(), after: after.clone(), reverse: query.reverse };
        let page = own_store(node)?.page(list, limit).await.map_err(|error| store_error(&error))?;
        let records = page.records.len();
        for (number, record) in page.records.into_iter().enumerate() {
            let name = record.key.name();
            if let Some(item) = item(name, record.held.accepted, record.held.state.as_ref(), now_unix_ms) {
                let item = item?;
                bytes += item.value.get().len();
                items.push(item);
            }
            let is_last = page.end && number + 1 == records;
            if (items.len() >= limit || bytes >= MAX_PAGE_BYTES) && !is_last {
                return Ok(ScanAnswer { items, next: Some(name.to_owned()) });
            }
            after = Some(record.key.as_text().to_owned());
        }
        if page.end {
            return Ok(ScanAnswer { items, next: None });
        }
    }
    let next = after.as_deref().and_then(Key::from_text).map(|key| key.name().to_owned());
    Ok(ScanAnswer { items, next })
}

async fn change(node: &Node, key: Key, command: Command) -> Result<Answer, ApiError> {
    let request = RequestId(rand::random());
    own_store(node)?.change(key, command, request).await.map_err(|error| store_error(&error))
}

fn check_value(node: &Node, value: &RawValue) -> Result<(), ApiError> {
    let (bytes, limit) = (value.get().len(), node.max_value_bytes());
    if bytes > limit {
        return Err(ApiError::too_large(format!(
            "value: it has {bytes} bytes of JSON; at most {limit} are allowed (MAX_VALUE_BYTES)"
        )));
    }
    Ok(())
}

fn parse_version(version: &Version) -> Result<Ballot, ApiError> {
    version.ballot().map_err(|error| ApiError::invalid(format!("version: {error}")))
}

fn internal(error: impl std::fmt::Display) -> ApiError {
    ApiError::internal(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected numbers are those of the standard library's hasher in Rust 1.95.
    #[test]
    fn the_ballots_of_replica_writes_are_pinned() {
        for (value, fence, expected) in [
            ("", None, 0x8c2c_67c2_7dc5_5de3),
            (r#""new""#, None, 0x8377_8c8f_05ce_a279),
            (r#""new""#, Some(0), 0x4abc_a21d_06b1_b68d),
            (r#"{"a":1}"#, Some(7), 0x859d_59af_5833_31f1),
            (r#""Zoë 🚁""#, None, 0xf78e_93cf_d3fb_8ba3),
            ("1", Some(u64::MAX), 0xa365_048d_b863_12d0),
        ] {
            assert_eq!(hash_of(value, fence), expected, "{value} {fence:?}");
        }
    }
}
