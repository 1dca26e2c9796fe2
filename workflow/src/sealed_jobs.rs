//! Decrypts the body of a job before the worker reads its task.

use std::pin::Pin;

use clock::Timestamp;
use db::{DbError, Transaction};
use db_service::vault::StoredPayload;
use jobs::{Handler, Job, Next, SettleError, Settled};

use crate::worker::Worker;

/// The worker, for jobs whose bodies may be encrypted.
pub(crate) struct SealedJobs(pub(crate) Worker);

impl SealedJobs {
    fn open(&self, job: &Job) -> Result<Job, DbError> {
        let mut job = job.clone();
        job.body = self.0.engine.vault.open_payload(StoredPayload::from_column(job.body))?;
        Ok(job)
    }
}

impl Handler for SealedJobs {
    type Result = <Worker as Handler>::Result;

    fn attempt<'a>(&'a self, job: &'a Job) -> Pin<Box<dyn Future<Output = Self::Result> + Send + 'a>> {
        Box::pin(async move { self.0.attempt(&self.open(job)?).await })
    }

    fn record(
        &self,
        tx: &mut dyn Transaction,
        job: &Job,
        result: Option<&Self::Result>,
        now: i64,
    ) -> Result<(Settled, Next), SettleError> {
        match result {
            // A result already holds the decrypted task.
            Some(_) => self.0.record(tx, job, result, now),
            None => self.0.record(tx, &self.open(job)?, None, now),
        }
    }

    fn after_downtime(&self, tx: &mut dyn Transaction, now: Timestamp) -> Result<bool, DbError> {
        self.0.after_downtime(tx, now)
    }

    fn abandon(&self, tx: &mut dyn Transaction, job: &Job, reason: &str, now: i64) -> Result<Settled, SettleError> {
        self.0.abandon(tx, &self.open(job)?, reason, now)
    }
}
