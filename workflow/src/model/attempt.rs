//! Decides after each attempt of a call whether to retry it or end it.
//!
//! A call that may have taken effect is retried under the same key until the service gives a clear response. Otherwise an undo could
//! arrive before the effect and find nothing, and the effect would remain.

use std::time::Duration;

use clock::Timestamp;
use clock::backoff;
use expr::Json;
use workflow_api::WorkflowStatus;
use workflow_document::definition::{DELAY_DEFAULT, Definition, Kind, MAX_DELAY_DEFAULT, Until};

use super::evaluate::warning_text;
use super::event::{CallPlan, CallResult, Event, Purpose};
use super::result_usage::{empty_undo_value, is_result_needed, is_result_read};
use super::state::State;

/// Services remember idempotency keys for a day. After that, a repetition could take effect once more.
pub(crate) const KEY_LIFETIME: Duration = Duration::from_hours(24);
/// A call is retried for at most this long, even if its service stays unavailable.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_hours(31 * 24);
/// Longest pause while a call is retried only to learn its outcome.
const OUTCOME_PAUSE_MAX: Duration = Duration::from_mins(5);
/// Longest `Retry-After` that overrides a document's own delay.
const RETRY_AFTER_MAX: Duration = Duration::from_hours(1);

/// The result of one attempt.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum AttemptResult {
    Done(Json),
    /// It was done, and the service redirects to the result.
    Redirected(String),
    /// It was done, but the body did not arrive completely.
    Incomplete(String),
    /// The service does not know the resource that an undo names.
    NothingToUndo(String),
    /// It was done, but the result cannot be used.
    Unusable(String),
    /// The service has begun, and will call back.
    Accepted,
    /// The service rejects the call permanently.
    Rejected(String),
    /// A rejection that may come from an intermediary and not from the service, such as a proxy during a deployment.
    MaybeRejected(String),
    /// The service reports a conflict, possibly with an earlier attempt that is still running.
    Conflict(String),
    /// The attempt counts as not done.
    Failed(String),
    /// The attempt may have taken effect.
    Unclear(String),
    /// The service cannot be used now.
    Unavailable {
        error: String,
        retry_after: Option<Duration>,
        may_have_acted: bool,
    },
    /// No attempt was made, because the job or its idempotency key has expired.
    Expired,
}

impl AttemptResult {
    /// The error of an attempt that was made.
    pub(crate) fn error(&self) -> Option<&str> {
        match self {
            Self::Done(_) | Self::Redirected(_) | Self::NothingToUndo(_) | Self::Accepted | Self::Expired => None,
            Self::Unusable(error)
            | Self::Incomplete(error)
            | Self::Rejected(error)
            | Self::MaybeRejected(error)
            | Self::Conflict(error)
            | Self::Failed(error)
            | Self::Unclear(error)
            | Self::Unavailable { error, .. } => Some(error),
        }
    }

    /// No request was sent, because the service cannot be reached.
    pub(crate) fn unavailable(error: impl std::fmt::Display) -> Self {
        Self::Unavailable { error: error.to_string(), retry_after: None, may_have_acted: false }
    }
}

/// Earlier attempts of the same call.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct History {
    /// Attempts that failed
    pub(crate) failures: i64,
    /// All attempts
    pub(crate) runs: i64,
    /// The start of an attempt that a crash or shutdown interrupted.
    pub(crate) interrupted_at: Option<Timestamp>,
}

/// The next action for a call's job.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum NextAttempt {
    /// The call has ended.
    None,
    /// Run it again at this time. Nothing has failed.
    At(Timestamp),
    /// Retry it when its service is available.
    WhenAvailable { error: String, retry_after: Option<Duration> },
    /// The attempt has failed. Retry it after a pause.
    After { error: String, pause: Duration },
    /// Keep the job until a person retries it.
    Manual { error: String },
}

/// The decision after an attempt.
#[derive(Debug)]
pub(crate) struct Decision {
    /// The events to apply to the workflow.
    pub(crate) events: Vec<Event>,
    pub(crate) next: NextAttempt,
    /// The job's new expiry time, if it changes.
    pub(crate) expires_at: Option<Timestamp>,
}

impl Decision {
    fn lacks_result(plan: &CallPlan, why: &str) -> Self {
        let error = format!("it was done, but its result is needed and did not arrive: {why}");
        Self::end(plan, CallResult::Unusable(error))
    }

    fn end(plan: &CallPlan, result: CallResult) -> Self {
        Self { events: vec![Event::CallEnded(plan.job, result)], next: NextAttempt::None, expires_at: None }
    }
}

/// Decides what follows from an attempt.
pub(crate) fn decide(
    definition: &Definition,
    state: &State,
    plan: &CallPlan,
    history: History,
    attempt: &AttemptResult,
    now: Timestamp,
) -> Decision {
    let (purpose, step) = (plan.job.purpose, &state.steps[plan.job.step]);
    let kind = &definition.steps[plan.job.step].kind;
    if let Kind::Call(work) = kind
        && let Some(until) = work.until.as_ref().filter(|_| purpose == Purpose::Poll)
    {
        return decide_poll(definition, state, plan, until, attempt, now);
    }
    let has_undo = kind.compensation().is_some() && purpose == Purpose::Call;
    let may_have_acted = matches!(
        attempt,
        AttemptResult::Unclear(_) | AttemptResult::Accepted | AttemptResult::Unavailable { may_have_acted: true, .. }
    );
    let unclear_since = step.unclear_since.or(history.interrupted_at).or(may_have_acted.then_some(now));
    let error = match attempt {
        AttemptResult::Done(result) => return Decision::end(plan, CallResult::Done(result.clone())),
        AttemptResult::Unusable(error) => return Decision::end(plan, CallResult::Unusable(error.clone())),
        AttemptResult::NothingToUndo(status) => {
            let result = match empty_undo_value(definition, state, plan.job.step, now) {
                Some(path) => CallResult::Rejected(format!("{status}, perhaps because {path} is empty")),
                None => CallResult::Done(Json::Null),
            };
            return Decision::end(plan, result);
        }
        AttemptResult::Redirected(why) if purpose == Purpose::Call && is_result_read(definition, plan.job.step) => {
            return Decision::lacks_result(plan, why);
        }
        AttemptResult::Redirected(why) => return Decision::end(plan, CallResult::WithoutResult(why.clone())),
        AttemptResult::Incomplete(why)
            if purpose != Purpose::Call || !is_result_needed(definition, state, plan.job.step) =>
        {
            return Decision::end(plan, CallResult::WithoutResult(why.clone()));
        }
        // Only a read is repeated for the sake of its body.
        AttemptResult::Incomplete(why) if plan.request.method != "GET" || has_undo => {
            return Decision::lacks_result(plan, why);
        }
        AttemptResult::Rejected(error) => return Decision::end(plan, CallResult::Rejected(error.clone())),
        AttemptResult::MaybeRejected(error) | AttemptResult::Conflict(error) if unclear_since.is_none() => {
            return Decision::end(plan, CallResult::Rejected(error.clone()));
        }
        AttemptResult::Expired if unclear_since.is_some() => "there was no clear answer in time",
        AttemptResult::Expired => "the service was unavailable for too long",
        AttemptResult::Accepted => "the service did not call back",
        AttemptResult::MaybeRejected(error)
        | AttemptResult::Conflict(error)
        | AttemptResult::Failed(error)
        | AttemptResult::Unclear(error)
        | AttemptResult::Incomplete(error)
        | AttemptResult::Unavailable { error, .. } => error,
    };
    let is_exhausted = match attempt {
        AttemptResult::Expired => true,
        // The workflow does not wait for a service that only a losing branch calls.
        AttemptResult::Unavailable { .. } | AttemptResult::Conflict(_) if purpose == Purpose::Call => {
            history.runs >= i64::from(plan.attempts) && !state.steps.summary(definition).graph.is_needed(plan.job.step)
        }
        AttemptResult::Unavailable { .. } => false,
        // The service may still call back after the last attempt.
        AttemptResult::Accepted => history.runs > i64::from(plan.attempts),
        _ => history.failures + 1 >= i64::from(plan.attempts),
    };
    let is_unwanted = purpose == Purpose::Call && state.status != WorkflowStatus::Running;
    let (mut events, mut expires_at) = (Vec::new(), None);
    if let Some(since) = unclear_since.filter(|_| step.unclear_since.is_none()) {
        events.push(Event::OutcomeUnknown { job: plan.job, since });
        expires_at = Some(since + KEY_LIFETIME);
    }
    match unclear_since {
        None if is_exhausted || is_unwanted => return Decision::end(plan, CallResult::Failed(error.to_owned())),
        // Without an undo, the call's outcome does not matter. After expiry, it cannot be learned.
        Some(_) if (is_exhausted || is_unwanted) && (!has_undo || *attempt == AttemptResult::Expired) => {
            events.push(Event::CallEnded(plan.job, CallResult::Unclear(error.to_owned())));
            // Keep the job, because a person may retry it.
            let is_kept = has_undo || matches!(purpose, Purpose::Undo(_));
            let error = error.to_owned();
            return Decision {
                events,
                next: if is_kept { NextAttempt::Manual { error } } else { NextAttempt::None },
                expires_at: None,
            };
        }
        _ => {}
    }
    if is_exhausted && !step.seeks_outcome {
        events.push(Event::AttemptsExhausted(plan.job, error.to_owned()));
    }
    let seeks_outcome = step.seeks_outcome || is_exhausted;
    // A long delay must not hold up an undo that only waits for this call's outcome.
    let own_delay = own_delay(kind, history.runs).filter(|_| !seeks_outcome && !is_unwanted);
    let next = match attempt {
        AttemptResult::Accepted => {
            // A callback may take longer than keys are remembered. Then the call is not repeated.
            let callback_due = now + Duration::from_millis(plan.request.timeout_ms);
            expires_at = expires_at.map(|at| at.max(callback_due));
            NextAttempt::At(callback_due)
        }
        // The pause of the service's lane applies as well.
        AttemptResult::Unavailable { retry_after, .. } if let Some(delay) = own_delay => {
            NextAttempt::At(now + delay.max(retry_after.unwrap_or_default().min(RETRY_AFTER_MAX)))
        }
        AttemptResult::Unavailable { retry_after, .. } => {
            NextAttempt::WhenAvailable { error: error.to_owned(), retry_after: *retry_after }
        }
        // This does not count as a failure.
        AttemptResult::Conflict(_) if purpose == Purpose::Call => {
            NextAttempt::At(now + pause(history.runs, false, true))
        }
        _ => NextAttempt::After {
            error: error.to_owned(),
            pause: own_delay.unwrap_or_else(|| pause(history.failures, plan.has_fixed_pause, seeks_outcome)),
        },
    };
    Decision { events, next, expires_at }
}

/// Decides what follows from a poll. Polls have no side effects, so every failure counts as "not yet".
fn decide_poll(
    definition: &Definition,
    state: &State,
    plan: &CallPlan,
    until: &Until,
    attempt: &AttemptResult,
    now: Timestamp,
) -> Decision {
    let (job, step) = (plan.job, &state.steps[plan.job.step]);
    let after_failure = NextAttempt::At(now + until.every.max(DELAY_DEFAULT));
    let mut warnings = Vec::new();
    let (next, error) = match attempt {
        AttemptResult::Done(result) => {
            let evaluated =
                until.condition.evaluate(&state.values(definition).at(now.as_millis()).with("result", result));
            if evaluated.result != Ok(false) {
                return Decision::end(plan, CallResult::Done(result.clone()));
            }
            let texts = evaluated.warnings.iter().map(|warning| warning_text("until", warning));
            warnings.extend(texts.filter(|text| step.takes_warning(text)));
            (NextAttempt::At(now + until.every), None)
        }
        AttemptResult::Unusable(error) => return Decision::end(plan, CallResult::Unusable(error.clone())),
        AttemptResult::Expired => {
            return Decision::end(plan, CallResult::Failed(until_timeout_error(step.error.as_deref())));
        }
        AttemptResult::Unavailable { error, retry_after, .. } => {
            let next = NextAttempt::WhenAvailable { error: error.clone(), retry_after: *retry_after };
            (next, Some(error.clone()))
        }
        AttemptResult::Accepted => (after_failure, None),
        AttemptResult::Rejected(error)
        | AttemptResult::MaybeRejected(error)
        | AttemptResult::Conflict(error)
        | AttemptResult::Failed(error)
        | AttemptResult::Redirected(error)
        | AttemptResult::NothingToUndo(error)
        | AttemptResult::Incomplete(error)
        | AttemptResult::Unclear(error) => (after_failure, Some(error.clone())),
    };
    let has_changed = error != step.error || !warnings.is_empty();
    Decision {
        events: Vec::from_iter(has_changed.then_some(Event::Polled { job, error, warnings })),
        next,
        expires_at: None,
    }
}

/// The error of a poll whose `within` has passed.
pub(super) fn until_timeout_error(last_error: Option<&str>) -> String {
    let last = last_error.map(|error| format!("; the last poll failed: {error}"));
    format!("the condition `until` was not met in time{}", last.unwrap_or_default())
}

/// The pause that a step's `retry` specifies after this number of attempts, if it has delays of its own.
fn own_delay(kind: &Kind, attempts: i64) -> Option<Duration> {
    let Kind::Call(work) = kind else { return None };
    let (delays, earlier) = (&work.call.retry.delays, usize::try_from(attempts - 1).unwrap_or(0));
    delays.get(earlier).or(delays.last()).copied()
}

/// The pause after this number of failures.
fn pause(failures: i64, is_fixed: bool, seeks_outcome: bool) -> Duration {
    let most = if seeks_outcome { OUTCOME_PAUSE_MAX } else { MAX_DELAY_DEFAULT };
    if is_fixed && !seeks_outcome {
        return DELAY_DEFAULT;
    }
    backoff::delay(DELAY_DEFAULT, most, u32::try_from(failures.max(0)).unwrap_or(u32::MAX))
}
