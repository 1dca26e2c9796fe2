//! Changes and deletes runs, and exports and erases those about a person.

use anyhow::{Context as _, bail, ensure};
use clap::Subcommand;
use expr::Json;
use http_client::Method;
use service::visible::visible_in_line;
use workflow_api::privacy::{EraseRequest, Erased};
use workflow_api::workflows::{Cancellation, Changed, Decision};

use super::follow::Target;
use super::requests::{elements, run_path, step_path};
use super::source::Input;
use crate::connection::Effect;
use crate::gateway::Gateway;
use crate::output::{Output, warn};
use crate::paths::name;

/// Most pages of an export.
const EXPORT_PAGES_MAX: usize = 10_000;

#[derive(Debug, Subcommand)]
pub(super) enum Action {
    /// Submit the decision for an approval step
    #[command(override_usage = "dronedispatch workflow decide <ID> <STEP> <DECISION>")]
    Decide {
        #[command(flatten)]
        target: Target,
        /// One of its options, such as approve
        decision: String,
        /// Becomes the step's result.data: JSON, @FILE, or - for standard input
        #[arg(long, value_name = "DATA")]
        data: Option<String>,
    },
    /// Cancel a workflow and undo its completed steps
    Cancel {
        /// The workflow
        #[arg(value_parser = name)]
        id: String,
        /// Reason for the cancellation
        #[arg(long, value_name = "TEXT")]
        reason: Option<String>,
    },
    /// Run a failed workflow again, or a step that needs a decision
    Retry {
        /// The workflow
        #[arg(value_parser = name)]
        id: String,
        /// The step
        #[arg(value_parser = name)]
        step: Option<String>,
    },
    /// Skip a step that needs a decision
    Skip(Target),
    /// Delete workflows that have ended, with their items and children
    Delete {
        /// The workflows
        #[arg(required = true, value_parser = name, value_name = "ID")]
        ids: Vec<String>,
    },
    /// Print the workflows and events about a person, as JSON
    Export {
        /// Their data_subject
        person: String,
    },
    /// Erase the workflows and events about a person
    Erase {
        /// Their data_subject
        person: String,
        /// Only count them
        #[arg(long)]
        dry_run: bool,
    },
}

impl Action {
    pub(super) fn effect(&self) -> Effect {
        match self {
            Self::Export { .. } | Self::Erase { dry_run: true, .. } => Effect::Harmless,
            _ => Effect::Destructive,
        }
    }

    pub(super) async fn run(&self, api: &Gateway, output: Output) -> anyhow::Result<()> {
        let no_fields = Json::object::<String>([]);
        let (path, body) = match self {
            Self::Decide { target, decision, data } => {
                let data = Input::read("--data", data.as_deref(), &[]).await?;
                let body = Decision {
                    decision: decision.clone(),
                    data: data.map(|data| data.json().clone()).unwrap_or_default(),
                };
                (target.path() + "/decide", Json::from_serialize(&body)?)
            }
            Self::Cancel { id, reason } => {
                let reason = reason.clone();
                (run_path(id) + "/cancel", Json::from_serialize(&Cancellation { reason })?)
            }
            Self::Retry { id, step: None } => (run_path(id) + "/retry", no_fields),
            Self::Retry { id, step: Some(step) } => (step_path(id, step) + "/retry", no_fields),
            Self::Skip(target) => (target.path() + "/skip", no_fields),
            Self::Delete { ids } => return delete(api, output, ids).await,
            Self::Export { person } => return export(api, output, person).await,
            Self::Erase { person, dry_run } => return erase(api, output, person, *dry_run).await,
        };
        let response: Json = api.send(Method::POST, &path, &body).await?;
        let Changed { status, .. } = response.deserialize_into()?;
        warn(&response["warnings"]);
        output.print(&response, status.name())
    }
}

async fn delete(api: &Gateway, output: Output, ids: &[String]) -> anyhow::Result<()> {
    for id in ids {
        let shown = visible_in_line(id);
        let response = api.delete::<Json>(&run_path(id)).await;
        output.print(&response.with_context(|| shown.to_string())?, &format!("deleted {shown}"))?;
    }
    Ok(())
}

/// Prints all pages as one document, so that a failure leaves nothing that looks complete.
async fn export(api: &Gateway, output: Output, person: &str) -> anyhow::Result<()> {
    // Not read into their types, which would drop the fields of a later release.
    let (mut workflows, mut events, mut after) = (Vec::new(), Vec::new(), Json::Null);
    for _ in 0..EXPORT_PAGES_MAX {
        let body = Json::object([("data_subject", person.into()), ("after", after)]);
        let page: Json = api.send(Method::POST, "/workflows/export", &body).await?;
        workflows.extend_from_slice(elements(&page["workflows"]));
        events.extend_from_slice(elements(&page["events"]));
        after = page["next"].clone();
        if after.is_null() {
            let parts = [("data_subject", person.into()), ("workflows", workflows.into()), ("events", events.into())];
            let all = Json::object(parts);
            return output.print(&all, &format!("{all:#}"));
        }
    }
    bail!("the export has more than {EXPORT_PAGES_MAX} pages; page through POST /workflows/export")
}

async fn erase(api: &Gateway, output: Output, person: &str, dry_run: bool) -> anyhow::Result<()> {
    let data_subject = person.into();
    let body = Json::from_serialize(&EraseRequest { data_subject, dry_run })?;
    let response: Json = api.send(Method::POST, "/workflows/erase", &body).await?;
    let Erased { matched, erased, running, running_ids, events } = response.deserialize_into()?;
    if dry_run {
        return output.print(&response, &format!("workflows: {matched}, not ended: {running}, events: {events}"));
    }
    output.print(&response, &format!("erased workflows: {erased}, events: {events}"))?;
    let ids: Vec<_> = running_ids.iter().map(|id| visible_in_line(id)).collect();
    ensure!(
        running == 0,
        "workflows that have not ended were kept; cancel them or wait, then erase again: {}",
        ids.join(" ")
    );
    Ok(())
}
