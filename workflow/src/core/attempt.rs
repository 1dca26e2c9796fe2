//! Decides after each attempt of a call whether to retry it or end it.
//!
//! A call that may have taken effect is retried under the same key until the service gives a clear answer. Otherwise an undo could
//! arrive before the effect and find nothing, and the effect would remain.

use std::time::Duration;

use expr::Json;
use jobs::queue::Outcome;

use super::document::{Definition, Kind, Until};
use super::evaluate::warning_text;
use super::event::{Answer, Event, Order, Purpose};
use super::race::needed_steps;
use super::state::{State, Status};

/// Services remember idempotency keys for a day. After that, a repetition could take effect once more.
pub(crate) const KEYS_KNOWN_MS: i64 = 24 * 3_600_000;
/// Pauses between attempts: the first, the longest, and the longest while a call is retried only to learn its outcome.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(30);
const OUTCOME_PAUSE_MAX: Duration = Duration::from_mins(5);

/// The result of one attempt.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum AttemptResult {
    Done(Json),
    /// It was done, but the result cannot be used.
    Unusable(String),
    /// The service has begun, and will call back.
    Accepted,
    /// The service refuses the call permanently.
    Refused(String),
    /// A refusal that may come from an intermediary and not from the service, such as a proxy during a deployment.
    Missing(String),
    /// The service reports a conflict, possibly with an earlier attempt that is still running.
    Conflict(String),
    /// The attempt did nothing.
    Failed(String),
    /// The attempt may have taken effect.
    Unclear(String),
    /// The service cannot be used now.
    Away {
        error: String,
        retry_after: Option<Duration>,
        may_have_acted: bool,
    },
    /// No attempt was made, because the job or its idempotency key has expired.
    Expired,
}

/// Earlier attempts of the same call.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Earlier {
    /// Attempts that failed
    pub(crate) failures: i64,
    /// All attempts
    pub(crate) runs: i64,
    /// The start of an attempt that a crash or shutdown interrupted.
    pub(crate) cut_off_since: Option<i64>,
}

/// The decision after an attempt.
#[derive(Debug)]
pub(crate) struct Verdict {
    /// The events to apply to the workflow.
    pub(crate) events: Vec<Event>,
    /// How to settle the job.
    pub(crate) outcome: Outcome,
    /// The job's new expiry time, if it changes.
    pub(crate) expires_at: Option<i64>,
}

impl Verdict {
    fn end(order: &Order, answer: Answer) -> Self {
        Self {
            events: vec![Event::Answered(order.job, answer)],
            outcome: Outcome::Done,
            expires_at: None,
        }
    }
}

/// Decides what follows from an attempt.
pub(crate) fn judge(
    definition: &Definition,
    state: &State,
    order: &Order,
    earlier: Earlier,
    tried: &AttemptResult,
    now: i64,
) -> Verdict {
    let (purpose, step) = (order.job.purpose, &state.steps[order.job.step]);
    let kind = &definition.steps[order.job.step].kind;
    if let Kind::Call(work) = kind
        && let Some(until) = work.until.as_ref().filter(|_| purpose == Purpose::Question)
    {
        return judge_poll(definition, state, order, until, tried, now);
    }
    let has_undo = kind.compensation().is_some() && purpose == Purpose::Work;
    let may_have_acted = matches!(
        tried,
        AttemptResult::Unclear(_)
            | AttemptResult::Accepted
            | AttemptResult::Away {
                may_have_acted: true,
                ..
            }
    );
    let unclear_since = step
        .unclear_since
        .or(earlier.cut_off_since)
        .or(may_have_acted.then_some(now));
    let error = match tried {
        AttemptResult::Done(result) => return Verdict::end(order, Answer::Done(result.clone())),
        AttemptResult::Unusable(error) => return Verdict::end(order, Answer::Unusable(error.clone())),
        AttemptResult::Refused(error) => return Verdict::end(order, Answer::Refused(error.clone())),
        AttemptResult::Missing(error) | AttemptResult::Conflict(error) if unclear_since.is_none() => {
            return Verdict::end(order, Answer::Refused(error.clone()));
        }
        AttemptResult::Expired if unclear_since.is_some() => "there was no clear answer in time",
        AttemptResult::Expired => "the service was away for too long",
        AttemptResult::Accepted => "the service did not call back",
        AttemptResult::Missing(error)
        | AttemptResult::Conflict(error)
        | AttemptResult::Failed(error)
        | AttemptResult::Unclear(error)
        | AttemptResult::Away { error, .. } => error,
    };
    let is_used_up = match tried {
        AttemptResult::Expired => true,
        // The workflow does not wait for a service that only a losing branch calls.
        AttemptResult::Away { .. } | AttemptResult::Conflict(_) if purpose == Purpose::Work => {
            earlier.runs >= i64::from(order.attempts) && !needed_steps(definition, state)[order.job.step]
        }
        AttemptResult::Away { .. } => false,
        // The service may still call back after the last attempt.
        AttemptResult::Accepted => earlier.runs > i64::from(order.attempts),
        _ => earlier.failures + 1 >= i64::from(order.attempts),
    };
    let is_unwanted = purpose == Purpose::Work && state.status != Status::Running;
    let (mut events, mut expires_at) = (Vec::new(), None);
    if let Some(since) = unclear_since.filter(|_| step.unclear_since.is_none()) {
        events.push(Event::Doubted { job: order.job, since });
        expires_at = Some(since + KEYS_KNOWN_MS);
    }
    match unclear_since {
        None if is_used_up || is_unwanted => return Verdict::end(order, Answer::Failed(error.to_owned())),
        // Without an undo, the call's outcome does not matter. After expiry, it cannot be learned.
        Some(_) if (is_used_up || is_unwanted) && (!has_undo || *tried == AttemptResult::Expired) => {
            events.push(Event::Answered(order.job, Answer::Unclear(error.to_owned())));
            // Keep the job, because a person may retry it.
            let is_kept = has_undo || matches!(purpose, Purpose::Undo(_));
            let error = error.to_owned();
            return Verdict {
                events,
                outcome: if is_kept {
                    Outcome::Dead { error }
                } else {
                    Outcome::Done
                },
                expires_at: None,
            };
        }
        _ => {}
    }
    if is_used_up && !step.seeks_outcome {
        events.push(Event::Unanswered(order.job, error.to_owned()));
    }
    let outcome = match tried {
        AttemptResult::Accepted => {
            // A callback may take longer than keys are remembered. Then the call is not repeated.
            expires_at = expires_at.map(|at| at.max(now + order.request.timeout_ms));
            Outcome::Later(now + order.request.timeout_ms)
        }
        AttemptResult::Away { retry_after, .. } => Outcome::Unavailable {
            error: error.to_owned(),
            retry_after: *retry_after,
        },
        // This does not count as a failure.
        AttemptResult::Conflict(_) if purpose == Purpose::Work => {
            Outcome::Later(now + millis(pause(earlier.runs, false, true)))
        }
        _ => Outcome::Failed {
            error: error.to_owned(),
            repeats_max: None,
            pause: Some(pause(
                earlier.failures,
                order.has_fixed_pause,
                step.seeks_outcome || is_used_up,
            )),
        },
    };
    Verdict {
        events,
        outcome,
        expires_at,
    }
}

/// Decides what follows from a poll. Polls have no side effects, so every failure counts as "not yet".
fn judge_poll(
    definition: &Definition,
    state: &State,
    order: &Order,
    until: &Until,
    tried: &AttemptResult,
    now: i64,
) -> Verdict {
    let (job, step) = (order.job, &state.steps[order.job.step]);
    let after_failure = Outcome::Later(now + until.every_ms.max(millis(PAUSE_MIN)));
    let mut warnings = Vec::new();
    let (outcome, error) = match tried {
        AttemptResult::Done(result) => {
            let evaluated = until
                .condition
                .evaluate(&state.values(definition).with("result", result));
            if evaluated.result != Ok(false) {
                return Verdict::end(order, Answer::Done(result.clone()));
            }
            let texts = evaluated.warnings.iter().map(|warning| warning_text("until", warning));
            warnings.extend(texts.filter(|text| step.takes_warning(text)));
            (Outcome::Later(now + until.every_ms), None)
        }
        AttemptResult::Unusable(error) => return Verdict::end(order, Answer::Unusable(error.clone())),
        AttemptResult::Expired => {
            let last = step
                .error
                .as_ref()
                .map(|error| format!("; the last poll failed: {error}"));
            let error = format!("until did not hold in time{}", last.unwrap_or_default());
            return Verdict::end(order, Answer::Failed(error));
        }
        AttemptResult::Away { error, retry_after, .. } => {
            let outcome = Outcome::Unavailable {
                error: error.clone(),
                retry_after: *retry_after,
            };
            (outcome, Some(error.clone()))
        }
        AttemptResult::Accepted => (after_failure, None),
        AttemptResult::Refused(error)
        | AttemptResult::Missing(error)
        | AttemptResult::Conflict(error)
        | AttemptResult::Failed(error)
        | AttemptResult::Unclear(error) => (after_failure, Some(error.clone())),
    };
    let is_news = error != step.error || !warnings.is_empty();
    Verdict {
        events: Vec::from_iter(is_news.then_some(Event::Polled { job, error, warnings })),
        outcome,
        expires_at: None,
    }
}

fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

/// The pause after so many failures.
fn pause(failures: i64, is_fixed: bool, seeks_outcome: bool) -> Duration {
    let most = if seeks_outcome { OUTCOME_PAUSE_MAX } else { PAUSE_MAX };
    if is_fixed && !seeks_outcome {
        return PAUSE_MIN;
    }
    let doubled = 1_u32 << failures.clamp(0, 16);
    PAUSE_MIN.saturating_mul(doubled).min(most)
}
