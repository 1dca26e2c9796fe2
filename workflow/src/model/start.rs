//! Chooses the steps that can start, and builds their requests.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use api_common::checks::{KEY_MAX, date, is_line};
use expr::{Template, Values};
use workflow_api::StepStatus;
use workflow_document::definition::{Call, CallStep, Kind, Time};
use workflow_document::duration;
use workflow_document::headers::HEADERS_BYTES_MAX;
use workflow_document::query::nesting_warning;
use workflow_document::size::{check_size, memory_bytes};

use super::attempt::CALL_TIMEOUT;
use super::evaluate::StepError;
use super::event::{CallPlan, Command, JobKey, Purpose, Request};
use super::machine::Machine;

/// Marks an empty inserted value, until it is known whether it is in the path or the query.
const EMPTY_MARKER: char = '\0';
/// Longest parameters of a call, in bytes.
const PARAMETERS_MAX: usize = 2 * 1024 * 1024;
/// Most memory for the requests of the steps that start together, in bytes. They are stored in one transaction.
pub(super) const REQUESTS_MAX: usize = 64 * 1024 * 1024;
/// Most characters of a value that an error quotes.
const QUOTED_MAX: usize = 100;

impl Machine<'_> {
    /// Starts or skips one step whose ancestors have ended. False if there is none.
    pub(super) fn start_next(&mut self) -> bool {
        let Some(number) = self.summary().graph.ready.first() else {
            return false;
        };
        let parents = &self.definition.steps[number].depends_on;
        // A step is never due before its parents have ended.
        if let Some(due_at) = &mut self.state.due_at {
            let parents = parents.iter().map(|&parent| &self.state.steps[parent]);
            *due_at = parents.filter_map(|parent| parent.due_at.or(parent.ended_at)).fold(*due_at, Ord::max);
        }
        // A tolerated failure counts as completed.
        let counts = |&parent: &usize| match self.state.steps[parent].status {
            StepStatus::Failed => self.definition.steps[parent].may_fail,
            _ => self.state.steps[parent].has_passed(),
        };
        if !parents.is_empty() && !parents.iter().any(counts) {
            self.end_step(number, StepStatus::Skipped);
        } else if let Err(error) = self.start(number) {
            self.fail(number, &error.to_string());
        }
        self.state.steps[number].status != StepStatus::Pending
    }

    fn start(&mut self, number: usize) -> Result<(), StepError> {
        let (step, values) = (&self.definition.steps[number], self.values());
        if let Some(condition) = &step.condition
            && !self.evaluate(number, "condition", || condition.evaluate(&values))?
        {
            self.state.steps[number].is_waived = step.is_optional;
            self.end_step(number, StepStatus::Skipped);
            return Ok(());
        }
        let due_at = self.state.due_at.unwrap_or(self.now);
        // A call is made now. Other steps only let time pass, so they start if they were due in time.
        let may_start = |timeout_at| match &step.kind {
            Kind::Call(work) => work.until.is_some() && work.call.method == "GET",
            _ => due_at < timeout_at,
        };
        if !self.state.overdue_since.is_none_or(may_start) {
            return Ok(());
        }
        let state = &mut self.state.steps[number];
        state.status = StepStatus::Running;
        state.started_at = Some(self.now);
        let job = JobKey { step: number, run: state.run, purpose: Purpose::Timer };
        // `until - now()` has to count from the same time as the timer.
        let (values_when_due, mut awaited) = (|| values.at(due_at.as_millis()), None);
        let fires_at = match &step.kind {
            Kind::Call(work) => return self.call(number, work, &values),
            Kind::ForEach(each) => return self.start_for_each(number, each, &values),
            Kind::Workflow(child) => return self.start_workflow(number, child, &values),
            Kind::Wait(Time::After(duration)) => due_at + *duration,
            Kind::Wait(Time::AfterComputed(template)) => {
                due_at + self.duration(number, template, &values_when_due())?
            }
            Kind::Wait(Time::At { at, .. }) => {
                due_at.max(date("at", &self.line(number, "at", at, &values_when_due())?)?)
            }
            Kind::Event { name, key, timeout } => {
                let name = self.line(number, "event", name, &values)?;
                let key = key.as_ref().map(|key| self.line(number, "key", key, &values));
                let (key, since) = (key.transpose()?, self.state.events_since(self.definition, number));
                let until = due_at + *timeout;
                awaited = Some(Command::Await { job, name, key, since, until });
                until
            }
            Kind::HumanTask { question, timeout, .. } => {
                self.render_question(number, question.as_ref(), &values)?;
                due_at + *timeout
            }
        };
        self.commands.push(Command::SetTimer(job, fires_at));
        self.commands.extend(awaited);
        Ok(())
    }

    fn call(&mut self, number: usize, work: &CallStep, values: &Values) -> Result<(), StepError> {
        // Only a GET poll is sure to get an attempt if its limit has passed already.
        let due_at = self.state.due_at.filter(|_| work.call.method == "GET");
        let (purpose, expires_at) = match &work.until {
            Some(until) => (Purpose::Poll, due_at.unwrap_or(self.now) + until.within),
            None => (Purpose::Call, self.now + CALL_TIMEOUT),
        };
        let request = self.request(number, "", &work.call, values)?;
        self.hold(number, || request.bytes());
        self.commands.push(Command::Call(CallPlan {
            job: JobKey { step: number, run: self.state.steps[number].run, purpose },
            request,
            attempts: work.call.retry.attempts,
            has_fixed_pause: work.call.retry.has_fixed_pause,
            expires_at,
        }));
        Ok(())
    }

    /// Computes the `for` of a wait. A negative one is over already, like an `at` in the past.
    fn duration(&mut self, step: usize, template: &Template, values: &Values) -> Result<Duration, StepError> {
        let json = self.evaluate(step, "for", || template.render(values))?;
        let duration = duration::signed(&json).map_err(|issue| StepError::new("for", issue))?;
        if duration.is_none() {
            self.warn(step, "for: it is negative, so the step does not wait".to_owned());
        }
        Ok(duration.unwrap_or_default())
    }

    /// Fills in a template that must yield one non-empty line, such as a name or key.
    fn line(&mut self, step: usize, field: &str, template: &Template, values: &Values) -> Result<String, StepError> {
        let text = self.evaluate(step, field, || template.render_text(values, str::to_owned))?;
        if is_line(&text, KEY_MAX) {
            return Ok(text);
        }
        let shown: String = text.chars().take(QUOTED_MAX).collect();
        let issue = format!("{shown:?}; expected 1 to {KEY_MAX} characters in one line");
        Err(StepError::new(field, issue))
    }

    /// Builds the request of a call. `prefix` stands before the names of its fields in errors and warnings.
    pub(super) fn request(
        &mut self,
        step: usize,
        prefix: &str,
        call: &Call,
        values: &Values,
    ) -> Result<Request, StepError> {
        let path = self.path(step, &format!("{prefix}action"), &call.path, values)?;
        let field = format!("{prefix}parameters");
        let mut parameters = None;
        if let Some(template) = &call.parameters {
            let json = self.evaluate(step, &field, || template.render(values))?;
            check_size(&field, &json, PARAMETERS_MAX)?;
            if call.method == "GET" && !json.is_object() && !json.is_null() {
                self.warn(step, format!("{field}: not sent; the query of a GET must be an object"));
            }
            if call.method == "GET"
                && let Some(issue) = nesting_warning(&json)
            {
                self.warn(step, format!("{field} {issue}"));
            }
            parameters = Some(json);
        }
        let headers = self.headers(step, prefix, call, values)?;
        let bytes = self.requests_bytes + path.len() + parameters.as_ref().map_or(0, memory_bytes);
        if bytes > REQUESTS_MAX {
            let issue = format!("the requests of the steps that start together take more than {REQUESTS_MAX} bytes");
            return Err(StepError::new(&field, issue));
        }
        self.requests_bytes = bytes;
        Ok(Request {
            service: call.service.clone(),
            method: call.method.clone(),
            path,
            parameters,
            headers,
            timeout_ms: call.timeout.as_millis().try_into().unwrap_or(u64::MAX),
            calls_back: call.calls_back,
        })
    }

    /// Fills in the headers of a call, and leaves out the empty ones. No error quotes a value, which may be a credential.
    fn headers(
        &mut self,
        step: usize,
        prefix: &str,
        call: &Call,
        values: &Values,
    ) -> Result<BTreeMap<String, String>, StepError> {
        let (mut headers, mut bytes) = (BTreeMap::new(), 0);
        for (name, template) in &call.headers {
            let field = format!("{prefix}headers.{name}");
            let value = self.evaluate(step, &field, || template.render_text(values, str::to_owned))?;
            bytes += name.len() + value.len();
            if value.contains(char::is_control) {
                return Err(StepError::new(&field, "it has a control character; expected one line"));
            } else if bytes > HEADERS_BYTES_MAX {
                let issue = format!("the headers have more than {HEADERS_BYTES_MAX} bytes");
                return Err(StepError::new(&field, issue));
            } else if !value.trim().is_empty() {
                headers.insert(name.clone(), value.trim().to_owned());
            }
        }
        Ok(headers)
    }

    /// Fills in the path of a call. Inserted values are percent-encoded, so that each stays within its path segment.
    fn path(&mut self, step: usize, field: &str, template: &Template, values: &Values) -> Result<String, StepError> {
        let has_empty_value = Cell::new(false);
        let marked = |value: &str| {
            if value.is_empty() {
                has_empty_value.set(true);
                return EMPTY_MARKER.to_string();
            }
            value.to_owned()
        };
        let path = self.evaluate(step, field, || template.render_url(values, marked))?;
        if !has_empty_value.get() {
            return Ok(path);
        }
        // `DELETE orders/${result.id}` with an empty id would address all orders.
        if path.split('?').next().is_some_and(|path| path.contains(EMPTY_MARKER)) {
            let shown: String = path.replace(EMPTY_MARKER, "${…}").chars().take(QUOTED_MAX).collect();
            return Err(StepError::new(field, format!("{shown:?} has an empty value")));
        }
        Ok(path.replace(EMPTY_MARKER, ""))
    }
}
