//! Reads one step.

use expr::Json;
use requests::Refusal;
use requests::checks::{date, is_line};
use service::auth::Right;

use super::expressions::{Expressions, Moment};
use super::fields::{DAY_MS, Fields, SECOND_MS, quoted};
use super::names::{StepType, check_part};
use super::{Outline, action, events};
use crate::core::document::{Call, Compensation, Kind, Source, Step, Time, Until, Work};

/// Attempts of a call: the default and the most.
const ATTEMPTS_DEFAULT: u32 = 3;
const ATTEMPTS_MAX: u32 = 100;
/// Shortest pause between two polls.
const POLL_MIN_MS: i64 = 100;
/// Most options of a human task, and the most characters of one.
const OPTIONS_MAX: usize = 20;
const OPTION_MAX: usize = 100;

/// A step while it is read.
struct StepParser<'a> {
    fields: &'a Fields<'a>,
    outline: &'a Outline<'a>,
    number: usize,
}

pub(super) fn parse(fields: &Fields<'_>, outline: &Outline<'_>, number: usize) -> Result<Step, Refusal> {
    let parser = StepParser {
        fields,
        outline,
        number,
    };
    let (step_type, depends_on) = (outline.types[number], outline.depends_on[number].clone());
    let kind = match step_type {
        StepType::Call => Kind::Call(Box::new(parser.work()?)),
        StepType::Wait => Kind::Wait(parser.time()?),
        StepType::Event => parser.event()?,
        StepType::Person => parser.person()?,
    };
    let joins_any = fields.choice("join", &[("all", false), ("any", true)])?;
    if joins_any && depends_on.len() < 2 {
        fields.warn("join", "has no effect with fewer than two steps in depends_on");
    }
    Ok(Step {
        id: outline.ids[number].to_owned(),
        depends_on,
        joins_any,
        condition: parser.expressions(fields, Moment::Start).condition("condition")?,
        kind,
        expect: match step_type {
            StepType::Wait => None,
            _ => parser.expressions(fields, Moment::Result).condition("expect")?,
        },
        may_fail: fields.choice("on_failure", &[("fail", false), ("continue", true)])?,
    })
}

impl<'a> StepParser<'a> {
    fn expressions<'b>(&'b self, fields: &'b Fields<'b>, moment: Moment) -> Expressions<'b>
    where
        'a: 'b,
    {
        Expressions {
            fields,
            outline: self.outline,
            step: self.number,
            moment,
        }
    }

    /// Reads how long the step may take.
    fn duration(&self, field: &str) -> Result<Option<i64>, Refusal> {
        let ms = self.fields.duration(field)?;
        if ms.is_some_and(|ms| ms > self.outline.timeout_ms) {
            let sec = self.outline.timeout_ms as f64 / 1e3;
            let issue = format!("is longer than the timeout of the whole workflow, which fails after {sec} s");
            self.fields.warn(field, issue);
        }
        Ok(ms)
    }

    fn time(&self) -> Result<Time, Refusal> {
        let at = self.expressions(self.fields, Moment::Start).text("at")?;
        let written = self.fields.get("at");
        let fixed = written.and_then(Json::as_str).and_then(|at| date("at", at).ok());
        match written.filter(|_| self.fields.source() != Source::Stored) {
            Some(Json::String(at)) if at.contains("${") => {}
            Some(Json::String(at)) => drop(date("at", at).map_err(|refusal| self.fields.locate(refusal))?),
            Some(other) => {
                return Err(self
                    .fields
                    .unexpected("at", other, "a time such as 2026-12-01T09:30:00Z"));
            }
            None => {}
        }
        match (self.duration("for")?, at) {
            (Some(ms), None) => Ok(Time::After(ms)),
            (None, Some(at)) => Ok(Time::At { at, fixed }),
            _ => Err(self.fields.invalid(
                "for",
                "expected either for, such as 5m, or at, such as 2026-12-01T09:30:00Z",
            )),
        }
    }

    fn event(&self) -> Result<Kind, Refusal> {
        let expressions = self.expressions(self.fields, Moment::Start);
        let name = expressions.text("event")?;
        let name = name.ok_or_else(|| self.fields.missing("event", "the name of an event"))?;
        events::check_wait(self.fields)?;
        Ok(Kind::Event {
            name,
            key: expressions.text("key")?,
            timeout_ms: self.duration("timeout")?.unwrap_or(30 * DAY_MS),
        })
    }

    fn person(&self) -> Result<Kind, Refusal> {
        let expected = format!("1 to {OPTIONS_MAX} short texts");
        let options = self.fields.strings("options", &expected)?;
        let options = options.unwrap_or_else(|| vec!["approve", "reject"]);
        if !(1..=OPTIONS_MAX).contains(&options.len()) || !options.iter().all(|option| is_line(option, OPTION_MAX)) {
            return Err(self.fields.invalid("options", format!("expected {expected}")));
        }
        if let Some(option) = options.iter().find(|option| option.contains("${")) {
            let issue = format!(
                "has {}, which is not filled in: options are fixed texts",
                quoted(option)
            );
            self.fields.warn("options", issue);
        }
        if options[1..].contains(&"approve") {
            let issue = format!("begins with {:?}, so \"approve\" fails the step", options[0]);
            self.fields.warn("options", issue);
        }
        let roles = [
            ("operator", Right::Operate),
            ("customer", Right::ChangeOwn),
            ("admin", Right::Admin),
        ];
        Ok(Kind::Person {
            right: self.fields.choice("role", &roles)?,
            options: options.into_iter().map(str::to_owned).collect(),
            timeout_ms: self.duration("timeout")?.unwrap_or(30 * DAY_MS),
        })
    }

    fn work(&self) -> Result<Work, Refusal> {
        let fields = self.fields;
        let service = fields.required("service", "the name of a service")?;
        let mut call = self.call(fields, service, Moment::Start)?;
        let until = self.until(&call)?;
        let calls_back = fields.typed("callback", "true or false", Json::as_bool)?;
        call.calls_back = calls_back == Some(true) && until.is_none();
        let compensate = match fields.object("compensate")? {
            Some(_) if until.is_some() => {
                let issue = "has no effect beside until, because a poll is never undone; give it to the step that has the effect";
                fields.reject("compensate", issue)?;
                None
            }
            Some(undo) => {
                check_part(&undo, &["service", "action", "parameters", "condition"])?;
                Some(Compensation {
                    call: self.call(&undo, undo.string("service")?.unwrap_or(service), Moment::Undo)?,
                    condition: self.expressions(&undo, Moment::Undo).condition("condition")?,
                })
            }
            None => None,
        };
        Ok(Work {
            call,
            until,
            compensate,
        })
    }

    fn until(&self, call: &Call) -> Result<Option<Until>, Refusal> {
        let fields = self.fields;
        let warn_of = |names: [&str; 2], issue: &str| {
            for name in names.into_iter().filter(|name| fields.is_set(name)) {
                fields.warn(name, issue);
            }
        };
        let Some(condition) = self.expressions(fields, Moment::Result).condition("until")? else {
            warn_of(["every", "within"], "has no effect without until");
            return Ok(None);
        };
        warn_of(
            ["retry", "callback"],
            "has no effect beside until, which repeats the call until it holds",
        );
        if call.method != "GET" {
            let issue = format!(
                "repeats this {} under a new key each time; it must have no effect",
                call.method
            );
            fields.warn("until", issue);
        }
        let every_ms = fields.duration("every")?.unwrap_or(5 * SECOND_MS);
        let within_ms = self.duration("within")?.unwrap_or(DAY_MS);
        if every_ms < POLL_MIN_MS {
            fields.warn("every", format!("is raised to the shortest pause, {POLL_MIN_MS}ms"));
        }
        if every_ms >= within_ms {
            fields.warn("every", "is not shorter than within, so the call is made only once");
        }
        Ok(Some(Until {
            condition,
            every_ms: every_ms.max(POLL_MIN_MS),
            within_ms,
        }))
    }

    /// Reads the call in `fields`, which are the step's own or those of its `compensate`.
    fn call(&self, fields: &Fields<'_>, service: &str, moment: Moment) -> Result<Call, Refusal> {
        let service = fields.name("service", service)?;
        let (method, path) = action::parse(fields)?;
        let expressions = self.expressions(fields, moment);
        let parameters = fields.get("parameters");
        let may_be_object = |json: &Json| json.is_object() || json.as_str().is_some_and(|text| text.starts_with("${"));
        if method == "GET" && !parameters.is_none_or(may_be_object) {
            fields.reject("parameters", "is not sent; the query of a GET must be an object")?;
        }
        let (attempts, has_fixed_pause) = self.retry()?;
        Ok(Call {
            service,
            method: method.to_owned(),
            path: expressions.template("action", &path.into())?,
            parameters: parameters
                .map(|json| expressions.template("parameters", json))
                .transpose()?,
            timeout_ms: self.duration("timeout")?.unwrap_or(60 * SECOND_MS),
            attempts,
            has_fixed_pause,
            calls_back: false,
        })
    }

    /// The attempts of a call, and whether the pause between them is fixed.
    fn retry(&self) -> Result<(u32, bool), Refusal> {
        let Some(retry) = self.fields.object("retry")? else {
            return Ok((ATTEMPTS_DEFAULT, false));
        };
        check_part(&retry, &["max_attempts", "backoff"])?;
        let attempts = retry.typed("max_attempts", &format!("a number from 1 to {ATTEMPTS_MAX}"), |json| {
            let attempts = u32::try_from(json.as_u64()?).ok()?;
            (1..=ATTEMPTS_MAX).contains(&attempts).then_some(attempts)
        })?;
        let is_fixed = retry.choice("backoff", &[("exponential", false), ("fixed", true)])?;
        Ok((attempts.unwrap_or(ATTEMPTS_DEFAULT), is_fixed))
    }
}
