//! Reads and checks workflow documents as users write them.

use std::collections::{BTreeMap, HashMap};

use expr::{Condition, Template};
use requests::Refusal;
use requests::checks::{KEY_MAX, check_json, check_name, date, is_line, is_short};
use serde::Deserialize;
use serde_json::Value;
use service::auth::Right;

use super::document::{
    Call, Compensation, DOCUMENT_MAX, Definition, Kind, STEPS_MAX, Step, Time, Trigger, Until, Work,
};

/// Longest description, in characters.
const DESCRIPTION_MAX: usize = 2_048;
const SECOND_MS: i64 = 1_000;
const DAY_MS: i64 = 86_400 * SECOND_MS;
/// Longest time that a document may ask for.
const TIME_MAX_MS: i64 = 366 * DAY_MS;
/// Most attempts of a call.
const ATTEMPTS_MAX: u32 = 100;
/// Shortest pause between two polls.
const QUESTION_MIN_MS: i64 = 100;

#[derive(Debug, Deserialize)]
struct Document {
    id: Option<String>,
    name: Option<String>,
    version: Option<Value>,
    #[serde(default)]
    description: String,
    timeout: Option<Value>,
    trigger: Option<TriggerText>,
    steps: Vec<StepText>,
    #[serde(flatten)]
    unknown: BTreeMap<String, Value>,
}

#[derive(Debug, Deserialize)]
struct TriggerText {
    event: String,
    condition: Option<String>,
    #[serde(flatten)]
    unknown: BTreeMap<String, Value>,
}

#[derive(Debug, Deserialize)]
struct StepText {
    id: String,
    #[serde(rename = "type")]
    kind: Option<String>,
    #[serde(default)]
    depends_on: Vec<String>,
    join: Option<String>,
    condition: Option<String>,
    service: Option<String>,
    action: Option<String>,
    parameters: Option<Value>,
    timeout: Option<Value>,
    #[serde(default)]
    callback: bool,
    #[serde(default)]
    retry: Retry,
    until: Option<String>,
    every: Option<Value>,
    within: Option<Value>,
    expect: Option<String>,
    on_failure: Option<String>,
    compensate: Option<CompensationText>,
    #[serde(rename = "for")]
    wait_for: Option<Value>,
    at: Option<Value>,
    event: Option<Value>,
    key: Option<Value>,
    role: Option<String>,
    options: Option<Vec<String>>,
    #[serde(flatten)]
    unknown: BTreeMap<String, Value>,
}

#[derive(Debug, Default, Deserialize)]
struct Retry {
    max_attempts: Option<u32>,
    backoff: Option<String>,
    #[serde(flatten)]
    unknown: BTreeMap<String, Value>,
}

#[derive(Debug, Deserialize)]
struct CompensationText {
    service: Option<String>,
    action: String,
    parameters: Option<Value>,
    condition: Option<String>,
    #[serde(flatten)]
    unknown: BTreeMap<String, Value>,
}

/// A location in the document, and the names that expressions may use there.
struct Place<'a> {
    /// The prefix of field names in error messages.
    at: &'a str,
    names: &'a [&'a str],
}

impl Place<'_> {
    fn refuse<T>(&self, field: &str, issue: impl std::fmt::Display) -> Result<T, Refusal> {
        Err(Refusal::invalid(format!("{}{field}", self.at), issue.to_string()))
    }

    fn condition(&self, field: &str, text: Option<&String>) -> Result<Option<Condition>, Refusal> {
        let read = |text: &String| {
            Condition::new(text, self.names).or_else(|error| self.refuse(field, format!("{text:?}: {error}")))
        };
        text.map(read).transpose()
    }

    fn template(&self, field: &str, json: &Value) -> Result<Template, Refusal> {
        Template::new(json, self.names).or_else(|error| self.refuse(field, error))
    }

    /// Reads a string template. A number is treated as its digits.
    fn text(&self, field: &str, json: &Value) -> Result<Template, Refusal> {
        match json {
            Value::String(text) if !text.is_empty() => self.template(field, json),
            Value::Number(number) => self.template(field, &number.to_string().into()),
            other => self.refuse(field, format!("{other}; expected a text")),
        }
    }

    fn warn(&self, field: &str, unknown: &BTreeMap<String, Value>) -> impl Iterator<Item = String> {
        let names = unknown.keys();
        names.map(move |name| format!("{}{field}{name} is unknown and ignored", self.at))
    }

    /// Reads `300s`, `5m`, `24h`, `30d` or a number of seconds.
    fn duration(&self, field: &str, given: Option<&Value>, usual_ms: i64) -> Result<i64, Refusal> {
        let Some(given) = given else { return Ok(usual_ms) };
        let ms = match given {
            Value::String(text) => text::time::duration_ms(text),
            number => number.as_f64().map(|sec| sec * 1e3),
        };
        match ms {
            #[expect(clippy::cast_possible_truncation, reason = "the range is checked")]
            Some(ms) if ms >= 1.0 && ms <= TIME_MAX_MS as f64 => Ok(ms as i64),
            _ => self.refuse(
                field,
                format!("{given}; expected a time of at most 366 days, such as 300s, 5m, 24h or 30d"),
            ),
        }
    }

    fn one_of(&self, field: &str, given: Option<&String>, allowed: &[&str]) -> Result<usize, Refusal> {
        let Some(given) = given else { return Ok(0) };
        match allowed.iter().position(|known| known == given) {
            Some(index) => Ok(index),
            None => self.refuse(field, format!("{given:?}; expected {}", allowed.join(" or "))),
        }
    }
}

impl Definition {
    /// Reads a document, also one inside `{"workflow": …}`.
    ///
    /// # Errors
    /// [`Refusal::Invalid`]
    pub(crate) fn new(document: &Value) -> Result<Self, Refusal> {
        let inner = document.get("workflow").unwrap_or(document);
        let field = if document.get("workflow").is_some() {
            "workflow."
        } else {
            ""
        };
        let place = Place {
            at: field,
            names: &["input"],
        };
        check_json("document", inner, DOCUMENT_MAX)?;
        let text: Document = match Deserialize::deserialize(inner) {
            Ok(text) => text,
            Err(error) => return Err(Refusal::invalid("document", serde_json::Error::to_string(&error))),
        };
        let id = match text.id.or(text.name) {
            Some(id) => id,
            None => return place.refuse("id", "missing; expected a name"),
        };
        check_name(&format!("{field}id"), &id)?;
        let version = match text.version {
            None => "1".to_owned(),
            Some(Value::String(version)) if is_line(&version, 50) => version,
            Some(Value::Number(number)) => number.to_string(),
            Some(other) => return place.refuse("version", format!("{other}; expected a text such as 1.0")),
        };
        if !is_short(&text.description, DESCRIPTION_MAX) {
            return place.refuse("description", format!("it has more than {DESCRIPTION_MAX} characters"));
        }
        let count = text.steps.len();
        if count == 0 || count > STEPS_MAX {
            return place.refuse("steps", format!("{count} steps; expected 1 to {STEPS_MAX}"));
        }
        let mut numbers = HashMap::new();
        for (number, step) in text.steps.iter().enumerate() {
            let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
            if step.id.is_empty() || step.id.len() > 100 || !step.id.bytes().all(is_plain) {
                let issue = format!("{:?}; expected 1 to 100 letters, digits and _", step.id);
                return place.refuse(&format!("steps[{number}].id"), issue);
            }
            if numbers.insert(step.id.clone(), number).is_some() {
                return place.refuse(&format!("steps[{number}].id"), format!("{:?} is there twice", step.id));
            }
        }
        let mut warnings: Vec<String> = place.warn("", &text.unknown).collect();
        let names: Vec<String> = text.steps.iter().map(|step| format!("steps.{}", step.id)).collect();
        let names: Vec<&str> = ["result", "input", "workflow"]
            .into_iter()
            .chain(names.iter().map(String::as_str))
            .collect();
        let timeout_ms = place.duration("timeout", text.timeout.as_ref(), 30 * DAY_MS)?;
        let mut steps = Vec::with_capacity(count);
        for (number, step) in text.steps.iter().enumerate() {
            let field = format!("{field}steps[{number}].");
            // `result` is the step's own result, which exists only after its call.
            let place = Place {
                at: &field,
                names: &names[1..],
            };
            let after = Place {
                at: &field,
                names: &names,
            };
            warnings.extend(place.warn("", &step.unknown));
            warnings.extend(place.warn("retry.", &step.retry.unknown));
            warnings.extend(
                step.compensate
                    .iter()
                    .flat_map(|undo| place.warn("compensate.", &undo.unknown)),
            );
            steps.push(step.read(&place, &after, &numbers)?);
        }
        if let Some(step) = in_a_circle(&steps) {
            return place.refuse(
                &format!("steps[{step}].depends_on"),
                format!("{:?} waits for itself", steps[step].id),
            );
        }
        let trigger = text.trigger.map(|trigger| {
            if !is_line(&trigger.event, KEY_MAX) {
                return place.refuse(
                    "trigger.event",
                    format!("{:?}; expected the name of an event", trigger.event),
                );
            }
            warnings.extend(place.warn("trigger.", &trigger.unknown));
            let condition = place.condition("trigger.condition", trigger.condition.as_ref())?;
            Ok::<_, Refusal>(Trigger {
                event: trigger.event,
                condition,
            })
        });
        let trigger = trigger.transpose()?;
        Ok(Self {
            id,
            version,
            timeout_ms,
            steps,
            trigger,
            warnings,
        })
    }
}

impl StepText {
    fn read(&self, place: &Place<'_>, after: &Place<'_>, numbers: &HashMap<String, usize>) -> Result<Step, Refusal> {
        let mut depends_on = Vec::new();
        for name in &self.depends_on {
            match numbers.get(name) {
                Some(number) => depends_on.push(*number),
                None => return place.refuse("depends_on", format!("there is no step {name:?}")),
            }
        }
        let kinds = ["service_call", "wait", "event_wait", "human_task"];
        let kind = match place.one_of("type", self.kind.as_ref(), &kinds)? {
            0 => Kind::Call(Box::new(self.work(place, after)?)),
            1 => Kind::Wait(match (&self.wait_for, &self.at) {
                (Some(time), None) => Time::After(place.duration("for", Some(time), 0)?),
                (None, Some(at)) => {
                    if let Some(fixed) = at.as_str().filter(|at| !at.contains("${")) {
                        date(&format!("{}at", place.at), fixed)?;
                    }
                    Time::At(place.text("at", at)?)
                }
                _ => {
                    return place.refuse(
                        "for",
                        "expected either for, such as 5m, or at, such as 2026-12-01T09:30:00Z",
                    );
                }
            }),
            2 => Kind::Event {
                name: match &self.event {
                    Some(name) => place.text("event", name)?,
                    None => return place.refuse("event", "missing; expected the name of an event"),
                },
                key: self.key.as_ref().map(|key| place.text("key", key)).transpose()?,
                timeout_ms: place.duration("timeout", self.timeout.as_ref(), 30 * DAY_MS)?,
            },
            _ => {
                let options = self
                    .options
                    .clone()
                    .unwrap_or_else(|| vec!["approve".to_owned(), "reject".to_owned()]);
                if options.is_empty() || options.len() > 20 || !options.iter().all(|option| is_line(option, 100)) {
                    return place.refuse("options", "expected 1 to 20 short texts");
                }
                let rights = [Right::Operate, Right::ChangeOwn, Right::Admin];
                let names = ["operator", "customer", "admin"];
                Kind::Person {
                    right: rights[place.one_of("role", self.role.as_ref(), &names)?],
                    options,
                    timeout_ms: place.duration("timeout", self.timeout.as_ref(), 30 * DAY_MS)?,
                }
            }
        };
        Ok(Step {
            id: self.id.clone(),
            depends_on,
            joins_any: place.one_of("join", self.join.as_ref(), &["all", "any"])? == 1,
            condition: place.condition("condition", self.condition.as_ref())?,
            kind,
            may_fail: place.one_of("on_failure", self.on_failure.as_ref(), &["fail", "continue"])? == 1,
        })
    }

    fn work(&self, place: &Place<'_>, after: &Place<'_>) -> Result<Work, Refusal> {
        let Some(service) = &self.service else {
            return place.refuse("service", "missing; expected the name of a service");
        };
        let Some(action) = &self.action else {
            return place.refuse(
                "action",
                "missing; expected a method and a path, such as POST deliveries",
            );
        };
        let call = self.call(place, "", service, action, self.parameters.as_ref())?;
        let until = after.condition("until", self.until.as_ref())?;
        let compensate = self.compensate.as_ref().map(|undo| {
            let service = undo.service.as_ref().unwrap_or(service);
            Ok::<_, Refusal>(Compensation {
                call: self.call(after, "compensate.", service, &undo.action, undo.parameters.as_ref())?,
                condition: after.condition("compensate.condition", undo.condition.as_ref())?,
            })
        });
        Ok(Work {
            call,
            until: match until {
                None => None,
                Some(condition) => Some(Until {
                    condition,
                    every_ms: place
                        .duration("every", self.every.as_ref(), 5 * SECOND_MS)?
                        .max(QUESTION_MIN_MS),
                    within_ms: place.duration("within", self.within.as_ref(), DAY_MS)?,
                }),
            },
            expect: after.condition("expect", self.expect.as_ref())?,
            compensate: compensate.transpose()?,
        })
    }

    fn call(
        &self,
        place: &Place<'_>,
        field: &str,
        service: &str,
        action: &str,
        parameters: Option<&Value>,
    ) -> Result<Call, Refusal> {
        check_name(&format!("{}{field}service", place.at), service)?;
        let (method, path) = match action.trim().split_once(' ') {
            Some((method, path)) if method.bytes().all(|byte| byte.is_ascii_uppercase()) => (method, path.trim()),
            _ => ("POST", action.trim()),
        };
        let action = format!("{field}action");
        if !["GET", "POST", "PUT", "PATCH", "DELETE"].contains(&method) || path.is_empty() {
            return place.refuse(
                &action,
                format!(
                    "{:?}; expected a method and a path, such as POST deliveries",
                    self.action
                ),
            );
        }
        let attempts = self.retry.max_attempts.unwrap_or(3);
        if !(1..=ATTEMPTS_MAX).contains(&attempts) {
            return place.refuse(
                "retry.max_attempts",
                format!("{attempts}; expected 1 to {ATTEMPTS_MAX}"),
            );
        }
        Ok(Call {
            service: service.to_owned(),
            method: method.to_owned(),
            path: place.template(&action, &path.into())?,
            parameters: parameters
                .map(|parameters| place.template(&format!("{field}parameters"), parameters))
                .transpose()?,
            timeout_ms: place.duration("timeout", self.timeout.as_ref(), 60 * SECOND_MS)?,
            attempts,
            has_fixed_pause: place.one_of("retry.backoff", self.retry.backoff.as_ref(), &["exponential", "fixed"])?
                == 1,
            calls_back: self.callback && field.is_empty() && self.until.is_none(),
        })
    }
}

/// A step that is in a dependency cycle or depends on one, if there is any.
fn in_a_circle(steps: &[Step]) -> Option<usize> {
    let mut ended = vec![false; steps.len()];
    loop {
        let can_end = |step: &Step| step.depends_on.iter().all(|before| ended[*before]);
        let next: Vec<usize> = (0..steps.len())
            .filter(|number| !ended[*number] && can_end(&steps[*number]))
            .collect();
        if next.is_empty() {
            return ended.iter().position(|ended| !ended);
        }
        for number in next {
            ended[number] = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[expect(clippy::needless_pass_by_value, reason = "shorter tests")]
    fn step(id: &str, extra: Value) -> Value {
        let mut step = json!({ "id": id, "service": "shop", "action": "charge" });
        for (name, value) in extra.as_object().unwrap() {
            step[name] = value.clone();
        }
        step
    }

    #[test]
    fn both_forms_and_all_fields_are_read() {
        let steps = json!([
            step(
                "a",
                json!({ "timeout": "300s", "retry": { "max_attempts": 5, "backoff": "fixed", "colour": "red" } })
            ),
            step(
                "b",
                json!({ "depends_on": ["a"], "condition": "steps.a.result.n > 0.8", "action": "DELETE charges/${steps.a.result.id}" })
            ),
        ]);
        for document in [
            json!({ "workflow": { "id": "pay", "version": "1.0", "steps": steps } }),
            json!({ "name": "pay", "version": 1.0, "steps": steps }),
        ] {
            let read = Definition::new(&document).unwrap();
            assert_eq!((read.id.as_str(), read.version.as_str()), ("pay", "1.0"));
            assert!(
                read.warnings.len() == 1 && read.warnings[0].contains("retry.colour"),
                "{:?}",
                read.warnings
            );
            let (Kind::Call(first), Kind::Call(second)) = (&read.steps[0].kind, &read.steps[1].kind) else {
                panic!("calls are expected");
            };
            assert_eq!(
                (first.call.timeout_ms, first.call.attempts, first.call.has_fixed_pause),
                (300_000, 5, true)
            );
            assert_eq!(
                (first.call.method.as_str(), second.call.method.as_str()),
                ("POST", "DELETE")
            );
            assert_eq!(read.steps[1].depends_on, [0]);
        }
    }

    #[test]
    fn mistakes_name_the_field() {
        let with = |steps: Value| json!({ "id": "x", "steps": steps });
        for (document, field) in [
            (json!({ "steps": [step("a", json!({}))] }), "id"),
            (with(json!([])), "steps"),
            (with(json!([step("a", json!({})), step("a", json!({}))])), "steps[1].id"),
            (with(json!([step("a b", json!({}))])), "steps[0].id"),
            (
                with(json!([step("a", json!({ "depends_on": ["z"] }))])),
                "steps[0].depends_on",
            ),
            (
                with(json!([
                    step("a", json!({ "depends_on": ["b"] })),
                    step("b", json!({ "depends_on": ["a"] }))
                ])),
                "steps[0].depends_on",
            ),
            (
                with(json!([step("a", json!({ "condition": "step.b" }))])),
                "steps[0].condition",
            ),
            (
                with(json!([step("a", json!({ "timeout": "soon" }))])),
                "steps[0].timeout",
            ),
            (with(json!([step("a", json!({ "type": "dance" }))])), "steps[0].type"),
            (
                with(json!([step("a", json!({ "parameters": { "n": "${inputs.n}" } }))])),
                "steps[0].parameters",
            ),
            (
                with(json!([step("a", json!({ "retry": { "max_attempts": 0 } }))])),
                "steps[0].retry.max_attempts",
            ),
            (with(json!([{ "id": "a" }])), "steps[0].service"),
            (with(json!([{ "id": "a", "type": "wait" }])), "steps[0].for"),
            (with(json!("many")), "document"),
            (
                with(json!([step("a", json!({ "expect": "steps.b.result" }))])),
                "steps[0].expect",
            ),
            (
                with(json!([step("a", json!({ "parameters": "${result.id}" }))])),
                "steps[0].parameters",
            ),
            (
                with(json!([{ "id": "a", "type": "wait", "at": "2026-12-01T09:30:00" }])),
                "steps[0].at",
            ),
        ] {
            match Definition::new(&document) {
                Err(Refusal::Invalid { field: named, .. }) => assert_eq!(named, field, "{document}"),
                other => panic!("{document}: {other:?}"),
            }
        }
    }

    #[test]
    fn times_have_units() {
        let place = Place { at: "", names: &[] };
        for (text, ms) in [
            (json!("300s"), 300_000),
            (json!("1.5 h"), 5_400_000),
            (json!(2), 2_000),
            (json!("30d"), 2_592_000_000),
            (json!("250ms"), 250),
        ] {
            assert_eq!(place.duration("x", Some(&text), 0).unwrap(), ms, "{text}");
        }
        for wrong in [
            json!("-5s"),
            json!("0"),
            json!("5 weeks"),
            json!("400d"),
            json!(null),
            json!(""),
        ] {
            assert!(place.duration("x", Some(&wrong), 0).is_err(), "{wrong}");
        }
    }
}
