//! Human-readable formats of a message, with one line per value.

use csv::WriterBuilder;
use expr::Json;
use serde::Serialize;
use text::shorten;

use crate::model::reports::spreadsheet::no_formula;

/// Longest text of a message in Slack, in characters.
const SLACK_MAX: usize = 10_000;
/// The fields that the distributor adds to a payload. They come first.
const ENVELOPE: [&str; 2] = ["type", "timestamp"];

/// The path of a value in a message, and the value as text.
type Line = (String, String);

/// Flattens a webhook body into lines.
pub(super) fn lines(message: &str) -> Vec<Line> {
    let Ok(Json::Object(mut fields)) = message.parse() else {
        // `Json` cannot represent some JSON, such as a lone surrogate. Show the raw text then.
        return vec![("message".to_owned(), message.to_owned())];
    };
    let mut lines = Vec::new();
    for name in ENVELOPE {
        flatten(&mut lines, name.to_owned(), &fields.remove(name).unwrap_or_default());
    }
    let envelope = lines.len();
    for (name, value) in fields {
        flatten(&mut lines, name, &value);
    }
    for (path, _) in &mut lines[envelope..] {
        // The payload's fields are shown without their prefix, unless they could then pass for the envelope's.
        if let Some(short) = path.strip_prefix("data.").filter(|short| !looks_like_envelope(short)) {
            *path = short.to_owned();
        }
    }
    lines
}

fn looks_like_envelope(path: &str) -> bool {
    let name = path.split(':').next().unwrap_or_default().trim();
    ENVELOPE.iter().any(|own| own.eq_ignore_ascii_case(name))
}

pub(super) fn flatten(lines: &mut Vec<Line>, path: String, value: &Json) {
    match value {
        Json::Object(fields) => {
            for (name, value) in fields {
                flatten(lines, format!("{path}.{name}"), value);
            }
        }
        Json::Array(items) => {
            for (number, value) in (1_usize..).zip(items) {
                flatten(lines, format!("{path}.{number}"), value);
            }
        }
        Json::Null => {}
        Json::String(text) => lines.push((path, text.clone())),
        value => lines.push((path, value.to_string())),
    }
}

/// Shows line breaks and other control characters as escapes such as `\n`, so that a text cannot add or reorder lines.
pub(super) fn one_line(text: &str) -> String {
    let mut line = String::with_capacity(text.len());
    for character in text.chars() {
        // Unicode's separators of lines and paragraphs, and its overrides of the writing direction.
        let changes_layout = matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if changes_layout || character.is_control() {
            line.extend(character.escape_default());
        } else {
            line.push(character);
        }
    }
    line
}

/// Plain text.
pub(super) fn text(message: &str) -> String {
    let line = |(name, value): &Line| format!("{}: {}\n", one_line(name), one_line(value));
    lines(message).iter().map(line).collect()
}

/// The CSV of the flat layout. A line break stays inside its quoted cell.
pub(super) fn csv(message: &str) -> String {
    let mut table = WriterBuilder::new().from_writer(Vec::new());
    for (name, value) in lines(message) {
        // Writing to memory does not fail.
        drop(table.write_record([no_formula(&name), no_formula(&value)]));
    }
    String::from_utf8(table.into_inner().unwrap_or_default()).unwrap_or_default()
}

/// The body that Slack's incoming webhooks take. The defaults turn off markup, mentions and previews of links.
#[derive(Debug, Default, Serialize)]
struct SlackMessage {
    link_names: bool,
    mrkdwn: bool,
    parse: &'static str,
    text: String,
    unfurl_links: bool,
    unfurl_media: bool,
}

/// The JSON of a [`SlackMessage`].
pub(super) fn slack(text: &str) -> String {
    let body =
        SlackMessage { parse: "none", text: escaped(&shorten::to_chars(text, SLACK_MAX)), ..SlackMessage::default() };
    serde_json::to_string(&body).expect("texts and booleans always serialize")
}

/// Escapes markup characters for HTML and Slack.
pub(super) fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const MESSAGE: &str = r#"{"type":"report","data":{"count":-7,"by":{"zone":["A <b>","=C & D;=1"]},"note":null}}"#;

    #[test]
    fn each_value_has_a_line_and_stays_text() {
        assert_eq!(text(MESSAGE), "type: report\nby.zone.1: A <b>\nby.zone.2: =C & D;=1\ncount: -7\n");
        assert_eq!(csv(MESSAGE), "type,report\nby.zone.1,A <b>\nby.zone.2,'=C & D;'=1\ncount,-7\n");
        let slack: Value = serde_json::from_str(&slack(&text(MESSAGE))).unwrap();
        assert!(slack["text"].as_str().unwrap().contains("A &lt;b&gt;\nby.zone.2: =C &amp; D"));
    }

    #[test]
    fn users_text_forges_no_line() {
        let message = json!({ "type": "delivery_failed", "data": {
            "a\nb": "1\r\nstatus: delivered\u{2028}x\u{85}y\u{b}z\u{202e}",
            "data": { "type": "x" },
            "type": "delivery_completed",
            "who": "<!channel> <https://shop.example|invoice>",
        } });
        let lines = [
            "type: delivery_failed",
            r"a\nb: 1\r\nstatus: delivered\u{2028}x\u{85}y\u{b}z\u{202e}",
            "data.type: x",
            "data.type: delivery_completed",
            "who: <!channel> <https://shop.example|invoice>",
        ];
        assert_eq!(text(&message.to_string()), lines.join("\n") + "\n");
        let slack: Value = serde_json::from_str(&slack(&text(&message.to_string()))).unwrap();
        let sent = slack["text"].as_str().unwrap();
        assert!(sent.lines().count() == lines.len() && !sent.contains(['<', '>']), "{sent}");
    }

    #[test]
    fn numbers_keep_their_digits() {
        let message = r#"{"data":{"id":12345678901234567890123,"price":1.10}}"#;
        assert_eq!(text(message), "id: 12345678901234567890123\nprice: 1.10\n");
        assert_eq!(csv(message), "id,12345678901234567890123\nprice,1.10\n");
    }

    #[test]
    fn long_texts_are_shortened_in_slack() {
        let long = json!({ "data": { "x": "ü".repeat(20_000) } }).to_string();
        let slack: Value = serde_json::from_str(&slack(&text(&long))).unwrap();
        assert_eq!(slack["text"].as_str().unwrap().chars().count(), SLACK_MAX + 1);
    }
}
