//! Workflows from the command line.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use api_common::{ErrorBody, NoFields};
use clap::Subcommand;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use service::Shutdown;
use service::auth::ClientArgs;
use service::visible::visible_in_line as visible;
use workflow_api::workflows::{Cancellation, Changed, Decision, Started, StatusResponse, StepProgress, WorkflowList};
use workflow_api::{StepId, WorkflowStatus};

use crate::ports::{self, PortBase};
use crate::{ended, run, screen};

/// How long a response may take.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// Longest document.
const DOCUMENT_MAX_BYTES: usize = 1024 * 1024;
/// How often `watch` polls.
const WATCH_EVERY: Duration = Duration::from_millis(500);
/// How long a service may be unavailable, and the pause between two attempts.
const OUTAGE_MAX: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The exit code after Ctrl-C, as shells have it.
const INTERRUPTED: u8 = 130;

/// Start workflows, watch them, and decide what they ask
///
/// A workflow is a JSON document: docs/workflows.md. Exit codes: 0 done; 1 the workflow watched has failed or was cancelled; 2 an error; 130 Ctrl-C.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Where the API is; by default lb on this machine
    #[arg(long, value_name = "URL", global = true)]
    url: Option<String>,

    /// Where it is looked for.
    #[command(flatten)]
    port_base: PortBase,

    /// The key and certificate for a closed installation.
    #[command(flatten)]
    pub client: ClientArgs,

    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Start the workflow in a file, and watch it
    Start {
        /// A JSON document
        file: PathBuf,
        /// What the workflow is about, as JSON; by default the file's own `input`
        #[arg(long, value_name = "JSON")]
        input: Option<String>,
        /// Print its id and do not watch it
        #[arg(long)]
        detach: bool,
    },
    /// List the newest workflows
    List {
        /// Only those with this status: running, failed, stuck, needs_decision and others
        #[arg(long, value_name = "STATUS")]
        status: Option<String>,
    },
    /// Show the steps of a workflow
    Status {
        /// The workflow
        id: String,
    },
    /// Show each step as it ends, until the workflow has ended
    Watch {
        /// The workflow
        id: String,
    },
    /// Cancel a workflow, and undo what it did
    Cancel {
        /// The workflow
        id: String,
        /// Why
        #[arg(long, value_name = "TEXT")]
        reason: Option<String>,
    },
    /// Run a failed workflow again, or a step that needs a decision
    Retry {
        /// The workflow
        id: String,
        /// The step
        step: Option<String>,
    },
    /// Do without a step that needs a decision
    Skip {
        /// The workflow
        id: String,
        /// The step
        step: String,
    },
    /// Decide what a step asks
    Decide {
        /// The workflow
        id: String,
        /// The step
        step: String,
        /// One of its options, such as approve
        decision: String,
    },
}

/// Runs the tool.
#[must_use]
pub fn main(args: &Args) -> ExitCode {
    ended(run(|shutdown| act(args, shutdown)), 2)
}

/// A workflow document. Its fields stay as they were written, so that long numbers keep their digits.
type Document = BTreeMap<String, Box<RawValue>>;

struct Api {
    url: String,
    client: http_client::Client,
}

/// The service has rejected a request. A retry would not help.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Rejected(String);

impl Api {
    async fn get<T: DeserializeOwned>(&self, path: &str) -> anyhow::Result<T> {
        self.send(self.client.get(format!("{}/api/v1{path}", self.url))).await
    }

    async fn send<T: DeserializeOwned>(&self, request: http_client::Request<'_>) -> anyhow::Result<T> {
        let response = request.send().await;
        let response = response.with_context(|| format!("no workflow service at {} (--url)", self.url))?;
        let status = response.status();
        if status.is_success() {
            let body = response.json().await;
            return body.with_context(|| format!("the response of {} (--url) cannot be read", self.url));
        }
        let body = response.json::<ErrorBody>().await;
        let reason = visible(body.as_ref().map_or("no reason was given", |body| &body.detail));
        if status.is_client_error() {
            return Err(Rejected(format!("{status}: {reason}")).into());
        }
        bail!("{status}: {reason}")
    }

    /// Starts a workflow. The idempotency key ensures that it starts only once, even if a lost response forces a retry.
    async fn start(&self, document: &Document) -> anyhow::Result<Started> {
        let (key, since) = (format!("{:032x}", rand::random::<u128>()), Instant::now());
        loop {
            let request = self.client.post(format!("{}/api/v1/workflows", self.url));
            match self.send(request.header("idempotency-key", &key).json(document)).await {
                Err(error) if may_retry(&error, since) => tokio::time::sleep(RETRY_PAUSE).await,
                response => return response,
            }
        }
    }

    /// Posts to a path below `/workflows/`, and prints the workflow's status.
    async fn change(&self, path: &str, body: &impl Serialize) -> anyhow::Result<u8> {
        let request = self.client.post(format!("{}/api/v1/workflows/{path}", self.url));
        let changed: Changed = self.send(request.json(body)).await?;
        screen::print(&format!("{}\n", changed.status))?;
        Ok(0)
    }

    async fn status(&self, id: &str) -> anyhow::Result<StatusResponse> {
        self.get(&format!("/workflows/{id}/status")).await
    }

    /// Prints each step when it ends. Returns the exit code.
    async fn watch(&self, id: &str, shutdown: &Shutdown) -> anyhow::Result<u8> {
        let (mut printed, mut reached_at) = (Vec::new(), Instant::now());
        loop {
            let response = match self.status(id).await {
                Err(error) if may_retry(&error, reached_at) && shutdown.sleep(RETRY_PAUSE).await => continue,
                response => response?,
            };
            reached_at = Instant::now();
            for (name, step) in steps(&response) {
                let line = line(name, step);
                if (step.started_at.is_some() || !step.warnings.is_empty()) && !printed.contains(&line) {
                    screen::print(&line)?;
                    printed.push(line);
                }
            }
            let workflow = response.workflow;
            if workflow.completed_at.is_some() {
                let reason = workflow.reason.map(|reason| format!(": {}", visible(&reason)));
                screen::print(&format!("{}{}\n", workflow.status, reason.unwrap_or_default()))?;
                return Ok(u8::from(workflow.status != WorkflowStatus::Completed));
            }
            if !shutdown.sleep(WATCH_EVERY).await {
                screen::complain(&format!(
                    "it goes on; `dronedispatch workflow watch {}` shows it again",
                    visible(id)
                ));
                return Ok(INTERRUPTED);
            }
        }
    }
}

/// Limits the retries while a service has been unavailable `since`, as during an upgrade.
fn may_retry(error: &anyhow::Error, since: Instant) -> bool {
    !error.is::<Rejected>() && since.elapsed() < OUTAGE_MAX
}

/// The steps in the order in which they started. Those that have not started come last.
fn steps(response: &StatusResponse) -> Vec<(&StepId, &StepProgress)> {
    let mut steps: Vec<_> = response.steps.iter().collect();
    steps.sort_by_key(|(_, step)| (step.started_at.is_none(), step.started_at));
    steps
}

fn line(name: &str, step: &StepProgress) -> String {
    let reason = step.needs_decision.as_ref().or(step.error.as_ref());
    let reason = reason.map(|reason| format!("  {}", visible(reason)));
    let warnings = step
        .warnings
        .iter()
        .map(|warning| format!("  warning: {}", visible(warning)));
    let notes: String = reason.into_iter().chain(warnings).collect();
    format!("{:<24} {:<12}{notes}\n", visible(name).to_string(), step.status)
}

async fn act(args: &Args, shutdown: Shutdown) -> anyhow::Result<u8> {
    let url = args.port_base.url(args.url.as_deref(), ports::LB)?;
    let api = Api {
        url: url.trim_end_matches('/').to_owned(),
        client: crate::gateway::client(&args.client.credentials()?, RESPONSE_TIMEOUT),
    };
    match &args.action {
        Action::Start { file, input, detach } => {
            let mut document = read(file)?;
            if let Some(input) = input {
                let input = serde_json::from_str(input).context("--input: JSON is expected, such as '{\"n\":5}'")?;
                document.insert("input".to_owned(), input);
            }
            let started = api.start(&document).await?;
            for warning in &started.warnings {
                screen::complain(&format!("warning: {}", visible(warning)));
            }
            let id = visible(&started.workflow_id).to_string();
            screen::print(&format!("{id}\n"))?;
            if *detach {
                Ok(0)
            } else {
                api.watch(&id, &shutdown).await
            }
        }
        Action::List { status } => {
            let query = status
                .as_ref()
                .map(|status| format!("?status={status}"))
                .unwrap_or_default();
            let list: WorkflowList = api.get(&format!("/workflows{query}")).await?;
            for item in list.items {
                let (id, name) = (visible(&item.workflow_id), visible(&item.definition));
                screen::print(&format!("{id}  {:<12}  {}  {name}\n", item.status, item.started_at))?;
            }
            Ok(0)
        }
        Action::Status { id } => {
            let response = api.status(id).await?;
            for (name, step) in steps(&response) {
                screen::print(&line(name, step))?;
            }
            screen::print(&format!("{}\n", response.workflow.status))?;
            Ok(0)
        }
        Action::Watch { id } => api.watch(id, &shutdown).await,
        Action::Cancel { id, reason } => {
            let reason = reason.clone();
            api.change(&format!("{id}/cancel"), &Cancellation { reason }).await
        }
        Action::Retry { id, step: None } => api.change(&format!("{id}/retry"), &NoFields {}).await,
        Action::Retry { id, step: Some(step) } => api.change(&format!("{id}/steps/{step}/retry"), &NoFields {}).await,
        Action::Skip { id, step } => api.change(&format!("{id}/steps/{step}/skip"), &NoFields {}).await,
        Action::Decide { id, step, decision } => {
            let body = Decision {
                decision: decision.clone(),
                data: Default::default(),
            };
            api.change(&format!("{id}/steps/{step}/decide"), &body).await
        }
    }
}

/// Reads a workflow document, in any encoding that editors commonly use.
fn read(file: &std::path::Path) -> anyhow::Result<Document> {
    let bytes = std::fs::read(file).with_context(|| format!("{}", file.display()))?;
    let text = text::decode(&bytes, DOCUMENT_MAX_BYTES)?;
    let json: &RawValue =
        serde_json::from_str(&text).with_context(|| format!("{}: a workflow is JSON", file.display()))?;
    let Ok(document) = serde_json::from_str(json.get()) else {
        bail!("{}: a workflow is a JSON object with id and steps", file.display());
    };
    Ok(document)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_document_is_sent_with_the_digits_of_its_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = r#"{"id":"a","input":{"n":12345678901234567890123,"price":1.10}}"#;
        std::fs::write(file.path(), text).unwrap();
        assert_eq!(serde_json::to_string(&super::read(file.path()).unwrap()).unwrap(), text);
    }
}
