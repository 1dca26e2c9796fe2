//! Runs the distributor's jobs: passes each one to the module that knows its task.

use api_common::TenantId;
use clock::Timestamp;
use db::{DbError, Transaction};
use distributor_api::DeliveryId;
use jobs::queue::settle;
use jobs::{Job, Next, Outcome, SettleError, Settled, TaskHandler};

use crate::channels::Channels;
use crate::delivery::{self, Attempt, AttemptCounters};
use crate::health::{self, Checked};
use crate::model::task::Task;
use crate::operations::{Context, Storage};
use crate::reporting::{self, Generated, Generator};
use crate::store::deliveries;
use crate::suspension;

#[derive(Debug)]
pub(crate) struct Worker {
    pub(crate) storage: Storage,
    pub(crate) channels: Channels,
    pub(crate) reports: Generator,
    pub(crate) counters: AttemptCounters,
}

/// The result of one run of a job.
#[derive(Debug)]
pub(crate) enum Output {
    Delivery(Attempt),
    Check(Checked),
    Reports(Box<Generated>),
    /// All its work is in the transaction.
    Resume(TenantId),
    /// There is nothing to record but what becomes of the job.
    Nothing(Outcome),
}

impl TaskHandler for Worker {
    type Task = Task;
    type Output = Output;

    async fn attempt(&self, job: &Job, task: &Task) -> Output {
        let Self { storage, channels, reports, .. } = self;
        let output = match task {
            Task::Deliver => Ok(Output::Delivery(delivery::attempt(storage, channels, job).await)),
            Task::Check(id) => health::check(storage, channels, id).await.map(Output::Check),
            Task::Report(id) => reporting::generate_due(storage, reports, id).await.map(Output::Reports),
            Task::Resume(tenant) => Ok(Output::Resume(tenant.clone())),
        };
        output.unwrap_or_else(Output::Nothing)
    }

    fn record(
        &self,
        tx: &mut dyn Transaction,
        job: &Job,
        _: &Task,
        output: Option<&Output>,
        now: Timestamp,
    ) -> Result<(Settled, Next), SettleError> {
        let cx = &mut Context { tx, vault: &self.storage.vault, now };
        let settled = match output {
            Some(Output::Delivery(attempt)) if attempt.is_suspended() => match suspension::hold(cx, job)? {
                Some(held) => Ok(held),
                // The tenant was resumed meanwhile.
                None => settle(cx.tx, job, &Outcome::Later(now.as_millis()), now),
            },
            Some(Output::Delivery(attempt)) => delivery::record(cx, job, attempt, &self.counters),
            Some(Output::Check(checked)) => health::record(cx, job, checked),
            Some(Output::Reports(generated)) => reporting::record(cx, job, generated),
            Some(Output::Resume(tenant)) => suspension::release(cx, job, tenant),
            Some(Output::Nothing(outcome)) => settle(cx.tx, job, outcome, now),
            // Only deliveries expire, and not while their tenant is suspended.
            None => match suspension::hold(cx, job)? {
                Some(held) => Ok(held),
                None => delivery::record(cx, job, &Attempt::expired(), &self.counters),
            },
        };
        Ok((settled?, Next::default()))
    }

    fn after_downtime(&self, tx: &mut dyn Transaction, now: Timestamp) -> Result<bool, DbError> {
        deliveries::extend(tx, now)
    }

    fn abandon(
        &self,
        tx: &mut dyn Transaction,
        job: &Job,
        task: &Task,
        reason: &str,
        now: Timestamp,
    ) -> Result<Settled, SettleError> {
        let cx = &mut Context { tx, vault: &self.storage.vault, now };
        // The order of the locks is that of requests: a destination or subscription before its job, a delivery after its job.
        match task {
            Task::Check(id) => health::abandon(cx, id, reason)?,
            Task::Report(id) => reporting::abandon(cx, id, reason)?,
            Task::Resume(tenant) => {
                tracing::error!(
                    tenant = tenant.as_str(),
                    reason,
                    "messages stay on hold until the tenant is resumed again"
                );
            }
            Task::Deliver => {}
        }
        let error = reason.to_owned();
        let settled = settle(cx.tx, job, &Outcome::Dead { error }, now)?;
        if let Task::Deliver = task {
            delivery::abandon(cx, &DeliveryId::new(&job.id), reason, &self.counters)?;
        }
        Ok(settled)
    }
}
