//! The syntax of a workflow document.
//!
//! The server does not deserialize documents into these types, because it warns of mistakes that serde would reject or ignore. Its
//! parser takes the names of the fields, the keywords and the limits from here. The first keyword of an enum is its default.

use std::collections::BTreeMap;

use api_common::checks::NAME_MAX;
use api_common::named_enum;
use expr::Json;
use schemars::JsonSchema;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::ids::{DefinitionId, LINE_PATTERN, NAME_PATTERN, ServiceName, StepId};
use crate::inputs::Input;
use crate::status::DefinitionStatus;

/// Most steps of a workflow.
pub const STEPS_MAX: usize = 200;
/// Most items of a `for_each`.
pub const ITEMS_MAX: usize = 10_000;
/// Items that run at the same time: the default and the most.
pub const PARALLEL_DEFAULT: usize = 10;
pub const PARALLEL_MAX: usize = 100;
/// Longest description, version and step id, in characters.
pub const DESCRIPTION_MAX: usize = 2_048;
pub const VERSION_MAX: usize = 50;
pub const STEP_ID_MAX: usize = 100;
/// Attempts of a call: the default and the most.
pub const ATTEMPTS_DEFAULT: u32 = 3;
pub const ATTEMPTS_MAX: u32 = 100;
/// Most headers of a call.
pub const HEADERS_MAX: usize = 32;
/// Longest cron pattern, in characters.
pub const CRON_MAX: usize = 256;
/// Most options of a human task, and the most characters of one.
pub const OPTIONS_MAX: usize = 20;
pub const OPTION_MAX: usize = 100;
/// Longest question of a human task once it is filled in, in characters.
pub const QUESTION_MAX: usize = 2_000;

/// The names of the fields of a struct, in the order of their declaration.
#[must_use]
pub fn field_names<T: DeserializeOwned>() -> &'static [&'static str] {
    api_common::field_names::<T>().unwrap_or_default()
}

/// A workflow document; docs/workflows/workflows.md explains it. Besides this form, the server accepts the document inside
/// `{"workflow": …}`, and `name` in place of `id`.
#[derive(Debug, Deserialize, JsonSchema)]
#[schemars(rename = "Definition")]
#[schemars(extend("examples" = [{"id": "hello", "steps": [{"id": "look", "service": "gateway", "action": "GET stats"}]}]))]
pub struct Document {
    /// Tells an editor where the JSON Schema is. The server ignores it.
    #[serde(rename = "$schema")]
    pub schema: Option<String>,
    /// The name of the workflow.
    #[schemars(required, length(max = NAME_MAX), pattern(NAME_PATTERN), example = &"two-legs")]
    pub id: Option<DefinitionId>,
    #[schemars(skip)]
    pub name: Option<DefinitionId>,
    /// By default 1.
    pub version: Option<Version>,
    /// The status with which it is stored; by default `active`. Any other version starts only when it is named.
    pub status: Option<DefinitionStatus>,
    /// What the workflow does, for readers of the document.
    #[schemars(length(max = DESCRIPTION_MAX))]
    pub description: Option<String>,
    /// The workflow fails after running for this long.
    #[schemars(example = &"30d")]
    pub timeout: Option<TimeSpan>,
    /// The inputs by name. Expressions can then read only these, and each start is checked against them.
    pub inputs: Option<BTreeMap<String, Input>>,
    /// The event that starts a stored definition, and becomes its input.
    pub trigger: Option<Trigger>,
    /// What a run is about, such as `${input.order}`. Runs can be listed by it.
    pub business_key: Option<TextOrNumber>,
    /// The person whose data a run holds, such as `${input.customer}`. That data can be exported and erased.
    pub data_subject: Option<TextOrNumber>,
    /// Starts a stored definition at recurring times.
    pub schedule: Option<Schedule>,
    /// Steps without dependencies start at once, in parallel.
    #[schemars(length(min = 1, max = STEPS_MAX))]
    pub steps: Vec<Step>,
    /// The workflow's result, with `${…}` filled in once all steps have ended.
    #[serde(default)]
    pub output: Json,
    /// Only in a request that starts the document.
    #[serde(default)]
    pub input: Json,
    /// Only in a request: check it, but store and start nothing.
    pub dry_run: Option<bool>,
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(untagged)]
#[schemars(inline)]
pub enum Version {
    Text(#[schemars(length(min = 1, max = VERSION_MAX), pattern(LINE_PATTERN))] String),
    Number(f64),
}

/// A text such as `250ms`, `300s`, `1h30m`, `30d` or `PT5M`, or a number of seconds. At most 366 days.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum TimeSpan {
    Text(String),
    Seconds(f64),
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(untagged)]
#[schemars(inline)]
pub enum TextOrNumber {
    Text(String),
    Number(f64),
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(untagged)]
#[schemars(inline)]
pub enum HeaderValue {
    Text(String),
    Number(f64),
    Boolean(bool),
}

/// The times at which a stored definition starts. A workflow reads its time as `workflow.scheduled_at`.
#[derive(Debug, Deserialize, JsonSchema)]
pub struct Schedule {
    /// Minute, hour, day, month and weekday, or a name such as `@daily`. With six fields, the first is the second.
    #[schemars(length(max = CRON_MAX), example = &"0 6 * * 1-5")]
    pub cron: String,
    /// A name in the IANA database; by default `UTC`.
    #[schemars(example = &"Europe/Rome")]
    pub timezone: Option<String>,
    /// The input of each workflow.
    #[serde(default)]
    pub input: Json,
    /// Which ticks still start after the service was down; by default `latest`.
    pub missed: Option<MissedTicks>,
    /// Whether a tick starts while the previous tick's workflow is open; by default `allow`.
    pub overlap: Option<Overlap>,
    /// With `false`, the schedule starts nothing; by default `true`. A value of another type is ignored with a warning.
    pub enabled: Option<Json>,
}

named_enum! {
    /// Which ticks start although they are more than a minute late.
    pub enum MissedTicks {
        /// The latest, unless a newer one is on time.
        Latest = "latest",
        /// The latest 100.
        All = "all",
        /// None.
        Skip = "skip",
    }
}

named_enum! {
    /// What a tick does while the previous tick's workflow is open.
    pub enum Overlap {
        Allow = "allow",
        Skip = "skip",
    }
}

/// The event that starts a stored definition, and becomes its input.
#[derive(Debug, Deserialize, JsonSchema)]
pub struct Trigger {
    /// The exact name of the event.
    pub event: String,
    /// An expression. If it is false, nothing starts.
    pub condition: Option<String>,
}

/// A step has the fields of its `type`. Those of other types are rejected or named in `warnings`.
#[derive(Debug, Deserialize, JsonSchema)]
pub struct Step {
    #[serde(flatten)]
    pub common: CommonFields,
    #[serde(flatten)]
    pub service_call: CallFields,
    #[serde(flatten)]
    pub wait: WaitFields,
    #[serde(flatten)]
    pub event_wait: EventFields,
    #[serde(flatten)]
    pub human_task: HumanTaskFields,
    #[serde(flatten)]
    pub workflow: WorkflowFields,
    #[serde(flatten)]
    pub for_each: ForEachFields,
}

#[derive(Debug, Deserialize, JsonSchema)]
pub struct CommonFields {
    /// Letters, digits and `_`. Expressions read the step as `steps.ID`.
    #[schemars(length(max = STEP_ID_MAX), pattern("^[A-Za-z0-9_]+$"))]
    pub id: StepId,
    /// What the step does; by default `service_call`.
    pub r#type: Option<StepType>,
    /// The step starts when all of these have ended and at least one has completed.
    pub depends_on: Option<Vec<StepId>>,
    /// With `any`, the step starts as soon as one of its dependencies has completed.
    pub join: Option<Join>,
    /// An expression. If it is false, the step is skipped.
    pub condition: Option<String>,
    /// Whether the steps that depend on it still run if its `condition` is false. For failures, see `on_failure`.
    pub optional: Option<bool>,
    /// With `continue`, the workflow goes on as if the step had completed.
    pub on_failure: Option<OnFailure>,
}

#[derive(Debug, Deserialize, JsonSchema)]
pub struct CallFields {
    /// The name of a registered service.
    #[schemars(length(max = NAME_MAX), pattern(NAME_PATTERN), example = &"gateway")]
    pub service: Option<ServiceName>,
    /// A method, by default `POST`, and a path below the service's URL.
    #[schemars(example = &"POST deliveries")]
    pub action: Option<String>,
    /// The body; for `GET` the query.
    #[serde(default)]
    pub parameters: Json,
    /// The values may contain `${…}`. An empty one is not sent.
    pub headers: Option<BTreeMap<String, HeaderValue>>,
    pub timeout: Option<TimeSpan>,
    /// How a failed call is repeated.
    pub retry: Option<Retry>,
    /// Whether the service may respond with 202 and report the result later.
    pub callback: Option<bool>,
    /// An expression. The call is a poll that is repeated until it is true.
    pub until: Option<String>,
    /// The interval between polls.
    pub every: Option<TimeSpan>,
    /// How long to poll.
    pub within: Option<TimeSpan>,
    pub expect: Option<String>,
    /// The call that undoes the step if the workflow fails or is cancelled.
    pub compensate: Option<Compensate>,
}

#[derive(Debug, Deserialize, JsonSchema)]
pub struct WaitFields {
    /// How long a `wait` lasts. It may contain `${…}`.
    pub r#for: Option<TimeSpan>,
    /// When a `wait` ends, in RFC 3339.
    pub at: Option<String>,
}

#[derive(Debug, Deserialize, JsonSchema)]
pub struct EventFields {
    /// The name of the event that an `event_wait` waits for.
    pub event: Option<TextOrNumber>,
    /// The key that the event must have. Without it, any key matches.
    pub key: Option<TextOrNumber>,
    pub timeout: Option<TimeSpan>,
    pub expect: Option<String>,
}

#[derive(Debug, Deserialize, JsonSchema)]
pub struct HumanTaskFields {
    /// What the person is asked, such as `Fly ${input.weight} kg?`. It is filled in when the step starts.
    pub question: Option<String>,
    /// Who may decide a `human_task`; by default `operator`.
    pub role: Option<Role>,
    /// The choices of a `human_task`. Any but the first fails the step.
    #[schemars(length(min = 1, max = OPTIONS_MAX), inner(length(min = 1, max = OPTION_MAX)))]
    pub options: Option<Vec<String>>,
    /// Of one attempt of a call, or of the wait for an event or a decision.
    pub timeout: Option<TimeSpan>,
    /// An expression. If it is false for the result, the step fails.
    pub expect: Option<String>,
}

#[derive(Debug, Deserialize, JsonSchema)]
pub struct WorkflowFields {
    /// The stored definition that a step of type `workflow` runs as its child.
    #[schemars(length(max = NAME_MAX), pattern(NAME_PATTERN))]
    pub workflow: Option<DefinitionId>,
    /// The child's version; by default the newest active one.
    pub version: Option<Version>,
    /// The child's input.
    #[serde(default)]
    pub input: Json,
    /// Of one attempt of a call, of the wait for an event or a decision, of a child workflow, or of an item with `steps`.
    pub timeout: Option<TimeSpan>,
    /// An expression. If it is false for the result, the step fails.
    pub expect: Option<String>,
}

/// The fields that repeat a step of any type.
#[derive(Debug, Deserialize, JsonSchema)]
pub struct ForEachFields {
    /// Runs the step, or its `steps`, once for each item. Their expressions can read `item` and `index`.
    pub for_each: Option<List>,
    /// How many items run at the same time.
    #[schemars(range(min = 1, max = PARALLEL_MAX), extend("default" = PARALLEL_DEFAULT))]
    pub max_parallel: Option<usize>,
    /// The steps that each item runs.
    #[schemars(length(min = 1, max = STEPS_MAX))]
    pub steps: Option<Vec<Step>>,
    /// The result of each item. By default it is the step's result, or an object with those of `steps`.
    #[serde(default)]
    pub output: Json,
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(untagged)]
#[schemars(inline)]
pub enum List {
    Expression(#[schemars(pattern(r"^\$\{"), example = &"${input.parcels}")] String),
    Items(#[schemars(length(max = ITEMS_MAX))] Vec<Json>),
}

#[derive(Debug, Deserialize, JsonSchema)]
pub struct Retry {
    /// The most attempts, including the first.
    #[schemars(range(min = 1, max = ATTEMPTS_MAX), extend("default" = ATTEMPTS_DEFAULT))]
    pub max_attempts: Option<u32>,
    /// Whether the pause between attempts doubles (`exponential`) or stays the same (`fixed`).
    pub backoff: Option<Backoff>,
    /// The first pause of `backoff`. By default 1s.
    pub delay: Option<TimeSpan>,
    /// The longest pause of an exponential `backoff`. By default 30s, or `delay` if that is longer.
    pub max_delay: Option<TimeSpan>,
    /// The pause before each retry, in place of `backoff`. The last one repeats. Without `max_attempts`, there is one retry for each.
    #[schemars(length(min = 1, max = ATTEMPTS_MAX - 1))]
    pub delays: Option<Vec<TimeSpan>>,
}

/// The call that undoes a step.
#[derive(Debug, Deserialize, JsonSchema)]
pub struct Compensate {
    /// By default the step's own.
    #[schemars(length(max = NAME_MAX), pattern(NAME_PATTERN))]
    pub service: Option<ServiceName>,
    /// A method, by default `POST`, and a path. Its expressions have the step's own `result`.
    pub action: String,
    /// The body; for `GET` the query.
    #[serde(default)]
    pub parameters: Json,
    /// Those of the step are not sent.
    pub headers: Option<BTreeMap<String, HeaderValue>>,
    /// An expression. If it is false, there is nothing to undo.
    pub condition: Option<String>,
}

named_enum! {
    pub enum StepType {
        ServiceCall = "service_call",
        Wait = "wait",
        EventWait = "event_wait",
        HumanTask = "human_task",
        Workflow = "workflow",
    }
}

impl StepType {
    /// The names of its fields, beside the [`CommonFields`].
    #[must_use]
    pub fn fields(self) -> &'static [&'static str] {
        match self {
            Self::ServiceCall => field_names::<CallFields>(),
            Self::Wait => field_names::<WaitFields>(),
            Self::EventWait => field_names::<EventFields>(),
            Self::HumanTask => field_names::<HumanTaskFields>(),
            Self::Workflow => field_names::<WorkflowFields>(),
        }
    }
}

named_enum! {
    /// With `any`, a step starts as soon as one of its dependencies has completed.
    pub enum Join {
        All = "all",
        Any = "any",
    }
}

named_enum! {
    /// With `continue`, the workflow goes on as if the step had completed.
    pub enum OnFailure {
        Fail = "fail",
        Continue = "continue",
    }
}

named_enum! {
    pub enum Backoff {
        Exponential = "exponential",
        Fixed = "fixed",
    }
}

named_enum! {
    /// Who may decide a `human_task`.
    pub enum Role {
        Operator = "operator",
        Customer = "customer",
        Admin = "admin",
    }
}
