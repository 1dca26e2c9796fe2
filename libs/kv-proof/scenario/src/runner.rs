//! Runs a script line by line, and records the trace.

use crate::choices::choices;
use crate::cluster::Cluster;
use crate::names::{Lane, ProposerId};
use crate::narration::{self, Sentence};
use crate::parse::parse;
use crate::proposer::TimerKind;
use crate::script::{Action, Instruction, Scope};
use crate::switch::Switch;
use crate::text::Text;
use crate::trace::{Fate, LineError, Step, StepKind, Trace};
use crate::verdict::verdict;

/// The most steps of one run. This bounds its time and the size of its trace.
pub const MAX_STEPS: usize = 300;
/// Retries of each coordinator in one `run`. Without a quorum it would retry for ever, because messages take no time.
const MAX_RETRIES_PER_RUN: usize = 2;

/// Runs a script on an empty cluster, with all rules or without one.
///
/// # Errors
/// If the script is too large or has a syntax error. A valid line that cannot run ends the trace instead: see [`Trace::stopped`].
pub fn run(script: &str, without: Option<Switch>) -> Result<Trace, LineError> {
    let script = parse(script)?;
    let mut runner = Runner::new(without);
    let mut lines = script.instructions.into_iter();
    let stopped = lines.find_map(|(line, instruction)| runner.execute(line, instruction).err());
    Ok(Trace {
        title: script.title,
        about: script.about,
        ..runner.finish(stopped)
    })
}

pub(crate) struct Runner {
    cluster: Cluster,
    pub(crate) steps: Vec<Step>,
    line: usize,
    /// Narration that waits for the next step.
    note: Option<Text>,
}

impl Runner {
    pub(crate) fn new(without: Option<Switch>) -> Self {
        let mut runner = Self {
            cluster: Cluster::new(without),
            steps: Vec::new(),
            line: 0,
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
            Instruction::OnOldest { from, to, action } => self
                .cluster
                .network
                .oldest(from, to)
                .and_then(|id| self.step(&action(id))),
            Instruction::Run(scope) => self.deliver_all(&scope),
        };
        result.map_err(|message| LineError { line, message })
    }

    pub(crate) fn finish(mut self, stopped: Option<LineError>) -> Trace {
        if let (Some(conclusion), Some(last), None) = (self.note, self.steps.last_mut(), &stopped) {
            conclusion.append_to(&mut last.note);
        }
        let verdict = verdict(&self.cluster.history);
        let wrong = verdict
            .operation
            .and_then(|index| self.cluster.history.operations[index].returned);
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
        }
    }

    /// Delivers messages, oldest first. When none is left, a coordinator that has backed off retries.
    fn deliver_all(&mut self, scope: &Scope) -> Result<(), String> {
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
                let timer = self.cluster.proposers[id.0].next_timer().map(|timer| timer.kind);
                timer == Some(TimerKind::Backoff) && scope.has_proposer(*id) && retries[id.0] < MAX_RETRIES_PER_RUN
            };
            let Some(id) = ProposerId::ALL.into_iter().find(may_retry) else {
                return Ok(());
            };
            retries[id.0] += 1;
            self.step(&Action::Timeout(id))?;
        }
    }

    fn step(&mut self, action: &Action) -> Result<(), String> {
        if self.steps.len() > MAX_STEPS {
            return Err(format!("the scenario is too long; expected at most {MAX_STEPS} steps"));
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
            Some(Action::Timeout(_)) => (StepKind::Timeout, None),
            Some(Action::Wait { .. }) => (StepKind::Wait, None),
            Some(Action::Repair(..)) => (StepKind::Repair, None),
        };
        let is_last = self.steps.len() == MAX_STEPS;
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
            choices: if is_last { Vec::new() } else { choices(&self.cluster) },
        });
    }
}
