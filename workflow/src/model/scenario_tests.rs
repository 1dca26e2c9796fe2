//! Single runs of a workflow, event by event: retries, joins, waits, and expressions that fail or warn.

mod options;
mod results;

use std::time::Duration;

use clock::Timestamp;
use expr::Json;
use serde_json::{Value, json};
use workflow_api::{StepStatus, WorkflowStatus};
use workflow_document::definition::Definition;

use super::apply::apply;
use super::attempt::{AttemptResult, History, NextAttempt, decide};
use super::event::{CallPlan, CallResult, Command, Event, JobKey, Purpose};
use super::state::{State, StepState};

struct Run {
    definition: Definition,
    state: State,
    now: Timestamp,
    commands: Vec<Command>,
}

impl Run {
    #[expect(clippy::needless_pass_by_value, reason = "shorter tests")]
    fn new(steps: Value) -> Self {
        Self::of(Definition::new(&json!({ "id": "x", "steps": steps }).into()).unwrap())
    }

    fn of(definition: Definition) -> Self {
        let mut run = Self {
            state: State::new("w".into(), &definition, Json::Null),
            definition,
            now: Timestamp::EPOCH,
            commands: Vec::new(),
        };
        run.apply(Event::Started);
        run
    }

    /// Applies an event a minute after the last one.
    fn apply(&mut self, event: Event) {
        self.now = self.now + Duration::from_mins(1);
        let commands = apply(&self.definition, &mut self.state, event, self.now).unwrap();
        self.commands.extend(commands);
    }

    fn step(&self, id: &str) -> &StepState {
        &self.state.steps[self.definition.step(id).unwrap()]
    }

    fn job(&self, id: &str, purpose: Purpose) -> JobKey {
        let (step, run) = (self.definition.step(id).unwrap(), self.step(id).run);
        JobKey { step, run, purpose }
    }

    /// The latest call, poll or undo of a step.
    fn plan(&self, id: &str) -> CallPlan {
        let order = self.commands.iter().rev().find_map(|command| match command {
            Command::Call(plan) if self.definition.steps[plan.job.step].id.as_str() == id => Some(plan.clone()),
            _ => None,
        });
        order.unwrap()
    }

    fn done(&mut self, id: &str, result: Value) {
        self.apply(Event::CallEnded(self.plan(id).job, CallResult::Done(result.into())));
    }

    fn rejected(&mut self, id: &str) {
        self.apply(Event::CallEnded(self.plan(id).job, CallResult::Rejected("no".to_owned())));
    }

    fn arrived(&mut self, id: &str, data: Value) {
        self.apply(Event::Arrived(self.job(id, Purpose::Timer), data.into()));
    }

    fn timed_out(&mut self, id: &str) {
        self.apply(Event::TimerFired(self.job(id, Purpose::Timer)));
    }

    /// Ends the attempt number `runs` of a step's call.
    fn attempt(&mut self, id: &str, runs: i64, attempt: &AttemptResult) -> NextAttempt {
        let history = History { runs, ..History::default() };
        let decision = decide(&self.definition, &self.state, &self.plan(id), history, attempt, self.now);
        for event in decision.events {
            self.apply(event);
        }
        decision.next
    }

    fn running(&self) -> Vec<&str> {
        let ids = self.definition.steps.iter().map(|step| step.id.as_str());
        ids.filter(|id| self.step(id).status == StepStatus::Running).collect()
    }

    /// The time from which the latest wait takes events.
    fn since(&self) -> Timestamp {
        let since = self.commands.iter().rev().find_map(|command| match command {
            Command::Await { since, .. } => Some(*since),
            _ => None,
        });
        since.unwrap()
    }

    fn warnings(&self) -> Vec<&str> {
        let warnings = self.commands.iter().filter_map(|command| match command {
            Command::Warn { text, .. } => Some(text.as_str()),
            _ => None,
        });
        warnings.collect()
    }
}

fn call(id: &str, before: &[&str]) -> Value {
    json!({ "id": id, "service": "shop", "action": id, "depends_on": before })
}

fn undoable(id: &str, before: &[&str]) -> Value {
    with(call(id, before), "compensate", json!({ "action": "undo" }))
}

fn event(id: &str, before: &[&str]) -> Value {
    json!({ "id": id, "type": "event_wait", "event": id, "depends_on": before })
}

fn poll(id: &str, until: &str) -> Value {
    json!({ "id": id, "service": "shop", "action": "GET state", "until": until })
}

fn any(id: &str, before: &[&str]) -> Value {
    with(call(id, before), "join", "any")
}

fn with(mut step: Value, field: &str, value: impl Into<Value>) -> Value {
    step[field] = value.into();
    step
}

#[test]
fn a_retry_of_a_paid_delivery_orders_again_after_the_new_charge() {
    let document = include_str!("../../examples/paid-delivery.json").parse().unwrap();
    let mut run = Run::of(Definition::new(&document).unwrap());
    run.done("charge", json!({ "id": 1 }));
    run.done("order", json!({ "id": "first" }));
    run.done("arrived", json!({ "status": "cancelled" }));
    run.done("charge", Value::Null);
    assert_eq!(run.state.status, WorkflowStatus::Failed);
    run.apply(Event::Retried(None));
    assert_eq!(run.running(), ["charge"]);
    run.done("charge", json!({ "id": 2 }));
    assert_eq!((run.running(), run.plan("order").job.run), (vec!["order"], 2));
    run.done("order", json!({ "id": "second" }));
    assert_eq!(run.plan("arrived").request.path, "deliveries/second");
}

#[test]
fn a_retry_keeps_what_is_completed_and_waits_for_all_ancestors() {
    let optional = with(call("optional", &[]), "on_failure", "continue");
    let mut run = Run::new(json!([optional, call("kept", &["optional"]), call("last", &["kept"])]));
    run.rejected("optional");
    run.done("kept", json!({}));
    run.rejected("last");
    run.apply(Event::Retried(None));
    assert_eq!(run.running(), ["optional"]);
    run.done("optional", json!({}));
    assert_eq!((run.running(), run.step("kept").run), (vec!["last"], 1));
}

#[test]
fn a_retry_repeats_a_join_only_if_its_winner_was_undone() {
    for (winner, loser, join_run) in [("plain", "undone", 1), ("undone", "plain", 2)] {
        let join = any("join", &["plain", "undone"]);
        let mut run = Run::new(json!([call("plain", &[]), undoable("undone", &[]), join, call("last", &["join"])]));
        for id in [winner, loser, "join"] {
            run.done(id, json!({}));
        }
        run.rejected("last");
        run.done("undone", Value::Null);
        run.apply(Event::Retried(None));
        assert_eq!(run.step("join").run, join_run, "{winner}");
    }
}

#[test]
fn an_effect_that_stayed_is_undone_if_its_condition_holds_after_a_retry() {
    let undo = json!({ "action": "undo", "condition": "steps.b.status == 'cancelled'" });
    let mut run = Run::new(json!([with(call("a", &[]), "compensate", undo), event("b", &["a"])]));
    run.done("a", json!({}));
    run.timed_out("b");
    run.apply(Event::Retried(None));
    run.apply(Event::Cancelled("no".to_owned()));
    assert_eq!(run.plan("a").job, run.job("a", Purpose::Undo(0)));
}

#[test]
fn a_join_does_not_wait_for_the_callback_of_a_loser() {
    let slow = with(call("slow", &[]), "callback", true);
    let mut run = Run::new(json!([call("quick", &[]), slow, any("join", &["quick", "slow"])]));
    let withdraw = Command::Withdraw(run.job("slow", Purpose::Call));
    run.done("quick", json!({}));
    assert!(!run.commands.contains(&withdraw), "its call has not been made yet");
    run.attempt("slow", 1, &AttemptResult::Accepted);
    assert_eq!(run.commands.last(), Some(&withdraw));
}

#[test]
fn a_join_cancels_the_waits_that_lost_and_the_steps_behind_them() {
    let mut run = Run::new(json!([
        undoable("winner", &[]),
        event("paid", &[]),
        poll("polled", "result.done"),
        { "id": "pause", "type": "wait", "for": "1h" },
        { "id": "ask", "type": "human_task" },
        call("approved", &["ask", "winner"]),
        any("join", &["winner", "paid", "polled", "pause", "approved"]),
    ]));
    run.done("winner", json!({}));
    assert_eq!(run.running(), ["join"]);
    for id in ["paid", "polled", "pause", "ask", "approved"] {
        assert_eq!(run.step(id).status, StepStatus::Cancelled, "{id}");
    }
    for job in [run.job("paid", Purpose::Timer), run.job("polled", Purpose::Poll)] {
        assert!(run.commands.contains(&Command::DeleteJob(job)), "{job:?}");
    }
    run.timed_out("paid");
    run.done("join", json!({}));
    assert_eq!(run.state.status, WorkflowStatus::Completed);
}

#[test]
fn a_wait_that_another_step_needs_goes_on() {
    let mut run = Run::new(json!([event("a", &[]), event("b", &[]), any("join", &["a", "b"]), call("other", &["b"])]));
    run.arrived("a", json!({}));
    assert_eq!(run.running(), ["b", "join"]);
    run.timed_out("b");
    assert_eq!(run.state.ends_as, Some(WorkflowStatus::Failed));
}

#[test]
fn a_call_that_lost_neither_undoes_the_winner_nor_waits_for_its_service() {
    let unavailable = AttemptResult::unavailable("503");
    let steps = [
        undoable("winner", &[]),
        call("loser", &[]),
        call("behind", &["loser", "winner"]),
        any("join", &["winner", "behind"]),
    ];
    let mut run = Run::new(json!(steps));
    assert!(matches!(run.attempt("loser", 5, &unavailable), NextAttempt::WhenAvailable { .. }));
    run.done("winner", json!({}));
    run.done("join", json!({}));
    run.apply(Event::TimedOut);
    assert_eq!(run.running(), ["loser"]);
    assert_eq!(run.attempt("loser", 6, &unavailable), NextAttempt::None);
    assert_eq!(
        (run.state.status, run.step("loser").status, run.step("behind").status),
        (WorkflowStatus::Completed, StepStatus::Failed, StepStatus::Cancelled)
    );
}

#[test]
fn a_tolerated_failure_does_not_win_a_join() {
    let optional = |id: &str| with(event(id, &[]), "on_failure", "continue");
    let mut run = Run::new(json!([optional("a"), optional("b"), any("join", &["a", "b"])]));
    run.timed_out("a");
    assert_eq!(run.running(), ["b"]);
    run.timed_out("b");
    assert_eq!(run.running(), ["join"]);
}

#[test]
fn events_count_from_the_beginning_or_from_the_retry_of_an_undone_step() {
    for (first, is_undone) in [(call("a", &[]), false), (undoable("a", &[]), true)] {
        let mut run = Run::new(json!([first, call("b", &["a"]), call("c", &["b"]), event("paid", &["c"])]));
        let began_at = run.now;
        let complete_calls = |run: &mut Run| {
            for id in ["a", "b", "c"] {
                run.done(id, json!({}));
            }
        };
        complete_calls(&mut run);
        assert_eq!(run.since(), began_at);
        run.timed_out("paid");
        run.done("a", Value::Null);
        run.apply(Event::Retried(None));
        let retried_at = run.now;
        complete_calls(&mut run);
        assert_eq!(run.step("paid").run, 2);
        assert_eq!(run.since(), if is_undone { retried_at } else { began_at });
    }
}

#[test]
fn an_event_that_was_erased_on_its_way_fails_its_step() {
    let mut run = Run::new(json!([event("paid", &[]), call("ship", &["paid"])]));
    run.apply(Event::ArrivalErased(run.job("paid", Purpose::Timer)));
    assert_eq!(run.state.status, WorkflowStatus::Failed);
    assert!(run.state.reason.unwrap().contains("erased"));
}

#[test]
fn expect_holds_for_events_and_decisions() {
    for (amount, status) in [(100, WorkflowStatus::Completed), (1, WorkflowStatus::Failed)] {
        let mut run = Run::new(json!([with(event("paid", &[]), "expect", "result.amount == 100")]));
        run.arrived("paid", json!({ "amount": amount }));
        assert_eq!(run.state.status, status);
        let mut run = Run::new(json!([{ "id": "ask", "type": "human_task", "expect": "result.data == 100" }]));
        run.apply(Event::Decided { step: 0, option: "approve".to_owned(), by: "anna".to_owned(), data: amount.into() });
        assert_eq!(run.state.status, status);
    }
}

#[test]
fn every_failed_poll_means_not_yet_and_shows_why() {
    let mut run = Run::new(json!([poll("a", "result.done")]));
    for attempt in [
        AttemptResult::Conflict("409".to_owned()),
        AttemptResult::Rejected("422".to_owned()),
        AttemptResult::Failed("500".to_owned()),
        AttemptResult::MaybeRejected("404".to_owned()),
    ] {
        assert!(matches!(run.attempt("a", 9, &attempt), NextAttempt::At(_)), "{attempt:?}");
    }
    assert_eq!((run.running(), run.step("a").error.as_deref()), (vec!["a"], Some("404")));
    run.attempt("a", 9, &AttemptResult::Expired);
    let reason = run.state.reason.unwrap();
    assert!(reason.contains("was not met in time") && reason.contains("404"), "{reason}");
}

#[test]
fn a_warning_of_a_poll_is_logged_once() {
    let mut run = Run::new(json!([poll("a", "result.n < 100")]));
    for _ in 0..3 {
        run.attempt("a", 1, &AttemptResult::Done(json!({ "n": "many" }).into()));
    }
    let warnings = run.warnings();
    assert!(warnings.len() == 1 && warnings[0].starts_with("until: "), "{warnings:?}");
}

#[test]
fn a_stored_expression_beyond_a_bound_fails_only_its_step() {
    let deep = format!("input{}", ".a".repeat(2_000));
    let steps = [
        with(call("deep", &[]), "condition", deep),
        with(call("large", &[]), "parameters", "${['a'*60000]*100000}"),
        call("fine", &[]),
    ];
    let steps = steps.map(|step| with(step, "on_failure", "continue"));
    let mut run = Run::of(
        Definition::stored(&json!({ "id": "x", "steps": steps }).into(), workflow_document::Level::First).unwrap(),
    );
    for (id, field) in [("deep", "its condition: "), ("large", "its parameters: ")] {
        assert!(run.step(id).error.as_ref().unwrap().starts_with(field), "{:?}", run.step(id));
    }
    run.done("fine", json!({}));
    assert_eq!(run.state.status, WorkflowStatus::Completed);
}

#[test]
fn the_requests_of_steps_that_start_together_are_limited() {
    let fan_out = |number| with(call(&format!("s{number}"), &["list"]), "parameters", "${steps.list.result}");
    let steps: Vec<Value> = [call("list", &[])].into_iter().chain((0..199).map(fan_out)).collect();
    let mut run = Run::new(json!(steps));
    run.done("list", json!(vec![0; 10_000]));
    let reason = run.state.reason.unwrap();
    assert!(reason.contains("start together"), "{reason}");
}

#[test]
fn the_expressions_of_steps_that_start_together_are_limited() {
    let costly = vec!["'b' in steps.text.result"; 40].join(" or ");
    let step = |number| with(call(&format!("s{number}"), &["text"]), "condition", costly.as_str());
    let steps: Vec<Value> = [call("text", &[])].into_iter().chain((0..199).map(step)).collect();
    let mut run = Run::new(json!(steps));
    run.done("text", "a".repeat(100_000).into());
    assert_eq!(run.step("s0").status, StepStatus::Skipped);
    let reason = run.state.reason.unwrap();
    assert!(reason.contains("expressions of the steps that start together"), "{reason}");
}

#[test]
fn after_a_dead_job_a_person_decides_before_anything_is_undone() {
    let mut run = Run::new(json!([undoable("charge", &[]), event("paid", &["charge"])]));
    run.done("charge", json!({}));
    run.apply(Event::JobAbandoned { job: Some(run.job("paid", Purpose::Timer)), reason: "it crashed".to_owned() });
    assert_eq!((run.step("paid").status, run.plan("charge").job.purpose), (StepStatus::Failed, Purpose::Call));
    assert!(run.state.needs_decision(&run.definition));
    run.apply(Event::Retried(None));
    run.done("charge", Value::Null);
    assert_eq!((run.state.status, run.step("charge").status), (WorkflowStatus::Failed, StepStatus::Compensated));
}

#[test]
fn a_retry_of_a_tolerated_failure_says_why_it_is_rejected() {
    let mut run = Run::new(json!([{ "id": "a", "service": "shop", "action": "a", "on_failure": "continue" }]));
    run.rejected("a");
    let error = apply(&run.definition, &mut run.state, Event::Retried(Some(0)), run.now).unwrap_err();
    assert!(error.message().contains("on_failure: continue"), "{error}");
}
