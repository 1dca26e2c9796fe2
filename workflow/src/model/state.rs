//! The state of a workflow. It is stored as JSON, so the names and the order of its fields are fixed.

use std::cell::OnceCell;
use std::mem::replace;
use std::ops::Not;

use api_common::chain::Chain;
use clock::Timestamp;
use expr::{Json, Values};
use serde::{Deserialize, Serialize};
use workflow_api::{StepStatus, WorkflowId, WorkflowStatus};
use workflow_document::definition::{Definition, Kind};

use super::children::messages::ParentLink;
use super::children::scope::{OuterScope, workflow_values};
use super::key_prefix::KeyPrefix;
use super::keys::Keys;
use super::possible_effects::PossibleEffects;
use super::step_state::is_zero;
pub(crate) use super::step_state::{StepState, WARNINGS_MAX};
use super::steps::Steps;

/// The state of one workflow. Each transition stores all fields but `input` and `steps` again, so they have to be small.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct State {
    pub(crate) id: WorkflowId,
    pub(crate) status: WorkflowStatus,
    /// Whether the end of another workflow triggered this one. If so, its own end triggers none, which prevents endless chains.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) follows: bool,
    /// The workflows that led to this one, and itself. Calls and notifications carry it.
    #[serde(default, skip_serializing_if = "Chain::is_empty")]
    pub(crate) chain: Chain,
    #[serde(default, skip_serializing_if = "Keys::is_empty")]
    pub(crate) keys: Keys,
    /// The prefix that replaces its id in its idempotency keys. `None` if a request or an earlier release has started it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) derived_prefix: Option<KeyPrefix>,
    /// How often it was retried after its end.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) restarts: u32,
    /// Its share in the stored count of its tree's data.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) counted_bytes: i64,
    /// It fails because its tree has reached a limit.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub(crate) is_over_limit: bool,
    /// Its timeout or an ancestor's has passed at this time, and is about to be applied.
    #[serde(skip)]
    pub(crate) overdue_since: Option<Timestamp>,
    /// One of its time limits has passed, and cannot be applied yet. A decision must not overtake it.
    #[serde(skip)]
    pub(crate) is_behind: bool,
    /// When the present event was due, if it is applied late. The timers that it starts count from then.
    #[serde(skip)]
    pub(crate) due_at: Option<Timestamp>,
    /// The final status once compensation has finished.
    pub(crate) ends_as: Option<WorkflowStatus>,
    /// Why it failed or was cancelled.
    pub(crate) reason: Option<String>,
    #[serde(default, skip_serializing_if = "PossibleEffects::is_empty")]
    pub(crate) possible_effects: PossibleEffects,
    input: Input,
    /// The step that started it, if it is an item or a child workflow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) parent: Option<Box<ParentLink>>,
    #[serde(skip)]
    pub(crate) outer: OuterScope,
    /// Its result, while it is completed.
    #[serde(default, skip_serializing_if = "Json::is_null")]
    pub(crate) output: Json,
    /// When the event that triggered the workflow arrived.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "clock::millis::option")]
    pub(crate) triggered_at: Option<Timestamp>,
    /// The tick of the schedule that started the workflow.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "clock::millis::option")]
    pub(crate) scheduled_at: Option<Timestamp>,
    #[serde(with = "clock::millis")]
    pub(crate) started_at: Timestamp,
    #[serde(default, with = "clock::millis::option")]
    pub(crate) ended_at: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "<[StepState]>::is_empty")]
    pub(crate) steps: Steps,
}

/// The fields of a [`State`] that can be large.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct Body {
    input: Input,
    pub(crate) steps: Steps,
}

impl Body {
    pub(crate) fn input(&self) -> &Json {
        &self.input.json
    }
}

/// A workflow's input. It never changes, so it is converted for expressions only once.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(transparent)]
struct Input {
    json: Json,
    #[serde(skip)]
    values: OnceCell<Values>,
}

impl Input {
    fn values(&self) -> Values {
        self.values.get_or_init(|| Values::from_json(&self.json)).clone()
    }
}

impl PartialEq for Input {
    fn eq(&self, other: &Self) -> bool {
        self.json == other.json
    }
}

impl State {
    /// A workflow that has not begun.
    pub(crate) fn new(id: WorkflowId, definition: &Definition, input: Json) -> Self {
        Self {
            id,
            status: WorkflowStatus::Pending,
            follows: false,
            chain: Chain::default(),
            keys: Keys::default(),
            derived_prefix: None,
            restarts: 0,
            counted_bytes: 0,
            is_over_limit: false,
            overdue_since: None,
            is_behind: false,
            due_at: None,
            ends_as: None,
            reason: None,
            possible_effects: PossibleEffects::default(),
            input: Input { json: input, values: OnceCell::new() },
            parent: None,
            outer: OuterScope::default(),
            output: Json::Null,
            triggered_at: None,
            scheduled_at: None,
            started_at: Timestamp::EPOCH,
            ended_at: None,
            steps: definition.steps.iter().map(|_| StepState { run: 1, ..StepState::default() }).collect(),
        }
    }

    pub(crate) fn input(&self) -> &Json {
        &self.input.json
    }

    pub(crate) fn key_prefix(&self) -> KeyPrefix {
        self.derived_prefix.clone().unwrap_or_else(|| (&self.id).into())
    }

    /// The ancestor that has no parent, or else itself.
    pub(crate) fn root(&self) -> &WorkflowId {
        self.parent.as_ref().map_or(&self.id, |parent| &parent.root)
    }

    /// Fills in the missing keys from the document's templates, and returns warnings.
    pub(crate) fn fill_keys(&mut self, definition: &Definition) -> Vec<String> {
        self.keys.fill(definition, &self.input.json)
    }

    /// Like [`Self::fill_keys`], if the present keys come from a parent or an event: those of the workflow's own document win.
    pub(crate) fn override_keys(&mut self, definition: &Definition) -> Vec<String> {
        let inherited = std::mem::take(&mut self.keys);
        let warnings = self.fill_keys(definition);
        self.keys.inherit(inherited);
        warnings
    }

    /// Exchanges the input and the steps, for the store, which keeps large ones apart.
    pub(crate) fn replace_body(&mut self, body: Body) -> Body {
        Body { input: replace(&mut self.input, body.input), steps: replace(&mut self.steps, body.steps) }
    }

    /// The values that expressions can read.
    pub(crate) fn values(&self, definition: &Definition) -> Values {
        let steps = self.steps.values(definition);
        self.outer.with_steps(&steps).unwrap_or_else(|| {
            Values::object([
                ("input", self.input.values()),
                ("steps", steps),
                ("workflow", workflow_values(&self.id, self.scheduled_at)),
            ])
        })
    }

    /// Whether it is an item of a `for_each`. That is a part of its parent: its end is no event, and is not counted.
    pub(crate) fn is_item(&self) -> bool {
        self.parent.as_ref().is_some_and(|parent| parent.index.is_some())
    }

    /// The time from which events count for a step: the beginning of the workflow, unless a retry has set another.
    pub(crate) fn events_since(&self, definition: &Definition, step: usize) -> Timestamp {
        self.steps[step].events_since.unwrap_or_else(|| {
            let first = self.steps.summary(definition).started.first();
            let starts = [first.and_then(|first| self.steps[first].started_at), self.triggered_at];
            starts.into_iter().flatten().fold(self.started_at, Timestamp::min)
        })
    }

    /// The time of the oldest event that a step may still need.
    pub(crate) fn needs_events_since(&self, definition: &Definition) -> Option<Timestamp> {
        let will_read = |&number: &usize| match &definition.steps[number].kind {
            // A step that waits already is handed its event on arrival.
            Kind::Event { .. } => self.steps[number].status == StepStatus::Pending,
            kind => reads_events(kind) && !self.steps[number].status.has_ended(),
        };
        let steps = (0..self.steps.len()).filter(will_read);
        steps.map(|step| self.events_since(definition, step)).min().filter(|_| !self.status.has_ended())
    }

    /// Whether a person has to decide something.
    pub(crate) fn needs_decision(&self, definition: &Definition) -> bool {
        !self.steps.summary(definition).deciding.is_empty()
    }

    pub(crate) fn ended_steps(&self) -> usize {
        self.steps.iter().filter(|step| step.status.has_ended()).count()
    }

    /// Whether a running step waits by design, or for its children.
    pub(crate) fn has_waiting_step(&self, definition: &Definition) -> bool {
        let summary = self.steps.summary(definition);
        summary.running.len() > summary.working.len()
    }

    /// Whether all running steps wait by design: for a time, an event, a person or a polled condition.
    pub(crate) fn is_waiting(&self, definition: &Definition) -> bool {
        let summary = self.steps.summary(definition);
        !summary.running.is_empty() && summary.working.is_empty()
    }
}

fn reads_events(kind: &Kind) -> bool {
    match kind {
        Kind::Event { .. } | Kind::Workflow(_) => true,
        Kind::ForEach(each) => each.body.steps.iter().any(|step| reads_events(&step.kind)),
        Kind::Call(_) | Kind::Wait(_) | Kind::HumanTask { .. } => false,
    }
}
