//! Starts a workflow, or shows what a start would do.

use std::collections::BTreeMap;
use std::path::PathBuf;

use expr::Json;
use http_client::Method;
use service::visible::visible_in_line;
use workflow_api::checks::{DryRun, PlannedOutcome, PlannedRequest};
use workflow_api::workflows::Started;

use super::requests::with_retries;
use super::source::{Input, Parsed, explain};
use crate::gateway::Gateway;
use crate::output::{Output, inline, warn};

#[derive(Debug, clap::Args)]
#[command(disable_version_flag = true)]
pub(super) struct Args {
    /// A YAML or JSON document; - is standard input
    #[arg(required_unless_present = "definition")]
    file: Option<PathBuf>,

    /// Start this stored definition instead of a file
    #[arg(long, value_name = "NAME", conflicts_with = "file")]
    definition: Option<String>,

    /// The definition's version; by default the newest active one
    #[arg(long, conflicts_with = "file")]
    version: Option<String>,

    /// Workflow input: JSON, @FILE, or - for standard input; by default the file's own `input`
    #[arg(long, value_name = "INPUT")]
    input: Option<String>,

    /// Search key for `list --business-key`, such as an order number; by default the document's
    #[arg(long, value_name = "KEY")]
    business_key: Option<String>,

    /// The person whose data it holds, for `export` and `erase`; by default the document's
    #[arg(long, value_name = "PERSON")]
    data_subject: Option<String>,

    /// Print its id and do not watch it
    #[arg(long)]
    pub(super) detach: bool,

    /// Start nothing, and show the input and the first requests outside loops
    #[arg(long)]
    pub(super) dry_run: bool,
}

impl Args {
    /// Starts the workflow, and prints and returns its id.
    pub(super) async fn run(&self, api: &Gateway, output: Output) -> anyhow::Result<String> {
        let response = self.send(api, "/workflows").await?;
        let Started { workflow_id, .. } = response.deserialize_into()?;
        output.print(&response, &visible_in_line(&workflow_id))?;
        Ok(workflow_id.to_string())
    }

    /// Shows a dry run. The exit code is 1 if a step would fail.
    pub(super) async fn preview(&self, api: &Gateway, output: Output) -> anyhow::Result<u8> {
        let response = self.send(api, "/workflows?dry_run=true").await?;
        let DryRun { input, steps, .. } = response.deserialize_into()?;
        let mut lines = vec![format!("input {input}")];
        for step in &steps {
            let error = step.error.as_deref().unwrap_or_default();
            lines.push(format!("{:<24} {:<12}  {error}", step.id.as_str(), step.outcome));
            if let Some(PlannedRequest { service, method, path, body }) = &step.request {
                lines.push(format!("  {service} {method} {path} {}", inline(body)));
            }
        }
        lines.push("nothing was started".to_owned());
        let lines: Vec<_> = lines.iter().map(|line| visible_in_line(line.trim_end())).collect();
        output.print(&response, &lines.join("\n"))?;
        Ok(steps.iter().any(|step| step.outcome == PlannedOutcome::Fails).into())
    }

    async fn send(&self, api: &Gateway, path: &str) -> anyhow::Result<Json> {
        let input = Input::read("--input", self.input.as_deref(), self.file.as_slice()).await?;
        let document = match &self.file {
            Some(file) => Some(Parsed::document(file).await?),
            None => None,
        };
        let body = self.body(document.as_ref().map(Parsed::json), input.as_ref().map(Input::json));
        // The key ensures that it starts only once, even if a lost response forces a retry.
        let key = format!("{:032x}", rand::random::<u128>());
        let request = || api.request(Method::POST, path).header("idempotency-key", &key).json(&body);
        let response = with_retries(async || request().send::<Json>().await).await;
        let response = response.inspect_err(|error| explain(error, document.as_ref(), input.as_ref()))?;
        warn(&response["warnings"]);
        Ok(response)
    }

    fn body(&self, document: Option<&Json>, input: Option<&Json>) -> Json {
        let mut fields: BTreeMap<_, _> = document.and_then(Json::as_object).cloned().unwrap_or_default();
        // Inside a document, these two would be templates.
        let has_labels = self.business_key.is_some() || self.data_subject.is_some();
        if has_labels && fields.contains_key("steps") {
            let own_input = fields.remove_entry("input");
            fields = own_input.into_iter().chain([("workflow".to_owned(), fields.into())]).collect();
        }
        let texts = [
            ("workflow_definition_id", &self.definition),
            ("version", &self.version),
            ("business_key", &self.business_key),
            ("data_subject", &self.data_subject),
        ];
        let given = |(name, text): (&str, &Option<String>)| Some((name.to_owned(), text.as_deref()?.into()));
        fields.extend(texts.into_iter().filter_map(given));
        fields.extend(input.map(|input| ("input".to_owned(), input.clone())));
        fields.into()
    }
}
