//! The grader of `docs/learn/exercises.md`. It checks only behaviour, because a student's rule has no mutant.

use proptest::test_runner::TestRunner;

use crate::lessons::catalog;
use crate::random_walks::counterexample;
use crate::runner::run;
use crate::trace::VerdictKind;

/// A boundary that no lesson has, and that random walks rarely reach.
const EQUAL_FENCES: &str =
    "title A holder writes twice\nann lock l\nrun\nann put x 1 fenced\nrun\nann put x 2 fenced\nrun";

/// The lines of a transcript that show a message or a response.
fn arrows(transcript: &str) -> impl Iterator<Item = &str> {
    transcript.lines().filter(|line| line.contains('→')).map(str::trim).chain(["nothing more"])
}

#[test]
fn grade() {
    let lessons = catalog().lessons;
    let traces: Vec<_> = lessons.iter().map(|lesson| run(lesson.script, None).unwrap()).collect();
    // Safety comes first, because a lesson's wrong history is the clearest counterexample.
    for trace in traces.iter().chain(&[run(EQUAL_FENCES, None).unwrap()]) {
        assert!(trace.verdict.kind == VerdictKind::Linearizable, "{trace}");
    }
    // A rule that rejects everything is safe too, so the lessons must also make their usual progress.
    for (lesson, trace) in lessons.iter().zip(&traces) {
        let file = format!("{}/tests/golden/{}.txt", env!("CARGO_MANIFEST_DIR"), lesson.name);
        let (expected, found) = (std::fs::read_to_string(file).unwrap(), trace.to_string());
        for (expected, found) in arrows(&expected).zip(arrows(&found)) {
            assert!(
                expected == found,
                "{trace}\nBut the protocol behaves differently.\nexpected: {expected}\n   found: {found}"
            );
        }
    }
    if let Some(report) = counterexample(TestRunner::deterministic(), None) {
        panic!("{report}");
    }
}
