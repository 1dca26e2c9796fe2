//! Random workflows with services that fail in every way. What was charged and what was refunded must agree in the end,
//! and no step starts before its ancestors have ended, also after a retry. `children/random_tests.rs` does the same for `for_each` and
//! child workflows.

use std::collections::{BTreeMap, BTreeSet};

use clock::Timestamp;
use expr::Json;
use proptest::collection::vec;
use proptest::prelude::{ProptestConfig, any};
use proptest::{prop_assert, prop_assert_eq, proptest};
use serde_json::{Value, json};
use workflow_api::{StepStatus, WorkflowStatus};
use workflow_document::definition::Definition;

use super::apply::apply;
use super::attempt::{AttemptResult, History, NextAttempt, decide};
use super::event::{CallPlan, Command, Event, JobKey, Purpose};
use super::state::State;

/// A sequence of random choices. Once it is used up, everything succeeds.
pub(super) struct Tape<'a>(pub(super) std::slice::Iter<'a, u8>);

impl Tape<'_> {
    pub(super) fn choose(&mut self, options: usize) -> usize {
        usize::from(self.0.next().copied().unwrap_or(0)) % options
    }
}

/// Calls and waits with random dependencies, conditions and undos.
fn document(tape: &mut Tape<'_>) -> Json {
    let count = 1 + tape.choose(7);
    let steps: Vec<Value> = (0..count)
        .map(|number| {
            let depends_on: Vec<String> =
                (0..number).filter(|_| tape.choose(3) == 0).map(|before| format!("s{before}")).collect();
            let mut step =
                json!({ "id": format!("s{number}"), "service": "shop", "action": "charge", "depends_on": depends_on });
            if tape.choose(5) == 4 {
                step = json!({ "id": step["id"], "type": "event_wait", "event": "paid", "depends_on": depends_on });
            } else if tape.choose(2) == 1 {
                step["compensate"] = json!({ "action": "refund" });
            }
            for (field, value, one_in) in [
                ("join", json!("any"), 4),
                ("on_failure", json!("continue"), 5),
                ("condition", json!("false"), 8),
                ("optional", json!(true), 2),
                ("expect", json!("result.good"), 3),
            ] {
                if tape.choose(one_in) == one_in - 1 {
                    step[field] = value;
                }
            }
            step
        })
        .collect();
    json!({ "id": "random", "steps": steps }).into()
}

/// A service that remembers keys, and loses responses.
#[derive(Default)]
struct Shop {
    /// The charges and refunds, by key.
    done: BTreeSet<JobKey>,
}

impl Shop {
    fn call(&mut self, job: JobKey, tape: &mut Tape<'_>) -> AttemptResult {
        let text = |text: &str| text.to_owned();
        if self.done.contains(&job) {
            return AttemptResult::Done(json!({ "good": true }).into());
        }
        match tape.choose(12) {
            5 => AttemptResult::Rejected(text("no money")),
            6 => AttemptResult::Failed(text("broken")),
            7 => AttemptResult::Unclear(text("the request was lost")),
            8 => {
                self.done.insert(job);
                AttemptResult::Unclear(text("the response was lost"))
            }
            9 => AttemptResult::MaybeRejected(text("a proxy has no such path")),
            10 => AttemptResult::Conflict(text("busy")),
            11 => AttemptResult::Unavailable {
                error: text("closed"),
                retry_after: None,
                may_have_acted: tape.choose(2) == 0,
            },
            good => {
                self.done.insert(job);
                AttemptResult::Done(json!({ "good": good != 4 }).into())
            }
        }
    }

    fn count(&self, step: usize, run: u32, is_undo: bool) -> usize {
        let is_meant = |job: &&JobKey| (job.step, job.run) == (step, run) && (job.purpose != Purpose::Call) == is_undo;
        self.done.iter().filter(is_meant).count()
    }
}

/// A job as the queue has it.
struct QueuedJob {
    plan: CallPlan,
    history: History,
    is_dead: bool,
}

/// Whether all ancestors of a step have ended, and none is undone. For a `join: any`, one completed branch is enough.
fn may_start(definition: &Definition, state: &State, number: usize) -> bool {
    let step = &definition.steps[number];
    let is_over = |parent: &usize| {
        let status = state.steps[*parent].status;
        status.has_ended() && status != StepStatus::Compensated && may_start(definition, state, *parent)
    };
    let has_won = |parent: &usize| is_over(parent) && state.steps[*parent].has_passed();
    step.depends_on.iter().all(is_over) || (step.joins_any && step.depends_on.iter().any(has_won))
}

/// The steps that cannot start without this one.
fn descendants(definition: &Definition, ancestor: usize) -> Vec<usize> {
    let mut found = vec![ancestor];
    for (number, step) in definition.steps.iter().enumerate() {
        if !step.joins_any && step.depends_on.iter().any(|parent| found.contains(parent)) {
            found.push(number);
        }
    }
    found.split_off(1)
}

/// Whether only joins that have started depend on a step.
fn has_lost(definition: &Definition, state: &State, number: usize) -> bool {
    let steps = definition.steps.iter().zip(&state.steps);
    let mut children = steps.filter(|(step, _)| step.depends_on.contains(&number)).peekable();
    children.peek().is_some() && children.all(|(step, known)| step.joins_any && known.started_at.is_some())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn every_effect_is_kept_or_undone(choices in vec(any::<u8>(), 0..300)) {
        let mut tape = Tape(choices.iter());
        let definition = Definition::new(&document(&mut tape)).unwrap();
        let mut state = State::new("w".into(), &definition, Json::Null);
        let (mut shop, mut jobs) = (Shop::default(), BTreeMap::<JobKey, QueuedJob>::new());
        let (mut called, mut skipped) = (BTreeSet::new(), BTreeSet::new());
        // The waits for events, and the runs of steps that built on an effect that was undone.
        let (mut waits, mut outdated) = (BTreeSet::<JobKey>::new(), BTreeSet::new());
        let mut events = vec![Event::Started];
        for now in (1..=1_000).map(Timestamp::from_millis) {
            if events.is_empty() {
                let waiting: Vec<JobKey> = jobs.iter().filter(|(_, job)| !job.is_dead).map(|(job, _)| *job).collect();
                let needing = state.steps.iter().position(|step| step.needs.is_some());
                if tape.choose(20) == 19 && state.status == WorkflowStatus::Running {
                    events.push(Event::Cancelled("changed my mind".to_owned()));
                } else if !waits.is_empty() && (waiting.is_empty() || tape.choose(3) == 2) {
                    let job = *waits.iter().nth(tape.choose(waits.len())).unwrap();
                    events.push(match tape.choose(4) {
                        3 => Event::TimerFired(job),
                        good => Event::Arrived(job, json!({ "good": good != 2 }).into()),
                    });
                } else if waiting.is_empty() {
                    let Some(step) = needing else {
                        if state.status == WorkflowStatus::Completed || tape.choose(3) == 0 {
                            break;
                        }
                        events.push(Event::Retried(None));
                        continue;
                    };
                    if tape.choose(3) == 2 {
                        skipped.insert((step, state.steps[step].run));
                        events.push(Event::Skipped(step));
                    } else {
                        events.push(Event::Retried(Some(step)));
                    }
                } else {
                    let job = waiting[tape.choose(waiting.len())];
                    let known = jobs.get_mut(&job).unwrap();
                    known.history.runs += 1;
                    let attempt = match tape.choose(15) {
                        13 => AttemptResult::Expired,
                        14 => {
                            // The program dies, and the service may or may not have got the request.
                            drop(shop.call(job, &mut tape));
                            known.history.interrupted_at.get_or_insert(now);
                            continue;
                        }
                        _ => shop.call(job, &mut tape),
                    };
                    let decision = decide(&definition, &state, &known.plan, known.history, &attempt, now);
                    known.history.interrupted_at = None;
                    match decision.next {
                        NextAttempt::None => drop(jobs.remove(&job)),
                        NextAttempt::Manual { .. } => known.is_dead = true,
                        NextAttempt::After { .. } => known.history.failures += 1,
                        NextAttempt::At(_) | NextAttempt::WhenAvailable { .. } => {}
                    }
                    events = decision.events;
                    events.reverse();
                }
            }
            let Some(event) = events.pop() else { continue };
            let before = state.clone();
            let commands = match apply(&definition, &mut state, event, now) {
                Ok(commands) => commands,
                Err(error) => {
                    prop_assert_eq!(&before, &state, "{} changed something", error);
                    continue;
                }
            };
            for (step, (old, new)) in before.steps.iter().zip(&state.steps).enumerate() {
                if new.started_at.is_some() && new.started_at != old.started_at {
                    prop_assert!(may_start(&definition, &state, step), "{} started early: {:?}", step, state);
                }
                if new.status == StepStatus::Compensated && old.status != StepStatus::Compensated {
                    let started = descendants(&definition, step).into_iter().filter(|later| state.steps[*later].started_at.is_some());
                    outdated.extend(started.map(|later| (later, state.steps[later].run)));
                }
                let is_waiting = new.status == StepStatus::Running && definition.steps[step].kind.is_wait();
                prop_assert!(!(is_waiting && has_lost(&definition, &state, step)), "{} waits in vain: {:?}", step, state);
            }
            for command in commands {
                let plan = match command {
                    Command::Call(plan) => plan,
                    Command::Repeat(job) => {
                        let job = jobs.get_mut(&job).unwrap();
                        prop_assert!(job.is_dead);
                        (job.is_dead, job.history) = (false, History::default());
                        continue;
                    }
                    Command::Withdraw(job) => {
                        if jobs.get(&job).is_some_and(|job| job.history.interrupted_at.is_none()) {
                            jobs.remove(&job);
                            events.insert(0, Event::Withdrawn(job));
                        }
                        continue;
                    }
                    Command::Await { job, .. } => {
                        waits.insert(job);
                        continue;
                    }
                    Command::DeleteJob(job) => {
                        jobs.remove(&job);
                        waits.remove(&job);
                        continue;
                    }
                    _ => continue,
                };
                let JobKey { step, run, purpose } = plan.job;
                if purpose == Purpose::Call {
                    prop_assert!(called.insert((step, run)), "{} ran twice", step);
                } else {
                    // Effects are undone in reverse order.
                    let mut others = state.steps.iter();
                    prop_assert!(
                        !others.any(|other| other.has_effect && other.order > state.steps[step].order),
                        "{} was undone too early: {:?}", step, state
                    );
                }
                let job = QueuedJob { plan, history: History::default(), is_dead: false };
                prop_assert!(jobs.insert(job.plan.job, job).is_none());
            }
        }
        prop_assert!(jobs.is_empty() && waits.is_empty() && state.status.has_ended(), "it never ends: {:?}", state);
        prop_assert!(state.steps.iter().all(|step| step.status.has_ended()));
        for (step, known) in state.steps.iter().enumerate() {
            let is_outdated = state.status == WorkflowStatus::Completed && outdated.contains(&(step, known.run));
            prop_assert!(!is_outdated, "step {} built on what was undone: {:?}", step, state);
            for run in 1..=known.run {
                let (charged, refunded) = (shop.count(step, run, false), shop.count(step, run, true));
                prop_assert!(charged <= 1 && refunded <= charged, "step {}: {} {}", step, charged, refunded);
                if known.status == StepStatus::Skipped && run == known.run {
                    prop_assert_eq!(charged, 0);
                }
                if definition.steps[step].kind.compensation().is_none() || skipped.contains(&(step, run)) {
                    continue;
                }
                if state.status == WorkflowStatus::Completed && run == known.run {
                    // A step that may fail can take effect with an unexpected result. That effect remains.
                    prop_assert_eq!(charged - refunded, usize::from(known.has_effect), "step {}: {:?}", step, known);
                } else {
                    prop_assert_eq!(charged, refunded, "step {}: {:?}", step, known);
                }
            }
        }
    }
}
