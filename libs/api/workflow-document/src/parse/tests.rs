use std::time::Duration;

use serde_json::{Value, json};
use workflow_api::document::{CommonFields, Document, StepType, field_names};

use super::*;
use crate::definition::Kind;
use crate::duration::positive;

#[expect(clippy::needless_pass_by_value, reason = "shorter tests")]
fn merged(mut object: Value, extra: Value) -> Value {
    for (name, value) in extra.as_object().unwrap() {
        object[name] = value.clone();
    }
    object
}

/// Reads the document in a request to start a workflow.
fn inline(document: &expr::Json) -> error::Result<Definition> {
    crate::Review::new(document, None, Source::Inline).accept()
}

fn step(id: &str, extra: Value) -> Value {
    merged(json!({ "id": id, "service": "shop", "action": "charge" }), extra)
}

/// A valid step `b` of this type.
fn of_type(step_type: StepType) -> Value {
    let fields = match step_type {
        StepType::ServiceCall => json!({ "service": "shop", "action": "charge" }),
        StepType::Wait => json!({ "for": "1s" }),
        StepType::EventWait => json!({ "event": "paid" }),
        StepType::HumanTask => json!({}),
        StepType::Workflow => json!({ "workflow": "other" }),
    };
    merged(json!({ "id": "b", "type": step_type.name() }), fields)
}

/// A document in which `b` is `steps[1]`. It comes after `a`, `ask` and `pause`, before `later`, and beside `other`.
fn around(b: Value) -> Json {
    let steps = [
        step("a", json!({})),
        merged(json!({ "depends_on": ["ask", "pause"] }), b),
        step("later", json!({ "depends_on": ["b"] })),
        step("other", json!({})),
        json!({ "id": "ask", "type": "human_task", "depends_on": ["a"] }),
        json!({ "id": "pause", "type": "wait", "for": "1s" }),
    ];
    json!({ "id": "x", "steps": steps }).into()
}

fn rejection(read: error::Result<Definition>) -> (String, String) {
    let error = read.unwrap_err();
    (error.field().unwrap().to_owned(), error.issue().to_owned())
}

#[test]
fn both_forms_and_all_fields_are_read() {
    let steps = json!([
        step("a", json!({ "timeout": "300s", "retry": { "max_attempts": 5, "backoff": "fixed", "colour": "red" } })),
        step(
            "b",
            json!({ "depends_on": ["a"], "condition": "steps.a.result.n > 0.8", "action": "DELETE charges/${steps.a.result.id}" })
        ),
    ]);
    for document in [
        json!({ "workflow": { "id": "pay", "version": "1.0", "steps": steps } }),
        json!({ "name": "pay", "version": 1.0, "steps": steps }),
    ] {
        let read = Definition::new(&document.into()).unwrap();
        assert_eq!((read.id.as_str(), read.version.as_str()), ("pay", "1.0"));
        assert!(read.warnings.len() == 1 && read.warnings[0].contains("retry.colour"), "{:?}", read.warnings);
        let (Kind::Call(first), Kind::Call(second)) = (&read.steps[0].kind, &read.steps[1].kind) else {
            panic!("calls are expected");
        };
        assert_eq!(
            (first.call.timeout, first.call.retry.attempts, first.call.retry.has_fixed_pause),
            (Duration::from_mins(5), 5, true)
        );
        assert_eq!((first.call.method.as_str(), second.call.method.as_str()), ("POST", "DELETE"));
        assert_eq!(read.steps[1].depends_on, [0]);
    }
}

#[test]
fn mistakes_name_the_field() {
    let with = |steps: Value| json!({ "id": "x", "steps": steps });
    let one = |extra: Value| with(json!([step("a", extra)]));
    let circle = [step("a", json!({ "depends_on": ["b"] })), step("b", json!({ "depends_on": ["a"] }))];
    for (document, field) in [
        (json!({ "steps": [step("a", json!({}))] }), "id"),
        (json!([]), "document"),
        (with(json!([])), "steps"),
        (with(json!("many")), "steps"),
        (with(json!(["a"])), "steps[0]"),
        (with(json!([step("a", json!({})), step("a", json!({}))])), "steps[1].id"),
        (with(json!([step("a b", json!({}))])), "steps[0].id"),
        (one(json!({ "depends_on": ["z"] })), "steps[0].depends_on"),
        (with(json!(circle)), "steps[0].depends_on"),
        (one(json!({ "condition": "step.b" })), "steps[0].condition"),
        (one(json!({ "timeout": "soon" })), "steps[0].timeout"),
        (one(json!({ "type": "dance" })), "steps[0].type"),
        (one(json!({ "parameters": { "n": "${inputs.n}" } })), "steps[0].parameters"),
        (one(json!({ "retry": { "max_attempts": 0 } })), "steps[0].retry.max_attempts"),
        (with(json!([{ "id": "a" }])), "steps[0].service"),
        (with(json!([{ "id": "a", "type": "wait" }])), "steps[0].for"),
        (one(json!({ "expect": "steps.b.result" })), "steps[0].expect"),
        (one(json!({ "parameters": "${result.id}" })), "steps[0].parameters"),
        (with(json!([{ "id": "a", "type": "wait", "at": "tomorrow" }])), "steps[0].at"),
        (with(json!([{ "id": "a", "type": "wait", "at": "2026-12-01T09:30:00" }])), "steps[0].at"),
    ] {
        assert_eq!(rejection(Definition::new(&(&document).into())).0, field, "{document}");
    }
}

#[test]
fn times_have_units() {
    for (text, ms) in [
        (json!("300s"), 300_000),
        (json!("1.5 h"), 5_400_000),
        (json!(2), 2_000),
        (json!("30d"), 2_592_000_000),
        (json!("250ms"), 250),
    ] {
        assert_eq!(positive(&(&text).into()), Ok(Duration::from_millis(ms)), "{text}");
    }
    for wrong in [json!("-5s"), json!("0"), json!("5 months"), json!("400d"), json!(null), json!("")] {
        assert_eq!(positive(&(&wrong).into()).ok(), None, "{wrong}");
    }
}

#[test]
fn a_value_of_the_wrong_type_names_step_and_field() {
    for &step_type in StepType::ALL {
        let own = step_type.fields().iter().filter(|field| !["parameters", "input"].contains(field));
        for field in own.chain(field_names::<CommonFields>().iter().filter(|field| **field != "id")) {
            let mut b = of_type(step_type);
            if matches!(*field, "every" | "within") {
                b["until"] = json!("result.done");
            }
            b[field] = json!([[7]]);
            let (named, issue) = rejection(Definition::new(&around(b)));
            assert_eq!(named, format!("steps[1].{field}"), "{issue}");
            assert!(issue.starts_with("[[7]]; expected") && issue.ends_with("(step \"b\")"), "{issue}");
        }
    }
}

#[test]
fn a_stored_schedule_may_have_text_before_the_l_of_a_weekday() {
    let steps = json!([{ "id": "a", "service": "shop", "action": "ship" }]);
    let document = json!({ "id": "w", "schedule": { "cron": "0 7 * * 5#2L" }, "steps": steps });
    let document: expr::Json = document.to_string().parse().unwrap();
    assert_eq!(Definition::new(&document).unwrap_err().field(), Some("schedule.cron"));
    let schedule = Definition::stored(&document, Level::CURRENT).unwrap().schedule.unwrap();
    assert_eq!(schedule.times.next(clock::Timestamp::EPOCH).unwrap().to_string(), "1970-01-30T07:00:00Z");
}

#[test]
fn each_field_of_another_type_of_step_is_rejected_or_warned_of() {
    for &step_type in StepType::ALL {
        let valid = Definition::new(&around(of_type(step_type))).unwrap();
        assert_eq!(valid.warnings, [""; 0]);
        let all = StepType::ALL.iter().copied().flat_map(StepType::fields);
        for field in all.filter(|field| !step_type.fields().contains(field)) {
            let document = around(merged(of_type(step_type), json!({ *field: "x" })));
            let told = match Definition::new(&document) {
                Ok(read) => read.warnings.concat(),
                Err(error) => error.to_string(),
            };
            for told in [told, Definition::stored(&document, Level::CURRENT).unwrap().warnings.concat()] {
                let is_named = told.starts_with(&format!("steps[1].{field}")) && told.contains("\"b\"");
                assert!(is_named && told.contains("no effect"), "{step_type:?} {field}: {told}");
            }
        }
    }
}

#[test]
fn a_for_each_is_checked_inside_and_out() {
    let each = |extra: Value| merged(step("b", json!({ "for_each": "${input.list}" })), extra);
    let group = |inner: Value| json!({ "id": "b", "for_each": [1], "steps": [inner] });
    let many: Vec<Value> = (0..195).map(|number| step(&format!("s{number}"), json!({}))).collect();
    for (b, field, why) in [
        (each(json!({ "for_each": "input.list" })), "steps[1].for_each", "expected a list"),
        (each(json!({ "for_each": vec![0; 10_001] })), "steps[1].for_each", "at most 10000"),
        (each(json!({ "for_each": "${item}" })), "steps[1].for_each", "no \"item\""),
        (each(json!({ "max_parallel": 0 })), "steps[1].max_parallel", "1 to 100"),
        (each(json!({ "parameters": "${steps.other.result}" })), "steps[1].parameters", "items see only"),
        (each(json!({ "output": "${itme}" })), "steps[1].output", "did you mean \"item\""),
        (each(json!({ "steps": [step("c", json!({}))] })), "steps[1].action", "beside steps"),
        (step("b", json!({ "foreach": [1] })), "steps[1].foreach", "\"for_each\""),
        (json!({ "id": "b", "steps": [step("c", json!({}))] }), "steps[1].steps", "without for_each"),
        (group(step("a", json!({}))), "steps[1].steps[0].id", "twice"),
        (group(step("c", json!({ "depends_on": ["a"] }))), "steps[1].steps[0].depends_on", "no step"),
        (group(step("c", json!({ "for_each": [1] }))), "steps[1].steps[0].for_each", "type: workflow"),
        (json!({ "id": "b", "for_each": [1], "steps": many }), "steps", "201 steps"),
    ] {
        let (named, issue) = rejection(Definition::new(&around(b)));
        assert!(named == field && issue.contains(why), "{named}: {issue}");
    }
    let reads = json!({ "parameters": ["${item.x}", "${index}", "${steps.ask.result.by}"], "condition": "index > 0" });
    for b in [each(reads.clone()), group(step("c", reads))] {
        assert_eq!(Definition::new(&around(b)).unwrap().warnings, [""; 0]);
    }
}

#[test]
fn harmful_mistakes_are_rejected_but_load_once_stored() {
    let call = |extra: Value| step("b", extra);
    let event = |extra: Value| merged(of_type(StepType::EventWait), extra);
    let person = |extra: Value| merged(of_type(StepType::HumanTask), extra);
    let undo = json!({ "action": "refund" });
    for (b, field, why) in [
        (call(json!({ "depend_on": ["a"] })), "depend_on", "\"depends_on\""),
        (call(json!({ "dependsOn": ["a"] })), "dependsOn", "\"depends_on\""),
        (call(json!({ "after": ["a"] })), "after", "\"depends_on\""),
        (call(json!({ "conditon": "false" })), "conditon", "\"condition\""),
        (call(json!({ "if": "false" })), "if", "\"condition\""),
        (call(json!({ "expects": "false" })), "expects", "\"expect\""),
        (call(json!({ "untill": "false" })), "untill", "\"until\""),
        (call(json!({ "compensation": undo })), "compensation", "\"compensate\""),
        (call(json!({ "params": {} })), "params", "\"parameters\""),
        (
            call(json!({ "compensate": { "action": "refund", "conditions": "false" } })),
            "compensate.conditions",
            "\"condition\"",
        ),
        (event(json!({ "keys": "A-1" })), "keys", "\"key\""),
        (person(json!({ "roles": ["admin"] })), "roles", "\"role\""),
        (call(json!({ "action": "GET a", "until": "result", "compensate": undo })), "compensate", "beside until"),
        (event(json!({ "compensate": undo })), "compensate", "no effect"),
        (event(json!({ "until": "result.amount == 100" })), "until", "no effect"),
        (call(json!({ "at": "2026-12-01" })), "at", "belongs to wait"),
        (event(json!({ "event": "delivery_*" })), "event", "pattern"),
        (call(json!({ "action": "fetch drones" })), "action", "unknown method"),
        (call(json!({ "action": "GET" })), "action", "no path"),
        (call(json!({ "action": "GET/drones" })), "action", "space"),
        (call(json!({ "action": "GET http://shop/drones" })), "action", "is a URL"),
        (call(json!({ "action": "GET ../drones" })), "action", "leads out"),
        (call(json!({ "method": "GET" })), "method", "would be a POST"),
        (call(json!({ "action": "GET a", "parameters": [1] })), "parameters", "not sent"),
        (call(json!({ "parameters": { "id": "${steps.a.reslt.id}" } })), "parameters", "did you mean \"result\""),
        (call(json!({ "action": "GET a/${steps['a']['reslt']}" })), "action", "steps.a.reslt"),
        (call(json!({ "condition": "steps['nobody'].result" })), "condition", "nobody"),
        (call(json!({ "condition": "workflow.name" })), "condition", "workflow.name"),
        (call(json!({ "condition": "steps.ask.result.decison" })), "condition", "\"decision\""),
        (call(json!({ "condition": "steps.pause.result" })), "condition", "a wait has none"),
        (call(json!({ "condition": "steps.later.result" })), "condition", "only after"),
        (call(json!({ "expect": "steps.b.result.ok" })), "expect", "before that step has ended"),
    ] {
        let document = around(b);
        let (named, issue) = rejection(Definition::new(&document));
        assert_eq!(named, format!("steps[1].{field}"), "{issue}");
        assert!(issue.contains(why) && issue.ends_with("(step \"b\")"), "{field}: {issue}");
        let warnings = Definition::stored(&document, Level::First).unwrap().warnings;
        assert!(warnings.iter().any(|text| text.starts_with(&named) && text.contains(why)), "{warnings:?}");
    }
}

#[test]
fn other_mistakes_are_warnings() {
    let call = |extra: Value| step("b", extra);
    let poll = |extra: Value| merged(call(json!({ "action": "GET a", "until": "result" })), extra);
    let event = |extra: Value| merged(of_type(StepType::EventWait), extra);
    for (b, field, why) in [
        (call(json!({ "timout": "5s" })), "timout", "did you mean \"timeout\""),
        (call(json!({ "retry": { "max_attempt": 5 } })), "retry.max_attempt", "\"max_attempts\""),
        (call(json!({ "parameters": "${steps.other.result}" })), "parameters", "add it to depends_on"),
        (call(json!({ "parameters": { "n": "{{ input.n }}" } })), "parameters", "literally"),
        (call(json!({ "parameters": { "${input.n}": 1 } })), "parameters", "literally"),
        (call(json!({ "action": "GET a/$input.id" })), "action", "literally"),
        (call(json!({ "action": "GET a b" })), "action", "space"),
        (call(json!({ "action": "GET a#b" })), "action", "%23"),
        (call(json!({ "condition": "'${input.n}' == '5'" })), "condition", "not filled in"),
        (call(json!({ "within": "1h" })), "within", "without until"),
        (call(json!({ "depends_on": ["a"], "join": "any" })), "join", "fewer than two"),
        (poll(json!({ "retry": { "max_attempts": 1 } })), "retry", "beside until"),
        (poll(json!({ "callback": true })), "callback", "beside until"),
        (poll(json!({ "action": "POST a" })), "until", "new key"),
        (poll(json!({ "every": "1ms" })), "every", "100ms"),
        (poll(json!({ "every": "2h", "within": "1h" })), "every", "only once"),
        (event(json!({ "timeout": "60d" })), "timeout", "whole workflow"),
        (event(json!({ "event": "delivery_delivered" })), "event", "delivery_completed"),
        (event(json!({ "event": "workflow.completed" })), "event", "\"workflow_completed\""),
        (event(json!({ "event": "paid,refunded" })), "event", "one event"),
        (event(json!({ "key": "input.order" })), "key", "fixed text"),
        (event(json!({ "key": "A-*" })), "key", "any key"),
        (
            merged(of_type(StepType::HumanTask), json!({ "options": ["reject", "approve"] })),
            "options",
            "fails the step",
        ),
    ] {
        let warnings = Definition::new(&around(b)).unwrap().warnings;
        let [text] = warnings.as_slice() else {
            panic!("{field}: {warnings:?}");
        };
        assert!(text.starts_with(&format!("steps[1].{field} ")) && text.contains(why), "{text}");
        assert!(text.ends_with("(step \"b\")"), "{text}");
    }
}

#[test]
fn correct_documents_have_no_warning() {
    let examples = [
        include_str!("../../../../../workflow/examples/heavy-parcel.json"),
        include_str!("../../../../../workflow/examples/paid-delivery.json"),
        include_str!("../../../../../workflow/examples/two-legs.json"),
    ];
    let steps = [
        json!({ "action": "delete" }),
        json!({ "action": "GET /", "callback": false, "key": null }),
        json!({ "action": "a/${ input.id or {'a': 1}.a }?q=a b", "parameters": { "file": "input.pdf", "price": "$5" } }),
        json!({ "condition": "steps.a.output.n and steps.ask.result.data.note and steps.pause.status and workflow.id" }),
        json!({ "compensate": { "action": "refund", "condition": "steps.later.result or steps.other.result" } }),
    ];
    let examples = examples.map(|text| text.parse::<Json>().unwrap());
    for document in examples.into_iter().chain(steps.map(|extra| around(step("b", extra)))) {
        assert_eq!(Definition::new(&document).unwrap().warnings, [""; 0]);
        // The published schema is derived from this type.
        document.deserialize_into::<Document>().unwrap();
    }
}

#[test]
fn a_method_may_be_written_in_any_case() {
    for (action, method) in [("get drones", "GET"), ("Delete\tdrones", "DELETE"), ("drones", "POST")] {
        let read = Definition::new(&around(step("b", json!({ "action": action })))).unwrap();
        let Kind::Call(work) = &read.steps[1].kind else {
            panic!("a call is expected");
        };
        let path = work.call.path.render_text(&expr::Values::new(&()), str::to_owned);
        assert_eq!((work.call.method.as_str(), path.result.as_deref()), (method, Ok("drones")));
    }
}

#[test]
fn mistakes_outside_the_steps_are_found() {
    let plain = json!({ "id": "x", "steps": [step("a", json!({}))] });
    let with = |extra: Value| Json::from(merged(plain.clone(), extra));
    for (extra, field) in [
        (json!({ "trigger": { "event": "delivery_*" } }), "trigger.event"),
        (json!({ "trigger": { "event": "paid", "conditions": "false" } }), "trigger.conditions"),
        (json!({ "trigger": { "event": "paid", "key": "A-1" } }), "trigger.key"),
        (json!({ "trigger": { "event": "paid", "condition": "input.weight > 5" } }), "trigger.condition"),
    ] {
        let document = with(extra);
        assert_eq!(rejection(Definition::new(&document)).0, field);
        assert!(Definition::stored(&document, Level::First).unwrap().warnings[0].starts_with(field));
    }
    assert_eq!(rejection(inline(&with(json!({ "inputs": { "weight": 3 } })))).0, "inputs.weight");
    let inside = json!({ "workflow": merged(plain.clone(), json!({ "input": {} })) });
    assert_eq!(rejection(inline(&inside.into())).0, "workflow.input");
    let trigger = json!({ "event": "paid" });
    for (read, field) in [
        (inline(&with(json!({ "trigger": trigger }))), "trigger"),
        (Definition::new(&with(json!({ "input": {} }))), "input"),
        (Definition::new(&with(json!({ "triger": trigger }))), "triger"),
        (Definition::new(&json!({ "workflow": plain, "timeout": "1h" }).into()), "timeout"),
        (
            Definition::new(&with(
                json!({ "trigger": trigger, "steps": [step("a", json!({ "condition": "input.n" }))] }),
            )),
            "steps[0].condition",
        ),
    ] {
        let warnings = read.unwrap().warnings;
        assert!(warnings.len() == 1 && warnings[0].starts_with(field), "{warnings:?}");
    }
}

#[test]
fn warnings_are_limited() {
    let unknown: Value = (0..500).map(|number| (format!("{number}{}", "z".repeat(300)), json!(1))).collect();
    let warnings = Definition::new(&around(step("b", unknown))).unwrap().warnings;
    assert_eq!((warnings.len(), warnings[100].as_str()), (101, "400 more warnings are not shown"));
    assert!(warnings.iter().all(|text| text.len() < 200));
}
