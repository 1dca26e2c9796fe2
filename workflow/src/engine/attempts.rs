//! Shows the attempts and retries of a workflow's calls. It reads their jobs and attempts, so a failed attempt need not change the
//! workflow's state.

use std::collections::BTreeMap;

use clock::Timestamp;
use db::{DbError, Transaction};
use db_service::vault::StoredPayload;
use jobs::JobState;
use workflow_api::attempts::{ATTEMPTS_KEPT, Attempt, RetryProgress, SentRequest};
use workflow_api::{StepId, StepStatus};
use workflow_document::definition::{Call, Definition, Kind};

use super::context::Engine;
use crate::model::attempt_record::shown_request;
use crate::model::event::{JobKey, Purpose};
use crate::store::workflows::WorkflowRow;
use crate::store::{attempts, queue, services};

/// The calls of one workflow.
pub(crate) struct Calls<'a> {
    pub(crate) engine: &'a Engine,
    pub(crate) row: &'a WorkflowRow,
    pub(crate) definition: &'a Definition,
}

impl Calls<'_> {
    /// The steps whose last attempt has failed, or that wait for their service.
    pub(crate) fn retries(&self, tx: &mut dyn Transaction) -> Result<BTreeMap<StepId, RetryProgress>, DbError> {
        let mut retries = BTreeMap::new();
        for (number, step) in self.definition.steps.iter().enumerate() {
            if let Some((key, call)) = self.open_call(number) {
                retries.extend(self.retry(tx, key, call)?.map(|retry| (step.id.clone(), retry)));
            }
        }
        Ok(retries)
    }

    /// The attempts of a step that are kept, oldest first.
    pub(crate) fn attempts(&self, tx: &mut dyn Transaction, step: usize) -> Result<Vec<Attempt>, DbError> {
        let state = &self.row.state.steps[step];
        let records = attempts::latest(tx, &self.engine.vault, &self.row.state.id, step, ATTEMPTS_KEPT)?;
        let records = records.into_iter();
        Ok(records.map(|(number, record)| record.shown(number, state.run, &state.result)).collect())
    }

    /// The request that a step is sending, or will send next.
    pub(crate) fn open_request(&self, tx: &mut dyn Transaction, step: usize) -> Result<Option<SentRequest>, DbError> {
        let Some((key, _)) = self.open_call(step) else {
            return Ok(None);
        };
        let id = key.id(&self.row.state.id, self.definition);
        let Some((job, call)) = queue::find_progress(tx, &id)?.zip(queue::find_call(tx, &self.engine.vault, &id)?)
        else {
            return Ok(None);
        };
        let idempotency_key = call.idempotency_key(&id, i64::from(job.ended_runs()) + 1);
        Ok(Some(shown_request(&call.plan.request, idempotency_key)))
    }

    /// The call, poll or undo of a step that has begun and not ended.
    fn open_call(&self, step: usize) -> Option<(JobKey, &Call)> {
        let Kind::Call(work) = &self.definition.steps[step].kind else {
            return None;
        };
        let state = &self.row.state.steps[step];
        let (purpose, call) = match state.status {
            _ if state.is_undoing => (Purpose::Undo(state.undos), &work.compensate.as_ref()?.call),
            StepStatus::Running if work.until.is_some() => (Purpose::Poll, &work.call),
            StepStatus::Running => (Purpose::Call, &work.call),
            _ => return None,
        };
        let run = state.run;
        Some((JobKey { step, run, purpose }, call))
    }

    fn retry(&self, tx: &mut dyn Transaction, key: JobKey, call: &Call) -> Result<Option<RetryProgress>, DbError> {
        let (vault, id) = (&self.engine.vault, &self.row.state.id);
        let job = queue::find_progress(tx, &key.id(id, self.definition))?;
        // A dead job waits for a person, which `needs_decision` shows.
        let Some(job) = job.filter(|job| job.state != JobState::Dead) else {
            return Ok(None);
        };
        let (attempts, is_waiting) = (job.ended_runs(), job.state == JobState::Waiting);
        let stored = job.error.map(StoredPayload::from_column);
        let mut error = stored.map(|error| vault.open_payload(error)).transpose()?;
        if error.is_none() && attempts > 0 {
            // The job keeps no error if its attempt does not count as a failure.
            let last = attempts::latest(tx, vault, id, key.step, 1)?.pop();
            error = last.and_then(|(_, last)| last.error.filter(|_| last.job == key));
        }
        let paused_until = job.paused_until.unwrap_or(Timestamp::EPOCH);
        // A call that was accepted waits for its callback, and not for its lane.
        if error.is_none() && is_waiting && paused_until >= job.due_at {
            // The error that paused the lane belongs to another workflow, and may quote its data.
            let service = &call.service;
            let found = services::find(tx, &self.engine.configured, &self.row.owner, service)?;
            error = Some(match found {
                Some(_) => format!("the service {service:?} is unavailable, so requests to it wait"),
                None => format!("no service {service:?} is registered"),
            });
        }
        Ok(error.map(|last_error| RetryProgress {
            attempts,
            last_error,
            next_attempt_at: is_waiting.then_some(job.due_at.max(paused_until)),
        }))
    }
}
