//! How events appear in the log of a workflow.

use text::shorten;
use workflow_api::workflows::LogEvent;

use super::attempt::until_timeout_error;
use super::children::messages::{Action, ChildEvent, ChildState};
use super::event::{CallResult, Event, Purpose};

/// Longest details of a line, in characters.
const DETAILS_MAX: usize = 1_000;

/// Shortens a text, and replaces NUL, which a service may send and PostgreSQL does not store.
pub(crate) fn storable(text: &str) -> String {
    shorten::prefix(text, DETAILS_MAX).replace('\0', "\u{fffd}")
}

/// One line of the log.
#[derive(Debug)]
pub(crate) struct Line {
    pub(crate) event: LogEvent,
    pub(crate) step: Option<usize>,
    pub(crate) details: Option<String>,
}

impl Line {
    pub(crate) fn new(event: LogEvent, step: Option<usize>, details: Option<&str>) -> Self {
        let details = details.map(storable);
        Self { event, step, details }
    }

    /// The line for an event. Polls have none, because they would fill the log, and a step's warning has its own.
    pub(crate) fn about(event: &Event) -> Option<Self> {
        Some(match event {
            Event::Polled { .. } | Event::StepWarned(..) | Event::ServerFailed(..) | Event::RetryRejected(_) => {
                return None;
            }
            Event::Warned(text) => Self::new(LogEvent::Warning, None, Some(text)),
            Event::JobAbandoned { job, reason } => Self::new(LogEvent::GivenUp, job.map(|job| job.step), Some(reason)),
            Event::Started => Self::new(LogEvent::Begun, None, None),
            Event::CallEnded(job, result) | Event::CalledBack(job, result) => {
                let error = match result {
                    CallResult::Done(_) | CallResult::WithoutResult(_) => None,
                    CallResult::Rejected(error)
                    | CallResult::Failed(error)
                    | CallResult::Unclear(error)
                    | CallResult::Unusable(error) => Some(error.as_str()),
                };
                let event = match (job.purpose, error) {
                    (Purpose::Undo(_), None) => LogEvent::Undone,
                    (Purpose::Undo(_), Some(_)) => LogEvent::NotUndone,
                    (_, None) => LogEvent::Done,
                    (_, Some(_)) => LogEvent::NotDone,
                };
                Self::new(event, Some(job.step), error)
            }
            Event::OutcomeUnknown { job, .. } => Self::new(LogEvent::NoClearAnswer, Some(job.step), None),
            Event::AttemptsExhausted(job, error) => Self::new(LogEvent::AttemptsUsedUp, Some(job.step), Some(error)),
            Event::Withdrawn(job) => Self::new(LogEvent::Withdrawn, Some(job.step), None),
            Event::TimerFired(job) if job.purpose == Purpose::Poll => {
                Self::new(LogEvent::NotDone, Some(job.step), Some(&until_timeout_error(None)))
            }
            Event::TimerFired(job) => Self::new(LogEvent::TimeCame, Some(job.step), None),
            Event::Arrived(job, _) | Event::ArrivalErased(job) => {
                Self::new(LogEvent::EventArrived, Some(job.step), None)
            }
            Event::Decided { step, option, by, .. } => {
                Self::new(LogEvent::Decided, Some(*step), Some(&format!("{by}: {option}")))
            }
            Event::TimedOut => Self::new(LogEvent::TimedOut, None, None),
            Event::Cancelled(reason) => Self::new(LogEvent::Cancelled, None, Some(reason)),
            Event::Retried(step) => Self::new(LogEvent::Retried, *step, None),
            Event::Skipped(step) => Self::new(LogEvent::Skipped, Some(*step), None),
            Event::Children(event) => return Self::about_children(event),
        })
    }

    /// Items that go well have no line in their parent's log, which they would fill.
    fn about_children(event: &ChildEvent) -> Option<Self> {
        Some(match event {
            ChildEvent::Ordered(order) => match order.action {
                Action::Run => Self::new(LogEvent::Begun, None, None),
                Action::Cancel => Self::new(LogEvent::Cancelled, None, Some("its parent asked it to stop")),
                Action::Undo => Self::new(LogEvent::Cancelled, None, Some("its parent asked it to undo its steps")),
                Action::Retry => Self::new(LogEvent::Retried, None, Some("through its parent")),
                Action::Skip => Self::new(LogEvent::Skipped, None, Some("through its parent")),
            },
            ChildEvent::OrderAbandoned(_, reason) => Self::new(LogEvent::GivenUp, None, Some(reason)),
            ChildEvent::Reported(report) => {
                let (event, reason) = match &report.standing {
                    ChildState::Open { .. } | ChildState::Completed { .. } => return None,
                    ChildState::Failed(reason) => (LogEvent::NotDone, reason),
                    ChildState::Cancelled(reason) => (LogEvent::Undone, reason),
                };
                let details = format!("workflow {}: {reason}", report.child);
                Self::new(event, Some(report.step), Some(&details))
            }
            ChildEvent::ScopeStored(step, Ok(total)) => {
                Self::new(LogEvent::Begun, Some(*step), Some(&format!("{total} items")))
            }
            ChildEvent::WorkflowStarted(step, Ok(child)) => {
                Self::new(LogEvent::Begun, Some(*step), Some(&format!("workflow {}", child.id)))
            }
            ChildEvent::ScopeStored(step, Err(error))
            | ChildEvent::WorkflowStarted(step, Err(error))
            | ChildEvent::Rejected(step, error) => Self::new(LogEvent::NotDone, Some(*step), Some(error)),
            ChildEvent::DataLimitExceeded(reason) => Self::new(LogEvent::Warning, None, Some(reason)),
            ChildEvent::Collected(step, _) => Self::new(LogEvent::Done, Some(*step), None),
        })
    }
}
