//! Reads one step, with the steps inside its `for_each`.

use std::sync::Arc;
use std::time::Duration;

use api_common::checks::{date, is_line};
use expr::{Condition, Json};
use workflow_api::ServiceName;
use workflow_api::document::{
    Compensate, Join, OPTION_MAX, OPTIONS_MAX, OnFailure, PARALLEL_DEFAULT, PARALLEL_MAX, Role, StepType,
};

use super::expressions::{Expressions, Moment};
use super::fields::{Fields, quoted};
use super::findings::{Reported, Result, all};
use super::names::check_part;
use super::outline::{Outline, TIMEOUT_DEFAULT, step_fields};
use super::{action, children, events, headers, inputs, retry};
use crate::definition::{
    Call, CallStep, Compensation, Definition, ForEach, Item, Kind, Referent, Source, Step, Time, Until,
};
use crate::inputs::Inputs;
use crate::query::nesting_warning;

/// The default timeout of one attempt.
const ATTEMPT_TIMEOUT_DEFAULT: Duration = Duration::from_mins(1);
/// The interval between two polls: the shortest and the default.
const EVERY_MIN: Duration = Duration::from_millis(100);
const EVERY_DEFAULT: Duration = Duration::from_secs(5);
/// How long a step polls by default.
const WITHIN_DEFAULT: Duration = Duration::from_hours(24);

/// A step while it is read.
struct StepParser<'a> {
    fields: &'a Fields<'a>,
    outline: &'a Outline<'a>,
    number: usize,
}

pub(super) fn parse(fields: &Fields<'_>, outline: &Outline<'_>, number: usize) -> Result<Step> {
    let parser = StepParser { fields, outline, number };
    let depends_on = outline.depends_on[number].clone();
    let has_items = outline.has_items[number];
    let kind = if has_items { for_each(fields, outline, number) } else { parser.kind() };
    let join = fields.choice("join", Join::ALL, Join::name);
    if matches!(join, Ok(Join::Any)) && depends_on.len() < 2 && outline.knows_ancestors(number) {
        fields.warn("join", "has no effect with fewer than two steps in depends_on");
    }
    let (condition, expect) = if has_items {
        (children::condition(fields, outline, number, false), Ok(None))
    } else {
        (parser.expressions(fields, Moment::Start).condition("condition"), parser.expect())
    };
    let optional = fields.typed("optional", "true or false", Json::as_bool);
    if matches!(optional, Ok(Some(true))) && fields.get("condition").is_none() {
        let issue = "has no effect without condition; to go on after a failure, set on_failure to continue";
        fields.warn("optional", issue);
    }
    let on_failure = fields.choice("on_failure", OnFailure::ALL, OnFailure::name);
    Ok(Step {
        id: outline.ids[number].into(),
        depends_on,
        joins_any: join? == Join::Any,
        condition: condition?,
        kind: kind?,
        expect: expect?,
        may_fail: on_failure? == OnFailure::Continue,
        is_optional: optional? == Some(true),
    })
}

/// Reads a step with `for_each`.
fn for_each(fields: &Fields<'_>, outline: &Outline<'_>, number: usize) -> Result<Kind> {
    if outline.outer.is_some() {
        let issue = "cannot be nested in another for_each; put it into a workflow, and start that with type: workflow";
        return Err(fields.invalid("for_each", issue));
    }
    let list = children::list(fields, outline, number);
    fields.context.item.replace(inputs::item(fields));
    let max_parallel = fields.typed("max_parallel", &format!("a number from 1 to {PARALLEL_MAX}"), |json| {
        let count = usize::try_from(json.as_u64()?).ok()?;
        (1..=PARALLEL_MAX).contains(&count).then_some(count)
    });
    let condition = children::condition(fields, outline, number, true);
    let is_one_step = fields.get("steps").is_none();
    let (inner, steps): (_, Result<Vec<Step>>) = if is_one_step {
        let inner = outline.of_repeated_step(number);
        let step = repeated(fields, &inner);
        (inner, all([step]))
    } else {
        let nested = step_fields(fields)?;
        let inner = Outline::of_items(fields, &nested, outline, number);
        let steps = nested.iter().enumerate();
        let steps = all(steps.map(|(number, fields)| parse(fields, &inner, number)));
        (inner, steps)
    };
    let output = children::output(fields, &inner);
    let body = Definition {
        id: inner.definition.0.into(),
        version: inner.definition.1,
        status: None,
        timeout: inner.timeout,
        inputs: Inputs::default(),
        steps: steps?,
        output: output?,
        item: Some(Item { condition: condition?, is_one_step }),
        sorted: inner.graph.sorted,
        references: Vec::new(),
        trigger: None,
        schedule: None,
        business_key: None,
        data_subject: None,
        warnings: Vec::new(),
    };
    Ok(Kind::ForEach(Box::new(ForEach {
        list: list?,
        max_parallel: max_parallel?.unwrap_or(PARALLEL_DEFAULT),
        body: Arc::new(body),
    })))
}

/// Reads what a step with `for_each` does for each item. The other fields belong to the whole.
fn repeated(fields: &Fields<'_>, outline: &Outline<'_>) -> Result<Step> {
    let parser = StepParser { fields, outline, number: 0 };
    let (kind, expect) = (parser.kind(), parser.expect());
    Ok(Step {
        id: outline.ids[0].into(),
        depends_on: Vec::new(),
        joins_any: false,
        condition: None,
        kind: kind?,
        expect: expect?,
        may_fail: false,
        is_optional: false,
    })
}

impl<'a> StepParser<'a> {
    fn kind(&self) -> Result<Kind> {
        match self.outline.types[self.number] {
            Some(StepType::ServiceCall) => self.call_step().map(|work| Kind::Call(Box::new(work))),
            Some(StepType::Wait) => self.time().map(Kind::Wait),
            Some(StepType::EventWait) => self.event(),
            Some(StepType::HumanTask) => self.human_task(),
            Some(StepType::Workflow) => children::workflow(&self.expressions(self.fields, Moment::Start)),
            None => Err(Reported),
        }
    }

    fn expect(&self) -> Result<Option<Condition>> {
        match self.outline.types[self.number] {
            Some(StepType::Wait) => Ok(None),
            _ => self.expressions(self.fields, Moment::Result).condition("expect"),
        }
    }

    fn expressions<'b>(&'b self, fields: &'b Fields<'b>, moment: Moment) -> Expressions<'b>
    where
        'a: 'b,
    {
        Expressions { fields, outline: self.outline, step: self.number, moment }
    }

    /// Reads how long the step may take.
    fn duration(&self, field: &str) -> Result<Option<Duration>> {
        let duration = self.fields.duration(field)?;
        if duration.is_some_and(|duration| duration > self.outline.timeout) {
            let sec = self.outline.timeout.as_millis() as f64 / 1e3;
            let issue = format!("is longer than the timeout of the whole workflow, which fails after {sec} s");
            self.fields.warn(field, issue);
        }
        Ok(duration)
    }

    fn time(&self) -> Result<Time> {
        let duration = match self.fields.get("for") {
            Some(json) if json.as_str().is_some_and(|text| text.contains("${")) => {
                let template = self.expressions(self.fields, Moment::Start).template("for", json);
                template.map(|template| Some(Time::AfterComputed(template)))
            }
            _ => self.duration("for").map(|duration| duration.map(Time::After)),
        };
        let at = self.expressions(self.fields, Moment::Start).text("at")?;
        let written = self.fields.get("at");
        let fixed = written.and_then(Json::as_str).and_then(|at| date("at", at).ok());
        match written.filter(|_| self.fields.source() != Source::Stored) {
            Some(Json::String(at)) if at.contains("${") => {}
            Some(Json::String(at)) => _ = date("at", at).map_err(|error| self.fields.locate(error))?,
            Some(other) => {
                return Err(self.fields.unexpected("at", other, "a time such as 2026-12-01T09:30:00Z"));
            }
            None => {}
        }
        match (duration?, at) {
            (Some(time), None) => Ok(time),
            (None, Some(at)) => Ok(Time::At { at, fixed }),
            _ => {
                Err(self.fields.invalid("for", "expected either for, such as 5m, or at, such as 2026-12-01T09:30:00Z"))
            }
        }
    }

    fn event(&self) -> Result<Kind> {
        let expressions = self.expressions(self.fields, Moment::Start);
        let name = expressions.text("event");
        let name = name.and_then(|name| name.ok_or_else(|| self.fields.missing("event", "the name of an event")));
        events::check_wait(self.fields);
        let (key, timeout) = (expressions.text("key"), self.duration("timeout"));
        Ok(Kind::Event { name: name?, key: key?, timeout: timeout?.unwrap_or(TIMEOUT_DEFAULT) })
    }

    fn human_task(&self) -> Result<Kind> {
        let options = self.options();
        let (role, timeout) = (self.fields.choice("role", Role::ALL, Role::name), self.duration("timeout"));
        let question = self.expressions(self.fields, Moment::Start).text("question");
        Ok(Kind::HumanTask {
            question: question?,
            role: role?,
            options: options?,
            timeout: timeout?.unwrap_or(TIMEOUT_DEFAULT),
        })
    }

    fn options(&self) -> Result<Vec<String>> {
        let expected = format!("1 to {OPTIONS_MAX} short texts");
        let options = self.fields.strings("options", &expected)?;
        let options = options.unwrap_or_else(|| vec!["approve", "reject"]);
        if !(1..=OPTIONS_MAX).contains(&options.len()) || !options.iter().all(|option| is_line(option, OPTION_MAX)) {
            return Err(self.fields.invalid("options", format!("expected {expected}")));
        }
        if let Some(option) = options.iter().find(|option| option.contains("${")) {
            let issue = format!("has {}, which is not filled in: options are fixed texts", quoted(option));
            self.fields.warn("options", issue);
        }
        if options[1..].contains(&"approve") {
            let issue = format!("begins with {:?}, so \"approve\" fails the step", options[0]);
            self.fields.warn("options", issue);
        }
        Ok(options.into_iter().map(str::to_owned).collect())
    }

    fn call_step(&self) -> Result<CallStep> {
        let fields = self.fields;
        let service = fields.required("service", "the name of a service");
        let service = service.and_then(|name| service_name(fields, name));
        let call = self.call(fields, service.clone(), Moment::Start);
        let until = self.until(call.as_ref().ok());
        let calls_back = fields.typed("callback", "true or false", Json::as_bool);
        let compensate = self.compensation(service);
        let (mut call, until) = (call?, until?);
        call.calls_back = calls_back? == Some(true) && until.is_none();
        let work = CallStep { call, until, compensate: compensate? };
        if let Some(name) = headers::missing_in_undo(&work) {
            let issue = format!("does not send the step's header {}; give it headers of its own", quoted(name));
            fields.warn("compensate", issue);
        }
        Ok(work)
    }

    fn compensation(&self, own_service: Result<ServiceName>) -> Result<Option<Compensation>> {
        let Some(undo) = self.fields.object("compensate")? else {
            return Ok(None);
        };
        if self.fields.get("until").is_some() {
            let issue =
                "has no effect beside until, because a poll is never undone; give it to the step that has the effect";
            self.fields.reject("compensate", issue);
            return Ok(None);
        }
        check_part::<Compensate>(&undo);
        let service = undo.string("service");
        let service = service.and_then(|name| name.map_or(own_service, |name| service_name(&undo, name)));
        let call = self.call(&undo, service, Moment::Undo);
        let condition = self.expressions(&undo, Moment::Undo).condition("condition");
        Ok(Some(Compensation { call: call?, condition: condition? }))
    }

    /// `call` is `None` if it has an error.
    fn until(&self, call: Option<&Call>) -> Result<Option<Until>> {
        let fields = self.fields;
        let warn_of = |names: [&str; 2], issue: &str| {
            for name in names.into_iter().filter(|name| fields.is_set(name)) {
                fields.warn(name, issue);
            }
        };
        let Some(condition) = self.expressions(fields, Moment::Result).condition("until").transpose() else {
            warn_of(["every", "within"], "has no effect without until");
            return Ok(None);
        };
        warn_of(["retry", "callback"], "has no effect beside until, which repeats the call until it holds");
        if let Some(call) = call.filter(|call| call.method != "GET") {
            let issue = format!("repeats this {} under a new key each time; it must have no effect", call.method);
            fields.warn("until", issue);
        }
        let (every, within) = (fields.duration("every"), self.duration("within"));
        let (every, within) = (every?.unwrap_or(EVERY_DEFAULT), within?.unwrap_or(WITHIN_DEFAULT));
        if every < EVERY_MIN {
            fields.warn("every", format!("is raised to the shortest pause, {EVERY_MIN:?}"));
        }
        if every >= within {
            fields.warn("every", "is not shorter than within, so the call is made only once");
        }
        Ok(Some(Until { condition: condition?, every: every.max(EVERY_MIN), within }))
    }

    /// Reads the call in `fields`, which are the step's own or those of its `compensate`.
    fn call(&self, fields: &Fields<'_>, service: Result<ServiceName>, moment: Moment) -> Result<Call> {
        let action = action::parse(fields);
        let expressions = self.expressions(fields, moment);
        let parameters = fields.get("parameters");
        let may_be_object = |json: &Json| json.is_object() || json.as_str().is_some_and(|text| text.starts_with("${"));
        if matches!(action, Ok(("GET", _))) && !parameters.is_none_or(may_be_object) {
            fields.reject("parameters", "is not sent; the query of a GET must be an object");
        }
        if matches!(action, Ok(("GET", _)))
            && let Some(issue) = parameters.and_then(nesting_warning)
        {
            fields.warn("parameters", issue);
        }
        let (retry, headers) = (retry::parse(self.fields), headers::parse(&expressions));
        let path = action.and_then(|(_, path)| expressions.template("action", &path.into()));
        let parameters = parameters.map(|json| expressions.template("parameters", json));
        let timeout = self.duration("timeout");
        Ok(Call {
            service: service?,
            method: action?.0.to_owned(),
            path: path?,
            parameters: parameters.transpose()?,
            timeout: timeout?.unwrap_or(ATTEMPT_TIMEOUT_DEFAULT),
            headers: headers?,
            retry: retry?,
            calls_back: false,
        })
    }
}

fn service_name(fields: &Fields<'_>, name: &str) -> Result<ServiceName> {
    let name = ServiceName::from(fields.name("service", name)?);
    fields.refer("service", Referent::Service(name.clone()));
    Ok(name)
}
