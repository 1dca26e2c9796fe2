use std::collections::BTreeSet;

use serde_json::json;
use workflow_api::DefinitionStatus;
use workflow_api::document::{CommonFields, Compensate, Document, ForEachFields, Retry, StepType, field_names};

use super::*;

/// The beginning of the text at each finding, up to the end of its word.
fn words<'a>(text: &'a str, findings: &[Finding]) -> Vec<&'a str> {
    let word = |finding: &Finding| {
        let line = text.lines().nth(finding.line.unwrap() as usize - 1).unwrap();
        let (start, _) = line.char_indices().nth(finding.column.unwrap() as usize - 1).unwrap();
        let rest = line[start..].trim_start_matches('"');
        rest.split(|letter| !crate::read::is_in_name(letter)).next().unwrap()
    };
    findings.iter().map(word).collect()
}

const MISTAKES: &str = r#"# Größe
id: parcels
inputs:
  weight: number
  from: {properties: {lat: number}}
  count: {type: integer, default: many}
steps:
  - id: order
    timout: 5s
    servce: gateway
    action: POST größe/${input.wieght}/${inptu.n}
    parameters:
      a.b: [1, "${input.from.latt + input.weight|flaot}"]
      note: >
        first line
        ${steps.ordr.result}
    retry: {max_attempts: 0, backoff: fxed}
  - id: ask
    type: approval
    options: [ship]
    condition: input.weight > 5 and input.cuont
  - id: bill
    depends_on: [ask, oder]
    service: shop
    action: charge/${steps.order.result.id}
    on_failure: ignore
  - id: pause
    for: 5m
"#;

#[test]
fn all_mistakes_are_found_once_and_where_they_stand() {
    let errors = [
        "default", "servce", "wieght", "inptu", "latt", "flaot", "ordr", "0", "fxed", "approval", "cuont", "oder",
        "ignore", "5m",
    ];
    let report = check(MISTAKES, None);
    assert_eq!(words(MISTAKES, &report.errors), errors, "{report:#?}");
    assert_eq!(words(MISTAKES, &report.warnings), ["timout"]);
    let messages: String = report.errors.iter().map(|error| error.message.as_str()).collect();
    for meant in ["weight", "input", "lat", "float", "order", "fixed", "human_task", "count", "continue"] {
        assert!(messages.contains(&format!("did you mean {meant:?}?")), "{meant}");
    }
    assert_eq!(check(&MISTAKES.replace('\n', "\r\n"), None), report);

    let document = read(MISTAKES).unwrap().json;
    let wrapped = Json::object([("workflow", document)]);
    for text in [format!("{wrapped}"), format!("{wrapped:#}")] {
        let (mut found, mut errors) = (words(&text, &check(&text, None).errors), errors);
        found.sort_unstable();
        errors.sort_unstable();
        assert_eq!(found, errors);
    }
}

#[test]
fn one_mistake_causes_no_others() {
    let call = "service: s, action: a";
    let reader = format!("{{id: z, {call}, condition: steps.a.result, depends_on: [b]}}");
    for (b, why) in [
        (format!("{{id: b, {call}, depend_on: [a]}}"), "\"depends_on\""),
        (format!("{{id: b, {call}, depends_on: a}}"), "a list"),
        (format!("{{id: b, {call}, depends_on: [a, z]}}"), "\"b\" waits for itself through \"z\""),
        ("{id: b, typ: wait, for: 1s, depends_on: [a]}".to_owned(), "\"type\""),
        ("{id: b, depends_on: [a], service: s, action: a, parameters: '${input.n'}".to_owned(), "without its }"),
        (format!("{{id: b, {call}, depends_on: [a], condition: input.a && input.b}}"), "write and"),
        (format!("{{id: b, {call}, depends_on: [a]}}, 7"), "an object"),
        (format!("{{id: b, {call}, depends_on: [a]}}, {{}}"), "missing"),
    ] {
        let report = check(&format!("{{id: x, steps: [{{id: a, {call}}}, {b}, {reader}]}}"), None);
        assert_eq!((report.errors.len(), report.warnings.len()), (1, 0), "{b}: {report:#?}");
        assert!(report.errors[0].message.contains(why), "{report:?}");
    }
}

#[test]
fn loops_are_checked_like_the_rest() {
    let text = "id: x
inputs:
  count: integer
  parcels: {items: {properties: {weight: number}}}
steps:
  - id: a
    for_each: ${input.parcels}
    concurrency: 2
    steps:
      - {id: ask, type: human_task, condition: item.wieght > 5, question: '${item.weight} ${indx}'}
      - {id: bill, type: subflow, depends_on: [ask]}
  - {id: b, with_items: [1], service: s, action: 'a/${item.any}'}
  - {id: c, for_each: '${input.count}', service: s, action: a}
";
    let report = check(text, None);
    let errors = ["concurrency", "wieght", "indx", "subflow", "with_items", ""];
    assert_eq!(words(text, &report.errors), errors, "{report:#?}");
    assert!(report.errors[5].message.contains("expected an array"));
    assert_eq!(report.warnings, []);
}

#[test]
fn a_status_is_never_lost() {
    for (fields, status) in [
        ("status: draft", Ok(Some(DefinitionStatus::Draft))),
        ("state: Lazio", Ok(None)),
        ("staus: draft", Err("staus")),
        ("draft: true", Err("draft")),
        ("status: Draft", Err("status")),
    ] {
        let own = "id: x, steps: [{id: a, type: human_task}]";
        for text in [format!("{{{fields}, {own}}}"), format!("{{{fields}, workflow: {{{own}}}}}")] {
            let definition = Definition::new(&read(&text).unwrap().json);
            let found = definition.as_ref().map(|definition| definition.status);
            assert_eq!(found.map_err(|error| error.field().unwrap()), status, "{text}");
        }
    }
}

#[test]
fn errors_are_limited() {
    let parameters: Vec<String> = (0..5_000).map(|number| format!("${{nothing{number}}}")).collect();
    let document =
        json!({ "id": "x", "steps": [{ "id": "a", "service": "s", "action": "a", "parameters": parameters }] });
    let errors = check(&document.to_string(), None).errors;
    assert_eq!(errors.len(), 101);
    assert!(errors[100].message.contains("further errors"));

    let repeated = json!({ "id": "x", "steps": [{ "id": "a", "type": "human_task", "depends_on": vec!["b"; 5_000] }] });
    let errors = check(&repeated.to_string(), None).errors;
    assert!(errors.len() == 2 && errors[1].message.contains("further errors"), "{errors:?}");

    let unknown: String = (0..2_000).map(|number| format!("n{number}: 1, ")).collect();
    let errors = check(&format!("{{id: x, {unknown}steps: [{{id: a, type: human_task}}]}}"), None).errors;
    assert!(errors.len() == 1 && errors[0].message.contains("like 1000 fields"), "{errors:?}");
}

#[test]
fn a_start_is_checked_and_gets_its_defaults() {
    let definition = |inputs: &str| {
        let text = format!("{{id: x, {inputs} steps: [{{id: a, type: human_task, condition: input.weight}}]}}");
        Definition::new(&read(&text).unwrap().json).unwrap()
    };
    let declared = definition(
        "inputs: {weight: number, limit: {default: 1.50}, note: {type: string, required: false},
            parcels: {default: [], items: {properties: {id: integer, express: {type: boolean, default: false}}}}},",
    );
    let prepared = declared
        .prepare_input(json!({ "weight": 1, "limit": null, "parcels": [{ "id": 1, "more": 1 }], "x": 1 }).into());
    let prepared = prepared.unwrap();
    let filled = r#"{"limit":1.50,"parcels":[{"express":false,"id":1,"more":1}],"weight":1,"x":1}"#;
    assert_eq!(prepared.input.to_string(), filled);
    assert_eq!(prepared.warnings, ["input.x is not declared in inputs"]);
    for (input, message) in [
        (json!(null), "input.weight: missing; expected a number"),
        (json!([]), "input: []; expected an object"),
        (json!({ "wieght": 1 }), "input.wieght: is not declared; did you mean \"weight\"?"),
        (
            json!({ "weight": "1", "parcels": [{ "id": 1.5 }] }),
            "input.parcels[0].id: 1.5; expected an integer. input.weight: \"1\"; expected a number, without quotes",
        ),
        (json!({ "weight": 1, "parcels": vec![json!({ "id": 1 }); 20_000] }), "input: it has more than 262144 bytes"),
    ] {
        assert_eq!(declared.prepare_input(input.into()).unwrap_err().message(), message);
    }
    let warnings = |input: serde_json::Value| definition("").prepare_input(input.into()).unwrap().warnings;
    let misspelt = "input.wieght is given, but the document reads \"input.weight\", which is missing";
    assert_eq!(warnings(json!({ "wieght": 1 })), [misspelt]);
    assert_eq!(warnings(json!({ "other": 1 })), [""; 0]);
}

#[test]
fn a_document_of_the_first_level_has_no_later_field() {
    let first = Level::First;
    let later = |part: &str, names: &[&'static str]| {
        let known = first.names_in(part).unwrap();
        let later = names.iter().filter(|name| !known.contains(name));
        later.map(|name| (*name, Json::from("${no such value"))).collect::<Vec<_>>()
    };
    let mut count = 0;
    let mut object = |own: serde_json::Value, later: Vec<(&str, Json)>| {
        count += later.len();
        let mut object = Json::from(own);
        let fields = object.as_object_mut().unwrap();
        fields.extend(later.into_iter().map(|(name, value)| (name.to_owned(), value)));
        object.to_value()
    };
    let of_types = StepType::ALL.iter().flat_map(|step_type| step_type.fields());
    let of_step: BTreeSet<_> =
        field_names::<CommonFields>().iter().chain(field_names::<ForEachFields>()).chain(of_types).copied().collect();
    let retry = object(json!({}), later("retry", field_names::<Retry>()));
    let undo = object(json!({ "action": "b" }), later("compensate", field_names::<Compensate>()));
    let step = json!({ "id": "a", "service": "s", "action": "a", "retry": retry, "compensate": undo });
    let step = object(step, later("steps[0]", &Vec::from_iter(of_step)));
    let document = object(json!({ "id": "x", "steps": [step] }), later("document", field_names::<Document>()));
    let warnings = Definition::stored(&document.into(), first).unwrap().warnings;
    assert_eq!(warnings.len(), count, "{warnings:#?}");
    assert!(warnings.iter().all(|text| text.contains("is unknown and ignored")), "{warnings:#?}");
}

#[test]
fn slips_are_warned_of_and_stay_valid() {
    let inputs = "inputs: {order: object}";
    for (of_document, of_step, expected) in [
        ("", "condition: input.lines.length > 1", Some("write |length")),
        (inputs, "condition: input.order.lines.length > 1", Some("write |length")),
        ("", "expect: result.length > 1", Some("write |length")),
        ("", "parameters: {n: '${input.lines.length}'}", Some("write |length")),
        ("trigger: {event: paid, condition: input.data.lines.length}", "", Some("write |length")),
        (inputs, "condition: input.order.length > 1", None),
        ("", "condition: input.length and input.lines|length", None),
        ("", "condition: \"input.box['length']\"", None),
        ("", "parameters: {weight: 1,5}", Some("a comma ends a value")),
        ("", "parameters: [{weight: -1,50, n: 2}]", Some("a comma ends a value")),
        ("schedule: {cron: 0 7 1 * MON}", "", Some("both a day and a weekday")),
        ("schedule: {cron: '@daily', enabled: 'false'}", "", Some("the schedule runs")),
        ("schedule: {cron: '@daily', enabeld: true}", "", Some("did you mean \"enabled\"")),
        ("schedule: {cron: '@daily', enabled: false}", "", None),
        ("schedule: {cron: '@daily', enable: false}", "", Some("the schedule still runs")),
        ("trigger: {event: z, enabled: false}", "", Some("the trigger still runs")),
        ("trigger: {event: z, paused: true}", "", Some("the trigger still runs")),
        ("", "compensate: {service: workflow, action: workflows}", None),
    ] {
        let text = format!("id: x\n{of_document}\nsteps: [{{id: a, service: s, action: a, {of_step}}}]");
        let report = check(&text, None);
        assert_eq!(
            (report.valid, report.warnings.len()),
            (true, usize::from(expected.is_some())),
            "{text}: {report:?}"
        );
        assert!(expected.is_none_or(|part| report.warnings[0].message.contains(part)), "{report:?}");
    }
}

#[test]
fn only_new_documents_switch_their_schedule_off() {
    // An input may have the name of the part that the levels differ in.
    let plain = json!({ "id": "x", "inputs": { "schedule": { "default": 1 } },
        "schedule": { "cron": "@daily", "enabled": false }, "steps": [{ "id": "a", "type": "human_task" }] });
    for document in [json!({ "workflow": plain }), plain].map(Json::from) {
        let new = Definition::stored(&document, Level::of_key(&Level::of_new(&document).key("hash"))).unwrap();
        assert!(new.schedule.is_none() && new.warnings.is_empty(), "{new:?}");
        let old = Definition::stored(&document, Level::Second).unwrap();
        assert!(old.schedule.is_some() && old.warnings.len() == 1, "{old:?}");
        assert!(old.warnings[0].contains("schedule.enabled is unknown and ignored"));
    }
}

#[test]
fn a_step_that_starts_a_workflow_by_request_is_told_of_children() {
    for (service, action, count) in [
        ("workflow", "POST workflows", 1),
        ("workflow", "/workflows", 1),
        ("workflow", "GET workflows", 0),
        ("workflow", "POST workflows/7/cancel", 0),
        ("shop", "POST workflows", 0),
    ] {
        let report = check(&format!("id: x\nsteps: [{{id: a, service: {service}, action: {action}}}]"), None);
        assert_eq!((report.valid, report.warnings.len()), (true, count), "{action}");
        assert!(report.warnings.iter().all(|warning| warning.message.contains("type: workflow")));
    }
}

#[test]
fn a_line_break_after_a_single_expression_is_reported() {
    let call =
        |field: &str| check(&format!("id: a\nsteps:\n- id: b\n  service: shop\n  action: POST pay\n  {field}\n"), None);
    let weight = |value: &str| call(&format!("parameters:\n    kg: {value}"));
    for (report, advice) in [
        (weight(">\n      ${input.kg\n      * 2}"), "write >-"),
        (weight("|\n      ${input.kg}"), "write >-"),
        (weight("[' ${input.kg}']"), "remove it"),
        (call("\nbusiness_key: >\n  order-${input.n}"), "write >-"),
    ] {
        assert_eq!((report.errors.len(), report.warnings.len()), (0, 1), "{report:?}");
        assert!(report.warnings[0].message.contains(advice), "{report:?}");
    }
    for meant in [">-\n      ${input.kg}", ">\n      ${input.kg} kg"] {
        assert_eq!(weight(meant).warnings, []);
    }
    let report = call("for_each: >\n    ${input.parcels}");
    assert!(report.errors[0].message.contains("write >-"), "{report:?}");
}

#[test]
fn a_rejection_begins_with_the_no_break_space_that_caused_it() {
    let text = "id: a\nsteps:\n  - id: b\n    type: wait\n    for: 5m\n";
    assert_eq!(check(text, None).errors, []);
    let each = text.match_indices(' ').map(|(at, _)| format!("{}\u{A0}{}", &text[..at], &text[at + 1..]));
    let in_expression = format!("{text}    condition: input.a\u{A0}and input.b");
    for text in each.chain([in_expression, text.replace("  ", "\u{A0}\u{A0}"), text.replace(' ', "\u{A0}")]) {
        let message = match read(&text) {
            Ok(located) => {
                let review = Review::new(&located.json, Some(&located.positions), Source::Definition);
                review.accept().unwrap_err().message().to_owned()
            }
            Err(error) => error.message,
        };
        assert!(message.contains("no-break space"), "{text:?}: {message}");
    }
}
