//! What the command prints at its end: the ring, and what to do next.

use kv_api::{ChangeEnd, DiskState, NodeRole, RingNode, RingPhase, RingPreview, RingStatus, zone_in};
use serde::Serialize;
use serde_json::json;

use super::failure::NO;
use super::tolerance::Tolerance;
use super::{damage, preview, progress, tolerance};
use crate::screen;

/// The smallest ring that serves while a node is down has this many nodes and copies.
const TOLERANT_NODES_MIN: usize = 3;
const TOLERANT_RF_MIN: usize = 2;

const UPDATE_SETTINGS: &str = "\
Each kvfront must have these settings before its next start; none needs a restart now. With old ones it may not find the ring,
or take wiped nodes for a new, empty cluster. Only `dronedispatch up` needs no update.";

/// In the URL of the node that compose.yml has in a profile.
const FOURTH_CONTAINER: &str = "://kvstore_d:";
const KEEP_PROFILE: &str = "\
and keep this profile there, beside any others, or `up` and `down` leave kvstore_d out:
  COMPOSE_PROFILES=four-nodes";

/// What became of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Outcome {
    Running,
    Completed,
    /// By somebody else.
    Abandoned,
    #[serde(rename = "abandoned")]
    AbandonedAsRequested,
    /// Another change has begun since, from a ring that is not the requested one.
    Superseded,
    /// The nodes already had these zones.
    Unchanged,
    DryRun,
}

/// What `--dry-run` has found.
#[derive(Debug, Serialize)]
struct DryRun {
    preview: RingPreview,
    warnings: Vec<String>,
    /// Too many nodes are absent, so the change itself would be rejected.
    #[serde(skip)]
    is_blocked: bool,
}

#[derive(Debug, Serialize)]
pub(super) struct Report {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) outcome: Option<Outcome>,
    /// The nodes that the change has left outside.
    pub(super) switch_off: Vec<String>,
    /// The same while the settled ring waits: these nodes may be the only ones that know that it was chosen.
    #[serde(skip)]
    keep_running: Vec<String>,
    /// The change concerned only the zones, which no setting has.
    #[serde(skip)]
    keeps_settings: bool,
    /// The value of `BACKENDS` for the settled ring.
    backends: String,
    #[serde(flatten)]
    dry_run: Option<DryRun>,
    #[serde(flatten)]
    status: RingStatus,
}

impl Report {
    pub(super) fn of(status: RingStatus) -> Self {
        Self {
            outcome: None,
            switch_off: Vec::new(),
            keep_running: Vec::new(),
            backends: backends(&status),
            dry_run: None,
            keeps_settings: false,
            status,
        }
    }

    pub(super) fn previewed(status: RingStatus, preview: RingPreview, lowered: Option<String>) -> Self {
        let blocked = tolerance::exceeded(&status).map(|why| format!("Warning: no change can begin now: {why}."));
        let is_blocked = blocked.is_some();
        let mut warnings = preview::warnings(&status, &preview);
        warnings.extend(lowered.into_iter().chain(blocked));
        Self {
            outcome: Some(Outcome::DryRun),
            dry_run: Some(DryRun { preview, warnings, is_blocked }),
            ..Self::of(status)
        }
    }

    pub(super) fn after(outcome: Outcome, before: &RingStatus, status: RingStatus) -> Self {
        let outcome = Some(outcome);
        let keeps_settings =
            before.zones != status.zones && (backends(before), before.rf) == (backends(&status), status.rf);
        Self { outcome, keeps_settings, ..Self::of(status) }.and_nodes_of(before)
    }

    /// Notes the nodes of an earlier status that are in no ring any more.
    pub(super) fn and_nodes_of(mut self, earlier: &RingStatus) -> Self {
        let is_gone = |node: &&RingNode| !self.status.nodes.iter().any(|present| present.name == node.name);
        let gone = earlier.nodes.iter().filter(is_gone);
        let names = if self.status.phase == RingPhase::Settled && self.status.waiting_for.is_some() {
            &mut self.keep_running
        } else {
            &mut self.switch_off
        };
        names.extend(gone.map(|node| node.name.clone()));
        names.sort();
        names.dedup();
        self
    }

    pub(super) const fn exit_code(&self) -> u8 {
        match self.outcome {
            Some(Outcome::Abandoned | Outcome::Superseded) => NO,
            Some(Outcome::DryRun) if matches!(self.dry_run, Some(DryRun { is_blocked: true, .. })) => NO,
            None
            | Some(
                Outcome::Running
                | Outcome::Completed
                | Outcome::AbandonedAsRequested
                | Outcome::Unchanged
                | Outcome::DryRun,
            ) => 0,
        }
    }

    pub(super) fn text(&self) -> String {
        let verdict = self.outcome.map(|outcome| match outcome {
            Outcome::Running => "The change has begun.",
            Outcome::Completed => "The change is complete.",
            Outcome::Abandoned => "Somebody else has abandoned the change. The old ring serves, and nothing is lost.",
            Outcome::AbandonedAsRequested => "The change is abandoned. The old ring serves, and nothing is lost.",
            Outcome::Superseded => "Somebody else has changed the ring since. It is not as requested.",
            Outcome::Unchanged => "The availability zones are already as requested.",
            Outcome::DryRun => "This was a dry run. Nothing has changed.",
        });
        if let Some(DryRun { preview, warnings, .. }) = &self.dry_run {
            let lines = preview::summary(preview).into_iter().chain(warnings.iter().cloned());
            let lines = lines.chain(verdict.map(str::to_owned));
            return lines.map(|line| line + "\n").collect();
        }
        let lines = verdict.map(str::to_owned).into_iter().chain(self.summary());
        let lines = lines.chain([self.table()]).chain(self.next_steps());
        lines.map(|line| line.trim_end().to_owned() + "\n").collect()
    }

    fn summary(&self) -> Vec<String> {
        let status = &self.status;
        let (number, rf) = (status.number, status.rf);
        if status.phase != RingPhase::Settled {
            return vec![format!("ring {number}, RF {rf}: {}", progress::plan(status)), progress::line(status)];
        }
        let last = match (self.outcome, status.last_change) {
            (None, Some(ChangeEnd::Completed)) => "; the last change was completed",
            (None, Some(ChangeEnd::Abandoned)) => "; the last change was abandoned",
            _ => "",
        };
        let tidying = status.tidying.then(|| match &status.waiting_for {
            Some(reason) => format!("Old copies have yet to be dropped; waiting: {reason}"),
            None => "Old copies are being dropped in the background.".to_owned(),
        });
        let first = format!("ring {number}, RF {rf}: settled{last}");
        let zones = (!status.zones.is_empty())
            .then(|| format!("With all nodes up, it tolerates {}.", Tolerance::of(status).describe()));
        [first].into_iter().chain(zones).chain(tidying).collect()
    }

    fn table(&self) -> String {
        let percent = |share: f64| format!("{:.0} %", share * 100.0);
        let row = |node: &RingNode| {
            let next = node.next_share.map_or_else(String::new, |next| format!(" -> {}", percent(next)));
            // A new node has just passed kvfront's check, but is not reported as up before its first exchange.
            let is_checked = self.outcome == Some(Outcome::Running) && node.role == NodeRole::Joining;
            let state = match tolerance::standing_unless_voting(node) {
                Some(standing) => standing.as_str(),
                None if node.up && node.damage.as_ref().is_some_and(|damage| damage.keys > 0) => "DAMAGED",
                None if node.up || is_checked => match node.disk.map(|disk| disk.state) {
                    Some(DiskState::Full) => "DISK FULL",
                    Some(DiskState::Low) => "up, disk low",
                    Some(DiskState::Ok) | None => "up",
                },
                None => "DOWN",
            };
            let zone = match (self.status.zone_of(&node.name), zone_in(self.status.goal_zones(), &node.name)) {
                (now, next) if now == next || node.role == NodeRole::Leaving => now.unwrap_or("-").to_owned(),
                (now, next) => format!("{} -> {}", now.unwrap_or("-"), next.unwrap_or("-")),
            };
            json!({
                "node": node.name,
                "zone": zone,
                "url": node.url,
                "role": node.role,
                "state": state,
                "records": node.records,
                "share": percent(node.share) + &next,
            })
        };
        let rows: Vec<_> = self.status.nodes.iter().map(row).collect();
        let mut columns = vec!["node", "zone", "url", "role", "state", "records", "share"];
        let has_zones = !self.status.zones.is_empty() || !self.status.goal_zones().is_empty();
        columns.retain(|column| has_zones || *column != "zone");
        screen::table(&rows, &columns)
    }

    fn next_steps(&self) -> Vec<String> {
        let (status, mut steps) = (&self.status, Vec::new());
        let goal = status.nodes.iter().filter(|node| node.role != NodeRole::Leaving);
        if goal.count() < TOLERANT_NODES_MIN || status.next_rf.unwrap_or(status.rf) < TOLERANT_RF_MIN {
            steps.push(format!(
                "Warning: with fewer than {TOLERANT_NODES_MIN} nodes or {TOLERANT_RF_MIN} copies, keys are unavailable while any node is down."
            ));
        }
        if status.phase == RingPhase::Settled {
            steps.extend(tolerance::used_up(status));
        }
        let why_down = |node: &RingNode| Some(format!("Node {}: {}", node.name, node.error.as_ref()?));
        steps.extend(status.nodes.iter().filter_map(why_down));
        steps.extend(status.nodes.iter().filter_map(disk_warning));
        steps.extend(damage_warnings(&status.nodes));
        if !self.keep_running.is_empty() {
            steps.push(format!(
                "No longer part of this ring: {}. Stop none of them while `dronedispatch ring status` says \"waiting\".",
                self.keep_running.join(", ")
            ));
        }
        if !self.switch_off.is_empty() {
            let names = self.switch_off.join(", ");
            // A node that never joined may serve another cluster.
            steps.push(if self.outcome == Some(Outcome::Completed) {
                format!("You can switch off {names} now. Nodes inside `dronedispatch up` stop only with it.")
            } else {
                format!("No longer part of this ring: {names}.")
            });
        }
        if status.phase != RingPhase::Settled {
            steps.push("Keep all nodes running. `dronedispatch ring status --watch` follows the change.".to_owned());
        } else if self.outcome == Some(Outcome::Completed) && !self.keeps_settings
            || (self.outcome.is_none() && status.number > 1)
        {
            steps.push(UPDATE_SETTINGS.to_owned());
            steps.push(format!("  BACKENDS={}\n  RF={}", self.backends, status.rf));
            steps.push(format!(
                "With Compose, put them in the file .env as:\n  KV_BACKENDS={}\n  RF={}",
                self.backends, status.rf
            ));
            if status.nodes.iter().any(|node| node.url.contains(FOURTH_CONTAINER)) {
                steps.push(KEEP_PROFILE.to_owned());
            }
        }
        steps
    }
}

fn disk_warning(node: &RingNode) -> Option<String> {
    let (name, disk) = (&node.name, node.disk?);
    let problem = match disk.state {
        DiskState::Ok => return None,
        DiskState::Low => format!("has only {} MiB free", disk.free_mib()),
        DiskState::Full => "is full, so it rejects new keys and longer values".to_owned(),
    };
    Some(format!("Warning: the disk of {name} {problem}. Delete keys or add space."))
}

fn damage_warnings(nodes: &[RingNode]) -> Vec<String> {
    let problems = |node: &RingNode| Some(damage::problems(&node.name, node.damage.as_ref()?));
    let problems = nodes.iter().filter_map(problems).flatten();
    let mut lines: Vec<_> =
        problems.map(|problem| format!("Warning: {}: {}.", problem.found, problem.remedy)).collect();
    if !lines.is_empty() {
        lines.push(format!("See {}.", damage::RUNBOOK));
    }
    lines
}

/// The value of `BACKENDS` for the settled ring.
fn backends(status: &RingStatus) -> String {
    let settled = status.nodes.iter().filter(|node| node.role != NodeRole::Joining);
    settled.map(backends_entry).collect::<Vec<_>>().join(",")
}

/// A node without a name of its own is named by its URL.
fn backends_entry(node: &RingNode) -> String {
    if node.name.contains(':') { node.url.clone() } else { format!("{}={}", node.name, node.url) }
}
