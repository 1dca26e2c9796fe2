//! The job handler: calls services and applies the results to workflows.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use expr::Json;
use http::{HeaderMap, HeaderName, Method, StatusCode};
use jobs::queue::{self, LaneHealth, Outcome, SettleError, Settled, settle, settle_with_lane};
use jobs::{Clock, DbError, Handler, Next, Transaction};
use requests::Refusal;
use requests::stored::json;

use crate::callbacks::Callbacks;
use crate::core::attempt::{AttemptResult, Earlier, KEYS_KNOWN_MS, judge};
use crate::core::event::{Event, Purpose};
use crate::engine::{CallBody, Engine, LockedWorkflow, WakeBody};
use crate::external_events::Arrival;
use crate::job_kinds::{ARRIVAL, CALL, START, TELL};
use crate::metrics::WorkflowMetrics;
use crate::responses::{self, classify};
use crate::sending::{Sending, Services};
use crate::tell::TellBody;
use crate::triggers::StartBody;

/// The service that receives notifications about workflows.
pub(crate) const DISTRIBUTOR: &str = "distributor";
/// How long the distributor may take.
const DISTRIBUTOR_TIMEOUT: Duration = Duration::from_secs(30);
/// The header with the URL for a later result.
const CALLBACK: HeaderName = HeaderName::from_static("workflow-callback");

/// Does the jobs of workflows.
pub(crate) struct Caller {
    pub(crate) services: Services,
    pub(crate) engine: Arc<Engine>,
    pub(crate) callbacks: Arc<Callbacks>,
    pub(crate) clock: Clock,
    pub(crate) metrics: WorkflowMetrics,
}

/// The result of a request, and the warnings in its response.
#[derive(Debug)]
pub(crate) struct Attempt {
    result: AttemptResult,
    warnings: Vec<String>,
}

impl From<AttemptResult> for Attempt {
    fn from(result: AttemptResult) -> Self {
        Self {
            result,
            warnings: Vec::new(),
        }
    }
}

impl Caller {
    async fn call(&self, job: &jobs::Job, body: &CallBody) -> Attempt {
        let is_too_late = |since: i64| since + KEYS_KNOWN_MS <= self.clock.now();
        let (about, request) = (body.order.job, &body.order.request);
        if about.purpose != Purpose::Question && job.cut_off_since.is_some_and(is_too_late) {
            return AttemptResult::Expired.into();
        }
        // Each poll has its own idempotency key, so that it gets a fresh answer.
        let key = match about.purpose {
            Purpose::Question => format!("{}{}", job.id, job.run),
            _ => job.id.clone(),
        };
        let mut headers = HeaderMap::new();
        if request.calls_back {
            match self.callbacks.url(&self.services, &body.owner, &job.id).await {
                Ok(url) => drop(headers.insert(CALLBACK, url)),
                Err(tried) => return tried.into(),
            }
        }
        let sent = Sending {
            owner: &body.owner,
            service: &request.service,
            method: Method::try_from(request.method.as_str()).unwrap_or(Method::POST),
            path: &request.path,
            parameters: request.parameters.as_ref(),
            timeout: Duration::from_millis(request.timeout_ms.max(1).cast_unsigned()),
            key: &key,
            chain: &body.chain,
            headers,
        };
        let reply = match self.services.send(sent).await {
            Ok(reply) => reply,
            Err(tried) => return tried.into(),
        };
        let result = if request.calls_back && reply.status == StatusCode::ACCEPTED {
            AttemptResult::Accepted
        } else {
            classify(&reply, about.purpose)
        };
        let warnings = responses::warnings(&reply, &request.service, about.purpose);
        Attempt { result, warnings }
    }

    /// Submits a message to the distributor, if there is one.
    async fn tell(&self, key: &str, told: &TellBody) -> AttemptResult {
        if let Ok(None) = self.services.find(&told.owner, DISTRIBUTOR).await {
            return AttemptResult::Done(Json::Null);
        }
        let sent = Sending {
            owner: &told.owner,
            service: DISTRIBUTOR,
            method: Method::POST,
            path: "distribution/submit",
            parameters: Some(&told.message),
            timeout: DISTRIBUTOR_TIMEOUT,
            key,
            chain: &told.chain,
            headers: HeaderMap::new(),
        };
        match self.services.send(sent).await {
            Ok(reply) => classify(&reply, Purpose::Work),
            Err(tried) => tried,
        }
    }
}

impl Handler for Caller {
    /// `None` for jobs that send no request.
    type Result = Option<Attempt>;

    fn attempt<'a>(&'a self, job: &'a jobs::Job) -> Pin<Box<dyn Future<Output = Option<Attempt>> + Send + 'a>> {
        Box::pin(async move {
            let broken = |error: DbError| Attempt::from(AttemptResult::Refused(error.to_string()));
            match job.kind.as_str() {
                CALL => Some(match json::<CallBody>(&job.body) {
                    Ok(body) => self.call(job, &body).await,
                    Err(error) => broken(error),
                }),
                TELL => Some(match json::<TellBody>(&job.body) {
                    Ok(told) => self.tell(&job.id, &told).await.into(),
                    Err(error) => broken(error),
                }),
                _ => None,
            }
        })
    }

    fn record(
        &self,
        tx: &mut dyn Transaction,
        job: &jobs::Job,
        result: Option<&Option<Attempt>>,
        now: i64,
    ) -> Result<Settled, SettleError> {
        self.record_with_next(tx, job, result, now).map(|(settled, _)| settled)
    }

    fn record_with_next(
        &self,
        tx: &mut dyn Transaction,
        job: &jobs::Job,
        result: Option<&Option<Attempt>>,
        now: i64,
    ) -> Result<(Settled, Next), SettleError> {
        let expired = Attempt::from(AttemptResult::Expired);
        let attempt = result.and_then(Option::as_ref).unwrap_or(&expired);
        let tried = &attempt.result;
        match job.kind.as_str() {
            CALL => self.called(tx, job, attempt, now),
            TELL => {
                let settled = settle_with_lane(tx, job, &told(job, tried), lane_health(tried), now)?;
                Ok((settled, Next::default()))
            }
            START => {
                let settled = settle(tx, job, &Outcome::Done, now)?;
                let start: StartBody = json(&job.body)?;
                if let Some(state) = start.start(&self.engine, tx, now).map_err(DbError::from)? {
                    self.metrics.plan(&job.id, &state, now);
                }
                Ok((settled, Next::default()))
            }
            ARRIVAL => {
                let arrival: Arrival = json(&job.body)?;
                let data = arrival.data(tx)?;
                let event = Event::Arrived(arrival.job, data);
                self.end(tx, job, &Outcome::Done, &arrival.workflow, event, now)
            }
            _ => {
                let body: WakeBody = json(&job.body)?;
                let event = body.job.map_or(Event::TimeIsUp, Event::Woken);
                self.end(tx, job, &Outcome::Done, &body.workflow, event, now)
            }
        }
    }

    fn abandon(
        &self,
        tx: &mut dyn Transaction,
        job: &jobs::Job,
        reason: &str,
        now: i64,
    ) -> Result<Settled, SettleError> {
        let dead = Outcome::Dead {
            error: reason.to_owned(),
        };
        let given_up = |job| Event::GivenUp {
            job,
            reason: reason.to_owned(),
        };
        let (workflow, event) = match job.kind.as_str() {
            TELL => return settle(tx, job, &dead, now),
            START => {
                let settled = settle(tx, job, &dead, now)?;
                // The failed workflow takes the job's place: a person can see and retry it.
                queue::delete(tx, &job.id)?;
                let start: StartBody = json(&job.body)?;
                if let Some(state) = start.fail(&self.engine, tx, reason, now).map_err(DbError::from)? {
                    self.metrics.plan(&job.id, &state, now);
                }
                return Ok(settled);
            }
            CALL => {
                let body: CallBody = json(&job.body)?;
                (body.workflow, given_up(Some(body.order.job)))
            }
            ARRIVAL => {
                let arrival: Arrival = json(&job.body)?;
                (arrival.workflow, given_up(Some(arrival.job)))
            }
            _ => {
                let body: WakeBody = json(&job.body)?;
                (body.workflow, given_up(body.job))
            }
        };
        let (settled, _) = self.end(tx, job, &dead, &workflow, event, now)?;
        Ok(settled)
    }

    fn recorded(&self, job: &jobs::Job) {
        self.metrics.count(&job.id);
    }
}

/// The job outcome for an attempt to notify the distributor.
fn told(job: &jobs::Job, tried: &AttemptResult) -> Outcome {
    match tried {
        AttemptResult::Done(_) | AttemptResult::Unusable(_) | AttemptResult::Accepted => Outcome::Done,
        AttemptResult::Refused(error) => {
            tracing::error!(job = job.id, error, "the distributor rejected a notification");
            Outcome::Done
        }
        AttemptResult::Expired => {
            tracing::error!(
                job = job.id,
                "a notification expired before the distributor accepted it"
            );
            Outcome::Done
        }
        AttemptResult::Away { error, retry_after, .. } => Outcome::Unavailable {
            error: error.clone(),
            retry_after: *retry_after,
        },
        AttemptResult::Missing(error)
        | AttemptResult::Conflict(error)
        | AttemptResult::Failed(error)
        | AttemptResult::Unclear(error) => Outcome::Failed {
            error: error.clone(),
            repeats_max: None,
            pause: None,
        },
    }
}

/// What an attempt shows about its service. Any response but "unavailable" shows that other calls need not wait.
fn lane_health(tried: &AttemptResult) -> LaneHealth {
    match tried {
        AttemptResult::Away { retry_after, .. } => LaneHealth::Down {
            retry_after: *retry_after,
        },
        // Each step has its own timeout, so one that is too short must not pause the others.
        AttemptResult::Unclear(_) | AttemptResult::Expired => LaneHealth::Unknown,
        _ => LaneHealth::Up,
    }
}

impl Caller {
    /// Records an attempt of a call. Like every transaction, it locks the workflow before the job, to avoid deadlocks.
    fn called(
        &self,
        tx: &mut dyn Transaction,
        job: &jobs::Job,
        attempt: &Attempt,
        now: i64,
    ) -> Result<(Settled, Next), SettleError> {
        let tried = &attempt.result;
        let body: CallBody = json(&job.body)?;
        let Some(workflow) = self.open(tx, &body.workflow)? else {
            return Ok((settle(tx, job, &Outcome::Done, now)?, Next::default()));
        };
        let earlier = Earlier {
            failures: job.failures,
            runs: job.run,
            cut_off_since: job.cut_off_since,
        };
        let mut verdict = judge(&workflow.definition, &workflow.state, &body.order, earlier, tried, now);
        let settled = settle_with_lane(tx, job, &verdict.outcome, lane_health(tried), now)?;
        if let Some(at) = verdict.expires_at {
            queue::set_expiry(tx, &job.id, at)?;
        }
        // A poll gets the same warnings each time, and must not rewrite the workflow for them.
        let (about, step) = (body.order.job, &workflow.state.steps[body.order.job.step]);
        let news = attempt
            .warnings
            .iter()
            .filter(|text| step.run == about.run && step.takes_warning(text));
        verdict
            .events
            .extend(news.map(|text| Event::StepWarned(about.step, text.clone())));
        if verdict.events.is_empty() {
            return Ok((settled, Next::default()));
        }
        if let AttemptResult::Done(result) = tried
            && let Some(error) = responses::json_error(result)
        {
            let warning = format!("the result is text, because the response is not valid JSON: {error}");
            verdict
                .events
                .insert(0, Event::StepWarned(body.order.job.step, warning));
        }
        let changed = workflow.happen(tx, verdict.events, now).map_err(DbError::from)?;
        self.metrics.plan(&job.id, &changed.state, now);
        Ok((settled, changed.next))
    }

    /// Ends a job with an event for its workflow.
    fn end(
        &self,
        tx: &mut dyn Transaction,
        job: &jobs::Job,
        outcome: &Outcome,
        workflow: &str,
        event: Event,
        now: i64,
    ) -> Result<(Settled, Next), SettleError> {
        let workflow = self.open(tx, workflow)?;
        let settled = settle(tx, job, outcome, now)?;
        let Some(workflow) = workflow else {
            return Ok((settled, Next::default()));
        };
        let changed = workflow.happen(tx, [event], now).map_err(DbError::from)?;
        self.metrics.plan(&job.id, &changed.state, now);
        Ok((settled, changed.next))
    }

    /// Locks a workflow. `None` if it has been deleted.
    fn open(&self, tx: &mut dyn Transaction, workflow: &str) -> Result<Option<LockedWorkflow>, DbError> {
        match self.engine.open(tx, workflow) {
            Ok(workflow) => Ok(Some(workflow)),
            Err(Refusal::NotFound(_)) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }
}
