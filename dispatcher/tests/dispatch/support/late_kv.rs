//! A KV whose client is stopped before one of its calls.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use async_trait::async_trait;
use dispatcher::store::Store;
use kv_client::{BatchOp, KvError, OpResult, Page};
use serde_json::Value;
use tokio::sync::Notify;

use super::kv::MemoryKv;

/// A KV client that holds up one call for as long as the test likes. This models a dispatcher that stalls (SIGSTOP, a paused machine, a
/// slow network) and later continues unaware.
pub(crate) struct LateKv {
    kv: Arc<MemoryKv>,
    calls_left: AtomicUsize,
    is_open: AtomicBool,
    reached: Notify,
    opened: Notify,
}

impl LateKv {
    /// Holds up the call number `at`, counted from 0.
    pub(crate) fn new(kv: &Arc<MemoryKv>, at: usize) -> Arc<Self> {
        Arc::new(Self {
            kv: Arc::clone(kv),
            calls_left: AtomicUsize::new(at + 1),
            is_open: AtomicBool::new(false),
            reached: Notify::new(),
            opened: Notify::new(),
        })
    }

    /// Waits until the call has come.
    pub(crate) async fn reached(&self) {
        self.reached.notified().await;
    }

    /// Lets it pass.
    pub(crate) fn open(&self) {
        self.is_open.store(true, Ordering::Relaxed);
        self.opened.notify_waiters();
    }

    async fn pass(&self) {
        if self.is_open.load(Ordering::Relaxed) || self.calls_left.load(Ordering::Relaxed) == 0 {
            return;
        }
        if self.calls_left.fetch_sub(1, Ordering::Relaxed) == 1 {
            let opened = self.opened.notified();
            self.reached.notify_one();
            opened.await;
        }
    }
}

#[async_trait]
impl Store for LateKv {
    async fn batch(&self, ops: Vec<BatchOp>, ordered: bool) -> Result<Vec<OpResult>, KvError> {
        self.pass().await;
        self.kv.batch(ops, ordered).await
    }

    async fn scan(&self, prefix: &str, after: Option<&str>, limit: usize) -> Result<Page<Value>, KvError> {
        self.pass().await;
        self.kv.scan(prefix, after, limit).await
    }
}
