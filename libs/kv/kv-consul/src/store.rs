//! The operations that the adapter needs from a key-value store.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::sync::Notify;

/// Two failed reads show an outage if they are this far apart.
const OUTAGE_MIN: Duration = Duration::from_millis(1_500);

/// Identifies one write of a key, and is never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Version(pub [u8; 16]);

/// A stored value.
#[derive(Debug, Clone)]
pub struct Versioned {
    /// JSON text.
    pub json: Arc<str>,
    /// The write that stored it.
    pub version: Version,
}

/// The result of a compare-and-swap.
#[derive(Debug)]
pub enum Swap {
    /// The key has this version now.
    Done(Version),
    /// Nothing was written. The value is the result of a linearizable read.
    Conflict(Option<Versioned>),
}

/// A part of a scan.
#[derive(Debug)]
pub struct Page {
    /// Keys and values, in byte order.
    pub items: Vec<(String, Versioned)>,
    /// The key to continue after; `None` at the end.
    pub next: Option<String>,
}

/// A failed operation, with a message for the client.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// Nothing was changed.
    #[error("{0}")]
    Unavailable(String),
    /// The write may have taken effect, or may do so later.
    #[error("{0}")]
    Unknown(String),
    /// The store does not accept a value of this size.
    #[error("{0}")]
    TooLarge(String),
}

/// Announces the failed reads of a store, so that those queued behind them need not time out one by one.
#[derive(Default)]
pub(crate) struct ReadFailures(Notify);

impl ReadFailures {
    pub(crate) fn observe<T>(&self, result: Result<T, StoreError>) -> Result<T, StoreError> {
        result.inspect_err(|_| self.0.notify_waiters())
    }

    /// Completes once reads have kept failing. A single stall of a busy machine fails many, but at one moment.
    pub(crate) async fn persist(&self) {
        self.0.notified().await;
        tokio::time::sleep(OUTAGE_MIN).await;
        self.0.notified().await;
    }
}

/// Receives a store's changes. It does not block.
pub trait Observer: Send + Sync {
    /// A key was written, or is absent after a delete or an expiry.
    fn changed(&self, key: &str, is_absent: bool);
    /// Changes before now may have been missed. This is also the first call of a watch.
    fn resync(&self);
}

/// A store whose keys are linearizable one by one. Every call but `watch` has its own timeout.
#[async_trait]
pub trait Store: Send + Sync {
    /// Reads a key.
    async fn get(&self, key: &str) -> Result<Option<Versioned>, StoreError>;

    /// Writes `new` if the key has the `expected` version. In both, `None` is an absent key.
    async fn swap(
        &self,
        key: &str,
        expected: Option<Version>,
        new: Option<Arc<str>>,
        ttl: Option<Duration>,
    ) -> Result<Swap, StoreError>;

    /// Reads the next keys with a prefix, each as `get` would, but at different moments.
    async fn scan(&self, prefix: &str, after: Option<String>) -> Result<Page, StoreError>;

    /// Reports the changes of at least the keys with a prefix, until the future is dropped or the store stops.
    async fn watch(&self, prefix: &str, observer: Arc<dyn Observer>);

    /// The wall clock in Unix milliseconds.
    fn now_ms(&self) -> u64;
}
