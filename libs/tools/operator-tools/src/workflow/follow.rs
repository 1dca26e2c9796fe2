//! Lists runs and approvals, and shows a run, a step or its items.

use clap::Subcommand;
use expr::Json;
use service::visible::visible_in_line;
use workflow_api::approvals::{Approval, ApprovalList};
use workflow_api::attempts::StepDetails;
use workflow_api::workflows::{WorkflowList, WorkflowSummary};

use super::progress::{self, describe, place};
use super::requests::{command, elements, step_path};
use crate::gateway::Gateway;
use crate::output::{Column, Output, cell, details, inline, table};
use crate::paths::{name, with_query};
use crate::screen;

const ITEM_COLUMNS: [Column; 5] = [
    ("index", "/index"),
    ("workflow_id", "/workflow_id"),
    ("status", "/status"),
    ("needs_decision", "/needs_decision"),
    ("reason", "/reason"),
];

#[derive(Debug, Subcommand)]
pub(super) enum Action {
    /// List the newest workflows
    List {
        /// Only those with this status: running, failed, stuck, needs_decision and others
        #[arg(long, value_name = "STATUS")]
        status: Option<String>,
        /// Only those with this business key, such as an order number
        #[arg(long, value_name = "KEY")]
        business_key: Option<String>,
        /// Only those of this definition
        #[arg(long, value_name = "NAME")]
        definition: Option<String>,
        /// Only the items and children of this workflow
        #[arg(long, value_name = "ID")]
        parent: Option<String>,
        #[command(flatten)]
        page: Page,
    },
    /// Show the steps of a workflow, and what they wait for
    Status {
        /// The workflow
        #[arg(value_parser = name)]
        id: String,
    },
    /// Show the requests, responses and result of a step
    Step(Target),
    /// List the items of a step with for_each
    Items {
        #[command(flatten)]
        target: Target,
        /// Only those with this status
        #[arg(long, value_name = "STATUS")]
        status: Option<String>,
        #[command(flatten)]
        page: Page,
    },
    /// List pending approvals, with the commands to decide them
    Approvals(Page),
}

/// A step of a workflow.
#[derive(Debug, clap::Args)]
pub(super) struct Target {
    /// The workflow
    #[arg(value_parser = name)]
    id: String,
    /// The step
    #[arg(value_parser = name)]
    step: String,
}

impl Target {
    pub(super) fn path(&self) -> String {
        step_path(&self.id, &self.step)
    }
}

/// A part of a list.
#[derive(Debug, clap::Args)]
pub(super) struct Page {
    /// Maximum number of rows
    #[arg(long, value_name = "N")]
    limit: Option<u32>,
    /// Cursor from the previous page
    #[arg(long, value_name = "NEXT")]
    after: Option<String>,
}

impl Page {
    async fn get(&self, api: &Gateway, path: &str, filters: &[(&str, Option<&str>)]) -> anyhow::Result<Json> {
        let limit = self.limit.map(|limit| limit.to_string());
        let own = [("limit", limit.as_deref()), ("after", self.after.as_deref())];
        api.get(&with_query(path, &[filters, &own].concat())).await
    }

    /// Prints a page, and how to get the next one. An empty list prints no line that scripts would count.
    fn print(output: Output, page: &Json, text: &str) -> anyhow::Result<()> {
        if output.is_json || !text.is_empty() {
            output.print(page, text)?;
        }
        if !output.is_json && !page["next"].is_null() {
            screen::complain(&format!("there are more; add --after {}", inline(&page["next"])));
        }
        Ok(())
    }
}

impl Action {
    pub(super) async fn run(&self, api: &Gateway, output: Output) -> anyhow::Result<()> {
        match self {
            Self::List { status, business_key, definition, parent, page } => {
                let filters = [
                    ("status", status.as_deref()),
                    ("business_key", business_key.as_deref()),
                    ("definition", definition.as_deref()),
                    ("parent", parent.as_deref()),
                ];
                let page = page.get(api, "/workflows", &filters).await?;
                let WorkflowList { items, .. } = page.deserialize_into()?;
                Page::print(output, &page, &items.iter().map(summary).collect::<String>())
            }
            Self::Status { id } => progress::status(api, output, id).await,
            Self::Step(target) => {
                let response: Json = api.get(&target.path()).await?;
                let StepDetails { step, .. } = response.deserialize_into()?;
                let heading = describe(api, &target.id, &target.step, &target.step, &step);
                output.print(&response, &(heading + &exchanges(&response)))
            }
            Self::Items { target, status, page } => {
                let path = format!("{}/items", target.path());
                let page = page.get(api, &path, &[("status", status.as_deref())]).await?;
                Page::print(output, &page, &table("items", elements(&page["items"]), &ITEM_COLUMNS))
            }
            Self::Approvals(page) => {
                let page = page.get(api, "/workflows/approvals", &[]).await?;
                let ApprovalList { items, .. } = page.deserialize_into()?;
                let all: Vec<_> = items.iter().map(|approval| describe_approval(api, approval)).collect();
                let text = if all.is_empty() { "no approvals".to_owned() } else { all.join("\n") };
                Page::print(output, &page, &text)
            }
        }
    }
}

fn summary(run: &WorkflowSummary) -> String {
    let (id, status, started_at, name) = (&run.workflow_id, run.status, run.started_at, &run.definition);
    let key = run.business_key.as_ref().map_or_default(|key| format!("  {key}"));
    let warning = run.warning.as_ref().map_or_default(|text| format!("  warning: {text}"));
    visible_in_line(&format!("{id}  {status:<12}  {started_at}  {name}{key}{warning}")).into_owned() + "\n"
}

/// A step's request: one line for its target, and one for each header and each field of its body.
fn request_of(request: &Json) -> String {
    let target = ["service", "method", "path"].map(|field| inline(&request[field]));
    let content = Json::object(["headers", "body"].map(|field| (field, request[field].clone())));
    let fields = details(&content, &["headers"], &[]);
    format!("{}{}\n{fields}", target.join(" "), truncation(request))
}

fn truncation(message: &Json) -> &'static str {
    if message["is_truncated"].as_bool() == Some(true) { " (truncated)" } else { "" }
}

/// A step's result, its latest request, and each attempt.
fn exchanges(step: &Json) -> String {
    let mut text = details(&Json::object([("result", step["result"].clone())]), &[], &[]);
    let mut last_request = &Json::Null;
    for attempt in elements(&step["attempts"]) {
        let [number, purpose, at, ms, error] =
            ["number", "purpose", "started_at", "duration_ms", "error"].map(|field| inline(&attempt[field]));
        let mut lines = vec![format!("\nattempt {number}: {purpose} at {at}, {ms} ms")];
        // Retries and polls repeat their request.
        if attempt["request"] != *last_request {
            last_request = &attempt["request"];
            lines.push(request_of(last_request).trim_end().to_owned());
        }
        let response = &attempt["response"];
        if response.is_object() {
            let (status, body) = (inline(&response["status"]), inline(&response["body"]));
            lines.push(format!("response {status}{} {body}", truncation(response)));
        }
        lines.extend((!error.is_empty()).then(|| format!("error: {error}")));
        text += &(lines.join("\n") + "\n");
    }
    if step["request"].is_object() && step["request"] != *last_request {
        text += &format!("\nlatest request\n{}", request_of(&step["request"]));
    }
    text
}

fn describe_approval(api: &Gateway, approval: &Approval) -> String {
    let (id, step, task) = (&approval.workflow_id, &approval.step, &approval.task);
    let question = task.question.as_deref().unwrap_or(step);
    // An input may have thousands of fields. `--json` has all of it.
    let facts = [
        ("definition", Some(approval.definition.to_string())),
        ("business key", approval.business_key.clone()),
        ("parent", approval.parent.as_ref().map(place)),
        ("item", approval.item.as_ref().map(cell)),
        ("input", Some(cell(&approval.input)).filter(|input| !input.is_empty())),
        ("waits", Some(format!("since {}, until {}", approval.since, approval.expires_at))),
        ("note", (!approval.may_decide).then(|| "this key does not have the role to decide it".to_owned())),
    ];
    let facts = facts.into_iter().filter_map(|(label, value)| Some(format!("  {label}: {}", value?)));
    let commands = task.options.iter().map(|option| format!("  {}", command(api, &["decide", id, step, option])));
    let lines = std::iter::once(question.to_owned()).chain(facts).chain(commands);
    lines.map(|line| visible_in_line(&line).into_owned() + "\n").collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn attempts_show_each_request_once() {
        let request = |method| json!({ "service": "shop", "method": method, "path": "a", "body": { "n": 1 }, "is_truncated": false });
        let attempt = |number, response, error| {
            json!({ "number": number, "purpose": "call", "started_at": "noon", "duration_ms": 3, "request": request("POST"),
                "response": response, "error": error })
        };
        let cut = json!({ "status": 200, "body": "\u{1b}[2J", "is_truncated": true });
        let attempts = [attempt(1, json!(null), json!("timeout")), attempt(2, cut, json!(null))];
        let step = json!({ "result": 7, "request": request("DELETE"), "attempts": attempts });
        assert_eq!(
            exchanges(&Json::from_serialize(&step).unwrap()),
            "result  7\n\nattempt 1: call at noon, 3 ms\nshop POST a\nbody.n  1\nerror: timeout\n\n\
             attempt 2: call at noon, 3 ms\nresponse 200 (truncated) \\u001b[2J\n\nlatest request\nshop DELETE a\nbody.n  1\n"
        );
    }
}
