//! Chooses the steps that can start, and builds their requests.

use std::cell::Cell;

use expr::{Template, Values};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use requests::checks::{KEY_MAX, check_json, date, is_line};

use super::apply::Story;
use super::document::{Call, Kind, Time, Work};
use super::event::{Command, Job, Order, Purpose};
use super::state::{Request, StepState, StepStatus};

/// The characters to percent-encode in a path value: all but the unreserved ones.
const PLAIN: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
/// Marks an empty inserted value, until it is known whether it is in the path or the query.
const NOTHING: char = '\0';
/// Longest parameters of a call, in bytes.
const PARAMETERS_MAX: usize = 2 * 1024 * 1024;
/// A call is retried for at most this long, even if its service stays unavailable.
const CALL_MAX_MS: i64 = 31 * 86_400_000;

impl Story<'_> {
    /// Starts or skips one step whose dependencies are resolved. False if there is none.
    pub(super) fn start_next(&mut self) -> bool {
        for number in 0..self.state.steps.len() {
            if self.state.steps[number].status != StepStatus::Pending {
                continue;
            }
            let step = &self.definition.steps[number];
            let before = || {
                step.depends_on
                    .iter()
                    .map(|before| (*before, &self.state.steps[*before]))
            };
            // A tolerated failure counts as completed.
            let counts = |(number, state): (usize, &StepState)| {
                let tolerated = state.status == StepStatus::Failed && self.definition.steps[number].may_fail;
                state.status == StepStatus::Completed || tolerated
            };
            let (any_completed, all_ended) = (
                before().any(counts),
                before().all(|(_, state)| state.status.has_ended()),
            );
            match (any_completed, all_ended) {
                _ if step.depends_on.is_empty() => self.start(number),
                (true, true) => self.start(number),
                (true, false) if step.joins_any => self.start(number),
                (false, true) => self.leave(number, StepStatus::Skipped),
                _ => continue,
            }
            return true;
        }
        false
    }

    fn start(&mut self, number: usize) {
        let (step, values) = (&self.definition.steps[number], self.values());
        match step
            .condition
            .as_ref()
            .map_or(Ok(true), |condition| condition.check(&values))
        {
            Ok(true) => {}
            Ok(false) => return self.leave(number, StepStatus::Skipped),
            Err(error) => return self.fail(number, &format!("its condition: {error}")),
        }
        let since = step
            .depends_on
            .iter()
            .filter_map(|before| self.state.steps[*before].started_at)
            .max();
        let since = since.unwrap_or(self.state.started_at);
        let state = &mut self.state.steps[number];
        state.status = StepStatus::Running;
        state.started_at = Some(self.now);
        let job = Job {
            step: number,
            run: state.run,
            purpose: Purpose::Wake,
        };
        let begun = match &step.kind {
            Kind::Call(work) => self.call(number, work, &values).map(|()| None),
            Kind::Wait(Time::After(ms)) => Ok(Some(self.now + ms)),
            Kind::Wait(Time::At(at)) => {
                line("at", at, &values).and_then(|at| date("at", &at).map(Some).map_err(|error| error.to_string()))
            }
            Kind::Event { name, key, timeout_ms } => line("event", name, &values).and_then(|name| {
                let key = key.as_ref().map(|key| line("key", key, &values)).transpose()?;
                self.commands.push(Command::Await { job, name, key, since });
                Ok(Some(self.now + timeout_ms))
            }),
            Kind::Person { timeout_ms, .. } => Ok(Some(self.now + timeout_ms)),
        };
        match begun {
            Ok(wakes_at) => self.commands.extend(wakes_at.map(|at| Command::Wake(job, at))),
            Err(error) => self.fail(number, &error),
        }
    }

    fn call(&mut self, number: usize, work: &Work, values: &Values) -> Result<(), String> {
        let (purpose, patience_ms) = match &work.until {
            Some(until) => (Purpose::Question, until.within_ms),
            None => (Purpose::Work, CALL_MAX_MS),
        };
        let run = self.state.steps[number].run;
        self.commands.push(Command::Call(Order {
            job: Job {
                step: number,
                run,
                purpose,
            },
            request: request(&work.call, values)?,
            attempts: work.call.attempts,
            has_fixed_pause: work.call.has_fixed_pause,
            expires_at: self.now + patience_ms,
        }));
        Ok(())
    }
}

/// Fills in a template that must yield one non-empty line, such as a name or key.
fn line(field: &str, template: &Template, values: &Values) -> Result<String, String> {
    let text = template.fill_text(values, str::to_owned);
    let text = text.map_err(|error| format!("its {field}: {error}"))?;
    if is_line(&text, KEY_MAX) {
        return Ok(text);
    }
    let shown: String = text.chars().take(100).collect();
    Err(format!(
        "its {field} is {shown:?}; expected 1 to {KEY_MAX} characters in one line"
    ))
}

/// Builds the request of a call. Inserted values are percent-encoded, so that each stays within its path segment.
pub(super) fn request(call: &Call, values: &Values) -> Result<Request, String> {
    let has_nothing = Cell::new(false);
    let encoded = |value: &str| {
        if value.is_empty() {
            has_nothing.set(true);
            return NOTHING.to_string();
        }
        utf8_percent_encode(value, PLAIN).to_string()
    };
    let mut path = call
        .path
        .fill_text(values, encoded)
        .map_err(|error| format!("its action: {error}"))?;
    if has_nothing.get() {
        // `DELETE orders/${result.id}` with an empty id would address all orders.
        if path.split('?').next().is_some_and(|path| path.contains(NOTHING)) {
            return Err(format!(
                "its action has an empty value: {:?}",
                path.replace(NOTHING, "${…}")
            ));
        }
        path = path.replace(NOTHING, "");
    }
    let parameters = call.parameters.as_ref().map(|parameters| parameters.fill(values));
    let parameters = parameters
        .transpose()
        .map_err(|error| format!("its parameters: {error}"))?;
    if let Some(parameters) = &parameters {
        check_json("parameters", parameters, PARAMETERS_MAX).map_err(|error| error.to_string())?;
    }
    Ok(Request {
        service: call.service.clone(),
        method: call.method.clone(),
        path,
        parameters,
        timeout_ms: call.timeout_ms,
        calls_back: call.calls_back,
    })
}
