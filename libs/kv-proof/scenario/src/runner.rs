//! Runs a script line by line, and records the trace.

use crate::assessment::{assess, restrict_choices};
use crate::challenges::{self, Challenge};
use crate::choices::{choices, goal_requests};
use crate::cluster::Cluster;
use crate::error::StepError;
use crate::names::{Lane, ProposerId};
use crate::narration::{self, Sentence};
use crate::parse::parse;
use crate::proposer::TimerKind;
use crate::script::{Action, ClientRequest, Goal, Instruction, Scope, Script, Subject};
use crate::switch::Switch;
use crate::text::{Text, text};
use crate::trace::{Fate, LineError, Step, StepKind, Trace};
use crate::verdict::verdict;

/// The most steps of one run. This bounds its time and the size of its trace.
pub const MAX_STEPS: usize = 300;
/// Retries of each coordinator in one `run`. It then stops, so that the script can restart a node before the deadline.
const MAX_RETRIES_PER_RUN: usize = 2;

/// Runs a script on an empty cluster, with all rules or without one.
///
/// # Errors
/// If the script is too large, has a syntax error, or changes a built-in challenge. A valid line that cannot run ends the trace instead:
/// see [`Trace::stopped`].
pub fn run(script: &str, without: Option<Switch>) -> Result<Trace, LineError> {
    play(challenges::resolve(parse(script, without)?)?, without)
}

/// Runs a solution: a copy of the challenge with moves at its end, or only the moves. The result is in [`Trace::challenge`].
///
/// # Errors
/// Like [`run`], and if the copy differs from the challenge.
pub fn attempt(challenge: &Challenge, solution: &str) -> Result<Trace, LineError> {
    play(challenge.with_moves(parse(solution, None)?)?, None)
}

fn play(script: Script, without: Option<Switch>) -> Result<Trace, LineError> {
    let Script { title, about, instructions, subject, mut task } = script;
    if let (Some(name), Some(switch)) = (&task.name, without)
        && without != task.without
    {
        let message = format!("the challenge {name} does not allow removing the rule {}", switch.rule().name);
        return Err(LineError::new(task.start_line, message));
    }
    let mut runner = Runner::new(without.or(task.without), &task.goals);
    for (line, instruction) in task.setup.drain(..) {
        runner.execute(line, instruction)?;
    }
    let start_step = runner.steps.len() - 1;
    let stopped = instructions.into_iter().find_map(|(line, instruction)| runner.execute(line, instruction).err());
    let mut trace = Trace { title, about, ..runner.finish(stopped) };
    if let Some(switch) = without
        && ![Subject::Unstated, Subject::WithAndWithout(switch)].contains(&subject)
    {
        withdraw_notes(&mut trace.steps, switch.rule().name);
    }
    trace.challenge = assess(&task, &trace, start_step);
    if trace.challenge.is_some() {
        restrict_choices(&task, &mut trace, start_step);
    }
    Ok(trace)
}

/// Notes that assume a rule may be false if its removal has changed a step.
fn withdraw_notes(steps: &mut [Step], rule: &str) {
    if steps.iter().any(|step| step.rule_missed) {
        steps.iter_mut().for_each(|step| step.note = None);
        steps[0].note = Some(text!(
            "The notes are hidden, because they assume the rule “{rule}”.",
            "Le note sono nascoste, perché presuppongono la regola “{rule}”."
        ));
    }
}

pub(crate) struct Runner {
    cluster: Cluster,
    pub(crate) steps: Vec<Step>,
    line: usize,
    goal_requests: Vec<ClientRequest>,
    /// Narration that waits for the next step.
    note: Option<Text>,
}

impl Runner {
    pub(crate) fn new(without: Option<Switch>, goals: &[Goal]) -> Self {
        let mut runner = Self {
            cluster: Cluster::new(without),
            steps: Vec::new(),
            line: 0,
            goal_requests: goal_requests(goals),
            note: None,
        };
        runner.record(None, narration::start());
        runner
    }

    pub(crate) fn execute(&mut self, line: usize, instruction: Instruction) -> Result<(), LineError> {
        self.line = line;
        let result = match instruction {
            Instruction::Note(text) => {
                text.append_to(&mut self.note);
                Ok(())
            }
            Instruction::Action(action) => self.step(&action),
            Instruction::OnOldest { from, to, action } => {
                self.cluster.network.oldest(from, to).and_then(|id| self.step(&action(id)))
            }
            Instruction::Run(scope) => self.deliver_all(&scope),
        };
        result.map_err(|error| LineError::new(line, error.to_string()))
    }

    pub(crate) fn finish(mut self, stopped: Option<LineError>) -> Trace {
        if let (Some(conclusion), Some(last), None) = (self.note, self.steps.last_mut(), &stopped) {
            conclusion.append_to(&mut last.note);
        }
        let verdict = verdict(&self.cluster.history);
        let wrong = verdict.operation.and_then(|index| self.cluster.history.operations[index].returned);
        let without = self.cluster.without.map(|switch| switch.rule().name);
        for (number, step) in self.steps.iter_mut().enumerate() {
            // A removed rule decides nothing, and an intact one must not look like the cause of the wrong response.
            if !step.rule_missed && (step.rule == without || Some(number) == wrong) {
                step.rule = None;
            }
        }
        let takes_part =
            |lane: &Lane| matches!(lane, Lane::Node(_)) || self.steps.iter().any(|step| step.lane == Some(lane.name()));
        Trace {
            title: None,
            about: None,
            without,
            lanes: Lane::all().filter(takes_part).map(Lane::name).collect(),
            steps: self.steps,
            messages: self.cluster.network.into_messages(),
            verdict,
            operations: self.cluster.history.operations,
            stopped,
            challenge: None,
        }
    }

    /// Delivers messages, oldest first. When none is left, a coordinator that has backed off retries.
    fn deliver_all(&mut self, scope: &Scope) -> Result<(), StepError> {
        let mut retries = [0; ProposerId::ALL.len()];
        loop {
            let next = self
                .cluster
                .network
                .with_fate(Fate::InFlight)
                .find(|(_, packet)| scope.has_proposer(packet.proposer) && scope.has_node(packet.node));
            if let Some((id, _)) = next {
                self.step(&Action::Deliver(id))?;
                continue;
            }
            let may_retry = |id: &ProposerId| {
                self.cluster.proposers[id.0].timer(TimerKind::Backoff).is_some()
                    && scope.has_proposer(*id)
                    && retries[id.0] < MAX_RETRIES_PER_RUN
            };
            let Some(id) = ProposerId::ALL.into_iter().find(may_retry) else {
                return Ok(());
            };
            retries[id.0] += 1;
            self.step(&Action::Timeout(id))?;
        }
    }

    fn step(&mut self, action: &Action) -> Result<(), StepError> {
        if self.steps.len() > MAX_STEPS {
            return Err(StepError::TooManySteps { max: MAX_STEPS });
        }
        let sentence = self.cluster.apply(action)?;
        self.record(Some(action), sentence);
        Ok(())
    }

    fn record(&mut self, action: Option<&Action>, sentence: Sentence) {
        let (kind, message) = match action {
            None => (StepKind::Start, None),
            Some(Action::Request(..) | Action::Retry(_)) => (StepKind::Request, None),
            Some(Action::Deliver(id)) => (StepKind::Deliver, Some(id.0)),
            Some(Action::Drop(id)) => (StepKind::Drop, Some(id.0)),
            Some(Action::Replay(id)) => (StepKind::Replay, Some(id.0)),
            Some(Action::Crash(_)) => (StepKind::Crash, None),
            Some(Action::Restart(_)) => (StepKind::Restart, None),
            Some(Action::Damage(..)) => (StepKind::Damage, None),
            Some(Action::Timeout(_) | Action::Deadline(_)) => (StepKind::Timeout, None),
            Some(Action::Wait { .. }) => (StepKind::Wait, None),
            Some(Action::Repair(..)) => (StepKind::Repair, None),
        };
        let is_last = self.steps.len() == MAX_STEPS;
        let mut waiting: Vec<_> = ProposerId::ALL.into_iter().filter_map(|id| self.cluster.wait_of(id)).collect();
        if is_last {
            waiting.iter_mut().for_each(|wait| wait.moves.clear());
        }
        self.steps.push(Step {
            kind,
            command: action.map(Action::to_string).unwrap_or_default(),
            line: self.line,
            lane: sentence.lane.map(Lane::name),
            message,
            text: sentence.text.join("", &Text::new(".", ".")),
            note: self.note.take(),
            rule: sentence.rule.map(|rule| rule.name),
            rule_missed: sentence.analysis.rule_missed,
            violates_invariant: sentence.analysis.violated.is_some(),
            clock_ms: self.cluster.now_ms,
            nodes: self.cluster.node_states(),
            choices: if is_last { Vec::new() } else { choices(&self.cluster, &self.goal_requests) },
            waiting,
        });
    }
}
