//! Optional steps, computed waits, a retry's own delays, and headers.

use std::time::Duration;

use serde_json::{Value, json};
use workflow_api::StepStatus;
use workflow_document::definition::Definition;

use super::Run;
use crate::model::attempt::{AttemptResult, NextAttempt};
use crate::model::event::Command;

/// A call with further fields.
fn call(id: &str, mut fields: Value) -> Value {
    (fields["id"], fields["service"], fields["action"]) = (id.into(), "shop".into(), id.into());
    fields
}

#[test]
fn only_its_own_condition_waives_an_optional_step() {
    let optional =
        |id, after: &[&str]| call(id, json!({ "optional": true, "condition": "false", "depends_on": after }));
    let run = Run::new(json!([
        optional("a", &[]),
        optional("b", &["a"]),
        call("after_chain", json!({ "depends_on": ["b"], "condition": "steps.b.status == 'skipped'" })),
        call("branch", json!({ "condition": "false" })),
        optional("in_branch", &["branch"]),
        call("after_branch", json!({ "depends_on": ["in_branch"] })),
        { "id": "slow", "type": "wait", "for": "1h30m" },
        call("join", json!({ "depends_on": ["a", "slow"], "join": "any" })),
    ]));
    assert_eq!(run.running(), ["after_chain", "join"]);
    assert_eq!(run.step("after_branch").status, StepStatus::Skipped);
    assert_eq!(run.step("slow").status, StepStatus::Cancelled);
}

#[test]
fn a_later_step_reads_the_error_and_the_time() {
    let parameters = json!(["${steps.a.error}", "${now()}", "${steps.a.error is none}"]);
    let mut run = Run::new(json!([
        call("a", json!({ "on_failure": "continue" })),
        call("b", json!({ "depends_on": ["a"], "parameters": parameters })),
    ]));
    run.rejected("a");
    let sent = run.plan("b").request.parameters.unwrap();
    assert_eq!(sent, json!(["no", "1970-01-01T00:02:00Z", false]));
}

#[test]
fn a_wait_is_computed() {
    let wait = |length: &str| Run::new(json!([{ "id": "w", "type": "wait", "for": length }]));
    for (length, seconds, warnings) in [
        ("P1DT2H", 93_600, 0),
        ("${2 * 60}", 120, 0),
        ("${1}h ${30}m", 5_400, 0),
        ("${'1970-01-01T01:00:00Z' - now()}", 3_540, 0),
        ("${0}", 0, 0),
        ("${-5}", 0, 1),
    ] {
        let run = wait(length);
        let at = run.commands.iter().find_map(|command| match command {
            Command::SetTimer(_, at) => Some(*at),
            _ => None,
        });
        assert_eq!(at, Some(run.now + Duration::from_secs(seconds)), "{length}");
        assert_eq!(run.step("w").warnings.len(), warnings, "{length}");
    }
    for (length, why) in [
        ("${input.missing}", "its for: null; expected a time"),
        ("${true}", "true; expected a time"),
        ("${367}d", "at most 366 days"),
        ("P${1}M", "no fixed length"),
    ] {
        let error = wait(length).step("w").error.clone().unwrap();
        assert!(error.contains(why), "{length}: {error}");
    }
}

#[test]
fn a_retry_follows_its_own_delays() {
    let failed = AttemptResult::Failed("500".to_owned());
    for (retry, attempts, seconds) in [
        (json!({ "delays": ["1s", 10, "PT1M"] }), 4, [1, 10, 60, 60]),
        (json!({ "delay": "10s", "max_delay": "25s" }), 3, [10, 20, 25, 25]),
        (json!({ "delay": "5m", "backoff": "fixed", "max_attempts": 9 }), 9, [300; 4]),
    ] {
        let mut run = Run::new(json!([call("a", json!({ "retry": retry }))]));
        assert_eq!(run.plan("a").attempts, attempts);
        for (runs, pause) in (1..).zip(seconds.map(Duration::from_secs)) {
            let error = "500".to_owned();
            assert_eq!(run.attempt("a", runs, &failed), NextAttempt::After { error, pause });
            let next = run.attempt("a", runs, &AttemptResult::unavailable("down"));
            assert_eq!(next, NextAttempt::At(run.now + pause));
        }
    }
}

#[test]
fn a_computed_header_stays_one_short_line() {
    for (value, why) in [("${'a\\r\\nHost: b'}", "one line"), ("${'a' * 20000}", "bytes")] {
        let run = Run::new(json!([call("a", json!({ "headers": { "X-Order": value } }))]));
        let error = run.step("a").error.as_ref().unwrap();
        assert!(error.starts_with("its headers.X-Order") && error.contains(why), "{error}");
    }
}

#[test]
fn mistakes_in_these_fields_are_found() {
    let check = |fields: &Value| Definition::new(&json!({ "id": "x", "steps": [call("a", fields.clone())] }).into());
    for (fields, why) in [
        (json!({ "headers": { "idempotency_KEY": "1" } }), "only the workflow service"),
        (json!({ "headers": { "X-Forwarded-Host": "a" } }), "of proxies"),
        (json!({ "headers": { "a b": "1" } }), "not the name"),
        (json!({ "headers": { "a": "1", "A": "2" } }), "twice"),
        (json!({ "headers": { "a": "1\n2" } }), "one line"),
        (json!({ "compensate": { "action": "b", "headers": { "a": [] } } }), "expected a text"),
        (json!({ "compensate": { "action": "b/${steps.a.error.code}" } }), "which is a text"),
        (json!({ "retry": { "delays": [] } }), "a list of 1 to"),
        (json!({ "retry": { "delays": [1, "2d"] } }), "delays[1]"),
        (json!({ "retry": { "delay": 9, "max_delay": 8 } }), "at least delay"),
        (json!({ "timeout": "P1Y" }), "no fixed length"),
    ] {
        let error = check(&fields).unwrap_err().to_string();
        assert!(error.contains(why), "{fields}: {error}");
    }
    let with_undo = json!({ "headers": { "X-Api-Key": "${input.key}" }, "compensate": { "action": "b" } });
    for (fields, why) in [
        (json!({ "optional": true }), "on_failure"),
        (json!({ "retry": { "delays": [1, 2], "max_attempts": 2 } }), "raise max_attempts"),
        (json!({ "headers": { "Authorization": "Bearer 1" } }), "token_env"),
        (with_undo, "headers of its own"),
    ] {
        let warnings = check(&fields).unwrap().warnings;
        assert!(matches!(&warnings[..], [only] if only.contains(why)), "{warnings:?}");
    }
}
