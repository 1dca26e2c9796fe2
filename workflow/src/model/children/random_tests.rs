//! Random trees of workflows, whose orders overtake each other and whose members people cancel, retry and skip.
//!
//! No workflow ends before its children, no more items run than allowed, results keep their order, the last item is undone first,
//! and unless the root completes, everything that was charged is refunded once.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use clock::Timestamp;
use expr::Json;
use proptest::collection::vec;
use proptest::prelude::{ProptestConfig, Strategy, TestCaseError, any};
use proptest::strategy::ValueTree;
use proptest::test_runner::{RngAlgorithm, TestRng, TestRunner};
use proptest::{prop_assert, prop_assert_eq, proptest};
use serde_json::{Value, json};
use workflow_api::{StepStatus, WorkflowId, WorkflowStatus};
use workflow_document::definition::{Definition, Kind};

use super::messages::{Action, ChildCommand, ChildEvent, ChildState, Order, ParentLink, Report, StartedChild};
use super::scope::Scope;
use crate::model::apply::apply;
use crate::model::event::{CallResult, Command, Event, JobKey, Purpose};
use crate::model::random_tests::Tape;
use crate::model::state::State;

type Checked<T = ()> = Result<T, TestCaseError>;

/// Deliberate bugs in the engine, which this test has to find.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mutant {
    None,
    /// Results are collected in the order in which the items ended.
    CollectsByEnd,
    /// Any report is taken for the reply to the latest order.
    IgnoresTurns,
    /// A completed child workflow is only cancelled, which leaves it as it is.
    CancelsInsteadOfUndoing,
}

/// Up to three steps. The root may have children of both kinds, its items child workflows, and those may have items.
fn steps(tape: &mut Tape<'_>, prefix: &str, has_items: bool, has_workflows: bool) -> Vec<Value> {
    let count = 1 + tape.choose(3);
    let step = |number: usize| {
        let mut step = match tape.choose(4) {
            0 if has_workflows => json!({ "type": "workflow", "workflow": "child" }),
            1 => json!({ "service": "shop", "action": "mail" }),
            2 if has_items => json!({ "steps": steps(tape, &format!("{prefix}i"), false, has_workflows) }),
            _ => json!({ "service": "shop", "action": "charge", "compensate": { "action": "refund" } }),
        };
        if has_items && (step["steps"].is_array() || tape.choose(3) == 0) {
            step["for_each"] = (0..tape.choose(4)).collect();
            (step["max_parallel"], step["output"]) = (json!(1 + tape.choose(3)), json!("${item}"));
        }
        let parents = (0..number).filter(|_| tape.choose(3) > 0);
        step["depends_on"] = parents.map(|parent| format!("{prefix}{parent}")).collect();
        step["id"] = json!(format!("{prefix}{number}"));
        for (field, value) in [("join", "any"), ("on_failure", "continue")] {
            if tape.choose(4) == 3 {
                step[field] = json!(value);
            }
        }
        step
    };
    (0..count).map(step).collect()
}

/// A queued job of a workflow.
enum Job {
    Call(JobKey),
    Order(Order),
    Report(Report),
}

struct Member {
    definition: Arc<Definition>,
    state: State,
}

/// An engine in memory. The id of a workflow is its index in `members`, and the root is the first.
struct World<'a> {
    tape: Tape<'a>,
    mutant: Mutant,
    now: Timestamp,
    child: Arc<Definition>,
    members: Vec<Member>,
    /// By parent, step, run and index.
    children: BTreeMap<(usize, usize, u32, usize), usize>,
    scopes: BTreeMap<(usize, usize, u32), Scope>,
    jobs: Vec<(usize, Job)>,
    /// The compensable calls that took effect and were not undone, by workflow, step and run.
    charged: BTreeSet<(usize, usize, u32)>,
    has_skipped: bool,
}

fn number(id: &WorkflowId) -> usize {
    id.parse().unwrap()
}

impl World<'_> {
    fn apply(&mut self, member: usize, event: Event) -> Checked {
        let mut events = VecDeque::from([event]);
        while let Some(event) = events.pop_front() {
            self.now = Timestamp::from_millis(self.now.as_millis() + 1);
            let Member { definition, state } = &mut self.members[member];
            // Errors are ignored, because people also send requests that the state does not allow.
            for command in apply(definition, state, event, self.now).unwrap_or_default() {
                match command {
                    Command::Call(plan) => self.jobs.push((member, Job::Call(plan.job))),
                    Command::Children(command) => events.extend(self.execute(member, *command)?.map(Event::Children)),
                    _ => {}
                }
            }
        }
        let Member { definition, state } = &self.members[member];
        for (step, known) in state.steps.iter().enumerate() {
            let open = self.siblings(member, step).filter(|(_, child)| !child.status.has_ended());
            let allowed = match &definition.steps[step].kind {
                _ if known.status != StepStatus::Running => usize::from(known.is_undoing),
                Kind::ForEach(each) => each.max_parallel,
                _ => 1,
            };
            prop_assert!(open.count() <= allowed, "too many children are open: {:?}", known);
        }
        Ok(())
    }

    /// The children of the present run of a step, each with its index.
    fn siblings(&self, parent: usize, step: usize) -> impl Iterator<Item = (usize, &State)> {
        let run = self.members[parent].state.steps[step].run;
        let siblings = self.children.range((parent, step, run, 0)..(parent, step, run + 1, 0));
        siblings.map(|(key, child)| (key.3, &self.members[*child].state))
    }

    fn execute(&mut self, member: usize, command: ChildCommand) -> Checked<Option<ChildEvent>> {
        let runs: Vec<u32> = self.members[member].state.steps.iter().map(|step| step.run).collect();
        match command {
            ChildCommand::StoreScope { step, .. } | ChildCommand::StartWorkflow { step, .. }
                if self.tape.choose(30) == 29 =>
            {
                return Ok(Some(ChildEvent::Rejected(step, "too large".to_owned())));
            }
            ChildCommand::StoreScope { step, scope } => {
                let total = scope.list.len();
                prop_assert!(self.scopes.insert((member, step, runs[step]), scope).is_none());
                return Ok(Some(ChildEvent::ScopeStored(step, Ok(total))));
            }
            ChildCommand::StartItem { step, index, turn } => _ = self.start(member, step, Some(index), turn),
            ChildCommand::StartWorkflow { step, turn, .. } => {
                let is_rejected = self.siblings(member, step).next().is_none() && self.tape.choose(12) == 11;
                let started = (!is_rejected)
                    .then(|| StartedChild { id: self.start(member, step, None, turn), warnings: Vec::new() });
                return Ok(Some(ChildEvent::WorkflowStarted(step, started.ok_or("absent".to_owned()))));
            }
            ChildCommand::Order { step, index, mut order } => {
                let Some(&child) = self.children.get(&(member, step, runs[step], index)) else {
                    return Ok(None);
                };
                if order.action == Action::Undo {
                    let mut later = self.siblings(member, step).filter(|(other, _)| *other > index);
                    let is_charged = |state: &State| self.charged.iter().any(|call| call.0 == number(&state.id));
                    let is_early = later.any(|(_, state)| is_charged(state)) && !self.has_skipped;
                    prop_assert!(!is_early, "item {} is undone too early", index);
                    if self.mutant == Mutant::CancelsInsteadOfUndoing && !self.members[child].state.is_item() {
                        order.action = Action::Cancel;
                    }
                }
                self.jobs.push((child, Job::Order(order)));
            }
            ChildCommand::Collect { step } => {
                let mut siblings: Vec<&State> = self.siblings(member, step).map(|(_, child)| child).collect();
                if self.mutant == Mutant::CollectsByEnd {
                    siblings.sort_by_key(|child| child.ended_at);
                }
                let results = siblings.iter().map(|child| child.output.clone()).collect();
                return Ok(Some(ChildEvent::Collected(step, results)));
            }
            ChildCommand::Report { report, .. } => {
                let parent = number(&self.members[member].state.parent.as_ref().unwrap().workflow);
                self.jobs.retain(|(_, job)| !matches!(job, Job::Report(earlier) if earlier.child == report.child));
                self.jobs.push((parent, Job::Report(report)));
            }
        }
        Ok(None)
    }

    fn start(&mut self, parent: usize, step: usize, index: Option<usize>, turn: u32) -> WorkflowId {
        let (Member { definition, state }, new) = (&self.members[parent], self.members.len());
        let run = state.steps[step].run;
        let child = *self.children.entry((parent, step, run, index.unwrap_or(0))).or_insert(new);
        if child == new {
            let link = ParentLink {
                workflow: state.id.clone(),
                root: "0".into(),
                step,
                step_id: definition.steps[step].id.clone(),
                run,
                index,
                timeout_ms: None,
                turn: 0,
                list_prefix: None,
            };
            let definition = Arc::clone(match &definition.steps[step].kind {
                Kind::ForEach(each) => &each.body,
                _ => &self.child,
            });
            let mut state = State::new(new.to_string().into(), &definition, Json::Null);
            if let (Some(scope), Some(index)) = (self.scopes.get(&(parent, step, run)), index) {
                state.outer = scope.outer(&scope.values(&link.workflow), index);
            }
            state.parent = Some(Box::new(link));
            self.members.push(Member { definition, state });
        }
        let action = Action::Run;
        self.jobs.push((child, Job::Order(Order { turn, action })));
        child.to_string().into()
    }

    fn run_any_job(&mut self) -> Checked {
        let (member, job) = self.jobs.remove(self.tape.choose(self.jobs.len()));
        let event = match job {
            Job::Call(job) if self.tape.choose(7) == 6 => Event::CallEnded(job, CallResult::Rejected("no".to_owned())),
            Job::Call(job) => {
                let call = (member, job.step, job.run);
                if job.purpose != Purpose::Call {
                    prop_assert!(self.charged.remove(&call), "refunded without a charge");
                } else if self.members[member].definition.steps[job.step].kind.compensation().is_some() {
                    prop_assert!(self.charged.insert(call), "charged twice");
                }
                Event::CallEnded(job, CallResult::Done(Json::Null))
            }
            Job::Order(order) if self.tape.choose(60) == 59 => {
                Event::Children(ChildEvent::OrderAbandoned(order, "it crashes".to_owned()))
            }
            Job::Order(order) => Event::Children(ChildEvent::Ordered(order)),
            Job::Report(mut report) => {
                let has_ended = !matches!(report.standing, ChildState::Open { .. });
                if self.mutant == Mutant::IgnoresTurns && has_ended {
                    let tracker = self.members[member].state.steps[report.step].children.as_ref();
                    report.turn = tracker.map_or(0, |tracker| tracker.turn);
                }
                Event::Children(ChildEvent::Reported(report))
            }
        };
        self.apply(member, event)
    }

    /// A person retries or skips what needs a decision in a workflow. False if nothing does.
    fn decide(&mut self, member: usize) -> Checked<bool> {
        let steps = &self.members[member].state.steps;
        let Some(step) = steps.iter().position(|step| step.needs.is_some()) else {
            return Ok(false);
        };
        let skips = self.tape.choose(8) == 7;
        self.has_skipped |= skips;
        self.apply(member, if skips { Event::Skipped(step) } else { Event::Retried(None) })?;
        Ok(true)
    }

    /// Runs until the root has ended and is not retried.
    fn run(&mut self) -> Checked {
        self.apply(0, Event::Started)?;
        for _ in 0..5_000 {
            let (anyone, status) = (self.tape.choose(self.members.len()), self.members[0].state.status);
            match self.tape.choose(40) {
                39 => self.apply(anyone, Event::Cancelled("changed my mind".to_owned()))?,
                38 => self.apply(anyone, Event::Retried(None))?,
                36 | 37 => _ = self.decide(anyone)?,
                _ if !self.jobs.is_empty() => self.run_any_job()?,
                // Whatever is blocked can be resolved at the root.
                _ if !status.has_ended() => prop_assert!(self.decide(0)?, "it hangs: {:?}", self.members[0].state),
                _ => {
                    self.check_end()?;
                    if status == WorkflowStatus::Completed || self.tape.choose(3) == 0 {
                        return Ok(());
                    }
                    self.apply(0, Event::Retried(None))?;
                }
            }
        }
        Err(TestCaseError::fail("it never ends"))
    }

    fn check_end(&self) -> Checked {
        for Member { definition, state } in &self.members {
            prop_assert!(state.status.has_ended(), "a child outlives its root: {:?}", state);
            for (step, known) in definition.steps.iter().zip(&state.steps) {
                let results = known.result.as_array().filter(|_| matches!(step.kind, Kind::ForEach(_)));
                for (index, result) in results.into_iter().flatten().enumerate() {
                    let has_failed = result.is_null() && step.may_fail;
                    prop_assert!(has_failed || result.to_value() == json!(index), "out of order: {}", known.result);
                }
            }
        }
        if self.has_skipped {
            return Ok(());
        }
        // An effect remains exactly if its workflow and all ancestors have completed.
        let mut kept = BTreeSet::new();
        for (member, Member { definition, state }) in self.members.iter().enumerate() {
            let mut line = std::iter::successors(Some(state), |child| {
                Some(&self.members[number(&child.parent.as_ref()?.workflow)].state)
            });
            if line.all(|state| state.status == WorkflowStatus::Completed) {
                let steps = definition.steps.iter().zip(&state.steps).enumerate();
                let done = steps.filter(|(_, (step, known))| step.kind.compensation().is_some() && known.has_effect);
                kept.extend(done.map(|(step, (_, known))| (member, step, known.run)));
            }
        }
        prop_assert_eq!(&self.charged, &kept, "charges and refunds differ");
        Ok(())
    }
}

fn check(choices: &[u8], mutant: Mutant) -> Checked {
    let mut tape = Tape(choices.iter());
    let mut definition = |id: &str, has_workflows| {
        let document = json!({ "id": id, "steps": steps(&mut tape, "s", true, has_workflows) });
        Arc::new(Definition::new(&document.into()).unwrap())
    };
    let (definition, child) = (definition("root", true), definition("child", false));
    let state = State::new("0".into(), &definition, Json::Null);
    let mut world = World {
        tape,
        mutant,
        now: Timestamp::EPOCH,
        child,
        members: vec![Member { definition, state }],
        children: BTreeMap::new(),
        scopes: BTreeMap::new(),
        jobs: Vec::new(),
        charged: BTreeSet::new(),
        has_skipped: false,
    };
    world.run()
}

fn choices() -> impl Strategy<Value = Vec<u8>> {
    vec(any::<u8>(), 0..900)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    #[test]
    fn a_tree_completes_or_is_undone_as_a_whole(choices in choices()) {
        check(&choices, Mutant::None)?;
    }
}

#[test]
fn this_test_finds_engines_that_mix_up_results_turns_or_orders() {
    for (mutant, finding) in [
        (Mutant::CollectsByEnd, "out of order"),
        (Mutant::IgnoresTurns, "too many children are open"),
        (Mutant::CancelsInsteadOfUndoing, "charges and refunds differ"),
    ] {
        let rng = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
        let mut runner = TestRunner::new_with_rng(ProptestConfig::default(), rng);
        let mut cases = (0..2_000).map(|_| choices().new_tree(&mut runner).unwrap().current());
        let is_found = cases.any(|case| check(&case, mutant).is_err_and(|error| error.to_string().contains(finding)));
        assert!(is_found, "{mutant:?}");
    }
}
