//! `POST /kv/batch`: many independent operations in one request. A batch is not a transaction.
//!
//! Operations on one key run in their order, others in parallel. An `ordered` batch runs all of them one after the other and stops at
//! the first that fails or is rejected.
//!
//! A batch that has begun returns 200, so that no client repeats its writes. If a value does not fit the response's memory, only its
//! operation fails. That is always a get or a failed condition, which has changed nothing.

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use futures_util::stream::{self, StreamExt};
use kv_api::{ErrorBody, Operation, ReceivedBatch, ReceivedOp, write_open_item};
use kv_http::{CheckedJson, Checks};
use serde::Serialize;
use service::auth::Principal;
use service::http::{ApiError, ResponseBudget};
use tokio::time::Instant;

use super::request_headers::RequestHeaders;
use super::rights::{self, Action};
use super::state::Api;
use crate::model::response::{Found, OpError, OpResponse};
use crate::ops::{Attempt, Ops};

/// Bytes of the largest batch body.
pub(super) const BATCH_BODY_MAX_BYTES: usize = 16 << 20;
/// The most keys of one batch that are processed concurrently.
pub(super) const BATCH_PARALLEL_KEYS: usize = 128;
/// No wave (group of concurrent operations) starts later than this. During an outage, each would wait for its own timeout.
const WAVES_TIMEOUT: Duration = Duration::from_secs(15);
/// The status of the operations that an ordered batch skipped.
const NOT_RUN: u16 = 424;
/// About how many bytes a response without a value has.
const RESULT_BYTES: usize = 128;

/// An operation, and its attempt if the client gave it a request id.
type Op = (Operation, Option<Attempt>);
/// The result of an operation; `None` if it was not run.
type OpResult = Option<Result<OpResponse, OpError>>;

pub(super) async fn batch(
    State(api): State<Api>,
    principal: Principal,
    headers: RequestHeaders,
    checks: Checks,
    CheckedJson(body): CheckedJson<ReceivedBatch>,
) -> Result<Response, ApiError> {
    headers.check_batch()?;
    let ops = body.ops.len();
    if ops > kv_api::MAX_BATCH_OPS {
        let detail = format!("ops: got {ops} operations; at most {} are allowed", kv_api::MAX_BATCH_OPS);
        return Err(ApiError::too_large(detail).with("field", "ops"));
    }
    for ReceivedOp { op, .. } in &body.ops {
        rights::check(&principal, op.target().0, Action::from(op))?;
    }
    checks.batch(&body)?;
    let all = named_ops(&api.ops, &headers, body.ops)?;
    let budget = ResponseBudget::of_request();
    let response = if body.ordered {
        api.run_sized(1, move |ops| async move { Ok(response_body(&all, run_ordered(&ops, &all, &budget).await)) })
            .await?
    } else {
        let groups = group_by_key(&all);
        let at_once = groups.len().min(BATCH_PARALLEL_KEYS);
        api.run_sized(at_once, move |ops| async move {
            Ok(response_body(&all, run_grouped(&ops, &all, groups, &budget).await))
        })
        .await?
    };
    Ok(([(CONTENT_TYPE, "application/json")], response).into_response())
}

/// One invalid request id fails the whole batch, before any operation runs.
fn named_ops(all: &Ops, headers: &RequestHeaders, ops: Vec<ReceivedOp>) -> Result<Vec<Op>, OpError> {
    ops.into_iter()
        .map(|ReceivedOp { op, request_id, .. }| {
            let attempt = headers.attempt_in_batch(all, request_id.as_deref())?;
            Ok((op, attempt))
        })
        .collect()
}

/// The indexes of each key's operations.
fn group_by_key(ops: &[Op]) -> Vec<Vec<usize>> {
    let mut positions: HashMap<(&str, bool), usize> = HashMap::with_capacity(ops.len());
    let mut groups: Vec<Vec<usize>> = Vec::with_capacity(ops.len());
    for (index, (op, _)) in ops.iter().enumerate() {
        let group_index = *positions.entry(op.target()).or_insert_with(|| {
            groups.push(Vec::new());
            groups.len() - 1
        });
        groups[group_index].push(index);
    }
    groups
}

async fn run_grouped(all: &Ops, ops: &[Op], groups: Vec<Vec<usize>>, budget: &ResponseBudget) -> Vec<OpResult> {
    let mut results: Vec<OpResult> = std::iter::repeat_with(|| None).take(ops.len()).collect();
    // Most keys have one operation in a batch. Those are driven together.
    let (single, several): (Vec<_>, Vec<_>) = groups.into_iter().partition(|group| group.len() == 1);
    let single = run_waves(all, ops, single.concat(), budget, &mut results);
    let several = stream::iter(several)
        .map(|group| async move {
            let mut results = Vec::with_capacity(group.len());
            for index in group {
                results.push((index, run_one(all, &ops[index], budget).await));
            }
            results
        })
        .buffer_unordered(BATCH_PARALLEL_KEYS)
        .collect::<Vec<_>>();
    let ((), several) = tokio::join!(single, several);
    for (index, result) in several.into_iter().flatten() {
        results[index] = Some(result);
    }
    results
}

/// Runs the operations at these indexes, which have different keys, and stores their results.
async fn run_waves(all: &Ops, ops: &[Op], indexes: Vec<usize>, budget: &ResponseBudget, results: &mut [OpResult]) {
    let mut commands = VecDeque::with_capacity(indexes.len());
    let mut positions = VecDeque::with_capacity(indexes.len());
    for index in indexes {
        let (op, attempt) = &ops[index];
        match all.command_in_batch(op, *attempt) {
            Ok(command) => {
                positions.push_back(index);
                commands.push_back(command);
            }
            Err(error) => results[index] = Some(Err(error)),
        }
    }
    let deadline = Instant::now() + WAVES_TIMEOUT;
    while !commands.is_empty() && Instant::now() < deadline {
        let outcomes = all.engine.run_wave(&mut commands, BATCH_PARALLEL_KEYS).await;
        for (index, outcome) in positions.drain(..outcomes.len()).zip(outcomes) {
            let response = outcome.and_then(|response| response.for_op(&ops[index].0, all.engine.rf()));
            results[index] = Some(response.and_then(|response| reserved(response, budget)));
        }
        if let Err(full) = budget.check() {
            for (index, command) in std::mem::take(&mut positions).into_iter().zip(std::mem::take(&mut commands)) {
                if command.command.is_read() {
                    results[index] = Some(Err(full.into()));
                } else {
                    positions.push_back(index);
                    commands.push_back(command);
                }
            }
        }
    }
    for index in positions {
        let reason = format!("the batch did not start this operation within {WAVES_TIMEOUT:?}");
        results[index] = Some(Err(OpError::Refused(reason)));
    }
}

async fn run_one(all: &Ops, (op, attempt): &Op, budget: &ResponseBudget) -> Result<OpResponse, OpError> {
    if matches!(op, Operation::Get(_)) {
        budget.check()?;
    }
    reserved(all.run_in_batch(op, *attempt).await?, budget)
}

/// Reserves memory for the value in an operation's response, or fails the operation.
fn reserved(response: OpResponse, budget: &ResponseBudget) -> Result<OpResponse, OpError> {
    if let bytes @ 1.. = value_bytes(&response) {
        budget.reserve(bytes)?;
    }
    Ok(response)
}

/// The size of the stored value in a response. The response to a write that took effect has none.
fn value_bytes(response: &OpResponse) -> usize {
    match response {
        OpResponse::Found(found) => found.value.len(),
        OpResponse::Cas(cas) if !cas.ok => cas.current.as_ref().map_or(0, |current| current.get().len()),
        _ => 0,
    }
}

async fn run_ordered(all: &Ops, ops: &[Op], budget: &ResponseBudget) -> Vec<OpResult> {
    let mut results: Vec<OpResult> = Vec::with_capacity(ops.len());
    for op in ops {
        let result = run_one(all, op, budget).await;
        let stops = result.as_ref().map_or(true, OpResponse::is_rejection);
        results.push(Some(result));
        if stops {
            break;
        }
    }
    results.resize_with(ops.len(), || None);
    results
}

/// The batch's response: for each operation, the body and status that it would get as a single request.
fn response_body(ops: &[Op], results: Vec<OpResult>) -> Vec<u8> {
    let values = results.iter().map(|result| match result {
        Some(Ok(response)) => value_bytes(response),
        _ => 0,
    });
    let mut out = Vec::with_capacity(ops.len() * RESULT_BYTES + values.sum::<usize>());
    out.extend_from_slice(b"{\"results\":[");
    let mut last_run = 0;
    for (index, ((op, _), result)) in ops.iter().zip(results).enumerate() {
        if index > 0 {
            out.push(b',');
        }
        if result.is_some() {
            last_run = index;
        }
        match result {
            Some(Ok(OpResponse::Found(Found { value, version }))) => {
                write_open_item(&mut out, op.target().0, &value, version);
                out.extend_from_slice(b",\"status\":200}");
            }
            Some(Ok(OpResponse::Put(response))) => write_result(&mut out, 200, response),
            Some(Ok(OpResponse::Cas(response))) => write_result(&mut out, 200, response),
            Some(Ok(OpResponse::Incr(response))) => write_result(&mut out, 200, response),
            Some(Ok(OpResponse::Lock(response))) => write_result(&mut out, 200, response),
            Some(Ok(OpResponse::Ok(response))) => write_result(&mut out, 200, response),
            Some(Err(error)) => write_error(&mut out, error),
            None => {
                let detail = format!("not run: operation {last_run} of this ordered batch failed or was refused");
                write_result(&mut out, NOT_RUN, ErrorBody { detail, outcome: None });
            }
        }
    }
    out.extend_from_slice(b"]}");
    out
}

/// An operation's response body, with its HTTP status.
#[derive(Serialize)]
struct WithStatus<T> {
    #[serde(flatten)]
    body: T,
    status: u16,
}

fn write_result<T: Serialize>(out: &mut Vec<u8>, status: u16, body: T) {
    let start = out.len();
    if let Err(error) = serde_json::to_writer(&mut *out, &WithStatus { body, status }) {
        out.truncate(start);
        write_error(out, OpError::Internal(format!("cannot encode the response: {error}")));
    }
}

fn write_error(out: &mut Vec<u8>, error: OpError) {
    let error = ApiError::from(error);
    let (body, status) = (error.body(), error.status.as_u16());
    // Serializing strings and numbers into memory cannot fail.
    let _ = serde_json::to_writer(out, &WithStatus { body, status });
}

#[cfg(test)]
mod tests {
    use kv_api::{BatchAnswer, Item, OkAnswer, ReleaseQuery, stored_value};
    use serde_json::json;

    use super::*;

    #[test]
    fn the_manual_serialization_matches_serde() {
        let version = "0000000000000001-0000000000000002".parse().unwrap();
        let found = OpResponse::Found(Found { value: "7".into(), version });
        let results =
            vec![Some(Ok(found)), Some(Ok(OpResponse::Ok(OkAnswer { ok: true }))), Some(Err(OpError::NotFound)), None];
        let body = response_body(&vec![(Operation::Get("a".to_owned()), None); 4], results);
        let item = Item { key: "a".to_owned(), value: stored_value("7").unwrap(), version: Some(version.into()) };
        let expected = [
            json!(WithStatus { body: item, status: 200 }),
            json!({"ok": true, "status": 200}),
            json!({"detail": kv_api::KEY_NOT_FOUND, "status": 404}),
            json!({"detail": "not run: operation 2 of this ordered batch failed or was refused", "status": 424}),
        ];
        assert_eq!(serde_json::from_slice::<BatchAnswer>(&body).unwrap().results, expected);
    }

    #[test]
    fn one_keys_operations_stay_in_order_and_locks_are_not_keys() {
        let get = |key: &str| Operation::Get(key.to_owned());
        let unlock = Operation::Unlock("a".to_owned(), ReleaseQuery::default());
        let ops = [get("a"), get("b"), get("a"), unlock].map(|op| (op, None));
        assert_eq!(group_by_key(&ops), [vec![0, 2], vec![1], vec![3]]);
    }
}
