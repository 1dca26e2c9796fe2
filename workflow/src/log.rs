//! The human-readable event log of a workflow.

use jobs::{DbError, Transaction};

use crate::core::document::Definition;
use crate::core::event::{Answer, Event, Purpose};

/// Longest details of a line, in characters.
const DETAILS_MAX: usize = 1_000;

/// One line of the log.
#[derive(Debug)]
pub(crate) struct Line {
    event: &'static str,
    step: Option<usize>,
    details: Option<String>,
}

impl Line {
    pub(crate) fn about(event: &Event) -> Self {
        let (event, step, details) = described(event);
        Self { event, step, details }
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
                self.details
                    .map(|details| details.chars().take(DETAILS_MAX).collect::<String>())
                    .into(),
            ],
        )
    }
}

fn described(event: &Event) -> (&'static str, Option<usize>, Option<String>) {
    match event {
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
    }
}
