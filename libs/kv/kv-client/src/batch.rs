//! The results of a batch: one per operation, typed by its kind.

use http_client::StatusCode;
use kv_api::{BatchOp, CasAnswer, Item, LockAnswer, OkAnswer, PutAnswer, RawValue, Version};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::transport::{Effect, failure};
use crate::{Incr, KvError, Put, Swap, Versioned};

/// The result of one operation of a batch.
#[derive(Debug, Clone)]
pub enum OpResult {
    /// `get`: the value, or `None` when the key is absent. Numbers beyond 64 bits are rounded; [`crate::Kv::get_many`] keeps them.
    Got(Option<Versioned<Value>>),
    /// `put`.
    Put(Put),
    /// `cas`.
    Cas(Swap),
    /// `incr`.
    Incr(Incr),
    /// `delete`: the key is gone. This is also the result if it did not exist.
    Deleted,
    /// `delete` with a version: the value has a different version, so it was not deleted.
    DeleteRefused {
        /// The current version.
        version: Option<Version>,
    },
    /// `lock`: the server's response; `ok` says whether the lock was acquired.
    Lock(LockAnswer),
    /// `unlock`: whether it was released.
    Unlocked(bool),
    /// The operation was not run, because an earlier operation of the `ordered` batch failed or was rejected.
    NotRun,
    /// The operation failed. The error means the same as for the single call.
    Failed(KvError),
}

impl OpResult {
    /// True if the operation succeeded: a `get` that got a response, or a change that took effect.
    #[must_use]
    pub fn is_done(&self) -> bool {
        match self {
            Self::Got(_) | Self::Deleted => true,
            Self::Put(outcome) => matches!(outcome, Put::Done(_)),
            Self::Cas(outcome) => matches!(outcome, Swap::Done(_)),
            Self::Incr(outcome) => matches!(outcome, Incr::Done { .. }),
            Self::Lock(response) => response.ok,
            Self::Unlocked(ok) => *ok,
            Self::DeleteRefused { .. } | Self::NotRun | Self::Failed(_) => false,
        }
    }

    /// Discards the response.
    ///
    /// # Errors
    /// The error of a failed operation. A rejection is not an error.
    pub fn check(self) -> Result<(), KvError> {
        match self {
            Self::Failed(error) => Err(error),
            _ => Ok(()),
        }
    }

    /// The parsed value of a `get`.
    ///
    /// # Errors
    /// The error of a failed operation. [`KvError::Decode`] if the operation was not a `get`, or if the value is not a `T`.
    pub fn into_got<T: DeserializeOwned>(self) -> Result<Option<Versioned<T>>, KvError> {
        match self {
            Self::Got(None) => Ok(None),
            Self::Got(Some(found)) => {
                let Versioned { value, version, key } = found;
                let value = serde_json::from_value(value).map_err(|error| KvError::decode(&key, error))?;
                Ok(Some(Versioned { value, version, key }))
            }
            Self::Failed(error) => Err(error),
            other => Err(KvError::decode("batch", format_args!("the result of a get was expected, not {other:?}"))),
        }
    }

    /// The outcome of a `cas`.
    ///
    /// # Errors
    /// The error of a failed operation. [`KvError::Decode`] if the operation was not a `cas`.
    pub fn into_swap(self) -> Result<Swap, KvError> {
        match self {
            Self::Cas(swap) => Ok(swap),
            Self::Failed(error) => Err(error),
            other => Err(KvError::decode("batch", format_args!("the result of a cas was expected, not {other:?}"))),
        }
    }
}

/// Whether a batch can change anything.
pub(crate) fn effect(ops: &[BatchOp]) -> Effect {
    if ops.iter().all(|op| matches!(op, BatchOp::Get { .. })) {
        Effect::Read
    } else {
        let coordinates = |op| matches!(op, &BatchOp::Lock { .. } | &BatchOp::Unlock { .. } | &BatchOp::Incr { .. });
        Effect::NamedBatch { needs_kvfront: ops.iter().any(coordinates) }
    }
}

/// The part of a result that every operation has.
#[derive(Deserialize)]
struct Status {
    status: u16,
}

/// The indexes among `requested` whose values may have been omitted from a full response. They are always fewer, so retries end.
pub(crate) fn omitted(results: &[(BatchOp, Box<RawValue>)], requested: Vec<usize>) -> Vec<usize> {
    /// A response with fewer bytes of values was not truncated because of its size.
    const FULL_MIN_BYTES: usize = 512 << 10;
    let is_large =
        |indexes: &[usize]| indexes.iter().map(|&at| results[at].1.get().len()).sum::<usize>() >= FULL_MIN_BYTES;
    if !is_large(&requested) {
        return Vec::new();
    }
    let (unavailable, read): (Vec<_>, Vec<_>) = requested.into_iter().partition(|&at| {
        serde_json::from_str(results[at].1.get())
            .is_ok_and(|Status { status }| StatusCode::SERVICE_UNAVAILABLE == status)
    });
    if is_large(&read) { unavailable } else { Vec::new() }
}

/// Parses one result according to its operation.
pub(crate) fn typed(op: &BatchOp, result: &RawValue) -> OpResult {
    let (key, _) = op.target();
    let what = || format!("batch: {} {key:?}", name(op));
    let status = serde_json::from_str::<Status>(result.get()).ok();
    let Some(status) = status.and_then(|found| StatusCode::from_u16(found.status).ok()) else {
        return OpResult::Failed(KvError::decode(&what(), "the result has no status"));
    };
    match status {
        StatusCode::FAILED_DEPENDENCY => return OpResult::NotRun,
        StatusCode::NOT_FOUND if matches!(op, BatchOp::Get { .. }) => return OpResult::Got(None),
        status if !status.is_success() => {
            let effect = effect(std::slice::from_ref(op));
            return OpResult::Failed(failure(effect, &what(), status, result.get().as_bytes()));
        }
        _ => {}
    }
    parse_success(op, &what(), result).unwrap_or_else(OpResult::Failed)
}

/// Parses the result of a `get` directly as a `T`.
pub(crate) fn got<T: DeserializeOwned>(op: &BatchOp, result: &RawValue) -> Result<Option<Versioned<T>>, KvError> {
    match serde_json::from_str::<Item>(result.get()) {
        Ok(item) => Versioned::of_item(item).map(Some),
        Err(_) => typed(op, result).into_got(),
    }
}

fn parse_success(op: &BatchOp, what: &str, result: &RawValue) -> Result<OpResult, KvError> {
    Ok(match op {
        BatchOp::Get { .. } => OpResult::Got(Some(Versioned::of_item(parse::<Item>(what, result)?)?)),
        BatchOp::Put { .. } => OpResult::Put(Put::of(what, parse::<PutAnswer>(what, result)?)?),
        BatchOp::Cas { .. } => OpResult::Cas(Swap::of(what, parse::<CasAnswer>(what, result)?)?),
        BatchOp::Delete { .. } => {
            let response: CasAnswer = parse(what, result)?;
            if response.ok { OpResult::Deleted } else { OpResult::DeleteRefused { version: response.version } }
        }
        BatchOp::Incr { .. } => OpResult::Incr(Incr::of(what, parse(what, result)?)?),
        BatchOp::Lock { .. } => OpResult::Lock(parse(what, result)?),
        BatchOp::Unlock { .. } => OpResult::Unlocked(parse::<OkAnswer>(what, result)?.ok),
    })
}

fn parse<A: DeserializeOwned>(what: &str, result: &RawValue) -> Result<A, KvError> {
    serde_json::from_str(result.get()).map_err(|error| KvError::decode(what, error))
}

fn name(op: &BatchOp) -> &'static str {
    match op {
        BatchOp::Get { .. } => "get",
        BatchOp::Put { .. } => "put",
        BatchOp::Cas { .. } => "cas",
        BatchOp::Incr { .. } => "incr",
        BatchOp::Delete { .. } => "delete",
        BatchOp::Lock { .. } => "lock",
        BatchOp::Unlock { .. } => "unlock",
    }
}
