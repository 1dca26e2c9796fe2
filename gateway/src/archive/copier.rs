//! Copies each order to the archive when it has ended.
//!
//! The KV's change feed reports the ends. Whenever it may have missed some, the records are read again, from the id up to which the archive
//! is known to be complete. Every gateway does this: a row that is stored again does not change.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use kv_client::{Change, Kv};
use parking_lot::Mutex;
use service::memory::scaled;
use service::{Heartbeat, Shutdown};

use super::record::{PAGE, Record};
use super::table::Archive;
use crate::clock::{Clock, id_at};
use crate::idempotency::IDEMPOTENCY_KEY_TTL;

const COPY_EVERY: Duration = Duration::from_secs(1);
/// Records are also read again at this interval, so that catching up after a gap never reads more than two days of records.
const CATCH_UP_EVERY: Duration = Duration::from_hours(12);
/// Maximum size of the queued records. Further ones are read from the KV later.
const WAITING_MAX_BYTES: usize = 16 << 20;

pub(crate) struct Copier {
    kv: Kv,
    archive: Arc<Archive>,
    clock: Clock,
    waiting: Mutex<Waiting>,
}

#[derive(Default)]
struct Waiting {
    by_id: BTreeMap<String, Record>,
    bytes: usize,
    has_gap: bool,
}

impl Copier {
    pub(crate) fn new(kv: Kv, archive: Arc<Archive>, clock: Clock) -> Self {
        Self { kv, archive, clock, waiting: Mutex::new(Waiting { has_gap: true, ..Waiting::default() }) }
    }

    /// Notes that the feed may have missed orders that ended.
    pub(crate) fn note_gap(&self) {
        self.waiting.lock().has_gap = true;
    }

    /// Notes a change of an order's record.
    pub(crate) fn add_change(&self, change: &Change) {
        let record = change.value.clone().and_then(|text| Record::read(&change.key, text, change.version.clone()));
        let Some(record) = record.filter(|record| record.ended_at.is_some()) else {
            return;
        };
        let mut waiting = self.waiting.lock();
        waiting.bytes += record.text.get().len();
        if waiting.bytes > scaled(WAITING_MAX_BYTES) {
            waiting.has_gap = true;
        } else {
            waiting.by_id.insert(record.id.clone(), record);
        }
    }

    /// Copies until `shutdown`.
    pub(crate) async fn run(self: Arc<Self>, beat: Heartbeat, shutdown: Shutdown) {
        beat.ok();
        let (mut is_failing, mut read_at) = (false, Instant::now());
        while let Some(copied) = shutdown.token().run_until_cancelled(self.copy()).await {
            match &copied {
                Ok(()) => beat.ok(),
                Err(error) => {
                    if !is_failing {
                        tracing::warn!("cannot archive finished orders: {error:#}");
                    }
                    beat.failed(format_args!("{error:#}"));
                    self.note_gap();
                }
            }
            is_failing = copied.is_err();
            if read_at.elapsed() >= CATCH_UP_EVERY {
                read_at = Instant::now();
                self.note_gap();
            }
            shutdown.sleep(COPY_EVERY).await;
        }
    }

    async fn copy(&self) -> anyhow::Result<()> {
        let Waiting { by_id, has_gap, .. } = std::mem::take(&mut *self.waiting.lock());
        let mut records = by_id.into_values();
        while records.len() > 0 {
            self.archive.store(records.by_ref().take(PAGE).collect()).await?;
        }
        if has_gap {
            self.catch_up().await?;
        }
        Ok(())
    }

    async fn catch_up(&self) -> anyhow::Result<()> {
        // If an order's first request died, a retry may write the record under the original id up to a day later.
        let settled = id_at((self.clock)() - IDEMPOTENCY_KEY_TTL.as_secs_f64());
        let (mut next, mut is_complete) = (Some(self.archive.complete_through().await?), true);
        while let Some(after) = next {
            let records;
            (records, next) = Record::page(&self.kv, &after).await?;
            let (ended, open): (Vec<_>, Vec<_>) = records.into_iter().partition(|record| record.ended_at.is_some());
            self.archive.store(ended).await?;
            is_complete &= open.is_empty();
            if let Some(through) = next.clone().filter(|next| is_complete && *next < settled) {
                self.archive.set_complete_through(through).await?;
            }
        }
        Ok(())
    }
}
