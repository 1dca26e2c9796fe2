//! The job handler: calls services and applies the results to workflows.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use http::{HeaderMap, HeaderName, Method, StatusCode};
use jobs::queue::{self, Outcome, SettleError, Settled, settle};
use jobs::{Clock, DbError, Handler, Next, Transaction};
use requests::Refusal;
use requests::stored::json;
use serde::Deserialize;

use crate::callbacks::Callbacks;
use crate::core::attempt::{AttemptResult, Earlier, KEYS_KNOWN_MS, judge};
use crate::core::event::{Event, Purpose};
use crate::engine::{CallBody, Engine, LockedWorkflow, WakeBody};
use crate::external_events::Arrival;
use crate::job_kinds::{ARRIVAL, CALL, START, TELL};
use crate::metrics::WorkflowMetrics;
use crate::sending::{Sending, Services, means};
use crate::starts::StartBody;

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

#[derive(Debug, Deserialize)]
struct TellBody {
    owner: String,
    message: expr::Json,
}

impl Caller {
    async fn call(&self, job: &jobs::Job, body: &CallBody) -> AttemptResult {
        let is_too_late = |since: i64| since + KEYS_KNOWN_MS <= self.clock.now();
        let (about, request) = (body.order.job, &body.order.request);
        if about.purpose != Purpose::Question && job.cut_off_since.is_some_and(is_too_late) {
            return AttemptResult::Expired;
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
                Err(tried) => return tried,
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
            headers,
        };
        match self.services.send(sent).await {
            Ok(reply) if request.calls_back && reply.status == StatusCode::ACCEPTED => AttemptResult::Accepted,
            Ok(reply) => means(&reply, about.purpose),
            Err(tried) => tried,
        }
    }

    /// Submits a message to the distributor, if there is one.
    async fn tell(&self, key: &str, told: &TellBody) -> AttemptResult {
        if let Ok(None) = self.services.find(&told.owner, DISTRIBUTOR).await {
            return AttemptResult::Done(expr::Json::Null);
        }
        let sent = Sending {
            owner: &told.owner,
            service: DISTRIBUTOR,
            method: Method::POST,
            path: "distribution/submit",
            parameters: Some(&told.message),
            timeout: DISTRIBUTOR_TIMEOUT,
            key,
            headers: HeaderMap::new(),
        };
        match self.services.send(sent).await {
            Ok(reply) => means(&reply, Purpose::Work),
            Err(tried) => tried,
        }
    }
}

impl Handler for Caller {
    /// `None` for jobs that send no request.
    type Result = Option<AttemptResult>;

    fn attempt<'a>(&'a self, job: &'a jobs::Job) -> Pin<Box<dyn Future<Output = Option<AttemptResult>> + Send + 'a>> {
        Box::pin(async move {
            let broken = |error: DbError| AttemptResult::Refused(error.to_string());
            match job.kind.as_str() {
                CALL => Some(match json::<CallBody>(&job.body) {
                    Ok(body) => self.call(job, &body).await,
                    Err(error) => broken(error),
                }),
                TELL => Some(match json::<TellBody>(&job.body) {
                    Ok(told) => self.tell(&job.id, &told).await,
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
        result: Option<&Option<AttemptResult>>,
        now: i64,
    ) -> Result<Settled, SettleError> {
        self.record_with_next(tx, job, result, now).map(|(settled, _)| settled)
    }

    fn record_with_next(
        &self,
        tx: &mut dyn Transaction,
        job: &jobs::Job,
        result: Option<&Option<AttemptResult>>,
        now: i64,
    ) -> Result<(Settled, Next), SettleError> {
        let tried = result.and_then(Option::as_ref).unwrap_or(&AttemptResult::Expired);
        match job.kind.as_str() {
            CALL => self.called(tx, job, tried, now),
            TELL => Ok((settle(tx, job, &told(tried), now)?, Next::default())),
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
                self.end(tx, job, &arrival.workflow, event, now)
            }
            _ => {
                let body: WakeBody = json(&job.body)?;
                let event = body.job.map_or(Event::TimeIsUp, Event::Woken);
                self.end(tx, job, &body.workflow, event, now)
            }
        }
    }

    fn recorded(&self, job: &jobs::Job) {
        self.metrics.count(&job.id);
    }
}

/// The job outcome for an attempt to notify the distributor.
fn told(tried: &AttemptResult) -> Outcome {
    match tried {
        AttemptResult::Done(_)
        | AttemptResult::Unusable(_)
        | AttemptResult::Accepted
        | AttemptResult::Refused(_)
        | AttemptResult::Expired => Outcome::Done,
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

impl Caller {
    /// Records an attempt of a call. Like every transaction, it locks the workflow before the job, to avoid deadlocks.
    fn called(
        &self,
        tx: &mut dyn Transaction,
        job: &jobs::Job,
        tried: &AttemptResult,
        now: i64,
    ) -> Result<(Settled, Next), SettleError> {
        let body: CallBody = json(&job.body)?;
        let Some(workflow) = self.open(tx, &body.workflow)? else {
            return Ok((settle(tx, job, &Outcome::Done, now)?, Next::default()));
        };
        let earlier = Earlier {
            failures: job.failures,
            runs: job.run,
            cut_off_since: job.cut_off_since,
        };
        let verdict = judge(&workflow.definition, &workflow.state, &body.order, earlier, tried, now);
        let settled = settle(tx, job, &verdict.outcome, now)?;
        if let Some(at) = verdict.expires_at {
            queue::set_expiry(tx, &job.id, at)?;
        }
        if verdict.events.is_empty() {
            return Ok((settled, Next::default()));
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
        workflow: &str,
        event: Event,
        now: i64,
    ) -> Result<(Settled, Next), SettleError> {
        let workflow = self.open(tx, workflow)?;
        let settled = settle(tx, job, &Outcome::Done, now)?;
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
