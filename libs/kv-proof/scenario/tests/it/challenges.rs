//! The challenges and their assessment. This file gives the solutions away.

use scenario::{Assessment, Challenge, attempt, catalog, run};

const SOLUTIONS: &[&str] = &[
    "timeout ann; run",
    "run bob; run; cleo get x; run",
    "deadline ann; bob get x; run bob; run; bob get x; run",
    "run n1; bob get x; run bob n1; deliver bob n2; deliver n2 bob; cleo get x; timeout cleo; run cleo n2 n3",
    "run ann n1; run ann n2; deadline ann; run",
    "run n1; run n2; deadline ann; bob incr x; run; ann retry; run",
    "run ann n1; run bob n2",
    "wait 10s; bob lock door; run; ann put x 1 fenced; run",
    "drop ann n2; timeout ann; run; collect x; run n1 n3; timeout repair; run n1 n3; bob get x; run bob",
];

fn assess(challenge: &Challenge, moves: &str) -> Assessment {
    attempt(challenge, &moves.replace(';', "\n")).unwrap().challenge.unwrap()
}

#[test]
fn each_challenge_can_be_solved_with_the_moves_that_the_page_offers() {
    let challenges = catalog().challenges;
    assert_eq!(challenges.len(), SOLUTIONS.len());
    for (challenge, moves) in challenges.iter().zip(SOLUTIONS) {
        let trace = run(&format!("{}{}", challenge.script, moves.replace(';', "\n")), None).unwrap();
        let result = trace.challenge.as_ref().unwrap();
        assert!(result.solved, "{trace}");
        let (setup, played) = trace.steps.split_at(result.start_step);
        assert!(setup.iter().all(|step| step.choices.is_empty()));
        for pair in played.windows(2) {
            assert!(pair[0].choices.contains(&pair[1].command), "{}", pair[1].command);
            assert!(!pair[0].choices.contains(&"crash n1".to_owned()));
        }
        for idle in ["", "run", "run; cleo get x; run; cleo get x; run"] {
            assert!(!assess(challenge, idle).solved, "{}: {idle}", challenge.name);
        }
    }
}

/// The choices after these moves, separated by semicolons.
fn offered(challenge: &str, moves: &str) -> Vec<String> {
    let mut trace = run(&format!("{challenge};{moves}").replace(';', "\n"), None).unwrap();
    assert_eq!(trace.stopped, None, "{moves}");
    trace.steps.pop().unwrap().choices
}

#[test]
fn a_request_without_a_limit_removes_no_request_of_a_solution() {
    let is_request = |line: &&str| ["ann ", "bob ", "cleo "].iter().any(|client| line.starts_with(client));
    for (challenge, solution) in catalog().challenges.iter().zip(SOLUTIONS) {
        let name = format!("challenge {}", challenge.name);
        let first = offered(&name, "");
        let needed = solution.split("; ").filter(is_request);
        let needed: Vec<_> = needed.filter(|line| first.iter().any(|choice| choice == line)).collect();
        for request in first.iter().map(String::as_str).filter(is_request) {
            let verb = request.split(' ').nth(1).unwrap();
            if challenge.script.contains(&format!("allow {verb}\n")) {
                let later = offered(&name, &format!("{request}; run"));
                for line in &needed {
                    assert!(later.iter().any(|choice| choice == line), "{name}: {line} after {request}");
                }
            }
        }
    }
    let later = offered("challenge expired-holder", "ann put x 1; run; wait 10s; bob lock door; run");
    assert!(later.contains(&"ann put x 1 fenced".to_owned()));
}

#[test]
fn the_keys_and_values_of_any_goal_are_offered_once() {
    for (goal, request) in [
        ("bob cas y 7 9 returns ok", "bob cas y 7 9"),
        ("bob cas y 7 9 returns ok", "bob put y 7"),
        ("get y returns 7", "ann put y 7"),
        ("n1 holds x 7", "ann cas x 1 7"),
        ("n1 holds x 2", "ann put x 2"),
        ("unlock gate returns ok", "cleo lock gate"),
    ] {
        let challenge = format!("challenge mine; goal {goal}; allow put; allow cas; allow lock; allow unlock; start");
        let choices = offered(&challenge, "ann put x 1; run");
        assert_eq!(choices.iter().filter(|choice| *choice == request).count(), 1, "{goal}");
        for choice in choices {
            offered(&challenge, &format!("ann put x 1; run; {choice}"));
        }
    }
}

#[test]
fn a_lock_that_fails_does_not_count() {
    let moves = "ann lock door; run; bob lock door; run; wait 10s";
    let lock = "bob lock door".to_owned();
    assert!(offered("challenge expired-holder", moves).contains(&lock));
    assert!(!offered("challenge expired-holder", &format!("{moves}; {lock}; run")).contains(&lock));
    let challenge = &catalog().challenges[7];
    assert!(assess(challenge, &format!("{moves}; {}", SOLUTIONS[7])).solved);
    let with_new_fence = "wait 10s; bob lock door; run; wait 10s; ann lock door; run; ann put x 1 fenced; run";
    assert!(!assess(challenge, with_new_fence).solved);
}

#[test]
fn a_goal_says_when_its_move_is_used_up() {
    let says_so = |moves: &str| {
        let trace = run(&format!("challenge expired-holder\n{moves}"), None).unwrap();
        trace.to_string().contains("No move “lock” is left")
    };
    assert!(says_so("wait 10s\nann lock door\nrun") && says_so("cleo lock door"));
    assert!(!says_so("") && !says_so("wait 10s\nbob lock door") && !says_so("wait 10s\nbob lock door\nrun"));
}

#[test]
fn a_retried_request_overlaps_from_its_first_attempt() {
    let trace = run(&format!("challenge late-result;{}", SOLUTIONS[5]).replace(';', "\n"), None).unwrap();
    let expected = "“bob incr x” began before “ann incr x”, first sent at step 1, had a result.";
    assert!(trace.verdict.text.en.contains(expected), "{trace}");
}

#[test]
fn each_challenge_has_a_hint_that_a_solution_may_lack() {
    for (challenge, moves) in catalog().challenges.iter().zip(SOLUTIONS) {
        let mut lines: Vec<_> = challenge.script.lines().collect();
        let hint = lines.iter().position(|line| line.starts_with("hint ")).unwrap();
        assert!(lines[hint + 1].starts_with("it "), "{}", challenge.name);
        lines.drain(hint..=hint + 1);
        assert!(assess(challenge, &format!("{};{moves}", lines.join("\n"))).solved);
    }
}

#[test]
fn no_lesson_solves_a_challenge_even_with_its_beginning_cut_off() {
    let catalog = catalog();
    for script in catalog.lessons.iter().flat_map(|lesson| lesson.first_edition.into_iter().chain([lesson.script])) {
        for challenge in &catalog.challenges {
            assert!(!attempt(challenge, script).unwrap().challenge.unwrap().solved);
            let setup = run(&challenge.script, None).unwrap();
            let lesson = run(script, setup.without.map(|rule| rule.parse().unwrap())).unwrap();
            let rest: Vec<_> = lesson.steps.iter().skip(setup.steps.len()).map(|step| &*step.command).collect();
            assert!(!assess(challenge, &rest.join(";")).solved, "{}: {script}", challenge.name);
        }
    }
}

#[test]
fn an_unmet_condition_says_why() {
    let source = "challenge mine; goal put x 1 returns ok; then bob get x returns 1; allow get; allow drop 1; ann put x 1; start";
    let challenge = Challenge::parse(source.replace(';', "\n")).unwrap();
    assert!(assess(&challenge, "run; bob get x; run").solved);
    for (moves, reason) in [
        ("deadline ann", "It returned “unknown” at step 2"),
        ("bob get x; run", "After that response"),
        ("run; cleo get x; run", "“bob get x” must start"),
        ("run; bob get x; run; crash n3", "“crash”: 1 used, 0 allowed"),
        ("run; bob get x; run; ann put get 1", "“put”: 1 used"),
        ("run; bob get x; run; bob get x; drop bob n1; drop bob n2", "“drop”: 2 used, 1 allowed"),
        ("run; bob get x; run; deliver m99", "line 4: no message m99"),
    ] {
        let result = assess(&challenge, moves);
        let unmet = result.conditions.iter().find(|condition| !condition.met).unwrap();
        assert!(!result.solved && unmet.text.en.contains(reason), "{moves}: {unmet:?}");
    }
}

#[test]
fn a_solution_cannot_change_its_challenge() {
    let challenge = catalog().challenges.into_iter().find(|challenge| challenge.name == "back-in-time").unwrap();
    for (old, new) in [
        ("remove write-back", "remove majority"),
        ("drop 2", "drop 9"),
        ("then get x returns 1", ""),
        ("ann put x 2", ""),
        ("start", "crash n1\nstart"),
        ("start", "start\nallow crash"),
        ("start", "start\ncrash n1\nstart"),
        ("start", ""),
    ] {
        let changed = challenge.script.replace(old, new);
        assert!(run(&changed, None).is_err() && attempt(&challenge, &changed).is_err(), "{changed}");
    }
    assert!(run(&challenge.script, "majority".parse().ok()).is_err());
}
