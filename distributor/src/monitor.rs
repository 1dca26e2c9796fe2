//! Notices destinations that keep failing or have recovered. Attempts only count their results, so that they stay cheap.

use std::time::Duration;

use error::Result;
use prometheus_client::metrics::gauge::Gauge;
use service::metrics::Metrics;
use service::{Heartbeat, Shutdown};

use crate::operations::{Storage, notices};
use crate::store::delivery_health;

const INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(crate) struct Monitor {
    storage: Storage,
    /// How long a destination may fail before its owner is notified.
    failing_after: Duration,
    failing: Gauge,
}

impl Monitor {
    pub(crate) fn new(storage: Storage, failing_after: Duration, metrics: &Metrics) -> Self {
        let help = "Destinations that have failed for FAILING_AFTER_SEC and are not switched off";
        Self { storage, failing_after, failing: metrics.register("destinations_failing", help, Gauge::default()) }
    }

    /// Runs until the stop.
    pub(crate) async fn run(self, beat: Heartbeat, shutdown: Shutdown) {
        beat.ok();
        while shutdown.sleep(INTERVAL).await {
            match self.report().await {
                Ok(()) => beat.ok(),
                Err(error) => beat.failed(error),
            }
        }
    }

    async fn report(&self) -> Result<()> {
        let (storage, db) = (&self.storage, &self.storage.store.db);
        let now = storage.clock.timestamp();
        let failing_by = now - self.failing_after;
        let mut result = Ok(());
        for id in db.read(move |tx| delivery_health::unreported(tx, failing_by)).await? {
            let work = storage.bind(now, move |cx| notices::after_attempts(cx, &id, failing_by));
            // One tenant's damaged row must not hide the trouble of the others.
            result = result.and(db.write(work).await);
            storage.store.wake.notify_one();
        }
        self.failing.set(db.read(delivery_health::count_failing).await?);
        result
    }
}
