//! Property tests over the dashboard's choices: leave a lesson at any step, and continue at random.

use proptest::prelude::{ProptestConfig, Strategy, any};
use proptest::sample::{Index, select};
use proptest::test_runner::{TestCaseError, TestError, TestRunner};
use proptest::{collection, prop_assert, prop_assert_eq, proptest};

use crate::lessons::catalog;
use crate::parse::parse;
use crate::runner::{MAX_STEPS, Runner, run};
use crate::switch::Switch;
use crate::trace::{Trace, VerdictKind};

/// Beginnings of choices. A walk first picks one of these, because uniform choices would be mostly faults, and few requests would
/// finish. The empty one matches every choice.
const PREFIXES: &[&str] = &[
    "", "", "", "deliver", "deliver", "deliver", "deliver", "deliver", "run", "drop", "timeout", "restart", "ann",
    "bob", "cleo get",
];

#[derive(Debug)]
struct Walk {
    lesson: Index,
    leaves_at: Index,
    picks: Vec<(&'static str, Index)>,
}

fn walks() -> impl Strategy<Value = Walk> {
    let picks = collection::vec((select(PREFIXES), any::<Index>()), 0..100);
    (any::<Index>(), any::<Index>(), picks).prop_map(|(lesson, leaves_at, picks)| Walk { lesson, leaves_at, picks })
}

impl Walk {
    fn trace(&self, without: Option<Switch>) -> Trace {
        let lesson = run(self.lesson.get(&catalog().lessons).script, without).unwrap();
        let mut runner = Runner::new(without, &[]);
        for step in &lesson.steps[..=self.leaves_at.index(lesson.steps.len())] {
            execute(&mut runner, &step.command);
        }
        for (prefix, pick) in &self.picks {
            let mut offered = runner.steps.last().unwrap().choices.clone();
            offered.retain(|choice| choice.starts_with(prefix));
            if !offered.is_empty() {
                execute(&mut runner, &offered[pick.index(offered.len())]);
            }
        }
        runner.finish(None)
    }
}

/// Only the step limit may stop a line that was offered.
fn execute(runner: &mut Runner, choice: &str) {
    for (line, instruction) in parse(choice, None).unwrap().instructions {
        let result = runner.execute(line, instruction);
        assert!(result.is_ok() || runner.steps.len() > MAX_STEPS, "{choice}: {result:?}");
    }
}

fn is_correct(trace: &Trace) -> bool {
    let mut responses = trace.operations.iter().filter_map(|operation| operation.response.as_deref());
    let has_result = responses.any(|response| !["unknown", "unavailable"].contains(&response));
    let expected = if has_result { VerdictKind::Linearizable } else { VerdictKind::Undecided };
    trace.verdict.kind == expected && !trace.steps.iter().any(|step| step.violates_invariant)
}

fn script(trace: &Trace) -> String {
    let commands: Vec<_> = trace.steps.iter().map(|step| step.command.as_str()).collect();
    commands.join("\n")
}

/// The transcript and the script of a shrunk walk that is not correct.
pub(crate) fn counterexample(mut runner: TestRunner, without: Option<Switch>) -> Option<String> {
    let result = runner.run(&walks(), |walk| match walk.trace(without) {
        trace if is_correct(&trace) => Ok(()),
        trace => Err(TestCaseError::fail(format!("The script:{}\n\n{trace}", script(&trace)))),
    });
    result.err().map(|(TestError::Fail(reason, _) | TestError::Abort(reason))| reason.to_string())
}

fn config() -> ProptestConfig {
    ProptestConfig { failure_persistence: None, ..ProptestConfig::default() }
}

#[test]
fn with_all_rules_no_choices_give_a_wrong_history() {
    if let Some(report) = counterexample(TestRunner::new(config()), None) {
        panic!("{report}");
    }
}

#[test]
fn the_walks_notice_each_removed_rule() {
    for switch in Switch::ALL {
        let config = ProptestConfig { cases: 2_000, max_shrink_iters: 0, ..config() };
        let runner = TestRunner::new_with_rng(config, TestRunner::deterministic().new_rng());
        let report = counterexample(runner, Some(*switch)).unwrap_or_default();
        assert!(report.contains("Not linearizable"), "{}: {report}", switch.rule().name);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: config().cases / 4, ..config() })]

    #[test]
    fn following_the_advice_ends_every_request(walk in walks(), pick in any::<Index>()) {
        let mut runner = Runner::new(None, &[]);
        for step in walk.trace(None).steps.iter().take(MAX_STEPS / 3) {
            execute(&mut runner, &step.command);
        }
        while let Some(step) = runner.steps.last() && let Some(wait) = step.waiting.first() {
            prop_assert!(!wait.moves.is_empty() && wait.moves.iter().all(|advice| step.choices.contains(advice)), "{wait}");
            let advice = pick.get(&wait.moves).clone();
            execute(&mut runner, &advice);
        }
        prop_assert!(runner.finish(None).operations.iter().all(|operation| operation.response.is_some()));
    }

    #[test]
    fn the_commands_of_a_trace_reproduce_it(walk in walks(), switch in select(Switch::ALL)) {
        let first = walk.trace(Some(switch));
        let second = run(&script(&first), Some(switch)).unwrap();
        prop_assert!(second.stopped.is_none());
        prop_assert_eq!(first.to_string(), second.to_string());
    }
}
