//! Parts of messages.

use api_common::{Finding, Mistakes, nearest};
use error::Error;
use text::shorten;

/// Most characters of a name or value that a message quotes.
const QUOTED_MAX: usize = 100;

/// A user's text in quotes.
pub(crate) fn quoted(text: &str) -> String {
    format!("{:?}", shortened(text))
}

/// The beginning of a user's text. Control characters are escaped, because messages reach terminals.
pub(crate) fn shortened(text: &str) -> String {
    let mut shown = String::new();
    for letter in shorten::to_chars(text, QUOTED_MAX).chars() {
        if letter.is_control() {
            shown.extend(letter.escape_debug());
        } else {
            shown.push(letter);
        }
    }
    shown
}

/// The end of a message that names the known name nearest to `name`. Empty if none is near.
pub(crate) fn suggestion(name: &str, known: &[&str]) -> String {
    nearest(name, known).map_or_else(String::new, |near| format!("; did you mean {near:?}?"))
}

/// What is wrong with a template that begins or ends with white space.
pub(crate) fn padded(text: &str) -> String {
    let (space, advice) = if text.ends_with('\n') {
        ("the line break", "in YAML, write >- instead of > or |")
    } else {
        ("the white space", "remove it")
    };
    let text = shorten::to_chars(text, QUOTED_MAX);
    format!("{text:?} becomes a text that includes {space}; {advice}")
}

/// A finding outside the steps, without a position.
pub(crate) fn finding(field: &str, message: String) -> Finding {
    Finding { field: field.to_owned(), step: None, message, line: None, column: None }
}

/// The error of a request that has `all` these mistakes. Its message is `message`, which begins with `field`.
pub(crate) fn rejection(field: &str, message: &str, all: Vec<Finding>) -> Error {
    let issue = message.strip_prefix(field).and_then(|rest| rest.strip_prefix(": "));
    Error::invalid(field, issue.unwrap_or(message)).with_cause(Mistakes(all))
}
