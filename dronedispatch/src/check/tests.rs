//! The rules that need no processes. `tests/check` runs whole programs.

use std::collections::HashMap;

use http::StatusCode;
use serde_json::{Value, json};

use super::faults::{ALL, Cut, FIRST, Fate, NODES};
use super::operation::{Call, Outcome};
use super::report::{Failure, judge};
use super::runner::{Ending, Run};
use super::schedules::{MAX_DEPTH, MIN_DEPTH, STAGES, Schedule, of_stage};
use super::trace::Trace;

const CAS: Call = Call::Cas { old: Some(1), new: 2 };

fn found(value: u32) -> Outcome {
    Outcome::Found(json!(value))
}

/// Judges operations that have run one after the other.
fn failure_of(operations: &[(Call, Outcome)]) -> Option<Failure> {
    let mut trace = Trace::default();
    for (call, outcome) in operations {
        let index = trace.begin(FIRST, *call, Cut::NONE);
        trace.end(index, outcome.clone());
    }
    let run = Run { trace, ending: Ending::Complete, has_seen_key: true };
    let (name, steps) = (String::new(), Vec::new());
    judge(&Schedule { name, steps, target: None }, &run, None, false).unwrap()
}

#[test]
fn only_the_status_and_three_fields_decide_an_outcome() {
    let absent = Some(Outcome::Found(Value::Null));
    for (call, status, body, expected) in [
        (Call::Get, 200, r#"{"value": 3, "version": "x"}"#, Some(found(3))),
        (Call::Get, 404, "<html>", absent.clone()),
        (Call::Get, 200, r#"{"value": null}"#, absent.clone()),
        (Call::Get, 200, r#"{"value": 3"#, None),
        (Call::Get, 200, "3", None),
        (Call::Get, 500, r#"{"value": 3}"#, None),
        (Call::Put(1), 204, "", Some(Outcome::Written)),
        (Call::Put(1), 200, r#"{"ok": false}"#, None),
        (Call::Put(1), 404, "", None),
        (CAS, 200, r#"{"ok": true}"#, Some(Outcome::Written)),
        (CAS, 200, r#"{"ok": false, "current": 3}"#, Some(found(3))),
        (CAS, 200, r#"{"ok": false, "current": null}"#, absent),
        (CAS, 200, r#"{"ok": false}"#, None),
        (CAS, 200, "", None),
        (CAS, 503, r#"{"ok": false, "current": 3}"#, None),
    ] {
        let outcome = call.outcome(StatusCode::from_u16(status).unwrap(), body.as_bytes());
        let known = Some(outcome).filter(|outcome| !matches!(outcome, Outcome::Unknown(_)));
        assert_eq!(known, expected, "{call}: {status} {body}");
    }
}

#[test]
fn a_number_may_have_a_fraction_but_no_other_type() {
    let is_right =
        |value| failure_of(&[(Call::Put(1), Outcome::Written), (Call::Get, Outcome::Found(value))]).is_none();
    assert!(is_right(json!(1)) && is_right(json!(1.0)));
    for value in [json!("1"), json!(1.5), json!(-1), json!(0), json!([1]), json!(true), json!(4_294_967_297_u64)] {
        assert!(!is_right(value.clone()), "{value}");
    }
}

#[test]
fn an_unknown_write_may_take_effect_at_any_later_time() {
    let unknown = Outcome::Unknown(String::new());
    for write in [Call::Put(2), CAS] {
        let history =
            [(Call::Put(1), Outcome::Written), (write, unknown.clone()), (Call::Get, found(1)), (Call::Get, found(2))];
        assert!(failure_of(&history).is_none(), "{write}");
    }
}

#[test]
fn a_wrong_history_names_its_lesson() {
    let put = |value| (Call::Put(value), Outcome::Written);
    let get = |value| (Call::Get, found(value));
    let partial = (Call::Put(2), Outcome::Unknown(String::new()));
    let rival = (Call::Cas { old: Some(1), new: 3 }, Outcome::Written);
    for (lesson, history) in [
        ("put-and-get", vec![put(1), get(9)]),
        ("quorum", vec![put(1), put(2), get(1)]),
        ("quorum", vec![put(1), (Call::Get, Outcome::Found(Value::Null))]),
        ("write-back", vec![put(1), partial.clone(), get(2), get(1)]),
        ("last-write-wins", vec![partial, put(3), get(2), get(3)]),
        ("racing-cas", vec![put(1), (CAS, Outcome::Written), rival]),
        ("racing-cas", vec![put(1), (CAS, found(1))]),
        ("lost-response", vec![put(1), (CAS, found(2))]),
    ] {
        assert_eq!(failure_of(&history).unwrap().lesson, lesson, "{history:?}");
    }
}

#[test]
fn a_name_selects_the_same_steps_at_every_depth() {
    let stages = |depth| (1..=STAGES.len()).flat_map(move |stage| of_stage(stage, depth));
    let steps: HashMap<_, _> =
        stages(MAX_DEPTH).map(|schedule| (schedule.name, format!("{:?}", schedule.steps))).collect();
    assert_eq!(steps.len(), stages(MAX_DEPTH).count());
    for schedule in (MIN_DEPTH..MAX_DEPTH).flat_map(stages) {
        assert_eq!(steps[&schedule.name], format!("{:?}", schedule.steps), "{}", schedule.name);
        assert_eq!(operator_tools::shell::quoted(&schedule.name), schedule.name);
    }
}

#[test]
fn a_cut_counts_each_link_separately() {
    let cut = Cut { passes: [2, 0, ALL], last: Fate::ReplyLost, rest: Fate::Held, down: None };
    let fates = NODES.map(|node| [0, 1, 2].map(|earlier| cut.fate(node, earlier)));
    assert_eq!(fates, [[Fate::Delivered, Fate::ReplyLost, Fate::Held], [Fate::Held; 3], [Fate::Delivered; 3]]);
    let text = "requests to a are delayed, except the first 2; requests to b are delayed";
    assert_eq!(cut.describe().unwrap(), text);
    assert_eq!(Cut::new([0; 3], Fate::Lost).describe().unwrap(), "requests to all nodes are lost");
    assert_eq!(Cut::NONE.describe(), None);
}
