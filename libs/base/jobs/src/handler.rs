//! What a worker needs from a service.

use std::pin::Pin;

use clock::Timestamp;
use db::{DbError, Transaction};

use crate::job::Job;
use crate::settle::{SettleError, Settled};

/// What a service does with its jobs, given their kind and body as text. [`TaskHandler`](crate::TaskHandler) gets an enum instead.
pub trait Handler: Send + Sync + 'static {
    /// The result of one attempt.
    type Result: Send + Sync + 'static;

    /// Does the job. It may be cut off at any point, and tried again.
    fn attempt<'a>(&'a self, job: &'a Job) -> Pin<Box<dyn Future<Output = Self::Result> + Send + 'a>>;

    /// Records the result and settles the job with [`settle`](crate::queue::settle). Without a result the job has expired.
    ///
    /// # Errors
    /// Those of [`settle`](crate::queue::settle) and of the database.
    fn record(
        &self,
        tx: &mut dyn Transaction,
        job: &Job,
        result: Option<&Self::Result>,
        now: i64,
    ) -> Result<(Settled, Next), SettleError>;

    /// Ends a job that keeps crashing the process or panicking, or whose result cannot be recorded. Its effect may have happened.
    ///
    /// An implementation settles the job and stores `reason` where users see it. It does as little as possible, because the
    /// job's data may be the cause. If it fails too, only the job's own row is marked as dead.
    ///
    /// # Errors
    /// As for [`record`](Self::record).
    fn abandon(&self, tx: &mut dyn Transaction, job: &Job, reason: &str, now: i64) -> Result<Settled, SettleError>;

    /// Extends a batch of the jobs that a downtime must not expire. Nothing is claimed until it returns false.
    fn after_downtime(&self, _tx: &mut dyn Transaction, _now: Timestamp) -> Result<bool, DbError> {
        Ok(false)
    }
}

/// The jobs that were stored together with a result.
#[derive(Debug, Clone, Default)]
pub struct Next {
    /// The id of one such job that is due. The worker runs it at once, without another transaction to claim it.
    pub id: Option<String>,
    /// Whether there are others.
    pub has_others: bool,
}
