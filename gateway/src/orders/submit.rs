//! Stores an order in the KV with one ordered batch, which stops at the first operation that fails or is
//! refused.
//!
//! **Without an `Idempotency-Key`** the batch writes the order's index keys, if it has any ([`crate::order_index`]), and
//! `open:{id}`, and then creates the record `delivery:{id}`. Once the record exists the order is accepted and can be
//! found, whatever happens to this process.
//!
//! **With a key** the batch begins with a compare-and-swap on `idem:{key}`. It decides for good which id the
//! order has and which request answers 201. When it is refused, the rest of the batch is not done. The
//! request then reads the record with the id from the key's entry. If there is none, because the first
//! request may have died half-way, it writes the record itself. It does not matter which request writes it:
//! apart from the trace context, the content follows from the key's entry and the body, which is the same.
//!
//! **After an unknown outcome** everything may be repeated. The swap finds its own id in the entry, `open:`
//! is a plain put, and the record is created only if it is absent. Each attempt writes `open:` anew, because
//! the dispatcher removes entries that stay without a record (by comparing versions).
//!
//! An order with a key is therefore retried for up to ten seconds while the KV is alive but slow, for example
//! because a disk stalls; see [`crate::kv::retry`].
//!
//! An entry is valid for a day ([`idempotency::REMEMBER_FOR`]). An older one is replaced by comparing versions, as if it
//! were absent. [`super::idempotency`] removes those that no request uses again.

use std::sync::atomic::{AtomicBool, Ordering};

use domain::delivery::{Delivery, OpenEntry};
use domain::events::DeliveryRequest;
use domain::keys;
use domain::order::{NewOrder, due_at};
use error::Outcome;
use futures_util::future::BoxFuture;
use http::HeaderMap;
use kv_client::{BatchOp, KvError, OpResult, Put, Swap, Version, Versioned, op};
use schemars::JsonSchema;
use service::auth::{DEFAULT_TENANT, TENANT_FIELD};
use service::http::ApiError;
use uuid::Uuid;

use super::idempotency::{self, IdempotencyEntry};
use super::order_body::canonical;
use super::sender::{CHAIN_FIELD, Sender};
use super::traces::on_behalf;
use crate::app::App;
use crate::hash::stable_hash;
use crate::kv::error::{api_error, outcome_unknown};
use crate::kv::retry::{Budget, RetryError};
use crate::order_index::{self, Indexed};

/// The header that makes an order safe to send again.
pub(crate) const IDEMPOTENCY_KEY_NAME: &str = "Idempotency-Key";
/// Longest idempotency key, in bytes.
const IDEMPOTENCY_KEY_MAX_BYTES: usize = 255;

/// How many times a request tries to claim a key whose entry keeps changing. An entry changes only when it is
/// created, replaced after its day, or removed.
const CLAIMS_MAX: u32 = 3;

/// The value of the header. The document allows only the characters that every HTTP client can send.
#[derive(Debug, JsonSchema)]
pub(crate) struct IdempotencyKey(
    #[schemars(length(min = 1, max = IDEMPOTENCY_KEY_MAX_BYTES), pattern("^[!-~]+$"))] String,
);

/// An accepted order.
#[derive(Debug)]
pub(crate) struct Accepted {
    /// The record. For a repeated order, its current state.
    pub(crate) record: Delivery,
    /// True for exactly one answer per order.
    pub(crate) first: bool,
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
    Refused(Option<Versioned<IdempotencyEntry>>),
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
/// zone or has latitude and longitude exchanged.
pub(crate) async fn submit(
    app: &App,
    sender: &Sender,
    order: &NewOrder,
    key: Option<IdempotencyKey>,
) -> Result<Accepted, ApiError> {
    let result = submit_where_allowed(app, sender, order, key.map(|key| key.0)).await;
    match &result {
        Ok(accepted) if accepted.first => app.counters.created.inc(),
        Ok(_) => app.counters.repeated.inc(),
        Err(error) if error.status == 422 => app.counters.refused.inc(),
        Err(error) if error.outcome() == Outcome::Unknown => app.counters.unknown.inc(),
        Err(_) => app.counters.unavailable.inc(),
    };
    result
}

async fn submit_where_allowed(
    app: &App,
    sender: &Sender,
    order: &NewOrder,
    key: Option<String>,
) -> Result<Accepted, ApiError> {
    let is_alive = || -> BoxFuture<'_, bool> { Box::pin(app.quorum.is_alive(&app.kv)) };
    // Without a key the client cannot safely send the order again. So it gets an answer with the order's id
    // soon, before it gives up waiting.
    let budget = match &key {
        Some(_) => Budget::patient(&is_alive),
        None => Budget::start(),
    };
    if sender.principal.tenant != DEFAULT_TENANT
        && app.open_entries.may_exist(app.now())
        && let Some(old) = valid_entry(app, budget, key.as_deref()).await?
        && !old.is_secure
        && old.body_hash == stable_hash(canonical(order).as_bytes())
        && let Some(record) = find(app, budget, &old.id).await?
    {
        // The order was placed before `SECURE=1`, when there were no tenants. It must not be placed twice.
        return Ok(Accepted { record, first: false });
    }
    let key = key.map(|key| idempotency::of_tenant(&sender.principal.tenant, &key));
    if let Err(error) = check_allowed(app, order)
        // A repeat of an order that was accepted before the zone or the limit existed still gets its original answer.
        && valid_entry(app, budget, key.as_deref()).await?.is_none()
    {
        return Err(error);
    }
    let id = Uuid::now_v7().to_string();
    match key {
        None => {
            let record = new_record(app, sender, id, order, app.now());
            store(app, budget, &record, false, false).await.map(|stored| Accepted {
                record: stored.into_record(record),
                first: true,
            })
        }
        Some(key) => submit_once(app, sender, budget, order, key, id).await,
    }
}

fn check_allowed(app: &App, order: &NewOrder) -> Result<(), ApiError> {
    let zones = app.zones.known();
    order
        .check_exchanged(&zones.bounds)
        .map_err(|error| ApiError::invalid(error.to_string()).with_field(error.field))?;
    order.check_no_fly_when_due(&zones.no_fly, app.now()).map_err(|error| {
        let due = due_at(app.now(), order.not_before);
        let is_temporary = [order.origin, order.destination]
            .into_iter()
            .filter_map(|end| zones.no_fly.zone_in_force_at(end, due))
            .all(|index| !zones.no_fly.zones()[index].is_permanent());
        let alternative = if is_temporary {
            ", or a not_before after the zone has ended"
        } else {
            ""
        };
        ApiError::invalid(format!("{error}{alternative}")).with_field(error.field)
    })?;
    app.weight_limit.check(order.weight)
}

fn new_record(app: &App, sender: &Sender, id: String, order: &NewOrder, at: f64) -> Delivery {
    let mut record = on_behalf(Delivery::new(id, order, &app.zones.known(), at));
    if sender.principal.tenant != DEFAULT_TENANT {
        record
            .extra
            .insert(TENANT_FIELD.to_owned(), sender.principal.tenant.as_str().into());
    }
    if let Some(chain) = &sender.chain {
        record.extra.insert(CHAIN_FIELD.to_owned(), chain.as_str().into());
    }
    record
}

/// The key's entry, if it belongs to an order already.
async fn valid_entry(app: &App, budget: Budget<'_>, key: Option<&str>) -> Result<Option<IdempotencyEntry>, ApiError> {
    let Some(key) = key.map(keys::idem) else {
        return Ok(None);
    };
    let found = budget
        .run(|| app.kv.get::<IdempotencyEntry>(&key))
        .await
        .map_err(|failure| api_error(&failure.error))?;
    Ok(found.map(|found| found.value).filter(|entry| entry.is_valid(app.now())))
}

async fn submit_once(
    app: &App,
    sender: &Sender,
    budget: Budget<'_>,
    order: &NewOrder,
    key: String,
    id: String,
) -> Result<Accepted, ApiError> {
    let mine = IdempotencyEntry {
        id,
        body_hash: stable_hash(canonical(order).as_bytes()),
        at: app.now(),
        is_secure: !sender.principal.is_open(),
    };
    let record_of = |entry: &IdempotencyEntry| new_record(app, sender, entry.id.clone(), order, entry.at);
    let record = record_of(&mine);
    let maybe_mine = match claim(app, budget, &key, &mine, &record).await? {
        KeyOwner::ThisAttempt(Ok((Swap::Done(_), _))) => {
            announce(app, &record);
            return Ok(Accepted { record, first: true });
        }
        // If the swap of the record was refused, a repeated request has written it. If the write failed, its
        // outcome may be unknown.
        KeyOwner::ThisAttempt(result) => result.is_err_and(|error| error.is_outcome_unknown()),
        KeyOwner::EarlierAttempt => true,
        KeyOwner::OtherRequest(theirs) => {
            let record = match find(app, budget, &theirs.id).await? {
                Some(found) => found,
                None => {
                    let record = record_of(&theirs);
                    store(app, budget, &record, true, false).await?.into_record(record)
                }
            };
            return Ok(Accepted { record, first: false });
        }
    };
    let record = store(app, budget, &record, true, maybe_mine).await?.into_record(record);
    Ok(Accepted { record, first: true })
}

/// Claims the key for `mine` and stores `record` with it, or finds out which request owns the key.
async fn claim(
    app: &App,
    budget: Budget<'_>,
    key: &str,
    mine: &IdempotencyEntry,
    record: &Delivery,
) -> Result<KeyOwner, ApiError> {
    let key = keys::idem(key);
    let mut expected: Option<Version> = None;
    for _ in 0..CLAIMS_MAX {
        let claimed = budget
            .run(|| try_claim(app, &key, expected.as_ref(), mine, record))
            .await
            .map_err(|failure| not_stored(&mine.id, &failure, true))?;
        let found = match claimed {
            ClaimResult::Done(result) => return Ok(KeyOwner::ThisAttempt(result)),
            ClaimResult::Refused(found) => found,
        };
        match found {
            // An earlier attempt of this request took effect although its outcome was unknown.
            Some(found) if found.value.id == mine.id => return Ok(KeyOwner::EarlierAttempt),
            Some(found) if !found.value.is_valid(mine.at) => expected = Some(found.version),
            Some(found) if found.value.body_hash == mine.body_hash => return Ok(KeyOwner::OtherRequest(found.value)),
            Some(_) => {
                return Err(ApiError::invalid(
                    "Idempotency-Key: this key was used for an order with another body; expected the same body or a new key",
                )
                .with_field("Idempotency-Key"));
            }
            None => expected = None,
        }
    }
    Err(
        ApiError::unavailable("the idempotency key changed while it was being read; send the order again")
            .retry_after_sec(1),
    )
}

/// Claims the key if its entry has the version `expected`, and stores the order in the same batch.
async fn try_claim(
    app: &App,
    key: &str,
    expected: Option<&Version>,
    mine: &IdempotencyEntry,
    record: &Delivery,
) -> Result<ClaimResult, KvError> {
    let mut ops = store_ops(app, record)?;
    ops.insert(0, op::cas(key, expected, mine)?);
    let mut results = app.kv.batch(ops, true).await?.into_iter();
    let swap = match results.next() {
        Some(result) => result.into_swap()?,
        None => return Err(unexpected("cas", None)),
    };
    if swap.is_done() {
        Ok(ClaimResult::Done(store_results(results)))
    } else {
        swap.found(key).map(ClaimResult::Refused)
    }
}

async fn find(app: &App, budget: Budget<'_>, id: &str) -> Result<Option<Delivery>, ApiError> {
    let key = keys::delivery(id);
    let found = budget
        .run(|| app.kv.get::<Delivery>(&key))
        .await
        .map_err(|failure| api_error(&failure.error))?;
    app.listing.or_archived(found, id).await
}

/// Writes `open:` and the record, and announces the order when the record is new. With `maybe_mine` an
/// earlier attempt of this request may have created the record; then it announces an existing record too.
async fn store(
    app: &App,
    budget: Budget<'_>,
    record: &Delivery,
    has_key: bool,
    maybe_mine: bool,
) -> Result<StoreOutcome, ApiError> {
    let maybe_mine = AtomicBool::new(maybe_mine);
    let (swap, open_version) = budget
        .run(|| async {
            let result = try_store(app, record).await;
            if result.as_ref().is_err_and(KvError::is_outcome_unknown) {
                maybe_mine.store(true, Ordering::Relaxed);
            }
            result
        })
        .await
        .map_err(|mut failure| {
            failure.outcome_unknown |= maybe_mine.load(Ordering::Relaxed);
            not_stored(&record.id, &failure, has_key)
        })?;
    if swap.is_done() {
        announce(app, record);
        return Ok(StoreOutcome::Created);
    }
    let found = swap
        .found::<Delivery>(&record.id)
        .map_err(|error| api_error(&error))?
        .map(|found| found.value);
    let Some(found) = found else {
        return Err(
            ApiError::unavailable(format!("order {} changed while it was being stored", record.id)).retry_after_sec(1),
        );
    };
    if maybe_mine.load(Ordering::Relaxed) {
        announce(app, record);
    }
    if !found.status.is_open() {
        // The order has ended meanwhile, so the `open:` entry that was just written must go. If this fails,
        // the dispatcher's sweep removes it.
        let _ = app.kv.delete_version(&keys::open(&record.id), &open_version).await;
    }
    Ok(StoreOutcome::Existing(Box::new(found)))
}

async fn try_store(app: &App, record: &Delivery) -> StoreResult {
    store_results(app.kv.batch(store_ops(app, record)?, true).await?.into_iter())
}

/// The operations that store an order, in their order.
fn store_ops(app: &App, record: &Delivery) -> Result<Vec<BatchOp>, KvError> {
    let open = OpenEntry {
        id: record.id.clone(),
        timestamp: app.now(),
    };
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
    KvError::Decode {
        detail: format!("batch: the result of a {op} was expected, not {result:?}"),
    }
}

fn announce(app: &App, record: &Delivery) {
    tracing::info!("[gateway] NEW delivery id={} weight={}", record.id, record.weight);
    app.index.push(record.id.clone());
    app.notifications.send(DeliveryRequest::of(record));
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
        "it is not known whether order {id} was stored ({}); ask GET /deliveries/{id}, or {again}",
        failure.error
    );
    outcome_unknown(id, detail)
}

impl StoreOutcome {
    fn into_record(self, mine: Delivery) -> Delivery {
        match self {
            Self::Created => mine,
            Self::Existing(found) => *found,
        }
    }
}
