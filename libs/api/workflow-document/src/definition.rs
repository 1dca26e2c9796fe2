//! Workflow documents in their parsed and checked form.

use std::sync::Arc;
use std::time::Duration;

use api_common::Finding;
use clock::Timestamp;
use error::Result;
use expr::{Condition, Json, Template};
use workflow_api::document::{MissedTicks, Overlap, Role};
use workflow_api::{DefinitionId, DefinitionStatus, ServiceName, StepId};

use crate::inputs::{Inputs, Prepared};
use crate::wording::{finding, rejection};

/// The first and the longest pause between attempts, unless a document has its own.
pub const DELAY_DEFAULT: Duration = Duration::from_secs(1);
pub const MAX_DELAY_DEFAULT: Duration = Duration::from_secs(30);

/// A workflow.
#[derive(Debug)]
pub struct Definition {
    pub id: DefinitionId,
    pub version: String,
    /// The status with which it is to be stored, if it names one.
    pub status: Option<DefinitionStatus>,
    /// The workflow fails after running for this long.
    pub timeout: Duration,
    pub inputs: Inputs,
    pub references: Vec<Reference>,
    pub steps: Vec<Step>,
    /// The indexes of all steps, each after those that it depends on.
    pub sorted: Vec<usize>,
    pub trigger: Option<Trigger>,
    /// `None` also if it is switched off.
    pub schedule: Option<Box<Schedule>>,
    /// The templates of the keys by which a run is found. They read only `input`.
    pub business_key: Option<Template>,
    pub data_subject: Option<Template>,
    /// The workflow's result.
    pub output: Option<Template>,
    /// Set if this is what each item of a `for_each` runs.
    pub item: Option<Item>,
    /// Probable mistakes in the document.
    pub warnings: Vec<String>,
}

/// Where a document comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// A request to store it as a definition.
    Definition,
    /// A request to run it once.
    Inline,
    /// A check. The document may be meant for either.
    Check,
    /// The database. It was accepted once, so it loads whatever is wrong with it.
    Stored,
}

/// A field that names something that only the server knows.
#[derive(Debug, Clone)]
pub struct Reference {
    pub referent: Referent,
    pub field: String,
    pub step: Option<String>,
}

impl Reference {
    /// A warning about what the field names.
    #[must_use]
    pub fn finding(&self, issue: &str) -> Finding {
        let step = self.step.as_ref().map(|step| format!(" (step {step:?})"));
        Finding {
            step: self.step.clone(),
            ..finding(&self.field, format!("{}: {issue}{}", self.field, step.unwrap_or_default()))
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Referent {
    Service(ServiceName),
    /// A version of a stored definition, or its newest active one.
    Workflow(DefinitionId, Option<String>),
}

/// The event that starts a workflow, which becomes its input.
#[derive(Debug)]
pub struct Trigger {
    pub event: String,
    pub condition: Option<Condition>,
}

/// The times at which a workflow starts. Each of them is a *tick*.
#[derive(Debug)]
pub struct Schedule {
    pub times: schedule::Schedule,
    pub timezone: String,
    pub input: Json,
    pub missed: MissedTicks,
    pub overlap: Overlap,
}

/// A step.
#[derive(Debug)]
pub struct Step {
    pub id: StepId,
    /// The indexes of the steps that it depends on.
    pub depends_on: Vec<usize>,
    /// Whether the step starts after its first dependency completes, and does not wait for all.
    pub joins_any: bool,
    pub condition: Option<Condition>,
    pub kind: Kind,
    /// The step fails if this does not hold for its result.
    pub expect: Option<Condition>,
    /// Whether the workflow continues if this step fails.
    pub may_fail: bool,
    /// Whether the steps that depend on it still run if its condition is false.
    pub is_optional: bool,
}

/// What a step does.
#[derive(Debug)]
pub enum Kind {
    Call(Box<CallStep>),
    /// Waits for a time.
    Wait(Time),
    /// Waits for an event with this name and key.
    Event {
        name: Template,
        key: Option<Template>,
        timeout: Duration,
    },
    /// Waits for a person. Any option but the first one means that the step fails.
    HumanTask {
        question: Option<Template>,
        role: Role,
        options: Vec<String>,
        timeout: Duration,
    },
    ForEach(Box<ForEach>),
    Workflow(Box<ChildWorkflow>),
}

/// Runs a workflow for each item of a list.
#[derive(Debug)]
pub struct ForEach {
    pub list: Template,
    pub max_parallel: usize,
    /// What each item runs. It has the id and version of the whole document.
    pub body: Arc<Definition>,
}

/// How the workflow of an item differs from others.
#[derive(Debug)]
pub struct Item {
    /// If it does not hold, the item runs no step and has no result.
    pub condition: Option<Condition>,
    /// Whether it is a repeated step, whose result is the item's.
    pub is_one_step: bool,
}

/// Runs a stored definition.
#[derive(Debug)]
pub struct ChildWorkflow {
    pub id: DefinitionId,
    /// By default the newest active one.
    pub version: Option<String>,
    pub input: Template,
    /// The child fails after this long, or after the timeout of its document.
    pub timeout: Option<Duration>,
}

#[derive(Debug)]
pub enum Time {
    After(Duration),
    /// Seconds, or the text of a duration.
    AfterComputed(Template),
    /// RFC 3339
    At {
        at: Template,
        /// The time, if `at` has no placeholder.
        fixed: Option<Timestamp>,
    },
}

/// A call, and how its response is handled.
#[derive(Debug)]
pub struct CallStep {
    pub call: Call,
    pub until: Option<Until>,
    pub compensate: Option<Compensation>,
}

/// How to call a service.
#[derive(Debug)]
pub struct Call {
    pub service: ServiceName,
    pub method: String,
    pub path: Template,
    pub parameters: Option<Template>,
    pub headers: Vec<(String, Template)>,
    /// The timeout of one attempt.
    pub timeout: Duration,
    pub retry: RetryPolicy,
    /// Whether the service may answer 202 and report the result later by callback.
    pub calls_back: bool,
}

/// How a call is retried.
#[derive(Debug)]
pub struct RetryPolicy {
    pub attempts: u32,
    /// Whether retries use a fixed pause instead of exponential backoff.
    pub has_fixed_pause: bool,
    /// The document's own pauses, if it has any. The last one repeats.
    pub delays: Vec<Duration>,
}

/// Polling: the call is repeated until the condition holds.
#[derive(Debug)]
pub struct Until {
    pub condition: Condition,
    pub every: Duration,
    pub within: Duration,
}

/// How a step is undone.
#[derive(Debug)]
pub struct Compensation {
    pub call: Call,
    /// If it does not hold, there is nothing to undo.
    pub condition: Option<Condition>,
}

impl Kind {
    /// Whether the step only waits: for a time, an event, a person, a polled condition or its children.
    pub fn is_wait(&self) -> bool {
        !matches!(self, Self::Call(work) if work.until.is_none())
    }

    /// The call that undoes the step's effect.
    pub fn compensation(&self) -> Option<&Compensation> {
        match self {
            Self::Call(work) => work.compensate.as_ref(),
            _ => None,
        }
    }
}

impl Definition {
    /// Warnings about the fixed times that a workflow cannot wait for if it starts at `now`.
    pub fn time_warnings(&self, now: Timestamp) -> impl Iterator<Item = Finding> {
        let is_over = self.schedule.as_ref().is_some_and(|schedule| schedule.times.next(now).is_none());
        let over = is_over.then(|| finding("schedule.cron", "schedule.cron has no time in the future".to_owned()));
        let waits = self.steps.iter().enumerate().filter_map(move |(number, step)| {
            let Kind::Wait(Time::At { fixed: Some(at), .. }) = &step.kind else {
                return None;
            };
            let issue = if *at < now {
                "is in the past, so the step does not wait".to_owned()
            } else if at.since(now) > self.timeout {
                let sec = self.timeout.as_millis() as f64 / 1e3;
                format!("is beyond the timeout of the whole workflow, which fails after {sec} s")
            } else {
                return None;
            };
            let field = format!("steps[{number}].at");
            Some(Finding {
                step: Some(step.id.to_string()),
                ..finding(&field, format!("{field} {issue} (step {:?})", step.id))
            })
        });
        waits.chain(over)
    }

    /// The index of the step with this id.
    pub fn step(&self, id: &str) -> Option<usize> {
        self.steps.iter().position(|step| step.id.as_str() == id)
    }

    /// Checks the input of a start, and fills in the defaults. Requests, triggers, schedules and parents all call it.
    ///
    /// # Errors
    /// The input does not match the declared `inputs`. The message names all mistakes.
    pub fn prepare_input(&self, input: Json) -> Result<Prepared> {
        let checked = self.inputs.check(input);
        if let Some(field) = checked.errors.first().map(|first| first.field.clone()) {
            let messages: Vec<&str> = checked.errors.iter().map(|error| error.message.as_str()).collect();
            return Err(rejection(&field, &messages.join(". "), checked.errors));
        }
        Ok(Prepared {
            input: checked.input,
            warnings: checked.warnings.into_iter().map(|warning| warning.message).collect(),
        })
    }
}
