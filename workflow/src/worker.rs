//! Runs the jobs: sends their requests, and applies the results to workflows.
//!
//! Every transaction locks the workflow before the job, to avoid deadlocks.

use std::sync::Arc;
use std::time::{Duration, Instant};

use api_common::TenantId;
use api_common::chain::Chain;
use clock::{Clock, Timestamp};
use db::{DbError, Transaction};
use expr::Json;
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use jobs::queue::{self, settle, settle_with_lane};
use jobs::{Job, LaneHealth, Next, Outcome, SettleError, Settled, TaskHandler};
use outbound::Reply;
use outbound::meaning::Meaning;
use workflow_api::progress::ProgressBatch;

use crate::callbacks::CallbackTokens;
use crate::client::responses::{self, classify, classify_undo};
use crate::client::{ServiceClient, ServiceRequest};
use crate::engine::transition::LockedWorkflow;
use crate::engine::{Engine, last_polls, late_calls, schedules, start, timeline};
use crate::model::attempt::{AttemptResult, History, KEY_LIFETIME, NextAttempt, decide};
use crate::model::attempt_record::{AttemptRecord, shown_request, shown_response};
use crate::model::children::messages::ChildEvent;
use crate::model::event::{Event, Purpose};
use crate::model::services::{DISTRIBUTOR, WORKFLOW};
use crate::store;
use crate::store::queue::{CallTask, NotifyTask, Task};

/// How long the distributor may take.
const DISTRIBUTOR_TIMEOUT: Duration = Duration::from_secs(30);
/// The header with the URL for a later result.
const CALLBACK: HeaderName = HeaderName::from_static("workflow-callback");

type Recorded = Result<(Settled, Next), SettleError>;

pub(crate) struct Worker {
    pub(crate) engine: Arc<Engine>,
    pub(crate) client: ServiceClient,
    pub(crate) tokens: CallbackTokens,
    pub(crate) clock: Clock,
}

/// The outcome of a request.
#[derive(Debug)]
pub(crate) struct Attempt {
    result: AttemptResult,
    reply: Option<Reply>,
    /// The status, if it may hide an effect.
    server_error: Option<u16>,
    /// A service that is not ours has rejected it, which says nothing about an earlier attempt.
    is_foreign_rejection: bool,
    /// When a step's request began, and how long it took.
    timing: Option<(Timestamp, Duration)>,
}

impl From<AttemptResult> for Attempt {
    fn from(result: AttemptResult) -> Self {
        Self { result, reply: None, server_error: None, is_foreign_rejection: false, timing: None }
    }
}

impl Attempt {
    /// The record to store, unless no attempt was made. `is_last`: the call ends with it.
    fn record(&self, job: &Job, call: &CallTask, is_last: bool) -> Option<AttemptRecord> {
        let plan = &call.plan;
        let (started_at, took) = self.timing.filter(|_| self.result != AttemptResult::Expired)?;
        let has_result = matches!(&self.result, AttemptResult::Done(result) if !result.is_null());
        let gave_result = has_result && is_last && !matches!(plan.job.purpose, Purpose::Undo(_));
        let response = self.reply.as_ref().map(|reply| {
            let text = (!gave_result).then(|| responses::readable(reply));
            shown_response(reply.status.as_u16(), &text.unwrap_or_default())
        });
        Some(AttemptRecord {
            job: plan.job,
            started_at,
            duration_ms: took.as_millis().try_into().unwrap_or(u64::MAX),
            request: shown_request(&plan.request, call.idempotency_key(&job.id, job.run)),
            response,
            gave_result,
            error: self.result.error().map(str::to_owned),
        })
    }
}

impl TaskHandler for Worker {
    type Task = Task;
    /// `None` for jobs that send no request.
    type Output = Option<Attempt>;

    async fn attempt(&self, job: &Job, task: &Task) -> Option<Attempt> {
        match task {
            Task::Call(call) => {
                let (started_at, begun) = (self.clock.timestamp(), Instant::now());
                if late_calls::needs_check(job, &call.plan, started_at) {
                    let id = call.workflow.clone();
                    let may_stop = self.client.db().read(move |tx| store::deadlines::may_stop(tx, &id, started_at));
                    match may_stop.await {
                        Ok(false) => {}
                        Ok(true) => return None,
                        Err(error) => return Some(AttemptResult::unavailable(error).into()),
                    }
                }
                let attempt = self.call(job, call).await.unwrap_or_else(Attempt::from);
                let timing = Some((started_at, begun.elapsed()));
                Some(Attempt { timing, ..attempt })
            }
            Task::Notify(notify) => Some(self.notify(job, "distribution/submit", notify).await.into()),
            Task::Publish(owner) => Some(self.publish(job, owner).await.into()),
            Task::Timer(_)
            | Task::Deadline(_)
            | Task::Arrival(_)
            | Task::Start(_)
            | Task::Tick(_)
            | Task::Order(_)
            | Task::Report(_) => None,
        }
    }

    fn record(
        &self,
        tx: &mut dyn Transaction,
        job: &Job,
        task: &Task,
        output: Option<&Option<Attempt>>,
        now: Timestamp,
    ) -> Recorded {
        let expired = Attempt::from(AttemptResult::Expired);
        let attempt = output.and_then(Option::as_ref).unwrap_or(&expired);
        let workflow = match task {
            Task::Call(call) if matches!(output, Some(None)) => {
                return late_calls::record_withheld(&self.engine, tx, job, call, now);
            }
            Task::Call(call) => return self.record_call(tx, job, call, attempt, now),
            Task::Notify(_) | Task::Publish(_) => {
                let outcome = self.seal_error(notify_outcome(job, &attempt.result))?;
                let settled = settle_with_lane(tx, job, &outcome, lane_health(&attempt.result), now)?;
                if settled == Settled::Done && matches!(task, Task::Publish(_)) {
                    store::progress::delete_batch(tx, &job.id)?;
                }
                return Ok((settled, Next::default()));
            }
            Task::Tick(task) => {
                return Ok((schedules::tick(&self.engine, tx, job, task, None, now)?, Next::default()));
            }
            Task::Start(task) => {
                let settled = settle(tx, job, &Outcome::Done, now)?;
                start::triggered(&self.engine, tx, task, now)?;
                return Ok((settled, Next::default()));
            }
            Task::Arrival(arrival) => &arrival.workflow,
            Task::Timer(timer) | Task::Deadline(timer) => &timer.workflow,
            Task::Order(task) => &task.workflow,
            Task::Report(task) => &task.workflow,
        };
        timeline::record(&self.engine, tx, job, workflow, now)
    }

    fn after_downtime(&self, tx: &mut dyn Transaction, now: Timestamp) -> Result<bool, DbError> {
        store::queue::extend_notifications(tx, now)
    }

    fn abandon(
        &self,
        tx: &mut dyn Transaction,
        job: &Job,
        task: &Task,
        reason: &str,
        now: Timestamp,
    ) -> Result<Settled, SettleError> {
        let error = reason.to_owned();
        let dead = Outcome::Dead { error };
        let abandoned = |job| Event::JobAbandoned { job, reason: reason.to_owned() };
        let (workflow, events) = match task {
            Task::Notify(_) | Task::Publish(_) => {
                let settled = settle(tx, job, &dead, now)?;
                store::progress::delete_batch(tx, &job.id)?;
                // Nothing replays a notification, and it may hold personal data.
                queue::delete(tx, &job.id)?;
                tracing::error!(job = job.id, reason, "a notification was abandoned");
                return Ok(settled);
            }
            Task::Tick(task) => return schedules::tick(&self.engine, tx, job, task, Some(reason), now),
            Task::Start(task) => {
                let settled = settle(tx, job, &dead, now)?;
                // The failed workflow takes the job's place: a person can see and retry it.
                queue::delete(tx, &job.id)?;
                start::fail_triggered(&self.engine, tx, task, reason, now)?;
                return Ok(settled);
            }
            Task::Call(call) => (&call.workflow, vec![abandoned(Some(call.plan.job))]),
            Task::Arrival(arrival) => (&arrival.workflow, vec![abandoned(Some(arrival.job))]),
            Task::Timer(timer) | Task::Deadline(timer) => (&timer.workflow, vec![abandoned(timer.job)]),
            Task::Order(task) => {
                let event = ChildEvent::OrderAbandoned(task.order, reason.to_owned());
                (&task.workflow, vec![Event::Children(event)])
            }
            // The parent would wait for the report forever. Once it has stopped, the report starts no further step.
            Task::Report(task) => {
                let reported = Event::Children(ChildEvent::Reported(task.report.clone()));
                (&task.workflow, vec![abandoned(None), reported])
            }
        };
        let locked = LockedWorkflow::lock(&self.engine, tx, workflow)?;
        let settled = settle(tx, job, &dead, now)?;
        if let Some(workflow) = locked {
            workflow.apply_events(tx, events, now)?;
        }
        Ok(settled)
    }
}

impl Worker {
    /// Makes one attempt of a call. The error is the result of an attempt without a response.
    async fn call(&self, job: &Job, call: &CallTask) -> Result<Attempt, AttemptResult> {
        let (purpose, request) = (call.plan.job.purpose, &call.plan.request);
        let is_key_expired = |since: Timestamp| since + KEY_LIFETIME <= self.clock.timestamp();
        if purpose != Purpose::Poll && job.interrupted_at().is_some_and(is_key_expired) {
            return Err(AttemptResult::Expired);
        }
        let key = call.idempotency_key(&job.id, job.run);
        let mut headers = HeaderMap::new();
        for (name, value) in &request.headers {
            let header = HeaderName::try_from(name).ok().zip(HeaderValue::from_bytes(value.as_bytes()).ok());
            let (name, value) =
                header.ok_or_else(|| AttemptResult::Rejected(format!("the header {name:?} is invalid")))?;
            headers.insert(name, value);
        }
        if request.calls_back {
            headers.insert(CALLBACK, self.callback_url(job, call).await?);
        }
        let method = Method::try_from(request.method.as_str()).unwrap_or(Method::POST);
        let sent = ServiceRequest {
            owner: &call.owner,
            service: &request.service,
            method: method.clone(),
            path: &request.path,
            parameters: request.parameters.as_ref(),
            timeout: Duration::from_millis(request.timeout_ms.max(1)),
            key: &key,
            chain: &call.chain,
            headers,
        };
        let (reply, end) = self.client.send(sent).await?;
        let result = if request.calls_back && reply.status == StatusCode::ACCEPTED {
            AttemptResult::Accepted
        } else if matches!(purpose, Purpose::Undo(_)) {
            classify_undo(&method, &reply, &end)
        } else {
            classify(&method, &reply, &end)
        };
        // Our own services say so when an outcome is unknown.
        let is_internal = |service| self.client.is_internal(&request.service, &service);
        let may_hide_effect = Meaning::of(&method, reply.status).may_hide_effect;
        let is_rejected = matches!(result, AttemptResult::Rejected(_));
        let may_have_unreported_effect = (may_hide_effect || is_rejected)
            && !self.client.find(&call.owner, &request.service).await.is_ok_and(|found| found.is_some_and(is_internal));
        Ok(Attempt {
            server_error: (may_have_unreported_effect && may_hide_effect).then_some(reply.status.as_u16()),
            is_foreign_rejection: may_have_unreported_effect && is_rejected,
            reply: Some(reply),
            ..result.into()
        })
    }

    /// The URL at which a service reports the result of a call.
    async fn callback_url(&self, job: &Job, call: &CallTask) -> Result<HeaderValue, AttemptResult> {
        let Some(own) = self.client.find(&call.owner, WORKFLOW).await? else {
            let error =
                format!("callbacks need the workflow service's own URL; register it as the service {WORKFLOW:?}");
            return Err(AttemptResult::unavailable(error));
        };
        let id = call.public_id(&job.id);
        let (base, token) = (own.url.trim_end_matches('/'), self.tokens.sign(&id));
        let url = format!("{base}/workflows/callbacks/{id}/{token}");
        HeaderValue::from_bytes(url.as_bytes()).map_err(AttemptResult::unavailable)
    }

    /// Sends the starts and steps of a batch, without those whose workflow has been deleted.
    async fn publish(&self, job: &Job, owner: &TenantId) -> AttemptResult {
        let (engine, batch) = (Arc::clone(&self.engine), job.id.clone());
        let events = self.client.db().read(move |tx| store::progress::events(tx, &engine.vault, &batch));
        let message = match events.await {
            Ok(events) if events.is_empty() => return AttemptResult::Done(Json::Null),
            Ok(events) => Json::from_serialize(&ProgressBatch { events }).map_err(|error| error.to_string()),
            Err(error) => Err(error.to_string()),
        };
        let task = message.map(|message| NotifyTask { owner: owner.clone(), message, chain: Chain::default() });
        match task {
            Ok(task) => self.notify(job, "distribution/workflow-progress", &task).await,
            Err(error) => AttemptResult::Failed(error),
        }
    }

    /// Submits a notification to the distributor, if there is one.
    async fn notify(&self, job: &Job, path: &str, task: &NotifyTask) -> AttemptResult {
        if let Ok(None) = self.client.find(&task.owner, DISTRIBUTOR).await {
            return AttemptResult::Done(Json::Null);
        }
        let sent = ServiceRequest {
            owner: &task.owner,
            service: DISTRIBUTOR,
            method: Method::POST,
            path,
            parameters: Some(&task.message),
            timeout: DISTRIBUTOR_TIMEOUT,
            key: &job.id,
            chain: &task.chain,
            headers: HeaderMap::new(),
        };
        match self.client.send(sent).await {
            Ok((reply, end)) => classify(&Method::POST, &reply, &end),
            Err(result) => result,
        }
    }

    fn record_call(
        &self,
        tx: &mut dyn Transaction,
        job: &Job,
        call: &CallTask,
        attempt: &Attempt,
        now: Timestamp,
    ) -> Recorded {
        store::timeline::lock_root(tx, &call.workflow, now)?;
        // A success ends a call in any state of its workflow, so the job is settled in the round trip of the lock.
        store::workflows::prefetch_lock(tx, &call.workflow)?;
        let is_done = matches!(attempt.result, AttemptResult::Done(_)) && call.plan.job.purpose != Purpose::Poll;
        let done = is_done.then(|| settle(tx, job, &Outcome::Done, now)).transpose()?;
        let Some(workflow) = timeline::lock_after_root(&self.engine, tx, &call.workflow, now)? else {
            return Ok((done.map_or_else(|| settle(tx, job, &Outcome::Done, now), Ok)?, Next::default()));
        };
        let due_jobs = Next { id: None, has_others: workflow.had_due_jobs };
        // An overdue timer may have cancelled a poll. Settling the deleted job would fail, and roll the cancellation back.
        if workflow.had_due_jobs && done.is_none() && store::timeline::find(tx, job)?.is_none() {
            return Ok((Settled::Done, due_jobs));
        }
        let (key, state, result) = (call.plan.job, &workflow.row.state, &attempt.result);
        let history = History { failures: job.failures, runs: job.run, interrupted_at: job.interrupted_at() };
        if *result == AttemptResult::Expired
            && let Some(again) = last_polls::extend(tx, job, &call.plan, now)?
        {
            return Ok((settle(tx, job, &again, now)?, due_jobs));
        }
        let decide = |result| decide(&workflow.definition, state, &call.plan, history, result, now);
        let mut decision = decide(result);
        let record = attempt.record(job, call, decision.next == NextAttempt::None);
        if call.plan.is_safe_poll() && matches!(decision.next, NextAttempt::At(_)) {
            if last_polls::is_extended(job, &call.plan) {
                decision = decide(&AttemptResult::Expired);
            } else if workflow.overdue_since(tx, now)?.is_some() {
                // The timeout waits for polls that are due.
                decision.next = NextAttempt::At(now + last_polls::GRACE_MAX);
            }
        }
        let outcome = self.seal_error(call_outcome(decision.next))?;
        let settled = done.map_or_else(|| settle_with_lane(tx, job, &outcome, lane_health(result), now), Ok)?;
        if let Some(record) = record {
            let is_first = job.run == 1 && key.run == 1 && !matches!(key.purpose, Purpose::Undo(_));
            store::attempts::append(tx, &self.engine.vault, &call.workflow, &record, is_first)?;
        }
        if let Some(at) = decision.expires_at {
            queue::set_expiry(tx, &job.id, at)?;
        }
        // A poll gets the same warnings each time, and must not rewrite the workflow for them.
        let (mut events, step) = (decision.events, &state.steps[key.step]);
        let warnings = |reply| responses::warnings(reply, &call.plan.request.service, key.purpose);
        let new_warnings =
            attempt.reply.iter().flat_map(warnings).filter(|text| step.run == key.run && step.takes_warning(text));
        events.extend(new_warnings.map(|text| Event::StepWarned(key.step, text)));
        let has_undo =
            key.purpose == Purpose::Call && workflow.definition.steps[key.step].kind.compensation().is_some();
        if let Some(status) = attempt.server_error.filter(|_| has_undo && step.server_error.is_none()) {
            events.insert(0, Event::ServerFailed(key, status));
        }
        if has_undo && attempt.is_foreign_rejection && step.unclear_since.or(job.interrupted_at()).is_some() {
            events.insert(0, Event::RetryRejected(key));
        }
        last_polls::defer_late_failure(&self.engine, tx, &job.id, &call.plan, state, &mut events, now)?;
        if events.is_empty() {
            return Ok((settled, due_jobs));
        }
        if let AttemptResult::Done(result) = result
            && let Some(error) = responses::json_error(result)
        {
            let warning = format!("the result is text, because the response is not valid JSON: {error}");
            events.insert(0, Event::StepWarned(key.step, warning));
        }
        Ok((settled, workflow.apply_events(tx, events, now)?.next))
    }

    /// The error is stored with the job, and may quote a response.
    fn seal_error(&self, mut outcome: Outcome) -> Result<Outcome, DbError> {
        if let Outcome::Unavailable { error, .. } | Outcome::Failed { error, .. } | Outcome::Dead { error } =
            &mut outcome
        {
            *error = self.engine.vault.seal_payload(std::mem::take(error))?.into_column();
        }
        Ok(outcome)
    }
}

fn call_outcome(next: NextAttempt) -> Outcome {
    match next {
        NextAttempt::None => Outcome::Done,
        NextAttempt::At(at) => Outcome::Later(at.as_millis()),
        NextAttempt::WhenAvailable { error, retry_after } => Outcome::Unavailable { error, retry_after },
        NextAttempt::After { error, pause } => Outcome::Failed { error, repeats_max: None, pause: Some(pause) },
        NextAttempt::Manual { error } => Outcome::Dead { error },
    }
}

fn notify_outcome(job: &Job, result: &AttemptResult) -> Outcome {
    match result {
        AttemptResult::Done(_)
        | AttemptResult::Incomplete(_)
        | AttemptResult::Unusable(_)
        | AttemptResult::Accepted => Outcome::Done,
        AttemptResult::Rejected(error) => {
            tracing::error!(job = job.id, error, "the distributor rejected a notification");
            Outcome::Done
        }
        AttemptResult::Expired => {
            tracing::error!(job = job.id, "a notification expired before the distributor accepted it");
            Outcome::Done
        }
        AttemptResult::Unavailable { error, retry_after, .. } => {
            Outcome::Unavailable { error: error.clone(), retry_after: *retry_after }
        }
        // The distributor never redirects, so something else has responded.
        AttemptResult::Redirected(error)
        | AttemptResult::NothingToUndo(error)
        | AttemptResult::MaybeRejected(error)
        | AttemptResult::Conflict(error)
        | AttemptResult::Failed(error)
        | AttemptResult::Unclear(error) => Outcome::Failed { error: error.clone(), repeats_max: None, pause: None },
    }
}

/// The health of a service, as an attempt shows it. Any response but "unavailable" shows that other calls need not wait.
fn lane_health(result: &AttemptResult) -> LaneHealth {
    match *result {
        AttemptResult::Unavailable { retry_after, .. } => LaneHealth::Down { retry_after },
        // Each step has its own timeout, so one that is too short must not pause the others.
        AttemptResult::Unclear(_) | AttemptResult::Expired => LaneHealth::Unknown,
        _ => LaneHealth::Up,
    }
}
