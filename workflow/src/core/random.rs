//! Random workflows with services that fail in every way. What was charged and what was refunded must agree in the end.

use std::collections::{BTreeMap, BTreeSet};

use jobs::queue::Outcome;
use proptest::collection::vec;
use proptest::prelude::{ProptestConfig, any};
use proptest::{prop_assert, prop_assert_eq, proptest};
use serde_json::{Value, json};

use super::apply::apply;
use super::attempt::{AttemptResult, Earlier, judge};
use super::document::{Definition, Kind};
use super::event::{Command, Event, Job, Order, Purpose};
use super::state::{State, Status, StepStatus};

/// A sequence of random choices. Once it is used up, everything succeeds.
struct Tape<'a>(std::slice::Iter<'a, u8>);

impl Tape<'_> {
    fn choose(&mut self, options: usize) -> usize {
        usize::from(self.0.next().copied().unwrap_or(0)) % options
    }
}

/// Steps with random dependencies, conditions and undos.
fn document(tape: &mut Tape<'_>) -> Value {
    let count = 1 + tape.choose(7);
    let steps: Vec<Value> = (0..count)
        .map(|number| {
            let depends_on: Vec<String> = (0..number)
                .filter(|_| tape.choose(3) == 0)
                .map(|before| format!("s{before}"))
                .collect();
            let mut step =
                json!({ "id": format!("s{number}"), "service": "shop", "action": "charge", "depends_on": depends_on });
            for (field, value, one_in) in [
                ("compensate", json!({ "action": "refund" }), 2),
                ("join", json!("any"), 4),
                ("on_failure", json!("continue"), 5),
                ("condition", json!("false"), 8),
                ("expect", json!("result.good"), 3),
            ] {
                if tape.choose(one_in) == one_in - 1 {
                    step[field] = value;
                }
            }
            step
        })
        .collect();
    json!({ "id": "random", "steps": steps })
}

/// A service that remembers keys, and loses answers.
#[derive(Default)]
struct Shop {
    /// What was charged and refunded, by key.
    done: BTreeSet<Job>,
}

impl Shop {
    fn try_it(&mut self, job: Job, tape: &mut Tape<'_>) -> AttemptResult {
        let text = |text: &str| text.to_owned();
        if self.done.contains(&job) {
            return AttemptResult::Done(json!({ "good": true }));
        }
        match tape.choose(12) {
            5 => AttemptResult::Refused(text("no money")),
            6 => AttemptResult::Failed(text("broken")),
            7 => AttemptResult::Unclear(text("the request was lost")),
            8 => {
                self.done.insert(job);
                AttemptResult::Unclear(text("the answer was lost"))
            }
            9 => AttemptResult::Missing(text("a proxy has no such path")),
            10 => AttemptResult::Conflict(text("busy")),
            11 => AttemptResult::Away {
                error: text("closed"),
                retry_after: None,
                may_have_acted: tape.choose(2) == 0,
            },
            good => {
                self.done.insert(job);
                AttemptResult::Done(json!({ "good": good != 4 }))
            }
        }
    }

    fn count(&self, step: usize, is_undo: bool) -> usize {
        let is_meant = |job: &&Job| job.step == step && (job.purpose != Purpose::Work) == is_undo;
        self.done.iter().filter(is_meant).count()
    }
}

/// A job as the queue has it.
struct Waiting {
    order: Order,
    earlier: Earlier,
    is_dead: bool,
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn what_was_done_stays_or_is_taken_back(choices in vec(any::<u8>(), 0..300)) {
        let mut tape = Tape(choices.iter());
        let definition = Definition::new(&document(&mut tape)).unwrap();
        let mut state = State::new("w", &definition, Value::Null);
        let (mut shop, mut jobs) = (Shop::default(), BTreeMap::<Job, Waiting>::new());
        let (mut asked, mut skipped) = (BTreeSet::new(), BTreeSet::new());
        let mut now = 0;
        let mut events = vec![Event::Begun];
        for _ in 0..1_000 {
            now += 1;
            if events.is_empty() {
                let waiting: Vec<Job> = jobs.iter().filter(|(_, job)| !job.is_dead).map(|(job, _)| *job).collect();
                let needing = state.steps.iter().position(|step| step.needs.is_some());
                if tape.choose(20) == 19 && state.status == Status::Running {
                    events.push(Event::Cancelled("changed my mind".to_owned()));
                } else if waiting.is_empty() {
                    let Some(step) = needing else { break };
                    if tape.choose(3) == 2 {
                        skipped.insert(step);
                        events.push(Event::Skipped(step));
                    } else {
                        events.push(Event::Retried(Some(step)));
                    }
                } else {
                    let job = waiting[tape.choose(waiting.len())];
                    let known = jobs.get_mut(&job).unwrap();
                    known.earlier.runs += 1;
                    let tried = match tape.choose(15) {
                        13 => AttemptResult::Expired,
                        14 => {
                            // The program dies, and the service may or may not have got the request.
                            drop(shop.try_it(job, &mut tape));
                            known.earlier.cut_off_since.get_or_insert(now);
                            continue;
                        }
                        _ => shop.try_it(job, &mut tape),
                    };
                    let verdict = judge(&definition, &state, &known.order, known.earlier, &tried, now);
                    known.earlier.cut_off_since = None;
                    match verdict.outcome {
                        Outcome::Done => drop(jobs.remove(&job)),
                        Outcome::Dead { .. } => known.is_dead = true,
                        Outcome::Failed { .. } => known.earlier.failures += 1,
                        Outcome::Later(_) | Outcome::Unavailable { .. } => {}
                    }
                    events = verdict.events;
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
            for command in commands {
                let order = match command {
                    Command::Call(order) => order,
                    Command::Repeat(job) => {
                        let job = jobs.get_mut(&job).unwrap();
                        prop_assert!(job.is_dead);
                        (job.is_dead, job.earlier) = (false, Earlier::default());
                        continue;
                    }
                    Command::Withdraw(job) => {
                        if jobs.get(&job).is_some_and(|job| job.earlier.cut_off_since.is_none()) {
                            jobs.remove(&job);
                            events.insert(0, Event::Withdrawn(job));
                        }
                        continue;
                    }
                    Command::Forget(job) => {
                        jobs.remove(&job);
                        continue;
                    }
                    _ => continue,
                };
                let Job { step, run, purpose } = order.job;
                if purpose == Purpose::Work {
                    prop_assert!(asked.insert((step, run)), "{} ran twice", step);
                    let before = &definition.steps[step].depends_on;
                    let any_ended = before.is_empty() || before.iter().any(|before| state.steps[*before].status.has_ended());
                    prop_assert!(any_ended, "{} started early", step);
                } else {
                    // Effects are undone in reverse order.
                    let mut others = state.steps.iter();
                    prop_assert!(
                        !others.any(|other| other.has_effect && other.order > state.steps[step].order),
                        "{} was undone too early: {:?}", step, state
                    );
                }
                let job = Waiting { order, earlier: Earlier::default(), is_dead: false };
                prop_assert!(jobs.insert(job.order.job, job).is_none());
            }
        }
        prop_assert!(jobs.is_empty() && state.status.has_ended(), "it never ends: {:?}", state);
        prop_assert!(state.steps.iter().all(|step| step.status.has_ended()));
        for (step, known) in state.steps.iter().enumerate() {
            let has_undo = matches!(&definition.steps[step].kind, Kind::Call(work) if work.compensate.is_some());
            let (charged, refunded) = (shop.count(step, false), shop.count(step, true));
            prop_assert!(charged <= 1 && refunded <= charged, "step {}: {} {}", step, charged, refunded);
            if known.status == StepStatus::Skipped {
                prop_assert_eq!(charged, 0);
            }
            if !has_undo || skipped.contains(&step) {
                continue;
            }
            if state.status == Status::Completed {
                // A step that may fail can take effect with an unexpected result. That effect remains.
                prop_assert_eq!(charged - refunded, usize::from(known.has_effect), "step {}: {:?}", step, known);
            } else {
                prop_assert_eq!(charged, refunded, "step {}: {:?}", step, known);
            }
        }
    }
}
