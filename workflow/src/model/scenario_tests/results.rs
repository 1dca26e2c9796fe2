//! Results that never arrive or have another shape, and queries that have no agreed form.

use serde_json::{Value, json};
use workflow_api::StepStatus;
use workflow_document::definition::Definition;

use super::{Run, call};
use crate::model::attempt::{AttemptResult, NextAttempt};
use crate::model::event::{Event, Purpose};

/// A run in which `b` follows `a`, each with further fields.
fn pair(a: &Value, b: &Value) -> Run {
    let steps = [(call("a", &[]), a), (call("b", &["a"]), b)].map(|(mut step, fields)| {
        step.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        step
    });
    Run::new(json!(steps))
}

/// A run that has to undo `a`, whose `compensate` has this field.
fn undoing(field: &str, value: &Value, attempt: &AttemptResult) -> Run {
    let mut undo = json!({ "action": "refunds" });
    undo[field] = value.clone();
    let mut run = pair(&json!({ "compensate": undo }), &json!({}));
    run.attempt("a", 1, attempt);
    run.rejected("b");
    run
}

fn charged() -> AttemptResult {
    AttemptResult::Done(json!({ "key": 7, "null": null, "blank": "", "zero": 0, "lines": [{ "n": 1 }] }).into())
}

fn cut() -> AttemptResult {
    AttemptResult::Incomplete("cut".to_owned())
}

#[test]
fn an_undo_is_sent_only_with_its_values() {
    for (text, is_sent) in [
        ("${result.id}", false),
        ("${result.key}-${result.id}", false),
        ("${'ch_' ~ result.data.id}", false),
        ("${result.id|string}", false),
        ("${result['i' ~ 'd']}", false),
        ("${[result.id]}", false),
        ("${(result.lines|first).id}", false),
        ("${result.lines|map(attribute='id')|join(',')}", false),
        ("${result.id or result.uuid}", false),
        ("${result.id|default(result.uuid)}", false),
        ("${steps.a.result.id}", false),
        ("${result.null}", false),
        ("${result.blank}", false),
        ("${result.zero}", true),
        ("${result.key}${result.null}", true),
        ("${result.id|default(none)}", true),
        ("${result.key|default(result.id)}", true),
        ("${result.id or result.uuid or result.key}", true),
        ("${result.id if result.kind == 'card' else result.key}", true),
        ("${result.id is defined}", true),
        ("${input.note}", true),
    ] {
        for (field, value) in [
            ("parameters", json!({ "charges": [text] })),
            ("headers", json!({ "X-Charge": text })),
            ("action", json!(format!("DELETE charges?id={text}"))),
        ] {
            let run = undoing(field, &value, &charged());
            assert_eq!(run.plan("a").job.purpose == Purpose::Undo(0), is_sent, "{value}");
            assert_eq!(run.step("a").needs.is_none(), is_sent, "{value}");
        }
    }
}

#[test]
fn a_condition_keeps_no_effect_for_lack_of_a_result() {
    for (condition, attempt, needs_decision) in [
        ("result.status == 'paid'", charged(), true),
        ("result.amount > 0 and result.key", charged(), true),
        ("result.key == 8", charged(), false),
        ("result.id", charged(), false),
        ("result.id != none", charged(), false),
        ("result.id is defined and result.id > 0", charged(), false),
        ("result.id", cut(), true),
        ("result.id", AttemptResult::Redirected("303".to_owned()), true),
        ("input.refund", cut(), false),
    ] {
        let run = undoing("condition", &json!(condition), &attempt);
        assert_eq!(run.step("a").needs.is_some(), needs_decision, "{condition}");
        assert!(!run.step("a").is_undoing, "{condition}");
    }
}

#[test]
fn a_condition_that_finds_no_value_warns() {
    for (condition, count) in [("result.id", 1), ("result.zero", 0), ("not result.lines[0].n", 0)] {
        let run = undoing("condition", &json!(condition), &charged());
        assert_eq!(run.warnings().len(), count, "{condition}");
    }
}

#[test]
fn a_retry_sends_an_undo_that_has_another_value() {
    for (text, is_sent) in [("${result.key} ${result.id}", true), ("${result.id}", false)] {
        let mut run = undoing("parameters", &json!(text), &charged());
        run.apply(Event::Retried(None));
        assert_eq!(run.step("a").is_undoing, is_sent, "{text}");
    }
}

#[test]
fn not_found_ends_only_an_undo_that_had_its_values() {
    let sent = |text: &str, attempt| undoing("parameters", &json!(text), &attempt);
    // An earlier release sent an undo whatever the result was.
    let mut upgraded = sent("${result.key}", charged());
    upgraded.state.steps[0].result = json!({ "x": 1 }).into();
    for (mut run, is_undone) in [
        (sent("${result.key}${result.id|default(0)}", charged()), true),
        (sent("${result.key}${result.null}", charged()), false),
        (sent("${steps.b.result.id}", charged()), false),
        (sent("${result.id|default(0)}", cut()), false),
        (upgraded, false),
    ] {
        run.attempt("a", 1, &AttemptResult::NothingToUndo("404".to_owned()));
        let step = run.step("a");
        assert_eq!((step.status == StepStatus::Compensated, step.needs.is_none()), (is_undone, is_undone), "{step:?}");
    }
}

#[test]
fn an_incomplete_body_fails_a_step_only_if_it_is_needed() {
    let undoable = json!({ "compensate": { "action": "refunds" } });
    for (next, is_needed) in [
        (json!({}), false),
        (json!({ "condition": "steps.a.status == 'completed'", "expect": "result.ok" }), false),
        (json!({ "condition": "steps.a.output.ok" }), true),
        (json!({ "parameters": "${steps}" }), true),
        (json!({ "for_each": "${[1]}", "headers": { "X-Id": "${steps.a.result.id}" } }), true),
    ] {
        let mut redirected = pair(&undoable, &next);
        redirected.attempt("a", 1, &AttemptResult::Redirected("303".to_owned()));
        assert_eq!(redirected.step("a").is_undoing, is_needed, "{next}");
        let mut run = pair(&undoable, &next);
        assert_eq!(run.attempt("a", 1, &cut()), NextAttempt::None);
        assert_eq!(run.step("a").is_undoing, is_needed, "{next}");
        if is_needed {
            run.attempt("a", 1, &cut());
            assert_eq!(run.step("a").status, StepStatus::Compensated);
        } else {
            assert_eq!(run.running(), ["b"]);
            assert_eq!(run.warnings(), ["done, but without a result: cut"]);
        }
    }
}

#[test]
fn the_output_needs_only_the_results_that_it_reads() {
    for (output, status) in [
        ("${result}", StepStatus::Failed),
        ("${result.a.id}", StepStatus::Failed),
        ("${steps.a.result}", StepStatus::Failed),
        ("${result.b.id}", StepStatus::Completed),
    ] {
        let document = json!({ "id": "x", "steps": [call("a", &[]), call("b", &["a"])], "output": output });
        let mut run = Run::of(Definition::new(&document.into()).unwrap());
        run.attempt("a", 1, &cut());
        assert_eq!(run.step("a").status, status, "{output}");
    }
}

#[test]
fn reads_are_repeated_for_their_body() {
    for field in ["expect", "until"] {
        let mut run = pair(&json!({ "action": "GET a", field: "not result.busy" }), &json!({}));
        assert_ne!(run.attempt("a", 1, &cut()), NextAttempt::None);
        assert_eq!(run.running(), ["a"]);
    }
}

#[test]
fn a_list_in_a_query_warns_as_soon_as_it_is_known() {
    for (action, ids, counts) in [
        ("GET a", json!([1, 2]), (1, 1)),
        ("GET a", json!({ "from": 1 }), (1, 1)),
        ("GET a", json!("${[1, 2]}"), (0, 1)),
        ("GET a", json!("${[1, 2]|tojson}"), (0, 0)),
        ("POST a", json!([1, 2]), (0, 0)),
    ] {
        let run = pair(&json!({ "action": action, "parameters": { "ids": ids } }), &json!({}));
        assert_eq!((run.definition.warnings.len(), run.warnings().len()), counts, "{ids}");
        assert_eq!(run.running(), ["a"]);
    }
}
