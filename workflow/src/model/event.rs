//! The inputs (events) and outputs (commands) of the workflow state machine.

use std::collections::BTreeMap;
use std::ops::Not;

use clock::Timestamp;
use expr::Json;
use serde::{Deserialize, Serialize};
use workflow_api::{ServiceName, WorkflowId};
use workflow_document::definition::Definition;

use super::children::messages::{ChildCommand, ChildEvent};

/// Something that happened to a workflow.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Event {
    Started,
    /// A call has ended.
    CallEnded(JobKey, CallResult),
    /// The service has reported the result of a call that it accepted earlier.
    CalledBack(JobKey, CallResult),
    /// An attempt may have taken effect although there was no clear response.
    OutcomeUnknown {
        job: JobKey,
        since: Timestamp,
    },
    /// An attempt of a call that has an undo got this 5xx, which may hide an effect.
    ServerFailed(JobKey, u16),
    /// Such a call was rejected after an attempt with an unknown outcome, perhaps because that attempt took effect.
    RetryRejected(JobKey),
    /// The attempts of a call are exhausted, and one of them may have taken effect. The call is repeated only to learn that.
    AttemptsExhausted(JobKey, String),
    /// A poll has not met its condition. It is reported only if its error or warnings have changed.
    Polled {
        job: JobKey,
        error: Option<String>,
        warnings: Vec<String>,
    },
    /// The queue has abandoned a job, which crashed the process or could not be recorded. `None` is the deadline's job.
    /// No expression is evaluated for this event, because one may have been the cause.
    JobAbandoned {
        job: Option<JobKey>,
        reason: String,
    },
    /// A warning about the whole workflow, for its log.
    Warned(String),
    /// A warning about a step, for its status and the log.
    StepWarned(usize, String),
    /// A call was withdrawn before it was made.
    Withdrawn(JobKey),
    /// A step's timer has fired: a wait is over, or the wait for an event, a person or a polled condition has timed out.
    TimerFired(JobKey),
    /// The external event that a step waits for has arrived.
    Arrived(JobKey, Json),
    /// That event was deleted or erased before the step could read it.
    ArrivalErased(JobKey),
    /// A person has decided.
    Decided {
        step: usize,
        option: String,
        by: String,
        data: Json,
    },
    /// The workflow has taken too long.
    TimedOut,
    Cancelled(String),
    /// A person retries the workflow, or one step.
    Retried(Option<usize>),
    /// A person skips a step that needs a decision.
    Skipped(usize),
    /// Something about its parent or its children.
    Children(ChildEvent),
}

impl Event {
    /// Whether it can let steps start while a timeout waits for last polls.
    pub(crate) fn may_follow_timeout(&self) -> bool {
        match self {
            Self::CallEnded(job, _) | Self::Polled { job, .. } => job.purpose == Purpose::Poll,
            Self::TimerFired(_)
            | Self::Arrived(..)
            | Self::ArrivalErased(_)
            | Self::Decided { .. }
            | Self::Children(_)
            | Self::StepWarned(..) => true,
            _ => false,
        }
    }
}

/// Identifies a job within a workflow: its step, run and purpose.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct JobKey {
    pub(crate) step: usize,
    pub(crate) run: u32,
    pub(crate) purpose: Purpose,
}

impl JobKey {
    /// The id of the job.
    pub(crate) fn id(self, workflow: &WorkflowId, definition: &Definition) -> String {
        let step = format!("{workflow}.{}.{}", definition.steps[self.step].id, self.run);
        match self.purpose {
            Purpose::Call => step,
            Purpose::Poll => format!("{step}.q"),
            Purpose::Undo(0) => format!("{step}.undo"),
            Purpose::Undo(rejected) => format!("{step}.undo{}", rejected + 1),
            Purpose::Timer => format!("{step}.wake"),
        }
    }
}

/// The purpose of a job. The serialized names are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Purpose {
    #[serde(rename = "Work")]
    Call,
    /// A poll: the call is repeated until its response meets the condition.
    #[serde(rename = "Question")]
    Poll,
    /// A compensating call, with the number of earlier undos that were rejected or failed.
    Undo(u32),
    #[serde(rename = "Wake")]
    Timer,
}

/// How a call has ended.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum CallResult {
    Done(Json),
    /// It was done, and the workflow goes on without the result. The text says why there is none.
    WithoutResult(String),
    /// The service rejected the call permanently and did nothing.
    Rejected(String),
    /// Every attempt counts as not done.
    Failed(String),
    /// An attempt may have taken effect, and nobody will find out.
    Unclear(String),
    /// It was done, but the result cannot be used.
    Unusable(String),
}

/// An action that the engine has to execute.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Command {
    Call(CallPlan),
    /// Retry a call whose outcome was unclear.
    Repeat(JobKey),
    /// Cancel a call if it has certainly not been sent. Then [`Event::Withdrawn`] follows.
    Withdraw(JobKey),
    /// Produce [`Event::TimerFired`] at this time.
    SetTimer(JobKey, Timestamp),
    /// Wait for an external event that arrives, or has arrived, after `since`. It follows the timer that fires at `until`.
    Await {
        job: JobKey,
        name: String,
        key: Option<String>,
        since: Timestamp,
        until: Timestamp,
    },
    /// Delete the job and its wait for an event, if any.
    DeleteJob(JobKey),
    /// Write a warning about a step to the log.
    Warn {
        step: usize,
        text: String,
    },
    /// Set the workflow's deadline.
    SetDeadline(Timestamp),
    /// Remove the deadline, because the workflow has ended.
    ClearDeadline,
    /// Something about its parent or its children.
    Children(Box<ChildCommand>),
}

/// A call to make.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct CallPlan {
    pub(crate) job: JobKey,
    pub(crate) request: Request,
    /// Attempts that may fail
    pub(crate) attempts: u32,
    /// The pause between attempts is always the same.
    pub(crate) has_fixed_pause: bool,
    /// No attempt is made after this time, except the last one of a safe poll.
    #[serde(with = "clock::millis")]
    pub(crate) expires_at: Timestamp,
}

impl CallPlan {
    /// Whether it is a poll that cannot have an effect.
    pub(crate) fn is_safe_poll(&self) -> bool {
        self.job.purpose == Purpose::Poll && self.request.method == "GET"
    }
}

/// A request to a service. It is built once, so that repetitions are identical.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Request {
    pub(crate) service: ServiceName,
    pub(crate) method: String,
    pub(crate) path: String,
    /// The body; for `GET` the query.
    pub(crate) parameters: Option<Json>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) headers: BTreeMap<String, String>,
    /// The timeout of one attempt.
    pub(crate) timeout_ms: u64,
    /// Whether the service may respond with 202 and report the result later by callback.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) calls_back: bool,
}

impl Request {
    /// The size of the parts that templates fill in.
    pub(super) fn bytes(&self) -> usize {
        let parameters = self.parameters.as_ref().map_or(0, |json| json.to_string().len());
        self.path.len() + parameters + self.headers.values().map(String::len).sum::<usize>()
    }
}
