//! Reads the `action` of a call: a method and a path.

use super::expressions::fixed_text;
use super::fields::{Fields, quoted};
use super::findings::Result;

const METHODS: [&str; 5] = ["GET", "POST", "PUT", "PATCH", "DELETE"];
const EXPECTED: &str = "a method and a path, such as POST deliveries";

/// The method, which may be written in any case and is `POST` if there is none, and the path.
pub(super) fn parse<'a>(fields: &Fields<'a>) -> Result<(&'static str, &'a str)> {
    let action = fields.required("action", EXPECTED)?.trim();
    let reject = |issue: &str| fields.reject("action", format!("{} {issue}", quoted(action)));
    let warn = |issue: &str| fields.warn("action", format!("{} {issue}", quoted(action)));
    let (first, rest) = action.split_once(char::is_whitespace).unwrap_or((action, ""));
    let named = METHODS.into_iter().find(|method| method.eq_ignore_ascii_case(first));
    let (method, path) = match named {
        Some(method) if !rest.is_empty() => (method, rest.trim_start()),
        _ => ("POST", action),
    };
    if path == action {
        let is_word = first.chars().all(|letter| letter.is_alphabetic() || letter == ':');
        if action.is_empty() || METHODS.contains(&action) {
            reject(&format!("has no path; expected {EXPECTED}"));
        } else if !rest.is_empty() && is_word {
            reject(&format!("has an unknown method; expected {}", METHODS.join(", ")));
        } else if first.split(['/', ':']).next().is_some_and(|word| METHODS.contains(&word)) {
            reject("needs a space between method and path");
        }
    }
    let other_method = fields.written("method").and_then(|given| given.as_str());
    if other_method.is_some_and(|other| !other.eq_ignore_ascii_case(method)) {
        let issue = format!("has no effect, so the call would be a {method}; begin the action with the method");
        fields.reject("method", issue);
    }
    let fixed = fixed_text(path);
    if fixed.starts_with("http://") || fixed.starts_with("https://") {
        reject("is a URL; expected a path below the URL of the service");
    } else if fixed.split(['/', '?']).any(|segment| matches!(segment, "." | "..")) {
        reject("leads out of the URL of the service");
    } else if fixed.contains('#') {
        warn("has a #, after which nothing is sent; write %23");
    } else if fixed.split('?').next().is_some_and(|path| path.contains(char::is_whitespace)) {
        warn(&format!("is sent as a {method} with a space in its path"));
    }
    let is_own_service = fields.get("service").and_then(|name| name.as_str()) == Some("workflow");
    let is_start = matches!(path.trim_matches('/'), "workflows" | "workflows/bulk/start");
    // A compensation cannot be a child workflow.
    if is_own_service && method == "POST" && is_start && fields.part() != "compensate" {
        warn(
            "starts an independent workflow, whose effects can repeat after a restore; a step with type: workflow keeps its idempotency keys",
        );
    }
    Ok((method, path))
}
