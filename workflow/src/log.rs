//! The human-readable event log of a workflow.

use jobs::{DbError, Transaction};

use crate::core::document::Definition;
use crate::core::event::{Answer, Event, Purpose};

/// Longest details of a line, in characters.
const DETAILS_MAX: usize = 1_000;
/// The `event` of a line that is a warning.
const WARNING: &str = "warning";

/// One line of the log.
#[derive(Debug)]
pub(crate) struct Line {
    event: &'static str,
    step: Option<usize>,
    details: Option<String>,
}

impl Line {
    /// The line for an event. Polls have none, because they would fill the log, and a step's warning has its own.
    pub(crate) fn about(event: &Event) -> Option<Self> {
        let (event, step, details) = described(event)?;
        Some(Self { event, step, details })
    }

    /// The line for a warning about a step.
    pub(crate) fn warning(step: usize, text: String) -> Self {
        Self {
            event: WARNING,
            step: Some(step),
            details: Some(text),
        }
    }

    /// Stores it as the line `number` of a workflow's log.
    pub(crate) fn store(
        self,
        tx: &mut dyn Transaction,
        workflow: &str,
        definition: &Definition,
        number: i64,
        now: i64,
    ) -> Result<(), DbError> {
        tx.send(
            "INSERT INTO workflow_log (workflow_id, number, at, event, step, details) VALUES ($1, $2, $3, $4, $5, $6)",
            &[
                workflow.into(),
                number.into(),
                now.into(),
                self.event.into(),
                self.step.map(|step| definition.steps[step].id.clone()).into(),
                self.details.as_deref().map(storable).into(),
            ],
        )
    }
}

/// Shortens details, and replaces NUL, which a service may send and PostgreSQL does not store.
fn storable(details: &str) -> String {
    let short: String = details.chars().take(DETAILS_MAX).collect();
    short.replace('\0', "\u{fffd}")
}

fn described(event: &Event) -> Option<(&'static str, Option<usize>, Option<String>)> {
    Some(match event {
        Event::Polled { .. } | Event::StepWarned(..) => return None,
        Event::Warned(text) => (WARNING, None, Some(text.clone())),
        Event::GivenUp { job, reason } => ("given_up", job.map(|job| job.step), Some(reason.clone())),
        Event::Begun => ("begun", None, None),
        Event::Answered(job, answer) | Event::CalledBack(job, answer) => {
            let name = match (job.purpose, answer) {
                (Purpose::Undo(_), Answer::Done(_)) => "undone",
                (Purpose::Undo(_), _) => "not_undone",
                (_, Answer::Done(_)) => "done",
                _ => "not_done",
            };
            let error = match answer {
                Answer::Done(_) => None,
                Answer::Refused(error) | Answer::Failed(error) | Answer::Unclear(error) | Answer::Unusable(error) => {
                    Some(error.clone())
                }
            };
            (name, Some(job.step), error)
        }
        Event::Doubted { job, .. } => ("no_clear_answer", Some(job.step), None),
        Event::Unanswered(job, error) => ("attempts_used_up", Some(job.step), Some(error.clone())),
        Event::Withdrawn(job) => ("withdrawn", Some(job.step), None),
        Event::Woken(job) => ("time_came", Some(job.step), None),
        Event::Arrived(job, _) => ("event_arrived", Some(job.step), None),
        Event::Decided { step, option, by, .. } => ("decided", Some(*step), Some(format!("{by}: {option}"))),
        Event::TimeIsUp => ("timed_out", None, None),
        Event::Cancelled(reason) => ("cancelled", None, Some(reason.clone())),
        Event::Retried(step) => ("retried", *step, None),
        Event::Skipped(step) => ("skipped", Some(*step), None),
    })
}
