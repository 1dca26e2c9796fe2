//! The memory budgets of watches, as shares of the process's limit.
//!
//! | what | when its share is used up |
//! | --- | --- |
//! | events in clients' queues | no more are built, and stalled clients are disconnected |
//! | changes that watchers hold for clients with full queues | stalled clients are disconnected |
//! | large changes that watchers fetch to catch up | they wait for a permit, and stalled clients are disconnected |
//! | the caches of the nodes' feeds | the oldest changes are dropped |

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;

/// The shares, as divisors of the limit.
const QUEUED: usize = 8;
const HELD: usize = 16;
const TAILS: usize = 8;
const BACKLOGS: usize = 16;
/// One concurrent catch-up is allowed per this many bytes of the limit. It uses up to a quarter of them.
const LIMIT_PER_CATCH_UP_BYTES: usize = 64 << 20;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct WatchMemory {
    pub(super) queued: Arc<Account>,
    pub(super) held: Arc<Account>,
    pub(super) tails_bytes: usize,
    pub(super) backlogs_bytes: usize,
    /// Maximum concurrent catch-ups.
    pub(crate) catch_ups: usize,
}

impl WatchMemory {
    pub(super) fn new(limit_bytes: usize) -> Self {
        let account =
            |divisor: usize| Arc::new(Account { size_bytes: limit_bytes / divisor, used_bytes: AtomicUsize::new(0) });
        Self {
            queued: account(QUEUED),
            held: account(HELD),
            tails_bytes: limit_bytes / TAILS,
            backlogs_bytes: limit_bytes / BACKLOGS,
            catch_ups: (limit_bytes / LIMIT_PER_CATCH_UP_BYTES).max(1),
        }
    }

    /// A chunk of events. It counts once, until the last queue has dropped it.
    pub(crate) fn chunk(&self, text: String) -> Bytes {
        struct Chunk {
            text: String,
            _charge: Charge,
        }
        impl AsRef<[u8]> for Chunk {
            fn as_ref(&self) -> &[u8] {
                self.text.as_bytes()
            }
        }
        Bytes::from_owner(Chunk { _charge: self.queued.charge(text.capacity()), text })
    }
}

/// One share, and its use.
#[derive(Debug)]
pub(super) struct Account {
    size_bytes: usize,
    used_bytes: AtomicUsize,
}

impl Account {
    pub(super) fn is_used_up(&self) -> bool {
        self.used_bytes.load(Ordering::Relaxed) >= self.size_bytes
    }

    pub(super) fn charge(self: &Arc<Self>, bytes: usize) -> Charge {
        self.used_bytes.fetch_add(bytes, Ordering::Relaxed);
        Charge { account: Arc::clone(self), bytes }
    }
}

/// Bytes that count until this is dropped.
#[derive(Debug)]
pub(super) struct Charge {
    account: Arc<Account>,
    bytes: usize,
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.account.used_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}
