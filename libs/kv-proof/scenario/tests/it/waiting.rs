//! Unfinished requests: their explanation, and their end.

use scenario::{Trace, VerdictKind, run};

fn play(script: &str) -> Trace {
    run(&script.replace(';', "\n"), None).unwrap()
}

#[test]
fn an_unfinished_request_names_its_reason_and_a_move() {
    for (script, expected) in [
        ("ann get x; run n1", "a reply from n2. Try “deliver m2”."),
        ("ann get x; drop m2; run", "was lost. Only a timer ends this wait. Try “timeout ann”."),
        ("ann get x; wait 3s", "past the request’s deadline"),
        (
            "crash n1; crash n2; ann get x; run",
            "No quorum is available: n1 is down and n2 is down. Try “restart n1” or “restart n2” or “deadline ann”.",
        ),
        ("crash n1; crash n2; ann get x; run; restart n1", "has failed. Try “timeout ann”."),
        ("ann put x 1; run; damage n1 x; crash n2; ann get x; run", "n1 has a damaged record and n2 is down"),
    ] {
        let trace = play(script);
        assert!(trace.to_string().contains(expected), "{trace}");
    }
}

#[test]
fn without_a_quorum_the_retries_reach_the_deadline() {
    for moves in ["run;", "timeout ann;", "run; timeout ann;", "deadline ann;"] {
        let trace = play(&format!("crash n2; crash n3; ann get x; {}", moves.repeat(12)));
        let last = trace.steps.last().unwrap();
        assert!(last.text.en.contains("gives up with “unavailable”; there is no quorum"), "{trace}");
        assert_eq!(last.clock_ms, 2_001);
    }
}

#[test]
fn a_run_without_a_result_has_no_verdict() {
    for script in ["", "ann put x 1", "ann put x 1; crash ann", "ann get x; deadline ann"] {
        assert_eq!(play(script).verdict.kind, VerdictKind::Undecided, "{script}");
    }
}
