//! Human-readable formats of a message, with one line per value.

use csv::WriterBuilder;
use serde_json::{Value, json};

/// Longest text of a message in Slack, in characters.
const SLACK_MAX: usize = 10_000;

/// The path of a value in a message, and the value as text.
type Line = (String, String);

/// Flattens a webhook body into lines.
fn lines(message: &str) -> Vec<Line> {
    let mut lines = Vec::new();
    let Ok(mut message) = serde_json::from_str::<Value>(message) else {
        // `Value` cannot represent some JSON, such as a lone surrogate. Show the raw text then.
        return vec![("message".to_owned(), message.to_owned())];
    };
    for name in ["type", "timestamp"] {
        let value = message.get_mut(name).map(Value::take);
        add(&mut lines, name, &value.unwrap_or_default());
    }
    add(&mut lines, "", &message);
    lines
}

fn add(lines: &mut Vec<Line>, path: &str, value: &Value) {
    let inner = |name: &str| match path {
        "" | "data" => name.to_owned(),
        path => format!("{path}.{name}"),
    };
    match value {
        Value::Object(fields) => fields.iter().for_each(|(name, value)| add(lines, &inner(name), value)),
        Value::Array(items) => {
            for (number, value) in (1..).zip(items) {
                add(lines, &inner(&number.to_string()), value);
            }
        }
        Value::Null => {}
        Value::String(text) => lines.push((path.to_owned(), text.clone())),
        value => lines.push((path.to_owned(), value.to_string())),
    }
}

/// Plain text.
pub(super) fn text(message: &str) -> String {
    let lines = lines(message);
    lines.iter().map(|(name, value)| format!("{name}: {value}\n")).collect()
}

/// A table for mail programs.
pub(super) fn html(message: &str) -> String {
    let row = |(name, value): &Line| {
        format!(
            "<tr><th align=\"left\">{}</th><td>{}</td></tr>\n",
            escaped(name),
            escaped(value)
        )
    };
    let rows: String = lines(message).iter().map(row).collect();
    format!("<!DOCTYPE html>\n<table cellpadding=\"4\">\n{rows}</table>\n")
}

/// A table for spreadsheets.
pub(super) fn csv(message: &str) -> String {
    let mut table = WriterBuilder::new().from_writer(Vec::new());
    for (name, value) in lines(message) {
        // Writing to memory does not fail.
        drop(table.write_record([no_formula(name), no_formula(value)]));
    }
    String::from_utf8(table.into_inner().unwrap_or_default()).unwrap_or_default()
}

/// The body that Slack's incoming webhooks take.
pub(super) fn slack(message: &str) -> String {
    let text = text(message);
    let shortened: String = text.chars().take(SLACK_MAX).collect();
    let end = if shortened.len() < text.len() { "…" } else { "" };
    json!({ "text": escaped(&shortened) + end, "mrkdwn": false }).to_string()
}

/// Escapes markup characters for HTML and Slack.
fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

/// Prevents CSV injection: puts an apostrophe before text that a spreadsheet would read as a formula.
fn no_formula(text: String) -> String {
    const SIGNS: [char; 6] = ['=', '+', '-', '@', '\t', '\r'];
    if text.parse::<f64>().is_ok() {
        return text;
    }
    // In some countries a semicolon begins the next cell.
    let mut before = Some(';');
    let mut safe = String::with_capacity(text.len());
    for character in text.chars() {
        if SIGNS.contains(&character) && matches!(before, Some(';' | '\t')) {
            safe.push('\'');
        }
        safe.push(character);
        before = Some(character);
    }
    safe
}

#[cfg(test)]
mod tests {
    use super::*;

    const MESSAGE: &str = r#"{"type":"report","data":{"count":-7,"by":{"zone":["A <b>","=C & D;=1"]},"note":null}}"#;

    #[test]
    fn each_value_has_a_line_and_stays_text() {
        assert_eq!(
            text(MESSAGE),
            "type: report\nby.zone.1: A <b>\nby.zone.2: =C & D;=1\ncount: -7\n"
        );
        assert!(html(MESSAGE).contains("<td>A &lt;b&gt;</td>"));
        assert_eq!(
            csv(MESSAGE),
            "type,report\nby.zone.1,A <b>\nby.zone.2,'=C & D;'=1\ncount,-7\n"
        );
        let slack: Value = serde_json::from_str(&slack(MESSAGE)).unwrap();
        assert!(
            slack["text"]
                .as_str()
                .unwrap()
                .contains("A &lt;b&gt;\nby.zone.2: =C &amp; D")
        );
    }

    #[test]
    fn long_texts_are_shortened_in_slack() {
        let long = json!({ "data": { "x": "ü".repeat(20_000) } }).to_string();
        let slack: Value = serde_json::from_str(&slack(&long)).unwrap();
        assert_eq!(slack["text"].as_str().unwrap().chars().count(), SLACK_MAX + 1);
    }
}
