//! Replaces expired values with tombstones, so that watchers see the expiry, and removes old tombstones.
//!
//! etcd's leases could do neither: a value's fence must outlive it, and a removal must fail the swaps that were sent before it.
//!
//! Each [`Sweep`] runs on its own, so that neither tombstones nor a backlog delay the next expiry.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use etcd::messages::{Compare, RangeRequest, RequestOp, TxnRequest};
use futures_util::future::{join_all, join3};
use rand::seq::SliceRandom as _;
use register::paxos::proposer::{Consistency, Outcome};
use service::{Heartbeat, Shutdown};
use tokio::time::{Instant, sleep};

use super::EtcdEngine;
use super::cells::{CellError, Cells as _};
use super::layout::{Schedule, successor};
use crate::background::worker::jittered;
use crate::model::command::KeyCommand;

/// Entries listed at a time. etcd goes through all that are due for each page.
const PAGE: usize = 480;
/// Entries in progress at a time. Each removal takes three operations, and etcd allows 128 in a transaction by default.
const GROUP: usize = 40;
/// Each removal of tombstones forces concurrent key creations to retry their swap. The pause lets them finish.
const REMOVAL_PAUSE: Duration = Duration::from_millis(20);
/// An expiry is recent for this long, in milliseconds. That outlasts an election in etcd.
const RECENT_MS: u64 = 3_000;
/// While this kvfront has watchers, it polls for recent expiries this often.
const RECENT_EVERY: Duration = Duration::from_millis(200);
/// The poll interval for older expiries.
const BACKLOG_EVERY: Duration = Duration::from_secs(1);

/// A class of due entries, processed by its own loop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sweep {
    /// Values that expired within [`RECENT_MS`].
    Recent,
    /// Values that expired before.
    Backlog,
    Tombstones,
}

/// The condition and the deletes that remove a due entry.
type Removal = (Option<Compare>, Vec<RequestOp>);

impl EtcdEngine {
    pub(super) async fn keep_collecting(self: Arc<Self>, every: Duration, beat: Heartbeat, stop: Shutdown) {
        beat.ok();
        let sweep = |sweep| Box::pin(self.keep_sweeping(sweep, every, &beat));
        let all = join3(sweep(Sweep::Recent), sweep(Sweep::Backlog), sweep(Sweep::Tombstones));
        stop.token().run_until_cancelled(all).await;
    }

    async fn keep_sweeping(&self, sweep: Sweep, every: Duration, beat: &Heartbeat) {
        // The cursor skips entries that failed, so that they do not block the others.
        let mut cursor = None;
        loop {
            self.pause(sweep, every).await;
            loop {
                match self.sweep_page(sweep, &mut cursor).await {
                    Ok(()) => beat.ok(),
                    Err(error) => break beat.failed(error),
                }
                if cursor.is_none() {
                    break;
                }
            }
        }
    }

    /// Waits for `every`, or less while there are watchers. Only they need the tombstone early: reads commit it themselves.
    async fn pause(&self, sweep: Sweep, every: Duration) {
        let while_watched = match sweep {
            Sweep::Recent => RECENT_EVERY,
            Sweep::Backlog => BACKLOG_EVERY,
            Sweep::Tombstones => return sleep(every).await,
        };
        let until = Instant::now() + every;
        while Instant::now() < until {
            sleep(jittered(while_watched).min(until.saturating_duration_since(Instant::now()))).await;
            if !self.watchers.is_empty() {
                return;
            }
        }
    }

    fn due_in(&self, sweep: Sweep) -> RangeRequest {
        let now_ms = self.clocks.now_unix_ms();
        let recent_ms = now_ms.saturating_sub(RECENT_MS);
        let (schedule, times_ms) = match sweep {
            Sweep::Recent => (Schedule::Expiries, recent_ms..now_ms),
            Sweep::Backlog => (Schedule::Expiries, 0..recent_ms),
            Sweep::Tombstones => (Schedule::Removals, 0..now_ms),
        };
        self.store.layout.due_in(schedule, times_ms)
    }

    /// Processes the page after the cursor. Advances the cursor, or resets it to `None` after the last page.
    async fn sweep_page(&self, sweep: Sweep, cursor: &mut Option<Bytes>) -> Result<(), CellError> {
        self.check_clock().map_err(|error| CellError::Rejected(error.to_string()))?;
        let mut range = self.due_in(sweep);
        range.key = range.key.max(cursor.clone().unwrap_or_default());
        let page = self.store.first(PAGE, range).await?;
        *cursor = page.kvs.last().filter(|_| page.more).map(|last| successor(&last.key));
        let mut entries: Vec<_> = page.kvs.into_iter().map(|entry| entry.key).collect();
        // Other kvfronts may have the same page. In another order, each mostly finds the work of the others done.
        // Removals keep their order, because a group fails as a whole if another kvfront has removed a part of it.
        if sweep != Sweep::Tombstones {
            entries.shuffle(&mut rand::rng());
        }
        for group in entries.chunks(GROUP) {
            self.sweep_group(group).await?;
        }
        Ok(())
    }

    /// Fails only if no entry could be handled. The others stay for the next pass.
    async fn sweep_group(&self, entries: &[Bytes]) -> Result<(), CellError> {
        let removals = join_all(entries.iter().map(|entry| self.removal(entry.clone()))).await;
        if let Some(Err(error)) = removals.first().filter(|_| removals.iter().all(Result::is_err)) {
            return Err(error.clone());
        }
        let mut all = TxnRequest::default();
        for (unchanged, deletes) in removals.into_iter().flatten() {
            all.compare.extend(unchanged);
            all.success.extend(deletes);
        }
        let removes_cells = !all.compare.is_empty();
        if removes_cells {
            all.success.push(RequestOp::put(self.store.layout.collected.clone(), Bytes::new()));
        }
        if !all.success.is_empty() && self.store.cluster.call(&all).await?.succeeded {
            all.compare.iter().for_each(|_| self.metrics.collected("tombstone"));
        }
        if removes_cells {
            sleep(REMOVAL_PAUSE).await;
        }
        Ok(())
    }

    /// Expires the value of an entry, or returns the operations that remove its tombstone.
    async fn removal(&self, entry: Bytes) -> Result<Removal, CellError> {
        let layout = &self.store.layout;
        let only_entry = (None, vec![RequestOp::delete(entry.clone())]);
        let Some(key) = layout.key_of_due(&entry) else {
            return Ok(only_entry);
        };
        let cell = match self.store.read(&key, Consistency::Quorum).await {
            // A cell that cannot be read stays. Its entry must not hold up the others.
            Err(CellError::Rejected(_) | CellError::Damaged(_)) => return Ok(only_entry),
            cell => cell?,
        };
        let Some(state) = cell.state.filter(|state| layout.is_due_entry(&entry, &key, state)) else {
            return Ok(only_entry);
        };
        if state.is_tombstone() {
            let deletes = [entry, layout.cell(&key), layout.reversed(&key)].map(RequestOp::delete);
            return Ok((Some(Compare::changed_at(layout.cell(&key), cell.revision)), deletes.into()));
        }
        if let Ok(Outcome::Unavailable { reason, .. }) = Box::pin(self.run(KeyCommand::get(key))).await {
            return Err(CellError::Lost(reason));
        }
        self.metrics.collected("expired");
        Ok((None, Vec::new()))
    }
}
