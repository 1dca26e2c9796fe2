//! Judges a run, and explains a failure to people and to graders.

use std::fmt;

use anyhow::{bail, ensure};
use http::Method;
use linearizability::{Entry, ViolationKind, check, shrink};
use serde::Serialize;
use serde_json::Value;

use super::advice::Mistake;
use super::faults::{CopyId, Cut, Fate};
use super::operation::{Operation, one_line};
use super::runner::{Ending, Run};
use super::schedules::Schedule;
use super::trace::{Event, Message, Trace};

/// Most messages that are shown for one operation: enough for two attempts of CASPaxos.
const SHOWN_MESSAGES: usize = 30;
const ADVICE_COLUMNS: usize = 100;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Kind {
    WrongResult,
    NoProgress,
}

#[derive(Debug, Serialize)]
pub(super) struct Failure {
    pub(super) kind: Kind,
    pub(super) schedule: String,
    summary: String,
    operations: Vec<String>,
    events: Vec<String>,
    advice: &'static str,
    pub(super) lesson: &'static str,
    /// The end of the program's output, where it may help.
    pub(super) output: Vec<String>,
    /// The command that repeats the failure.
    pub(super) repeat: String,
    /// The copy that has failed to respond.
    #[serde(skip)]
    pub(super) failed_copy: Option<CopyId>,
}

/// Judges the run of a schedule. `ended` is a copy that has ended by itself. `is_whole` shows all operations instead of a few.
///
/// # Errors
/// The checker cannot decide, or the missing progress is not the program's fault.
pub(super) fn judge(
    schedule: &Schedule,
    run: &Run,
    ended: Option<(CopyId, String)>,
    is_whole: bool,
) -> anyhow::Result<Option<Failure>> {
    let (trace, operations) = (&run.trace, &run.trace.operations);
    let last = operations.len() - 1;
    let history: Vec<Entry> = operations.iter().filter_map(Operation::entry).collect();
    let (kind, summary, mistake, mut shown, marked, failed_copy);
    if let Err(violation) = check(&shrink(&history)) {
        ensure!(
            violation.kind == ViolationKind::NotLinearizable,
            "the history of {} is too hard to judge",
            schedule.name
        );
        let index_of = |entry: &Entry| operations.partition_point(|operation| (operation.began as u64) < entry.called);
        shown = violation.history.iter().map(index_of).collect::<Vec<_>>();
        marked = violation.stuck.first().map(|&stuck| shown[stuck]);
        mistake = Mistake::behind(&operations[marked.unwrap_or(last)], operations, schedule.target);
        // The checker needs no write that has reported a mismatch, but the reader does.
        let found = operations[marked.unwrap_or(last)].found().flatten();
        shown.extend(operations.iter().position(|other| found.is_some() && other.call.new_value() == found));
        summary = "No order of these operations explains their results. ✗ marks the first impossible one.".to_owned();
        (kind, failed_copy) = (Kind::WrongResult, None);
    } else if let Some((copy, how)) = ended {
        shown = Vec::from_iter(operations.iter().position(|operation| operation.copy == copy && !operation.is_known()));
        (kind, summary, mistake, marked, failed_copy) = (Kind::NoProgress, how, Mistake::Exit, None, Some(copy));
    } else if let Ending::NoProgress(cut) = run.ending {
        let is_unserved = |message: &&Message| {
            let has_failed = message.reply.as_ref().is_none_or(|(status, _)| status.is_server_error());
            has_failed && message.fate == Fate::Delivered && trace.may_have_sent(last, message)
        };
        if let Some(message) = trace.messages().find(is_unserved) {
            bail!("a node has failed by itself; check the space in TMPDIR, and `ulimit -n`: {message}");
        }
        let fault = cut.describe().unwrap_or("no fault is active".to_owned());
        summary = format!("Operations keep failing while {fault}. This is the last one.");
        mistake = match cut.rest {
            _ if matches!(schedule.target, Some(Mistake::NotShared | Mistake::Comparison)) => Mistake::Interface,
            _ if cut == Cut::NONE => Mistake::Stuck,
            Fate::Held => Mistake::NoTimeout,
            _ => Mistake::NeedsAllNodes,
        };
        (kind, shown, marked, failed_copy) = (Kind::NoProgress, vec![last], Some(last), Some(operations[last].copy));
    } else if trace.messages().next().is_none() && run.ending == Ending::Complete && schedule.is_exclusive() {
        summary = "The program has sent no request to any node in BACKENDS.".to_owned();
        (kind, mistake, shown, marked, failed_copy) = (Kind::WrongResult, Mistake::NotShared, Vec::new(), None, None);
    } else {
        return Ok(None);
    }
    let shown: Vec<usize> = (0..=last).filter(|index| is_whole || shown.contains(index)).collect();
    let line = |&index: &usize| {
        let mark = if marked == Some(index) { "  ✗" } else { "" };
        format!("{}  {}{mark}", operations[index].copy, operations[index])
    };
    let (lesson, advice) = mistake.lesson_and_advice();
    Ok(Some(Failure {
        kind,
        schedule: schedule.name.clone(),
        summary,
        operations: shown.iter().map(line).collect(),
        events: events(trace, &shown),
        advice,
        lesson,
        output: Vec::new(),
        repeat: String::new(),
        failed_copy,
    }))
}

/// The starts, messages and ends of these operations, with the crashes and the other writes in between.
fn events(trace: &Trace, shown: &[usize]) -> Vec<String> {
    let (mut lines, mut messages) = (Vec::new(), vec![0; trace.operations.len()]);
    let end = shown.iter().map(|&index| trace.operations[index].ended).max().unwrap_or(0);
    for (position, (at, event)) in trace.events.iter().enumerate() {
        let text = match event {
            Event::Began(index, cut) if shown.contains(index) => {
                let Operation { copy, call, .. } = &trace.operations[*index];
                let faults = cut.describe().map(|text| format!("; {text}")).unwrap_or_default();
                format!("{copy} begins {call}{faults}")
            }
            Event::Ended(index) if shown.contains(index) => {
                format!("{} ends {}", trace.operations[*index].copy, trace.operations[*index])
            }
            Event::Message(message) => {
                let has_sent = |index: &usize| trace.may_have_sent(*index, message);
                let is_write = message.method != Method::GET && message.reply.is_some();
                let (index, remark) = match (shown.iter().copied().rfind(has_sent), (0..messages.len()).rfind(has_sent))
                {
                    (Some(index), _) => (index, String::new()),
                    // Without it, a node's value would change for no visible reason.
                    (None, Some(index)) if is_write && !lines.is_empty() && position < end => {
                        (index, format!("  (for another operation: {})", trace.operations[index].call))
                    }
                    _ => continue,
                };
                messages[index] += 1;
                match messages[index] {
                    ..=SHOWN_MESSAGES => format!("  {message}{remark}"),
                    count if count == SHOWN_MESSAGES + 1 => {
                        format!("  {} sends more requests, which are not shown", message.copy)
                    }
                    _ => continue,
                }
            }
            Event::Fault(text) => text.clone(),
            _ => continue,
        };
        lines.push(format!("{:>5} ms  {text}", at.as_millis()));
    }
    lines
}

impl fmt::Display for Message {
    /// `copy 1 → a  PUT /kv/key0007 3 → ok`
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let json = |body: &[u8]| serde_json::from_slice::<Value>(body).unwrap_or_default();
        let (raw, short) =
            (|body: &[u8]| one_line(&String::from_utf8_lossy(body)), |value: &Value| one_line(&value.to_string()));
        write!(f, "{} → {}  ", self.copy, self.node)?;
        let request = json(&self.body);
        match (request.get("value"), request.get("new"), request["key"].as_str()) {
            (Some(value), ..) => write!(f, "{} {} {}", self.method, one_line(&self.path), short(value)),
            (_, Some(new), Some(key)) => {
                write!(f, "CAS {} from {} to {}", one_line(key), short(&request["old"]), short(new))
            }
            _ if self.body.is_empty() => write!(f, "{} {}", self.method, one_line(&self.path)),
            _ => write!(f, "{} {} with the body {}", self.method, one_line(&self.path), raw(&self.body)),
        }?;
        let fault = match self.fate {
            Fate::Lost => return f.write_str("  LOST"),
            Fate::Delivered => "",
            Fate::ReplyLost => "  REPLY LOST",
            Fate::Held | Fate::Slowed(_) => "  DELAYED until now",
        };
        let Some((status, body)) = &self.reply else {
            return f.write_str("  LOST: the node has not replied");
        };
        let reply = json(body);
        match (reply.get("value"), reply.get("current")) {
            (Some(value), _) => write!(f, " → {}", short(value)),
            (_, Some(current)) => write!(f, " → not ok, current {}", short(current)),
            _ if reply["written"] == 0 => f.write_str(" → ignored, the node has a later _ts"),
            _ if reply["ok"] == true => f.write_str(" → ok"),
            _ => write!(f, " → status {} {}", status.as_u16(), raw(body)),
        }?;
        f.write_str(fault)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (heading, lines) in [(&*self.summary, &self.operations), ("Their messages and faults:", &self.events)] {
            if !lines.is_empty() || heading == self.summary {
                writeln!(f, "\n{heading}")?;
            }
            lines.iter().try_for_each(|line| writeln!(f, "  {line}"))?;
        }
        self.output.iter().try_for_each(|output| writeln!(f, "\n{output}"))?;
        writeln!(f, "\n{}", service::wrap::wrapped(&format!("Advice: {}", self.advice), ADVICE_COLUMNS))
    }
}
