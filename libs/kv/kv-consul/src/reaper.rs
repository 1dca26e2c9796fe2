//! Frees the keys of ended sessions without waiting for a request. That wakes blocking queries and starts lock delays on time.
//!
//! It polls the sessions whose keys this adapter has seen. A permanent watch would instead make every write of the store more expensive.
//! While blocking queries keep a watch open anyway, that reports the end of a session at once.
//!
//! It slows down with the number of sessions. That only keeps locks held for longer, and no holder relies on it to learn of a loss.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, StreamExt as _};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use crate::error::Result;
use crate::keys::{Keys, PARALLEL_KEYS};
use crate::model::KEY_PREFIX;
use crate::model::record::Key;
use crate::model::session::SessionId;

/// The precision of the times at which sessions are checked.
const TICK: Duration = Duration::from_millis(100);
/// The pause between two sweeps.
const SWEEP_EVERY: Duration = Duration::from_secs(60);
/// The pause between two pages of a sweep, and after an error.
const PAUSE: Duration = Duration::from_secs(1);

pub(crate) struct Reaper {
    keys: Arc<Keys>,
    wake: Notify,
}

impl Reaper {
    pub(crate) fn new(keys: Arc<Keys>) -> Self {
        Self { keys, wake: Notify::new() }
    }

    pub(crate) fn check_now(&self, session: SessionId) {
        self.keys.held.lock().check_within(session, Duration::ZERO);
        self.wake.notify_one();
    }

    /// Checks each session when it is due. Never returns.
    pub(crate) async fn poll_sessions(&self) {
        loop {
            let _ = timeout(TICK, self.wake.notified()).await;
            let due = self.keys.held.lock().take_due();
            stream::iter(due).for_each_concurrent(PARALLEL_KEYS, |session| self.check(session)).await;
        }
    }

    async fn check(&self, id: SessionId) {
        let next = match self.keys.sessions.get(id).await {
            Ok(None) => return self.keys.free_keys_of(id).await,
            Ok(Some(session)) => session.time_left(self.keys.store.now_ms()),
            Err(_) => Some(PAUSE),
        };
        if let Some(delay) = next {
            self.keys.held.lock().check_within(id, delay);
        }
    }

    /// Scans all keys slowly, for those that were restored or that only a stopped adapter knew. Never returns.
    pub(crate) async fn sweep(&self) {
        let mut after = None;
        loop {
            match self.sweep_page(after.clone()).await {
                Ok(None) => {
                    after = None;
                    sleep(SWEEP_EVERY).await;
                }
                Ok(next) => after = next,
                Err(error) => tracing::debug!(%error, "cannot sweep Consul's keys"),
            }
            sleep(PAUSE).await;
        }
    }

    async fn sweep_page(&self, after: Option<String>) -> Result<Option<String>> {
        let page = self.keys.store.scan(KEY_PREFIX, after).await?;
        let mut held = BTreeMap::<SessionId, Vec<Key>>::new();
        for (key, found) in page.items {
            let key = Key::from_stored(&key);
            // A foreign value has no holder. Its readers get the error.
            if let Ok(record) = self.keys.observe(&key, &found)
                && let Some(holder) = record.holder()
            {
                held.entry(holder.session).or_default().push(key);
            }
        }
        self.keys.free_ended(held).await?;
        Ok(page.next)
    }
}
