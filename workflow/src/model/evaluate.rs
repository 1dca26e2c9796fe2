//! The errors and warnings of a step's expressions. An error fails the step; a warning goes to its state and to the log.

use std::fmt;

use error::Error;
use expr::{Evaluated, Read, Warning};

use super::event::Command;
use super::machine::Machine;

/// Most work of all expressions for one event, in the units of [`Evaluated::work`]: that of 16 expressions at their limit.
/// One event can start every step, and other transactions wait meanwhile.
const WORK_MAX: usize = 256 * 1024 * 1024;

/// Why a field of a step has no usable value.
#[derive(Debug)]
pub(super) struct StepError {
    field: String,
    issue: String,
}

impl StepError {
    pub(super) fn new(field: &str, issue: impl fmt::Display) -> Self {
        Self { field: field.to_owned(), issue: issue.to_string() }
    }
}

/// For a value that has failed a check.
impl From<Error> for StepError {
    fn from(error: Error) -> Self {
        Self::new(error.field().unwrap_or("value"), error.issue())
    }
}

impl fmt::Display for StepError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "its {}: {}", self.field, self.issue)
    }
}

/// A warning of the expression in `field`, as the user sees it.
pub(super) fn warning_text(field: &str, warning: &Warning) -> String {
    format!("{field}: {warning}")
}

impl Machine<'_> {
    /// Evaluates the expression in a step's `field`, and records its warnings.
    pub(super) fn evaluate<T>(
        &mut self,
        step: usize,
        field: &str,
        evaluate: impl FnOnce() -> Evaluated<T>,
    ) -> Result<T, StepError> {
        if self.work >= WORK_MAX {
            let issue = "the expressions of the steps that start together need more time than is allowed";
            return Err(StepError::new(field, issue));
        }
        let evaluated = evaluate();
        self.work = self.work.saturating_add(evaluated.work);
        for warning in &evaluated.warnings {
            self.warn(step, warning_text(field, warning));
        }
        evaluated.result.map_err(|error| StepError::new(field, error))
    }

    /// Lists the reads of an expression that was just evaluated, without repeating its warnings.
    pub(super) fn reads(
        &mut self,
        step: usize,
        field: &str,
        list: impl FnOnce() -> Evaluated<Vec<Read>>,
    ) -> Result<Vec<Read>, StepError> {
        let warnings = Vec::new();
        self.evaluate(step, field, || Evaluated { warnings, ..list() })
    }

    /// Records a warning about a step, once.
    pub(super) fn warn(&mut self, step: usize, text: String) {
        let state = &mut self.state.steps[step];
        if state.takes_warning(&text) {
            state.warnings.push(text.clone());
            self.commands.push(Command::Warn { step, text });
        }
    }
}
