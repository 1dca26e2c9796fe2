//! Metrics that warn of a job backlog or a full database.

use std::sync::atomic::AtomicU64;

use db::{Database, DbError, Transaction};
use prometheus_client::metrics::gauge::Gauge;
use service::metrics::Metrics;

use crate::queue::late_ms;

/// How late jobs are, and how full the database is.
#[derive(Debug, Clone)]
pub struct Figures {
    late_sec: Gauge,
    used: Gauge<f64, AtomicU64>,
}

impl Figures {
    /// Registers the metrics.
    #[must_use]
    pub fn new(metrics: &Metrics) -> Self {
        let late = "How long the oldest due job has been waiting";
        Self {
            late_sec: metrics.register("jobs_late_seconds", late, Gauge::default()),
            used: metrics.register("database_used_ratio", "Share of KEEP_MAX_GB in use", Gauge::default()),
        }
    }

    /// Updates the metrics from the database.
    ///
    /// # Errors
    /// Those of the database.
    pub async fn update(&self, db: &Database, now: i64, max_bytes: i64) -> Result<(), DbError> {
        let look = move |tx: &mut dyn Transaction| Ok((late_ms(tx, now)?, tx.used_bytes()?));
        let (late_ms, used) = db.read::<_, DbError>(look).await?;
        self.late_sec.set(late_ms / 1_000);
        self.used.set(used.unwrap_or(0) as f64 / max_bytes as f64);
        Ok(())
    }
}
