//! The question and options of a human task.

use expr::{Template, Values};
use text::shorten;
use workflow_api::approvals::HumanTask;
use workflow_api::document::QUESTION_MAX;
use workflow_document::definition::{Definition, Kind};

use super::evaluate::StepError;
use super::machine::Machine;
use super::state::State;

impl Machine<'_> {
    /// Fills in the question of a human task. A long input must not fail the step, so a long question is shortened.
    pub(super) fn render_question(
        &mut self,
        step: usize,
        question: Option<&Template>,
        values: &Values,
    ) -> Result<(), StepError> {
        let Some(question) = question else { return Ok(()) };
        let mut text = self.evaluate(step, "question", || question.render_text(values, str::to_owned))?;
        if text.chars().nth(QUESTION_MAX).is_some() {
            text = shorten::to_chars(&text, QUESTION_MAX - 1);
            self.warn(step, format!("question: shortened to {QUESTION_MAX} characters"));
        }
        self.state.steps[step].question = Some(text);
        Ok(())
    }
}

/// `None` if the step is no human task.
pub(crate) fn human_task(definition: &Definition, state: &State, step: usize) -> Option<HumanTask> {
    let Kind::HumanTask { role, options, .. } = &definition.steps[step].kind else {
        return None;
    };
    Some(HumanTask { question: state.steps[step].question.clone(), options: options.clone(), role: *role })
}
