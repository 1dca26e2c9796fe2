//! A trace as English text, for the terminal and the golden files.

use std::fmt::{self, Formatter};

use crate::trace::{Fate, NodeState, RecordState, Trace};

/// Notes are wrapped at this column.
const NOTE_WIDTH: usize = 110;

impl fmt::Display for Trace {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        for heading in self.title.iter().chain(&self.about) {
            write_note(f, &heading.en)?;
        }
        if let Some(rule) = self.without {
            writeln!(f, "# The rule “{rule}” is removed.")?;
        }
        for number in 0..self.steps.len() {
            self.write_step(f, number)?;
        }
        let in_flight = self.messages.iter().filter(|message| message.fate == Fate::InFlight);
        let in_flight: Vec<_> = in_flight.map(|message| format!("m{}", message.id)).collect();
        if !in_flight.is_empty() {
            writeln!(f, "\nStill in flight: {}", in_flight.join(", "))?;
        }
        writeln!(f, "\nHistory, by step:")?;
        for (index, operation) in self.operations.iter().enumerate() {
            let returned = operation.returned.map(|step| step.to_string()).unwrap_or_default();
            let response = operation.response.as_deref().unwrap_or("(no response yet)");
            let mark = if self.verdict.operation == Some(index) { "  ✗" } else { "" };
            let (called, client, request) = (operation.called, operation.client, &operation.request);
            writeln!(f, "{called:>3}..{returned:<3} {client} {request} → {response}{mark}")?;
        }
        for wait in self.steps.last().iter().flat_map(|step| &step.waiting) {
            writeln!(f, "\n{wait}")?;
        }
        writeln!(f, "\n{}", self.verdict.text.en)?;
        if let Some(challenge) = &self.challenge {
            let result = if challenge.solved { "solved" } else { "not solved" };
            writeln!(f, "\nThe challenge {} is {result}.", challenge.name)?;
            for condition in &challenge.conditions {
                writeln!(f, "  {} {}", if condition.met { '✓' } else { '✗' }, condition.text.en)?;
            }
            writeln!(f, "Allowed moves: {}", challenge.allowed.join(", "))?;
        }
        Ok(())
    }
}

impl Trace {
    /// The sentence, the node that changed, and the messages that were sent.
    fn write_step(&self, f: &mut Formatter<'_>, number: usize) -> fmt::Result {
        let step = &self.steps[number];
        if let Some(note) = &step.note {
            writeln!(f)?;
            write_note(f, &note.en)?;
        }
        let message = step.message.map(|id| format!("m{id}")).unwrap_or_default();
        let rule = step.rule.map(|rule| format!(" [{rule}]")).unwrap_or_default();
        writeln!(f, "{number:>3} {message:<4} {}{rule}", step.text.en)?;
        for (node, before) in step.nodes.iter().zip(&self.steps[number.saturating_sub(1)].nodes) {
            if node != before {
                writeln!(f, "           {}: {}", node.name, disk(node))?;
            }
        }
        for sent in self.messages.iter().filter(|message| message.sent == number) {
            writeln!(f, "           m{} {} → {}: {}", sent.id, sent.from, sent.to, sent.label)?;
        }
        Ok(())
    }
}

fn write_note(f: &mut Formatter<'_>, text: &str) -> fmt::Result {
    let mut line = "#".to_owned();
    for word in text.split_whitespace() {
        if line.len() > 1 && line.chars().count() + word.chars().count() >= NOTE_WIDTH {
            writeln!(f, "{line}")?;
            line.truncate(1);
        }
        line.extend([" ", word]);
    }
    writeln!(f, "{line}")
}

fn disk(node: &NodeState) -> String {
    let mut parts: Vec<_> = node.records.iter().map(record).collect();
    if parts.is_empty() {
        parts.push("no records".to_owned());
    }
    parts.extend(node.floor.as_ref().map(|floor| format!("floor {floor}")));
    parts.join("; ")
}

fn record(record: &RecordState) -> String {
    let key = &record.key;
    let mut parts = vec![match (&record.value, &record.accepted) {
        (Some(value), Some(ballot)) => format!("{key}={value} @{ballot}"),
        _ if record.damaged => format!("{key} damaged"),
        _ => format!("{key}=none"),
    }];
    let promised = record.promised.as_ref().filter(|_| record.promised != record.accepted);
    parts.extend(promised.map(|ballot| format!("promised {ballot}")));
    parts.extend(record.fence.map(|fence| format!("fence {fence}")));
    parts.extend(record.hint_for.as_ref().map(|home| format!("hint for {home}")));
    parts.join(", ")
}
