//! The result of a run, which is also the response of `POST /scenarios/run`.

use std::fmt;

use schemars::JsonSchema;
use serde::Serialize;

use crate::text::Text;

/// Everything that happened in one run. Step numbers are indices into `steps`.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "ScenarioTrace")]
pub struct Trace {
    /// The script's `title`.
    pub title: Option<Text>,
    /// The script's `about`.
    pub about: Option<Text>,
    /// The removed rule.
    pub without: Option<&'static str>,
    /// The coordinators that took part, then the nodes.
    pub lanes: Vec<&'static str>,
    /// The first step is the empty cluster.
    pub steps: Vec<Step>,
    /// In the order of sending.
    pub messages: Vec<Message>,
    /// The clients' history.
    pub operations: Vec<Operation>,
    /// The checker's verdict on that history.
    pub verdict: Verdict,
    /// The line that could not run. The steps before it are valid.
    pub stopped: Option<LineError>,
    /// The result, if the script is a challenge.
    pub challenge: Option<Assessment>,
}

/// Whether a run solves its challenge, and why not.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "ScenarioAssessment")]
pub struct Assessment {
    /// The challenge's id.
    pub name: String,
    /// Whether all conditions are met.
    pub solved: bool,
    /// The goals, then the limits on moves.
    pub conditions: Vec<Condition>,
    /// The verbs that a solution may use.
    pub allowed: Vec<&'static str>,
    /// The last step of the setup.
    pub start_step: usize,
    /// The script's last line before the solution's moves.
    pub start_line: usize,
}

/// A goal or a constraint of a challenge.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "ScenarioCondition")]
pub struct Condition {
    /// Whether the run meets it.
    pub met: bool,
    /// The condition in words, and the run's result if that differs.
    pub text: Text,
}

/// An unfinished request or repair job.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "ScenarioWait")]
pub struct Wait {
    /// The client's name, or `repair`.
    pub client: &'static str,
    /// The reason for the wait.
    pub text: Text,
    /// Script lines that bring it closer to its end.
    pub moves: Vec<String>,
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text.en)?;
        if !self.moves.is_empty() {
            write!(f, " Try “{}”.", self.moves.join("” or “"))?;
        }
        Ok(())
    }
}

/// One event, and the cluster after it.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "ScenarioStep")]
pub struct Step {
    /// The kind of event.
    pub kind: StepKind,
    /// A script line that makes exactly this step.
    pub command: String,
    /// The number of the line that made it; 0 for the first step.
    pub line: usize,
    /// The participant at which it happened.
    pub lane: Option<&'static str>,
    /// The id of the message that was delivered, dropped or replayed.
    pub message: Option<usize>,
    /// The event in one sentence.
    pub text: Text,
    /// The script's narration from this step on.
    pub note: Option<Text>,
    /// The name of the rule that decided it.
    pub rule: Option<&'static str>,
    /// Whether the removed rule would have changed this step.
    pub rule_missed: bool,
    /// Whether it fails an invariant check though no rule is removed, which means a bug in the protocol.
    pub violates_invariant: bool,
    /// Simulated milliseconds since the start.
    pub clock_ms: u64,
    /// The nodes after the step.
    pub nodes: Vec<NodeState>,
    /// Script lines that can follow this step.
    pub choices: Vec<String>,
    /// The requests that are unfinished after the step.
    pub waiting: Vec<Wait>,
}

/// The kind of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
#[expect(missing_docs, reason = "named after the script's instructions")]
pub enum StepKind {
    Start,
    Request,
    Deliver,
    Drop,
    Replay,
    Crash,
    Restart,
    Damage,
    Timeout,
    Wait,
    Repair,
}

/// A node and the contents of its disk.
#[derive(Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "ScenarioNode")]
pub struct NodeState {
    /// `n1`, `n2` or `n3`.
    pub name: &'static str,
    /// Its place in every key's preference list.
    pub role: Role,
    /// False between a crash and a restart.
    pub up: bool,
    /// The highest ballot of a record that it has dropped.
    pub floor: Option<String>,
    /// In key order.
    pub records: Vec<RecordState>,
}

/// A home stores a key, and the spare stands in for a home that does not respond.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
#[expect(missing_docs, reason = "described above")]
pub enum Role {
    Home,
    Spare,
}

/// A node's record of one key.
#[derive(Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "ScenarioRecord")]
pub struct RecordState {
    /// A lock's name begins with `lock:`.
    pub key: String,
    /// A number, a lock's holder, or `tombstone`.
    pub value: Option<String>,
    /// The ballot of the value, such as `5a`.
    pub accepted: Option<String>,
    /// The node rejects ballots below this one.
    pub promised: Option<String>,
    /// The highest fence that the key has seen.
    pub fence: Option<u64>,
    /// The home for which the spare keeps the record.
    pub hint_for: Option<String>,
    /// Whether the record is unreadable.
    pub damaged: bool,
}

/// A request to a node, or its reply.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "ScenarioMessage")]
pub struct Message {
    /// Counted from 1. Scripts write `m1`.
    pub id: usize,
    /// The sender.
    pub from: &'static str,
    /// The receiver.
    pub to: &'static str,
    /// The content, such as `accept x=2 @5a`.
    pub label: String,
    /// The step that sent it.
    pub sent: usize,
    /// The step at which it left the network.
    pub ended: Option<usize>,
    /// Its state at the end of the run.
    pub fate: Fate,
}

/// The state of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
#[expect(missing_docs, reason = "a description would repeat the name")]
pub enum Fate {
    InFlight,
    Delivered,
    Dropped,
    NodeDown,
}

/// A client's request and its response.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "ScenarioOperation")]
pub struct Operation {
    /// The client's name.
    pub client: &'static str,
    /// As in the script, such as `cas x 1 2`.
    pub request: String,
    /// The step of the request.
    pub called: usize,
    /// The step of the response.
    pub returned: Option<usize>,
    /// Such as `ok`, `2`, `none` or `unknown`.
    pub response: Option<String>,
}

/// The result of the linearizability check.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "ScenarioVerdict")]
pub struct Verdict {
    /// `undecided` if no request has a result, or the checker reached its limit.
    pub kind: VerdictKind,
    /// The index of the operation whose response no order explains.
    pub operation: Option<usize>,
    /// The verdict in words.
    pub text: Text,
}

/// Whether a single copy could have given all responses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(inline)]
#[expect(missing_docs, reason = "a description would repeat the name")]
pub enum VerdictKind {
    Linearizable,
    Violation,
    Undecided,
}

/// An error in a script.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "ScenarioLineError")]
pub struct LineError {
    /// Counted from 1.
    pub line: usize,
    /// The fault, in English.
    pub message: String,
}

impl LineError {
    pub(crate) fn new(line: usize, message: impl Into<String>) -> Self {
        Self { line, message: message.into() }
    }
}

impl fmt::Display for LineError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: {}", self.line, self.message)
    }
}

impl std::error::Error for LineError {}
