//! The steps of a run as text, with what its items and child workflows wait for.

use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use expr::Json;
use service::visible::visible_in_line;
use workflow_api::WorkflowStatus;
use workflow_api::children::{ItemCounts, ItemList, Parent};
use workflow_api::workflows::{StatusResponse, StepProgress};

use super::requests::{command, is_rejected, run_path, step_path, with_retries};
use crate::gateway::Gateway;
use crate::output::Output;
use crate::screen;

/// How often `watch` polls the run, and how often the runs inside it, which take a request each.
const WATCH_EVERY: Duration = Duration::from_millis(500);
const WATCH_INNER_EVERY: Duration = Duration::from_secs(2);
/// Most items and child workflows that are looked into.
const INNER_RUNS_MAX: usize = 25;

/// A step's name, and the lines about it.
type Entry = (String, String);

async fn status_of(api: &Gateway, id: &str) -> anyhow::Result<(Json, StatusResponse)> {
    let response: Json = api.get(&format!("{}/status", run_path(id))).await?;
    let run = response.deserialize_into()?;
    Ok((response, run))
}

/// Prints all steps, and last the run's status.
pub(super) async fn status(api: &Gateway, output: Output, id: &str) -> anyhow::Result<()> {
    let (response, run) = status_of(api, id).await?;
    let mut text: String = steps(&run).map(|(name, step)| describe(api, id, name, name, step)).collect();
    if !output.is_json {
        text.extend(inner_entries(api, &run).await?.into_iter().map(|(_, lines)| lines));
    }
    let parent = run.workflow.parent.as_ref().map(place);
    for (label, value) in
        [("business key", &run.workflow.business_key), ("parent", &parent), ("reason", &run.workflow.reason)]
    {
        text.extend(value.iter().map(|value| format!("{label}: {}\n", visible_in_line(value))));
    }
    output.print(&response, &format!("{text}{}", run.workflow.status))
}

/// Prints each step when it changes, until the run has ended. Returns the exit code.
pub(super) async fn watch(api: &Gateway, output: Output, id: &str) -> anyhow::Result<u8> {
    let (mut printed, mut inner_due) = (HashMap::new(), Instant::now());
    loop {
        let (response, run) = with_retries(async || status_of(api, id).await).await?;
        if !output.is_json {
            let begun = steps(&run).filter(|(_, step)| step.started_at.is_some() || !step.warnings.is_empty());
            let own = begun.map(|(name, step)| (name.to_owned(), describe(api, id, name, name, step)));
            let mut entries: Vec<Entry> = own.collect();
            if Instant::now() >= inner_due {
                entries.extend(with_retries(async || inner_entries(api, &run).await).await?);
                inner_due = Instant::now() + WATCH_INNER_EVERY;
            }
            for (name, lines) in entries {
                if printed.get(&name) != Some(&lines) {
                    screen::print(&lines)?;
                    printed.insert(name, lines);
                }
            }
        }
        let workflow = run.workflow;
        if workflow.completed_at.is_some() {
            let reason = workflow.reason.map(|reason| format!(": {}", visible_in_line(&reason)));
            output.print(&response, &format!("{}{}", workflow.status, reason.unwrap_or_default()))?;
            return Ok(u8::from(workflow.status != WorkflowStatus::Completed));
        }
        tokio::time::sleep(WATCH_EVERY).await;
    }
}

/// The steps in the order in which they started. Those that have not started come last.
fn steps(run: &StatusResponse) -> impl Iterator<Item = (&str, &StepProgress)> {
    let mut steps: Vec<_> = run.steps.iter().map(|(id, step)| (id.as_str(), step)).collect();
    steps.sort_by_key(|(_, step)| (step.started_at.is_none(), step.started_at));
    steps.into_iter()
}

/// The steps inside running items and child workflows that wait for a person or a retry, named like `parcels[2].approve`.
async fn inner_entries(api: &Gateway, root: &StatusResponse) -> anyhow::Result<Vec<Entry>> {
    let (mut entries, mut open) = (Vec::new(), VecDeque::from(inner_runs(api, root, "").await?));
    for _ in 0..INNER_RUNS_MAX {
        let Some((prefix, id)) = open.pop_front() else { break };
        let run = match status_of(api, &id).await {
            // It was deleted meanwhile.
            Err(error) if is_rejected(&error) => continue,
            found => found?.1,
        };
        for (step_id, step) in steps(&run) {
            if !step.options.is_empty() || step.retry.is_some() || step.needs_decision.is_some() {
                let name = format!("{prefix}{step_id}");
                entries.push((name.clone(), describe(api, &id, step_id, &name, step)));
            }
        }
        if open.len() <= INNER_RUNS_MAX {
            open.extend(inner_runs(api, &run, &prefix).await?);
        }
    }
    if !open.is_empty() {
        let note = format!("only {INNER_RUNS_MAX} items and children were inspected; see `items` and `approvals`\n");
        entries.push((String::new(), note));
    }
    Ok(entries)
}

/// The items and child workflows of a run that may not have ended: how the names of their steps begin, and their ids.
async fn inner_runs(api: &Gateway, run: &StatusResponse, prefix: &str) -> anyhow::Result<Vec<(String, String)>> {
    let mut found = Vec::new();
    for (name, step) in steps(run) {
        let is_open = !step.status.has_ended() || run.workflow.status == WorkflowStatus::Compensating;
        let child = step.child.as_ref().filter(|_| is_open);
        found.extend(child.map(|child| (format!("{prefix}{name}."), child.to_string())));
        if step.items.is_none_or(|items| items.running == 0) || found.len() > INNER_RUNS_MAX {
            continue;
        }
        for status in [WorkflowStatus::Running, WorkflowStatus::Compensating] {
            let (path, limit) = (step_path(&run.workflow.workflow_id, name), INNER_RUNS_MAX + 1);
            let page: Json = api.get(&format!("{path}/items?status={status}&limit={limit}")).await?;
            for item in page.deserialize_into::<ItemList>()?.items {
                let prefix = format!("{prefix}{}.", indexed(name, Some(item.index)));
                found.push((prefix, item.workflow_id.to_string()));
            }
        }
    }
    Ok(found)
}

/// A step's line, and below it what the step waits for. `name` is how the step is called in the outermost run.
pub(super) fn describe(api: &Gateway, run_id: &str, step_id: &str, name: &str, step: &StepProgress) -> String {
    let reason = step.needs_decision.as_ref().or(step.error.as_ref());
    let reason = reason.map(|reason| format!("  {reason}"));
    let warnings = step.warnings.iter().map(|warning| format!("  warning: {warning}"));
    let notes: String = reason.into_iter().chain(warnings).collect();
    let mut lines = vec![format!("{name:<24} {:<12}{notes}", step.status)];
    if let Some(retry) = &step.retry {
        let next = retry.next_attempt_at.map_or("under way".to_owned(), |at| at.to_string());
        lines.push(format!("  attempts: {}; next: {next}", retry.attempts));
        lines.push(format!("  last error: {}", retry.last_error));
    }
    lines.extend(step.items.map(|items| format!("  items: {}", counts(items))));
    lines.extend(step.child.iter().map(|child| format!("  child: {child}")));
    lines.extend(step.question.iter().map(|question| format!("  question: {question}")));
    for option in &step.options {
        lines.push(format!("  {}", command(api, &["decide", run_id, step_id, option])));
    }
    for action in ["retry", "skip"].into_iter().filter(|_| step.needs_decision.is_some()) {
        lines.push(format!("  {}", command(api, &[action, run_id, step_id])));
    }
    lines.iter().map(|line| visible_in_line(line).into_owned() + "\n").collect()
}

fn counts(items: ItemCounts) -> String {
    let others = [
        (items.running, "running"),
        (items.pending, "pending"),
        (items.failed, "failed"),
        (items.cancelled, "cancelled"),
        (items.needs_decision, "to retry or skip"),
    ];
    let others = others.into_iter().filter(|(count, _)| *count > 0);
    let mut parts = vec![format!("{} of {} completed", items.completed, items.total)];
    parts.extend(others.map(|(count, what)| format!("{count} {what}")));
    parts.join(", ")
}

/// The run and the step that started an item or a child workflow.
pub(super) fn place(parent: &Parent) -> String {
    format!("{}, step {}", parent.workflow_id, indexed(&parent.step, parent.index))
}

/// A step, or one of its items.
fn indexed(step: &str, index: Option<usize>) -> String {
    index.map_or(step.to_owned(), |index| format!("{step}[{index}]"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_step_shows_what_it_waits_for_and_foreign_text_stays_in_its_line() {
        let api = Gateway::new("http://127.0.0.1:8080", &http_client::Credentials::default()).unwrap();
        let shown = |mut step: serde_json::Value| {
            step["status"] = json!("running");
            let step = Json::from_serialize(&step).unwrap().deserialize_into().unwrap();
            let lines = describe(&api, "7", "ask", "all[1].ask", &step);
            lines.strip_prefix("all[1].ask               running     ").unwrap().to_owned()
        };
        assert_eq!(shown(json!({ "error": "a\nb", "warnings": ["c"] })), "  a\\nb  warning: c\n");
        assert_eq!(
            shown(json!({ "question": "Fly?\u{1b}[2J", "options": ["not now"] })),
            "\n  question: Fly?\\u001b[2J\n  dronedispatch workflow decide 7 ask 'not now'\n"
        );
        let retry = json!({ "attempts": 2, "last_error": "503\r", "next_attempt_at": "2026-12-01T09:30:00Z" });
        assert_eq!(
            shown(json!({ "retry": retry })),
            "\n  attempts: 2; next: 2026-12-01T09:30:00Z\n  last error: 503\\u000d\n"
        );
        let items = ItemCounts { total: 5, running: 3, completed: 2, ..ItemCounts::default() };
        assert_eq!(shown(json!({ "items": items })), "\n  items: 2 of 5 completed, 3 running\n");
    }
}
