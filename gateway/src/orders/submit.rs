//! Stores an order in the KV with one ordered batch, which stops at the first operation that fails or
//! conflicts.
//!
//! **Without an `Idempotency-Key`** the batch writes the order's index keys, if it has any ([`crate::order_index`]), and
//! `open:{id}`, and then creates the record `delivery:{id}`. Once the record exists the order is accepted and can be
//! found, whatever happens to this process.
//!
//! **With a key** the batch begins with a compare-and-swap on `idem:{key}`. It decides permanently which id the
//! order has and which request gets 201. On a conflict, the rest of the batch is skipped. The
//! request then reads the record with the id from the key's entry. If there is none, because the first
//! request may have died half-way, it writes the record itself. It does not matter which request writes it:
//! apart from the trace context, the content follows from the key's entry and the body, which is the same.
//!
//! **After an unknown outcome** everything may be repeated. The swap finds its own id in the entry, `open:`
//! is a plain put, and the record is created only if it is absent. Each attempt writes `open:` again, because
//! the dispatcher removes entries that stay without a record (by comparing versions).
//!
//! An order with a key is therefore retried for up to ten seconds while the KV is alive but slow, for example
//! because a disk stalls; see [`crate::kv::retry`].
//!
//! An entry is valid for a day ([`idempotency::IDEMPOTENCY_KEY_TTL`]). An older one is replaced by comparing versions, as if it
//! were absent. [`crate::idempotency`] removes those that no request uses again.

use std::sync::atomic::{AtomicBool, Ordering};

use domain::delivery::{Delivery, OpenEntry};
use domain::events::DeliveryRequest;
use domain::fleet_kind::{DEMO_COMMAND, FleetKind, MADE_UP_KEY_PREFIX};
use domain::keys;
use domain::lenient::Lenient;
use domain::order::{NewOrder, due_at};
use error::Outcome;
use futures_util::future::BoxFuture;
use http::HeaderMap;
use kv_client::{BatchOp, KvError, OpResult, Put, Swap, Version, Versioned, op};
use schemars::JsonSchema;
use service::auth::DEFAULT_TENANT;
use service::http::ApiError;
use uuid::Uuid;

use super::Orders;
use super::body::canonical;
use super::notifications::Message;
use super::sender::Sender;
use super::traces::with_trace_context;
use crate::hash::stable_hash;
use crate::idempotency::{self, IdempotencyEntry};
use crate::kv::error::{api_error, outcome_unknown};
use crate::kv::read::read;
use crate::kv::retry::{Budget, RetryError};
use crate::order_index::{self, Indexed};

/// The header that makes an order safe to send again.
pub(crate) const IDEMPOTENCY_KEY_NAME: &str = "Idempotency-Key";
/// Longest idempotency key, in bytes.
const IDEMPOTENCY_KEY_MAX_BYTES: usize = 255;

/// How many times a request tries to claim a key whose entry keeps changing. An entry changes only when it is
/// created, replaced after it has expired, or removed.
const CLAIMS_MAX: u32 = 3;

/// The value of the header. The document allows only the characters that every HTTP client can send.
#[derive(Debug, JsonSchema)]
pub(crate) struct IdempotencyKey(
    #[schemars(length(min = 1, max = IDEMPOTENCY_KEY_MAX_BYTES), pattern("^[!-~]+$"))] String,
);

impl IdempotencyKey {
    pub(crate) fn is_made_up(&self) -> bool {
        self.0.starts_with(MADE_UP_KEY_PREFIX)
    }
}

/// An accepted order.
#[derive(Debug)]
pub(crate) struct Accepted {
    /// The record. For a repeated order, its current state.
    pub(crate) record: Delivery,
    /// True for exactly one response per order.
    pub(crate) is_new: bool,
}

/// Results of the two writes that store an order: the swap that creates the record, and the version of
/// `open:`.
type StoreResult = Result<(Swap, Version), KvError>;

/// Which request owns the idempotency key.
enum KeyOwner {
    /// This request claimed it in this attempt.
    ThisAttempt(StoreResult),
    /// This request claimed it in an earlier attempt of unknown outcome, which may have stored the order too.
    EarlierAttempt,
    /// Another request claimed it.
    OtherRequest(IdempotencyEntry),
}

/// The result of one attempt to claim a key.
enum ClaimResult {
    Done(StoreResult),
    Conflict(Option<Versioned<IdempotencyEntry>>),
}

/// Which request created the record.
enum StoreOutcome {
    Created,
    /// Another request, or an earlier attempt. Holds the record's current state.
    Existing(Box<Delivery>),
}

/// Reads and checks the idempotency key.
///
/// # Errors
/// 422 naming the header.
pub(crate) fn idempotency_key(headers: &HeaderMap) -> Result<Option<IdempotencyKey>, ApiError> {
    let Some(value) = headers.get(IDEMPOTENCY_KEY_NAME) else {
        return Ok(None);
    };
    let invalid = |problem: String| {
        ApiError::invalid(format!(
            "Idempotency-Key: {problem}; expected 1 to {IDEMPOTENCY_KEY_MAX_BYTES} bytes of UTF-8"
        ))
        .with_field("Idempotency-Key")
    };
    match std::str::from_utf8(value.as_bytes()).map(str::trim) {
        Err(_) => Err(invalid("it is not UTF-8".to_owned())),
        Ok("") => Err(invalid("it is empty".to_owned())),
        Ok(key) if key.len() > IDEMPOTENCY_KEY_MAX_BYTES => Err(invalid(format!("it has {} bytes", key.len()))),
        Ok(key) => Ok(Some(IdempotencyKey(key.to_owned()))),
    }
}

/// Accepts an order, at most once per idempotency key.
///
/// # Errors
/// 503 when the KV is not available, with `outcome` and `id` when the order may have been stored. 422 when
/// the key belongs to another order, when the order is too heavy, or when one of its ends lies in a no-fly
/// zone or has latitude and longitude exchanged. 409 for a made-up order on real data.
pub(crate) async fn submit(
    orders: &Orders,
    sender: &Sender,
    order: &NewOrder,
    key: Option<IdempotencyKey>,
) -> Result<Accepted, ApiError> {
    let result = check_and_store(orders, sender, order, key.map(|key| key.0)).await;
    match &result {
        Ok(accepted) if accepted.is_new => orders.counters.created.inc(),
        Ok(_) => orders.counters.repeated.inc(),
        Err(error) if error.status.is_client_error() => orders.counters.rejected.inc(),
        Err(error) if error.outcome() == Outcome::Unknown => orders.counters.unknown.inc(),
        Err(_) => orders.counters.unavailable.inc(),
    };
    result
}

async fn check_and_store(
    orders: &Orders,
    sender: &Sender,
    order: &NewOrder,
    key: Option<String>,
) -> Result<Accepted, ApiError> {
    let is_alive = || -> BoxFuture<'_, bool> { Box::pin(orders.quorum.is_alive(&orders.kv)) };
    // Without a key the client cannot safely send the order again. So it gets a response with the order's id
    // soon, before it gives up waiting.
    let budget = match &key {
        Some(_) => Budget::extendable(&is_alive),
        None => Budget::start(),
    };
    if sender.principal.tenant != DEFAULT_TENANT
        && orders.pre_secure_entries.may_exist(orders.now())
        && let Some(old) = valid_entry(orders, budget, key.as_deref()).await?
        && !old.is_secure
        && old.body_hash == stable_hash(canonical(order).as_bytes())
        && let Some(record) = find(orders, budget, &old.id).await?
    {
        // The order was placed before `SECURE=1`, when there were no tenants. It must not be placed twice.
        return Ok(Accepted { record, is_new: false });
    }
    let key = key.map(|key| idempotency::of_tenant(&sender.principal.tenant, &key));
    // This only spares the writes. The dispatcher fails a made-up order that a gateway has let through.
    if sender.is_generator
        && read(|| orders.kind.recent()).await? == FleetKind::Real
        && valid_entry(orders, budget, key.as_deref()).await?.is_none()
    {
        return Err(ApiError::conflict(format!(
            "the data belong to a real fleet, which gets no made-up orders (Idempotency-Key {MADE_UP_KEY_PREFIX}…); \
             `{DEMO_COMMAND}` makes them a demo again"
        )));
    }
    if let Err(error) = check_allowed(orders, order)
        // A repeat of an order that was accepted before the zone or the limit existed still gets its original response.
        && valid_entry(orders, budget, key.as_deref()).await?.is_none()
    {
        return Err(error);
    }
    let id = Uuid::now_v7().to_string();
    match key {
        None => {
            let record = new_record(orders, sender, id, order, orders.now());
            store(orders, budget, &record, false, false)
                .await
                .map(|stored| Accepted { record: stored.into_record(record), is_new: true })
        }
        Some(key) => store_with_key(orders, sender, budget, order, key, id).await,
    }
}

fn check_allowed(orders: &Orders, order: &NewOrder) -> Result<(), ApiError> {
    let zones = orders.zones.known();
    order
        .check_exchanged(&zones.bounds)
        .map_err(|error| ApiError::invalid(error.to_string()).with_field(error.field))?;
    order.check_no_fly(&zones.no_fly, orders.now()).map_err(|error| {
        let due = due_at(orders.now(), order.not_before);
        let is_temporary = [order.origin, order.destination]
            .into_iter()
            .filter_map(|end| zones.no_fly.zone_in_force_at(end, due))
            .all(|index| !zones.no_fly.zones()[index].is_permanent());
        let alternative = if is_temporary { ", or a not_before after the zone has ended" } else { "" };
        ApiError::invalid(format!("{error}{alternative}")).with_field(error.field)
    })?;
    orders.weight_limit.check(order.weight)
}

fn new_record(orders: &Orders, sender: &Sender, id: String, order: &NewOrder, at: f64) -> Delivery {
    let mut record = with_trace_context(Delivery::new(id, order, &orders.zones.known(), at));
    if sender.principal.tenant != DEFAULT_TENANT {
        record.tenant = Lenient::new(sender.principal.tenant.clone());
    }
    record.made_up = sender.is_generator.then_some(true).into();
    record.chain = sender.chain.clone().into();
    record.next_wave_at = sender.pause_sec.map(|seconds| at + f64::from(seconds)).into();
    record
}

/// The idempotency key's entry, unless it is absent or has expired.
async fn valid_entry(
    orders: &Orders,
    budget: Budget<'_>,
    key: Option<&str>,
) -> Result<Option<IdempotencyEntry>, ApiError> {
    let Some(key) = key.map(keys::idem) else {
        return Ok(None);
    };
    let found =
        budget.run(|| orders.kv.get::<IdempotencyEntry>(&key)).await.map_err(|failure| api_error(&failure.error))?;
    Ok(found.map(|found| found.value).filter(|entry| entry.is_valid(orders.now())))
}

async fn store_with_key(
    orders: &Orders,
    sender: &Sender,
    budget: Budget<'_>,
    order: &NewOrder,
    key: String,
    id: String,
) -> Result<Accepted, ApiError> {
    let own = IdempotencyEntry {
        id,
        body_hash: stable_hash(canonical(order).as_bytes()),
        at: orders.now(),
        is_secure: !sender.principal.is_open(),
    };
    let record_of = |entry: &IdempotencyEntry| new_record(orders, sender, entry.id.clone(), order, entry.at);
    let record = record_of(&own);
    let may_have_written = match claim(orders, budget, &key, &own, &record).await? {
        KeyOwner::ThisAttempt(Ok((Swap::Done(_), _))) => {
            publish(orders, &record);
            return Ok(Accepted { record, is_new: true });
        }
        // If the swap of the record had a conflict, a retry has written it. If the write failed, its
        // outcome may be unknown.
        KeyOwner::ThisAttempt(result) => result.is_err_and(|error| error.is_outcome_unknown()),
        KeyOwner::EarlierAttempt => true,
        KeyOwner::OtherRequest(existing) => {
            let record = match find(orders, budget, &existing.id).await? {
                Some(found) => found,
                None => {
                    let record = record_of(&existing);
                    store(orders, budget, &record, true, false).await?.into_record(record)
                }
            };
            return Ok(Accepted { record, is_new: false });
        }
    };
    let record = store(orders, budget, &record, true, may_have_written).await?.into_record(record);
    Ok(Accepted { record, is_new: true })
}

/// Claims the key for `own` and stores `record` with it, or finds out which request owns the key.
async fn claim(
    orders: &Orders,
    budget: Budget<'_>,
    key: &str,
    own: &IdempotencyEntry,
    record: &Delivery,
) -> Result<KeyOwner, ApiError> {
    let key = keys::idem(key);
    let mut expected: Option<Version> = None;
    for _ in 0..CLAIMS_MAX {
        let claimed = budget
            .run(|| try_claim(orders, &key, expected.as_ref(), own, record))
            .await
            .map_err(|failure| not_stored(&own.id, &failure, true))?;
        let found = match claimed {
            ClaimResult::Done(result) => return Ok(KeyOwner::ThisAttempt(result)),
            ClaimResult::Conflict(found) => found,
        };
        match found {
            // An earlier attempt of this request took effect although its outcome was unknown.
            Some(found) if found.value.id == own.id => return Ok(KeyOwner::EarlierAttempt),
            Some(found) if !found.value.is_valid(own.at) => expected = Some(found.version),
            Some(found) if found.value.body_hash == own.body_hash => return Ok(KeyOwner::OtherRequest(found.value)),
            Some(_) => {
                return Err(ApiError::invalid(
                    "Idempotency-Key: this key was used for an order with another body; expected the same body or a new key",
                )
                .with_field("Idempotency-Key"));
            }
            None => expected = None,
        }
    }
    Err(ApiError::unavailable("the idempotency key changed while it was being read; send the order again")
        .retry_after_sec(1))
}

/// Claims the key if its entry has the version `expected`, and stores the order in the same batch.
async fn try_claim(
    orders: &Orders,
    key: &str,
    expected: Option<&Version>,
    own: &IdempotencyEntry,
    record: &Delivery,
) -> Result<ClaimResult, KvError> {
    let mut ops = store_ops(orders, record)?;
    ops.insert(0, op::cas(key, expected, own)?);
    let mut results = orders.kv.batch(ops, true).await?.into_iter();
    let swap = match results.next() {
        Some(result) => result.into_swap()?,
        None => return Err(unexpected("cas", None)),
    };
    if swap.is_done() {
        Ok(ClaimResult::Done(store_results(results)))
    } else {
        swap.found(key).map(ClaimResult::Conflict)
    }
}

async fn find(orders: &Orders, budget: Budget<'_>, id: &str) -> Result<Option<Delivery>, ApiError> {
    let key = keys::delivery(id);
    let found = budget.run(|| orders.kv.get::<Delivery>(&key)).await.map_err(|failure| api_error(&failure.error))?;
    orders.listing.or_archived(found, id).await
}

/// Writes `open:` and the record, and publishes the order when the record is new. With `may_have_written` an
/// earlier attempt of this request may have created the record; then it publishes an existing record too.
async fn store(
    orders: &Orders,
    budget: Budget<'_>,
    record: &Delivery,
    has_key: bool,
    may_have_written: bool,
) -> Result<StoreOutcome, ApiError> {
    let may_have_written = AtomicBool::new(may_have_written);
    let (swap, open_version) = budget
        .run(|| async {
            let result = try_store(orders, record).await;
            if result.as_ref().is_err_and(KvError::is_outcome_unknown) {
                may_have_written.store(true, Ordering::Relaxed);
            }
            result
        })
        .await
        .map_err(|mut failure| {
            failure.outcome_unknown |= may_have_written.load(Ordering::Relaxed);
            not_stored(&record.id, &failure, has_key)
        })?;
    if swap.is_done() {
        publish(orders, record);
        return Ok(StoreOutcome::Created);
    }
    let found = swap.found::<Delivery>(&record.id).map_err(|error| api_error(&error))?.map(|found| found.value);
    let Some(found) = found else {
        return Err(
            ApiError::unavailable(format!("order {} changed while it was being stored", record.id)).retry_after_sec(1)
        );
    };
    if may_have_written.load(Ordering::Relaxed) {
        publish(orders, record);
    }
    if !found.status.is_open() {
        // The order has ended meanwhile, so the `open:` entry that was just written must go. If this fails,
        // the dispatcher's sweep removes it.
        let _ = orders.kv.delete_version(&keys::open(&record.id), &open_version).await;
    }
    Ok(StoreOutcome::Existing(Box::new(found)))
}

async fn try_store(orders: &Orders, record: &Delivery) -> StoreResult {
    store_results(orders.kv.batch(store_ops(orders, record)?, true).await?.into_iter())
}

/// The operations that store an order, in their order.
fn store_ops(orders: &Orders, record: &Delivery) -> Result<Vec<BatchOp>, KvError> {
    let open = OpenEntry::new(record.id.clone(), orders.now());
    let mut ops = order_index::puts(Indexed::of(record).keys(&record.id))?;
    ops.push(op::put(keys::open(&record.id), &open)?);
    ops.push(op::cas(keys::delivery(&record.id), None, record)?);
    Ok(ops)
}

/// The results of [`store_ops`].
fn store_results(results: impl Iterator<Item = OpResult>) -> StoreResult {
    let mut puts: Vec<OpResult> = results.collect();
    let created = puts.pop();
    let mut open_version = None;
    for result in puts {
        match result {
            OpResult::Put(Put::Done(version)) => open_version = Some(version),
            // This key may have been written or not, but the record was not tried. So the order has certainly
            // not been stored.
            OpResult::Failed(KvError::Unknown { detail }) => return Err(KvError::Unavailable { detail }),
            OpResult::Failed(error) => return Err(error),
            other => return Err(unexpected("put", Some(&other))),
        }
    }
    match (created, open_version) {
        (Some(result), Some(version)) => Ok((result.into_swap()?, version)),
        (created, _) => Err(unexpected("cas", created.as_ref())),
    }
}

fn unexpected(op: &str, result: Option<&OpResult>) -> KvError {
    KvError::Decode { detail: format!("batch: the result of a {op} was expected, not {result:?}") }
}

fn publish(orders: &Orders, record: &Delivery) {
    tracing::info!("[gateway] NEW delivery id={} weight={}", record.id, record.weight);
    orders.index.push(record.id.clone());
    orders.notifications.send(Message::Accepted(DeliveryRequest::of(record)));
}

fn not_stored(id: &str, failure: &RetryError, has_key: bool) -> ApiError {
    if !failure.outcome_unknown {
        return api_error(&failure.error);
    }
    let again = if has_key {
        "send it again with the same Idempotency-Key"
    } else {
        "send orders with an Idempotency-Key, which makes it safe to repeat them"
    };
    let detail = format!(
        "it is not known whether order {id} was stored ({}); check GET /deliveries/{id}, or {again}",
        failure.error
    );
    outcome_unknown(id, detail)
}

impl StoreOutcome {
    fn into_record(self, own: Delivery) -> Delivery {
        match self {
            Self::Created => own,
            Self::Existing(found) => *found,
        }
    }
}
