//! Replaces expired values with tombstones, so that watchers see the expiry, and removes old tombstones.
//!
//! etcd's leases could do neither: a value's fence must outlive it, and a removal must fail the swaps that were sent before it.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use etcd::messages::{Compare, RequestOp, TxnRequest};
use futures_util::future::try_join_all;
use register::proposer::{Consistency, Outcome};
use service::{Heartbeat, Shutdown};

use super::EtcdEngine;
use crate::cells::{CellError, Cells as _};
use crate::front::KeyCommand;

/// Each removal takes three operations, and etcd allows 128 in a transaction by default.
const PAGE: usize = 40;
/// Each page forces concurrent key creations to retry their swap. The pause lets them finish.
const PAGE_PAUSE: Duration = Duration::from_millis(20);

impl EtcdEngine {
    pub(super) async fn keep_collecting(self: Arc<Self>, every: Duration, beat: Heartbeat, stop: Shutdown) {
        beat.ok();
        let mut pause = every;
        while stop.sleep(pause).await
            && let Some(collected) = stop.token().run_until_cancelled(self.collect_page()).await
        {
            pause = if collected == Ok(true) { PAGE_PAUSE } else { every };
            match collected {
                Ok(_) => beat.ok(),
                Err(error) => beat.failed(error),
            }
        }
    }

    /// Returns whether more is due.
    async fn collect_page(&self) -> Result<bool, CellError> {
        self.check_clock().map_err(CellError::Refused)?;
        let page = self
            .store
            .first(PAGE, self.store.layout.due_before(self.clocks.now_unix_ms()))
            .await?;
        let removals = try_join_all(page.kvs.into_iter().map(|entry| self.removal(entry.key))).await?;
        let mut all = TxnRequest::default();
        for (unchanged, deletes) in removals {
            all.compare.extend(unchanged);
            all.success.extend(deletes);
        }
        if !all.success.is_empty() {
            all.success
                .push(RequestOp::put(self.store.layout.collected.clone(), Bytes::new()));
            if self.store.cluster.call(&all).await?.succeeded {
                all.compare.iter().for_each(|_| self.metrics.collected("tombstone"));
            }
        }
        Ok(page.more)
    }

    /// What to delete for an entry that is due, and under which condition.
    async fn removal(&self, entry: Bytes) -> Result<(Option<Compare>, Vec<RequestOp>), CellError> {
        let layout = &self.store.layout;
        let only_entry = (None, vec![RequestOp::delete(entry.clone())]);
        let Some(key) = layout.key_of_due(&entry) else {
            return Ok(only_entry);
        };
        let cell = match self.store.read(&key, Consistency::Quorum).await {
            // A cell that cannot be read stays. Its entry must not hold up the others.
            Err(CellError::Refused(_) | CellError::Damaged(_)) => return Ok(only_entry),
            cell => cell?,
        };
        let Some(state) = cell
            .state
            .filter(|state| layout.due(&key, state).as_ref() == Some(&entry))
        else {
            return Ok(only_entry);
        };
        if state.is_tombstone() {
            let deletes = [entry, layout.cell(&key), layout.reversed(&key)].map(RequestOp::delete);
            return Ok((
                Some(Compare::changed_at(layout.cell(&key), cell.revision)),
                deletes.into(),
            ));
        }
        if let Ok(Outcome::Unavailable { reason, .. }) = Box::pin(self.run(KeyCommand::get(key))).await {
            return Err(CellError::Lost(reason));
        }
        self.metrics.collected("expired");
        Ok((None, Vec::new()))
    }
}
