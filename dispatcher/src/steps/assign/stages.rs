//! Merges the KV calls of concurrent attempts, so that a hundred assignments take six requests instead of three hundred.
//!
//! A *stage* is one unordered batch with the next operation of every attempt. An attempt sends an operation of an ordered call only after
//! the previous one has succeeded, so it sees the same results as with a request of its own. Only consecutive reads share a stage.

use std::sync::Arc;

use async_trait::async_trait;
use futures_util::future::join_all;
use kv_client::{BatchOp, KvError, OpResult, Page};
use serde_json::Value;
use tokio::sync::{mpsc, oneshot};

use crate::limits::ASSIGN_CONCURRENCY;
use crate::store::Store;

type Results = Result<Vec<OpResult>, KvError>;

/// One attempt's part of a stage.
struct Call {
    ops: Vec<BatchOp>,
    reply: oneshot::Sender<Results>,
}

struct Staged {
    store: Arc<dyn Store>,
    /// Holds at most one call per attempt.
    calls: mpsc::UnboundedSender<Call>,
}

/// Returns a store whose batches are merged, and the future that sends them to `store`. That future must run beside the callers, and ends
/// when the returned store is dropped.
pub(super) fn staged(store: Arc<dyn Store>) -> (Arc<dyn Store>, impl Future<Output = ()>) {
    let (calls, mut waiting) = mpsc::unbounded_channel();
    let staged = Staged { store: Arc::clone(&store), calls };
    let sending = async move {
        let mut stage = Vec::new();
        while waiting.recv_many(&mut stage, ASSIGN_CONCURRENCY).await > 0 {
            let results = send(&*store, &stage).await;
            for (call, results) in stage.drain(..).zip(results) {
                drop(call.reply.send(results));
            }
        }
    };
    (Arc::new(staged), sending)
}

/// Sends a stage, and returns the results of each call.
async fn send(store: &dyn Store, stage: &[Call]) -> Vec<Results> {
    let ops = stage.iter().flat_map(|call| call.ops.clone()).collect();
    match store.batch(ops, false).await {
        Ok(results) => {
            let mut results = results.into_iter();
            let own = |call: &Call| Ok(results.by_ref().take(call.ops.len()).collect());
            stage.iter().map(own).collect()
        }
        // Nothing was run. The cause may be a single record, such as one that is too large, and that must not block the others.
        Err(KvError::Rejected { .. } | KvError::Invalid { .. }) => {
            let alone: Vec<_> = stage.iter().map(|call| store.batch(call.ops.clone(), false)).collect();
            join_all(alone).await
        }
        Err(error) => vec![Err(error); stage.len()],
    }
}

impl Staged {
    async fn in_next_stage(&self, ops: Vec<BatchOp>) -> Results {
        let (reply, results) = oneshot::channel();
        drop(self.calls.send(Call { ops, reply }));
        results.await.expect("stages are sent as long as this store exists")
    }
}

#[async_trait]
impl Store for Staged {
    async fn batch(&self, ops: Vec<BatchOp>, ordered: bool) -> Results {
        if !ordered {
            return self.in_next_stage(ops).await;
        }
        let mut results: Vec<OpResult> = Vec::with_capacity(ops.len());
        for ops in ops.chunk_by(|a, b| matches!((a, b), (BatchOp::Get { .. }, BatchOp::Get { .. }))) {
            if results.iter().all(OpResult::is_done) {
                results.extend(self.in_next_stage(ops.to_vec()).await?);
            } else {
                results.extend(ops.iter().map(|_| OpResult::NotRun));
            }
        }
        Ok(results)
    }

    async fn scan(&self, prefix: &str, after: Option<&str>, limit: usize) -> Result<Page<Value>, KvError> {
        self.store.scan(prefix, after, limit).await
    }
}
