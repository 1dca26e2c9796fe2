//! The script language: its forms, errors and limits.

use scenario::{MAX_SCRIPT_BYTES, MAX_STEPS, VerdictKind, run};

/// The responses to a script whose lines are separated by `;`.
fn responses(script: &str) -> Vec<String> {
    let trace = run(&script.replace(';', "\n"), None).unwrap();
    assert_eq!((&trace.stopped, trace.verdict.kind), (&None, VerdictKind::Linearizable), "{trace}");
    trace.operations.into_iter().filter_map(|operation| operation.response).collect()
}

#[test]
fn line_ends_tabs_comments_and_a_byte_order_mark_change_nothing() {
    let plain = run("note Step #1\nann put x 1\nrun", None).unwrap().to_string();
    assert!(plain.contains("# Step #1"));
    for end in ["\n", "\r\n", "\r"] {
        let saved = ["\u{feff}# mine", "note\tStep #1 ", "", "\tAnn  put\tx\u{a0}1 # why", "run", ""].join(end);
        assert_eq!(run(&saved, None).unwrap().to_string(), plain);
        assert_eq!(run(&format!("{saved}oops"), None).unwrap_err().line, 6);
    }
}

#[test]
fn a_syntax_error_names_line_word_and_expectation() {
    for (line, expected) in [
        ("dave get x", "found \"dave\""),
        ("repair get x", "expected a client"),
        ("ann read x", "expected get, put,"),
        ("ann put x 1000", "from 0 to 999, found \"1000\""),
        ("ann cas x 1", "a new value from 0 to 999, found the end of the line"),
        ("ann get x y", "the end of the line, found \"y\""),
        ("ann get <b>", "letters, digits"),
        ("deliver 3", "a message such as m3"),
        ("run n4", "n3, found \"n4\""),
        ("wait 10", "200ms or 10s"),
        ("wait 18446744073709551615s", "up to 3600s"),
        ("it ciao", "in the line above"),
        ("with run", "rule NAME"),
        ("remove gravity", "one of write-back"),
        ("allow fly", "one of deliver"),
        ("allow drop", "\"start\" after its setup"),
        ("goal get x returns maybe", "a number or one of ok"),
        ("then get x returns 1", "a goal with a response"),
        ("start", "a goal before it"),
        ("note", "expected a text"),
        ("note \u{1b}[2J", "control character"),
    ] {
        let error = run(&format!("run\n{line}"), None).unwrap_err().to_string();
        assert!(error.starts_with("line 2: ") && error.contains(expected), "{error}");
    }
}

#[test]
fn a_line_that_cannot_run_stops_the_trace_there() {
    for (line, expected) in [
        ("deliver m0", "try m1 (ann to n1), m2 (ann to n2)"),
        ("drop n1 ann", "no message from n1 to ann"),
        ("replay m1", "a request that a node has received"),
        ("ann get x", "still waiting"),
        ("bob retry", "nothing to retry"),
        ("bob put x 1 fenced", "needs a lock"),
        ("timeout bob", "no timer"),
        ("restart n1", "n1 is up"),
        ("damage n1 x", "no intact record"),
        ("handoff y", "found \"y\""),
    ] {
        let trace = run(&format!("ann put x 1\n{line}\nrun"), None).unwrap();
        let error = trace.stopped.unwrap();
        assert!(error.message.contains(expected), "{error}");
        assert_eq!((error.line, trace.steps.len(), trace.operations.len()), (2, 2, 1));
    }
}

#[test]
fn size_steps_and_keys_are_limited() {
    assert!(run(&"#".repeat(MAX_SCRIPT_BYTES), None).is_ok());
    let large = run(&format!("#{}", "é".repeat(MAX_SCRIPT_BYTES / 2)), None);
    assert!(large.unwrap_err().message.contains("at most 16384"));

    let long = run(&"wait 1s\n".repeat(MAX_STEPS + 1), None).unwrap();
    assert_eq!(long.stopped.unwrap().line, MAX_STEPS + 1);
    assert!(long.steps[MAX_STEPS].choices.is_empty());

    let keys = ["a", "b", "c", "d", "e"].map(|key| format!("ann get {key}\nrun\n"));
    assert_eq!(run(&keys.concat(), None).unwrap().stopped.unwrap().line, 9);
}

#[test]
fn only_the_names_of_keys_are_case_sensitive() {
    let script = "ann lock 7; run; ann cas 7 none 1; deliver m9; run ann; wait 1s; ann put 7 2 fenced; run; damage n1 lock:7; note 1";
    assert_eq!(responses(&script.to_uppercase()), responses(script));
    assert_eq!(responses("Ann Put X 1; Run; Bob Get x; Run"), ["ok", "none"]);
}

#[test]
fn without_a_quorum_a_write_is_unavailable_only_if_no_node_has_it() {
    for (write, expected) in [("incr x", "unavailable"), ("put x 1", "unknown")] {
        let script = format!("bob get x; run; crash n2; crash n3; ann {write}; run; wait 3s; timeout ann");
        assert_eq!(responses(&script), ["none", expected]);
    }
}

#[test]
fn timers_get_past_lost_messages() {
    let put = "ann put x 1; drop ann n2; run; timeout ann; run";
    let handoff = "handoff x; drop repair n1; run; timeout repair; handoff x; run";
    assert_eq!(responses(&format!("{put}; {handoff}; bob get x; run")), ["ok", "1"]);
}

#[test]
fn a_lock_is_held_until_it_is_released() {
    let script = "ann lock l; run; bob lock l; run; ann unlock l; run; bob lock l; run; ann unlock l; run";
    assert_eq!(responses(script), ["ok, fence 1", "failed, held by ann", "ok", "ok, fence 4", "failed"]);
}

/// Bob's fenced write reaches only n1.
const HALF_FENCED: &str = "bob lock l; run; bob put x 2 fenced; run bob n1; deliver bob n2; deliver n2 bob; \
    deliver bob n1; drop bob n2; crash bob";

#[test]
fn the_fence_of_a_write_that_never_took_effect_may_reject_a_former_holder() {
    let supersede = "crash n1; cleo cas x none 3; run; restart n1";
    let script =
        format!("ann lock l; run; wait 10s; {HALF_FENCED}; {supersede}; ann put x 4 fenced; run; cleo get x; run");
    assert_eq!(responses(&script)[2..], ["unknown", "ok", "rejected, seen fence 10002", "3"]);
}

#[test]
fn a_request_that_was_rejected_for_a_fence_stays_rejected() {
    let script = format!("{HALF_FENCED}; ann put x 4; deliver m16; replay m16");
    let trace = run(&script.replace(';', "\n"), None).unwrap();
    assert_eq!(trace.stopped, None);
    let text = trace.to_string();
    assert!(text.contains("because it has seen fence") && text.contains("because it has promised"), "{text}");
}

#[test]
fn requests_and_the_work_of_the_checker_are_limited() {
    let unknown = |n| format!("ann cas x {n} {}\ncrash ann\nann put x {n}\ncrash ann\n", n + 1);
    let stale_read =
        "bob incr x\ncrash bob\nbob incr x\ncrash bob\nbob put x 900\nrun bob n1\ncleo get x\nrun cleo n2\n";
    let script = (0..18).map(unknown).collect::<String>() + stale_read + "ann get x";
    let trace = run(&script, "majority".parse().ok()).unwrap();
    assert_eq!(trace.verdict.kind, VerdictKind::Undecided);
    assert!(trace.stopped.unwrap().message.contains("at most 40"));
    assert!(!trace.steps.last().unwrap().choices.contains(&"ann get x".to_owned()));
}
