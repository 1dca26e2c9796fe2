//! `POST /kv/batch` on the node's own data. Each operation has its own response.
//!
//! Operations on the same key or lock run in order. The others run concurrently, so that the writer can commit them together.

use std::collections::HashMap;
use std::sync::Arc;

use axum::extract::State;
use axum::http::StatusCode;
use kv_api::{CasAnswer, Item, LockAnswer, OkAnswer, Operation, PutAnswer, ReceivedBatch};
use kv_http::CheckedJson;
use serde::Serialize;
use serde_json::Value;
use service::http::{ApiError, Json, ResponseBudget, ResponseFull, detached};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::errors::rule_violation;
use super::ops;
use super::routes::{NodeChecks, REQUEST_ID_IGNORED};
use crate::node::Node;

/// Gets of one batch that run at a time. Their values count against the memory limit only once they are read.
const PARALLEL_GETS: usize = 16;

/// Like [`kv_api::BatchAnswer`], with typed results, so that values keep their text.
#[derive(Serialize)]
pub(super) struct Results {
    results: Vec<OpResult>,
}

/// The status and body that the operation's own route would return.
#[derive(Serialize)]
struct OpResult {
    #[serde(flatten)]
    body: Body,
    status: u16,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Body {
    Item(Item),
    Put(PutAnswer),
    Cas(CasAnswer),
    Lock(LockAnswer),
    Unlock(OkAnswer),
    Error(Value),
}

impl OpResult {
    fn is_done(&self) -> bool {
        match &self.body {
            Body::Item(_) => true,
            Body::Put(PutAnswer { ok, .. })
            | Body::Cas(CasAnswer { ok, .. })
            | Body::Lock(LockAnswer { ok, .. })
            | Body::Unlock(OkAnswer { ok }) => *ok,
            Body::Error(_) => false,
        }
    }
}

impl From<ApiError> for OpResult {
    fn from(error: ApiError) -> Self {
        Self { body: Body::Error(error.body()), status: error.status.as_u16() }
    }
}

impl From<ResponseFull> for OpResult {
    fn from(full: ResponseFull) -> Self {
        ApiError::unavailable(full.to_string()).into()
    }
}

pub(super) async fn batch(
    State(node): State<Arc<Node>>,
    NodeChecks(checks): NodeChecks,
    CheckedJson(body): CheckedJson<ReceivedBatch>,
) -> Result<Json<Results>, ApiError> {
    let count = body.ops.len();
    if count > kv_api::MAX_BATCH_OPS {
        let detail = format!("ops: {count} operations; at most {} are allowed", kv_api::MAX_BATCH_OPS);
        return Err(ApiError::too_large(detail));
    }
    checks.batch(&body)?;
    if body.ops.iter().any(|received| received.request_id.is_some()) {
        checks.warnings.add(REQUEST_ID_IGNORED);
    }
    let ops = body.ops.into_iter().map(|received| received.op).collect();
    let budget = Arc::new(ResponseBudget::of_request());
    // Runs to its end even if the client disconnects: the operations of an ordered batch belong together.
    let results = detached(async move {
        if body.ordered { Ok(ordered(&node, ops, &budget).await) } else { concurrent(&node, ops, &budget).await }
    });
    Ok(Json(Results { results: results.await? }))
}

async fn ordered(node: &Node, ops: Vec<Operation>, budget: &ResponseBudget) -> Vec<OpResult> {
    let mut results: Vec<OpResult> = Vec::with_capacity(ops.len());
    for op in ops {
        results.push(if results.last().is_none_or(OpResult::is_done) {
            run(node, op, budget).await
        } else {
            let detail = "not run: an operation before it failed or was refused";
            ApiError::new(StatusCode::FAILED_DEPENDENCY, detail).into()
        });
    }
    results
}

async fn concurrent(
    node: &Arc<Node>,
    ops: Vec<Operation>,
    budget: &Arc<ResponseBudget>,
) -> Result<Vec<OpResult>, ApiError> {
    let mut results = Vec::with_capacity(ops.len());
    let mut by_target: HashMap<(String, bool), Vec<(usize, Operation)>> = HashMap::new();
    for (index, op) in ops.into_iter().enumerate() {
        let (key, is_lock) = op.target();
        by_target.entry((key.to_owned(), is_lock)).or_default().push((index, op));
    }
    let mut running = JoinSet::new();
    let gets = Arc::new(Semaphore::new(PARALLEL_GETS));
    for ops in by_target.into_values() {
        let (node, budget, gets) = (Arc::clone(node), Arc::clone(budget), Arc::clone(&gets));
        running.spawn(async move {
            let mut done = Vec::with_capacity(ops.len());
            for (index, op) in ops {
                let _permit = match op {
                    Operation::Get(_) => gets.acquire().await.ok(),
                    _ => None,
                };
                done.push((index, run(&node, op, &budget).await));
            }
            done
        });
    }
    while let Some(done) = running.join_next().await {
        let died = |_| ApiError::internal("the server failed while handling this batch").with("outcome", "unknown");
        results.extend(done.map_err(died)?);
    }
    results.sort_unstable_by_key(|(index, _)| *index);
    Ok(results.into_iter().map(|(_, result)| result).collect())
}

async fn run(node: &Node, op: Operation, budget: &ResponseBudget) -> OpResult {
    if let Err(error) = kv_api::check_key(op.target().0) {
        return rule_violation(&error).into();
    }
    if let (Operation::Get(_), Err(full)) = (&op, budget.check()) {
        return full.into();
    }
    let body = match op {
        Operation::Get(key) => ops::get(node, &key).await.map(Body::Item),
        Operation::Put(key, body) => ops::put(node, &key, body, None).await.map(Body::Put),
        Operation::Cas(body) => ops::cas(node, body).await.map(Body::Cas),
        // A retry would count again, because a node's own API has no request ids.
        Operation::Incr(_) => {
            Err(ApiError::invalid("op: got \"incr\", which a kvstore's own API does not have; send it to kvfront")
                .with("field", "op"))
        }
        Operation::Delete(key, query) => ops::delete(node, &key, &query, None).await.map(Body::Cas),
        Operation::Lock(name, query) => {
            let response = ops::acquire(node, &name, query.ttl_sec, query.owner.as_deref()).await;
            response.map(Body::Lock)
        }
        Operation::Unlock(name, query) => ops::release(node, &name, query.token.as_deref()).await.map(Body::Unlock),
    };
    // A get or a failed CAS has changed nothing, so the client can retry it alone.
    if let Ok(Body::Item(Item { value, .. }) | Body::Cas(CasAnswer { ok: false, current: Some(value), .. })) = &body
        && let Err(full) = budget.reserve(value.get().len())
    {
        return full.into();
    }
    body.map_or_else(OpResult::from, |body| OpResult { body, status: 200 })
}
