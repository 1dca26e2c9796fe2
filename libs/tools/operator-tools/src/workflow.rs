//! Workflows from the command line.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use clap::Subcommand;
use http_client::Method;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use service::Shutdown;
use service::auth::ClientArgs;
use service::visible::visible_in_line as visible;

use crate::ports::{self, PortBase};
use crate::{ended, run, screen};

/// How long an answer may take.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);
/// Longest document.
const DOCUMENT_MAX_BYTES: usize = 1024 * 1024;
/// How often `watch` polls.
const WATCH_EVERY: Duration = Duration::from_millis(500);
/// How long a service may be unavailable, and the pause between two tries.
const PATIENCE: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_secs(1);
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

/// The service has refused a request. Another try would not help.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Refused(String);

impl Api {
    async fn call(&self, method: Method, path: &str, body: Option<&Value>) -> anyhow::Result<Value> {
        let request = self.client.request(method, format!("{}/api/v1{path}", self.url));
        self.send(body.into_iter().fold(request, http_client::Request::json))
            .await
    }

    async fn send(&self, request: http_client::Request<'_>) -> anyhow::Result<Value> {
        let answer = request.send().await;
        let answer = answer.with_context(|| format!("no workflow service at {} (--url)", self.url))?;
        let status = answer.status();
        let body: Value = answer.json().await.unwrap_or_default();
        let reason = visible(body["detail"].as_str().unwrap_or("no reason was given"));
        if status.is_client_error() {
            return Err(Refused(format!("{status}: {reason}")).into());
        }
        if !status.is_success() {
            bail!("{status}: {reason}");
        }
        Ok(body)
    }

    /// Starts a workflow. The idempotency key ensures that it starts only once, even if a lost answer forces a retry.
    async fn start(&self, document: &Document) -> anyhow::Result<Value> {
        let (key, url) = (
            format!("{:032x}", rand::random::<u128>()),
            format!("{}/api/v1/workflows", self.url),
        );
        let patience = Patience::begin();
        loop {
            let request = self.client.post(&url).header("idempotency-key", &key).json(document);
            match self.send(request).await {
                Err(error) if patience.allows(&error) => tokio::time::sleep(PAUSE).await,
                answer => return answer,
            }
        }
    }

    async fn post(&self, path: &str, body: Value) -> anyhow::Result<u8> {
        let answer = self.call(Method::POST, path, Some(&body)).await?;
        screen::print(&format!("{}\n", shown(&answer["status"])))?;
        Ok(0)
    }

    /// Prints each step when it ends. Returns the exit code.
    async fn watch(&self, id: &str, shutdown: &Shutdown) -> anyhow::Result<u8> {
        let (mut printed, mut patience) = (Vec::new(), Patience::begin());
        loop {
            let status = match self.call(Method::GET, &format!("/workflows/{id}/status"), None).await {
                Err(error) if patience.allows(&error) && shutdown.sleep(PAUSE).await => continue,
                status => status?,
            };
            patience = Patience::begin();
            for (name, step) in steps(&status) {
                let line = line(name, step);
                let is_news = step["started_at"].is_string() || step["warnings"].is_array();
                if is_news && !printed.contains(&line) {
                    screen::print(&line)?;
                    printed.push(line);
                }
            }
            if status["completed_at"].is_string() {
                let reason = status["reason"].as_str().map(|reason| format!(": {}", visible(reason)));
                screen::print(&format!("{}{}\n", shown(&status["status"]), reason.unwrap_or_default()))?;
                return Ok(u8::from(status["status"] != "completed"));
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

/// Limits the retries while a service is unavailable, as during an upgrade.
struct Patience(Instant);

impl Patience {
    fn begin() -> Self {
        Self(Instant::now())
    }

    fn allows(&self, error: &anyhow::Error) -> bool {
        !error.is::<Refused>() && self.0.elapsed() < PATIENCE
    }
}

/// The steps in the order in which they began.
fn steps(status: &Value) -> Vec<(&String, &Value)> {
    let mut steps: Vec<_> = status["steps"].as_object().into_iter().flatten().collect();
    // Those that have not begun come last.
    steps.sort_by_key(|(_, step)| {
        let begun = step["started_at"].as_str();
        (begun.is_none(), begun)
    });
    steps
}

fn shown(value: &Value) -> String {
    visible(value.as_str().unwrap_or("-")).to_string()
}

fn line(name: &str, step: &Value) -> String {
    let reason = ["needs_decision", "error"]
        .into_iter()
        .find_map(|field| step[field].as_str());
    let reason = reason.map(|reason| format!("  {}", visible(reason)));
    let warnings = step["warnings"].as_array().into_iter().flatten();
    let warnings = warnings.map(|warning| format!("  warning: {}", shown(warning)));
    let notes: String = reason.into_iter().chain(warnings).collect();
    format!(
        "{:<24} {:<12}{notes}\n",
        visible(name).to_string(),
        shown(&step["status"])
    )
}

async fn act(args: &Args, shutdown: Shutdown) -> anyhow::Result<u8> {
    let url = args.port_base.url(args.url.as_deref(), ports::LB)?;
    let api = Api {
        url: url.trim_end_matches('/').to_owned(),
        client: crate::gateway::client(&args.client.credentials()?, ANSWER_TIMEOUT),
    };
    match &args.action {
        Action::Start { file, input, detach } => {
            let mut document = read(file)?;
            if let Some(input) = input {
                let input = serde_json::from_str(input).context("--input: JSON is expected, such as '{\"n\":5}'")?;
                document.insert("input".to_owned(), input);
            }
            let started = api.start(&document).await?;
            for warning in started["warnings"].as_array().into_iter().flatten() {
                screen::complain(&format!("warning: {}", shown(warning)));
            }
            let id = shown(&started["workflow_id"]);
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
            let list = api.call(Method::GET, &format!("/workflows{query}"), None).await?;
            for item in list["items"].as_array().into_iter().flatten() {
                let [id, status, begun, name] =
                    ["workflow_id", "status", "started_at", "definition"].map(|field| shown(&item[field]));
                screen::print(&format!("{id}  {status:<12}  {begun}  {name}\n"))?;
            }
            Ok(0)
        }
        Action::Status { id } => {
            let status = api.call(Method::GET, &format!("/workflows/{id}/status"), None).await?;
            for (name, step) in steps(&status) {
                screen::print(&line(name, step))?;
            }
            screen::print(&format!("{}\n", shown(&status["status"])))?;
            Ok(0)
        }
        Action::Watch { id } => api.watch(id, &shutdown).await,
        Action::Cancel { id, reason } => {
            api.post(&format!("/workflows/{id}/cancel"), json!({ "reason": reason }))
                .await
        }
        Action::Retry { id, step: None } => api.post(&format!("/workflows/{id}/retry"), json!({})).await,
        Action::Retry { id, step: Some(step) } => {
            api.post(&format!("/workflows/{id}/steps/{step}/retry"), json!({}))
                .await
        }
        Action::Skip { id, step } => api.post(&format!("/workflows/{id}/steps/{step}/skip"), json!({})).await,
        Action::Decide { id, step, decision } => {
            let body = json!({ "decision": decision });
            api.post(&format!("/workflows/{id}/steps/{step}/decide"), body).await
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
