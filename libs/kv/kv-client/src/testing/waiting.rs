//! `wait_sec` of the fake server.

use std::time::{Duration, Instant};

use axum::http::Uri;
use kv_api::WaitingAcquireQuery;
use parking_lot::Mutex;

use super::request::query;
use super::state::Inner;

/// Waits until the lock `name` is free or the request's `wait_sec` is over. Returns how long that took; `None` if it did not wait.
pub(super) async fn for_lock(inner: &Mutex<Inner>, name: &str, uri: &Uri) -> Option<Duration> {
    let wait = Duration::try_from_secs_f64(query::<WaitingAcquireQuery>(uri).ok()?.wait_sec?).ok()?;
    let arrived = Instant::now();
    let mut updates = {
        let mut inner = inner.lock();
        if inner.ignores_wait || !inner.store.is_locked(name) {
            return None;
        }
        inner.waits += 1;
        inner.store.subscribe()
    };
    loop {
        let expires = inner.lock().store.locked_until(name);
        let Some(expires) = expires.filter(|_| arrived.elapsed() < wait) else {
            return Some(arrived.elapsed());
        };
        let _ = tokio::time::timeout_at(expires.min(arrived + wait).into(), updates.changed()).await;
    }
}
