//! Stores definitions, changes their status, and shows what their triggers and schedules did.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use clap::Subcommand;
use expr::Json;
use http_client::Method;
use kv_api::encode_key;
use workflow_api::DefinitionStatus;
use workflow_api::definitions::StatusChange;

use super::requests::elements;
use super::source::{Parsed, explain};
use crate::connection::Effect;
use crate::gateway::Gateway;
use crate::output::{Column, Output, inline, table, warn};
use crate::paths::{name, with_query};
use crate::screen;

const DEFINITIONS: &str = "/workflow-definitions";
const COLUMNS: [Column; 8] = [
    ("name", "/id"),
    ("version", "/version"),
    ("status", "/status"),
    ("created_at", "/created_at"),
    ("trigger", "/trigger/event"),
    ("schedule", "/schedule/cron"),
    ("timezone", "/schedule/timezone"),
    ("next_at", "/schedule/next_at"),
];
const TRIGGER_COLUMNS: [Column; 7] = [
    ("at", "/at"),
    ("version", "/version"),
    ("event", "/event"),
    ("tick", "/scheduled_at"),
    ("outcome", "/outcome"),
    ("workflow_id", "/workflow_id"),
    ("reason", "/reason"),
];

#[derive(Debug, Subcommand)]
pub(super) enum Action {
    /// Store documents as definitions, which start by name, trigger or schedule
    Store {
        /// YAML or JSON documents; - is standard input
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
        /// Store them as drafts, which can be replaced and never start automatically
        #[arg(long)]
        draft: bool,
        /// Validate them on the server without storing them
        #[arg(long)]
        dry_run: bool,
    },
    /// List, show, activate, deprecate, archive or delete stored definitions
    #[command(alias = "definition", override_usage = "dronedispatch workflow definitions [COMMAND]")]
    Definitions {
        #[command(subcommand)]
        action: Option<Stored>,
    },
    /// Show the outcomes of a definition's recent events and schedule ticks
    Triggers {
        /// The definition
        #[arg(value_parser = name)]
        name: String,
    },
}

#[derive(Debug, Subcommand)]
pub(super) enum Stored {
    /// List all versions
    List,
    /// Print a document, as JSON that `store` accepts
    #[command(disable_version_flag = true, override_usage = usage("show", "[VERSION]"))]
    Show {
        /// The definition
        #[arg(value_parser = name)]
        name: String,
        /// By default the newest active one, or else the newest
        version: Option<String>,
    },
    /// Make a version active; the newest active one starts by default
    #[command(override_usage = usage("activate", "<VERSION>"))]
    Activate(Version),
    /// Mark a version as deprecated; it then starts only if its version is named
    #[command(override_usage = usage("deprecate", "<VERSION>"))]
    Deprecate(Version),
    /// Mark a version as archived, with the same effect
    #[command(override_usage = usage("archive", "<VERSION>"))]
    Archive(Version),
    /// Delete a version
    #[command(override_usage = usage("delete", "<VERSION>"))]
    Delete(Version),
}

/// A version of a definition.
#[derive(Debug, clap::Args)]
#[command(disable_version_flag = true)]
pub(super) struct Version {
    /// The definition
    #[arg(value_parser = name)]
    name: String,
    /// Its version
    #[arg(value_parser = name)]
    version: String,
}

/// A usage in two lines, because clap does not wrap its own for a narrow terminal.
fn usage(command: &str, version: &str) -> String {
    format!("dronedispatch workflow definitions {command}\n         <NAME> {version}")
}

fn path_of(name: &str) -> String {
    format!("{DEFINITIONS}/{}", encode_key(name))
}

impl Action {
    pub(super) fn effect(&self) -> Effect {
        match self {
            Self::Store { dry_run: true, .. }
            | Self::Triggers { .. }
            | Self::Definitions { action: None | Some(Stored::List | Stored::Show { .. }) } => Effect::Harmless,
            Self::Store { .. } | Self::Definitions { .. } => Effect::Destructive,
        }
    }

    pub(super) async fn run(&self, api: &Gateway, output: Output) -> anyhow::Result<()> {
        match self {
            Self::Store { files, draft, dry_run } => {
                for file in files {
                    store(api, output, file, *draft, *dry_run).await?;
                }
                Ok(())
            }
            Self::Definitions { action } => action.as_ref().unwrap_or(&Stored::List).run(api, output).await,
            Self::Triggers { name } => {
                let list: Json = api.get(&format!("{}/triggers", path_of(name))).await?;
                let entries = elements(&list["items"]);
                let mut text = table("events or ticks", entries, &TRIGGER_COLUMNS);
                // The table shortens long reasons, and an error's end often says what to do.
                if let Some(problem) = entries.iter().find(|entry| entry["is_problem"].as_bool() == Some(true)) {
                    text += &format!("\nlatest problem: {}", inline(&problem["reason"]));
                }
                output.print(&list, &text)
            }
        }
    }
}

impl Stored {
    async fn run(&self, api: &Gateway, output: Output) -> anyhow::Result<()> {
        let (target, status) = match self {
            Self::List => {
                let list: Json = api.get(DEFINITIONS).await?;
                let versions = elements(&list["definitions"]);
                for version in versions {
                    for warning in elements(&version["warnings"]) {
                        screen::complain(&format!("warning: {}: {}", label(version), inline(warning)));
                    }
                }
                return output.print(&list, &table("definitions", versions, &COLUMNS));
            }
            Self::Show { name, version } => return show(api, output, name, version.as_deref()).await,
            Self::Activate(target) => (target, Some(DefinitionStatus::Active)),
            Self::Deprecate(target) => (target, Some(DefinitionStatus::Deprecated)),
            Self::Archive(target) => (target, Some(DefinitionStatus::Archived)),
            Self::Delete(target) => (target, None),
        };
        let path = format!("{}/{}", path_of(&target.name), encode_key(&target.version));
        let request = match status {
            Some(status) => api.request(Method::PUT, &path).json(&StatusChange { status }),
            None => api.request(Method::DELETE, &path),
        };
        let response: Json = request.send().await?;
        warn(&response["warnings"]);
        let state = status.map_or("deleted", DefinitionStatus::name);
        output.print(&response, &format!("{} is {state}", label(&response)))
    }
}

fn label(definition: &Json) -> String {
    format!("{} version {}", inline(&definition["id"]), inline(&definition["version"]))
}

async fn store(api: &Gateway, output: Output, file: &Path, is_draft: bool, is_dry_run: bool) -> anyhow::Result<()> {
    let document = Parsed::document(file).await?;
    let mut body = document.json().clone();
    if let Some(fields) = body.as_object_mut().filter(|_| is_draft) {
        let draft = ("status".to_owned(), Json::from(DefinitionStatus::Draft.name()));
        match fields.get_mut("workflow").and_then(Json::as_object_mut) {
            Some(wrapped) => wrapped.extend([draft]),
            None => fields.extend([draft]),
        }
    }
    let path = with_query(DEFINITIONS, &[("dry_run", is_dry_run.then_some("true"))]);
    let added = api.send::<Json>(Method::POST, &path, &body).await;
    let added = added.inspect_err(|error| explain(error, Some(&document), None))?;
    warn(&added["warnings"]);
    let verb = if is_dry_run { "would be" } else { "is" };
    output.print(&added, &format!("{} {verb} {}", label(&added), inline(&added["status"])))
}

async fn show(api: &Gateway, output: Output, name: &str, version: Option<&str>) -> anyhow::Result<()> {
    let list: Json = api.get(&path_of(name)).await?;
    let versions = elements(&list["versions"]);
    let with = |field: &str, value: &str| versions.iter().find(|stored| stored[field] == value);
    let found = match version {
        Some(version) => with("version", version),
        None => with("status", DefinitionStatus::Active.name()).or(versions.first()),
    };
    let found = found.with_context(|| {
        let known: Vec<_> = versions.iter().map(|stored| inline(&stored["version"])).collect();
        let version = version.unwrap_or_default();
        format!("{name:?} has no version {version:?}; it has {}", known.join(", "))
    })?;
    warn(&found["warnings"]);
    output.print(found, &format!("{:#}", found["document"]))
}
