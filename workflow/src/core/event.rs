//! The inputs (events) and outputs (commands) of the workflow state machine.

use expr::Json;
use serde::{Deserialize, Serialize};

use super::state::Request;

/// Something that happened to a workflow.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Event {
    Begun,
    /// A call has ended.
    Answered(Job, Answer),
    /// The service has reported the result of a call that it accepted earlier.
    CalledBack(Job, Answer),
    /// An attempt may have taken effect although there was no clear answer.
    Doubted {
        job: Job,
        since: i64,
    },
    /// The attempts of a call are used up, and one of them may have taken effect. The call is repeated only to learn that.
    Unanswered(Job, String),
    /// A poll has not met its condition. It is reported only if its error or warnings are news.
    Polled {
        job: Job,
        error: Option<String>,
        warnings: Vec<String>,
    },
    /// The queue has given up a job, which crashed the process or could not be recorded. `None` is the deadline's job.
    /// No expression is evaluated for this event, because one may have been the cause.
    GivenUp {
        job: Option<Job>,
        reason: String,
    },
    /// A warning about the whole workflow, for its log.
    Warned(String),
    /// A warning about a step, for its status and the log.
    StepWarned(usize, String),
    /// A call was withdrawn before it was made.
    Withdrawn(Job),
    /// A step's timer has fired: a wait is over, or the wait for an event or a person has timed out.
    Woken(Job),
    /// The external event that a step waits for has arrived.
    Arrived(Job, Json),
    /// A person has decided.
    Decided {
        step: usize,
        option: String,
        by: String,
        data: Json,
    },
    /// The workflow has taken too long.
    TimeIsUp,
    Cancelled(String),
    /// A person retries the workflow, or one step.
    Retried(Option<usize>),
    /// A person skips a step that needs a decision.
    Skipped(usize),
}

/// Identifies a job within a workflow: its step, run and purpose.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Job {
    pub(crate) step: usize,
    pub(crate) run: u32,
    pub(crate) purpose: Purpose,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Purpose {
    Work,
    /// A poll: the call is repeated until its answer meets the condition.
    Question,
    /// A compensating call, with the number of earlier undos that were refused or failed.
    Undo(u32),
    /// A timer.
    Wake,
}

/// How a call has ended.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Answer {
    Done(Json),
    /// The service refused the call permanently and did nothing.
    Refused(String),
    /// No attempt has done anything.
    Failed(String),
    /// An attempt may have taken effect, and nobody will find out.
    Unclear(String),
    /// It was done, but the result cannot be used.
    Unusable(String),
}

/// What the engine has to do.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Command {
    Call(Order),
    /// Retry a call whose outcome was unclear.
    Repeat(Job),
    /// Cancel a call if it has certainly not been sent. Then [`Event::Withdrawn`] follows.
    Withdraw(Job),
    /// Wake the workflow at this time.
    Wake(Job, i64),
    /// Wait for an external event that arrives, or has arrived, after `since`.
    Await {
        job: Job,
        name: String,
        key: Option<String>,
        since: i64,
    },
    /// Delete the job and its wait for an event, if any.
    Forget(Job),
    /// Write a warning about a step to the log.
    Warn {
        step: usize,
        text: String,
    },
    /// Set the workflow's deadline.
    Deadline(i64),
    /// Remove the deadline, because the workflow has ended.
    NoDeadline,
}

/// A call to make.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Order {
    pub(crate) job: Job,
    pub(crate) request: Request,
    /// Attempts that may fail
    pub(crate) attempts: u32,
    /// The pause between attempts is always the same.
    pub(crate) has_fixed_pause: bool,
    /// It is not tried after this time.
    pub(crate) expires_at: i64,
}
