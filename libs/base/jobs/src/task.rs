//! The kind and body of a job as an enum of the service: its *task*.
//!
//! The serde name of a variant is the stored kind. A unit variant has an empty body. Any other variant has one field, which is
//! stored as text: a string, an id, or [`db::Json`].

use std::pin::Pin;

use clock::Timestamp;
use db::{DbError, Transaction};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::handler::{Handler, Next};
use crate::job::{Job, Priority};
use crate::queue::{self, NewJob};
use crate::settle::{SettleError, Settled};

/// A job that is to be stored. The methods do what the functions of the same name in [`queue`] do, and have their errors.
#[derive(Debug, Clone)]
pub struct NewTask<'a, T> {
    /// Unique, also among jobs that have ended.
    pub id: &'a str,
    /// What to do: a unit variant, or a variant with one field that is stored as text. Its serde name is the job's kind.
    pub task: &'a T,
    /// The lane, named after the resource that the job needs, such as a receiver.
    pub lane: &'a str,
    /// Which jobs come first.
    pub priority: Priority,
    /// Not before this time.
    pub due_at: Timestamp,
    /// Not tried after this time.
    pub expires_at: Timestamp,
}

impl<T: Serialize> NewTask<'_, T> {
    /// Stores the job.
    pub fn enqueue(&self, tx: &mut dyn Transaction) -> Result<(), DbError> {
        self.store(|job| queue::enqueue(tx, job))
    }

    /// Stores the job, unless there is one with this id. True if it was stored.
    pub fn enqueue_new(&self, tx: &mut dyn Transaction) -> Result<bool, DbError> {
        self.store(|job| queue::enqueue_new(tx, job))
    }

    /// Stores the job, replacing any job with the same id.
    pub fn enqueue_again(&self, tx: &mut dyn Transaction) -> Result<(), DbError> {
        self.store(|job| queue::enqueue_again(tx, job))
    }

    fn store<R>(&self, enqueue: impl FnOnce(&NewJob<'_>) -> Result<R, DbError>) -> Result<R, DbError> {
        let (kind, body) = db::to_variant(self.task)?;
        enqueue(&NewJob {
            id: self.id,
            kind,
            body: &body,
            lane: self.lane,
            priority: self.priority,
            due_at: self.due_at.as_millis(),
            expires_at: self.expires_at.as_millis(),
        })
    }
}

/// What a service does with its jobs. A job that does not fit [`Task`](Self::Task) never reaches it, and is marked as dead.
pub trait TaskHandler: Send + Sync + 'static {
    /// The service's enum of jobs.
    type Task: DeserializeOwned + Send + Sync + 'static;
    /// The result of one attempt.
    type Output: Send + Sync + 'static;

    /// Does the job. It may be interrupted at any point, and tried again.
    fn attempt(&self, job: &Job, task: &Self::Task) -> impl Future<Output = Self::Output> + Send;

    /// Records the output and settles the job with [`queue::settle`]. Without an output the job has expired. It may run more than
    /// once, so metrics belong in `on_commit`.
    ///
    /// # Errors
    /// Those of [`queue::settle`] and of the database.
    fn record(
        &self,
        tx: &mut dyn Transaction,
        job: &Job,
        task: &Self::Task,
        output: Option<&Self::Output>,
        now: Timestamp,
    ) -> Result<(Settled, Next), SettleError>;

    /// See [`Handler::after_downtime`].
    fn after_downtime(&self, _tx: &mut dyn Transaction, _now: Timestamp) -> Result<bool, DbError> {
        Ok(false)
    }

    /// See [`Handler::abandon`].
    ///
    /// # Errors
    /// As for [`record`](Self::record).
    fn abandon(
        &self,
        tx: &mut dyn Transaction,
        job: &Job,
        task: &Self::Task,
        reason: &str,
        now: Timestamp,
    ) -> Result<Settled, SettleError>;
}

impl<H: TaskHandler> Handler for H {
    /// The task stays with the output, so that a run decodes it once.
    type Result = Result<(H::Task, H::Output), DbError>;

    fn attempt<'a>(&'a self, job: &'a Job) -> Pin<Box<dyn Future<Output = Self::Result> + Send + 'a>> {
        Box::pin(async move {
            let task = job.task()?;
            let output = TaskHandler::attempt(self, job, &task).await;
            Ok((task, output))
        })
    }

    fn record(
        &self,
        tx: &mut dyn Transaction,
        job: &Job,
        result: Option<&Self::Result>,
        now: i64,
    ) -> Result<(Settled, Next), SettleError> {
        let now = Timestamp::from_millis(now);
        match result {
            Some(Ok((task, output))) => TaskHandler::record(self, tx, job, task, Some(output), now),
            Some(Err(unreadable)) => Err(unreadable.clone().into()),
            None => TaskHandler::record(self, tx, job, &job.task()?, None, now),
        }
    }

    fn after_downtime(&self, tx: &mut dyn Transaction, now: Timestamp) -> Result<bool, DbError> {
        TaskHandler::after_downtime(self, tx, now)
    }

    fn abandon(&self, tx: &mut dyn Transaction, job: &Job, reason: &str, now: i64) -> Result<Settled, SettleError> {
        TaskHandler::abandon(self, tx, job, &job.task()?, reason, Timestamp::from_millis(now))
    }
}
